"""Decodes wide requests in turns.

A request is wide if it has more array elements than one turn can decode. The dispatcher imports
this module at the first frame that is large enough for that.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import trio

from kbroker.broker.partitions.turns import Work
from kbroker.wire import codec

from .large_responses import ELEMENT_COST

if TYPE_CHECKING:
    from kbroker.wire.frame import RequestHeader
    from kbroker.wire.limits import Limits
    from kbroker.wire.message import Message

    from .buffers import RequestMemory

WIDE_DECODINGS_MAX = 2  # at a time, since the objects take many times the memory of their frame


class WideRequests:
    """Decodes the large frames of all connections of one broker."""

    def __init__(self, limits: Limits, memory: RequestMemory) -> None:
        self._limits = limits
        self._memory = memory
        self._decodings = trio.CapacityLimiter(WIDE_DECODINGS_MAX)

    def decoding(
        self, kind: type[Message], header: RequestHeader, view: memoryview
    ) -> Work[Message]:
        """Return the work of decoding a frame. Its request is wide unless one turn is enough."""
        version, position = header.api_version, header.body_position
        return Work(
            codec.decode_in_steps(kind, version, view, position, self._limits, ELEMENT_COST)
        )

    def hold(self, view: memoryview) -> memoryview:
        """Copy a frame out of the connection's buffer, and reserve its size until `decode` ends."""
        copy = memoryview(bytearray(view))
        self._memory.hold(len(copy))
        return copy

    async def decode(
        self, kind: type[Message], header: RequestHeader, held: memoryview
    ) -> tuple[Message, float]:
        """Return a held frame's request, and the seconds of its turns. Raises ProtocolError."""
        decoding, decoding_s, is_decoded = self.decoding(kind, header, held), 0.0, False
        try:
            async with self._decodings:
                while not is_decoded:
                    await trio.lowlevel.checkpoint()
                    since_s = trio.current_time()
                    is_decoded = decoding.take_turn()
                    decoding_s += trio.current_time() - since_s
        finally:
            self._memory.give_back(len(held))
        return decoding.result, decoding_s
