"""Formats the report as one HTML page: the bugs, a summary, the services, scenarios and drills."""

from pathlib import Path
from typing import TYPE_CHECKING, Final
from xml.etree import ElementTree

from kbroker.common.markup import element
from kbroker.common.text import printable, printable_lines
from kbroker.drills import wording
from kbroker.drills.bug_grouping import setup_problem
from kbroker.drills.catalogue import BASELINE
from kbroker.drills.wording import first_of, one_line
from kbroker.system import commands

from .coverage import (
    SERVICES_MAX,
    accepted_state_text,
    accepted_title,
    coverage,
    essential_text,
    promises_text,
    unchecked_promises,
)
from .grid import grid
from .promises import FAILING, promise_lines
from .questions import Answer, answers, shows_harm
from .system import drawing, services_hit
from .timeline import timeline
from .untested import TITLE, untested

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
    from xml.etree.ElementTree import Element

    from kbroker.drills.report_types import (
        DrillBug,
        DrillFinding,
        DrillReport,
        DrillResult,
        ServiceResult,
        StoryLine,
    )

MASKED_MAX: Final = 1000
LIST_MAX: Final = 50  # findings, faults and the like in one list
RESULTS_MAX: Final = 5  # more would push the likely mistake off the screen; the JSON has them
OUTPUT_LINES_MAX: Final = 200
ESSENTIALS_MAX: Final = 20  # of a longer list, only the missing ones stay in view
# A second guard besides the escaping: the page can run no script and load nothing.
POLICY: Final = "default-src 'none'; style-src 'unsafe-inline'"
_SAME_CAUSE: Final = "more with a cause above"
_FOLDS: Final = (_SAME_CAUSE, "not reached", "untried", "ok")  # rows that the grid also shows


def html_text(report: DrillReport) -> str:
    """Return the report as an HTML page that needs no other file, no script and no network."""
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
    status = "inconclusive" if report.is_inconclusive else status
    services = wording.names_text([each.name for each in report.services], SERVICES_MAX)
    subject = element("code", one_line(services or commands.join(report.command)))
    header = element(
        "header",
        element("h1", "kbroker drill"),
        element("p", f"{wording.subject_of(report)} ", subject, class_="muted"),
        element("p", conclusion, class_=f"conclusion {status}"),
        element("p", covered, class_="coverage") if (covered := coverage(report)) else None,
        _promises(report),
    )
    # A failed drill or scenario links to its worst bug.
    targets: dict[str, str] = {}
    for number, bug in enumerate(report.bugs, 1):
        for name in (*bug.drills, *(each.partition(",")[0] for each in bug.scenarios)):
            targets.setdefault(name, f"#{_id(number)}")
    titles = [wording.bug_title(report, number) for number in range(1, len(report.bugs) + 1)]
    cards = (_card(each, report.bugs, targets) for each in answers(report))
    problem = setup_problem(report)
    body = element(
        "body",
        header,
        None if problem is None else _bug(problem, wording.SETUP_TITLE, 0, report.services),
        _index(report.bugs, titles),
        *(_bug(bug, titles[at], at + 1, report.services) for at, bug in enumerate(report.bugs)),
        element("section", *cards, class_="questions"),
        *_system(report),
        *_accepted(report),
        *_essential(report),
        *_overview(report, targets),
        *_remarks(report),
        *_untested(report),
        element("footer", _limits(report), class_="muted"),
    )
    html = ElementTree.tostring(element("html", head, body, lang="en"), "unicode", method="html")
    return f"<!doctype html>\n{html}\n"


def _promises(report: DrillReport) -> Element:
    rows = (
        element(
            "li",
            element("b", each.name),
            f" {each.text}",
            class_="failed" if each.state in FAILING else "plain",
        )
        for each in promise_lines(report)
    )
    return element("ul", *rows, class_="promises")


def _card(answer: Answer, bugs: Sequence[DrillBug], targets: Mapping[str, str]) -> Element:
    numbers = (n for n, e in enumerate(bugs, 1) if shows_harm(e.example, answer.question))
    target = next((f"#{_id(each)}" for each in numbers), targets.get(answer.drill or ""))
    verdict = _link(answer.verdict, target)
    return element(
        "div",
        element("h2", answer.question, element("small", f" {answer.wording}")),
        element("p", verdict, class_="verdict"),
        element("p", one_line(" ".join(answer.evidence)), class_="muted"),
        class_=f"card {_style(answer.status)}",
    )


def _index(bugs: Sequence[DrillBug], titles: Sequence[str]) -> Element | None:
    """Return a link to each bug, if there are several."""
    rows = [
        element(
            "li",
            element("b", _link(titles[at], f"#{_id(at + 1)}")),
            element("span", one_line(wording.names_text(wording.places_of(bug))), class_="muted"),
        )
        for at, bug in enumerate(bugs)
    ]
    return element("nav", element("ol", *rows), class_="card") if rows[1:] else None


