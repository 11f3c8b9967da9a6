"""Describes how the services of a drill pass records to each other, and what each guarantees."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

from kbroker.drills.options.services import UNNAMED

from .compare.outputs import is_of_lines, lines_of

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

    from kbroker.drills.options import Options

    from .compare.outputs import Output


class Connections(NamedTuple):
    """The topics that one service used in the baseline run, and its calls to other services."""

    reads: Collection[str] = ()
    writes: Collection[str] = ()
    callees: Mapping[str, str] = {}  # the services to which it has links, by the links' names
    calls: Mapping[str, int] = {}  # the usual number of calls per record, by link


class Write(NamedTuple):
    time_s: float
    service: str


class Promise(NamedTuple):
    """The guarantees that the user expects of one service: exactly-once, order, or both.

    Each applies to certain outputs ("places"): topics, or the service's `--results` command.
    """

    is_exactly_once: bool = False  # in at least one place
    is_ordered: bool = False  # in at least one place
    may_duplicate_in: Collection[str] = ()  # the places in which its duplicates are not judged
    ordered_in: Collection[str] = ()


@dataclass(frozen=True, slots=True)
class Topology:
    """The topics and proxied calls that connect the services, as observed in the baseline run."""

    services: Mapping[str, Connections] = field(default_factory=lambda: {UNNAMED: Connections()})
    # Who wrote each baseline result, and when.
    writes: Mapping[Output, Write] = field(default_factory=dict)

    @property
    def is_system(self) -> bool:
        return UNNAMED not in self.services

    def writers_of(self, source: str) -> list[str]:
        """Return the services that wrote results to a topic or printed them in the baseline run."""
        if not self.is_system:
            return [UNNAMED]
        if is_of_lines(source):
            return [each for each in self.services if lines_of(each) == source]
        return [name for name, each in self.services.items() if source in each.writes]

    def sources_of(self, service: str, sources: Iterable[str]) -> set[str]:
        """Return the `sources` (topics, --results) with baseline results of the service."""
        return {each for each in {*sources} if service in self.writers_of(each)}

    def callers_of(self, service: str) -> list[str]:
        return [name for name, each in self.services.items() if service in each.callees.values()]

    def upstream_of(self, service: str) -> list[str]:
        """Return the services whose records or calls can reach `service`, the nearest first."""
        found = [service]
        for each in found:
            writers = (w for topic in self.services[each].reads for w in self.writers_of(topic))
            found += [
                e for e in dict.fromkeys([*writers, *self.callers_of(each)]) if e not in found
            ]
        return found[1:]

    def is_between(self, source: str, writer: str) -> bool:
        """Return True if the topic `source` is read by a service other than `writer`."""
        return any(source in each.reads for name, each in self.services.items() if name != writer)

    def is_once(self, options: Options, source: str, writer: str) -> bool:
        """Return True if the service `writer` must be exactly-once in the output `source`."""
        own = next((each.expect for each in options.named_services if each.name == writer), None)
        shared = None if self.is_between(source, writer) else options.expect
        return source in options.exactly_once or (own or shared) == "exactly-once"

    def is_ordered(self, options: Options, source: str, writer: str) -> bool:
        """Return True if the service `writer` must preserve order in the output `source`."""
        own = next((e.is_ordered for e in options.named_services if e.name == writer), None)
        return options.is_ordered and not self.is_between(source, writer) if own is None else own

    def promise_of(self, options: Options, service: str, sources: Collection[str]) -> Promise:
        """Return the guarantees that the options demand of a service's results in `sources`."""
        once = {each for each in sources if self.is_once(options, each, service)}
        ordered = {each for each in sources if self.is_ordered(options, each, service)}
        free = {e for e in sources if e not in once and (once or self.is_between(e, service))}
        return Promise(bool(once), bool(ordered), free, ordered)
