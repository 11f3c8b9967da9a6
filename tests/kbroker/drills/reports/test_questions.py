import pytest

from kbroker.drills.reports.questions import HARMS, answers
from kbroker.harness.check.rules import RULES

from .outcomes import drill, finding, missed, report

ALL = ["availability", "duplicates", "loss", "order", "backlog", "speed"]
LOSS = {"questions": ["loss"]}
# For each question, the rules whose errors fail it.
FAILING = {
    "availability": "stuck partition-without-owner eviction-loop restart-loop stalled-member "
    "producers-fence-each-other",
    "duplicates": "duplicated stored-twice foreign-commit commit-goes-back commit-one-short "
    "aborted-records-read input-outside-transaction risky-setting",
    "loss": "lost write-abandoned commit-past-end commit-before-output reset-skips-records "
    "no-rewind-after-abort offsets-outside-transaction",
    "order": "reordered retry-overtaken key-in-two-partitions",
    "speed": "producer-per-record",
}


def answer(question, *drills):
    return next(each for each in answers(report(*drills)) if each.question == question)


def having(status, *drills):
    return [each.question for each in answers(report(*drills)) if each.status == status]


def test_every_rule_of_the_checker_belongs_to_a_question():
    assert {each.NAME for each in RULES} <= HARMS.keys()


@pytest.mark.parametrize("question", FAILING)
def test_an_error_fails_the_question_of_its_rule_in_whichever_drill(question):
    for rule in FAILING[question].split():
        assert having("failed", drill("baseline", finding(rule))) == [question], rule


@pytest.mark.parametrize(
    ("rule", "risked"),
    [
        ("foreign-commit", ["loss"]),
        ("commit-goes-back", ["loss"]),
        ("eviction-loop", ["duplicates", "backlog"]),
        ("lost", []),
    ],
)
def test_an_error_puts_the_other_questions_of_its_rule_at_risk(rule, risked):
    assert having("warning", drill("a", finding(rule))) == risked


def test_an_application_that_stops_does_not_catch_up_in_a_drill_for_the_backlog():
    asks = {"questions": ["backlog"]}
    assert having("failed", drill("a", finding("stuck"), **asks)) == ["availability", "backlog"]
    assert having("failed", drill("a", finding("lost"), **asks)) == ["loss"]


def test_each_question_has_a_verdict_with_and_without_a_finding():
    def verdicts(*findings):
        return [each.verdict for each in answers(report(drill("a", *findings, questions=ALL)))]

    rules = "stuck", "duplicated", "lost", "reordered", "producer-per-record"
    assert list(zip(verdicts(), verdicts(*map(finding, rules)), strict=True)) == [
        ("No stall seen", "Stops working"),
        ("No duplicates seen", "Duplicates records"),
        ("No loss seen", "Loses records"),
        ("No reordering seen", "Reorders records"),
        ("Catches up", "Does not catch up"),
        ("No problem seen", "Is slowed down"),
    ]


def test_only_a_reached_drill_that_asks_a_question_can_acquit():
    drills = drill("baseline", questions=ALL), missed("a", questions=ALL), drill("b", **LOSS)
    assert having("ok", *drills) == ["loss"]
    assert having("not tested", *drills) == [each for each in ALL if each != "loss"]
    assert answer("loss", *drills).evidence == ["1 drill passed.", "Not reached: a."]
    assert answer("order", *drills).verdict == "Not tested"
    assert answer("order").evidence == ["No drill for this question was run."]


def test_a_baseline_run_whose_command_failed_has_tested_nothing():
    assert having("not tested", drill("baseline", finding("command-failed"), questions=ALL)) == ALL


def test_one_error_outweighs_all_else():
    lost, unexplained = finding("lost"), drill("b", finding("command-failed"), **LOSS)
    found = answer("loss", drill("a", **LOSS), unexplained, drill("c", lost), drill("d", lost))
    assert (found.status, found.drill) == ("failed", "c")
    assert found.evidence == ["Found in c and d.", "1 drill passed."]


@pytest.mark.parametrize(
    "rules", [["command-failed"], ["stored-twice", "command-failed"], ["a-new-rule"], []]
)
def test_a_failure_of_unknown_kind_leaves_the_questions_of_its_drill_unclear(rules):
    failed = drill("b", *map(finding, rules), finding("lost", "warning"), result="failed", **LOSS)
    drills = drill("a", questions=ALL), failed
    assert having("unclear", *drills) == ["loss"]
    found = answer("loss", *drills)
    assert (found.verdict, found.drill) == ("Unclear", "b")
    assert found.evidence[0] == "No answer from b, which failed."


def test_a_drill_that_failed_for_another_question_neither_acquits_nor_blames():
    stuck = drill("a", finding("stuck"), **LOSS)
    assert answer("loss", stuck).status == "unclear"
    found = answer("loss", stuck, drill("b", **LOSS))
    assert (found.status, found.evidence, found.drill) == ("ok", ["1 drill passed."], None)


@pytest.mark.parametrize("level", ["warning", "note"])
@pytest.mark.parametrize(
    ("rule", "question", "verdict"),
    [
        ("duplicated", "duplicates", "Duplicates, as allowed"),
        ("reordered", "order", "Reorders, as allowed"),
    ],
)
def test_allowed_duplicates_and_reordering_are_mentioned(level, rule, question, verdict):
    found = answer(question, drill("a", finding(rule, level), questions=ALL))
    assert (found.status, found.verdict) == ("warning", verdict)
    assert found.evidence == ["Happened in a, where it is allowed.", "1 drill passed."]


def test_a_warning_puts_its_question_at_risk_and_hides_no_allowed_duplicates():
    warned = [drill(name, finding("commit-one-short", "warning")) for name in "ab"]
    found = answer("duplicates", *warned)
    assert (found.status, found.verdict) == ("warning", "At risk")
    found = answer("duplicates", *warned, drill("c", finding("duplicated", "note")))
    assert found.verdict == "Duplicates, as allowed"
    assert found.evidence == ["Happened in c, where it is allowed.", "See commit-one-short below."]


def test_a_retry_that_was_stored_twice_without_an_error_is_an_allowed_duplicate():
    found = answer("duplicates", drill("a", finding("stored-twice", "warning")))
    assert found.verdict == "Duplicates, as allowed"


def test_a_note_of_the_checker_changes_no_answer():
    notes = finding("risky-setting", "note"), finding("reset-skips-records", "note")
    assert having("ok", drill("a", *notes, questions=ALL)) == ALL


def test_the_speed_is_the_rate_of_the_backlog_and_is_not_called_ok():
    drills = drill("baseline", records_per_second=0.25), drill("backlog", records_per_second=1840.4)
    found = answer("speed", *drills)
    assert (found.status, found.verdict) == ("measured", "1,840 records/s")
    assert found.evidence == ["0.25 records/s in baseline.", "1,840 records/s in backlog."]
    assert having("ok", *drills) == []


def test_the_rate_of_a_failed_run_does_not_count():
    found = answer("speed", drill("backlog", finding("lost"), records_per_second=9000.0))
    assert (found.status, found.evidence) == ("not tested", ["No rate was measured."])


def test_a_drill_that_warns_of_a_loss_has_not_passed_for_loss():
    found = answer("loss", drill("a", finding("lost", "warning"), **LOSS), drill("b", **LOSS))
    assert (found.status, found.verdict) == ("warning", "Loss seen")
    assert found.evidence == ["A warning of a loss in a.", "1 drill passed."]