def _bug(bug: DrillBug, title: str, number: int, services: Sequence[ServiceResult]) -> Element:
    drill = bug.example
    errors = sorted(wording.errors_in(drill), key=lambda each: not (each.story or each.headline))
    fault = element("small", f"{one_line(drill.name)}: {one_line(drill.fault)}")
    output = "\n".join(wording.output_lines(drill, OUTPUT_LINES_MAX))
    folded = element("details", element("summary", "The end of its output"), element("pre", output))
    if wording.needs_output(drill):
        folded.set("open", "")
    circumstances = _facts(
        ("Put through", _list(first_of(drill.faults, LIST_MAX))),
        ("Confirmed", wording.confirmation_of(drill)),
        ("Seen in", _list(first_of(wording.places_of(bug), LIST_MAX), "names")),
        ("Rerun it", element("code", printable(bug.repeat), class_="repeat")),
        ("Before you accept it", " ".join(map(one_line, drill.on_accepting))),
        ("Accept it", _pasted(bug.to_accept)),
        ("Keep it", _pasted(bug.to_keep)),
    )
    figure = drawing(services, bug)
    is_beside = figure is not None and "narrow" in figure.attrib["class"]
    involved = [*services_hit(bug), wording.service_to_blame(bug)]
    return element(
        "article",
        element("h2", title, fault),
        figure if is_beside else None,
        None if errors else element("h3", one_line(drill.reason)),
        *map(_finding, errors[:LIST_MAX]),
        _rest(errors),
        None if is_beside else figure,
        timeline(drill, [each.name for each in services], involved),
        circumstances,
        folded if output else None,
        class_="card",
        id=_id(number),
    )


def _pasted(text: str) -> Element | None:
    hint = element("span", "Append these lines to the options file:", class_="muted")
    lines = element("code", printable_lines(text.strip()), class_="repeat")
    return element("div", hint, lines) if text else None


def _system(report: DrillReport) -> Iterator[Element]:
    if (figure := drawing(report.services)) is not None:
        yield element("h2", "The system")
        yield element("section", figure, class_="card")


def _accepted(report: DrillReport) -> Iterator[Element]:
    entries = [
        element(
            "div",
            element("h3", _badge(each.state), " ", accepted_title(each)),
            _facts(("Reason", each.reason), ("This run", accepted_state_text(each))),
            class_="finding",
        )
        for each in report.accepted
    ]
    if entries:
        yield element("h2", "Accepted failures")
        yield element("section", *entries, class_="card", id="accepted")


def _essential(report: DrillReport) -> Iterator[Element]:
    rows = [
        element(
            "li",
            element("b", "a kept failure" if each.is_kept else one_line(each.name)),
            element("span", _badge(each.state, "warning" if each.is_missing else "plain")),
            element("span", essential_text(each), class_="what muted"),
        )
        for each in sorted(report.essential, key=lambda each: not each.is_missing)
    ]
    if not rows:
        return
    shown = len(report.missing_essentials) if rows[ESSENTIALS_MAX:] else len(rows)
    summary = element("summary", f"{len(rows) - shown} that happened or were not due")
    folded = element("details", summary, element("ul", *rows[shown:], class_="drills"))
    listed = element("ul", *rows[:shown], class_="drills")
    yield element("h2", "Essential faults")
    yield element("section", listed, folded if rows[shown:] else None, class_="card list")


def _finding(finding: DrillFinding, drills: Sequence[str] = ()) -> Element:
    rule = element(
        "code", wording.of_service(finding.service, one_line(finding.rule)), class_="rule"
    )
    badge = None if finding.level == "error" else _badge(wording.level_text(finding))
    harm, seen = wording.harm_text(finding), ("Seen in", ", ".join(drills))
    results = ("Results", _list(wording.result_lines(finding, RESULTS_MAX), "results"))
    cause = ("Likely mistake" if finding.rule in wording.OWN_RULES else "Cause", finding.cause)
    if finding.library_bug:
        cause = ("Known bug", finding.library_bug)
    elif wording.is_unexplained(finding):
        cause = ("Cause", "unknown")
    name = ("Id" if finding.cause else "Symptom", finding.id)
    fix, doubt = ("Fix", finding.fix), ("Doubt", finding.doubt)
    if finding.headline:
        title = element("h3", badge, " ", rule, " ", one_line(finding.headline), class_="headline")
        facts = _facts(cause, name, fix, ("In all", harm), results, seen, doubt)
    else:
        title = element("h3", badge, " ", rule, " ", harm)
        facts = _facts(results, cause, name, fix, seen, doubt)
    return element(
        "div", title, _story(finding.story), _rest(finding.story), facts, class_="finding"
    )


