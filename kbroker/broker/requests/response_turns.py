"""The turns of a response that grows with its request or with the node's state."""

from typing import Protocol

from kbroker.turns.driver import Turns
from kbroker.turns.steps import LARGE_ENTRIES


class Queue(Protocol):
    """Decides when a large response may go on, as `server/large_responses.py` does."""

    async def next_turn(self, turns: Turns) -> None: ...


class ResponseTurns(Turns):
    """Pauses as soon as the response is large, and takes all later turns from `queue`."""

    __slots__ = ("_is_admitted", "_queue")

    def __init__(self, queue: Queue | None) -> None:
        super().__init__()
        self._queue = queue
        self._is_admitted = False

    @property
    def is_large(self) -> bool:
        """Whether the response has too many entries to be encoded at once."""
        return self._entries > LARGE_ENTRIES

    def is_over(self) -> bool:
        return (not self._is_admitted and self.is_large) or Turns.is_over(self)

    async def _wait(self) -> None:
        if self.is_large and self._queue is not None:
            await self._queue.next_turn(self)
        else:
            await super()._wait()
        self._is_admitted = self.is_large
