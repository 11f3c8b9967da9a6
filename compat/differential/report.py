"""A report for a terminal, for programs (JSON) and as a page (HTML).

The JSON, whose shape stays (a change of it is another `format`):

    format          1
    left, right     who was compared: an address, or what a recording says of itself
    seed, seconds   of the names of topics and groups; of the whole run
    steps           how many were compared
    unexplained     how many fields differ and should not
    explained       how many fields differ by choice
    scenarios       steps compared, by scenario
    apis            [{api, version, steps, unexplained, explained}] of all that was asked
    versions        {api: [first, last]} that both serve
    only_left, only_right   APIs that only one serves
    lacking         steps that a recording does not have: record it again
    left_out        steps of a recording at versions that the right does not serve
    partings        [{scenario, step, api, version, left: {request, answer}, right: {...},
                    fields: [{path, left, right, choice, reason}]}], the unexplained first;
                    answers are normalised; choice and reason are null where nothing explains it
    normalisations  [{what, reason}]
"""

from __future__ import annotations

import json
import re
from collections import Counter
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from kbroker.compat.reports import results
from kbroker.compat.reports.areas import area_of_api
from kbroker.compat.reports.baseline import Baseline, keyed_fields
from kbroker.compat.reports.document import described
from kbroker.compat.reports.findings import findings_of
from kbroker.compat.reports.page import Page, Table, by_version

from .choices import REASONS
from .normal import normalisations

if TYPE_CHECKING:
    from kbroker.compat.compare import Difference

    from .run import Parting, Report

FORMAT = 1
VALUE_SHOWN_MAX = 400
STEPS_SHOWN_MAX = 6
INDEX = re.compile(r"\[\d+\]")


@dataclass
class Cell:
    """The counts of steps and differences for one API version."""

    steps: int = 0
    unexplained: int = 0
    explained: int = 0

    @property
    def style(self) -> str:
        return "bad" if self.unexplained else "warn" if self.explained else "good"


def as_text(report: Report) -> str:
    """Format the grouped differences, the steps that were not compared, and the totals."""
    lines = []
    alike: dict[tuple[str, ...], list[Difference]] = {}
    for one in report.differences:
        path = INDEX.sub("[n]", one.path)
        what = one.scenario, one.api, path, _short(one.left), _short(one.right)
        alike.setdefault(what, []).append(one)
    requests = {(p.scenario, p.step, p.api, p.version): p.requests[1] for p in report.partings}
    for (scenario, api, path, left, right), found in alike.items():
        steps = ", ".join(one.step for one in found[:STEPS_SHOWN_MAX])
        if len(found) > STEPS_SHOWN_MAX:
            steps += f" and {len(found) - STEPS_SHOWN_MAX} more"
        first = found[0]
        request = requests[first.scenario, first.step, first.api, first.version]
        lines.append(f"{scenario}: {steps}")
        lines.append(f"    {api} {path or '(whole answer)'}")
        lines.append(f"        {report.left}  {left}")
        lines.append(f"        {report.right}  {right}")
        lines.append(f"        request: {_short(request)}")
    lines += _not_compared(report)
    chosen = Counter(choice.name for choice, _ in report.chosen)
    for name, count in sorted(chosen.items()):
        lines.append(f"meant (docs/differences.md): {name}: {count} fields")
    return "\n".join([*lines, _totals(report)]) + "\n"


def _not_compared(report: Report) -> list[str]:
    lines = []
    if report.only_left:
        lines.append(f"only {report.left} serves: {', '.join(report.only_left)}")
    if report.only_right:
        lines.append(f"only {report.right} serves: {', '.join(report.only_right)}")
    if report.left_out:
        lines.append(
            f"not compared: {len(report.left_out)} steps of the recording, at versions that "
            f"{report.right} does not serve"
        )
    if report.lacking:
        lines.append(f"{len(report.lacking)} steps are not in the recording, record it again:")
        lines += [f"    {step}" for step in report.lacking[: 2 * STEPS_SHOWN_MAX]]
    return lines


def _totals(report: Report) -> str:
    return (
        f"{len(report.scenarios)} scenarios, {report.steps} steps, "
        f"{len(report.differences)} differences, {report.seconds:.1f} s"
    )


