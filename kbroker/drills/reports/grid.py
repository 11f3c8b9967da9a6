"""Draws the outcomes of scenarios as HTML tables. A row and a column give a scenario's name.

One table of all injection points and all faults would be mostly empty and too wide for a phone. So
each kind of fault has its own, and pairs of faults have another. Scenarios with random parameters
or extra load are a list. Each service of a system has its own tables, which are collapsed unless
they show a failure or a warning.
"""

import re
from collections import Counter
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.markup import element
from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.fault import Target
from kbroker.drills.faults.moments import Phase, Site
from kbroker.drills.faults.names import split_service
from kbroker.drills.wording import one_line

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from xml.etree.ElementTree import Element

    from kbroker.drills.report_types import DrillReport, ScenarioOutcome

# Each outcome has a sign, so that it can be told without its colour. The worst comes first.
# The style sheet draws a small ring for an untried scenario.
SIGNS: Final[dict[ScenarioOutcome, str]] = {
    "failed": "✕",
    "inconclusive": "?",
    "warning": "!",
    "accepted": "\N{MULTIPLICATION X}",
    "ok": "✓",
    "not reached": "\N{EN DASH}",
    "untried": "",
}
CALLS: Final = "Faults of a call"
INCIDENTS: Final = "Faults of the process or cluster"
PAIRS: Final = "Both at once"
INPUTS: Final = "Unusual input or start"
DRAWN: Final = "Other sizes and loads"
WHOLE: Final = "The whole system"
COLUMNS_MAX: Final = 16  # of one table; further ones continue in another
_FAULTS: Final = tuple(FAULTS)
_MOMENT: Final = re.compile(r"(?:(first|start|stop)\.)?(.*?)(?:\.([0-9]{1,4}))?", re.DOTALL)


class _Square(NamedTuple):
    name: str
    outcome: ScenarioOutcome
    target: str | None = None  # the link to its failure

    @property
    def service(self) -> str:
        return split_service(self.name)[0]

    @property
    def row(self) -> str:
        return split_service(self.name)[1].rpartition("+")[0]

    @property
    def column(self) -> str:
        return self.name.rpartition("+")[2]

    @property
    def caption(self) -> str:
        target = FAULTS[self.column].target if self.column in FAULTS else Target.SYSTEM
        if ":" in self.row + self.column or (target is Target.LOAD and "+" in self.row):
            return DRAWN
        if target in (Target.INPUT, Target.LOAD):
            return INPUTS
        if "+" in self.row:
            return PAIRS
        return CALLS if target is Target.CALL else INCIDENTS


def grid(report: DrillReport, targets: Mapping[str, str]) -> Element | None:
    """Return the legend and the tables of scenario outcomes, or None if there are no scenarios.

    `targets` maps each failed drill and scenario to the HTML anchor of its bug.
    """
    squares = _squares(report, targets)
    if not squares:
        return None
    hint = (
        "A scenario is one or more faults at one moment. Its row and its column give the name "
        "that --only takes. A gap is a scenario that was not planned for this service."
    )
    if any(each.service for each in squares):
        hint += " A service's scenarios begin with its name and a colon."
        names = [*(e.name for e in report.services), *sorted({e.service for e in squares} - {""})]
        shares = {name: [e for e in squares if e.service == name] for name in (*names, "")}
        parts = [_service(name, own) for name, own in shares.items() if own]
    else:
        parts = _tables(squares)
    if any("@" in each.row for each in squares):
        hint += " After @ comes the group, producer or topic that is hit."
    note = element("p", hint, class_="muted")
    return element("section", _legend(squares), *parts, note, class_="grid card")


def _service(name: str, squares: Sequence[_Square]) -> Element:
    counts = Counter(each.outcome for each in squares)
    tally = ", ".join(f"{counts[each]} {each}" for each in SIGNS if counts[each])
    summary = element("summary", element("b", one_line(name) or WHOLE), f" {tally}")
    folded = element("details", summary, *_tables(squares))
    if counts["failed"] or counts["inconclusive"] or counts["warning"]:
        folded.set("open", "")
    return folded


