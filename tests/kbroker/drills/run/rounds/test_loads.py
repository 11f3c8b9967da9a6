"""Rounds with other sizes and loads, of a scripted service on a virtual clock."""

from dataclasses import replace
from itertools import count, pairwise

import pytest
import trio

from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.fault import Load
from kbroker.drills.faults.sizes import LASTS
from kbroker.drills.plan.planning import why_impossible
from kbroker.drills.run.context import brokers, load
from kbroker.drills.run.rounds import round_runner
from kbroker.drills.seed.inputs import visible
from tests.kbroker.drills.run.scripted import ORDERS
from tests.kbroker.drills.run.worlds import World, ended_with, nothing
from tests.kbroker.drills.samples import legal_scenarios, profile, scenario


@pytest.fixture
async def world(monkeypatch):
    """A service whose `writes` are the times and the records of its input."""
    made = World(monkeypatch)
    made.writes, real = [], made.live.feeder.write

    async def write(topic, entries, on_locations=()):
        made.writes.append((trio.current_time(), visible(entries)))
        await real(topic, entries, on_locations)

    made.live.feeder.write = write
    return made


@pytest.mark.parametrize(
    "name",
    [
        *("write+down:lasts=32s", "db.1+delayed:lasts=32s", "write+blackout:lasts=47s"),
        *(
            "write+freeze:lasts=47s",
            "write+second-instance:lasts=32s",
            "write+standstill:lasts=312s",
        ),
        *("write+node-crash:lasts=32s", "write+rejection:lasts=32s", "busy+flaky:lasts=16s"),
    ],
)
async def test_a_fault_lasts_as_long_as_its_name_says(autojump_clock, world, name):
    assert ended_with(await world.verdict_on(scenario(name))) == (None, [])
    assert scenario(name).lasts_s <= trio.current_time() <= scenario(name).lasts_s + 15


def lasting_faults():
    """Return the faults whose time is a wait, unlike a limit or a setting of a relay."""
    others = ("more-partitions", "slow-response", "heartbeat-interval")
    sized = (e for e in FAULTS.values() if any(size.name == LASTS for size in e.sizes))
    return [each for each in sized if each.name not in others]


@pytest.mark.parametrize("fault", lasting_faults(), ids=str)
async def test_a_round_waits_for_a_longer_size_of_each_fault(autojump_clock, world, fault):
    (size,) = (each for each in fault.sizes if each.name == LASTS)
    lasts_s = min(size.steps[-1], size.default + 12)
    alone = next(each for each in legal_scenarios() if each.faults == (fault,))
    assert ended_with(await world.verdict_on(alone.resized(fault, size, lasts_s))) == (None, [])
    assert trio.current_time() >= lasts_s


@pytest.mark.parametrize(("lasts_s", "is_restarted"), [(315, True), (630, False)])
async def test_a_service_that_misses_a_new_partition_is_restarted_unless_it_had_the_longest_wait(
    autojump_clock, world, monkeypatch, lasts_s, is_restarted
):
    monkeypatch.setattr(brokers, "has_request", nothing)
    verdict = await world.verdict_on(scenario(f"idle+more-partitions:lasts={lasts_s}s"))
    assert any("SIGTERM" in each for each in verdict.observed.transcript.faults) == is_restarted
    assert trio.current_time() >= lasts_s


@pytest.mark.parametrize("name", ["write+down:lasts=32s", "write+reset+trickle:gap=12s"])
async def test_the_timeout_of_a_round_grows_with_its_sizes(autojump_clock, world, name):
    live = world.live
    live.system = replace(live.system, options=replace(live.system.options, timeout_s=10))
    assert ended_with(await world.verdict_on(scenario(name))) == (None, [])


@pytest.mark.parametrize(
    "name", ["write+down", "commit+sigkill", "start.join+refused", "idle+tombstone", "busy+flaky"]
)
async def test_any_fault_can_meet_a_backlog(autojump_clock, world, name):
    assert ended_with(await world.verdict_on(scenario(f"{name}+backlog:copies=30"))) == (None, [])
    size = ORDERS + ("tombstone" in name)  # each copy has one
    assert max(len(records) for _, records in world.writes) == 30 * size


