"""The summary agrees with the exit status, is short, and needs no manual."""

from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kbroker.drills.bug_grouping import RULES
from kbroker.drills.faults.definitions.awkward import NO_SETUP
from kbroker.drills.faults.definitions.inputs import WITH_IDS
from kbroker.drills.judge import account
from kbroker.drills.judge.account import EXPLANATIONS, HIDDEN, NO_NEIGHBOUR, NOT_COMPARED
from kbroker.drills.judge.compare.differences import Exemption
from kbroker.drills.report_types import AcceptedResult, EssentialResult, PromiseResult
from kbroker.drills.reports.summary import summary_lines
from kbroker.drills.reports.untested import untested
from kbroker.drills.suite.outcome import NOTHING_SEEN
from kbroker.drills.wording import NO_LAST_ACCOUNT

from .outcomes import drill, finding, missed, page_of, report, scenarios, styled, words
from .summaries import check_summary, states_in

NAMES = ("at-least-once", "exactly-once", "ordered")
CRASH = EssentialResult(name="a crash", scenarios=["commit+sigkill"], state="happened")
PASSED = drill(
    "crash", scenarios=scenarios(ok="commit+sigkill write+reset", not_reached="db.1+reset")
)


def promise(name="at-least-once", held=100, broken=0, not_checked=None, **fields):
    return PromiseResult(
        name=name, held=held, broken=broken, not_checked=not_checked or {}, **fields
    )


def run(*drills, **fields):
    usual = {"promises": [promise()], "essential": [CRASH]}
    return replace(report(drill("baseline"), *drills, is_service=True), **usual | fields)


def gaps_in(outcome):
    return [*untested(outcome)]


def entry(state):
    fields = {
        "reason": "later",
        "harm": "lost",
        "scenarios": ["a+b"],
        "seen_in": [],
        "passed_in": [],
        "unlisted": [f"db.{n}+lost-response+sigkill" for n in range(5) if state == "still fails"],
    }
    return AcceptedResult(state=state, **fields)


@st.composite
def drills(draw, name, is_service):
    rules = st.sampled_from(["command-failed", *(e for each in RULES.values() for e in each[:3])])
    levels = st.sampled_from(["error", "warning", "warning", "note", "note", "note"])
    findings = draw(st.lists(st.builds(finding, rules, levels), max_size=2))
    if name == "baseline" and draw(st.integers(0, 9)) == 9:
        findings = [finding("command-failed", is_of_setup=True)]
    elif is_service and name != "baseline":
        findings = [replace(e, accepted_by=[1] * (e.level == "note")) for e in findings]
    unchecked = draw(st.lists(st.integers(1, 120).map(lambda n: "a gap " * n), max_size=3))
    result = drill(name, *findings, unchecked=unchecked)
    if result.result == "ok" and draw(st.booleans()):
        result = replace(result, result="not reached", reason=f"no call came for {name}")
    if is_service and name != "baseline":
        has_warning = result.result == "ok" and any(e.level == "warning" for e in findings)
        result = replace(
            result, scenarios=scenarios(**{result.result: name}), has_warning=has_warning
        )
    return result


