"""Decodes requests: at once, or in turns if they are wide.

A request is wide if it has a long frame and at least WIDE_ELEMENTS array elements.
"""

from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.requests.services import CloseConnection
from kbroker.turns.driver import Turns
from kbroker.wire import codec
from kbroker.wire.errors import ProtocolError

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    import trio

    from kbroker.broker.requests.api import Api
    from kbroker.broker.requests.memory import RequestMemory
    from kbroker.broker.requests.services import RequestContext
    from kbroker.turns.steps import Steps
    from kbroker.wire.limits import Limits
    from kbroker.wire.message import Message

    Decoded = Message | Coroutine[Any, Any, Message]
    Decode = Callable[[memoryview, int, RequestContext], Decoded]

# A frame of this size has at most some 30,000 array elements, so they need not be counted.
DECODED_AT_ONCE_BYTES_MAX: Final = 128 * 1024
WIDE_ELEMENTS: Final = 2048
# At a time, since the objects take many times the memory of their frame.
WIDE_DECODINGS_MAX: Final = 2


class RequestDecoder:
    """Decodes the requests of one version of an API."""

    def __init__(
        self,
        api: Api,
        version: int,
        limits: Limits,
        memory: RequestMemory,
        wide_decodings: trio.CapacityLimiter,
    ) -> None:
        # Kafka reads no further than the request's end, and librdkafka 2.x sends more (Metadata).
        self._decode_at_once = codec.decoder(api.request, version, exact=False, limits=limits)
        self._api = api
        self._version = version
        self._limits = limits
        self._memory = memory
        self._wide_decodings = wide_decodings

    def decode(self, frame: memoryview, position: int, ctx: RequestContext) -> Decoded:
        """Return the request that begins at `position`, or a coroutine for it if it is wide.

        Its records are views of `frame`, not copies. Raises CloseConnection if it is malformed.
        """
        try:
            if len(frame) <= DECODED_AT_ONCE_BYTES_MAX:
                return self._decode_at_once(frame, position)
            request = _unless_wide(self._steps(frame, position))
        except ProtocolError as error:
            raise self._malformed(error) from error
        if request is not None:
            return request
        # Start again on a copy, because the connection reuses its buffer after this turn.
        ctx.is_wide = True
        self._memory.hold(len(frame))
        return self._decode_wide(memoryview(bytearray(frame)), position)

    async def _decode_wide(self, frame: memoryview, position: int) -> Message:
        try:
            async with self._wide_decodings:
                return await Turns().run(self._steps(frame, position))
        except ProtocolError as error:
            raise self._malformed(error) from error
        finally:
            self._memory.give_back(len(frame))

    def _steps(self, frame: memoryview, position: int) -> Steps[Message]:
        return codec.decode_in_steps(
            self._api.request, self._version, frame, position, self._limits
        )

    def _malformed(self, error: ProtocolError) -> CloseConnection:
        return CloseConnection(f"malformed {self._api.name} v{self._version}: {error}")


def _unless_wide(decoding: Steps[Message]) -> Message | None:
    """Return the request, or give up at WIDE_ELEMENTS. A busy machine must not make it wide."""
    elements = 0
    try:
        while elements < WIDE_ELEMENTS:
            elements += next(decoding) or 0
    except StopIteration as end:
        request: Message = end.value
        return request
    return None
