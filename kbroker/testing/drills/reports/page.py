"""The report as one HTML page: the six questions, each failure, all drills, and warnings."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import TYPE_CHECKING, Final
from xml.etree import ElementTree

from kbroker.common.markup import element
from kbroker.common.text import printable

from . import wording
from .questions import Answer, answers
from .timeline import timeline
from .wording import first_of, one_line

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence
    from xml.etree.ElementTree import Element

    from kbroker.testing.drills.results import DrillFinding, DrillReport, DrillResult

LIST_MAX: Final = 50  # findings, troubles and the like in one list
RESULTS_MAX: Final = 5  # more would push the likely mistake off the screen; the JSON has them
OUTPUT_LINES_MAX: Final = 200
# A second guard besides the escaping: the page can run no script and load nothing.
POLICY: Final = "default-src 'none'; style-src 'unsafe-inline'"


def page(report: DrillReport) -> str:
    conclusion = wording.conclusion(report)
    head = element(
        "head",
        element("meta", charset="utf-8"),
        element("meta", name="viewport", content="width=device-width, initial-scale=1"),
        element("meta", http_equiv="Content-Security-Policy", content=POLICY),
        element("title", f"kbroker drill: {conclusion}"),
        element("style", Path(__file__).with_suffix(".css").read_text("utf-8")),
    )
    status = "failed" if report.has_failed else "ok" if wording.is_success(report) else "warning"
    kind = "service" if report.is_service else "test suite"
    command = element("code", one_line(shlex.join(report.command)))
    header = element(
        "header",
        element("h1", "kbroker drill"),
        element("p", f"{kind} ", command, class_="muted"),
        element("p", conclusion, class_=f"conclusion {status}"),
    )
    body = element(
        "body",
        header,
        element("section", *map(_card, answers(report)), class_="questions"),
        *(_failure(*each) for each in wording.failures_by_cause(report)),
        element("h2", "All drills"),
        element("ul", *map(_row, report.drills), class_="drills card"),
        *_untried(report.untried),
        *_remarks(report.drills),
        element("footer", _limits(report), class_="muted"),
    )
    html = ElementTree.tostring(element("html", head, body, lang="en"), "unicode", method="html")
    return f"<!doctype html>\n{html}\n"


def _card(answer: Answer) -> Element:
    verdict = answer.verdict if answer.drill is None else _link(answer.verdict, answer.drill)
    return element(
        "div",
        element("h2", answer.question, element("small", f" {answer.wording}")),
        element("p", verdict, class_="verdict"),
        element("p", one_line(" ".join(answer.evidence)), class_="muted"),
        class_=f"card {_style(answer.status)}",
    )


def _failure(drill: DrillResult, others: Sequence[str]) -> Element:
    errors = wording.errors_in(drill)
    trouble = element("small", f" {one_line(drill.trouble)}")
    output = "\n".join(wording.output_lines(drill, OUTPUT_LINES_MAX))
    folded = element("details", element("summary", "The end of its output"), element("pre", output))
    if wording.needs_output(drill):
        folded.set("open", "")
    circumstances = _facts(
        ("Put through", _list(first_of(drill.troubles, LIST_MAX))),
        ("Confirmed", wording.confirmation_of(drill)),
        ("Also fails", _anchors(others)),
        ("Repeat it", element("code", printable(drill.repeat), class_="repeat")),
    )
    return element(
        "article",
        element("h2", _badge(drill.result), " ", one_line(drill.name), trouble),
        None if errors else element("h3", one_line(drill.reason)),
        *map(_finding, errors[:LIST_MAX]),
        _rest(errors),
        timeline(drill),
        circumstances,
        folded if output else None,
        class_="card",
        id=_id(drill.name),
    )


def _finding(finding: DrillFinding, drills: Sequence[str] = ()) -> Element:
    rule = element("code", one_line(finding.rule), class_="rule")
    facts = _facts(
        ("Results", _list(wording.result_lines(finding, RESULTS_MAX), "results")),
        ("Likely mistake" if finding.rule in wording.OWN_RULES else "Cause", finding.cause),
        ("Fix", finding.fix),
        ("Seen in", ", ".join(drills)),
    )
    badge = None if finding.level == "error" else _badge(finding.level)
    title = element("h3", badge, " ", rule, " ", wording.harm_text(finding))
    return element("div", title, facts, class_="finding")


def _row(drill: DrillResult) -> Element:
    name, reason = one_line(drill.name), one_line(wording.reason_of(drill))
    trouble = element("span", one_line(drill.trouble), class_="muted")
    return element(
        "li",
        element("b", _link(name, drill.name) if drill.result == "failed" else name),
        element("span", _badge("warning" if drill.has_warning else drill.result)),
        element("span", trouble, element("span", reason) if reason else None, class_="what"),
        element("span", f"{drill.seconds:.1f} s", class_="time"),
    )


def _anchors(names: Sequence[str]) -> Element | None:
    """Name drills, so that the links to them lead here."""
    items = [element("li", one_line(each), id=_id(each)) for each in names]
    return element("ul", *items, class_="plain") if items else None


def _untried(cells: Sequence[str]) -> Iterator[Element]:
    if cells:
        yield element("h2", "Untried within the budget")
        yield element("section", _list(first_of(cells, LIST_MAX)), class_="card")


def _remarks(drills: Sequence[DrillResult]) -> Iterator[Element]:
    if remarks := wording.remarks_in(drills):
        findings = [_finding(each.finding, each.drills) for each in remarks[:LIST_MAX]]
        yield element("h2", "Warnings and notes")
        yield element("section", *findings, _rest(remarks), class_="card")
    if unchecked := wording.unchecked_in(drills):
        yield element("h2", "Not checked")
        yield element("section", _list(first_of(unchecked, LIST_MAX)), class_="card")


def _limits(report: DrillReport) -> str:
    if report.is_service:
        judges = "compares the service's results with those of the calm run"
    else:
        judges = "relies on the suite's own assertions"
    return (
        f"Each drill {judges}, and checks the requests of its clients. "
        "A drill that was not reached says nothing about the application."
    )


def _facts(*facts: tuple[str, Element | str | None]) -> Element:
    """Return a list of definitions without the empty ones."""
    made = element("dl")
    for name, value in facts:
        if value not in (None, ""):
            shown = one_line(value) if isinstance(value, str) else value
            made.extend([element("dt", name), element("dd", shown)])
    return made


def _list(lines: Iterable[str], style: str = "plain") -> Element | None:
    items = [element("li", each) for each in lines]
    return element("ul", *items, class_=style) if items else None


def _rest(entries: Sequence[object]) -> Element | None:
    rest = len(entries[LIST_MAX:])
    return element("p", f"and {rest:,} more, which the JSON report has") if rest else None


def _badge(status: str) -> Element:
    return element("span", status, class_=f"badge {_style(status)}")


def _style(status: str) -> str:
    return status.replace(" ", "-")


def _link(text: str, drill: str) -> Element:
    return element("a", text, href=f"#{_id(drill)}")


def _id(drill: str) -> str:
    return f"drill-{drill}"
