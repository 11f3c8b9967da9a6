"""The client's side of TLS and SASL: turns a plain `Connect` into one that authenticates.

The handshake and the login begin with the first request. So `accepts`, which only connects, stays
plain TCP.
"""

from math import inf
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.network.transport import WatchedStream, has_ended
from kbroker.security.authentication.errors import AuthenticationError, TlsError
from kbroker.security.authentication.tls import PIECE_BYTES, RECORD_BYTES
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.sasl_authenticate import (
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
)
from kbroker.wire.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse

from .connection import LoginStream
from .errors import AuthenticationFailed, error_code

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.common.network.transport import Stream
    from kbroker.security.authentication.sasl.clients import SaslClient
    from kbroker.security.authentication.sides import ClientSecurity
    from kbroker.security.authentication.tls.session import Session

    from .connection import Ask, Connect

    Failure = Callable[[str], AuthenticationFailed]

# The share of a session's lifetime after which it is renewed, as in Java's client.
RENEWAL_SHARE: Final = 0.85


def secured(
    connect: Connect,
    security: ClientSecurity,
    on_failure: Callable[[AuthenticationFailed], None] | None = None,
) -> Connect:
    """Return a `Connect` whose connections use TLS and SASL as `security` says."""

    async def connect_securely(host: str, port: int) -> Stream:
        def failure(reason: str) -> AuthenticationFailed:
            error = AuthenticationFailed(f"Cannot authenticate with {host}:{port}: {reason}.")
            if on_failure is not None:
                on_failure(error)
            return error

        stream, sasl = await connect(host, port), security.sasl
        if security.tls is not None:
            stream = _TlsStream(stream, security.tls.connect(host), failure)
        if sasl is not None:
            stream = LoginStream(stream, lambda ask: log_in(sasl, ask, failure))
        return stream

    return connect_securely


async def log_in(sasl: SaslClient, ask: Ask, failure: Failure) -> float:
    """Log in, and return the time at which to do it again. Raises AuthenticationFailed."""
    began_s = trio.current_time()
    try:
        exchange = await sasl.begin()
        handshake = await ask(SaslHandshakeRequest(mechanism=sasl.mechanism), SaslHandshakeResponse)
        if handshake.error_code == ErrorCode.UNSUPPORTED_SASL_MECHANISM:
            raise failure(f"it offers {', '.join(handshake.mechanisms)}, not {sasl.mechanism}")
        if handshake.error_code:
            raise failure("it does not expect a SASL login; check security.protocol")
        token = next(exchange)
        while True:  # each mechanism yields two tokens at most
            response = await ask(
                SaslAuthenticateRequest(auth_bytes=token), SaslAuthenticateResponse
            )
            if response.error_code:
                raise failure(response.error_message or error_code(response.error_code).name)
            try:
                token = exchange.send(bytes(response.auth_bytes))
            except StopIteration:
                return began_s + (response.session_lifetime_ms or inf) / 1000 * RENEWAL_SHARE
    except AuthenticationError as error:
        raise failure(str(error)) from error


class _TlsStream(WatchedStream):
    """A stream with TLS, for one task at a time.

    Unlike `trio.SSLStream`, it does not spend a pass of the event loop on each TLS record.
    """

    def __init__(self, inner: Stream, session: Session, failure: Failure) -> None:
        self._inner = inner
        self._failure = failure
        self._tls = session
        self._is_established = False
        self._record = memoryview(bytearray(RECORD_BYTES))

    async def send_all(self, data: bytes) -> None:
        rest = memoryview(data)
        try:
            await self._establish()
            while rest:
                rest = rest[self._tls.write(rest[:PIECE_BYTES]) :]
                await self._flush()
        except TlsError as error:
            raise self._failure(f"TLS failed: {error}") from error

    async def receive_some(self) -> bytes:
        parts = []
        try:
            await self._establish()
            while True:
                while count := self._tls.read_into(self._record):
                    parts.append(bytes(self._record[:count]))
                if parts or count == 0:
                    return b"".join(parts)
                await self._flush()  # the server may wait for a reply, such as an alert
                await self._fill()
        except TlsError as error:
            raise self._failure(f"TLS failed: {error}") from error

    def has_ended(self) -> bool:
        return has_ended(self._inner)

    async def aclose(self) -> None:
        await self._inner.aclose()

    async def _establish(self) -> None:
        while not self._is_established:
            try:
                self._is_established = self._tls.shake_hands()
            except ConnectionResetError as error:
                raise trio.BrokenResourceError from error
            await self._flush()
            if not self._is_established:
                await self._fill()

    async def _flush(self) -> None:
        if output := self._tls.take_output():
            await self._inner.send_all(output)

    async def _fill(self) -> None:
        received = await self._inner.receive_some()
        if not received:
            raise trio.BrokenResourceError
        self._tls.feed(received)
