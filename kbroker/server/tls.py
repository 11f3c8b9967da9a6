"""TLS for a server: runs handshakes, and tells connections of the input that TLS has buffered."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.network.tls import PIECE_BYTES, TlsError, TlsTransport
from kbroker.security.authentication.errors import AuthenticationError

from .readiness import read_and_send

if TYPE_CHECKING:
    from kbroker.network.transport import Transport
    from kbroker.security.authentication.tls.session import Context

    from .readiness import Reader, ReadinessSource, Send

# Generous, because it includes the wait behind other handshakes on a busy machine.
HANDSHAKE_TIMEOUT_S: Final = 120.0
# For how long the input of a refused client is discarded. Closing a socket with unread input resets
# the connection, and the client may then miss the alert that tells it not to retry.
LINGER_S: Final = 1.0


class Handshakes:
    """The TLS handshakes of one server. A step costs milliseconds of CPU, so they take turns."""

    def __init__(self) -> None:
        self._turn = trio.Lock()
        self._scratch = memoryview(bytearray(PIECE_BYTES))

    async def accept(self, inner: Transport, context: Context) -> tuple[TlsTransport, bytes | None]:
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
            read_and_send(self._reader)
            await trio.lowlevel.checkpoint()
        self._is_draining = False
