"""The search on a virtual clock, with a real ledger and scripted rounds of a second each."""

from dataclasses import replace
from itertools import pairwise

import pytest
import trio

from kbroker.drills.judge.grade.facts import Fact
from kbroker.drills.judge.grade.levels import CHECKER, level_of
from kbroker.drills.judge.rounds import judge_start
from kbroker.drills.report_types import Diagnosis
from kbroker.drills.search import scenario_runner
from kbroker.drills.search.rounds import Rounds
from kbroker.drills.search.search import GIVING_WAY_S
from kbroker.drills.search.suspicions import CONFIRMATIONS_MAX
from tests.kbroker.drills.samples import checked, invoice, scenario

from .searches import RESETS, World, accepting, failed

# The checker's rules whose errors stay errors, whatever the service has promised.
ERROR_RULES = [each for each in CHECKER if level_of(each, Fact.NONE) == "error"]
OLD, NEW = "commit-past-end", "producer-per-record"


def error_of(name):
    """Return an error under a rule that no nearby scenario of RESETS has."""
    return checked(ERROR_RULES[RESETS.index(name) % len(ERROR_RULES)])


@pytest.fixture
def world():
    return World()


async def test_no_round_follows_a_fault_that_leaves_lasting_state(autojump_clock, world):
    first, second, third = RESETS[:3]
    await world.run([first, "idle+retention", second, "idle+deleted-group", third])
    assert world.starts == [[first, "idle+retention"], [second], ["idle+deleted-group"], [third]]


async def test_one_running_service_goes_through_round_after_round(autojump_clock, world):
    verdicts = await world.run(RESETS)
    assert (world.starts, list(verdicts), failed(verdicts)) == ([RESETS], RESETS, {})


@pytest.mark.parametrize("guilty", [[], RESETS[-1:]])
async def test_jobs_that_disturb_each_other_neither_cause_a_failure_nor_hide_one(
    autojump_clock, world, guilty
):
    world.loses = lambda name: world.open_count > 1 or name in guilty
    verdicts = await world.run(RESETS, jobs=4)
    assert (set(verdicts), failed(verdicts)) == (set(RESETS), dict.fromkeys(guilty, (3, None)))


async def test_a_slow_service_that_is_too_slow_only_beside_other_jobs_does_not_fail(
    autojump_clock, world
):
    async def conclude(live, rounds):
        return rounds if world.open_count > 1 else await world.conclude(live, rounds)

    world.driver.conclude = conclude
    world.loses, world.delay_s = lambda name: name == RESETS[0], 10
    assert failed(await world.run(RESETS, jobs=2)) == {}


async def test_a_round_that_turns_out_slow_does_not_keep_all_jobs_waiting_for_a_confirmation(
    autojump_clock, world
):
    async def run_round(live, scenario, cut_s=None):
        began_s.append(trio.current_time())
        if str(scenario) == RESETS[3]:
            await trio.sleep(150)
        return await world.run_round(live, scenario)

    began_s = []
    world.driver.run_round = run_round
    world.loses = lambda name: name == RESETS[4]
    verdicts = await world.run(RESETS, jobs=3)
    assert (set(verdicts), failed(verdicts)) == (set(RESETS), {RESETS[4]: (3, None)})
    assert max(b - a for a, b in pairwise(began_s)) <= GIVING_WAY_S + world.round_s


async def test_a_start_with_a_new_loss_is_not_cancelled_for_another_job(autojump_clock, world):
    async def conclude(live, rounds):
        if RESETS[1] in live.names and not slow:
            slow.append(live)
            await trio.sleep(150)
        return rounds

    slow = []
    world.driver.conclude = conclude
    world.loses = lambda name: name == RESETS[1] and not slow
    world.findings = lambda name: [checked(OLD)] * (name == "cache.1+reset")
    names = [RESETS[1], "cache.1+reset"]
    verdicts = await world.run(names, jobs=2, budget_s=5, seems_separate=True)
    assert failed(verdicts).keys() == set(names)
    assert trio.current_time() > 150


async def test_only_one_of_several_jobs_starts_a_cluster(autojump_clock, world):
    moves = ["write+move", "commit+move", "write+node-crash", "commit+node-crash"]
    await world.run([*RESETS[:3], *moves, *RESETS[3:]], jobs=3)
    assert [e for e, nodes in zip(world.starts, world.nodes, strict=True) if nodes] == [moves]


