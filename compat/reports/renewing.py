"""Writes a baseline: one entry for each new cause, with patterns where a list would be long."""

import re
from collections import defaultdict
from dataclasses import replace
from itertools import chain
from typing import TYPE_CHECKING

from kbroker.common.text import printable

from .baseline import Accepted, Baseline, keyed_fields, literal
from .findings import findings_of
from .impact import Severity, leaf
from .results import BROKER_FAILS, ORDER, Obstacle

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from .findings import DifferenceGroup
    from .results import Check

LISTED_MAX = 2  # names that one pattern could replace
VERSIONS, PARAMETERS = (r"\bv\d+\b", "v*"), (r"(/test_\w+)\[.*", r"\1[*]")
STEPS, SCENARIOS = (r"^([^/]+/(?!test_)\w+[/:]).*", r"\1*"), (r"^[^/]+(/\w+/).*", r"*\1*")
NUMBERS = r"(?<=[:>] )-?\d+\b", "*"


def renewed(baseline: Baseline | None, checks: Sequence[Check]) -> Baseline:
    """Return the baseline without what no longer differs, and with the run's new differences.

    A first baseline lists the checks that an obstacle kept from a verdict. That list only shrinks.
    """
    known = Baseline(baseline.entries if baseline else ())
    new = (one for one in findings_of(checks, known) if not one.is_accepted)
    held = {c.id for c in checks if c.obstacle not in (None, Obstacle.NEEDS_START)}
    if baseline:
        held = set(baseline.not_judged) - ({check.id for check in checks} - held)
    return Baseline([*known.pruned(checks), *chain(*map(_entries, new))], frozenset(held))


def _entries(finding: DifferenceGroup) -> Iterator[Accepted]:
    cause = printable(finding.cause.title)
    steps, fields = set(), defaultdict(set)
    for one in finding.symptoms:
        api, own = one.difference.api, replace(one.difference, fields=one.fields)
        for (step, text), field in keyed_fields(one.check.id, own):
            if own.place == BROKER_FAILS and own.is_unanswered:
                # Chance decides which check is the first to send that request.
                yield Accepted((text,), ("*",), cause=cause)
                continue
            steps.add(literal(step))
            if field is None:
                fields[literal(text)].add(literal(text))
            else:
                name = leaf(api, field.path.removesuffix(ORDER))
                fields[_anywhere(name, text)].add(text)
    names = _shortened(_chosen(fields), NUMBERS)
    steps = _shortened(_shortened(steps, VERSIONS), PARAMETERS)
    if finding.cause.severity is not Severity.DATA:
        steps = _shortened(steps, STEPS)
    if finding.cause.severity >= Severity.DETAIL and not any(s.codes for s in finding.symptoms):
        steps = _shortened(steps, SCENARIOS)
    yield Accepted(tuple(sorted(names)), tuple(sorted(steps)), cause=cause)


def _anywhere(name: str, text: str) -> str:
    """Return a pattern for a field with the same values in any entry of the response."""
    text = re.sub(rf"^.*\.(?={name}\b)", "*.", text) if name else text
    return re.sub(rf"(?<={name}\.).*(?=: .*\(absent\))", "*", text)


def _shortened(names: set[str], rule: tuple[str, str]) -> set[str]:
    by_pattern = defaultdict(set)
    for name in names:
        by_pattern[re.sub(*rule, name)].add(name)
    return _chosen(by_pattern)


def _chosen(by_pattern: dict[str, set[str]]) -> set[str]:
    parts = ({key} if len(names) > LISTED_MAX else names for key, names in by_pattern.items())
    return set().union(*parts)
