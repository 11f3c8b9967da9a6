import re

import pytest

from kbroker.drills.report_types import StoryLine
from kbroker.drills.reports.page import html_text

from .outcomes import (
    AWKWARD,
    drill,
    finding,
    missed,
    page_of,
    report,
    report_with,
    scenarios,
    styled,
    words,
    work,
)

LOST = finding("lost", count=3, results=["7", "8"])
REPORT = report(
    drill("baseline"),
    drill(
        "crash",
        LOST,
        finding("stored-twice", fix=""),
        finding("x", "warning"),
        faults=["killed"],
        timeline=work(5),
    ),
    missed("aborted", questions=["order"]),
    drill("zombie", finding("x", "warning"), unchecked=["a gap"], timeline=work(5)),
    command=["python", "my app.py"],
    is_service=True,
)


def test_the_page_opens_with_the_command_the_conclusion_the_bugs_and_the_six_questions():
    header, index, worst, _, questions, *_ = page_of(REPORT).find("body")
    assert (
        words(index)
        == "Bug 1 of 2: records are lost crash Bug 2 of 2: records are duplicated crash"
    )
    assert worst.get("id") == "bug-1"
    conclusion = "3 drills: 1 ok, 1 failed, 1 not reached."
    broken = "at-least-once BROKEN by 1 bug: lost records other checks BROKEN by 1 bug: duplicates"
    assert words(header) == f"kbroker drill service python 'my app.py' {conclusion} {broken}"
    assert [(each[0].text, each.get("class")) for each in questions] == [
        ("availability", "card not-tested"),
        ("duplicates", "card failed"),
        ("loss", "card failed"),
        ("order", "card not-tested"),
        ("backlog", "card not-tested"),
        ("speed", "card not-tested"),
    ]
    assert words(questions[2]) == "loss Does it lose records? Loses records Found in crash."


@pytest.mark.parametrize(
    ("drills", "style"),
    [
        ([drill("baseline"), drill("a"), missed("b")], "ok"),
        ([drill("baseline"), drill("a"), drill("b", LOST)], "failed"),
        ([drill("baseline"), missed("a")], "warning"),
        ([], "warning"),
    ],
)
def test_the_conclusion_is_green_only_if_a_drill_passed_and_none_failed(drills, style):
    (conclusion,) = styled(page_of(report(*drills)), "conclusion")
    assert conclusion.get("class") == f"conclusion {style}"


def test_each_bug_gets_a_section_with_its_errors_timeline_and_command():
    article, second = page_of(REPORT).iter("article")
    assert [words(each) for each in article if each.tag != "figure"] == [
        "Bug 1 of 2: records are lost crash: Fault of crash.",
        "lost harm of lost Results 7 8 and 1 more Likely mistake cause of lost Fix fix of lost",
        "Put through killed Seen in crash Rerun it again crash",
    ]
    assert words(second[1]) == "stored-twice harm of stored-twice Cause cause of stored-twice"
    assert article.find("figure/svg") is not None


def test_a_failure_opens_with_the_story_of_one_input():
    story = [
        StoryLine(time=2.31, text="fetched from orders-2, offset 17"),
        StoryLine(time=2.33, text="its call to db was reset", is_fault=True),
        StoryLine(time=None, text="no result came in 40 further rounds"),
    ]
    told = finding("lost", headline="o17 was lost.", story=story, results=["o17"])
    page = page_of(report(drill("a", finding("stored-twice"), told)))
    title, lines, facts = styled(page, "finding")[0]
    assert words(title) == "lost o17 was lost."
    assert [(words(each), each.get("class")) for each in lines] == [
        ("2.31 s fetched from orders-2, offset 17", "step"),
        ("2.33 s its call to db was reset ← the fault", "bad"),
        ("no result came in 40 further rounds", "remark"),
    ]
    assert words(facts) == (
        "Likely mistake cause of lost Fix fix of lost In all harm of lost Results o17"
    )


def test_a_story_beyond_fifty_lines_is_cut():
    told = finding("lost", story=[StoryLine(time=0.0, text="fetched")] * 53)
    page = page_of(report(drill("a", told)))
    assert len(styled(page, "story")[0]) == 50
    assert "and 3 more, which the JSON" in words(page)


@pytest.mark.parametrize(("headline", "labels"), [("", []), ("o17 was lost.", ["In all"])])
def test_an_empty_cause_is_shown_as_unknown_and_an_empty_fix_has_no_label(headline, labels):
    page = page_of(report(drill("a", finding("lost", cause="", fix="", headline=headline))))
    (found,) = styled(page, "finding")
    assert [each.text for each in found.iter("dt")] == ["Cause", *labels]
    assert next(found.iter("dd")).text == "unknown"


def test_drills_with_one_cause_link_to_its_explanation():
    first, second = drill("a", LOST, same_as="b"), drill("b", LOST, confirmed_in="b")
    page = page_of(report(first, second))
    assert {each.get("href") for each in page.iter("a")} == {"#bug-1"}
    assert "Seen in b a" in words(page.find("body/article[@id='bug-1']"))