async def test_an_essential_scenario_that_was_missed_beside_other_jobs_is_retried_alone(
    autojump_clock, world
):
    async def run_round(live, scenario, cut_s=None):
        found = await world.run_round(live, scenario)
        is_missed = str(scenario) == RESETS[0] and world.open_count > 1
        return (
            replace(found, unreached="too late", end="stuck", is_void=True) if is_missed else found
        )

    world.driver.run_round = run_round
    verdicts = await world.run(RESETS, essential=RESETS, jobs=3)
    assert (len(verdicts), verdicts[RESETS[0]].observed.unreached) == (len(RESETS), None)


async def test_without_ids_each_round_has_a_new_start(autojump_clock, world):
    await world.run(RESETS[:3], can_share_start=False)
    assert world.starts == [[each] for each in RESETS[:3]]


@pytest.mark.parametrize("jobs", [1, 2])
async def test_the_search_ends_with_its_budget_and_each_job_gets_all_of_it(
    autojump_clock, world, jobs
):
    verdicts = await world.run(RESETS, budget_s=5, jobs=jobs)
    assert (set(verdicts), trio.current_time()) == (set(RESETS[: 5 * jobs]), 5)


async def test_a_scenario_that_takes_too_long_leaves_the_rest_of_the_budget_to_others(
    autojump_clock, world
):
    assert list(await world.run(["db.1+down", "db.1+reset"], budget_s=2)) == ["db.1+reset"]


async def test_a_scenario_gets_a_cluster_or_a_fresh_broker_only_if_it_needs_one(
    autojump_clock, world
):
    together = [["db.1+reset"], ["idle+rolling-restart", "commit+move"], ["db.2+reset"]]
    together += [["first.commit+eviction", "db.3+reset"], ["idle+cold"], ["db.4+reset"]]
    await world.run([name for each in together for name in each])
    assert (world.starts, world.nodes) == (together, [None, 3, None, None, None, None])


async def test_one_cause_is_confirmed_once_on_fresh_services_and_the_search_goes_on(
    autojump_clock, world
):
    world.loses = lambda name: name in RESETS[1:4]
    verdicts = await world.run(RESETS[:5])
    first = RESETS[1]
    assert failed(verdicts) == {first: (3, None), RESETS[2]: (0, first), RESETS[3]: (0, first)}
    assert world.starts == [RESETS[:2], [first], [first], [first], RESETS[2:5]]


@pytest.mark.parametrize("field", ["diagnoses", "sources"])
async def test_losses_with_two_diagnoses_or_in_two_outputs_are_each_confirmed_and_reported(
    autojump_clock, world, field
):
    kind = Diagnosis if field == "diagnoses" else str
    world.findings = lambda name: [checked("lost", **{field: [kind(name)]})]
    assert failed(await world.run(RESETS[:2])) == dict.fromkeys(RESETS[:2], (3, None))


async def test_a_failure_of_two_faults_is_reduced_to_the_one_that_fails_alone(
    autojump_clock, world
):
    world.loses = lambda name: "sigkill" in name
    (verdict,) = (await world.run(["db.1+reset+sigkill"])).values()
    assert (str(verdict.observed.scenario), verdict.failures) == ("db.1+sigkill", 3)


async def test_two_faults_are_tried_last_if_one_of_them_has_failed_alone(autojump_clock, world):
    world.loses = lambda name: name.startswith("db.1+reset")
    await world.run(["db.1+reset", "db.1+reset+sigkill", "db.2+reset+sigkill"])
    assert world.starts[4] == ["db.2+reset+sigkill", "db.1+reset+sigkill"]


async def test_a_stall_that_does_not_come_again_is_only_a_warning(autojump_clock, world):
    world.findings = lambda _: [checked("stuck")] * (len(world.starts) == 1)
    (verdict,) = (await world.run(RESETS[:1])).values()
    assert [(each.rule, each.level) for each in verdict.findings] == [("stuck", "warning")]


