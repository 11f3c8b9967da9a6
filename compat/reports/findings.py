"""Group the differences of a run by cause, and rank the groups."""

from collections import Counter
from dataclasses import replace
from typing import TYPE_CHECKING

from .areas import area_of_api
from .baseline import keyed_fields
from .grouping import Symptom, grouped
from .impact import Severity, causes
from .results import BROKER_FAILS
from .stock_clients import clients_of_test, oddity, senders

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from .baseline import Baseline
    from .impact import Cause
    from .results import Check, Difference


class DifferenceGroup:
    """The symptoms of one cause. The first is the example, which shows it most directly.

    It is also the worst, so it gives the cause its rank and its explanation.
    """

    def __init__(self, symptoms: Sequence[Symptom], *, is_accepted: bool) -> None:
        seen = Counter((one.cause.severity, one.cause.term) for one in symptoms if one.field)
        self.symptoms = sorted(symptoms, key=lambda one: _weight(one, seen))
        self.is_accepted = is_accepted
        first = self.symptoms[0]
        self.check, self.example = first.check, first.difference
        self.cause = first.cause
        titles = {one.cause.title for one in symptoms if not one.difference.failure}
        if first.heading and (len(titles) > 1 or not first.cause.habit):
            self.cause = replace(self.cause, title=first.heading)
        self.reasons = set().union(*(one.reasons for one in symptoms))  # from the baseline
        self.steps: dict[str, list[str]] = {}  # by check id
        for one in {one.number: one for one in symptoms}.values():
            self.steps.setdefault(one.check.id, []).append(one.difference.step)

    @property
    def area(self) -> str:
        is_elsewhere = self.example.is_preparation and self.example.api
        return area_of_api(self.example.api) if is_elsewhere else self.check.area

    @property
    def count(self) -> int:
        return sum(map(len, self.steps.values()))

    def clients(self, served: Mapping[int, range]) -> tuple[list[str], list[str]]:
        """Return the clients that are known to fail, and those that send such a request."""
        grave = [one for one in self.symptoms if one.cause.severity < Severity.DETAIL]
        failing = {c for one in grave for c in one.cause.clients or clients_of_test(one.check.id)}
        sent = [one for one in grave if not (one.odd or one.is_secondary or one.cause.clients)]
        requests = {(one.difference.api, one.difference.version) for one in sent}
        return sorted(failing), senders(requests, served)


def findings_of(checks: Sequence[Check], baseline: Baseline) -> list[DifferenceGroup]:
    """Return the findings: new before accepted ones, crashes first, then by rank and count."""
    symptoms: dict[bool, list[Symptom]] = {False: [], True: []}
    differences = ((check, one) for check in checks for one in check.differences)
    for number, (check, whole) in enumerate(differences):
        odd = oddity(check.id, whole)
        for is_accepted, difference, reasons in _parts(check.id, whole, baseline):
            for cause, example, own in _by_cause(check.id, difference):
                fields = example.fields[:own]
                new = Symptom(cause, check, example, number, fields, odd, reasons)
                symptoms[is_accepted].append(new)
    found = [
        DifferenceGroup(group, is_accepted=is_accepted)
        for is_accepted, some in symptoms.items()
        for group in grouped(some)
    ]
    titles = Counter((one.is_accepted, one.cause.title) for one in found)
    for one in found:
        if titles[one.is_accepted, one.cause.title] > 1:
            first = one.symptoms[0]
            which = first.rule or first.odd or first.scenario
            one.cause = replace(one.cause, title=f"{one.cause.title} ({which})")
    found.sort(key=lambda one: (one.cause.severity, -one.count, one.cause.title))
    return sorted(found, key=lambda one: (one.is_accepted, one.example.place != BROKER_FAILS))


def _by_cause(check_id: str, difference: Difference) -> Iterator[tuple[Cause, Difference, int]]:
    """Yield each cause once, with the difference that lists its fields first, and their number."""
    gravest: dict[str, Cause] = {}
    titles = {}  # by path
    for cause, one in sorted(causes(check_id, difference), key=lambda pair: pair[0].severity):
        gravest.setdefault(cause.title, cause)
        titles[one and one.path] = cause.title
    unnamed = [one for one in difference.fields if one.path not in titles]  # beside an error
    for title, cause in gravest.items():
        own = [one for one in difference.fields if titles.get(one.path) == title] + unnamed
        others = [one for one in difference.fields if titles.get(one.path, title) != title]
        yield cause, replace(difference, fields=(*own, *others)), len(own)


def _weight(one: Symptom, seen: Counter[tuple[Severity, str]]) -> tuple[int, ...]:
    """Prefer a grave symptom, then a step to a test, then the field that differs most often."""
    difference = one.difference
    return (
        *(one.cause.severity, one.is_secondary, bool(difference.failure), bool(one.odd)),
        not one.cause.term.startswith(difference.api),  # it shows in another API's response
        *(bool(difference.after), -seen[one.cause.severity, one.cause.term]),
        *(-difference.version, len(difference.before)),
    )


def _parts(
    check_id: str, difference: Difference, baseline: Baseline
) -> Iterator[tuple[bool, Difference, set[str]]]:
    """Split a difference into its new and its accepted fields, the latter with their reasons."""
    keys = keyed_fields(check_id, difference)
    keyed = [(baseline.accepting(*key, check_id), one) for key, one in keys]
    for is_accepted in (False, True):
        part = [(entries, one) for entries, one in keyed if bool(entries) == is_accepted]
        if part:
            fields = tuple(one for _, one in part if one) or difference.fields
            reasons = {entry.reason for entries, _ in part for entry in entries} - {""}
            yield is_accepted, replace(difference, fields=fields), reasons