@st.composite
def reports(draw):
    is_service = draw(st.booleans())
    names = ["baseline", *(f"call{at}+reset" for at in range(draw(st.integers(0, 3))))]
    outcome = report(*(draw(drills(each, is_service)) for each in names), is_service=is_service)
    outcome = replace(outcome, interrupted_by=draw(st.sampled_from([None, None, "SIGTERM"])))
    if not is_service:
        return outcome
    promised = [NAMES[0], *draw(st.sets(st.sampled_from(NAMES[1:])))]
    counts, seldom = st.sampled_from([0, 21_682]), st.sampled_from([False] * 7 + [True])
    reasons = st.dictionaries(st.sampled_from([*EXPLANATIONS]), counts, max_size=2)
    promises = [
        promise(each, draw(counts), draw(counts), draw(reasons), is_unverified=draw(seldom))
        for each in promised
        if not draw(seldom)
    ]
    states = st.sampled_from(["happened", "skipped", "not reached", "untried", "other shard"])
    essential = st.builds(lambda s, k: replace(CRASH, state=s, is_kept=k), states, seldom)
    entries = st.sampled_from(["still fails", "no longer fails", "not checked"]).map(entry)
    return replace(
        outcome,
        promised=promised,
        promises=promises,
        essential=draw(st.lists(essential, max_size=2)),
        accepted=draw(st.lists(entries, max_size=2)),
        untried=draw(st.sampled_from([[], ["a+b"]])),
        never_hit=draw(st.sampled_from([[], ["the group audit"]])),
        tolerated=["duplicates at a clean restart", "getting stuck at an unreadable record"],
        order=draw(st.sampled_from([None, 0, 10**18])),
        shard=draw(st.sampled_from([None, "2/8"])),
    )


@given(reports())
@settings(max_examples=150, deadline=None)
def test_any_summary_agrees_with_the_exit_status_and_fits_in_15_lines(outcome):
    check_summary(outcome)


def test_a_passing_run_says_what_held_and_what_was_not_tested():
    promises = [promise(not_checked={NOT_COMPARED: 8}), promise("ordered")]
    outcome = run(PASSED, promises=promises, untried=[f"a.{at}" for at in range(1009)], order=7)
    assert summary_lines(outcome) == [
        "PASSED: tried 2 scenarios and found no bug.",
        "They include all the essential ones, such as crashes, deployments and outages.",
        "  at-least-once  held: no record was lost, stuck or given a wrong result",
        "  ordered        held: the results of each key kept their order",
        "Not tested:",
        "  - 1,009 other scenarios. To try more of them, raise --budget SECONDS.",
        "  - Duplicates would not fail this run. To change that, add --expect",
        "    exactly-once.",
        "  - at-least-once was not checked for 8 of 108 results, since they were only",
        "    extra load, or time ran out. No action is needed.",
        'Next: nothing needs fixing. To test more, see "Not tested".',
        "--report FILE writes the HTML report. To rerun these scenarios: --order 7",
    ]


@pytest.mark.parametrize(
    ("findings", "text"),
    [
        ([finding("lost", "warning")], "held, but see the warnings above: lost records"),
        (
            [finding("lost", "note", accepted_by=[1])],
            "held, except for accepted bugs: lost records",
        ),
        ([], "held, except for harm that no rerun has confirmed"),
        ([finding("lost"), finding("stuck")], "BROKEN by 2 bugs: lost records and stuck records"),
    ],
)
def test_a_promise_that_counts_as_broken_for_some_records_says_why(findings, text):
    outcome = run(PASSED, drill("a", *findings), promises=[promise(broken=8)])
    assert f"  at-least-once  {text}" in summary_lines(outcome)
    assert f"at-least-once {text}" in words(styled(page_of(outcome), "promises")[0])


@pytest.mark.parametrize(
    ("rules", "counted", "broken"),
    [
        ("wrong", "exactly-once", "exactly-once"),
        ("wrong", "at-least-once ordered", "at-least-once ordered"),
        ("wrong", "", "at-least-once"),
        ("wrong duplicated", "exactly-once", "exactly-once"),
        ("wrong lost", "at-least-once exactly-once", "at-least-once exactly-once"),
        ("stored-twice", "", "exactly-once"),
    ],
)
def test_a_bug_breaks_only_the_promises_that_it_concerns(rules, counted, broken):
    promises = [promise(each, broken=int(each in counted)) for each in NAMES]
    states = states_in(run(drill("a", *map(finding, rules.split())), promises=promises))
    assert [name for name, state in states.items() if state == "BROKEN"] == broken.split()


def test_a_loss_in_the_baseline_run_breaks_at_least_once_and_nothing_else():
    outcome = report(drill("baseline", finding("lost")), is_service=True)
    assert states_in(outcome) == {"at-least-once": "BROKEN"}


