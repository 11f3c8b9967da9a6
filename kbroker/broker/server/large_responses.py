"""Bounds the memory of large responses, while they are built and until they are sent.

A response is large if it has over LARGE_ENTRIES entries. Only one of each API goes on at
a time, in the order of their arrival, since objects take many times the memory of their bytes and
all turns share one CPU anyway. As in Kafka, none waits for another client to read.
"""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.requests.services import CloseConnection
from kbroker.system.tuning import PROCESS
from kbroker.turns.driver import Turns

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable


PIECE_BYTES: Final = 64 * 1024
# Apache Kafka's default heap. It has no such limit, and runs out of memory before this one.
UNSENT_BYTES_MAX: Final = 1 << 30
# A response gives up its place if it takes no turn for this long, as when it waits for a commit.
IDLE_S: Final = 0.25


class LargeResponses:
    """Admits the large responses of one API in order."""

    def __init__(self) -> None:
        self._building: Turns | None = None
        self._turns_taken = 0
        self._queue = trio.StrictFIFOLock()  # held by the response that is next
        self._left: trio.Event | None = None  # for the response that is next

    async def next_turn(self, turns: Turns) -> None:
        """Let other tasks run, and wait until it is this response's turn."""
        await trio.lowlevel.checkpoint()
        if self._building is not turns:
            async with self._queue:
                await self._wait_for_place()
                self._building = turns
                PROCESS.postpone_collections()
        self._turns_taken += 1

    def leave(self, turns: Turns) -> None:
        """Let the next response begin, if this one has been admitted."""
        if self._building is turns:
            self._building = None
            PROCESS.resume_collections()
            if self._left is not None:
                self._left.set()

    async def _wait_for_place(self) -> None:
        while self._building is not None:
            taken, self._left = self._turns_taken, trio.Event()
            with trio.move_on_after(IDLE_S):
                await self._left.wait()
            if self._building is not None and self._turns_taken == taken:
                self.leave(self._building)


class UnsentResponses:
    """The encoded large responses that their clients have not read yet."""

    def __init__(self) -> None:
        self.size_bytes = 0
        # The size of each. The one whose client has not read for the longest time is first.
        self._sizes: dict[trio.CancelScope, int] = {}

    async def send(
        self, chunks: list[bytes], send: Callable[[memoryview, bool], Awaitable[None]]
    ) -> None:
        """Call `send(piece, has_more)` for each piece of the chunks, in turns.

        Raises CloseConnection if later responses need the memory.
        """
        size = sum(map(len, chunks))
        self._make_space(size)
        scope = trio.CancelScope()
        self._sizes[scope] = size
        self.size_bytes += size
        try:
            with scope:
                left, turns = size, Turns(ordinary=0)
                for chunk in chunks:
                    for start in range(0, len(chunk), PIECE_BYTES):
                        await turns.step()
                        piece = memoryview(chunk)[start : start + PIECE_BYTES]
                        left -= len(piece)
                        await send(piece, left > 0)
                        if scope in self._sizes:
                            self._sizes[scope] = self._sizes.pop(scope)
                return
            raise CloseConnection(
                f"the client has not read its response of {size} bytes, and the responses that "
                f"wait for clients exceed {UNSENT_BYTES_MAX} bytes"
            )
        finally:
            self.size_bytes -= self._sizes.pop(scope, 0)

    def _make_space(self, size: int) -> None:
        while self._sizes and self.size_bytes + size > UNSENT_BYTES_MAX:
            stalled = next(iter(self._sizes))
            self.size_bytes -= self._sizes.pop(stalled)
            stalled.cancel()