def _short(value: object) -> str:
    text = repr(value)
    return text if len(text) <= VALUE_SHOWN_MAX else text[:VALUE_SHOWN_MAX] + "..."


def as_json(report: Report) -> str:
    """Format the report as the JSON that this module's docstring describes."""
    document = {
        "format": FORMAT,
        "left": report.left,
        "right": report.right,
        "seed": report.seed,
        "seconds": round(report.seconds, 1),
        "steps": report.steps,
        "unexplained": len(report.differences),
        "explained": len(report.chosen),
        "scenarios": report.scenarios,
        "apis": [
            {
                "api": api,
                "version": version,
                "steps": cell.steps,
                "unexplained": cell.unexplained,
                "explained": cell.explained,
            }
            for (api, version), cell in sorted(cells(report).items())
        ],
        "versions": report.versions,
        "only_left": report.only_left,
        "only_right": report.only_right,
        "lacking": report.lacking,
        "left_out": report.left_out,
        "partings": [_parting(one) for one in _in_order(report)],
        "normalisations": [{"what": what, "reason": reason} for what, reason in normalisations()],
    }
    return json.dumps(document, indent=1) + "\n"


def _parting(parting: Parting) -> dict[str, Any]:
    left, right = (
        {"request": request, "answer": answer}
        for request, answer in zip(parting.requests, parting.answers, strict=True)
    )
    fields = [
        {
            "path": one.path,
            "left": one.left,
            "right": one.right,
            "choice": choice and choice.name,
            "reason": choice and REASONS[choice.name],
        }
        for one, choice in parting.fields
    ]
    return {
        "scenario": parting.scenario,
        "step": parting.step,
        "api": parting.api,
        "version": parting.version,
        "left": left,
        "right": right,
        "fields": fields,
    }


def _in_order(report: Report) -> list[Parting]:
    """Return the differing steps, the unexplained ones first."""
    return sorted(report.partings, key=lambda parting: parting.explained)


def cells(report: Report) -> dict[tuple[str, int], Cell]:
    """Return the counts by API and version. Raw frames and notes count as version 0."""
    found = {key: Cell(steps) for key, steps in report.asked.items()}
    for parting in report.partings:
        cell = found.setdefault((parting.api, parting.version), Cell())
        unexplained = sum(choice is None for _, choice in parting.fields)
        cell.unexplained += unexplained
        cell.explained += len(parting.fields) - unexplained
    return found


def as_html(report: Report) -> str:
    """Format the report as a self-contained HTML page. Intended differences show as accepted."""
    checks, intended = [], {}
    for one in report.partings:
        difference = results.Difference(
            step=one.step,
            api=one.api,
            version=one.version,
            request=one.requests[1],
            expected=one.answers[0],
            actual=one.answers[1],
            fields=tuple(results.Field(d.path, d.left, d.right) for d, _ in one.fields),
            marks=one.marks,
        )
        check_id = f"{one.scenario}/{one.api}/v{one.version}"
        checks.append(results.Check(check_id, area_of_api(one.api), differences=[difference]))
        keyed = list(zip(keyed_fields(check_id, difference), one.fields, strict=True))
        unexplained = {key for (key, _), (_, choice) in keyed if choice is None}
        for (key, _), (_, choice) in keyed:
            if choice and key not in unexplained:
                intended[key] = REASONS[choice.name]
    steps = {key: (cell.steps, cell.style) for key, cell in cells(report).items()}
    failed = Counter(d.scenario for d in report.differences)
    scenarios = [
        [name, count, (failed[name], "bad" if failed[name] else "good")]
        for name, count in report.scenarios.items()
    ]
    return Page(
        f"{report.right} compared with {report.left}",
        f"{_totals(report)}; {len(report.chosen)} more fields differ by choice.",
        not (report.differences or report.lacking),
        _not_compared(report),
        findings=described(findings_of(checks, Baseline.exactly(intended)), (), {}),
        appendix=[
            by_version("Steps by API and version", steps),
            Table("Scenarios", ["scenario", "steps", "fields not explained"], scenarios),
            Table("Not in the recording", ["step"], [[step] for step in report.lacking]),
            Table("What is not compared, and why", ["what", "reason"], normalisations()),
        ],
        sides=(report.left, report.right),
    ).html()