def test_a_bug_that_breaks_no_promise_gets_its_own_line():
    outcome = run(drill("a", finding("stored-twice")))
    assert states_in(outcome) == {"at-least-once": "held", "other checks": "BROKEN"}
    assert gaps_in(outcome) == [
        "Reordering would not fail this run. To change that, add --ordered."
    ]


def test_a_promise_without_a_checked_result_does_not_count_as_held():
    outcome = run(PASSED, promises=[promise(), promise("ordered", 0, 0, {NO_NEIGHBOUR: 5})])
    assert states_in(outcome) == {"at-least-once": "held", "ordered": "not checked"}
    assert gaps_in(outcome)[-1].startswith("ordered was not checked for 5 of 5 results, since")


def test_each_reason_why_a_promise_was_not_checked_has_an_explanation():
    texts = {e for name, e in vars(account).items() if name.isupper() and isinstance(e, str)}
    others = {account.NO_ACTION, account.HELD, account.BROKEN}
    assert {*EXPLANATIONS} == (texts - others) | {*Exemption}


@pytest.mark.parametrize(
    ("drills", "advice"), [([PASSED], "No action is needed."), ([], "Choose other scenarios.")]
)
def test_a_scenario_that_does_not_apply_says_whether_the_user_can_do_anything(drills, advice):
    impossible = [missed("a"), drill("b", result="not reached", reason="no TLS: add --secure")]
    assert gaps_in(run(*drills, *impossible))[-2:] == [
        '"Fault of b": no TLS: add --secure.',
        f'"Fault of a": no transaction was made. {advice}',
    ]


@pytest.mark.parametrize(
    ("rules", "tests", "clients"),
    [
        ("", "held", "held"),
        ("command-failed", "BROKEN", "held"),
        ("stored-twice", "held", "BROKEN"),
        ("command-failed stored-twice", "BROKEN", "BROKEN"),
    ],
)
def test_a_suite_has_a_line_for_its_tests_and_one_for_its_clients(rules, tests, clients):
    outcome = report(drill("baseline"), drill("a", *map(finding, rules.split())))
    assert states_in(outcome) == {"your tests": tests, "Kafka clients": clients}


@pytest.mark.parametrize(
    ("drills", "verdict"),
    [
        ([drill("baseline"), drill("a")], "PASSED: tried 1 scenario and found no bug."),
        (
            [drill("a", finding("x", "warning")), missed("b"), drill("c", finding("lost"))],
            "FAILED: tried 2 scenarios and found 1 bug and 1 warning.",
        ),
        (
            [drill("baseline"), missed("a")],
            "NOT TESTED: nothing failed, but no scenario was tried.",
        ),
        ([], "NOT TESTED: nothing failed, but no scenario was tried."),
        (
            [drill("baseline", finding("lost"))],
            "FAILED: found 1 bug before any scenario was tried.",
        ),
    ],
)
def test_the_verdict_counts_the_scenarios_without_the_baseline_run(drills, verdict):
    assert summary_lines(report(*drills))[0] == verdict


def test_a_baseline_run_that_passes_alone_is_a_success_and_names_the_next_step():
    lines = summary_lines(run(essential=[replace(CRASH, state="skipped")]))
    assert lines[0] == "BASELINE PASSED: ran the service without faults and found no bug."
    assert lines[-2] == "Next: to try the faults, run this again without --only and --skip."


@pytest.mark.parametrize(
    "change",
    [
        {"untried": ["a+b"]},
        {"shard": "2/8"},
        {"interrupted_by": "SIGTERM"},
        {"drills": [missed("baseline")]},
        {"promises": [promise(is_unverified=True)]},
    ],
)
def test_a_baseline_run_alone_is_no_success_if_more_was_due(change):
    text = " ".join(summary_lines(run(**change)))
    assert ("PASSED" in text, 'follow the first advice under "Not' in text) == (False, True)


