"""Formats a report's tables and findings as self-contained HTML or as Markdown."""

import json
import re
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from kbroker.common.text import count_text, printable_lines
from kbroker.compat.compare import FRAMES, NOTE, path_below

from .areas import AREAS
from .impact import Severity
from .labels import readable_outcome, readable_text
from .matrix import FAILED, NOT_JUDGED, PASSED
from .results import Outcome
from .text import (
    COLUMNS,
    clients_text,
    excused_count,
    field_rows,
    headline,
    percent,
    reasons_text,
    remarks,
    request_text,
    step_text,
    unjudged,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

    from kbroker.compat.tree import Tree

ROWS_MAX = 300
GRAVE = (Severity.DATA.label, Severity.CLIENTS.label)
VERDICT_STYLES = {PASSED: "good", FAILED: "bad", NOT_JUDGED: ""}


@dataclass
class Table:
    """A table. A cell is a value, or a pair of a value and `good`, `warn` or `bad`."""

    heading: str
    columns: Sequence[str]
    rows: Sequence[Sequence[object]]


@dataclass
class Page:
    """A page: `tables`, then `findings` as in the JSON report, then the folded `appendix`."""

    title: str
    headline: str
    is_good: bool
    remarks: Sequence[str] = ()
    tables: Sequence[Table] = ()
    findings: Sequence[Mapping[str, Any]] = ()
    appendix: Sequence[Table] = ()
    sides: tuple[str, str] = ("expected", "actual")
    is_doubtful: bool = False  # colours the headline as neither good nor bad

    def html(self) -> str:
        # Only HTML needs this dependency of the extra `compat`.
        from jinja2 import Environment, StrictUndefined

        environment = Environment(
            autoescape=True,
            undefined=StrictUndefined,
            trim_blocks=True,
            finalize=lambda value: printable_lines(value) if type(value) is str else value,
        )
        template = environment.from_string(
            Path(__file__).with_suffix(".html.jinja").read_text("utf-8")
        )
        return template.render(
            vars(self),
            lines=_lines,
            response_lines=_response_lines,
            field_rows=field_rows,
            reasons_text=reasons_text,
            clients_text=clients_text,
            request_text=request_text,
            readable_text=readable_text,
            step_text=step_text,
            count_text=count_text,
            no_apis=(FRAMES, NOTE),
            rows_max=ROWS_MAX,
        )

    def markdown(self) -> str:
        """Format the page as Markdown, with a table of the findings and without their examples."""
        columns = "cause", "rank", "area", "checks", "why it matters", "accepted because"
        causes = [
            [
                *(
                    one["title"],
                    one["severity"],
                    one["area"],
                    len(one["steps"]),
                ),
                f"{one['why']} {clients_text(one)}".strip(),
                reasons_text(one) if one["accepted"] else "",
            ]
            for one in self.findings
        ]
        findings = Table("Differences", columns, causes)
        blocks = [f"# {_markdown_text(self.title)}"]
        blocks += map(_markdown_text, [self.headline, *self.remarks])
        for table in [*self.tables, findings, *self.appendix]:
            if table.rows:
                rows = [table.columns, ["---"] * len(table.columns), *table.rows]
                lines = (f"| {' | '.join(map(_markdown_text, row))} |" for row in rows)
                blocks += [f"## {table.heading}", "\n".join(lines)]
        return "\n\n".join(blocks) + "\n"


def by_version(heading: str, cells: Mapping[tuple[str, int], object]) -> Table:
    """Return a table with a row for each API and a column for each version."""
    versions = range(1 + max((version for _, version in cells), default=0))
    apis = sorted({api for api, _ in cells})
    rows = [[api, *(cells.get((api, version), "") for version in versions)] for api in apis]
    return Table(heading, ["API", *(f"v{version}" for version in versions)], rows)


def as_html(document: Mapping[str, Any]) -> str:
    return _page(document).html()


def as_markdown(document: Mapping[str, Any]) -> str:
    return _page(document).markdown()


def _page(document: Mapping[str, Any]) -> Page:
    gone = [[one["step"], one["field"]] for one in document["no_longer_different"]]
    tables = [_areas_table(document)]
    mode = f", {'with' if document['disposable'] else 'without'} --disposable"
    if "items" in document:
        tables, mode = tables + _matrix_tables(document), ""  # pytest has no such option
    is_grave = bool(document["ended"]) or _tone(document["findings"]) == "bad"
    is_sure = document["status"] == 0 and _is_mostly_judged(document["totals"])
    is_sure = is_sure and not excused_count(document)
    return Page(
        f"{document['target']} compared with {document['reference']}",
        headline(document),
        document["status"] == 0,
        [f"The run took {document['seconds']} s{mode}.", *remarks(document)],
        tables,
        document["findings"],
        [
            Table("No longer different: remove from the baseline", ["step", "field"], gone),
            Table(
                "Not supported or not judged", ["outcome", "reason", "checks"], unjudged(document)
            ),
        ],
        (document["reference"], document["target"]),
        is_doubtful=not (is_grave or is_sure),
    )


def _areas_table(document: Mapping[str, Any]) -> Table:
    """Count the checks of each area. Green needs most of them judged, and none different."""
    areas = {check["id"]: check["area"] for check in document["checks"]}
    rows = []
    for row in [*document["areas"], {"area": "total", **document["totals"]}]:
        area, is_judged = row["area"], _is_mostly_judged(row)
        findings = [
            one
            for one in document["findings"]
            if area == "total" or any(areas[check_id] == area for check_id in one["steps"])
        ]
        styles = {
            "equal": "good" if is_judged and not (findings or row["different"]) else "",
            "different": _tone(findings),
            "not_supported": "warn",
            "not_judged": "" if is_judged else "warn",
        }
        counts = [(row[key], styles[key] if row[key] else "") for key in COLUMNS]
        share = percent(row["equal"] + row["different"], sum(row[key] for key in COLUMNS))
        judged = share, "number" if is_judged else "warn number"
        rows.append([area, *counts, judged, AREAS.get(area, "")])
    return Table("Checks by area", ["area", *map(str, Outcome), "judged", "covers"], rows)


def _is_mostly_judged(counts: Mapping[str, int]) -> bool:
    return counts["equal"] + counts["different"] > counts["not_supported"] + counts["not_judged"]


def _tone(findings: Sequence[Mapping[str, Any]]) -> str:
    """Return the style for the gravest finding that the baseline does not accept."""
    ranks = {one["severity"] for one in findings if not one["accepted"]}
    return "bad" if ranks.intersection(GRAVE) else "warn" if ranks else ""


def _matrix_tables(document: Mapping[str, Any]) -> list[Table]:
    def cells(row: Mapping[str, Any]) -> list[object]:
        verdict = row["verdict"], VERDICT_STYLES[row["verdict"]]
        return [verdict, row["passed"], row["failed"], row["not_judged"], "\n".join(row["why"])]

    columns = ["verdict", PASSED, FAILED, NOT_JUDGED, "why"]
    items = [[f"{row['item']}. {row['title']}", *cells(row)] for row in document["items"]]
    clients = [[row["client"], *cells(row)] for row in document["clients"]]
    clients.append(["other tests", *cells(document["others"])])
    apis = {
        (row["api"], row["version"]): (
            f"{row['passed']}/{row['passed'] + row['failed']}",
            VERDICT_STYLES[row["verdict"]],
        )
        for row in document["apis"]
    }
    return [
        Table("By item", ["item", *columns], items),
        Table("By stock client", ["client", *columns], clients),
        by_version("By API and version: tests that passed, of all that sent it", apis),
    ]


def _markdown_text(cell: object) -> str:
    """Return a cell's value, escaped so that a broker's text cannot add markup."""
    text = printable_lines(str(cell[0] if isinstance(cell, tuple) else cell))
    return re.sub(r"([\\|<\[`*&])", r"\\\1", text).replace("\n", "<br>")


def _response_lines(response: Tree, marked: Collection[str]) -> Iterator[tuple[str, bool]]:
    """Yield the lines of a normalised response, with words for its placeholders."""
    return _lines(readable_outcome(response), marked, readable_text)


def _lines(
    value: Tree,
    marked: Collection[str] = (),
    reword: Callable[[str], str] = str,
    path: str = "",
    label: str = "",
    depth: int = -1,
) -> Iterator[tuple[str, bool]]:
    """Yield a tree's indented lines, each with whether it is in one of the `marked` paths."""
    is_marked = path in marked
    start = "  " * depth + label
    if not (value and isinstance(value, dict | list)):
        value = reword(value) if isinstance(value, str) else value
        text = json.dumps(value, ensure_ascii=False)
        yield f"{start} {text}" if label else value if isinstance(value, str) else text, is_marked
        return
    if label:
        yield start, is_marked
    for key, one in enumerate(value) if isinstance(value, list) else value.items():
        name = f"[{key}]" if isinstance(key, int) else f"{reword(key)}:"
        # The keys of a shortened list are indexes already.
        below = f"{path}{key}" if re.fullmatch(r"\[\d+\]", str(key)) else path_below(path, key)
        for line, is_below in _lines(one, marked, reword, below, name, depth + 1):
            yield line, is_marked or is_below
