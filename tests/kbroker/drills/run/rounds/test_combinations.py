"""A correct service passes every legal combination of faults and loads, on a virtual clock."""

from collections import Counter, defaultdict
from functools import cache
from itertools import filterfalse, pairwise

import pytest
import trio

from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.fault import Target
from kbroker.drills.faults.moments import Phase
from kbroker.drills.faults.scenarios import Scenario, why_illegal
from kbroker.drills.run.context.feed import BAD_KEY
from kbroker.drills.seed.inputs import visible
from tests.kbroker.drills.run import stored_worlds
from tests.kbroker.drills.run.scripted import ORDERS
from tests.kbroker.drills.run.stored_worlds import StoredWorld
from tests.kbroker.drills.samples import has_opposite_needs, legal_scenarios, scenario

# The smallest backlog takes the same ways as the others. The longest gap outlasts most timeouts.
LOADS = [(), *(scenario(f"idle+{e}").faults for e in ("backlog:copies=3", "trickle", "large"))]
SLOWEST = scenario("idle+trickle:gap=47s").faults
SHARES = 13  # as one test, all combinations would outlast pytest's watchdog on a busy machine


@cache
def combinations():
    """Return each list of faults with each load. Its moments take turns.

    Lists in which no fault hits a call come twice, since some differ before the first commit.
    """
    moments = defaultdict(list)
    for each in filterfalse(has_opposite_needs, legal_scenarios()):
        if not each.of(Target.LOAD):
            is_first = each.moment.phase is Phase.FIRST and not each.call_fault
            moments[each.faults, is_first].append(each.moment)
    found = []
    for turn, ((faults, _), at) in enumerate(moments.items()):
        loads = [*LOADS, *[SLOWEST] * (faults[-1].target is Target.INPUT)]
        loads = loads[faults[0].target is Target.CALL :]  # test_every_scenario.py has those alone
        found += [Scenario(at[n % len(at)], faults + each) for n, each in enumerate(loads, turn)]
    # This load goes with few faults, so taking turns would miss its moment.
    found += [each for each in legal_scenarios() if each.load.is_quiet]
    return [each for each in found if why_illegal(each) is None]


def sample():
    """Return each load, and each fault of the system or the input with a backlog."""
    found = {}
    for each in sorted(combinations(), key=lambda e: (not e.backlog_copies, -len(e.faults))):
        for fault in (e for e in each.faults if e.target is not Target.CALL):
            found.setdefault(fault.plain, each)
    assert found.keys() == {each for each in FAULTS.values() if each.target is not Target.CALL}
    return list(dict.fromkeys(found.values()))


async def blame_in(monkeypatch, tried, **service):
    """Return what a round holds against the service, and why it proves nothing if it does not."""
    world = StoredWorld(monkeypatch, **service)
    verdict = await world.verdict_on(tried)
    # It has a result for each record that it gets, also for one that it gets twice.
    found = [e.message for e in verdict.findings if (e.rule, e.level) != ("duplicated", "note")]
    return [*found, *filter(None, [verdict.observed.unreached])]


@pytest.mark.parametrize(
    "share", ["sample", *(pytest.param(n, marks=pytest.mark.full) for n in range(SHARES))]
)
async def test_a_correct_service_passes_each_combination(autojump_clock, monkeypatch, share):
    scenarios = sample() if share == "sample" else combinations()[share::SHARES]
    found = {str(each): await blame_in(monkeypatch, each) for each in scenarios}
    assert {name: blame for name, blame in found.items() if blame} == {}


@pytest.mark.parametrize("starts_at_end", [False, True])
@pytest.mark.parametrize("load", ["", "+backlog:copies=3", "+trickle", "+large"])
@pytest.mark.parametrize("name", ["first.idle+late-start", "first.create-topics+reset"])
async def test_no_input_comes_before_a_start_that_stands_for_the_first_one(
    autojump_clock, monkeypatch, name, load, starts_at_end
):
    assert await blame_in(monkeypatch, scenario(name + load), starts_at_end=starts_at_end) == []


def test_a_trickle_that_outlasts_an_open_transaction_is_illegal():
    assert why_illegal(scenario("idle+open-transaction+trickle:gap=12s")) is None
    assert "would time out" in why_illegal(scenario("idle+open-transaction+trickle:gap=47s"))


async def test_a_transaction_of_the_input_that_times_out_is_not_held_against_the_service(
    autojump_clock, monkeypatch
):
    monkeypatch.setattr(stored_worlds, "TRANSACTION_TIMEOUT_S", 1)
    assert await blame_in(monkeypatch, scenario("idle+open-transaction")) == [
        "a step of the drill failed: The transaction is not open."
    ]


@pytest.mark.parametrize(
    ("name", "count"),
    [("idle+unreadable+backlog", 101), ("idle+sigterm+tombstone+backlog:copies=3", 4)],
)
async def test_each_copy_of_a_backlog_has_a_bad_record_amid_its_own(
    autojump_clock, monkeypatch, name, count
):
    world = StoredWorld(monkeypatch)
    assert (await world.verdict_on(scenario(name))).findings == []
    places = [at for at, each in enumerate(visible(world.entries)) if each.key == BAD_KEY]
    assert len(places) == count
    assert min(b - a for a, b in pairwise(places)) > ORDERS // 2


async def test_a_service_that_leaks_at_each_bad_record_is_stuck_only_in_a_backlog(
    autojump_clock, monkeypatch
):
    async def rules_in(name):
        def work(where, partition, readable, count):
            bad = [at for at, each in readable.items() if each.key == BAD_KEY]
            end = bad[8] if bad[8:] else partition.end
            real(where, partition, {at: e for at, e in readable.items() if at < end}, count)

        world = StoredWorld(monkeypatch)
        real, world._work = world._work, work
        return [each.rule for each in (await world.verdict_on(scenario(name))).findings]

    assert await rules_in("idle+unreadable") == []
    assert await rules_in("idle+unreadable+backlog:copies=10") == ["stuck"]


async def test_a_round_notes_the_records_that_are_stored_twice_in_all_copies_of_a_backlog(
    autojump_clock, monkeypatch
):
    world = StoredWorld(monkeypatch)
    doubled = (
        await world.verdict_on(scenario("idle+upstream-duplicates+backlog:copies=30"))
    ).observed.doubled
    pages, counts = world.live.ledger.pages, Counter(e.value for e in visible(world.entries))
    noted = {
        pages[n].copy.records[at].value for n, positions in doubled.items() for at in positions
    }
    assert (len(doubled), noted) == (11, {value for value, count in counts.items() if count > 1})


async def test_a_transaction_stays_open_for_its_time_after_a_restart(autojump_clock, monkeypatch):
    assert await blame_in(monkeypatch, scenario("idle+sigkill+open-transaction:lasts=32s")) == []
    assert trio.current_time() >= 32


async def test_a_kill_explains_duplicates_beside_aborted_input_but_no_result_for_an_aborted_record(
    autojump_clock, monkeypatch
):
    tried = scenario("idle+sigkill+aborted-input+backlog:copies=3")
    assert await blame_in(monkeypatch, tried) == []
    monkeypatch.setattr(
        stored_worlds.Partition, "readable", lambda e: {at: r for at, (r, _) in e.records.items()}
    )
    (blame,) = await blame_in(monkeypatch, tried)
    assert "additional" in blame
