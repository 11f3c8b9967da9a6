"""Every form of a report keeps untried drills apart from those that were not reached."""

import json

from kbroker.drills.reports.files import json_text
from kbroker.drills.reports.questions import answers
from kbroker.drills.reports.text import details, line

from .outcomes import cases, drill, missed, page_of, report, scenarios, styled, words

ASKING = {"questions": ["loss"]}
UNTRIED = drill(
    "zombie",
    result="not reached",
    reason="no time",
    scenarios=scenarios(untried="a+freeze"),
    **ASKING,
)
REPORT = report(
    drill("baseline"), missed("aborted", **ASKING), UNTRIED, is_service=True, untried=["a+freeze"]
)


def test_the_json_marks_an_untried_drill_and_keeps_its_result():
    drills = json.loads(json_text(REPORT))["drills"][1:]
    assert [(e["result"], e["is_untried"]) for e in drills] == [
        ("not reached", False),
        ("not reached", True),
    ]


def test_junit_says_why_each_drill_was_skipped():
    messages = [cases(REPORT)[each][0].get("message") for each in ("aborted", "zombie")]
    assert messages == ["not reached: no transaction was made", "untried: no time"]


def test_the_page_has_a_fold_and_a_badge_for_each():
    (rows,) = styled(page_of(REPORT), "list")
    assert [words(each) for each in rows.iter("summary")] == ["1 not reached", "1 untried"]
    assert [words(each) for each in styled(rows, "badge")] == ["ok", "not reached", "untried"]


def test_a_question_names_them_apart():
    (loss,) = (each for each in answers(REPORT) if each.question == "loss")
    assert loss.evidence == ["Not reached: aborted.", "Untried: zombie."]


def test_the_terminal_names_them_apart_and_gives_each_reason_once():
    assert line(UNTRIED, width=0) == "zombie untried: no time"
    many = report(*(missed(f"d{each}") for each in range(19)), UNTRIED, is_service=True)
    assert '  - "Fault of d0" and 18 other scenarios: no transaction was made.' in details(many)
