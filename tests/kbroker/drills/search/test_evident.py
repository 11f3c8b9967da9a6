"""Harm that no rerun shows again, in a search with scripted rounds."""

from dataclasses import replace

import pytest

from kbroker.drills.report_types import Diagnosis
from kbroker.drills.search import scenario_runner
from tests.kbroker.drills.samples import checked, invoice

from .searches import RESETS, World, accepting, failed

FIRST, LATER = RESETS[0], RESETS[9]


@pytest.fixture
def world(monkeypatch):
    made = World(monkeypatch)
    made.can_wait_out = True
    return made


def once(world, *names):
    return lambda name: name in names and sum(each.count(name) for each in world.starts) == 1


@pytest.mark.parametrize(("patience_s", "wait_s"), [(None, 60), (200, 200)])
async def test_a_loss_that_outlasts_the_patience_fails_although_no_rerun_shows_it(
    autojump_clock, world, patience_s, wait_s
):
    world.loses = once(world, FIRST)
    verdict = (await world.run(RESETS[:3], patience_s=patience_s))[FIRST]
    assert [(each.rule, each.level) for each in verdict.findings] == [("lost", "error")]
    assert (verdict.failures, verdict.repeats, verdict.suspected) == (0, 3, [])
    assert (list(world.reported_s), world.waits_s) == ([FIRST], [pytest.approx(wait_s, abs=5)])


async def test_a_result_that_comes_late_within_the_patience_is_no_finding(autojump_clock, world):
    world.loses, world.delay_s = once(world, FIRST), 55
    assert (await world.run([FIRST]))[FIRST].findings == []


async def test_a_loss_stays_a_warning_if_the_service_had_input_left(autojump_clock, world):
    world.loses, world.can_wait_out = once(world, FIRST), False
    assert [each.level for each in (await world.run([FIRST]))[FIRST].findings] == ["warning"]


async def test_a_slow_rerun_does_not_excuse_a_loss(autojump_clock, world, monkeypatch):
    async def conclude(live, rounds):
        live.progress.longest_wait_s = 12 * (len(world.starts) > 1)
        return rounds

    world.loses = once(world, FIRST)
    monkeypatch.setattr(scenario_runner, "conclude", conclude)
    assert failed(await world.run([FIRST])) == {FIRST: (0, None)}


async def test_a_bug_that_recurs_is_waited_out_once_and_an_accepted_one_never(
    autojump_clock, world
):
    world.loses = lambda _: True
    await world.run([FIRST], accepted=accepting(FIRST))
    assert world.waits_s == []
    assert failed(await world.run(RESETS[:4]))[FIRST] == (3, None)
    assert len(world.waits_s) == 1


@pytest.mark.parametrize(
    ("diagnosed", "failing"), [({FIRST, LATER}, True), ({FIRST}, False), (set(), False)]
)
async def test_losses_beside_other_jobs_fail_only_if_each_shows_a_mistake(
    autojump_clock, world, monkeypatch, diagnosed, failing
):
    def judge_start(*arguments):
        return [*map(diagnosing, judge(*arguments))]

    def diagnosing(verdict):
        diagnoses = [Diagnosis(id="early" * (str(verdict.observed.scenario) in diagnosed))]
        findings = [replace(each, diagnoses=diagnoses) for each in verdict.findings]
        return replace(verdict, findings=findings)

    judge, world.loses = scenario_runner.judge_start, once(world, FIRST, LATER)
    monkeypatch.setattr(scenario_runner, "judge_start", judge_start)
    assert bool(failed(await world.run(RESETS, jobs=2, seems_separate=False))) == failing


@pytest.mark.parametrize(
    ("seems_separate", "names", "fails"),
    [(True, [FIRST], True), (False, [FIRST], False), (True, [FIRST, RESETS[1]], False)],
)
async def test_an_unexplained_loss_beside_other_jobs_fails_if_it_is_single_and_none_seem_to_share(
    autojump_clock, world, seems_separate, names, fails
):
    world.loses = once(world, *names)
    assert bool(failed(await world.run(RESETS, jobs=2, seems_separate=seems_separate))) == fails


@pytest.mark.parametrize(("expect", "fails"), [("exactly-once", True), ("at-least-once", False)])
async def test_a_duplicate_that_does_not_recur_breaks_only_the_promise_of_exactly_once(
    autojump_clock, world, monkeypatch, expect, fails
):
    async def run_round(live, scenario, cut_s=None):
        observed = await world.run_round(live, scenario)
        if len(world.starts) == 1:
            live.ledger.add(invoice(world.orders[0]))
            live.ledger.end_round(observed.number)
        return observed

    monkeypatch.setattr(scenario_runner, "run_round", run_round)
    assert bool(failed(await world.run([FIRST], expect=expect))) == fails


async def test_a_stall_beside_an_evident_loss_stays_a_warning(autojump_clock, world):
    world.loses = once(world, FIRST)
    world.findings = lambda name: [checked("stuck")] * world.loses(name)
    findings = (await world.run([FIRST]))[FIRST].findings
    assert [(each.rule, each.level) for each in findings] == [
        ("lost", "error"),
        ("stuck", "warning"),
    ]
