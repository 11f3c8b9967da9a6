"""Harm that no rerun shows again, in a search with scripted rounds."""

from dataclasses import replace

import pytest
import trio
from hypothesis import given, settings
from hypothesis import strategies as st

from kbroker.drills.events.observations import Violation
from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.search.harm_without_faults import try_without_fault
from kbroker.drills.seen_harm import Doubt, Reason, SeenHarm, outcome_of
from kbroker.drills.wording import RESULT_HARMS
from tests.kbroker.drills.samples import Books, checked, invoice, observed, record

from .searches import RESETS, World, accepting, failed

FIRST, SECOND = RESETS[:2]
BACKLOG = "idle+backlog"
BEST_FIRST = ["ok", "inconclusive", "failed"]
HARMS = st.builds(
    SeenHarm,
    st.sampled_from([observed(each) for each in RESETS[:3]]),
    st.sampled_from([checked(each) for each in RESULT_HARMS]),
    st.sampled_from([None, *Reason]),
    st.sampled_from([None, *Doubt]),
)


@pytest.fixture
def world():
    return World()


def once(world, *names):
    return lambda name: name in names and sum(each.count(name) for each in world.starts) == 1


def change_once(world, change, **fields):
    """Let `change` give the results of FIRST's first round, from the ids of its orders."""

    async def run_round(live, scenario, cut_s=None):
        is_struck = str(scenario) == FIRST and not any(FIRST in each for each in world.starts)
        if not is_struck:
            return await world.run_round(live, scenario)
        return await world.run_round(live, scenario, results_of=change, **fields)

    world.driver.run_round = run_round


def levels(verdict):
    return [(each.rule, each.level) for each in verdict.findings]


@settings(max_examples=50)
@given(st.lists(st.lists(HARMS, max_size=3), max_size=6), HARMS, st.integers(0, 18))
def test_more_harm_never_gives_a_better_verdict(rounds, more, at):
    harms = [harm for each in rounds for harm in each]
    before, after = outcome_of(harms), outcome_of([*harms[:at], more, *harms[at:]])
    assert BEST_FIRST.index(after) >= BEST_FIRST.index(before)
    assert (before == "ok") == all(each.reason for each in harms)


@pytest.mark.slow
@settings(max_examples=10, deadline=None)
@given(
    st.sets(st.integers(0, 11), max_size=6), st.integers(0, 11), st.booleans(), st.integers(1, 3)
)
def test_a_further_loss_never_gives_a_search_a_better_verdict(lossy, more, is_separate, jobs):
    async def rank(numbers):
        world = World()
        world.loses = once(world, *(RESETS[each] for each in numbers))
        found = await world.run(RESETS[:12], jobs=jobs, seems_separate=is_separate)
        outcome = "inconclusive" if any(e.is_inconclusive for e in found.values()) else "ok"
        outcome = "failed" if failed(found) else outcome
        assert outcome == outcome_of(world.runner.harms)
        return BEST_FIRST.index(outcome)

    def searched(numbers):
        return trio.run(rank, numbers, clock=trio.testing.MockClock(autojump_threshold=0))

    before, after = searched(lossy), searched({*lossy, more})
    assert (bool(before), bool(after)) == (bool(lossy), True)
    # With shared files, a further loss can change which rounds run alone.
    assert after >= before or not (is_separate or jobs == 1)


@pytest.mark.parametrize(("patience_s", "wait_s"), [(None, 60), (200, 200)])
async def test_a_loss_that_outlasts_the_patience_fails_although_no_rerun_shows_it(
    autojump_clock, world, patience_s, wait_s
):
    world.loses = once(world, FIRST)
    verdict = (await world.run(RESETS[:3], patience_s=patience_s))[FIRST]
    assert levels(verdict) == [("lost", "error")]
    assert (verdict.failures, verdict.repeats, verdict.suspected) == (0, 3, [])
    assert (list(world.reported_s), world.waits_s) == ([FIRST], [pytest.approx(wait_s, abs=5)])


async def test_a_result_that_comes_late_within_the_patience_is_no_finding(autojump_clock, world):
    world.loses, world.delay_s = once(world, FIRST), 55
    assert (await world.run([FIRST]))[FIRST].findings == []
    assert [each.reason for each in world.runner.harms] == [Reason.LATE]


@pytest.mark.parametrize(
    ("change", "asked", "rule"),
    [
        (lambda ids: [*map(invoice, ids[:2]), record([ids[2]])], {}, "wrong"),
        (lambda ids: map(invoice, ids[::-1]), {"is_ordered": True}, "reordered"),
        (lambda ids: map(invoice, [*ids, ids[0]]), {"expect": "exactly-once"}, "duplicated"),
        (
            lambda ids: [*map(invoice, ids), invoice(ids[0], attempt=2)],
            {"expect": "exactly-once"},
            "duplicated",
        ),
        (lambda ids: [invoice(ids[0], sampled=True), invoice(ids[2])], {}, "wrong"),
    ],
)
async def test_each_kind_of_harm_fails_although_it_comes_once(
    autojump_clock, world, change, asked, rule
):
    change_once(world, change)
    assert levels((await world.run([FIRST], **asked))[FIRST]) == [(rule, "error")]


