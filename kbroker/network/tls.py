"""The server's side of TLS, as a transport around another transport.

It differs from a socket in two ways:
- Bytes count as sent only when their whole ciphertext has been passed on. After BlockingIOError the
  caller must offer the same bytes again. So no response is left behind in a buffer.
- A TLS record may hold more than the caller has room for. The descriptor does not show the rest, so
  the caller must receive again while `has_buffered` is true.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final, Protocol

import trio

from kbroker.storage.errors import DiskError

if TYPE_CHECKING:
    from kbroker.storage.disk import File

    from .transport import Transport

# Encrypted or received at a time. OpenSSL's memory buffers never shrink, so this bounds what a
# connection keeps.
PIECE_BYTES: Final = 64 * 1024
RECORD_BYTES: Final = 16 * 1024
# In one call, so that other connections get their turn.
PIECES_MAX: Final = 4
_NOTHING: Final = memoryview(b"")


class TlsError(OSError):
    """A handshake or a record is refused, by either side. The message gives the cause."""


class TlsSession(Protocol):
    """One side of TLS, without I/O. Its implementation needs the extra `security`.

    Methods raise TlsError if TLS fails, and ConnectionResetError if the peer has left.
    """

    def feed(self, ciphertext: bytes | memoryview) -> None:
        """Take bytes from the peer. No bytes mean the end of its stream."""

    def take_output(self) -> bytes:
        """Return the ciphertext that is to be sent to the peer."""

    def shake_hands(self) -> bool:
        """Continue the handshake. Return True if it is done, and False if it needs input."""

    def peer_certificate(self) -> bytes | None:
        """Return the verified certificate of the peer in DER, if it sent one."""

    def read_into(self, buffer: memoryview) -> int | None:
        """Decrypt up to one record. Return its size, 0 at the end, or None if input is needed."""

    def write(self, plaintext: bytes | memoryview) -> int:
        """Encrypt bytes for `take_output`, and return their number."""

    def close(self) -> None:
        """Queue close_notify."""


class TlsTransport:
    """An accepted connection with TLS. Await `handshake` before any other use."""

    def __init__(self, inner: Transport, session: TlsSession, scratch: memoryview) -> None:
        """`scratch` holds ciphertext within one call, so the transports of a server share it."""
        self.local_address = inner.local_address
        self.peer_address = inner.peer_address
        self.has_buffered = True  # a request may arrive together with the end of the handshake
        self._inner = inner
        self._scratch = scratch
        self._tls = session
        self._replies = b""  # ciphertext that reading has caused, such as a key update
        self._peeked = b""
        self._unsent = _NOTHING  # ciphertext
        self._unreported_bytes = 0  # of the plaintext that `_unsent` belongs to

    async def handshake(self, turn: trio.Lock) -> bytes | None:
        """Do the handshake and return the client's certificate in DER, if it sent one.

        Each step holds `turn`, so that handshakes which share it take one step in each pass of the
        event loop. Raises OSError if the handshake fails.
        """
        is_done = False
        while not is_done:
            await self._inner.wait_readable()
            async with turn:
                with suppress(BlockingIOError):
                    self._fill()
                    is_done = self._tls.shake_hands()
            self._unsent = self._take_output()
            while not self._flush(False):
                await self._inner.wait_writable()
        return self._tls.peer_certificate()

    def receive_nowait(self, buffer: memoryview) -> int:
        filled, size, pieces = len(self._peeked), len(buffer), PIECES_MAX
        if filled:
            buffer[:filled], self._peeked = self._peeked, b""
        while filled < size:
            try:
                if not self.has_buffered:
                    if not pieces:
                        break
                    pieces = pieces - 1 if self._fill() == len(self._scratch) else 0
                    self.has_buffered = True
                count = self._tls.read_into(buffer[filled:])
            except BlockingIOError:
                break
            except ConnectionResetError:
                count = 0
            if count is None:
                self.has_buffered = False
                continue
            if not count:
                return filled
            filled += count
        self._replies += self._tls.take_output()
        if len(self._replies) > PIECE_BYTES:
            raise ConnectionAbortedError("the client provokes TLS alerts without sending requests")
        if not filled:
            raise BlockingIOError
        return filled

    def is_at_end(self) -> bool:
        first = memoryview(bytearray(1))
        try:
            self._peeked = bytes(first[: self.receive_nowait(first)])
        except BlockingIOError:
            return False
        except OSError:
            return True
        return not self._peeked

    def send_nowait(self, data: bytes | memoryview, more: bool) -> int:
        view = memoryview(data)[: PIECES_MAX * PIECE_BYTES]
        sent = 0
        while sent < len(view):
            if not self._unreported_bytes:
                self._unreported_bytes = self._tls.write(view[sent : sent + PIECE_BYTES])
                self._unsent = self._take_output()
            if not self._flush(more):
                if sent:
                    break
                raise BlockingIOError
            sent += self._unreported_bytes
            self._unreported_bytes = 0
        return sent

    def send_file_nowait(self, file: File, position: int, size: int) -> int:
        sent = 0
        try:
            while sent < size:
                # In pieces, so that little is read in vain when the client is slow.
                piece = file.read_at(position + sent, min(size - sent, PIECE_BYTES))
                if not piece:
                    break
                sent += self.send_nowait(piece, False)
        except BlockingIOError:
            if not sent:
                raise
        except DiskError as error:
            raise OSError(str(error)) from error  # as sendfile fails
        return sent

    def fileno(self) -> int:
        return self._inner.fileno()

    async def wait_readable(self) -> None:
        await self._inner.wait_readable()

    async def wait_writable(self) -> None:
        await self._inner.wait_writable()

    def send_alert(self) -> bool:
        """Send the alert that TLS has queued, if that takes no wait. Return True if it was sent."""
        if self._unsent:
            return False
        self._unsent = self._take_output()
        try:
            return bool(self._unsent) and self._flush(False)
        except (OSError, trio.ClosedResourceError):
            return False

    def close(self) -> None:
        self._tls.close()
        self.send_alert()
        self._inner.close()

    def _fill(self) -> int:
        count = self._inner.receive_nowait(self._scratch)
        self._tls.feed(self._scratch[:count])
        return count

    def _take_output(self) -> memoryview:
        output, self._replies = self._replies + self._tls.take_output(), b""
        return memoryview(output)

    def _flush(self, more: bool) -> bool:
        """Pass on ciphertext. Return True if none is left."""
        try:
            while self._unsent:
                self._unsent = self._unsent[self._inner.send_nowait(self._unsent, more) :]
        except BlockingIOError:
            return False
        self._unsent = _NOTHING
        return True
