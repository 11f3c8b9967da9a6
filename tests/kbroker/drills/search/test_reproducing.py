import math
from dataclasses import replace

import pytest

from kbroker.drills.round_verdicts import Verdict
from kbroker.drills.search.allowance import Allowance
from kbroker.drills.search.reproducing import Reproduction, Rerun
from kbroker.drills.seen_harm import harms_in
from tests.kbroker.drills.samples import checked, observed

NAME = "db.1+reset"


async def confirmed(turns, slow_s=None, rule="lost"):
    """Confirm a failure and count its reruns. `turns` has a 1 for each repeat that fails.

    A dash is a repeat whose fault does not happen.
    """
    turns, repeats = iter(turns), []

    async def rerun(scenario, *, is_thorough):
        repeats.append(is_thorough)
        turn = next(turns)
        round_ = observed(str(scenario), unreached="no call came" if turn == "-" else None)
        return Rerun(Verdict(round_, [checked(rule)] * (turn == "1")), slow_s)

    suspect = Verdict(observed(NAME), [checked(rule)])
    suspect = replace(suspect, harms=harms_in(suspect.observed, suspect.findings))
    reruns = Reproduction(suspect, rerun, Allowance(math.inf, lambda *_: 1))
    if await reruns.confirm(suspect):
        await reruns.count_failures()
    return reruns.failure or reruns.without_failure(), reruns.slow and reruns.slow.slow_s, repeats


@pytest.mark.parametrize(
    ("turns", "count", "thorough"),
    [("111", 3, [True, False, False]), ("010", 1, [True, True, False]), ("001", 1, [True] * 3)],
)
async def test_a_failure_is_rerun_three_times_with_long_waits_until_it_recurs(
    turns, count, thorough
):
    verdict, _, repeats = await confirmed(turns)
    assert (len(verdict.errors), verdict.failures, verdict.repeats) == (1, count, 3)
    assert repeats == thorough


@pytest.mark.parametrize(
    ("turns", "failures"), [("---111", 3), ("0-0-1", 1), ("1--", 1), ("-" * 6, 0)]
)
async def test_a_rerun_whose_fault_did_not_happen_does_not_count_as_a_pass(turns, failures):
    verdict, _, repeats = await confirmed(turns)
    assert (verdict.failures, len(repeats)) == (failures, len(turns))


async def test_a_stall_that_never_comes_again_is_a_warning_that_says_so():
    verdict, *_ = await confirmed("000", rule="stuck")
    (finding,) = verdict.findings
    assert (finding.level, verdict.failures) == ("warning", 0)
    assert "seen once, and not in 3 reruns" in finding.message


@pytest.mark.parametrize("rule", ["stuck", "uncommitted"])
async def test_a_service_that_is_only_slow_passes(rule):
    verdict, slow_s, _ = await confirmed("000", slow_s=20, rule=rule)
    assert (verdict.findings, slow_s) == ([], 20)
    (doubt,) = verdict.observed.transcript.unchecked
    assert f"{NAME}, one round ended with this: {rule}" in doubt


@pytest.mark.parametrize(("rule", "turns"), [("wrong", "011"), ("lost", "101"), ("lost", "011")])
async def test_a_wrong_result_or_a_loss_in_a_rerun_fails_even_a_slow_service(rule, turns):
    verdict, *_ = await confirmed(turns, slow_s=20, rule=rule)
    assert verdict.failures == 2
