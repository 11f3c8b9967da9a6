"""Decodes wide requests in turns.

A request is wide if it has more array elements than one turn can decode. The dispatcher imports
this module at the first frame that is large enough for that.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import trio

from kbroker.broker.partitions.turns import Turns
from kbroker.broker.requests.results import timed
from kbroker.wire import codec

from .large_responses import ELEMENT_COST

if TYPE_CHECKING:
    from kbroker.storage.record.incremental_compression import Steps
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
    ) -> Steps[Message]:
        """Return the work of decoding a frame. Its request is wide unless one turn is enough."""
        version, position = header.api_version, header.body_position
        return codec.decode_in_steps(kind, version, view, position, self._limits, ELEMENT_COST)

    def hold(self, view: memoryview) -> memoryview:
        """Copy a frame out of the connection's buffer, and reserve its size until `decode` ends."""
        copy = memoryview(bytearray(view))
        self._memory.hold(len(copy))
        return copy

    async def decode(
        self, kind: type[Message], header: RequestHeader, held: memoryview
    ) -> tuple[Message, float]:
        """Return a held frame's request, and the seconds of its turns. Raises ProtocolError."""
        times_s: list[float] = []
        try:
            async with self._decodings:
                request = await timed(
                    Turns().finish(self.decoding(kind, header, held)), times_s.append
                )
        finally:
            self._memory.give_back(len(held))
        return request, sum(times_s)
