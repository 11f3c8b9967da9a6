"""Whole rounds of a scripted service, on a virtual clock."""

from dataclasses import replace
from itertools import count

import pytest
import trio

from kbroker.drills.faults.events import Joined
from kbroker.drills.faults.fault import LONG_OUTAGE_S, OUTAGE_S
from kbroker.drills.plan.waiting import LOST_S, SUSPECT_LOST_S, Limits, limits_of
from kbroker.drills.run.context import brokers
from kbroker.drills.run.context.feed import RoundFeed
from kbroker.drills.run.context.round_context import RoundContext
from kbroker.drills.run.results.topic_watch import REREAD_S_MAX
from kbroker.drills.run.rounds import observation, round_runner
from kbroker.drills.run.services import leftovers
from kbroker.drills.run.services.interceptor import Call
from kbroker.drills.run.services.supervisor import Exit
from kbroker.drills.run.system.feeding import TopicFeeder
from kbroker.drills.seed.inputs import portions_of
from kbroker.harness.check.events import Listed, Place
from kbroker.harness.check.incidents import EVICTION, NEW_START, Incident
from kbroker.harness.control.chaos.facts import Facts
from kbroker.harness.control.errors import InvalidArgument
from tests.kbroker.drills.links.relays import unopened_relay
from tests.kbroker.drills.readers import BY, FIRST
from tests.kbroker.drills.run.scripted import ORDERS, Scripted, judged
from tests.kbroker.drills.samples import DB, profile, scenario


@pytest.fixture(autouse=True)
def _without_brokers(monkeypatch):
    async def nothing(*_):
        return []

    for name in ("evict", "evict_once", "abort_all"):
        monkeypatch.setattr(leftovers, name, nothing)


async def verdict_on(system, name):
    live = system.live
    async with trio.open_nursery() as nursery:
        nursery.start_soon(call_for_ever, live.interceptor)
        observed = await round_runner.run_round(live, scenario(name))
        nursery.cancel_scope.cancel()
    return judged(live, observed)


async def call_for_ever(interceptor):
    while interceptor.relays:
        await trio.sleep(0.1)
        await interceptor.on_link(DB, (), "")


def with_link(system):
    relay = system.live.interceptor.relays[DB] = unopened_relay()
    return relay


def rules(verdict):
    return [each.rule for each in verdict.findings]


@pytest.mark.parametrize("is_table", [True, False])
@pytest.mark.parametrize("name", ["db.1+freeze", "db.1+sigkill", "write+freeze"])
async def test_no_later_record_repairs_a_table_after_a_freeze_at_a_link(
    autojump_clock, name, is_table
):
    system = Scripted()
    expected_results = system.live.expected_results
    expected_results.last_values.results = set(
        expected_results.expected.outputs if is_table else ()
    )
    _, feed = await round_runner._lead_up(system.live, scenario(name))
    assert (feed.after == []) == (is_table and name == "db.1+freeze")
    assert len([*system.orders, *feed.during, *feed.meanwhile, *feed.after]) == ORDERS


async def test_input_comes_while_a_killed_service_is_down(autojump_clock):
    system = Scripted()
    verdict = await verdict_on(system, "idle+sigkill")
    assert (rules(verdict), verdict.observed.unreached, len(system.orders)) == ([], None, ORDERS)
    assert system.written_while_down == 6


@pytest.mark.parametrize(
    ("is_polling", "may_skip", "found"),
    [(True, False, []), (False, False, ["stuck"]), (True, True, ["stuck"])],
)
async def test_a_member_that_goes_on_fetching_amid_a_rebalance_gets_the_rest_of_its_input(
    autojump_clock, is_polling, may_skip, found
):
    system = Scripted(profile(may_skip=may_skip))
    live, set_groups = system.live, system.live.reading.set_groups

    def never_sync_after_the_restart(groups):
        has_restarted = system.written_while_down and len(system.orders) < ORDERS
        set_groups(
            [replace(e, state="CompletingRebalance") if has_restarted else e for e in groups]
        )
        if is_polling:
            live.log.polled_s = trio.current_time()

    live.reading.set_groups = never_sync_after_the_restart
    assert rules(await verdict_on(system, "idle+sigkill")) == found


@pytest.mark.parametrize(
    ("has_joined", "has_asked_latest", "found"),
    [(True, False, []), (False, False, ["stuck"]), (True, True, ["stuck"])],
)
async def test_a_service_that_fetches_outside_its_group_gets_more_input_only_if_it_was_a_member(
    autojump_clock, has_joined, has_asked_latest, found
):
    system = Scripted(profile(may_skip=False))
    live, set_groups = system.live, system.live.reading.set_groups
    joins = ["g"] * has_joined

    def stay_outside_after_the_restart(groups):
        is_outside = system.written_while_down and len(system.orders) < ORDERS
        set_groups([replace(each, members=[]) if is_outside else each for each in groups])
        live.log.polled_s = trio.current_time()
        if is_outside and joins:
            live.log.add(Joined(trio.current_time(), joins.pop()))

    live.reading.set_groups = stay_outside_after_the_restart
    if has_asked_latest:
        live.reading.feed(Listed(BY, Place(*FIRST), 0, is_latest=True))
    assert rules(await verdict_on(system, "idle+sigkill")) == found


