import math

import pytest

from kbroker.drills.round_verdicts import Verdict
from kbroker.drills.search.allowance import Allowance
from kbroker.drills.search.reproducing import Rerun, recurs, reproduce
from tests.kbroker.drills.samples import checked, observed, scenario

PAIR, FAULT, KILL = "db.1+reset+sigkill", "db.1+reset", "db.1+sigkill"


async def confirmed(failures, parts=(), slow_s=None, rule="lost"):
    """Confirm PAIR. `failures` has, for each scenario, a 1 for each repeat that fails.

    A dash is a repeat whose fault does not happen.
    """
    turns, repeats = {name: iter(each) for name, each in failures.items()}, []

    async def rerun(scenario, *, is_thorough):
        repeats.append(is_thorough)
        turn = next(turns[str(scenario)])
        round_ = observed(str(scenario), unreached="no call came" if turn == "-" else None)
        return Rerun(Verdict(round_, [checked(rule)] * (turn == "1")), slow_s)

    suspect = Verdict(observed(PAIR), [checked(rule)])
    endless = Allowance(math.inf, lambda *_: 1)
    return *await reproduce(suspect, [scenario(each) for each in parts], rerun, endless), repeats


@pytest.mark.parametrize(
    ("turns", "count", "thorough"),
    [("111", 3, [True, False, False]), ("010", 1, [True, True, False]), ("001", 1, [True] * 3)],
)
async def test_a_failure_is_rerun_three_times_with_long_waits_until_it_recurs(
    turns, count, thorough
):
    verdict, _, repeats = await confirmed({PAIR: turns})
    assert (len(verdict.errors), verdict.failures, verdict.repeats) == (1, count, 3)
    assert repeats == thorough


@pytest.mark.parametrize(
    ("turns", "failures"), [("---111", 3), ("0-0-1", 1), ("1--", 1), ("-" * 6, 0)]
)
async def test_a_rerun_whose_fault_did_not_happen_does_not_count_as_a_pass(turns, failures):
    verdict, _, repeats = await confirmed({PAIR: turns})
    assert (verdict.failures, len(repeats)) == (failures, len(turns))


async def test_a_failure_that_never_comes_again_is_a_warning_that_says_so():
    verdict, *_ = await confirmed({PAIR: "000"})
    (finding,) = verdict.findings
    assert (finding.level, verdict.failures) == ("warning", 0)
    assert "seen once, and not in 3 reruns" in finding.message


@pytest.mark.parametrize(
    ("failures", "name"),
    [
        ({FAULT: "1111"}, FAULT),
        ({FAULT: "0", KILL: "1111"}, KILL),
        ({FAULT: "0", KILL: "0", PAIR: "111"}, PAIR),
        ({FAULT: "1000", KILL: "0", PAIR: "111"}, PAIR),
    ],
)
async def test_a_failure_is_reduced_to_the_fewest_faults_that_reproduce_it(failures, name):
    verdict, *_ = await confirmed(failures, [FAULT, KILL])
    assert (str(verdict.observed.scenario), verdict.failures) == (name, 3)


@pytest.mark.parametrize("rule", ["lost", "stuck", "uncommitted"])
async def test_a_service_that_is_only_slow_passes(rule):
    verdict, slow_s, _ = await confirmed({PAIR: "000"}, slow_s=20, rule=rule)
    assert (verdict.findings, slow_s) == ([], 20)
    (doubt,) = verdict.observed.transcript.unchecked
    assert f"{PAIR}, one round ended with this: {rule}" in doubt


@pytest.mark.parametrize(("rule", "turns"), [("wrong", "011"), ("lost", "101"), ("lost", "011")])
async def test_a_wrong_result_or_a_loss_in_a_rerun_fails_even_a_slow_service(rule, turns):
    verdict, *_ = await confirmed({PAIR: turns}, slow_s=20, rule=rule)
    assert verdict.failures == 2


@pytest.mark.parametrize(("failures", "chances"), [(3, 3), (1, 6)])
async def test_a_race_gets_twice_the_chances_to_recur_and_another_harm_does_not_count(
    failures, chances
):
    async def rerun(*scenarios, is_thorough):
        asked.append(scenarios)
        return Rerun(Verdict(observed(), [checked("stuck")]))

    asked = []
    assert not await recurs(Verdict(observed(), [checked("lost")], failures, 3), rerun)
    assert len(asked) == chances
