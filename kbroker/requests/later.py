"""A response that comes later, without a task that waits for it."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import TYPE_CHECKING, Generic, TypeVar

import trio

if TYPE_CHECKING:
    from collections.abc import Callable, Generator

ResponseT = TypeVar("ResponseT")


class Later(ABC, Generic[ResponseT]):
    """A handler's result whose response other tasks will complete.

    The receiver calls `begin`, and then either `response` or `leave`. It can also be awaited.
    """

    __slots__ = ("timeout_s",)

    def __init__(self, timeout_s: float) -> None:
        """Create a result whose response must be collected within `timeout_s`."""
        self.timeout_s = timeout_s

    @abstractmethod
    def begin(self, tell: Callable[[], None]) -> None:
        """Start waiting. `tell` is called once, possibly immediately, when the wait is over."""

    @abstractmethod
    def response(self) -> ResponseT:
        """Return the response in its current state."""

    @abstractmethod
    def leave(self) -> None:
        """Abandon the response."""

    def __await__(self) -> Generator[object, object, ResponseT]:
        return self._wait().__await__()

    async def _wait(self) -> ResponseT:
        is_over = trio.Event()
        self.begin(is_over.set)
        try:
            with trio.move_on_after(self.timeout_s):
                await is_over.wait()
        except BaseException:
            self.leave()
            raise
        return self.response()
