"""What an operator knows of the things that it has changed, and how it sends a change."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import trio

from kbroker.wire.errors import ErrorCode
from kbroker.wire.message import Struct
from tests.sim.checks.model import Violation
from tests.sim.clients.common import TryAgain, call

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterator

    from tests.sim.checks.model import Model
    from tests.sim.clients.common import Context
    from tests.sim.simulator.broker import Caller


class Refused(TryAgain):
    """The last decision on a request has had no effect, and no further one follows."""


@dataclass(eq=False)
class _Change:
    request: object
    value: object


class Fact:
    """A value that only the operator changes, one request after the other.

    A change without a response counts from when a node decides on it (`checks/decisions.py`), until
    one that was sent after that is acknowledged. `on_decision` is told each value that is decided.
    """

    def __init__(
        self,
        model: Model,
        name: str,
        value: object,
        on_decision: Callable[[Any], object] = lambda value: None,
    ) -> None:
        self.name = name
        self.acknowledged = value
        self._on_decision = on_decision
        self._unanswered: list[_Change] = []
        self._in_doubt: list[_Change] = []
        model.on_decision.append(self._note_decision)

    @property
    def possible(self) -> list[object]:
        """Return the values that would pass a check."""
        return [self.acknowledged, *(each.value for each in self._in_doubt)]

    @property
    def is_certain(self) -> bool:
        """Return whether only the acknowledged value would pass a check."""
        return all(each == self.acknowledged for each in self.possible)

    async def change(self, value: object, request: object, response: Awaitable[object]) -> None:
        """Wait for a request's `response`, which raises an error unless the value is set."""
        change, earlier = _Change(request, value), len(self._in_doubt)
        self._unanswered.append(change)
        try:
            await response
        except Refused:
            # As in Apache Kafka, a broker forwards a request again if it gets no response. The
            # controller may then refuse it just because the first copy has taken effect.
            self._unanswered.remove(change)
            if change in self._in_doubt:
                self._in_doubt.remove(change)
            raise
        self._unanswered.remove(change)
        self._in_doubt = [each for each in self._in_doubt[earlier:] if each is not change]
        self.acknowledged = value

    def _note_decision(self, request: object) -> None:
        for each in self._unanswered:
            if each.request == request:
                self._in_doubt.append(each)
                self._on_decision(each.value)

    def doubt(self, value: object) -> None:
        """Allow an earlier value to come back, until the next change is acknowledged."""
        self._in_doubt.append(_Change(None, value))

    def contradiction(self, found: object) -> str:
        """Describe a value that the fact cannot have, or return ""."""
        if found in self.possible:
            return ""
        return f"{self.name} is {found}, and {self.acknowledged} was acknowledged"

    def check(self, found: object) -> None:
        if what := self.contradiction(found):
            raise Violation(what)


async def demand(node: Caller, request: Any, version: int | None = None) -> Any:
    """Return a response in which no part has an error. Raises one of MAY_PASS."""
    response = await call(node, request, version)
    if codes := [ErrorCode(each) for each in _codes(response) if each]:
        raise TryAgain if any(each.retriable for each in codes) else Refused
    return response


async def demand_of_any(context: Context, request: Any) -> Any:
    """Send a request once, so that no copy of it can undo a later one. Raises one of MAY_PASS."""
    began_s = trio.current_time()
    async with context.any_node() as node:
        response = await demand(node, request)
    if context.cluster.had_empty_controller(began_s):
        raise TryAgain  # a controller on an empty volume may have acknowledged it
    return response


def _codes(part: object) -> Iterator[int]:
    """Yield all error codes within a response."""
    if isinstance(part, list):
        for each in part:
            yield from _codes(each)
    elif isinstance(part, Struct):
        yield getattr(part, "error_code", 0)
        yield from _codes([getattr(part, name) for name in part.__slots__])
