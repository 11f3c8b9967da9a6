"""Encodes responses as frames: at once, or in turns if they are large or their request is wide."""

from struct import Struct
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.storage.disk.interface import FileRange
from kbroker.turns.driver import Turns
from kbroker.wire import codec
from kbroker.wire.frame import response_header_suffix

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.broker.requests.api import Api
    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.message import Message

    from .large_responses import LargeResponses

# A response is copied into one buffer if it has at most this many bytes for each file range, and at
# most JOINED_BYTES_MAX in all. That costs less than the system calls and TCP segments of each.
READ_BYTES_MAX: Final = 32 * 1024
JOINED_BYTES_MAX: Final = 128 * 1024
SIZE_BYTES: Final = 4
NO_RESPONSE: Final = b""  # as to a Produce with acks=0


class ChunkedFrame(NamedTuple):
    """A frame that is too long to be copied into one buffer."""

    chunks: list[Any]  # bytes, and the `FileRange`s of records
    is_large: bool = False  # it has only bytes, and `UnsentResponses` bounds their memory


ResponseFrame = bytes | ChunkedFrame  # a response with its size and header, ready to be sent


class ResponseEncoder:
    """Encodes the responses of one version of an API."""

    def __init__(self, api: Api, version: int, large_responses: LargeResponses) -> None:
        self.large_responses = large_responses
        self._encode_body = codec.chunk_encoder(api.response, version)
        # The frame's size, the correlation id, and an empty tagged section if the header has one.
        head = Struct(f">ii{len(response_header_suffix(api.key, version))}x")
        self._pack_head = head.pack
        self._header_bytes = head.size - SIZE_BYTES

    def encode(self, ctx: RequestContext, response: Message | None) -> ResponseFrame:
        """Return the frame of a response."""
        if response is None:
            return NO_RESPONSE
        chunks: list[Any] = self._encode_body(response)
        if len(chunks) > 1:
            return self._frame_with_records(ctx, chunks)
        body: bytes = chunks[0]
        return self._pack_head(self._header_bytes + len(body), ctx.correlation_id) + body

    async def encode_later(
        self,
        ctx: RequestContext,
        handling: Awaitable[Message | None],
        keep: Callable[[Any, list[Any]], None] | None = None,
    ) -> ResponseFrame:
        """Await a response and return its frame. `keep` gets the response and its chunks."""
        try:
            response = await handling
            is_large = ctx.has_large_response
            if response is None or not (is_large or ctx.is_wide or keep):
                return self.encode(ctx, response)
            # A wide Produce or Fetch must not queue behind large responses.
            turns = ctx.turns if is_large else Turns()
            steps = codec.encode_in_steps(response, ctx.api_version)
            chunks: list[Any] = await turns.run(steps)
            if keep is not None:
                keep(response, chunks)
            frame = (self.frame if is_large else self._frame_with_records)(ctx, chunks)
            last_references = [response]
            del response
            await _free(last_references, turns)
            return frame
        finally:
            if ctx.has_large_response:
                self.large_responses.leave(ctx.turns)

    def frame(self, ctx: RequestContext, chunks: list[bytes]) -> ResponseFrame:
        """Frame an encoded body without records. Its chunks stay apart, unless they are short."""
        size = self._header_bytes + sum(map(len, chunks))
        chunks[0] = self._pack_head(size, ctx.correlation_id) + chunks[0]
        return ChunkedFrame(chunks, is_large=True) if size > JOINED_BYTES_MAX else b"".join(chunks)

    def _frame_with_records(self, ctx: RequestContext, chunks: list[Any]) -> ResponseFrame:
        """Frame an encoded body. A small one becomes one buffer, unless that reads the disk."""
        size = self._header_bytes
        for chunk in chunks:
            size += chunk.size if type(chunk) is FileRange else len(chunk)
        chunks[0] = self._pack_head(size, ctx.correlation_id) + chunks[0]
        # Encoded fields and records alternate.
        if size > READ_BYTES_MAX * (len(chunks) // 2) or size > JOINED_BYTES_MAX:
            return ChunkedFrame(chunks)
        parts = []
        for chunk in chunks:
            part = chunk.read_resident() if type(chunk) is FileRange else chunk
            if part is None:
                return ChunkedFrame(chunks)
            parts.append(part)
        return b"".join(parts)


async def _free(messages: list[Any], turns: Turns) -> None:
    """Empty a list that has the last references to its messages."""
    from kbroker.wire.freeing import free_in_steps  # a start does without it

    await turns.run(free_in_steps(messages))
