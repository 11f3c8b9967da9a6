"""What an operator knows of the things that it has changed, and how it sends a change."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import trio

from kbroker.wire.errors import ErrorCode
from kbroker.wire.message import Struct
from tests.sim.checks.model import Violation
from tests.sim.clients.common import TryAgain, call

if TYPE_CHECKING:
    from collections.abc import Awaitable, Iterator

    from tests.sim.clients.common import Context
    from tests.sim.simulator.broker import Caller


class Refused(TryAgain):
    """A request has had no effect, and will have none."""


class Fact:
    """A value that only the operator changes. A change without a response may still take effect."""

    def __init__(self, name: str, value: object) -> None:
        self.name = name
        self.acknowledged = value
        self._in_doubt: list[object] = []

    @property
    def is_certain(self) -> bool:
        """Return whether only the acknowledged value would pass a check."""
        return all(each == self.acknowledged for each in self._in_doubt)

    async def change(self, value: object, request: Awaitable[object]) -> None:
        """Wait for a request that sets the value, and raises an error unless it has done so."""
        self._in_doubt.append(value)
        try:
            await request
        except Refused:
            self._in_doubt.pop()
            raise
        self._in_doubt.pop()
        self.acknowledged = value

    def doubt(self, value: object) -> None:
        """Allow an earlier value to come back."""
        self._in_doubt.append(value)

    def contradiction(self, found: object) -> str:
        """Describe a value that the fact cannot have, or return ""."""
        if found == self.acknowledged or found in self._in_doubt:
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
