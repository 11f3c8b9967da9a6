"""What a suspicion costs and shows, in a search with scripted rounds."""

import math
from dataclasses import replace

import pytest
import trio

from kbroker.drills.events.observations import Violation
from kbroker.drills.report_types import Diagnosis
from tests.kbroker.drills.samples import checked

from .searches import RESETS, World, failed

FIRST = RESETS[0]
KILL = "commit+sigkill"


@pytest.fixture
def world():
    return World()


@pytest.fixture
def hang(world):
    """Return a function that makes the rounds of FIRST hang in turn: one for each 1."""

    def hang(turns):
        async def run_round(live, scenario, cut_s=None):
            hangs = str(scenario) == FIRST and next(left) == "1"
            await trio.sleep(live.limits.stuck_s * hangs)
            return await world.run_round(live, scenario, findings=[checked("stuck")] * hangs)

        left = iter(turns)
        world.driver.run_round = run_round

    return hang


def suspected(told):
    return [each for each in told if each.startswith("Suspected") and "and confirmed" not in each]


@pytest.mark.parametrize(("patience_s", "limit_s"), [(None, 80), (120, 250), (600, 1210)])
@pytest.mark.parametrize(("turns", "repeats"), [("1111", 1), ("1011", 2), ("1001", 3)])
async def test_a_hang_that_has_recurred_is_not_waited_out_again(
    autojump_clock, world, hang, patience_s, limit_s, turns, repeats
):
    hang(turns)
    (verdict,) = (await world.run([FIRST], patience_s=patience_s)).values()
    assert (len(verdict.errors), verdict.failures, verdict.repeats) == (1, 1, repeats)
    assert trio.current_time() < limit_s


async def test_a_hang_beside_other_jobs_is_waited_out_only_once(autojump_clock, world, hang):
    hang("1111111")
    assert failed(await world.run(RESETS, jobs=2)) == {FIRST: (1, None)}
    assert world.starts.count([FIRST]) == 2


async def test_a_rerun_that_outlasts_the_limit_still_confirms_its_failure(autojump_clock, world):
    world.round_s, world.loses = 1000, lambda _: True
    assert failed(await world.run([FIRST])) == {FIRST: (1, None)}


@pytest.mark.parametrize(("round_s", "last", "repeats"), [(10, 19, 3), (100, 0, 1)])
async def test_a_stall_that_runs_out_of_time_is_a_warning_that_says_so(
    autojump_clock, world, round_s, last, repeats
):
    async def run_round(live, scenario, cut_s=None):
        stalls = str(scenario) == names[-1] and len(world.starts) == 1
        return await world.run_round(live, scenario, findings=[checked("stuck")] * stalls)

    world.driver.run_round = run_round
    world.round_s, names = round_s, RESETS[: last + 1]
    (warning,) = (await world.run(names, essential=names))[names[-1]].findings
    assert warning.level == "warning"
    assert f"not in {repeats} rerun" in warning.message
    assert warning.message.endswith("before the time to confirm it ran out)")
    # The last replay begins by an estimate, which these slow rounds exceed by two of them.
    assert trio.current_time() - len(names) * round_s <= 90 + (3 + 2) * round_s


def assert_blames_history(verdicts, rule):
    """Check for one failure, whose history has the two rounds that it needs."""
    (name,) = failed(verdicts)
    history = [*map(str, verdicts[name].history)]
    assert [each.rule for each in verdicts[name].errors] == [rule]
    assert (history[0], history[-1]) == (name, RESETS[-1])
    assert RESETS[-3] in history
    assert verdicts[RESETS[-1]].findings == []


@pytest.mark.parametrize("turns", ["1" * 20, "110" + "1" * 17])
async def test_a_loss_that_needs_a_history_longer_than_the_limit_is_confirmed(
    autojump_clock, world, turns
):
    world.round_s, left = 6, iter(turns)
    world.loses = lambda n: n == RESETS[-1] and RESETS[-3] in world.starts[-1] and next(left) == "1"
    assert_blames_history(await world.run(RESETS, essential=RESETS), "lost")


async def test_a_stall_is_replayed_after_as_many_earlier_rounds_as_fit(autojump_clock, world):
    def findings(name):
        return [checked("stuck")] * (name == RESETS[-1] and RESETS[-3] in world.starts[-1])

    world.round_s, world.findings = 6, findings
    assert_blames_history(await world.run(RESETS, essential=RESETS), "stuck")