def _tables(squares: Sequence[_Square]) -> list[Element]:
    """Return one service's tables, and the list of its scenarios with random parameters."""
    tables: dict[str, list[_Square]] = {each: [] for each in (CALLS, INCIDENTS, INPUTS, PAIRS)}
    for each in (each for each in squares if each.caption != DRAWN):
        tables[each.caption].append(each)
    parts = [_table(caption, part) for caption, whole in tables.items() for part in _parts(whole)]
    return [
        element("div", *(element("div", each) for each in parts), class_="tables"),
        *_drawn([each for each in squares if each.caption == DRAWN]),
    ]


def _squares(report: DrillReport, targets: Mapping[str, str]) -> list[_Square]:
    """Return each scenario once, with its worst outcome."""
    found: list[_Square] = []
    for drill in report.drills:
        outcomes = {each.result for each in drill.scenarios}
        # With --fail-on warning, a drill fails for a scenario that has only warned.
        blamed = "failed" if "failed" in outcomes else "warning"
        target = targets.get(drill.name)
        found += [
            _Square(e.name, e.result, targets.get(e.name, target) if e.result == blamed else None)
            for e in drill.scenarios
        ]
    found += [_Square(name, "untried") for name in report.untried]
    found.sort(key=lambda each: (list(SIGNS).index(each.outcome), each.target is None))
    return list({each.name: each for each in reversed(found)}.values())


def _legend(squares: Sequence[_Square]) -> Element:
    counts = Counter(each.outcome for each in squares)
    items = [
        element(
            "li",
            element("span", sign, class_=_style(outcome), aria_hidden="true"),
            f"{counts[outcome]} {outcome}",
        )
        for outcome, sign in SIGNS.items()
        if counts[outcome]
    ]
    return element("ul", *items, class_="legend")


def _drawn(squares: Sequence[_Square]) -> list[Element]:
    """List the tried scenarios that have random parameters, the worst outcome first.

    The untried ones are only counted, since each run picks different parameters.
    """
    if not squares:
        return []
    tried = [each for each in squares if each.outcome != "untried"]
    tried.sort(key=lambda each: (list(SIGNS).index(each.outcome), each.name))
    items = [element("li", _mark(each), one_line(each.name)) for each in tried]
    title = element("p", f"{DRAWN}: {len(tried)} of {len(squares)} were tried.")
    return [title, element("ul", *items, class_="legend")] if items else [title]


def _parts(squares: Sequence[_Square]) -> list[list[_Square]]:
    """Split a table into several of at most COLUMNS_MAX columns, in the order of the faults."""
    columns = sorted({each.column for each in squares}, key=_fault_rank)
    groups = (columns[at : at + COLUMNS_MAX] for at in range(0, len(columns), COLUMNS_MAX))
    return [[each for each in squares if each.column in group] for group in groups]


def _table(caption: str, squares: Sequence[_Square]) -> Element:
    places = {(each.row, each.column): each for each in squares}
    columns = sorted({each.column for each in squares}, key=_fault_rank)
    heads = [element("th", element("span", one_line(each)), scope="col") for each in columns]
    rows = [
        element(
            "tr",
            element("th", one_line(row), scope="row"),
            *(element("td", _mark(places.get((row, each)))) for each in columns),
        )
        for row in sorted({each.row for each in squares}, key=_row_rank)
    ]
    return element(
        "table",
        element("caption", caption),
        element("thead", element("tr", element("td"), *heads)),
        element("tbody", *rows),
    )


def _mark(square: _Square | None) -> Element | None:
    if square is None:
        return None
    label = f"{one_line(square.name)}: {square.outcome}"
    sign, style = SIGNS[square.outcome], _style(square.outcome)
    if square.target is None:
        return element("span", sign, class_=style, title=label, role="img", aria_label=label)
    return element("a", sign, class_=style, title=label, href=square.target, aria_label=label)


def _style(outcome: ScenarioOutcome) -> str:
    return f"scenario {outcome.replace(' ', '-')}"


def _row_rank(row: str) -> tuple[object, ...]:
    """Return a key that sorts table rows by the point at which their faults are injected."""
    moment, *faults = row.split("+")
    found = _MOMENT.fullmatch(moment.partition("@")[0])
    assert found is not None, "the pattern matches any text"
    phase, callee, number = found.groups("")
    site = list(Site).index(Site(callee)) if callee in list(Site) else -1
    ranks = list(map(_fault_rank, faults))
    return list(Phase).index(Phase(phase)), site, callee, int(number or 1), moment, ranks, row


def _fault_rank(fault: str) -> tuple[int, str]:
    return _FAULTS.index(fault) if fault in _FAULTS else len(_FAULTS), fault
