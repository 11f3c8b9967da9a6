"""TLS for a server: handshakes, the encrypted transport, and readiness for input that TLS holds."""

from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.security.authentication.errors import AuthenticationError, TlsError
from kbroker.security.authentication.tls import PIECE_BYTES
from kbroker.storage.errors import DiskError

if TYPE_CHECKING:
    from cryptography.x509 import Certificate

    from kbroker.common.network.transport import Transport
    from kbroker.security.authentication.tls.session import Context, Session
    from kbroker.storage.disk.interface import File

    from .held_responses import Send
    from .readiness import Reader, ReadinessSource

# Generous, because it includes the wait behind other handshakes on a busy machine.
HANDSHAKE_TIMEOUT_S: Final = 120.0
# For how long the input of a refused client is discarded. Closing a socket with unread input resets
# the connection, and the client may then miss the alert that tells it not to retry.
LINGER_S: Final = 1.0
PIECES_MAX: Final = 4  # in one call, so that other connections get their turn
_NOTHING: Final = memoryview(b"")


class Handshakes:
    """The TLS handshakes of one server. A step costs milliseconds of CPU, so they take turns."""

    def __init__(self) -> None:
        self._turn = trio.Lock()
        self._scratch = memoryview(bytearray(PIECE_BYTES))

    async def accept(
        self, inner: Transport, context: Context
    ) -> tuple[TlsTransport, Certificate | None]:
        """Return the encrypted transport and the client's certificate, if it sent one.

        Raises AuthenticationError if the handshake fails, and OSError if the client goes away.
        """
        with trio.move_on_after(HANDSHAKE_TIMEOUT_S):
            await inner.wait_readable()  # a silent client costs no TLS state
            transport = TlsTransport(inner, context.accept(), self._scratch)
            try:
                return transport, await transport.handshake(self._turn)
            except TlsError as error:
                if transport.send_alert():
                    await self._linger(inner)
                raise AuthenticationError(f"the TLS handshake failed: {error}") from None
        raise AuthenticationError(f"the TLS handshake took over {HANDSHAKE_TIMEOUT_S:g} s")

    async def _linger(self, inner: Transport) -> None:
        with trio.move_on_after(LINGER_S), suppress(OSError):
            await inner.wait_readable()
            while inner.receive_nowait(self._scratch):
                await inner.wait_readable()


class TlsTransport:
    """An accepted connection with TLS. Await `handshake` before any other use.

    It differs from a socket in two ways:
    - Bytes count as sent only when their whole ciphertext has been passed on. After BlockingIOError
      the caller must offer the same bytes again. So no response is left behind in a buffer.
    - A TLS record may hold more than the caller has room for. The descriptor does not show the
      rest, so the caller must receive again while `has_buffered` is true.
    """

    def __init__(self, inner: Transport, session: Session, scratch: memoryview) -> None:
        """`scratch` holds ciphertext within one call, so the transports of a server share it."""
        self.local_address = inner.local_address
        self.peer_address = inner.peer_address
        self.has_buffered = True  # a request may arrive together with the end of the handshake
        self._inner = inner
        self._scratch = scratch
        self._tls = session
        self._replies = b""  # ciphertext that reading has caused, such as an alert
        self._peeked = b""
        self._unsent = _NOTHING  # ciphertext
        self._unreported_bytes = 0  # of the plaintext that `_unsent` belongs to

    async def handshake(self, turn: trio.Lock) -> Certificate | None:
        """Do the handshake and return the client's certificate, if it sent one.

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
        return self._tls.peer_certificate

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
        if self._replies:
            self._send_replies()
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
        if self._replies:
            self._send_replies()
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
        except OSError, trio.ClosedResourceError:
            return False

    def close(self) -> None:
        self._tls.close()
        self.send_alert()
        self._inner.close()

    def _fill(self) -> int:
        count = self._inner.receive_nowait(self._scratch)
        self._tls.feed(self._scratch[:count])
        return count

    def _send_replies(self) -> None:
        """Send the replies that the socket takes now. The rest precede the next response."""
        if not self._unsent:  # else they would land in the middle of a record
            with suppress(OSError):  # the socket is full, or its next use reports the failure
                count = self._inner.send_nowait(self._replies, False)
                self._replies = self._replies[count:]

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


class TlsReadiness:
    """The readiness of one TLS connection: that of its socket, plus the input that TLS holds."""

    __slots__ = ("_is_draining", "_nursery", "_reader", "_sockets", "_transport")

    def __init__(
        self, transport: TlsTransport, sockets: ReadinessSource, nursery: trio.Nursery
    ) -> None:
        self._transport = transport
        self._sockets = sockets
        self._nursery = nursery
        self._reader: Reader | None = None
        self._is_draining = False

    def add(self, transport: Transport, reader: Reader) -> None:
        self._reader = reader
        self._sockets.add(transport, self)
        self._drain_soon()

    def remove(self, transport: Transport) -> None:
        self._reader = None
        self._sockets.remove(transport)

    def read(self, now_s: float) -> Send | None:
        assert self._reader is not None
        send = self._reader.read(now_s)
        self._drain_soon()
        return send

    def _drain_soon(self) -> None:
        if self._transport.has_buffered and self._reader is not None and not self._is_draining:
            self._is_draining = True
            self._nursery.start_soon(self._drain)

    async def _drain(self) -> None:
        await trio.lowlevel.checkpoint_if_cancelled()
        while self._reader is not None and self._transport.has_buffered:
            if send := self._reader.read(trio.current_time()):
                send()
            await trio.lowlevel.checkpoint()
        self._is_draining = False
