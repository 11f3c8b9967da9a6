"""Defines conditions: simulated broker states in which requests of several APIs get errors.

A real broker seldom refuses just one request. A node that has lost a partition refuses writes,
fetches and offset lookups, and its metadata agrees. So a client gets the first error, and then
further errors as it tries to recover.
"""

from dataclasses import dataclass
from enum import Enum, auto
from typing import TYPE_CHECKING, NamedTuple

from kbroker.harness.control.rules import Effect
from kbroker.harness.control.triggers.outage import Outage

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from kbroker.harness.control.chaos.facts import Facts

# The name of an error, or a function that chooses one. None spares the request.
type Error = str | Callable[[Facts], str | None]


class Scope(Enum):
    """Which requests a simulated broker state affects, relative to the first affected request."""

    ALL = auto()
    COORDINATOR = auto()  # of its group, or of its client's transactions
    TOPIC = auto()
    PARTITION = auto()


class Place(NamedTuple):
    """The topic and partition for which requests are refused. None stands for all."""

    topic: str | None = None
    partition: int | None = None

    def has(self, topic: str, partition: int | None) -> bool:
        return self.topic in (None, topic) and self.partition in (None, partition)

    def is_named_by(self, request: Facts) -> bool:
        return self.topic is None or any(self.has(*each) for each in _places_of(request))

    def part_of(self, request: Facts) -> Facts:
        """Return `request` with only this topic's or partition's batches and end-offset lookups."""
        return request._replace(
            batches=tuple(each for each in request.batches if self.has(*each[:2])),
            asks_latest=tuple(each for each in request.asks_latest if self.has(*each)),
        )


@dataclass(frozen=True, slots=True)
class Condition:
    errors: Mapping[str, Error]  # by API
    scope: Scope = Scope.ALL
    # It concerns only the client of the first request, and lasts until that sends this API for the
    # same place or coordinator.
    until: str | None = None
    # No coordinator runs, so no member's session can expire. A new one starts them all anew.
    pauses_sessions: bool = False

    def effect_on(self, request: Facts) -> Effect:
        # Without a response, the client of acks=0 could not react. One that leaves does not care.
        error = None if request.acks == 0 or request.is_leaving else self.errors.get(request.api)
        return Effect(error(request) if callable(error) else error)

    def place_in(self, first: Facts) -> Place | None:
        """Return the topic or partition to refuse if this broker state begins at request `first`.

        Returns None if the request names none that can be refused.
        """
        if self.scope in (Scope.ALL, Scope.COORDINATOR):
            return Place()
        named = first.places if self.scope is Scope.PARTITION else _places_of(first)
        for topic, partition in named:
            place = Place(topic, partition if self.scope is Scope.PARTITION else None)
            # An internal topic is none of the service's.
            if not (topic.startswith("_") or self._spares(place.part_of(first))):
                return place
        return None

    def can_begin_at(self, request: Facts) -> bool:
        """Return True if this simulated broker state can begin at `request`.

        It must either refuse the request or have no error for its API. If it is limited to a topic
        or partition, the request must also name one that can be refused.
        """
        return not self._spares(request) and self.place_in(request) is not None

    def _spares(self, request: Facts) -> bool:
        return request.api in self.errors and self.effect_on(request) == Effect()


class Ongoing:
    """An active `Condition` (a simulated broker state), which decides each request's error."""

    def __init__(self, condition: Condition, first: Facts) -> None:
        place = condition.place_in(first)
        assert place is not None, "it begins only where it can"
        self.place = place
        self._condition, self._client_id = condition, first.client_id
        self._keys = _coordinator_keys(first) if condition.scope is Scope.COORDINATOR else None
        self._outage = Outage(float("inf"))

    def time_out(self) -> None:
        """End this simulated broker state, unless it lasts until the client calls a given API."""
        if self._condition.until is None:
            self._outage.end()

    def effect_on(self, request: Facts, now_s: float) -> Effect:
        condition = self._condition
        if condition.until is not None and request.client_id != self._client_id:
            return Effect()
        is_of_others = self._keys is not None and self._keys.isdisjoint(_coordinator_keys(request))
        if is_of_others or not self.place.is_named_by(request):
            return Effect()
        if request.api == condition.until:
            self._outage.end()
        part = self.place.part_of(request)
        effect = condition.effect_on(part)
        return effect if effect != Effect() and self._outage.refuses(part, now_s) else Effect()


def _places_of(request: Facts) -> Sequence[tuple[str, int | None]]:
    """Return the partitions of a request, or the topics of one that names no partition."""
    return request.places or [(each, None) for each in request.topics]


def _coordinator_keys(request: Facts) -> set[str | None]:
    """Return the group ids whose coordinators a request is for, or else `{None}`.

    None stands for the transaction coordinator.
    """
    is_for_groups = request.groups and request.api != "AddOffsetsToTxn"
    return {*request.groups} if is_for_groups else {None}


def since(version: int, error: str, before: str | None) -> Error:
    """Return a function that picks `error` for requests of `version` or later, else `before`."""
    return lambda request: error if request.version >= version else before