def _story(story: Sequence[StoryLine]) -> Element | None:
    lines = map(_story_line, story[:LIST_MAX])
    return element("ol", *lines, class_="story") if story else None


def _story_line(line: StoryLine) -> Element:
    time = element("span", None if line.time is None else f"{line.time:.2f} s", class_="time")
    flag = element("span", "← the fault", class_="badge") if line.is_fault else None
    style = "bad" if line.is_fault else "remark" if line.time is None else "step"
    return element("li", time, element("span", one_line(line.text), " ", flag), class_=style)


def _overview(report: DrillReport, targets: Mapping[str, str]) -> Iterator[Element]:
    """Yield the tables of scenario outcomes, if there are scenarios, and the list of drills."""
    scenarios = grid(report, targets)
    if scenarios is None:
        yield element("h2", "All drills")
        yield element("section", _rows(report.drills, targets), class_="card list")
        return
    folds: dict[str, list[DrillResult]] = {each: [] for each in ("", *_FOLDS)}
    told = {each.example.name for each in report.bugs}
    for each in report.drills:
        folds[_fold_of(each, told)].append(each)
    shown = _rows(folds.pop(""), targets)
    folded = [
        element("details", element("summary", f"{len(drills)} {name}"), _rows(drills, targets))
        for name, drills in folds.items()
        if drills
    ]
    yield element("h2", "All scenarios")
    yield scenarios
    yield element("h2", "All drills")
    yield element("section", shown, *folded, class_="card list")


def _fold_of(drill: DrillResult, told: Collection[str]) -> str:
    """Return the name of the collapsed section for a drill's row, or "" if it stays visible."""
    if drill.result == "failed":
        return "" if drill.name in told else _SAME_CAUSE
    if drill.outcome in ("inconclusive", "warning", "accepted") or drill.name == BASELINE.name:
        return ""
    return drill.outcome


def _rows(drills: Sequence[DrillResult], targets: Mapping[str, str]) -> Element:
    return element("ul", *(_row(each, targets) for each in drills), class_="drills")


def _row(drill: DrillResult, targets: Mapping[str, str]) -> Element:
    name, reason = one_line(drill.name), one_line(wording.reason_of(drill))
    fault = element("span", one_line(drill.fault), class_="muted")
    return element(
        "li",
        element("b", _link(name, targets.get(drill.name))),
        element("span", _badge(drill.outcome)),
        element("span", fault, element("span", reason) if reason else None, class_="what"),
        element("span", f"{drill.seconds:.1f} s", class_="time"),
    )


def _remarks(report: DrillReport) -> Iterator[Element]:
    drills = report.drills
    if remarks := wording.remarks_in(drills):
        findings = [_finding(each.finding, each.drills) for each in remarks[:LIST_MAX]]
        yield element("h2", "Warnings and notes")
        yield element("section", *findings, _rest(remarks), class_="card")


def _untested(report: DrillReport) -> Iterator[Element]:
    """Yield HTML sections on untested things, guarantee counts, and uncompared record fields."""
    if items := [*untested(report, LIST_MAX)]:
        yield element("h2", TITLE)
        yield element("section", _list(items[:LIST_MAX]), _rest(items), class_="card")
    if counts := promises_text(report):
        yield element("h2", "Promises in numbers")
        yield element("section", _list([counts, *unchecked_promises(report)]), class_="card")
    masked = [field for each in report.drills for field in each.masked]
    if masked[wording.NAMES_MAX :]:  # more than "Not tested" lists
        yield element("h2", "Fields that are not compared")
        yield element("section", _list(first_of(masked, MASKED_MAX)), class_="card")


def _limits(report: DrillReport) -> str:
    if report.is_service:
        judges = (
            f"compares the {wording.subject_of(report)}'s results with those of the baseline run"
        )
    else:
        judges = "relies on the suite's own assertions"
    return (
        f"Each drill {judges}, and checks the requests of its clients. "
        "A drill that was not reached or is untried says nothing about the application."
    )


def _facts(*facts: tuple[str, Element | str | None]) -> Element:
    """Return an HTML definition list of the (name, value) pairs whose value is not empty."""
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


def _badge(status: str, style: str = "") -> Element:
    return element("span", status, class_=f"badge {style or _style(status)}")


def _style(status: str) -> str:
    return status.replace(" ", "-")


def _link(text: str, target: str | None) -> Element | str:
    return text if target is None else element("a", text, href=target)


def _id(number: int) -> str:
    return f"bug-{number}"
