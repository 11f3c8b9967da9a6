"""The headline of a report, its colours, and the reasons of a baseline."""

import re

import pytest

from kbroker.compat.reports.baseline import Baseline
from kbroker.compat.reports.document import document_of
from kbroker.compat.reports.page import as_html, as_markdown
from kbroker.compat.reports.results import Check
from kbroker.compat.reports.text import as_junit, as_summary, headline
from kbroker.wire.errors import ErrorCode

from .runs import EQUAL, KNOWN, UNSUPPORTED, accepted, differing, error, failed, run_of

SKIPPED = Check("x", "fetch", reason="needs --long")
WORDED = differing({"error_message": "a"}, {"error_message": "b"}, name="a.c")
WORDED_TOO = differing({"error_message": "a"}, {"error_message": "c"}, name="a.d")
EXCUSED = Check("y", "fetch").excused("a quota throttles the run")
ACCEPTED = accepted("As planned.", KNOWN)


@pytest.mark.parametrize(
    ("checks", "text"),
    [
        ([EQUAL], "No differences from Kafka in 1 judged check."),
        (
            [EQUAL, WORDED, WORDED_TOO],
            "2 of 3 judged checks differ from Kafka. The differences have 1 cause (wording: 1).",
        ),
        (
            [EQUAL, KNOWN],
            "No new differences from Kafka: 1 of 2 judged checks differs, "
            "and the baseline accepts the 1 cause.",
        ),
        (
            [KNOWN, WORDED],
            "2 of 2 judged checks differ from Kafka. "
            "The differences have 1 new cause (wording: 1), and 1 that the baseline accepts.",
        ),
        (
            [EQUAL, failed(is_preparation=True)],
            "0 of 1 judged check differ from Kafka, and 1 more could not be prepared. "
            "The differences have 1 cause (breaks clients: 1). "
            "Not judged: 1 of all 2 checks (50%).",
        ),
        (
            [EQUAL, SKIPPED, SKIPPED, UNSUPPORTED],
            "No differences from Kafka in 1 judged check. "
            "Not judged: 2 of all 4 checks (50%). Not supported: 1 of all 4 checks (25%).",
        ),
        (
            [EQUAL, EXCUSED],
            "1 judged check is equal to Kafka. 1 other check differs and cannot be judged. "
            "Not judged: 1 of all 2 checks (50%).",
        ),
        (
            [EQUAL, KNOWN, EXCUSED, EXCUSED],
            "1 of 2 judged checks differs from Kafka, and the baseline accepts the 1 cause. "
            "2 other checks differ and cannot be judged. Not judged: 2 of all 4 checks (50%).",
        ),
        (
            [SKIPPED] + [EQUAL] * 999,
            "No differences from Kafka in 999 judged checks. "
            "Not judged: 1 of all 1000 checks (under 1%).",
        ),
        (
            [EQUAL] + [SKIPPED] * 999,
            "No differences from Kafka in 1 judged check. "
            "Not judged: 999 of all 1000 checks (over 99%).",
        ),
    ],
)
def test_the_headline_says_what_it_counts_and_how_much_was_not_judged(checks, text):
    assert headline(document_of(run_of(*checks), ACCEPTED)) == text


@pytest.mark.parametrize(
    ("checks", "baseline", "banner", "coloured"),
    [
        ([EQUAL, EQUAL, SKIPPED], None, "good", {"equal": "good"}),
        ([EQUAL, EQUAL, EXCUSED], None, "warn", {"equal": "good"}),
        ([EQUAL, SKIPPED, SKIPPED], None, "warn", {"not judged": "warn", "judged": "warn"}),
        ([EQUAL, UNSUPPORTED], None, "warn", {"not supported": "warn", "judged": "warn"}),
        ([WORDED], None, "warn", {"different": "warn"}),
        ([KNOWN], None, "bad", {"different": "bad"}),
        ([KNOWN], ACCEPTED, "good", {}),
    ],
)
def test_green_needs_most_checks_judged_and_red_a_new_grave_cause(
    checks, baseline, banner, coloured
):
    page = as_html(document_of(run_of(*checks), baseline))
    assert f'class="headline {banner}"' in page
    assert dict(re.findall(r'<td data-title="([^"]*)" class="(good|warn|bad)', page)) == coloured


def test_every_report_gives_the_reasons_of_a_baseline_without_a_click():
    document = document_of(run_of(KNOWN), ACCEPTED)
    summaries = "".join(re.findall("(?s)<summary>.*?</summary>", as_html(document)))
    for text in (summaries, as_summary(document), as_markdown(document), as_junit(document)):
        assert "As planned." in text


def test_each_area_has_its_own_colours_and_share_of_judged_checks():
    page = as_html(document_of(run_of(EQUAL, EQUAL, SKIPPED, KNOWN), None))
    cells = re.findall(r'<td data-title="(equal|different|judged)" class="([^"]*)">([^<]*)', page)
    assert [text for title, _, text in cells if title == "judged"] == ["100%", "67%", "75%"]
    found = [(title, style.split()[0]) for title, style, _ in cells if re.match("good|bad", style)]
    assert found == [("different", "bad"), ("equal", "good"), ("different", "bad")]


def test_a_run_that_ended_early_is_red():
    assert 'class="headline bad"' in as_html(document_of(run_of(EQUAL, ended="It broke."), None))


@pytest.mark.parametrize(("count", "is_cut"), [(10, False), (11, True)])
def test_the_summary_lists_ten_reasons_of_a_baseline(count, is_cut):
    checks = [
        error("NONE", code.name, name=f"a.b{code}") for code in list(ErrorCode)[2 : 2 + count]
    ]
    baseline = Baseline([accepted(f"{each.id}.", each).entries[0] for each in checks])
    lines = as_summary(document_of(run_of(*checks), baseline)).splitlines()
    assert (sum(each.endswith(". (1 cause)") for each in lines), "  ..." in lines) == (10, is_cut)
