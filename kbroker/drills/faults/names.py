"""Parses scenario names, such as `db.2+down:lasts=48s+sigkill`, and explains misspellings."""

import re
from typing import TYPE_CHECKING, Final

from kbroker.common.text import suggestion

from .definitions import FAULTS
from .moments import CallMoment, Link, Site, parse_moment
from .scenarios import Scenario, why_illegal

if TYPE_CHECKING:
    from collections.abc import Collection

    from .fault import Fault
    from .moments import Callee

# The colon of a size, as in `down:lasts=48s`, ends no service's name.
_SERVICE: Final = re.compile(r"([^:+@]+):(?![^:+]*=)")


def split_service(name: str) -> tuple[str, str]:
    """Split a name such as `payments:commit+sigkill` into the service, or "", and the rest."""
    found = _SERVICE.match(name)
    return (found[1], name[found.end() :]) if found else ("", name)


def why_unknown_service(name: str, services: Collection[str]) -> str | None:
    """Return an error message if a name begins with an unknown service, or else None."""
    service, _ = split_service(name)
    if not service or service in services:
        return None
    if not services:
        return f"{name[:200]!r} names a service, but the options have no [services]."
    return f"Unknown service {service[:200]!r} in {name[:200]!r}.{suggestion(service, services)}"


def parse_scenario(name: str, links: Collection[str]) -> Scenario | None:
    """Parse a name such as `commit+sigkill`, or return None if any part of it is unknown.

    The caller must still check the scenario with `why_illegal`, and its service with
    `why_unknown_service`.
    """
    service, rest = split_service(name)
    first, *words = rest.split("+")
    moment, faults = parse_moment(first, links), tuple(filter(None, map(_parse_fault, words)))
    if moment is None or not words or len(faults) < len(words):
        return None
    return Scenario(moment, faults, service)


def _parse_fault(word: str) -> Fault | None:
    name, *parts = word.split(":")
    if (fault := FAULTS.get(name)) is None:
        return None
    left, values = {each.name: each for each in fault.sizes}, {}
    for key, _, text in (each.partition("=") for each in parts):
        if (size := left.pop(key, None)) is None or (value := size.parse(text)) is None:
            return None
        values[size] = value
    return fault.sized(values)


def why_misspelled(name: str, links: Collection[str]) -> str | None:
    """Return an error message for the first invalid part of a scenario's name.

    Returns None for a single word that is not a fault, since it may be a misspelled drill.
    """
    first, *words = split_service(name)[1].split("+")
    where = f"in {name[:200]!r}"
    if parse_moment(first, links) is None and (fault := _parse_fault(first)):
        return f"The fault {fault.name} needs a moment, as in {_example(fault, links)}."
    if words and parse_moment(first, links) is None:
        return f"Unknown moment {first[:200]!r} {where}.{_hint_at_moment(first, links)}"
    for word in words:
        if (fault := FAULTS.get(kind := word.partition(":")[0])) is None:
            return f"Unknown fault {kind[:200]!r} {where}.{suggestion(kind, FAULTS)}"
        if not _parse_fault(word):
            usual = "".join(f":{e.name}={e.spelled(e.default)}" for e in fault.sizes)
            how = f"Write them as in {fault}{usual}" if usual else f"{fault} has none"
            return f"The sizes in {word[:200]!r} are not valid. {how}."
    return None


def _example(fault: Fault, links: Collection[str]) -> Scenario:
    """Return a legal scenario with only this fault, as an example for an error message."""
    callees: list[Callee] = [*Site, Link(next(iter(links), "db"))]
    scenarios = (Scenario(CallMoment(each, phase=min(fault.phases)), (fault,)) for each in callees)
    return min(scenarios, key=lambda each: bool(why_illegal(each.plain)))


def _hint_at_moment(name: str, links: Collection[str]) -> str:
    name, has_aim, _ = name.partition("@")
    if has_aim and parse_moment(name, links):
        return " The name after @ may have only letters, digits and ._-*"
    as_link = parse_moment(name, name.split("."))
    if as_link is not None and as_link.is_on_link and name[-1].isdigit():
        return f" A call to {str(as_link.callee)[:200]} needs a link of that name."
    return suggestion(name, [*Site, *(f"{each}.1" for each in links)])
