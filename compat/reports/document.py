"""The report as JSON data, from which every other form is made. compat/README.md describes it."""

import json
import math
import shlex
from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Any

from kbroker.common.text import count_text, cut
from kbroker.compat.compare import path_below

from .areas import AREAS
from .baseline import NOT_JUDGED, Baseline
from .findings import findings_of
from .impact import topic_errors
from .matrix import matrix_of
from .results import BROKER_FAILS, WHOLE_RUN, Outcome
from .stock_clients import APIS

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from kbroker.compat.tree import Tree

    from .findings import DifferenceGroup
    from .grouping import Symptom
    from .results import Check, Field, Run

FORMAT = 1
EXAMPLES_MAX = 500  # findings after these have none
CASES_MAX = 30  # of a symptom
FIELDS_MAX = 20  # of an example
ENTRIES_MAX = 12  # of a list in an example, besides those that differ
VALUES_MAX = 400  # of a request or response
CHARACTERS_MAX = 300  # of a value
TEXT_CHARACTERS_MAX = 3000  # of a failure or reason
NOTES_MAX = 5
UNKNOWN = "The baseline accepts this in checks that it lists as not_judged: {} ({})."


def document_of(run: Run, baseline: Baseline | None) -> dict[str, Any]:
    findings = findings_of(run.checks, baseline or Baseline())
    totals = _counts(run.checks)
    ended = run.ended
    if not (ended or findings or totals["equal"]):
        ended = "none of the selected checks could be judged"
    is_new = any(not finding.is_accepted for finding in findings)
    areas = {area: [check for check in run.checks if check.area == area] for area in AREAS}
    gone = baseline.gone(run.checks) if baseline else []
    unknown = [one.cause for one in findings if NOT_JUDGED in one.reasons][:NOTES_MAX]
    return {
        "format": FORMAT,
        "target": run.target,
        "reference": run.reference,
        "disposable": run.disposable,
        "seconds": round(run.seconds, 1),
        "status": 2 if ended else int(is_new),
        "ended": ended and cut(ended, TEXT_CHARACTERS_MAX),
        "left_behind": run.left_behind,
        "notes": [*run.notes, *(UNKNOWN.format(one.title, one.severity.label) for one in unknown)],
        "totals": totals,
        "areas": [{"area": area, **_counts(checks)} for area, checks in areas.items() if checks],
        "findings": described(findings, run.command, run.served),
        "no_longer_different": [{"step": step, "field": name} for step, name in gone],
        "checks": [
            {
                "id": check.id,
                "area": check.area,
                "outcome": check.outcome.value,
                "reason": cut(check.reason, CHARACTERS_MAX),
                "excused": check.is_excused,
                "steps": check.steps,
                "steps_not_compared": len(check.not_compared),
            }
            for check in run.checks
        ],
        **(matrix_of(run) if run.has_matrix else {}),
    }


def described(
    findings: Sequence[DifferenceGroup], command: Sequence[str], served: Mapping[int, range]
) -> list[dict[str, Any]]:
    """Return findings as JSON data. With an empty `command`, none says how to repeat it."""
    return [
        {
            "title": cut(finding.cause.title, CHARACTERS_MAX),
            "severity": finding.cause.severity.label,
            "area": finding.area,
            "why": " ".join(finding.cause.why.split()),
            **dict(zip(("failing_clients", "sent_by"), finding.clients(served), strict=True)),
            "symptoms": list(_symptoms(finding)),
            "is_crash": finding.example.place == BROKER_FAILS,
            "accepted": finding.is_accepted,
            "reasons": sorted(finding.reasons),
            "count": finding.count,
            "steps": finding.steps,
            "repeat": _repeating(command, finding.check.id) if command else None,
            "example": _example(finding.symptoms[0]) if i < EXAMPLES_MAX else None,
        }
        for i, finding in enumerate(findings)
    ]


def _repeating(command: Sequence[str], check_id: str) -> str:
    return shlex.join(command if check_id == WHOLE_RUN else [*command, "--check", check_id])