@pytest.mark.parametrize(
    ("name", "patience_s", "stuck_s"),
    [("idle+tombstone", None, 30), ("idle+tombstone", 10, 10), ("idle+sigkill", None, 10)],
)
async def test_a_stall_that_would_only_be_a_warning_is_awaited_longer(
    autojump_clock, name, patience_s, stuck_s
):
    system = Scripted(patience_s=patience_s)
    system.live.limits = Limits(4, 10, 4)
    await verdict_on(system, name)
    assert system.live.progress.stuck_s == stuck_s


async def test_only_input_before_and_after_the_fault_must_be_acknowledged(
    autojump_clock, monkeypatch
):
    async def send(self, page, inputs, *, insists):
        insisted.extend([insists] * len(inputs))
        await real(self, page, inputs, insists=insists)

    insisted, real = [], TopicFeeder.send
    monkeypatch.setattr(TopicFeeder, "send", send)
    await verdict_on(Scripted(), "idle+sigkill")
    assert insisted == [True] * 2 + [False] * 6 + [True] * 2


async def test_exits_during_an_outage_do_not_count_against_a_service(autojump_clock, monkeypatch):
    async def exit_at_each_call(*call):
        if system.live.interceptor.relays[DB]._is_down:
            instances.exit_count += 1
        await on_link(*call)

    async def perform(hub, operation, arguments):
        pass

    system = Scripted()
    relay, instances, interceptor = (
        with_link(system),
        system.live.instances,
        system.live.interceptor,
    )
    on_link, interceptor.on_link = interceptor.on_link, exit_at_each_call
    monkeypatch.setattr(brokers, "perform", perform)
    # It takes a while to come back, so the round sees the exits before any progress.
    system.works = lambda: not relay._is_down and not 0 < trio.current_time() < OUTAGE_S + 1
    verdict = await verdict_on(system, "db.1+down+eviction")
    assert instances.exit_count > 20
    assert (verdict.observed.end, verdict.observed.unreached, rules(verdict)) == (
        "finished",
        None,
        [],
    )


async def test_the_time_of_an_outage_is_not_taken_from_the_patience(autojump_clock):
    system = Scripted()
    live = system.live
    page = live.open_page()
    context = RoundContext(
        live, scenario("db.1+down"), RoundFeed(live, page, portions_of(page.copy.inputs))
    )
    context.call = Call(DB)
    await live.progress.decide(lambda state: "finished" if state.stalled_s > 5 else None)
    live.progress.resume()
    await context.release()
    assert (await live.progress.look()).stalled_s < 1


async def test_three_evictions_without_a_commit_end_a_backlog(autojump_clock):
    def evict_every_ten_seconds():
        system.member_id = f"m{trio.current_time() // 10}"

    system = Scripted()
    system.works, system.on_look = lambda: False, evict_every_ten_seconds
    await system.live.watch.look()
    verdict = await verdict_on(system, "idle+backlog")
    assert (verdict.observed.end, rules(verdict)) == ("evictions", ["stuck"])
    assert 30 <= trio.current_time() <= 30.5 + REREAD_S_MAX


@pytest.mark.parametrize("name", ["idle+sigkill", "write+sigterm"])
def test_removing_a_dead_instances_member_is_not_reported_as_an_eviction(name):
    seen = evicted, again = [Incident(kind="evicted"), Incident(kind="redelivered", cause=EVICTION)]
    assert observation._as_caused(evicted, scenario(name)) is None
    assert observation._as_caused(again, scenario(name)).cause == NEW_START
    assert [observation._as_caused(each, scenario("commit+eviction")) for each in seen] == seen


async def test_input_that_a_round_had_no_time_to_write_is_not_lost(autojump_clock):
    system = Scripted(timeout_s=1)
    with_link(system)
    (found,) = (await verdict_on(system, "db.1+delayed")).findings
    assert len(system.orders) < ORDERS
    assert (found.rule, "had not finished after 1 s" in found.message) == ("stuck", True)


async def test_a_scenario_with_an_eviction_is_not_reached_if_the_group_was_empty(
    autojump_clock, monkeypatch
):
    async def perform(hub, operation, arguments):
        raise InvalidArgument("The group has no members.")

    system = Scripted()
    with_link(system)
    monkeypatch.setattr(brokers, "perform", perform)
    verdict = await verdict_on(system, "db.1+reset+eviction")
    assert (verdict.observed.unreached, rules(verdict)) == ("no member was there to be evicted", [])