@pytest.mark.parametrize(("rule", "is_cut"), [("stuck", True), ("commit-past-end", False)])
async def test_a_backlog_that_crawls_in_its_rerun_is_cut_short_only_after_a_stall(
    autojump_clock, world, rule, is_cut
):
    async def run_round(live, scenario, cut_s=math.inf):
        if not world.starts[1:]:
            return await world.run_round(live, scenario, findings=[checked(rule)])
        await trio.sleep_until(min(cut_s, trio.current_time() + 1000))
        return await world.run_round(live, scenario)

    world.driver.run_round = run_round
    (verdict,) = (await world.run([FIRST])).values()
    assert verdict.findings[0].message.endswith("before the time to confirm it ran out)")
    assert (trio.current_time() < 120) == is_cut


async def test_the_rerun_of_a_late_stall_is_cut_only_after_twice_the_time_of_its_round(
    autojump_clock, world
):
    given_s = []

    async def run_round(live, scenario, cut_s=math.inf):
        given_s.append(cut_s - trio.current_time())
        await trio.sleep(100)
        return await world.run_round(live, scenario, findings=[checked("stuck")], seconds=100)

    world.driver.run_round = run_round
    await world.run([FIRST], budget_s=3000)
    assert given_s[1] >= 190


@pytest.mark.parametrize("jobs", [1, 3])
@pytest.mark.parametrize("name", ["db.1+sigkill", "db.1+reset+sigkill"])
async def test_a_failure_is_reported_after_one_rerun_and_is_then_reduced_and_counted(
    autojump_clock, world, name, jobs
):
    told, world.loses = [], lambda name: "sigkill" in name
    verdicts = await world.run([name, *RESETS[1:3]], jobs=jobs, on_suspicion=told.append)
    assert world.reported_s == {name: 2}
    assert f"Suspected in {name}, and confirmed: records are lost." in told
    assert (verdicts[name].name, verdicts[name].failures) == ("db.1+sigkill", 3)


@pytest.mark.parametrize(
    ("of_part", "name"),
    [("llll", FIRST), ("l---", None), ("ssss", None), ("lsss", None), ("-", None)],
)
async def test_one_fault_replaces_a_confirmed_pair_only_if_it_is_confirmed_with_the_same_harm(
    autojump_clock, world, of_part, name
):
    pair, harms = f"{FIRST}+sigkill", {"l": [checked("lost")], "s": [checked("stuck")], "-": []}
    turns = {pair: iter("llll"), FIRST: iter(of_part), "db.1+sigkill": iter("-")}
    world.findings = lambda name: harms[next(turns[name])]
    (verdict,) = (await world.run([pair])).values()
    assert (verdict.name, verdict.errors[0].rule, verdict.failures) == (name or pair, "lost", 3)


def only_the_first_time(world, names):
    """Return a function that is true in the first round of each of these scenarios."""
    return lambda name: name in names and sum(each.count(name) for each in world.starts) == 1


async def test_a_race_that_passes_its_reruns_gets_none_in_another_scenario(autojump_clock, world):
    world.loses = only_the_first_time(world, [FIRST, KILL])
    assert failed(await world.run([FIRST, KILL])) == {FIRST: (0, None), KILL: (0, FIRST)}
    assert world.starts == [*[[FIRST]] * 4, [KILL]]


async def test_a_stall_in_two_scenarios_does_not_count_unless_a_rerun_has_it(autojump_clock, world):
    stalls = only_the_first_time(world, [FIRST, KILL])
    world.findings = lambda name: [checked("stuck", diagnoses=[Diagnosis("slow")])] * stalls(name)
    verdicts = await world.run([FIRST, KILL])
    assert (failed(verdicts), all(each.suspected for each in verdicts.values())) == ({}, True)


@pytest.mark.parametrize(
    ("turns", "remark"),
    [
        ("1", "seen once, and no rerun had ended"),
        ("100", "seen once, and not in 2 reruns"),
        ("10001", "seen 2 times"),  # again after the round before it
    ],
)
async def test_an_interrupted_confirmation_says_what_its_reruns_have_shown(
    autojump_clock, world, turns, remark
):
    left, world.interrupted_at_s = iter(turns), len(turns) + turns.count("1") + 0.5
    world.findings = lambda name: (
        [checked("commit-past-end")] * (name == KILL and next(left) == "1")
    )
    (finding,) = (await world.run([FIRST, KILL]))[KILL].findings
    assert finding.level == "warning"
    assert finding.message.endswith(f"({remark} before the run was interrupted)")