def _symptoms(finding: DifferenceGroup) -> Iterator[dict[str, Any]]:
    """Yield each way in which a cause shows, with its versions and some of its cases."""
    by_title = defaultdict(list)
    for one in finding.symptoms:
        by_title[one.cause.title].append(one)
    for title, alike in by_title.items():
        cases: dict[object, Symptom] = {}
        for one in alike:
            cases.setdefault(one.place, one)
        steps = [one.difference for one in alike if one.field and one.difference.api in APIS]
        yield {
            "title": cut(title, CHARACTERS_MAX),
            "is_consequence": alike[0].is_secondary,
            "versions": sorted({one.version for one in steps}),
            "cases": [_case(one) for one in list(cases.values())[:CASES_MAX]],
        }


def _case(one: Symptom) -> str:
    if one.field is None:
        return cut(f"{one.check.id}: {one.difference.failure.splitlines()[0]}", CHARACTERS_MAX)
    field, *_ = *_topic_errors(one), one.field
    expected, actual = (
        count_text(len(value), "item") if isinstance(value, list) else cut(json.dumps(value), 80)
        for value in (field.expected, field.actual)
    )
    said = f" ({cut(one.message, 160)})" if one.message else ""
    where = f"{one.scenario}, “{one.difference.step}”: {cut(field.path, 100)}"
    return f"{where} should be {expected}{said}, and is {actual}"


def _topic_errors(one: Symptom) -> list[Field]:
    """Return the error codes that explain a symptom's field, those of its cause first."""
    found = topic_errors(one.difference, one.field) if one.field else []
    return sorted(found, key=lambda field: (field.expected, field.actual) != one.codes)


def _counts(checks: Sequence[Check]) -> dict[str, int]:
    counts = Counter(check.outcome for check in checks)
    return {outcome.name.lower(): counts[outcome] for outcome in Outcome}


def _example(symptom: Symptom) -> dict[str, Any]:
    difference = symptom.difference
    fields = difference.fields[:FIELDS_MAX]
    paths = [one.path for one in fields]
    limit = TEXT_CHARACTERS_MAX if difference.failure else CHARACTERS_MAX
    return {
        "check": symptom.check.id,
        "step": difference.step,
        "api": difference.api or None,
        "version": difference.version if difference.api else None,
        "failure": cut(difference.failure, TEXT_CHARACTERS_MAX) or None,
        "output": list(difference.output),
        "preparation": [
            {"api": one.api, "version": one.version}
            | {"request": _shortened(one.request), "response": _shortened(one.response)}
            for one in difference.before
        ],
        "request": _shortened(difference.request),
        "expected": _shortened(difference.expected, paths),
        "actual": _shortened(difference.actual, paths),
        "fields": [_field(one, limit) for one in fields],
        "topic_errors": [_field(one, limit) for one in _topic_errors(symptom)[:FIELDS_MAX]],
        "more_fields": len(difference.fields) - len(fields),
    }


def _field(field: Field, characters_max: int) -> dict[str, Tree]:
    return {
        "path": cut(field.path, CHARACTERS_MAX),
        "expected": _shortened(field.expected, characters_max=characters_max),
        "actual": _shortened(field.actual, characters_max=characters_max),
    }


def _shortened(
    tree: Tree, paths: Collection[str] = (), characters_max: int = CHARACTERS_MAX
) -> Tree:
    """Return a bounded copy of a tree, which still leads to each of the paths."""
    values = 0

    def copy(value: Tree, path: str) -> Tree:
        nonlocal values
        values += 1
        if isinstance(value, str):
            return cut(value, characters_max)
        if isinstance(value, float) and not math.isfinite(value):
            return str(value)  # JSON has no such numbers
        if not isinstance(value, dict | list):
            return value
        is_list = isinstance(value, list)
        is_long = len(value) > (ENTRIES_MAX if is_list else 2 * ENTRIES_MAX)
        kept: dict[str, Tree] = {}
        entries = enumerate(value) if isinstance(value, list) else value.items()
        for number, (key, one) in enumerate(entries):
            below = path_below(path, key)
            fits = values < VALUES_MAX and not (is_long and number >= 3)
            if fits or any(p == below or p.startswith((f"{below}.", f"{below}[")) for p in paths):
                name = f"[{key}]" if isinstance(key, int) else cut(key, CHARACTERS_MAX)
                kept[name] = copy(one, below)
        if len(kept) == len(value):
            return list(kept.values()) if is_list else kept
        # A shortened list becomes an object, so that its entries keep their indexes.
        return kept | {"...": f"{len(value) - len(kept)} more"}

    return copy(tree, "")
