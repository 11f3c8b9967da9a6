"""A scenario is ok only if its faults happened and the service worked afterwards: for every
scenario.

The rounds are those of the product, on a virtual clock. Only processes and brokers are scripted.
"""

from collections import defaultdict
from dataclasses import replace
from functools import cache
from itertools import chain, count, filterfalse

import pytest

from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.faults.definitions import FAULTS, calls
from kbroker.drills.faults.events import (
    Called,
    FaultInjected,
    LinkEffect,
    ProcessChange,
    ProcessChanged,
    Remarked,
)
from kbroker.drills.faults.fault import Fault, Target, performed
from kbroker.drills.faults.moments import Site
from kbroker.drills.plan.planning import plan, why_impossible
from kbroker.drills.report_building.drills import drill_result
from kbroker.drills.run.rounds import round_runner
from tests.kbroker.drills.readers import FIRST
from tests.kbroker.drills.run.scripted import ORDERS
from tests.kbroker.drills.run.worlds import World, ended_with, nothing
from tests.kbroker.drills.samples import (
    DB,
    Books,
    has_opposite_needs,
    legal_scenarios,
    observed,
    options,
    profile,
    scenario,
    verdict_on,
)
from tests.manual import DOCS, blocks


@pytest.fixture
def new_world(monkeypatch):
    return lambda: World(monkeypatch)


@pytest.mark.parametrize("is_transactional", [False, True])
def test_a_scenario_whose_faults_have_opposite_needs_is_planned_for_no_service(is_transactional):
    seen = profile(has_transactions=is_transactional, has_transactional_offsets=is_transactional)
    scenarios = list(filter(has_opposite_needs, legal_scenarios()))
    assert scenario("write+reset+fencing") in scenarios
    assert all(why_impossible(each, seen, has_cluster=True) for each in scenarios)


@cache
def scenarios_by_last_fault():
    found = defaultdict(list)
    for each in filterfalse(has_opposite_needs, legal_scenarios()):
        found[each.faults[-1].name].append(each)
    return found


def scenarios_of(share):
    """Return the simplest scenario that ends with the named fault, or a numbered share of all."""
    found = scenarios_by_last_fault()
    if share in FAULTS:
        return [min(found[share], key=lambda each: len(each.faults))]
    return [*chain(*found.values())][share::SHARES]


SHARES = 23  # all scenarios of one fault can outlast pytest's watchdog on a busy machine
ONE_OR_ALL = pytest.mark.parametrize(
    "share", [*FAULTS, *(pytest.param(n, marks=pytest.mark.full) for n in range(SHARES))]
)


@ONE_OR_ALL
async def test_a_scenario_is_run_and_leaves_the_evidence_of_each_fault(
    autojump_clock, new_world, share
):
    scenarios = scenarios_of(share)
    found = {str(each): ended_with(await new_world().verdict_on(each)) for each in scenarios}
    # The scripted service has a result for each input record, also for one that is stored twice.
    notes = {str(e): ["duplicated"] * ("upstream-duplicates" in str(e)) for e in scenarios}
    assert found == {name: (None, rules) for name, rules in notes.items()}


@ONE_OR_ALL
async def test_a_scenario_is_not_ok_if_nothing_that_the_drill_does_has_an_effect(
    autojump_clock, new_world, share
):
    for each in scenarios_of(share):
        world = new_world()
        world.makes_calls = world.has_operations = world.processes.takes_signals = False
        world.processes.tells_instances_apart = False
        world.live.sandbox.hub.strict_refusals.clear()
        world.live.feed = nothing
        assert (await world.verdict_on(each)).observed.unreached is not None, each


def test_no_scenario_is_ok_without_any_one_of_its_proofs_or_without_work_afterwards():
    def judged(round_):
        return verdict_on(asked, round_, its_profile=seen, books=books).observed.unreached

    def judged_with(**changes):
        return judged(whole.with_service(replace(whole.hit, summary=replace(summary, **changes))))

    asked, seen, books = options(), profile(), Books()
    assert len(legal_scenarios()) > 1000
    for each in legal_scenarios():
        whole = observed(str(each))
        summary = whole.hit.summary
        assert judged(whole) is None, each
        for left_out in summary.proved:
            proved = {key: at for key, at in summary.proved.items() if key != left_out}
            assert judged_with(proved=proved), each
        assert "no input after" in judged_with(input_s=0.5)
        assert "did not finish" in judged(replace(whole, end="timeout"))