async def test_a_duplicate_that_breaks_no_promise_does_not_fail(autojump_clock, world):
    change_once(world, lambda ids: map(invoice, [*ids, ids[0]]))
    assert failed(await world.run([FIRST])) == {}


async def test_a_rare_further_field_is_only_a_warning_unless_it_recurs(autojump_clock, world):
    change_once(world, lambda ids: [invoice(ids[0], sampled=True), *map(invoice, ids[1:])])
    assert levels((await world.run([FIRST]))[FIRST]) == [("wrong", "warning")]


async def test_a_further_field_does_not_hide_the_loss_of_an_equal_result(autojump_clock, world):
    world.books = Books(lambda ids: map(invoice, [ids[0], *ids]))
    world.results_of = lambda ids: map(invoice, [ids[0], *ids])
    change_once(world, lambda ids: [invoice(ids[0], sampled=True), *map(invoice, ids[1:])])
    assert levels((await world.run([FIRST]))[FIRST]) == [("wrong", "error")]


@pytest.mark.parametrize(("rewinds", "level"), [({}, "warning"), ({("in", 0): 0}, "error")])
async def test_a_further_result_of_no_record_fails_at_once_only_if_input_was_read_again(
    autojump_clock, world, rewinds, level
):
    def results_of(ids):
        return [*map(invoice, ids), record({"round": ids[0] - 1, "count": "three"})]

    change_once(world, results_of, summary=replace(RoundSummary(()), rewinds=rewinds))
    verdict = (await world.run([FIRST], expect="exactly-once"))[FIRST]
    assert levels(verdict) == [("duplicated", level)]


def paid(ids, **first):
    """Return results with a constant field and one that depends on the input."""
    fields = [{"state": "paid", "total": at} for at in range(3)]
    return [invoice(e, **own) for e, own in zip(ids, [fields[0] | first, *fields[1:]], strict=True)]


@pytest.mark.parametrize(("field", "is_chance"), [("state", True), ("total", False)])
async def test_only_a_field_that_does_not_depend_on_the_input_is_watched_for_longer(
    autojump_clock, world, field, is_chance
):
    world.books, world.results_of = Books(paid), paid
    change_once(world, lambda ids: paid(ids, **{field: 7}))
    assert failed(await world.run([FIRST])) == {FIRST: (0, None)}
    assert (len(world.faultless_starts[0]) > 1) == is_chance


async def test_a_constant_field_that_each_backlog_changes_is_not_taken_for_chance(
    autojump_clock, world
):
    async def run_round(live, scenario, cut_s=None):
        state = "failed" if scenario.backlog_copies else "paid"
        return await world.run_round(live, scenario, results_of=lambda ids: paid(ids, state=state))

    world.books, world.driver.run_round = Books(paid), run_round
    assert BACKLOG in failed(await world.run([BACKLOG]))


async def test_a_service_that_needs_a_start_for_each_round_gets_several_to_show_a_field_of_chance(
    autojump_clock, world
):
    def results_of(ids):
        return paid(ids, state="slow" if len(world.faultless_starts) == 5 else "paid")

    world.books, world.results_of = Books(paid), results_of
    change_once(world, lambda ids: paid(ids, state="slow"))
    assert failed(await world.run([FIRST], can_share_start=False)) == {}
    assert world.faultless_starts == [["idle"]] * 5


async def test_a_loss_while_kbroker_looks_for_a_varying_field_fails_the_baseline_run(
    autojump_clock, world
):
    world.books = Books(lambda ids: [invoice(each, minute=1) for each in ids])
    world.results_of = lambda ids: [invoice(each, minute=2) for each in ids]
    world.loses = lambda name: name == "idle" and len(world.faultless_starts) == 1
    await world.run([FIRST])
    found = await try_without_fault(world.system, None, world.search.verdicts, world.runner.harms)
    assert "without any fault, though not in every run" in found.verdict.errors[0].message


async def test_a_minute_that_changes_in_many_jobs_at_once_fails_none(autojump_clock, world):
    world.books = Books(lambda ids: [invoice(each, minute=1) for each in ids])
    world.results_of = lambda ids: [invoice(each, minute=2) for each in ids]
    verdicts = await world.run(RESETS, jobs=8, seems_separate=True)
    assert [each.findings for each in verdicts.values()] == [[]] * len(RESETS)


async def test_an_invariant_that_fails_once_fails_the_drill(autojump_clock, world):
    change_once(world, world.results_of, violation=Violation("exited with status 1", []))
    assert failed(await world.run([FIRST], invariant="check")) == {FIRST: (0, None)}