@pytest.mark.parametrize(("name", "reruns"), [(FIRST, 2), (f"{FIRST}+sigkill", 1)])
async def test_a_confirmed_failure_stays_an_error_if_the_run_is_interrupted_afterwards(
    autojump_clock, world, name, reruns
):
    world.loses, world.interrupted_at_s = lambda _: True, 3.5
    verdicts = await world.run([name])
    assert (failed(verdicts), verdicts[name].repeats) == ({name: (reruns, None)}, reruns)


async def test_an_invariant_that_holds_within_the_patience_teaches_the_search_to_wait(
    autojump_clock, world
):
    async def run_round(live, scenario, cut_s=None):
        is_in_time = live.limits.late_s >= 40
        await trio.sleep(min(live.limits.late_s, 40))
        live.longest_wait_s = 40 * is_in_time
        violation = None if is_in_time else Violation("exited with status 1", [])
        return await world.run_round(live, scenario, violation=violation)

    async def wait_out(live, rounds, limits):
        live.longest_wait_s = 40
        return [*rounds[:-1], replace(rounds[-1], violation=None)]

    world.driver.run_round, world.driver.wait_out = run_round, wait_out
    verdicts = await world.run(RESETS[:10], budget_s=3000, patience_s=120, invariant="check")
    assert [each.findings for each in verdicts.values()] == [[]] * 10
    assert world.starts == [RESETS[:1], RESETS[1:10]]


async def test_a_slow_service_that_uses_up_the_time_is_cleared_with_a_remark(autojump_clock, world):
    async def run_round(live, scenario, cut_s=None):
        live.longest_wait_s = 30 * (is_rerun := bool(world.starts[1:]))
        return await world.run_round(live, scenario, findings=[checked("stuck")] * (not is_rerun))

    world.round_s, world.driver.run_round = 100, run_round
    (verdict,) = (await world.run([FIRST])).values()
    assert (verdict.findings, len(world.starts)) == ([], 2)
    assert "before the time to confirm it ran out" in verdict.observed.transcript.unchecked[-1]


async def test_a_kept_history_is_replayed_however_long_it_takes(autojump_clock, world):
    world.round_s, world.loses = 10, lambda _: world.starts[-1] == RESETS
    assert failed(await world.run(RESETS, essential=RESETS, histories=[RESETS])) == {
        FIRST: (3, None)
    }


@pytest.mark.parametrize("jobs", [1, 3])
async def test_a_bug_is_announced_once_and_before_any_rerun(autojump_clock, world, jobs):
    def tell(text):
        if suspected([text]):
            told.append((text.partition(": ")[2], trio.current_time()))

    told, world.loses = [], lambda name: name in RESETS[:3]
    await world.run(RESETS[:6], jobs=jobs, on_suspicion=tell)
    assert told == [("records are lost. Confirming it.", 1)]


async def test_another_bug_is_announced_while_the_first_is_being_reduced(autojump_clock, world):
    def tell(text):
        times_s.extend(trio.current_time() for _ in suspected([text]))

    times_s, world.loses = [], lambda name: name == FIRST
    world.findings = lambda name: [checked("commit-past-end")] * (name == RESETS[2])
    await world.run(RESETS, jobs=2, on_suspicion=tell)
    assert times_s in ([1, 2], [1, 3])  # its round begins before or after the first rerun


async def test_a_suspicion_is_not_taken_back_by_an_interruption(autojump_clock, world):
    told, world.findings = [], lambda _: [checked("stuck")]
    with trio.move_on_after(1.5):
        await world.run([FIRST], on_suspicion=told.append)
    assert suspected(told)[1:] == [
        f"Suspected in {FIRST}, but its reruns did not end before the run was interrupted."
    ]


async def test_a_false_alarm_is_taken_back(autojump_clock, world):
    told, world.findings = [], lambda _: [checked("stuck")] * (len(world.starts) == 1)
    await world.run([FIRST], on_suspicion=told.append)
    assert suspected(told) == [
        f"Suspected in {FIRST}: the work gets stuck. Confirming it.",
        f"Suspected in {FIRST}, but not confirmed.",
    ]