@pytest.mark.parametrize(
    ("result", "reason"), [("not reached", NOTHING_SEEN), ("ok", NO_LAST_ACCOUNT)]
)
def test_a_suite_is_told_if_kbroker_has_not_seen_its_requests(result, reason):
    (item,) = gaps_in(report(drill("baseline"), drill("a", result=result, reason=reason)))
    assert item.removesuffix(".") == f'"Fault of a": {reason}'
    assert not item.endswith("?.")


def test_a_fault_that_did_not_happen_is_listed_once_with_what_to_do():
    crash = replace(CRASH, state="not reached", reason="no call came", to_skip="commit+sigkill")
    drills = [
        missed(each, scenarios=scenarios(not_reached=each)) for each in ("commit+sigkill", "a+b")
    ]
    assert gaps_in(run(*drills, essential=[crash])) == [
        "a crash: no call came. To pass without it, add --skip commit+sigkill.",
        '"Fault of a+b": no transaction was made. Try again with --only a+b.',
    ]


def test_a_drill_whose_reason_has_advice_does_not_ask_for_a_rerun():
    reason = "no result shows the key of its record: add that to --results"
    drills = [
        replace(missed(each, scenarios=scenarios(not_reached=each)), reason=reason) for each in "ab"
    ]
    assert gaps_in(run(*drills)) == [f'"Fault of a" and 1 other scenario: {reason}.']


@pytest.mark.parametrize("reason", [WITH_IDS.missing, NO_SETUP])
def test_an_impossible_drill_with_a_remedy_is_not_hidden_among_the_others(reason):
    others = [drill(f"d{at}", result="not reached", reason=f"reason {at}") for at in range(9)]
    first, _ = gaps_in(run(*others, drill("a", result="not reached", reason=reason)))
    assert first == f'"Fault of a": {reason}.'


def test_a_gap_without_room_is_named_even_if_it_is_the_only_one():
    impossible = drill("a", result="not reached", reason="a long reason " * 9)
    for count in range(20):
        outcome = run(replace(PASSED, unchecked=[f"Gap {at}." for at in range(count)]), impossible)
        shown = " ".join(" ".join(summary_lines(outcome)).split())
        assert ("Fault of a" in shown) != ("scenarios that do not apply" in shown)


def test_the_page_has_all_that_the_summary_has_no_room_for():
    gaps = [f"Gap {at}." for at in range(30)]
    impossible = [drill(f"d{at}", result="not reached", reason=f"reason {at}") for at in range(9)]
    reasons = {NOT_COMPARED: 8, HIDDEN: 2}
    outcome = run(
        replace(PASSED, unchecked=gaps),
        *impossible,
        promises=[promise(broken=3, not_checked=reasons)],
        never_hit=[f"the group g{at}" for at in range(9)],
        untried=["write+freeze"],
        order=7,
    )
    assert summary_lines(outcome)[-4:-2] == [
        "  - The HTML report also lists harm that would go unnoticed, results that were",
        "    not compared and scenarios that do not apply.",
    ]
    page = words(page_of(outcome).find("body"))
    for each in (
        *gaps,
        *(f'"Fault of d{at}": reason {at}.' for at in range(9)),
        *outcome.never_hit,
        "at-least-once 100 held, 3 broken, 10 not checked. Broken also counts harm that",
        f"at-least-once was not checked 2 times, since {HIDDEN}.",
        "This result covers the 1 essential fault",
        "10 drills: 1 ok, 0 failed, 9 not reached.",
    ):
        assert each in page


@pytest.mark.parametrize(
    ("findings", "broken", "text"),
    [
        ([], 1, "held, but see the warnings above"),
        ([finding("lost", "note", accepted_by=[1])], 0, "accepted bugs and the warnings above"),
    ],
)
def test_the_summary_claims_nothing_about_records_without_a_result(findings, broken, text):
    drills = [
        drill("baseline", finding("no-result", "warning")),
        replace(PASSED, findings=findings),
    ]
    assert text in "".join(summary_lines(run(drills=drills, promises=[promise(broken=broken)])))
