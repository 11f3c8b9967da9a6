"""Wraps a socket of the TCP relay, so that a reset and a clean close are passed on as such."""

import socket
import struct
from contextlib import suppress
from typing import Final

import trio

from kbroker.system.sockets import unacknowledged_bytes

CHUNK_BYTES: Final = 64 << 10
FLUSH_S: Final = 5.0  # for a peer to take the bytes that came before a reset
FLUSH_POLL_S: Final = 0.002
_RESET_AT_CLOSE: Final = struct.pack("ii", 1, 0)  # SO_LINGER without any time


class Peer:
    def __init__(self, stream: trio.SocketStream) -> None:
        self.broken = trio.Event()  # it takes no more bytes, but may have sent some that are unread
        self.has_ended = False  # all that it has sent was read
        self.is_reset_at_close = False
        self._stream = stream
        self._sending = trio.StrictFIFOLock()  # a refusal can meet the end of the last response
        self._has_reset = False

    async def receive(self) -> bytes:
        """Return the next bytes, or `b""` after a clean close.

        Raises BrokenResourceError after a reset, and at each later call.
        """
        try:
            chunk = await self._stream.receive_some(CHUNK_BYTES)
        except trio.BrokenResourceError:
            self._has_reset = True
            raise
        if not chunk:
            # Linux reports a reset only once. If a send has got it, a read sees a clean end.
            while self._sending.locked() and not self._is_connected():
                await trio.lowlevel.checkpoint()
            if self._has_reset:
                raise trio.BrokenResourceError
        return bytes(chunk)

    async def send(self, chunk: bytes) -> None:
        """Send bytes. If the connection has failed, drop them and set `broken`."""
        try:
            async with self._sending:
                await self._stream.send_all(chunk)
        except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
            self._has_reset |= isinstance(error.__cause__, ConnectionResetError)
            self.broken.set()

    async def send_eof(self) -> None:
        with suppress(trio.BrokenResourceError):  # a read finds that it has reset the connection
            async with self._sending:
                await self._stream.send_eof()

    async def flush(self) -> None:
        """Wait until the peer has acknowledged all sent bytes, since a reset would discard them."""
        sock = self._stream.socket
        with trio.move_on_after(FLUSH_S):
            while self._is_connected() and unacknowledged_bytes(sock):  # noqa: ASYNC110
                await trio.sleep(FLUSH_POLL_S)  # no event reports it

    def close(self) -> None:
        if self.is_reset_at_close:
            with suppress(OSError):  # the peer has reset it first
                self._stream.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_AT_CLOSE)
        self._stream.socket.close()

    def _is_connected(self) -> bool:
        try:
            self._stream.socket.getpeername()
        except OSError:
            return False
        return True