async def test_an_excused_result_that_comes_after_its_round_leaves_no_warning(
    autojump_clock, world
):
    world.loses, world.delay_s = lambda name: "timestamps" in name, 1
    verdicts = await world.run(["idle+future-timestamps", "db.2+reset"])
    assert len(world.starts) == 1
    assert [each.findings for each in verdicts.values()] == [[], []]


async def test_late_results_need_no_rerun_and_then_end_no_start_early(autojump_clock, world):
    world.loses, world.delay_s = lambda _: True, 9
    verdicts = await world.run(RESETS[:5])
    assert [each.findings for each in verdicts.values()] == [[]] * 5
    assert world.starts == [RESETS[:1], RESETS[1:5]]


async def test_suspicions_beyond_the_limit_of_confirmations_stay_warnings(autojump_clock, world):
    world.findings = lambda name: [error_of(name)]
    verdicts = await world.run(RESETS[: CONFIRMATIONS_MAX + 1])
    assert list(failed(verdicts)) == RESETS[:CONFIRMATIONS_MAX]
    assert "was not rerun" in verdicts[RESETS[CONFIRMATIONS_MAX]].findings[0].message


# An invariant allows the result, so that no repeats follow, but it may still hide a repeat.
@pytest.mark.parametrize(("has_invariant", "after_starts"), [(False, [1, 2, 3]), (True, [1])])
async def test_a_wrong_result_in_any_round_is_checked_by_another_baseline_round(
    autojump_clock, world, monkeypatch, has_invariant, after_starts
):
    async def run_round(live, scenario, cut_s=None):
        observed = await world.run_round(live, scenario)
        if not scenario.faults:
            baseline_rounds.append(len(world.starts))
        for each in live.late:
            live.ledger.add(invoice(each, minute=2))
        live.ledger.end_round(observed.number)
        return observed

    baseline_rounds, world.loses = [], lambda name: name == RESETS[1]
    world.driver.run_round = run_round
    monkeypatch.setattr(scenario_runner, "CHANCE_S", 0)
    world.books.expected_results.may_differ = has_invariant
    await world.run(RESETS[:2])
    assert baseline_rounds == after_starts


async def test_the_time_of_another_baseline_round_does_not_count_as_a_wait_for_results(
    autojump_clock, world, monkeypatch
):
    def judge(options, reference, start):
        if start.rounds[0].scenario.faults:
            times_s.append(start.observed_s)
        return judge_start(options, reference, start)

    async def run_round(live, scenario, cut_s=None):
        if not scenario.faults:
            baseline_rounds_s.append(trio.current_time())
        return await world.run_round(live, scenario)

    times_s, baseline_rounds_s = [], []
    monkeypatch.setattr("kbroker.drills.search.rounds.judge_start", judge)
    world.driver.run_round = run_round
    monkeypatch.setattr(Rounds, "has_wrong_results", lambda _: True)
    await world.run(RESETS[:1])
    assert max(times_s) <= baseline_rounds_s[0]


@pytest.mark.parametrize(("failures", "is_reached"), [(1, True), (9, False)])
async def test_a_scenario_is_tried_once_more_if_its_round_has_shown_nothing(
    autojump_clock, world, failures, is_reached
):
    async def run_round(live, scenario, cut_s=None):
        observed = await world.run_round(live, scenario)
        is_void = len(world.starts) <= failures
        return (
            replace(observed, is_void=True, unreached="no start", end="stuck")
            if is_void
            else observed
        )

    world.driver.run_round = run_round
    (verdict,) = (await world.run(RESETS[:1])).values()
    assert (verdict.observed.unreached is None, len(world.starts)) == (is_reached, 2)
    assert verdict.observed.hit.output == ("" if is_reached else "printed")


async def test_only_the_rounds_that_a_report_shows_keep_their_output(autojump_clock, world):
    world.findings = lambda name: [checked(NEW, "warning")] * (name == RESETS[1])
    verdicts = await world.run(RESETS[:3], detailed=RESETS[:1])
    assert [each.observed.hit.output for each in verdicts.values()] == ["printed", "printed", ""]


async def test_a_failing_pair_of_faults_is_blamed_on_the_one_that_does_that_harm_alone(
    autojump_clock, world
):
    world.findings = lambda name: [checked("lost", fix=name)]
    verdicts = await world.run(["db.1+reset", "db.1+reset+sigterm"])
    assert failed(verdicts) == {"db.1+reset": (3, None), "db.1+reset+sigterm": (0, "db.1+reset")}


