"""The server's side of TLS, as a transport around another transport.

It differs from a socket in two ways:
- Bytes count as sent only when their whole ciphertext has been passed on. After BlockingIOError the
  caller must offer the same bytes again. So no response is left behind in a buffer.
- A TLS record may hold more than the caller has room for. The descriptor does not show the rest, so
  the caller must receive again while `has_buffered` is true.
"""

from __future__ import annotations

import ssl
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.storage.errors import DiskError

if TYPE_CHECKING:
    from kbroker.storage.disk import File

    from .transport import Transport

# Encrypted or received at a time. OpenSSL's memory buffers never shrink, so this bounds what a
# connection keeps.
PIECE_BYTES: Final = 64 * 1024
# In one call, so that other connections get their turn.
PIECES_MAX: Final = 4
_NOTHING: Final = memoryview(b"")
_LARGER_KEY: Final = "create a key with RSA-2048 or P-256"
_STRONGER_DIGEST: Final = "sign the certificate with SHA-256"
# By OpenSSL's verification code or reason.
_FIXES: Final[dict[object, str]] = {
    7: "add the CA that signed it to the trust store, with key identifiers if two share a name",
    10: "renew it, or the CA that has expired",
    18: "add it to the trust store, or give it another subject than its CA has",
    20: "add its CA to the trust store",
    26: "its key usage must allow signatures, and its extended key usage this side of TLS",
    66: _LARGER_KEY,
    67: _LARGER_KEY,
    68: _STRONGER_DIGEST,
    76: "TLS 1.3 has no DSA, so have a CA with an RSA or EC key sign it",
    79: "its issuer needs basicConstraints with CA:TRUE",
    "EE_KEY_TOO_SMALL": _LARGER_KEY,
    "CA_KEY_TOO_SMALL": _LARGER_KEY,
    "NO_SUITABLE_SIGNATURE_ALGORITHM": "use an RSA or EC certificate that is signed with SHA-256",
    "CA_MD_TOO_WEAK": _STRONGER_DIGEST,
}


class TlsTransport:
    """An accepted connection with TLS. Await `handshake` before any other use."""

    def __init__(self, inner: Transport, context: ssl.SSLContext, scratch: memoryview) -> None:
        """`scratch` holds ciphertext within one call, so the transports of a server share it."""
        self.local_address = inner.local_address
        self.peer_address = inner.peer_address
        self.has_buffered = True  # a request may arrive together with the end of the handshake
        self._inner = inner
        self._scratch = scratch
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=True)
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
                with suppress(BlockingIOError, ssl.SSLWantReadError):
                    self._fill()
                    self._tls.do_handshake()
                    is_done = True
            self._unsent = memoryview(self._outgoing.read())
            while not self._flush(False):
                await self._inner.wait_writable()
        return self._tls.getpeercert(binary_form=True)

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
                count: int = self._tls.read(size - filled, buffer[filled:])  # type: ignore[assignment]
            except ssl.SSLWantReadError:
                self.has_buffered = False
                continue
            except BlockingIOError:
                break
            except (ssl.SSLEOFError, ConnectionResetError):
                count = 0  # requests have sizes, so an end without close_notify hides nothing
            if not count:
                return filled
            filled += count
        if self._outgoing.pending > PIECE_BYTES:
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
                self._unsent = memoryview(self._outgoing.read())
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
        if self._unsent or not self._outgoing.pending:
            return False
        self._unsent = memoryview(self._outgoing.read())
        try:
            return self._flush(False)
        except (OSError, trio.ClosedResourceError):
            return False

    def close(self) -> None:
        with suppress(ssl.SSLError):  # it queues close_notify, and would wait for the client's
            self._tls.unwrap()
        self.send_alert()
        self._inner.close()

    def _fill(self) -> int:
        count = self._inner.receive_nowait(self._scratch)
        if count:
            self._incoming.write(self._scratch[:count])
        else:
            self._incoming.write_eof()
        return count

    def _flush(self, more: bool) -> bool:
        """Pass on ciphertext. Return True if none is left."""
        try:
            while self._unsent:
                self._unsent = self._unsent[self._inner.send_nowait(self._unsent, more) :]
        except BlockingIOError:
            return False
        self._unsent = _NOTHING
        return True


def describe_tls_error(error: OSError) -> str:
    """Return OpenSSL's reason in words, without error numbers, and the fix if one is known."""
    fix = _FIXES.get(getattr(error, "verify_code", None) or getattr(error, "reason", None))
    return f"{_reason_text(error)}; {fix}" if fix else _reason_text(error)


def _reason_text(error: OSError) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"the certificate is not trusted ({error.verify_message.rstrip('.')})"
    reason: str | None = getattr(error, "reason", None)
    if reason == "WRONG_VERSION_NUMBER":
        return "the other side does not use TLS"
    return reason.lower().replace("_", " ") if reason else error.strerror or str(error)