@pytest.mark.parametrize(
    ("name", "event"),
    [
        ("write+reset", FaultInjected(1, FAULTS["rejection"])),
        ("db.1+reset", Called(1, DB, ())),
        ("db.1+reset", Called(1, DB, (), LinkEffect(), FAULTS["reset"])),
        ("idle+sigterm", ProcessChanged(1, 2, ProcessChange.SIGTERM)),
        ("idle+sigkill", ProcessChanged(1, 1, ProcessChange.EXIT)),
        ("idle+blackout", Remarked(1, "all brokers were gone for 16 s")),
    ],
)
def test_an_event_that_only_resembles_a_fault_is_no_evidence(name, event):
    summary = RoundSummary((), scenario(name).faults)
    summary.feed(event)
    assert summary.proved == {}


async def test_a_service_is_killed_while_its_backlog_waits(autojump_clock, new_world):
    world = new_world()
    world.works = lambda: world.live.instances.running and len(world.live.log.steps()) > 1
    verdict = await world.verdict_on(scenario("idle+sigkill+backlog"))
    assert (ended_with(verdict), len(world.orders)) == ((None, []), 100 * ORDERS)
    assert verdict.observed.transcript.faults == ["instance 1 got SIGKILL"]
    assert verdict.observed.transcript.records_per_second is None


@pytest.mark.parametrize("recovers", [True, False])
async def test_a_service_that_had_all_its_input_before_the_fault_gets_more(
    autojump_clock, new_world, recovers
):
    async def stop(number, which):
        await world.live.watch.look_at_brokers()
        world.works = lambda: recovers
        return await real(number, which)

    world = new_world()
    real, world.processes.begin_stop = world.processes.begin_stop, stop
    verdict = await world.verdict_on(scenario("idle+sigkill+backlog"))
    assert len(world.orders) == 101 * ORDERS
    assert ended_with(verdict) == (None, [] if recovers else ["stuck"])


async def test_a_new_definition_is_planned_chosen_run_and_reported(
    autojump_clock, new_world, monkeypatch
):
    async def elect(context):
        await context.reach()
        await context.brokers.perform("elect")
        context.remark("the leaders were elected")
        await context.release()

    new = Fault(
        name="election",
        target=Target.SYSTEM,
        clause="the leaders are elected",
        manual="Elected.",
        at=(Site.WRITE,),
        action=elect,
        evidence=(performed("nobody was elected", "elect"),),
    )
    world = new_world()
    monkeypatch.setitem(FAULTS, new.name, new)
    assert "write+election" in [e.drill.name for e in plan(profile(), [], [], has_cluster=False)]
    (planned,) = plan(profile(), ["write+election"], [], has_cluster=False)
    verdicts = {each: await world.verdict_on(each) for each in planned.drill.scenarios}
    system = world.live.system
    result = drill_result(system.options, system.reference, planned, verdicts, ())
    assert (result.result, result.scenarios[0].incident) == ("ok", "election")
    assert result.fault == "A write is under way, and the leaders are elected."
    assert result.faults == ["the leaders were elected"]


async def test_the_example_of_the_recipe_is_a_fault_that_works(
    autojump_clock, new_world, monkeypatch
):
    (code,) = (
        e for e in blocks((DOCS / "internals/extending.md").read_text(), "python") if "Fault(" in e
    )
    names = dict(vars(calls))
    exec(code, names)
    monkeypatch.setitem(FAULTS, "not-found", names["NOT_FOUND"])
    world = new_world()
    assert ended_with(await world.verdict_on(scenario("db.1+not-found"))) == (None, [])
    statuses = [each.effect.status for each in world.live.log.steps() if isinstance(each, Called)]
    assert statuses.count(404) == 1


async def test_a_round_stays_ok_if_only_a_later_one_never_gets_its_results(
    autojump_clock, new_world
):
    world = new_world()
    live, add = world.live, world.live.ledger.add
    first = await round_runner.run_round(live, scenario("idle+sigkill"))
    numbers = count()
    live.ledger.add = lambda each: next(numbers) != 4 and add(each)
    second = await round_runner.run_round(live, scenario("idle+sigterm"))
    live.reading.offsets.ends[FIRST] += 1  # so that the missing result may still be on its way
    live.watch.note_change()
    assert [each.end for each in await round_runner.conclude(live, [first, second])] == [
        "finished",
        "stuck",
    ]


async def test_a_round_notes_the_records_that_its_fault_concerns(autojump_clock, new_world):
    world = new_world()
    ended = (await world.verdict_on(scenario("idle+upstream-duplicates"))).observed
    number = min(ended.doubled)
    count = len(world.live.ledger.pages[number].copy.records)
    assert set() < ended.doubled[number] < set(ended.given[number]) < set(range(count))