async def test_two_faults_that_do_a_new_harm_together_are_a_separate_failure(autojump_clock, world):
    world.findings = lambda name: (
        [checked("stuck" if "sigterm" in name else "lost")] * ("reset" in name)
    )
    verdicts = await world.run(["db.1+reset", "db.1+reset+sigterm"])
    assert failed(verdicts) == {"db.1+reset": (3, None), "db.1+reset+sigterm": (3, None)}


@pytest.mark.parametrize(
    ("needed", "last"),
    [([2], 3), ([0], 1), ([0], 15), ([6], 15), ([13], 15), ([1, 6], 7)],
)
async def test_a_loss_that_an_earlier_round_has_caused_is_blamed_on_that_round(
    autojump_clock, world, needed, last
):
    history = [RESETS[each] for each in (*needed, last)]
    world.loses = lambda name: name == history[-1] and set(history) <= set(world.starts[-1])
    verdicts = await world.run(RESETS)
    assert failed(verdicts) == {history[0]: (3, None)}
    assert [str(each) for each in verdicts[history[0]].history] == history
    assert verdicts[history[-1]].findings == []
    assert (
        sum(each.observed.transcript.seconds for each in verdicts.values()) == trio.current_time()
    )


async def test_a_loss_that_does_not_recur_after_the_same_rounds_fails_its_own_scenario(
    autojump_clock, world
):
    world.loses = lambda name: len(world.starts) == 1 and name == RESETS[2]
    verdicts = await world.run(RESETS[:3])
    assert [each.level for each in verdicts[RESETS[2]].findings] == ["error"]
    assert world.starts[4:] == [RESETS[1:3], RESETS[:3]]


@pytest.mark.parametrize(
    ("alone_again", "blamed", "counts"), [("010", RESETS[1], (1, 6)), ("000", RESETS[0], (2, 3))]
)
async def test_a_history_that_does_not_always_fail_is_blamed_only_if_its_last_scenario_passes_again(
    autojump_clock, world, alone_again, blamed, counts
):
    # The search's own round, three alone, one that tries the history, and three with it.
    turns = iter("1" + "000" + "1" + "101" + alone_again)
    world.loses = lambda name: name == RESETS[1] and next(turns) == "1"
    verdicts = await world.run(RESETS[:2])
    assert {name: (e.failures, e.repeats) for name, e in verdicts.items() if e.errors} == {
        blamed: counts
    }
    assert bool(verdicts[blamed].history) is (blamed == RESETS[0])


async def test_a_scenarios_time_includes_its_last_wait_and_reruns_and_slow_work_is_announced(
    autojump_clock, world
):
    async def conclude(live, rounds):
        await trio.sleep(39)
        return rounds

    told, world.loses = [], lambda name: name == RESETS[1]
    world.driver.conclude = conclude
    verdicts = await world.run(RESETS[:2], on_long_work=told.append)
    assert [each.observed.transcript.seconds for each in verdicts.values()] == [1, 3 * 40]
    assert [each for each in told if each.startswith("Still")][:3] == [
        "Still waiting for the last results of db.2+reset, after 30 s.",
        "Still confirming the failure in db.2+reset, after 30 s.",
        "Still reducing the failure in db.2+reset, after 30 s.",
    ]


async def test_accepted_failures_are_not_rerun_and_do_not_use_up_the_confirmations(
    autojump_clock, world
):
    *old, new = RESETS[: CONFIRMATIONS_MAX + 2]
    world.loses = lambda _: True
    verdicts = await world.run([*old, new], accepted=accepting(*old))
    assert failed(verdicts) == {new: (3, None)}
    assert world.starts[:2] == [[*old, new], [new]]


async def test_two_faults_are_tried_last_if_one_has_an_accepted_failure(autojump_clock, world):
    world.loses = lambda name: name.startswith("db.1+reset")
    names = ["db.1+reset", "db.2+reset", "db.1+reset+sigkill", "db.3+reset"]
    assert not failed(await world.run(names, accepted=accepting(names[0])))
    assert world.starts[-1][-1] == "db.1+reset+sigkill"