async def test_a_record_that_is_lost_amid_the_backlog_of_a_fault_is_reported(autojump_clock, world):
    numbers, add = count(), world.live.ledger.add
    world.live.ledger.add = lambda each: next(numbers) != 150 and add(each)
    (lost,) = (await world.verdict_on(scenario("write+down+backlog:copies=30"))).findings
    assert (lost.rule, lost.count) == ("lost", 1)


@pytest.mark.parametrize(("copies", "found"), [(3, []), (30, ["stuck"])])
async def test_a_service_that_stalls_above_some_lag_is_stuck_only_in_a_larger_backlog(
    autojump_clock, world, copies, found
):
    world.works = lambda: len(world.orders) - world.done < 100
    # The cut does not spare a service that makes no progress.
    verdict = await world.verdict_on(scenario(f"idle+backlog:copies={copies}"), cut_s=1)
    assert ended_with(verdict)[1] == found


@pytest.mark.parametrize("name", ["idle", "write+second-instance"])
async def test_a_backlog_that_outlasts_the_budget_is_not_reached_and_no_failure(
    autojump_clock, world, name
):
    async def look():
        orders, world.orders = world.orders, world.orders[: 10 + int(trio.current_time())]
        await real()
        world.orders = orders

    tried = scenario(f"{name}+backlog:copies=10")
    real = world._look
    world._look = world.live.watch.look_at_brokers = look
    verdict = await world.verdict_on(tried, cut_s=20)
    assert ended_with(verdict) == (round_runner.CUT_SHORT, [])
    assert verdict.observed.hit.has_caught_up  # or in a system, the service would count as stuck
    assert trio.current_time() < 25


@pytest.mark.parametrize(
    ("name", "seen", "reason"),
    [
        ("idle+backlog:copies=10000", {"seed_records": 30}, "more than 100,000 records"),
        ("write+down+backlog", {"separates_copies": False}, "add {{id}}"),
        ("write+down+large", {"is_fed": True}, "--feed"),
    ],
)
def test_a_load_that_cannot_be_made_has_a_reason(name, seen, reason):
    assert reason in why_impossible(scenario(name), profile(**seen), True)
    assert why_impossible(scenario(name), profile(), True) is None


async def test_a_trickle_comes_record_by_record_before_during_and_after_an_outage(
    autojump_clock, world
):
    tried = scenario("write+down:lasts=12s+trickle:gap=7s")
    assert ended_with(await world.verdict_on(tried)) == (None, [])
    assert [len(records) for _, records in world.writes] == [1] * ORDERS
    gaps = [b - a for (a, _), (b, _) in pairwise(world.writes)]
    assert sum(each >= 7 for each in gaps) >= 6
    assert trio.current_time() <= tried.wait_s + 5


async def test_large_records_keep_their_values_and_have_a_limit(autojump_clock, world, monkeypatch):
    monkeypatch.setattr(load, "PADDING_BYTES_MAX", 3 * 20_000)
    verdict = await world.verdict_on(scenario("commit+sigkill+large:bytes=20000"))
    headers = [e.headers for _, records in world.writes for e in records if e.headers]
    assert (ended_with(verdict), [len(each[0][1]) for each in headers]) == (
        (None, []),
        [20_000] * 3,
    )


def test_a_pair_with_a_load_has_the_fault_and_the_load_as_its_parts():
    found = scenario("db.2+reset+sigkill+backlog:copies=400")
    assert found.parts == [scenario("db.2+reset+sigkill"), scenario("idle+backlog:copies=400")]
    assert (found.load, found.parts[0].load) == (Load(copies=400), Load())


@pytest.mark.parametrize(
    ("name", "seen"),
    [
        ("idle+backlog", {"seed_records": 5000}),
        ("idle+backlog:copies=10000", {"seed_records": 10}),
        ("idle+sigkill+backlog", {"separates_copies": False}),
    ],
)
def test_a_backlog_is_possible_by_default_up_to_its_limit_and_without_ids_at_idle(name, seen):
    assert why_impossible(scenario(name), profile(**seen), True) is None
