"""Bounds the memory of large responses, and encodes, frees and sends them in turns.

A response is large if one turn does not build it (`ResponseTurns`). Only one at a time goes on, in
the order of their arrival, since objects take many times the memory of their bytes and all turns
share one CPU anyway. The next begins once fewer than UNSENT_BYTES_MAX wait for their clients.

The dispatcher has one such queue for Metadata, and one for all other APIs. It imports this module
at the first large response or wide request.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.broker.partitions.turns import TURN_COST
from kbroker.broker.requests.services import CloseConnection
from kbroker.wire import codec
from kbroker.wire.freeing import free_in_steps

from .collector import COLLECTOR

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.broker.partitions.turns import ResponseTurns
    from kbroker.wire.message import Blob, Message

ELEMENT_COST: Final = TURN_COST // 2048  # of decoding or encoding one
FREEING_COST: Final = TURN_COST // 8192  # of one struct
SENT_A_TURN_BYTES: Final = 1 << 20
UNSENT_BYTES_MAX: Final = 64 << 20
# While a response waits for memory, a client is disconnected if it has not read a piece of its own
# for STALLED_S, or not all of it in SENDING_S_MAX.
PIECE_BYTES: Final = 64 * 1024
STALLED_S: Final = 2.0
SENDING_S_MAX: Final = 30.0  # the default `request.timeout.ms`, after which a client gives up
# A response gives up its place if it takes no turn for this long, as when it waits for a commit.
IDLE_S: Final = 0.25


@dataclass(slots=True, eq=False)
class _Sending:
    """An encoded response that its client has not read yet."""

    began_s: float
    read_s: float  # when the socket last took a piece
    scope: trio.CancelScope = field(default_factory=trio.CancelScope)

    @property
    def overdue_s(self) -> float:
        return min(self.read_s + STALLED_S, self.began_s + SENDING_S_MAX)


class LargeResponses:
    """Admits large responses in order."""

    def __init__(self) -> None:
        self.unsent_bytes = 0
        self._sending: dict[_Sending, None] = {}
        self._building: ResponseTurns | None = None
        self._turns_taken = 0
        self._queue = trio.StrictFIFOLock()  # held by the response that is next
        self._changed = trio.Event()

    async def next_turn(self, turns: ResponseTurns) -> None:
        """Let other tasks run, and wait until it is this response's turn."""
        await trio.lowlevel.checkpoint()
        if self._building is not turns:
            async with self._queue:
                await self._wait_for_place()
                await self._wait_for_memory()
                self._building = turns
                COLLECTOR.postpone()
        self._turns_taken += 1

    def leave(self, turns: ResponseTurns) -> None:
        """Let the next response begin, if this one has been admitted."""
        if self._building is turns:
            self._building = None
            COLLECTOR.resume()
            self._changed.set()

    async def send(
        self, chunks: list[bytes], send: Callable[[memoryview, bool], Awaitable[None]]
    ) -> None:
        """Call `send(piece, has_more)` for each piece of the chunks, in turns.

        Raises CloseConnection if the client is too slow while other responses need the memory.
        """
        size, now_s = sum(map(len, chunks)), trio.current_time()
        sending = _Sending(now_s, now_s)
        self._sending[sending] = None
        self.unsent_bytes += size
        try:
            with sending.scope:
                left = left_at_turn = size
                for chunk in chunks:
                    for start in range(0, len(chunk), PIECE_BYTES):
                        if left_at_turn - left >= SENT_A_TURN_BYTES:
                            left_at_turn = left
                            await trio.lowlevel.checkpoint()
                        piece = memoryview(chunk)[start : start + PIECE_BYTES]
                        left -= len(piece)
                        await send(piece, left > 0)
                        sending.read_s = trio.current_time()
                return
            raise CloseConnection(
                f"the client has not read a response of {size} bytes in "
                f"{trio.current_time() - now_s:.0f} s, and other responses need its memory"
            )
        finally:
            del self._sending[sending]
            self.unsent_bytes -= size
            self._changed.set()

    async def _wait_for_place(self) -> None:
        while self._building is not None:
            taken, deadline_s = self._turns_taken, trio.current_time() + IDLE_S
            while self._building is not None and trio.current_time() < deadline_s:
                await self._wait_for_change(deadline_s)
            if self._building is not None and self._turns_taken == taken:
                self.leave(self._building)

    async def _wait_for_memory(self) -> None:
        while self.unsent_bytes >= UNSENT_BYTES_MAX:
            slowest = min(self._sending, key=lambda each: each.overdue_s)
            deadline_s = slowest.overdue_s
            if deadline_s <= trio.current_time():
                slowest.scope.cancel()
                deadline_s = math.inf
            await self._wait_for_change(deadline_s)

    async def _wait_for_change(self, deadline_s: float) -> None:
        self._changed = trio.Event()
        with trio.move_on_at(deadline_s):
            await self._changed.wait()


async def encode_in_turns(
    response: Message, version: int, turns: ResponseTurns
) -> list[bytes | Blob]:
    """Return the chunks of a large response, or of the response to a wide request."""
    return await turns.finish(codec.encode_in_steps(response, version, ELEMENT_COST))


async def free_in_turns(messages: list[Any], turns: ResponseTurns) -> None:
    """Empty a list that has the last references to its messages."""
    await turns.finish(free_in_steps(messages, FREEING_COST))
