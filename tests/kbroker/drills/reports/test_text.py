from dataclasses import replace

import pytest

from kbroker.drills.report_types import StoryLine
from kbroker.drills.reports.files import junit_text
from kbroker.drills.reports.page import html_text
from kbroker.drills.reports.text import brief, details, line
from kbroker.drills.suite.plans import DRILLS
from kbroker.drills.wording import conclusion

from .outcomes import AWKWARD, drill, finding, missed, report, report_with

LOST = finding("lost", count=2, results=["7", "8"])
DUPLICATED = finding("duplicated", "note")


def above_summary(text):
    return text.rpartition("\n\n")[0].split("\n")


@pytest.mark.parametrize(
    ("result", "expected"),
    [
        (drill("baseline"), "baseline            ok"),
        (drill("baseline", reason="84 records/s"), "baseline            ok      84 records/s"),
        (drill("eviction", LOST, reason="it broke"), "eviction            FAILED  it broke"),
        (drill("a", DUPLICATED, LOST, finding("stuck")), f"{'a':20}FAILED  lost: harm of lost"),
        (missed("aborted"), "aborted             not reached: no transaction was made"),
        (drill("aborted", result="not reached"), "aborted             not reached"),
        (drill("a-name-beyond-the-column"), "a-name-beyond-the-column ok"),
        (drill("a", DUPLICATED), f"{'a':20}ok      duplicated: harm of duplicated"),
        (drill("a", finding("x", "warning"), finding("y", "note")), f"{'a':20}ok      1 warning"),
        (drill("a", finding("lost", "warning")), f"{'a':20}ok      warning: lost: harm of lost"),
        (drill("a", finding("x", "warning"), reason="x: y"), f"{'a':20}ok      warning: x: y"),
        (drill("a", LOST, finding("x", "warning"), reason="x: y"), f"{'a':20}FAILED  x: y"),
        (drill("a", finding("risky-setting", "note")), f"{'a':20}ok"),
    ],
)
def test_a_line_has_the_name_the_result_and_the_reason(result, expected):
    assert line(result) == expected


def test_a_long_reason_is_cut():
    assert line(drill("a", reason="x" * 1000)).endswith(f" {'x' * 160}...")
    assert line(drill("a", reason="record, " * 19 + "committed")).endswith(" record...")


def test_the_longest_name_of_a_drill_fits_its_column():
    assert len({len(line(drill(name))) for name in DRILLS}) == 1


def test_a_line_leaves_out_the_warnings_of_the_baseline_run():
    old, new = finding("old", "warning"), finding("new", "warning")
    baseline = drill("baseline", old, reason="old: x")
    assert line(drill("a", old, reason="old: x"), baseline) == f"{'a':20}ok"
    assert line(drill("a", old, new, reason="old: x"), baseline).endswith(
        "warning: new: harm of new"
    )
    assert line(drill("a", old, reason="84 records/s"), baseline).endswith("ok      84 records/s")
    assert line(drill("a", LOST, old, reason="lost: x"), baseline).endswith("FAILED  lost: x")


def test_a_failure_names_its_results_mistake_fix_faults_and_command():
    twice = finding("stored-twice", count=3)
    failed = drill("crash", LOST, twice, faults=["a member was evicted"], output="noise")
    assert above_summary(details(report(drill("baseline"), failed, missed("aborted")))) == [
        "Bug 1 of 2: records are lost",
        "crash FAILED. Fault of crash.",
        "  lost: harm of lost",
        "    7",
        "    8",
        "    Likely mistake: cause of lost",
        "    Fix: fix of lost",
        "  The application was put through this:",
        "    a member was evicted",
        "  Rerun it: again crash",
        "",
        "Bug 2 of 2: records are duplicated",
        "crash FAILED. Fault of crash.",
        "  stored-twice: harm of stored-twice (3 times in all)",
        "    cause of stored-twice",
        "    Fix: fix of stored-twice",
        "  The application was put through this:",
        "    a member was evicted",
        "  Rerun it: again crash",
    ]


@pytest.mark.parametrize("form", [brief, details])
@pytest.mark.parametrize("columns", [60, 80, 120])
def test_a_terminal_gets_whole_words_and_whole_lines_to_paste(form, columns):
    long = " ".join(["an at-least-once service"] * 9)
    lost = finding("lost", cause=long, headline=long, story=[StoryLine(time=0.5, text=long)])
    outcome = report(drill("a", lost, fault=long, repeat=long))
    outcome = replace(outcome, bugs=[replace(outcome.bugs[0], to_keep=f'key = "{long}"')])
    text = form(outcome, columns=columns)
    lines = text.split("\n")
    assert text.split() == form(outcome).split()
    assert [e for e in lines if e[columns:]] == [f"  Rerun it: {long}", f'    key = "{long}"']
    at = next(at for at, each in enumerate(lines) if each.startswith("    0.50 s  an"))
    assert lines[at + 1] == " " * len("    0.50 s  ") + lines[at + 1].lstrip()


