"""Group the differences of a run by cause, and rank the groups."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from .areas import area_of_api
from .baseline import keyed_fields
from .impact import causes

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from .baseline import Baseline
    from .impact import Cause
    from .results import Check, Difference


@dataclass
class DifferenceGroup:
    """The differences with one cause. The example, in `check`, is the gravest and newest one."""

    cause: Cause
    is_accepted: bool
    check: Check
    example: Difference
    steps: dict[str, list[str]] = field(default_factory=dict)  # by check id
    reasons: set[str] = field(default_factory=set)  # from the baseline

    @property
    def area(self) -> str:
        is_elsewhere = self.example.is_preparation and self.example.api
        return area_of_api(self.example.api) if is_elsewhere else self.check.area

    @property
    def count(self) -> int:
        return sum(map(len, self.steps.values()))


def findings_of(checks: Sequence[Check], baseline: Baseline) -> list[DifferenceGroup]:
    """Return the findings: new before accepted ones, then by severity and by frequency."""
    found: dict[tuple[bool, str], DifferenceGroup] = {}
    for check in checks:
        for whole in check.differences:
            for is_accepted, difference, reasons in _parts(check.id, whole, baseline):
                for cause, example in _by_cause(check.id, difference):
                    new = DifferenceGroup(cause, is_accepted, check, example)
                    finding = found.setdefault((is_accepted, cause.title), new)
                    if _weight(new) < _weight(finding):
                        finding.cause, finding.check, finding.example = cause, check, example
                    finding.steps.setdefault(check.id, []).append(difference.step)
                    finding.reasons |= reasons
    return sorted(
        found.values(), key=lambda f: (f.is_accepted, f.cause.severity, -f.count, f.cause.title)
    )


def _by_cause(check_id: str, difference: Difference) -> Iterator[tuple[Cause, Difference]]:
    """Yield each cause of a difference once, with the difference that lists its fields first."""
    gravest: dict[str, Cause] = {}
    titles = {}  # by path
    for cause, one in sorted(causes(check_id, difference), key=lambda pair: pair[0].severity):
        gravest.setdefault(cause.title, cause)
        titles[one and one.path] = cause.title
    for title, cause in gravest.items():
        own = [one for one in difference.fields if titles.get(one.path) == title]
        others = [one for one in difference.fields if titles.get(one.path) != title]
        yield cause, replace(difference, fields=(*own, *others))


def _weight(finding: DifferenceGroup) -> tuple[int, bool, int]:
    return finding.cause.severity, bool(finding.example.after), -finding.example.version


def _parts(
    check_id: str, difference: Difference, baseline: Baseline
) -> Iterator[tuple[bool, Difference, set[str]]]:
    """Split a difference into its new and its accepted fields, the latter with their reasons."""
    keyed = list(keyed_fields(check_id, difference))
    for is_accepted in (False, True):
        part = [(key, one) for key, one in keyed if (key in baseline.reasons) == is_accepted]
        if part:
            fields = tuple(one for _, one in part if one) or difference.fields
            reasons = {baseline.reasons.get(key, "") for key, _ in part} - {""}
            yield is_accepted, replace(difference, fields=fields), reasons