async def test_a_loss_fails_although_the_service_then_hangs(autojump_clock, world):
    async def run_round(live, scenario, cut_s=None):
        hangs = len(world.starts) == 1 and str(scenario) == SECOND
        return await world.run_round(live, scenario, **{"end": "stuck"} if hangs else {})

    world.loses, world.driver.run_round = once(world, FIRST), run_round
    found = await world.run(RESETS[:2], essential=RESETS[:2], histories=[RESETS[:2]])
    assert levels(found[FIRST]) == [("lost", "error")]


async def test_a_slow_rerun_does_not_excuse_a_loss(autojump_clock, world):
    async def conclude(live, rounds):
        live.progress.longest_wait_s = 12 * (len(world.starts) > 1)
        return rounds

    world.loses, world.driver.conclude = once(world, FIRST), conclude
    assert failed(await world.run([FIRST])) == {FIRST: (0, None)}


async def test_a_loss_fails_although_its_reruns_show_only_a_stall(autojump_clock, world):
    world.loses, world.findings = once(world, FIRST), lambda _: [checked("stuck")]
    await world.run([FIRST])
    rounds = world.search.verdicts.on_rounds(*world.search.verdicts)
    assert {each.rule for verdict in rounds for each in verdict.errors} == {"lost", "stuck"}


async def test_a_bug_that_recurs_is_waited_out_once_and_an_accepted_one_never(
    autojump_clock, world
):
    world.loses = lambda _: True
    await world.run([FIRST], accepted=accepting(FIRST))
    assert (world.waits_s, world.runner.harms[0].reason) == ([], Reason.ACCEPTED)
    assert failed(await world.run(RESETS[:4]))[FIRST] == (3, None)
    assert len(world.waits_s) == 1


@pytest.mark.parametrize("names", [[FIRST], [FIRST, SECOND]])
async def test_losses_in_jobs_that_share_nothing_fail(autojump_clock, world, names):
    world.loses = once(world, *names)
    assert failed(await world.run(RESETS, jobs=2, seems_separate=True)).keys() == set(names)


@pytest.mark.parametrize("names", [[FIRST], [FIRST, SECOND]])
async def test_losses_in_jobs_that_may_share_something_are_rerun_alone_and_stay_inconclusive(
    autojump_clock, world, names
):
    world.loses = once(world, *names)
    verdicts = await world.run(RESETS, jobs=2)
    doubts = {name: e.findings[0].doubt for name, e in verdicts.items() if e.is_inconclusive}
    assert (failed(verdicts), doubts) == ({}, dict.fromkeys(names, Doubt.SHARED))
    assert [world.starts.count([each]) >= 3 for each in names] == [True] * len(names)


async def test_a_loss_before_a_failed_step_of_the_drill_is_inconclusive(autojump_clock, world):
    async def run_round(live, scenario, cut_s=None):
        is_void = len(world.starts) == 1 and str(scenario) == SECOND
        return await world.run_round(live, scenario, is_void=is_void)

    world.loses, world.driver.run_round = once(world, FIRST), run_round
    found = await world.run(RESETS[:2], essential=RESETS[:2], histories=[RESETS[:2]])
    assert [each.doubt for each in found[FIRST].findings] == [Doubt.CUT_SHORT]


@pytest.mark.parametrize("mishap", [{"is_void": True}, {"results_failures": {"": "timed out"}}])
@pytest.mark.parametrize("change", [lambda ids: ids[::2], lambda ids: [*ids, ids[0]]])
async def test_harm_stays_inconclusive_if_a_later_step_of_its_own_round_fails(
    autojump_clock, world, change, mishap
):
    async def stop_services(live, rounds):
        return [replace(rounds[0], **mishap)] if len(world.starts) == 1 else rounds

    change_once(world, lambda ids: map(invoice, change(ids)))
    world.driver.stop_services = stop_services
    assert (await world.run([FIRST], expect="exactly-once"))[FIRST].is_inconclusive


@pytest.mark.parametrize(
    ("expect", "level"), [("at-least-once", "warning"), ("exactly-once", "error")]
)
async def test_a_further_field_does_not_hide_a_duplicate_that_breaks_a_promise(
    autojump_clock, world, expect, level
):
    def results_of(ids):
        return [invoice(ids[0], attempt=1), invoice(ids[0], attempt=2), *map(invoice, ids[1:])]

    change_once(world, results_of)
    assert levels((await world.run([FIRST], expect=expect))[FIRST]) == [("wrong", level)]


async def test_no_fault_that_may_stop_the_service_follows_a_round_with_late_results(
    autojump_clock, world
):
    world.loses, world.delay_s = lambda name: name in RESETS, 1
    await world.run([FIRST, SECOND, "idle+tombstone"])
    assert world.starts == [[FIRST], [SECOND], ["idle+tombstone"]]


async def test_a_stall_beside_a_loss_stays_a_warning(autojump_clock, world):
    world.loses = once(world, FIRST)
    world.findings = lambda name: [checked("stuck")] * world.loses(name)
    assert levels((await world.run([FIRST]))[FIRST]) == [("lost", "error"), ("stuck", "warning")]