def test_a_finding_without_a_cause_says_that_it_is_unknown_and_an_empty_fix_gets_no_line():
    text = details(report(drill("a", finding("lost", cause="", fix="", count=4))))
    assert text.split("\n")[2:5] == [
        "  lost: harm of lost",
        "    The cause is unknown.",
        "  Rerun it: again a",
    ]


def test_a_failure_without_an_error_shows_its_reason_and_output():
    text = details(report(drill("a", result="failed", reason="setup failed", output="no rm")))
    assert "\n  setup failed\n  The end of its output:\n    no rm\n" in text


@pytest.mark.parametrize("rule", ["command-failed", "stuck"])
def test_the_end_of_the_output_is_shown_without_colours_where_it_can_explain(rule):
    output = "".join(f"\x1b[1;31m\tline {at}\x1b[0m\r\n" for at in range(100)) + "\n\n"
    lines = details(report(drill("a", LOST, finding(rule), output=output))).split("\n")
    assert [each for each in lines if "line" in each] == [
        f"        line {at}" for at in range(85, 100)
    ]


def test_a_bug_is_told_once_and_names_its_drills():
    later = [drill(name, finding("lost", message="others")) for name in "bc"]
    bug, _ = details(report(drill("a", LOST), *later)).split("\n\n")
    assert bug.split("\n")[-2:] == ["  Seen in a, b and c.", "  Rerun it: again a"]


@pytest.mark.parametrize(
    ("first", "second", "is_same"),
    [
        (LOST, finding("lost", cause="another"), False),
        (LOST, finding("lost", fix="another"), False),
        (LOST, finding("stuck", cause=LOST.cause, fix=LOST.fix), False),
        (finding("stored-twice"), finding("stored-twice", cause="x", client_id="y"), True),
        (finding("command-failed"), finding("command-failed"), False),
    ],
)
def test_only_the_same_mistake_is_the_same_bug(first, second, is_same):
    text = details(report(drill("a", first), drill("b", second)))
    assert ("Seen in a and b." in text) == is_same


def test_a_new_mistake_beside_a_known_one_is_explained_with_its_faults():
    text = details(report(drill("a", LOST), drill("b", LOST, finding("x"), faults=["evicted"])))
    assert (text.count("fix of lost"), text.count("fix of x"), text.count("evicted")) == (1, 1, 1)


def test_only_the_first_four_new_failures_show_their_output():
    known = [drill(name, LOST) for name in "abc"]
    failed = [drill(f"d{at}", finding("command-failed"), output=f"out {at}") for at in range(6)]
    text = details(report(*known, *failed))
    assert [at for at in range(6) if f"out {at}" in text] == [0, 1, 2]
    assert text.count("Rerun it:") == 7


def test_long_lists_and_texts_are_cut_but_never_the_command():
    many = [f"entry {at}" for at in range(20)]
    lost = finding("lost", count=3000, results=["r" * 999, *many], message="m" * 9999)
    failed = drill("a", lost, faults=many, repeat="c" * 5000)
    lines = details(report(failed)).split("\n")
    assert [each for each in lines if each.endswith(" more")] == [
        "    and 2,995 more",
        "    and 15 more",
    ]
    assert f"    {'r' * 160}... (839 more characters)" in lines
    assert [each for each in lines if len(each) > 700] == [f"  Rerun it: {'c' * 5000}"]


def test_warnings_come_before_notes_and_each_appears_once_with_its_drills():
    note, warning = finding("x", "note"), finding("x", "warning")
    drills = [drill(name, note) for name in "abcdef"]
    drills += [drill("g", warning, warning), drill("h", warning)]
    explanation = ["  x: harm of x", "    cause of x", "    Fix: fix of x"]
    assert above_summary(details(report(*drills))) == [
        "Warning in g and h:",
        *explanation,
        "Note in a, b, c and 3 more:",
        *explanation,
    ]


def test_four_drills_of_a_warning_are_all_named():
    text = details(report(*(drill(name, finding("x", "warning")) for name in "abcd")))
    assert text.startswith("Warning in a, b, c and d:\n")


def test_warnings_beyond_eight_are_counted():
    text = details(report(drill("a", *(finding(f"x{at}", "warning") for at in range(10)))))
    assert text.count("Warning in a:") == 8
    assert "\nand 2 more warnings or notes\n" in text


