"""Formats the report as JSON or JUnit XML. `page.py` has the HTML."""

import json
from dataclasses import asdict
from typing import TYPE_CHECKING, Final

from kbroker.common.markup import element, junit_document
from kbroker.drills import wording

from . import text
from .coverage import accepted_state_text, accepted_title, coverage, essential_text

if TYPE_CHECKING:
    from xml.etree.ElementTree import Element

    from kbroker.drills.report_types import AcceptedResult, DrillReport, DrillResult

FORMAT: Final = 2  # of the JSON; a report without the key has format 1
SUITE: Final = "kbroker drill"
OUTPUT_LINES_MAX: Final = 200
LIST_MAX: Final = 50  # groups that no fault has hit, and things not checked


def json_text(report: DrillReport) -> str:
    """Return all fields of the report, uncut, and its conclusion as `summary`."""
    document = {
        "format": FORMAT,
        "bugs": [],  # only to put them at the top
        "summary": wording.conclusion(report),
        "is_inconclusive": report.is_inconclusive,
        "coverage": coverage(report),
        **asdict(report),
    }
    document["bugs"] = [
        {"title": wording.bug_title(report, number), "service": wording.service_to_blame(each)}
        | asdict(each)
        for number, each in enumerate(report.bugs, 1)
    ]
    document["drills"] = [asdict(each) | {"is_untried": each.is_untried} for each in report.drills]
    # Only ASCII, since the undecodable bytes of a command line cannot be written as UTF-8.
    return json.dumps(document, indent=2) + "\n"


def junit_text(report: DrillReport) -> str:
    """Return JUnit XML with a test case for each drill and each `[[accept]]` entry.

    The drills that serve as a bug's example come first. A drill that was not reached, is untried or
    has an accepted failure is marked as skipped, and an inconclusive one as an error.
    """
    seconds = f"{sum(each.seconds for each in report.drills):.3f}"
    told = [each.example.name for each in report.bugs]
    drills = sorted(report.drills, key=lambda e: [*told, e.name].index(e.name))
    cases = [*map(_test_case, drills), *map(_accepted_case, report.accepted)]
    for each in report.failed_essentials:
        reason = f"It did not happen: {essential_text(each)}"
        cases.append(_undone_case("essential", each.name, "not reached", reason))
    for name in report.unverified_promises:
        cases.append(_undone_case("promise", name, "not checked", wording.unverified_text(name)))
    suite = element("testsuite", *cases, name=SUITE, time=seconds)
    blocks = [*map("\n".join, text.bug_blocks(report))] or [coverage(report)]
    blocks.append(wording.never_hit_text(report, LIST_MAX))
    if summary := "\n\n".join(filter(None, blocks)):
        suite.append(element("system-out", summary))
    return junit_document(element("testsuites", suite, name=SUITE, time=seconds))


def _undone_case(kind: str, name: str, state: str, reason: str) -> Element:
    failure = element("failure", reason, message=reason, type=state)
    return element("testcase", failure, classname=f"{SUITE} {kind}", name=name, time="0")


def _accepted_case(entry: AcceptedResult) -> Element:
    name = accepted_title(entry)
    case = element("testcase", classname=f"{SUITE} accepted", name=name, time="0")
    state = f"{accepted_state_text(entry)} Reason: {wording.one_line(entry.reason)}"
    if entry.state == "no longer fails":
        case.append(element("system-out", state))
    else:
        case.append(element("skipped", message=state))
    return case


def _test_case(drill: DrillResult) -> Element:
    case = element("testcase", classname=SUITE, name=drill.name, time=f"{drill.seconds:.3f}")
    reason = wording.one_line(wording.reason_of(drill))
    lines = text.remark_lines([drill])
    lines += (f"Not checked: {each}" for each in wording.first_of(drill.unchecked, LIST_MAX))
    if drill.result == "failed":
        rule = next((each.rule for each in wording.errors_in(drill)), "failed")
        case.append(element("failure", text.failure_text(drill), message=reason, type=rule))
        lines += wording.output_lines(drill, OUTPUT_LINES_MAX)
    elif drill.result == "inconclusive":
        case.append(element("error", "\n".join(lines), message=reason, type=drill.result))
    elif drill.result == "not reached" or drill.outcome == "accepted":
        case.append(element("skipped", message=f"{drill.outcome}: {reason}"))
    elif reason:
        lines.insert(0, reason)
    if lines:
        case.append(element("system-out", "\n".join(lines)))
    return case