def test_with_a_grid_only_the_baseline_run_the_causes_and_the_warnings_are_listed_in_full_view():
    drills = [
        drill("baseline"),
        drill("a", scenarios=scenarios(ok="write+reset")),
        drill("b"),
        drill("c", LOST, same_as="d"),
        drill("d", LOST, confirmed_in="d"),
        drill("e", has_warning=True),
        missed("f"),
    ]
    ((shown, *folds),) = styled(page_of(report(*drills)), "list")
    assert list(map(words, shown.iter("b"))) == ["baseline", "d", "e"]
    assert [(words(each[0]), *map(words, each.iter("b"))) for each in folds] == [
        ("1 more with a cause above", "c"),
        ("1 not reached", "f"),
        ("2 ok", "a", "b"),
    ]
    assert not [each for each in folds if "open" in each.attrib]


def test_the_links_lead_to_the_failure():
    page = page_of(REPORT)
    assert [(each.text, each.get("href")) for each in page.iter("a")] == [
        ("Bug 1 of 2: records are lost", "#bug-1"),
        ("Bug 2 of 2: records are duplicated", "#bug-2"),
        ("Duplicates records", "#bug-2"),
        ("Loses records", "#bug-1"),
        ("crash", "#bug-1"),
    ]


def test_a_failure_without_an_error_shows_its_reason():
    page = page_of(report(drill("a", result="failed", reason="setup failed")))
    assert page.find("body/article/h3").text == "setup failed"


@pytest.mark.parametrize(("rule", "is_open"), [("command-failed", True), ("lost", False)])
def test_the_output_is_unfolded_where_it_can_explain(rule, is_open):
    output = "\n".join(map(str, range(300)))
    folded = page_of(report(drill("a", finding(rule), output=output))).find("body/article/details")
    assert ("open" in folded.attrib) == is_open
    assert folded.find("pre").text == "\n".join(map(str, range(100, 300)))


def test_all_drills_are_listed_with_their_reasons():
    assert list(map(words, styled(page_of(REPORT), "drills")[0])) == [
        "baseline ok Fault of baseline. 1.5 s",
        "crash failed Fault of crash. lost: harm of lost 1.5 s",
        "aborted not reached Fault of aborted. no transaction was made 1.5 s",
        "zombie ok Fault of zombie. 1 warning 1.5 s",
    ]


def test_warnings_and_gaps_have_sections_only_if_there_are_any():
    assert list(map(words, page_of(REPORT).find("body")))[-5:-1] == [
        "Warnings and notes",
        "warning x harm of x Cause cause of x Fix fix of x Seen in crash, zombie",
        "Not tested",
        "Reordering would not fail this run. To change that, add --ordered. a gap "
        '"Fault of aborted": no transaction was made. No action is needed.',
    ]
    page = page_of(report(drill("baseline"), drill("a")))
    assert [each.text for each in page.findall("body/h2")] == ["All drills"]


def test_the_page_says_what_judged_the_application():
    assert "compares the service's results" in words(page_of(REPORT).find("body/footer"))
    assert re.search("test suite npm test.*the suite's own assertions", words(page_of(report())))


def test_findings_beyond_fifty_are_counted():
    errors = [finding("lost", message=f"e{at}") for at in range(52)]
    notes = [finding(f"n{at}", "note") for at in range(53)]
    page = page_of(report(drill("a", *errors, *notes)))
    assert len(styled(page, "finding")) == 100
    assert re.findall(r"and (\d+) more, which the JSON", words(page)) == ["2", "3"]


def test_users_text_stays_text():
    page, plain = page_of(report_with(AWKWARD)), page_of(report_with("x"))
    shapes = [[(each.tag, *each.attrib) for each in one.iter()] for one in (page, plain)]
    assert shapes[0] == shapes[1]
    shown = "<script>x</script>\"'&amp;]]>\\x00\\x1b[2J\\r\\n\\u202e\\udcff\\uffff é"
    assert styled(page, "repeat")[0].text == shown


def test_users_text_is_cut_and_kept_on_one_line():
    page = page_of(report_with("a\nb" + "x" * 5000))
    texts = [each.text or "" for each in page.find("body").iter() if each.tag != "pre"]
    assert not [each for each in texts if "\n" in each]
    assert [each for each in texts if len(each) > 2000] == [
        each.text for each in styled(page, "repeat")
    ]


def test_the_page_needs_and_allows_no_script_and_no_other_file():
    html, page = html_text(REPORT), page_of(REPORT)
    assert html.startswith('<!doctype html>\n<html lang="en"><head><meta charset="utf-8">')
    assert not re.search(r"<script|<link|src=|url\(|@import|//", html)
    policy = page.find("head/meta[@http-equiv='Content-Security-Policy']").get("content")
    assert policy == "default-src 'none'; style-src 'unsafe-inline'"
    assert "prefers-color-scheme: dark" in page.find("head/style").text