@pytest.mark.parametrize(
    ("drills", "expected"),
    [
        ([drill("baseline"), drill("a")], "1 drill: 1 ok, 0 failed, 0 not reached."),
        (
            [drill("a"), *map(missed, "bcd"), drill("e", LOST), drill("f", LOST)],
            "6 drills: 1 ok, 2 failed, 3 not reached.",
        ),
        (
            [drill("baseline"), missed("a"), missed("b")],
            "Nothing was tested, since no drill was reached: 0 ok, 0 failed, 2 not reached.",
        ),
        ([drill("baseline")], "The baseline run works, but no drill was run."),
        ([missed("baseline")], "Nothing was tested: no drill was run."),
        ([], "Nothing was tested: no drill was run."),
        ([drill("baseline", LOST)], "The baseline run failed, so no drill was run."),
        (
            [drill("baseline", LOST), missed("a")],
            "The baseline run failed. 1 drill: 0 ok, 0 failed, 1 not reached.",
        ),
    ],
)
def test_the_conclusion_of_the_files_counts_the_drills_without_the_baseline_run(drills, expected):
    assert conclusion(report(*drills)) == expected


def test_users_text_cannot_control_the_terminal_or_add_lines():
    outcome = report_with(AWKWARD)
    assert all(line(each).isprintable() for each in outcome.drills)
    assert "\\x1b[2J\\r\\n\\u202e\\udcff\\uffff é" in line(outcome.drills[0])
    assert details(outcome).replace("\n", "").isprintable()
    forged = details(report_with("x\nbaseline ok")).split("\n")
    assert not [each for each in forged if each.startswith("baseline")]


STORY = [
    StoryLine(time=2.31, text="fetched from orders-2, offset 17"),
    StoryLine(time=12.333, text="its call to db was reset", is_fault=True),
    StoryLine(time=None, text="no result came\nin 40 further rounds"),
]


def test_a_failure_opens_with_its_story_and_the_mistake_follows():
    lost = finding("lost", headline="o17 was lost.", story=STORY, results=["o17"])
    assert details(report(drill("db.2+reset", lost))).splitlines()[2:9] == [
        "  o17 was lost.",
        "     2.31 s  fetched from orders-2, offset 17",
        "    12.33 s  its call to db was reset  <- the fault",
        "             no result came\\nin 40 further rounds",
        f"  Likely mistake: {lost.cause}",
        f"  Fix: {lost.fix}",
        "  lost: harm of lost",
    ]


def test_the_brief_form_sums_up_all_but_the_bugs():
    warnings = [finding(f"x{at}", "warning") for at in range(5)]
    warned = drill("a", *warnings, DUPLICATED)
    outcome = report(drill("baseline", reason="3 gave 3"), warned, drill("b", LOST), missed("c"))
    assert above_summary(brief(outcome)) == [
        "Bug 1 of 1: records are lost",
        "b FAILED. Fault of b.",
        "  lost: harm of lost",
        "    Likely mistake: cause of lost",
        "    Fix: fix of lost",
        "  Rerun it: again b",
        "",
        "Baseline run: 3 gave 3",
        *(f"Warning in a: x{at}: harm of x{at}" for at in range(3)),
        "--verbose shows 2 more warnings.",
    ]
    assert brief(report_with(AWKWARD)).replace("\n", "").isprintable()


def test_the_brief_form_says_why_the_baseline_run_has_shown_nothing():
    assert "  - The baseline run: no transaction was made.\n" in brief(report(missed("baseline")))


@pytest.mark.parametrize("form", [brief, details, html_text, junit_text])
def test_a_known_bug_of_a_library_is_not_called_a_mistake(form):
    text = form(report(drill("a", finding("stuck", library_bug="This is a bug of KafkaJS."))))
    assert ("This is a bug of KafkaJS." in text, "Likely mistake" in text) == (True, False)


@pytest.mark.parametrize("form", [brief, details, html_text, junit_text])
@pytest.mark.parametrize("fields", [{}, {"cause": ""}, {"library_bug": "This is a bug."}])
def test_a_report_has_the_id_of_a_mistake_a_symptom_or_a_known_bug(form, fields):
    found = replace(finding("stuck"), id="left-group", **fields)
    assert "left-group" in form(report(drill("a", found)))


def test_failures_without_a_named_mistake_each_give_their_story_alone():
    lost = replace(finding("lost", headline="o17 was lost.", story=STORY), cause="", fix="")
    printed = details(report(drill("a", lost), drill("b", lost)))
    assert (printed.count("o17 was lost."), "Likely mistake" in printed) == (2, False)


def test_a_long_warning_on_a_terminal_still_says_what_its_reruns_have_shown():
    seen = " (seen once, and not in 2 reruns before the run was interrupted)"
    warning = replace(finding("lost", "warning"), message="a result " * 30 + seen, sightings=seen)
    assert f"...{seen}\n" in brief(report(drill("a", warning)))