async def test_a_service_that_an_accepted_history_has_broken_gets_no_other_scenario(
    autojump_clock, world
):
    world.loses = lambda _: RESETS[0] in world.starts[-1][:-1]
    verdicts = await world.run(RESETS[:3], accepted=accepting(f"{RESETS[0]},{RESETS[5]}"))
    assert (failed(verdicts), world.starts) == ({}, [RESETS[:1], RESETS[1:3]])


@pytest.mark.parametrize("round_s", [1, 100])
async def test_a_budget_of_0_runs_all_essential_scenarios_and_no_other(
    autojump_clock, world, round_s
):
    world.round_s = round_s
    assert list(await world.run(RESETS, budget_s=0, essential=RESETS[:9])) == RESETS[:9]


async def test_the_budget_begins_after_the_essential_scenarios(autojump_clock, world):
    await world.run(RESETS, budget_s=5, essential=RESETS[:9])
    assert (world.starts, trio.current_time()) == ([RESETS[:9], RESETS[9:14]], 14)


async def test_a_slow_machine_begins_no_round_that_would_end_after_the_budget(
    autojump_clock, world
):
    world.round_s = 20
    await world.run(RESETS, budget_s=185, essential=RESETS[:5])
    assert trio.current_time() == 5 * 20 + 180


async def test_each_bug_of_the_essential_faults_is_confirmed_without_a_budget(
    autojump_clock, world
):
    names, world.findings = RESETS[: CONFIRMATIONS_MAX + 2], lambda name: [error_of(name)]
    assert list(failed(await world.run(names, budget_s=0, essential=names))) == names


@pytest.mark.parametrize(("budget_s", "reruns"), [(31, 0), (40, 1)])
async def test_a_further_bug_with_a_known_harm_gets_reruns_only_while_the_budget_lasts(
    autojump_clock, world, budget_s, reruns
):
    world.round_s, world.findings = 30, lambda name: [checked("lost", diagnoses=[Diagnosis(name)])]
    verdict = (await world.run(RESETS[:2], budget_s=budget_s, essential=RESETS[:1]))[RESETS[1]]
    assert (verdict.failures, trio.current_time()) == (reruns, (5 + reruns) * 30)
    assert [each.rule for each in verdict.errors] == ["lost"]


async def test_a_new_kind_of_harm_is_confirmed_after_the_budget(autojump_clock, world):
    world.round_s, world.findings = 30, lambda name: [error_of(name)]
    verdicts = await world.run(RESETS[:2], budget_s=40, essential=RESETS[:1])
    assert failed(verdicts) == dict.fromkeys(RESETS[:2], (3, None))


@pytest.mark.parametrize(
    ("times", "levels", "outcome"),
    [(9, ["error", "error"], (3, None)), (1, ["error", "warning"], (0, RESETS[0]))],
)
async def test_a_new_harm_beside_a_known_bug_needs_reruns_of_its_own(
    autojump_clock, world, times, levels, outcome
):
    def findings(name):
        rounds = sum(each.count(RESETS[1]) for each in world.starts)
        return [checked(OLD), *[checked(NEW)] * (name == RESETS[1] and rounds <= times)]

    world.findings = findings
    verdicts = await world.run(RESETS[:2], can_share_start=False)
    assert [each.level for each in verdicts[RESETS[1]].findings] == levels
    assert {each.rule for each in verdicts[RESETS[1]].findings} == {OLD, NEW}
    assert failed(verdicts)[RESETS[1]] == outcome


async def test_the_other_jobs_pause_only_until_a_failure_is_confirmed(autojump_clock, world):
    def loses(name):
        if name == RESETS[0]:
            beside.append(world.open_count > 1)
        return name == RESETS[0]

    beside, world.loses = [], loses
    assert failed(await world.run(RESETS, jobs=2)) == {RESETS[0]: (3, None)}
    assert beside == [True, False, True, True]


async def test_jobs_that_meet_the_same_bug_do_not_wait_for_its_confirmation(autojump_clock, world):
    world.loses = lambda name: name in RESETS[:3]
    verdicts = await world.run(RESETS[:12], jobs=3)
    assert sorted(count for count, _ in failed(verdicts).values()) == [0, 0, 3]
    # The other two jobs pause for the first rerun, and then go on.
    assert (len(verdicts), trio.current_time()) == (12, pytest.approx(7, abs=1))


