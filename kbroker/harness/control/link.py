"""Remote calls in both directions over one connection, in the format of `messages.py`."""

import itertools
import logging
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Any

import trio

from kbroker.common.failures import report_failure

from .errors import BY_NAME, ControlError
from .messages import CALL, ERROR, LENGTH, RESULT, decode, encode, result_of

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable

    from .messages import Fields, Message

    # Calls the other side, be it over a link or in the same event loop.
    Call = Callable[[str, Fields], Awaitable[Any]]

CLOSED = (trio.BrokenResourceError, trio.ClosedResourceError)
RECEIVE_BYTES_MAX = 1 << 20
AHEAD_BYTES_MAX = 1 << 16
UNSENT_MAX = 1000  # messages

log = logging.getLogger("kbroker.control")


class LinkClosed(ControlError):
    """The process at the other end has gone."""


class Link:
    """One end of a two-way RPC connection. Calls work while `run` runs, and may overlap."""

    def __init__(self, stream: trio.abc.Stream) -> None:
        self._stream = stream
        self._received = bytearray()  # the beginning of the next messages
        self._ids = itertools.count()
        self._waiting: dict[int, trio.MemorySendChannel[Message]] = {}
        # One task writes, so that a caller that is cancelled cannot leave half a message.
        self._outbox, self._unsent = trio.open_memory_channel[bytes](UNSENT_MAX)

    async def call(self, name: str, arguments: Fields) -> Any:
        """Call the other side. Raises its ControlError, or LinkClosed."""
        call_id = next(self._ids)
        self._waiting[call_id], response = trio.open_memory_channel["Message"](1)
        try:
            await self._outbox.send(encode((CALL, call_id, name, arguments)))
            return result_of(await response.receive())
        except (*CLOSED, trio.EndOfChannel):
            raise LinkClosed("A node has ended during the operation.") from None
        finally:
            del self._waiting[call_id]

    async def run(self, handle: Call) -> None:
        """Serve the peer's calls with `handle` until the peer closes the connection."""
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._write)
                while (message := await self._read()) is not None:
                    if message[0] == CALL:
                        nursery.start_soon(self._respond, handle, message)
                    elif message[1] in self._waiting:
                        self._waiting[message[1]].send_nowait(message)
                nursery.cancel_scope.cancel()
        finally:
            self._unsent.close()
            for waiting in self._waiting.values():
                waiting.close()

    async def _read(self) -> Message | None:
        """Return the next message, or None at EOF. Most messages need only one read."""
        received = self._received
        if received:  # calls begin in their order only if each gets a pass of the event loop
            await trio.lowlevel.checkpoint()
        try:
            await receive_until(self._stream, received, LENGTH.size, AHEAD_BYTES_MAX)
            end = LENGTH.size + LENGTH.unpack_from(received)[0]
            await receive_until(self._stream, received, end, AHEAD_BYTES_MAX)
        except CLOSED:
            return None
        message = decode(received[LENGTH.size : end])
        del received[:end]
        return message

    async def _write(self) -> None:
        with suppress(*CLOSED):  # `_read` notices it too, and ends the link
            async for encoded in self._unsent:
                await self._stream.send_all(encoded)

    async def _respond(self, handle: Call, call: Message) -> None:
        _, call_id, name, arguments = call
        try:
            encoded = encode((RESULT, call_id, "", await handle(name, arguments)))
        except ControlError as error:
            kind = type(error) if type(error).__name__ in BY_NAME else ControlError
            encoded = encode((ERROR, call_id, kind.__name__, str(error)))
        except Exception as error:
            log.exception("the operation %s failed", name)
            report_failure(error, f"the operation {name}")
            encoded = encode((ERROR, call_id, ControlError.__name__, f"{name} failed: {error!r}"))
        await self._outbox.send(encoded)


async def receive_until(
    stream: trio.abc.Stream, received: bytearray, size: int, ahead_bytes_max: int = 0
) -> None:
    """Read until `received` has `size` bytes, taking up to `ahead_bytes_max` more if available.

    Raises trio.BrokenResourceError if the stream ends first.
    """
    while (missing := size - len(received)) > 0:
        piece = await stream.receive_some(min(missing + ahead_bytes_max, RECEIVE_BYTES_MAX))
        if not piece:
            raise trio.BrokenResourceError
        received += piece


@asynccontextmanager
async def plain_nursery() -> AsyncIterator[trio.Nursery]:
    """Open a nursery that raises its first error instead of a group, if all have the same type."""
    try:
        async with trio.open_nursery() as nursery:
            yield nursery
    except BaseExceptionGroup as group:
        first = group.exceptions[0]
        if all(type(each) is type(first) for each in group.exceptions):
            raise first from first.__cause__
        raise
