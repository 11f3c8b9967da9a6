"""States of the brokers in which they refuse requests of several APIs. It does no I/O.

A real broker seldom refuses one request alone. A node that has lost a partition refuses the writes,
the fetches and the searches for offsets, and its metadata agrees with that. So a client meets the
error, and then the errors of whatever it does about it.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto
from typing import TYPE_CHECKING, NamedTuple, TypeAlias

from kbroker.harness.control.rules import Effect

from .outage import Outage

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kbroker.harness.control.chaos.facts import Facts

# The name of an error, or a function that chooses one. None spares the request.
Error: TypeAlias = "str | Callable[[Facts], str | None]"


class Scope(Enum):
    """What a condition concerns, of the request at which it begins."""

    ALL = auto()
    TOPIC = auto()
    PARTITION = auto()


class Place(NamedTuple):
    """The parts of requests that are refused. None stands for all."""

    topic: str | None = None
    partition: int | None = None


@dataclass(frozen=True, slots=True)
class Condition:
    errors: Mapping[str, Error]  # by API
    scope: Scope = Scope.ALL
    # It concerns only the client of the first request, and lasts until that sends this API.
    until: str | None = None

    def effect_on(self, request: Facts) -> Effect:
        # Without a response, the client of acks=0 could not react. One that leaves does not care.
        error = None if request.acks == 0 or request.is_leaving else self.errors.get(request.api)
        return Effect(error(request) if callable(error) else error)

    def place_in(self, first: Facts) -> Place | None:
        """Return None if a request names nothing that the condition could concern."""
        if self.scope is Scope.ALL:
            return Place()
        for topic, partition in first.places:
            if not topic.startswith("_"):  # an internal topic is none of the service's
                return Place(topic, partition if self.scope is Scope.PARTITION else None)
        return None

    def can_begin_at(self, request: Facts) -> bool:
        """Return True for a request that it refuses, or whose API only marks the moment."""
        is_spared = request.api in self.errors and self.effect_on(request) == Effect()
        return not is_spared and self.place_in(request) is not None


class Ongoing:
    """A condition that has begun."""

    def __init__(self, condition: Condition, first: Facts) -> None:
        place = condition.place_in(first)
        assert place is not None, "it begins only where it can"
        self.place = place
        self._condition, self._client_id = condition, first.client_id
        self._outage = Outage(float("inf"))

    def time_out(self) -> None:
        """End the condition, unless only the client can do that."""
        if self._condition.until is None:
            self._outage.until_s = float("-inf")

    def effect_on(self, request: Facts, now_s: float) -> Effect:
        condition, (topic, partition) = self._condition, self.place
        if condition.until is not None and request.client_id != self._client_id:
            return Effect()
        if request.api == condition.until:
            self._outage.until_s = float("-inf")
        is_elsewhere = topic is not None and not any(
            each[0] == topic and partition in (None, each[1]) for each in request.places
        )
        if is_elsewhere or (effect := condition.effect_on(request)) == Effect():
            return Effect()
        # The batches for other partitions are stored, so none of them can be overtaken.
        batches = tuple(each for each in request.batches if partition in (None, each[1]))
        return (
            effect if self._outage.refuses(request._replace(batches=batches), now_s) else Effect()
        )


def since(version: int, error: str, before: str | None) -> Error:
    """Return an error that only newer versions of a request can get, and older ones `before`."""
    return lambda request: error if request.version >= version else before