async def test_faults_that_keep_showing_a_known_bug_come_after_other_faults(autojump_clock, world):
    world.loses = lambda name: name in RESETS
    await world.run([*RESETS[:4], "commit+sigkill"], can_share_start=False)
    assert world.starts[-2:] == [["commit+sigkill"], [RESETS[3]]]


async def test_an_essential_failure_is_confirmed_after_any_number_of_false_alarms(
    autojump_clock, world
):
    names, seen = RESETS[: CONFIRMATIONS_MAX + 2], set()

    def findings(name):
        is_failing = name == names[-1] or name not in seen
        seen.add(name)
        return [error_of(name)] * is_failing

    world.findings = findings
    assert list(failed(await world.run(names, budget_s=0, essential=names))) == names[-1:]


async def test_the_first_failure_of_the_search_is_confirmed_after_the_budget(autojump_clock, world):
    world.loses = lambda name: name == RESETS[1]
    assert failed(await world.run(RESETS, budget_s=2)) == {RESETS[1]: (3, None)}


async def test_an_essential_fault_that_failed_to_happen_is_tried_twice_more(autojump_clock, world):
    async def run_round(live, scenario, cut_s=None):
        return replace(await world.run_round(live, scenario), unreached="no call came")

    world.driver.run_round = run_round
    await world.run(RESETS[:2], essential=RESETS[:1])
    assert world.starts == [*[RESETS[:1]] * 3, RESETS[1:2]]


async def test_an_essential_fault_that_was_missed_in_a_false_alarm_is_tried_again(
    autojump_clock, world
):
    async def run_round(live, scenario, cut_s=None):
        reason = "too slow" if len(world.starts) == 1 else None
        return replace(await world.run_round(live, scenario), unreached=reason)

    world.driver.run_round = run_round
    world.findings = lambda _: [checked("stuck")] * (len(world.starts) == 1)
    await world.run(RESETS[:1], essential=RESETS[:1])
    assert world.search.verdicts.reached == {scenario(RESETS[0])}


async def test_the_last_try_of_an_essential_fault_waits_as_long_as_the_user_allows(
    autojump_clock, world
):
    async def run_round(live, scenario, cut_s=None):
        reason = "too slow" if live.limits.stuck_s < 60 else None
        return replace(await world.run_round(live, scenario), unreached=reason)

    world.driver.run_round = run_round
    (verdict,) = (await world.run(RESETS[:1], essential=RESETS[:1])).values()
    assert verdict.observed.unreached is None


async def test_a_kept_history_is_run_on_one_start_whatever_the_budget(autojump_clock, world):
    history = [RESETS[3], RESETS[1]]
    world.loses = lambda _: world.starts[-1] == history
    verdicts = await world.run(RESETS, budget_s=0, essential=RESETS[:4], histories=[history])
    assert (set(verdicts), failed(verdicts)) == (set(RESETS[:4]), {RESETS[3]: (3, None)})


@pytest.mark.parametrize(
    ("can_share_start", "missed", "reason"),
    [
        (True, None, None),
        (False, None, "the service needed a new start after db.1+reset"),
        (True, RESETS[0], "no call came"),
    ],
)
async def test_a_kept_history_has_not_happened_unless_one_start_met_all_its_faults(
    autojump_clock, world, can_share_start, missed, reason
):
    async def run_round(live, scenario, cut_s=None):
        is_missed = str(scenario) == missed and len(world.starts) == 1
        found = await world.run_round(live, scenario)
        return replace(found, unreached="no call came") if is_missed else found

    world.driver.run_round = run_round
    names = RESETS[:2]
    await world.run(names, can_share_start=can_share_start, essential=names, histories=[names])
    assert world.search.missed_histories.get(tuple(map(scenario, names))) == reason


async def test_a_kept_history_stays_whole_although_its_first_scenario_was_missed_before(
    autojump_clock, world
):
    async def run_round(live, scenario, cut_s=None):
        found = await world.run_round(live, scenario)
        return replace(found, unreached="too late") if live.names == RESETS[:1] else found

    world.driver.run_round = run_round
    histories = [[RESETS[0], each] for each in RESETS[1:4]]
    await world.run(RESETS[:4], essential=RESETS[:4], histories=histories, jobs=2)
    assert histories[2] in world.starts


