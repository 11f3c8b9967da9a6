"""Describes how the services of a system pass records to each other, and what each promises."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

from kbroker.drills.options.services import UNNAMED

from .compare.outputs import is_of_lines, lines_of

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

    from kbroker.drills.options import Options

    from .compare.outputs import Output


class Connections(NamedTuple):
    """The topics and links that one service used in the calm run."""

    reads: Collection[str] = ()
    writes: Collection[str] = ()
    callees: Mapping[str, str] = {}  # the services to which it has links, by the links' names
    calls: Mapping[str, int] = {}  # how many it usually makes on each of those links for a record


class Write(NamedTuple):
    time_s: float
    service: str


class Promise(NamedTuple):
    """What one service has promised. A place is a topic, or the lines of a command for results."""

    is_exactly_once: bool = False  # in at least one place
    is_ordered: bool = False  # likewise
    may_repeat_in: Collection[str] = ()  # the places in which its repeats are not judged
    ordered_in: Collection[str] = ()


@dataclass(frozen=True, slots=True)
class Topology:
    services: Mapping[str, Connections] = field(default_factory=lambda: {UNNAMED: Connections()})
    writes: Mapping[Output, Write] = field(default_factory=dict)  # of the first calm round

    @property
    def is_system(self) -> bool:
        return UNNAMED not in self.services

    def writers_of(self, source: str) -> list[str]:
        """Return the services that had results in this place during the calm run."""
        if not self.is_system:
            return [UNNAMED]
        if is_of_lines(source):
            return [each for each in self.services if lines_of(each) == source]
        return [name for name, each in self.services.items() if source in each.writes]

    def sources_of(self, service: str, sources: Iterable[str]) -> set[str]:
        """Return those of the given places in which a service had results during the calm run."""
        return {each for each in {*sources} if service in self.writers_of(each)}

    def callers_of(self, service: str) -> list[str]:
        return [name for name, each in self.services.items() if service in each.callees.values()]

    def upstream_of(self, service: str) -> list[str]:
        """Return the services from which a record can come to this one, the nearest first."""
        found = [service]
        for each in found:
            writers = (w for topic in self.services[each].reads for w in self.writers_of(topic))
            found += [
                e for e in dict.fromkeys([*writers, *self.callers_of(each)]) if e not in found
            ]
        return found[1:]

    def is_between(self, source: str, writer: str) -> bool:
        """Return True if a topic is read by a service other than its writer."""
        return any(source in each.reads for name, each in self.services.items() if name != writer)

    def is_once(self, options: Options, source: str, writer: str) -> bool:
        """Return True if a service's results in this place must not be repeated."""
        own = next((each.expect for each in options.named_services if each.name == writer), None)
        shared = None if self.is_between(source, writer) else options.expect
        return source in options.exactly_once or (own or shared) == "exactly-once"

    def is_ordered(self, options: Options, source: str, writer: str) -> bool:
        """Return True if a service's results in this place must keep their order."""
        own = next((e.is_ordered for e in options.named_services if e.name == writer), None)
        return options.is_ordered and not self.is_between(source, writer) if own is None else own

    def promise_of(self, options: Options, service: str, sources: Collection[str]) -> Promise:
        """Return the promise of a service that has results in these places."""
        once = {each for each in sources if self.is_once(options, each, service)}
        ordered = {each for each in sources if self.is_ordered(options, each, service)}
        free = {e for e in sources if e not in once and (once or self.is_between(e, service))}
        return Promise(bool(once), bool(ordered), free, ordered)
