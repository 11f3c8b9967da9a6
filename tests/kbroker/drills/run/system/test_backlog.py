"""How a backlog is written and followed, for a scripted service on a virtual clock."""

from dataclasses import replace

import pytest
import trio

from kbroker.client.records.producer import BATCH_BYTES
from kbroker.drills.faults.profile import Pace
from kbroker.drills.judge.compare.ledger import Ledger
from kbroker.drills.plan.waiting import Limits
from kbroker.drills.run.system import backlog, counting
from kbroker.drills.run.system.backlog import records_per_second, wait_drained, write_backlog
from tests.kbroker.drills.readers import FIRST, group
from tests.kbroker.drills.run.live_systems import live_system_of
from tests.kbroker.drills.run.scripted import ORDERS, Scripted
from tests.kbroker.drills.samples import NEVER, PROMPT, given, profile, record, scenario

SMALL = scenario("idle+backlog:copies=3")


async def drained(system, tried=SMALL):
    await system.live.watch.look()
    return await wait_drained(system.live, await write_backlog(system.live, tried))


def without_ids(system):
    system.live.ledger = Ledger(None)
    return system


async def test_only_the_backlog_has_the_batch_size_of_its_name():
    async def write(*_):
        limits.append(live.writer._batch_bytes)

    live, limits = Scripted().live, []
    live.writer.write = write
    await write_backlog(live, scenario("idle+backlog:copies=3:batch=1000"))
    assert (limits, live.writer._batch_bytes) == ([1000], BATCH_BYTES)


async def test_a_backlog_in_two_topics_comes_in_large_writes_that_take_turns(monkeypatch):
    async def write(topic, entries, _):
        writes.append((topic, len(entries)))

    records = [given(value=b"999271828")] * 2
    live, writes = live_system_of({"web": records, "phone": records}), []
    live.writer.write = write
    monkeypatch.setattr(backlog, "COPIES_A_TURN", 3)
    await write_backlog(live, scenario("idle+backlog:copies=10"))
    assert writes == [("web", 1), ("phone", 1)] * 2 + [("web", 6), ("phone", 6)] * 3


async def test_a_backlog_whose_round_ends_while_it_is_written_has_not_happened(monkeypatch):
    async def write(*_):
        live.progress.end = "timeout"

    live = Scripted().live
    live.writer.write = write
    monkeypatch.setattr(backlog, "WRITE_MAX", ORDERS)
    await write_backlog(live, SMALL)
    assert live.log.steps() == []


@pytest.mark.parametrize(
    ("busy_s", "silent_s", "end"), [(0, 5, "stuck"), (1, 5, "finished"), (999, 20, "stuck")]
)
async def test_a_slow_service_may_be_silent_during_one_batch_up_to_the_poll_interval(
    autojump_clock, monkeypatch, busy_s, silent_s, end
):
    monkeypatch.setattr(counting, "POLL_INTERVAL_S", 8)
    system = Scripted(profile(pace=replace(PROMPT, busy_s=busy_s)))
    system.live.round.limits = Limits(lost_s=2, stuck_s=2, late_s=2)
    system.works = lambda: trio.current_time() >= silent_s
    assert await drained(system) == end


@pytest.mark.parametrize(("copies", "end"), [(3, "timeout"), (150, "finished")])
async def test_the_timeout_grows_with_a_backlog_above_the_default(autojump_clock, copies, end):
    system = Scripted(timeout_s=2)
    system.works = lambda: trio.current_time() >= 2.5
    assert await drained(system, scenario(f"idle+backlog:copies={copies}")) == end


@pytest.mark.parametrize(("commits", "end"), [(True, "timeout"), (False, "evictions")])
async def test_evictions_end_a_backlog_only_without_commits_between_them(
    autojump_clock, commits, end
):
    async def look():
        step = int(trio.current_time())
        one = group({FIRST: step * commits}, [FIRST])
        reading.set_groups([replace(one, members=[replace(one.members[0], member_id=f"m{step}")])])

    system = Scripted(timeout_s=9)
    reading, system.live.watch.look_at_brokers = system.live.reading, look
    assert await drained(system) == end


async def test_a_backlog_that_is_cut_short_leaves_earlier_rounds_judged():
    live = Scripted().live
    earlier = live.open_page()
    live.ledger.end_round(1)
    await write_backlog(live, SMALL)
    live.ledger.leave_round_unjudged()
    assert [each for each in live.ledger.pages.values() if each.is_judged] == [earlier]


async def test_a_backlog_without_ids_is_not_judged_and_ends_with_its_commit(autojump_clock):
    system = without_ids(Scripted())
    system.works = lambda: trio.current_time() >= 5
    assert (await drained(system), system.done) == ("finished", 3 * ORDERS)
    assert [each.is_judged for each in system.live.ledger.pages.values()] == [False]


@pytest.mark.parametrize(("pace", "end"), [(PROMPT, "stuck"), (NEVER, "finished")])
async def test_a_backlog_without_ids_needs_a_commit_only_if_the_baseline_run_had_one(
    autojump_clock, pace, end
):
    system = without_ids(Scripted(profile(pace=pace)))
    system.live.round.limits = Limits(lost_s=2, stuck_s=2, late_s=2)
    reading, real = system.live.reading, system.live.reading.set_groups
    reading.set_groups = lambda _: real([group({FIRST: 0}, [FIRST])])
    assert await drained(system) == end


@pytest.mark.parametrize(
    ("has_ids", "results", "seconds"), [(True, 0, 2), (False, 3 * ORDERS, 2), (False, ORDERS, 5)]
)
async def test_the_rate_counts_up_to_the_last_result_or_to_the_commit_if_duplicates_are_skipped(
    has_ids, results, seconds
):
    live = Scripted().live
    page = live.open_page(is_judged=has_ids)
    page.records += [record("result")] * results
    live.progress.measure = lambda: Pace(work_s=2, commit_s=5)
    assert records_per_second(live, page, 3) == 3 * ORDERS / seconds