async def test_a_kept_history_may_have_the_same_scenario_twice(autojump_clock, world):
    history = RESETS[:1] * 2
    world.loses = lambda _: world.starts[-1] == history
    verdicts = await world.run(RESETS[:1], essential=RESETS[:1], histories=[history])
    assert failed(verdicts) == {RESETS[0]: (3, None)}


async def test_an_interrupted_search_keeps_its_verdicts_and_a_loss_that_it_has_not_rerun(
    autojump_clock, world
):
    world.loses, world.interrupted_at_s = lambda name: name == RESETS[2], 3.5
    verdicts = await world.run(RESETS)
    levels = [[finding.level for finding in each.findings] for each in verdicts.values()]
    assert (list(verdicts), levels) == (RESETS[:3], [[], [], ["error"]])


@pytest.mark.parametrize("has_new_error", [False, True])
async def test_an_interrupted_search_does_not_warn_again_of_a_bug_that_it_has_confirmed(
    autojump_clock, world, has_new_error
):
    world.loses, world.interrupted_at_s = lambda name: name in (RESETS[0], RESETS[2]), 6.5
    world.findings = lambda name: [checked(NEW, "error")] * (has_new_error and name == RESETS[2])
    verdicts = await world.run(RESETS)
    assert failed(verdicts) == {RESETS[0]: (3, None), RESETS[2]: (0, RESETS[0])}
    found = [(each.rule, each.level) for each in verdicts[RESETS[2]].findings]
    assert found == [("lost", "error"), *[(NEW, "warning")] * has_new_error]


async def test_a_run_announces_its_estimated_time_and_then_its_progress(autojump_clock, world):
    told, world.round_s = [], 7
    await world.run(RESETS, budget_s=40, essential=RESETS[:6], on_long_work=told.append)
    assert told == [
        "Trying 6 essential scenarios, for about 10 s. The search has 40 s for 14 other scenarios. "
        "--order 7 reruns them in this order.",
        "Tried 4 of 6 essential scenarios. The rest takes about 5 s.",
        "Tried 8 of 20 scenarios. The search has 22 s left.",
    ]


async def test_a_pass_in_one_kept_history_does_not_replace_a_finding_of_its_scenario_in_another(
    autojump_clock, world
):
    histories = [[RESETS[0], RESETS[2]], [RESETS[1], RESETS[2]]]
    world.findings = lambda _: [checked(NEW, "warning")] * (world.starts[-1] == histories[0])
    verdicts = await world.run(RESETS[:3], essential=RESETS[:3], histories=histories)
    assert [each.rule for each in verdicts[RESETS[2]].findings] == [NEW]
    rounds = world.search.verdicts.on_rounds(scenario(RESETS[2]))
    assert [(str(*e.observed.earlier), len(e.findings)) for e in rounds] == [
        (RESETS[0], 1),
        (RESETS[1], 0),
    ]


async def test_two_kept_histories_that_fail_after_the_same_first_scenario_each_keep_their_failure(
    autojump_clock, world
):
    histories = [[RESETS[0], each] for each in RESETS[1:3]]
    world.findings = lambda name: [error_of(name)] * (world.starts[-1] in histories)
    await world.run(RESETS[:3], essential=RESETS[:3], histories=histories)
    rounds = world.search.verdicts.on_rounds(scenario(RESETS[0]))
    assert [[*map(str, each.history)] for each in rounds if each.errors] == histories


async def test_a_kept_history_is_untried_although_other_histories_have_run_its_scenarios(
    autojump_clock, world
):
    histories, world.interrupted_at_s = [RESETS[:2], RESETS[1::-1]], 2.5
    await world.run(RESETS[:2], essential=RESETS[:2], histories=histories)
    assert world.search.missed_histories == {tuple(map(scenario, histories[1])): ""}


async def test_unchanged_progress_is_not_announced_again_during_a_confirmation(
    autojump_clock, world
):
    told, world.round_s, world.loses = [], 29, lambda _: True
    await world.run(RESETS[:1], budget_s=float("inf"), on_long_work=told.append)
    assert [each for each in told if each.startswith("Tried")] == ["Tried 1 of 1 scenario."]