async def test_a_service_is_not_blamed_if_the_server_behind_a_link_has_gone(autojump_clock):
    system = Scripted()
    with_link(system).failure = "Connection refused"
    system.works = lambda: False
    verdict = await verdict_on(system, "db.1+reset")
    assert rules(verdict) == []
    assert verdict.observed.unreached == "the server of the link db is gone: Connection refused"


@pytest.mark.parametrize(
    ("name", "end", "found"),
    [("idle+cold", "stuck", ["stuck"]), ("idle+cold", "exits", []), ("idle+sigkill", "stuck", [])],
)
async def test_a_service_that_never_reads_is_stuck_only_if_it_hangs_in_a_cold_start(
    autojump_clock, name, end, found
):
    system = Scripted()
    system.live.has_read, system.live.progress.end = False, end
    system.live.instances.last_exit = Exit(3, "exited") if end == "exits" else None
    system.live.sandbox.hub.strict_refusals["Metadata"] += 1
    verdict = await verdict_on(system, name)
    assert (rules(verdict), verdict.observed.unreached is None) == (found, bool(found))
    assert ("--patience" in str(verdict.observed.unreached)) == (end == "stuck" and not found)


@pytest.mark.parametrize(
    ("recovers_s", "found"), [(5, ["set-aside"]), (999, ["stuck", "set-aside"])]
)
async def test_dead_letters_are_no_failure_unless_they_go_on_after_the_fault(
    autojump_clock, recovers_s, found
):
    system = Scripted()
    system.topic = lambda: "dead" if system.done and trio.current_time() < recovers_s else "out"
    assert rules(await verdict_on(system, "idle+sigkill")) == found


async def test_a_busy_service_gets_whole_copies_also_while_it_is_down(autojump_clock):
    system = Scripted()
    verdict = await verdict_on(system, "busy+sigkill")
    copies, rest = divmod(len(system.orders), ORDERS)
    assert (rules(verdict), verdict.observed.unreached, rest) == ([], None, 0)
    assert (copies > 3, system.written_while_down > 0) == (True, True)


async def test_a_record_of_a_further_copy_that_has_no_result_is_lost(autojump_clock):
    system = Scripted()
    numbers, add = count(), system.live.ledger.add
    system.live.ledger.add = lambda each: next(numbers) != 25 and add(each)
    (lost,) = (await verdict_on(system, "busy+flaky")).findings
    assert (lost.rule, lost.count) == ("lost", 1)


async def test_a_busy_service_that_never_recovers_is_stuck(autojump_clock):
    system = Scripted()
    system.works = lambda: len(system.orders) < ORDERS
    assert rules(await verdict_on(system, "busy+flaky")) == ["stuck"]
    assert await system.live.interceptor.on_request(Facts("Fetch", "app", ["in"], [])) is None


@pytest.mark.parametrize(
    ("has_group", "is_member", "found"),
    [(True, True, []), (True, False, ["stuck"]), (False, False, [])],
)
async def test_a_waiting_service_gets_more_input_unless_it_has_left_its_group(
    autojump_clock, has_group, is_member, found
):
    system = Scripted(profile(has_group=has_group))
    system.works = lambda: len(system.orders) != ORDERS  # it holds back the last records
    if not is_member:
        set_groups = system.live.reading.set_groups
        system.live.reading.set_groups = lambda groups: set_groups(
            groups if system.works() else [replace(each, members=[]) for each in groups]
        )
    assert rules(await verdict_on(system, "idle+sigkill")) == found
    assert len(system.orders) == (ORDERS if found else 2 * ORDERS)


@pytest.mark.parametrize(("call_fault", "found"), [("long-down", []), ("down", ["stuck"])])
async def test_after_a_long_outage_a_backoff_may_last_as_long_again(
    autojump_clock, call_fault, found
):
    system = Scripted()
    with_link(system)
    back_s = trio.current_time() + system.live.limits.stuck_s + 1.5 * LONG_OUTAGE_S
    system.works = lambda: system.done < 2 or trio.current_time() > back_s
    assert rules(await verdict_on(system, f"db.1+{call_fault}")) == found


async def test_a_round_shows_nothing_if_the_service_has_not_begun_to_read(autojump_clock):
    system = Scripted()
    system.live.has_read = False
    verdict = await verdict_on(system, "commit+sigkill")
    assert ("did not begin to read" in verdict.observed.unreached, verdict.findings) == (True, ())


async def test_a_thorough_round_waits_longer_for_the_call_that_it_should_hit(autojump_clock):
    async def waited_s(is_thorough):
        live, began_s = Scripted().live, trio.current_time()
        live.limits = limits_of(live.profile.pace, None, is_thorough=is_thorough)
        assert (
            "did not come"
            in (await round_runner.run_round(live, scenario("write+reset"))).unreached
        )
        return trio.current_time() - began_s

    assert await waited_s(True) - await waited_s(False) == pytest.approx(LOST_S - SUSPECT_LOST_S)
