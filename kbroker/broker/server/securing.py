"""Puts TLS and SASL between an accepted transport and its `Connection`.

The connection gets stand-ins for the transport, the readiness and the dispatcher. So it has no code
for security, and a PLAINTEXT connection pays nothing for it.
"""

import logging
from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.common.events import note_event
from kbroker.security.authentication.errors import AuthenticationError

from .connection import DISCONNECTED
from .sasl_session import SaslSession
from .tls import Handshakes, TlsReadiness

if TYPE_CHECKING:
    import trio

    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.common.network.transport import Transport
    from kbroker.security.authentication.sides import ListenerSecurity

    from .connection import Shared
    from .dispatch import Dispatcher

log = logging.getLogger("kbroker.connection")


class Securing:
    """Secures the connections of one server, whose tasks run in `nursery`."""

    def __init__(self, dispatcher: Dispatcher, shared: Shared, nursery: trio.Nursery) -> None:
        self._dispatcher = dispatcher
        self._shared = shared
        self._nursery = nursery
        self._handshakes = Handshakes()

    async def secure(
        self, security: ListenerSecurity, transport: Transport, connection: ConnectionInfo
    ) -> tuple[Transport, Shared] | None:
        """Return the arguments for the `Connection`, or None if the TLS handshake fails."""
        shared, tls, sasl = self._shared, security.tls, security.sasl
        if tls is not None:
            context = security.choose_context(tls) if security.choose_context else tls.context
            try:
                encrypted, certificate = await self._handshakes.accept(transport, context)
                if sasl is None:
                    connection.principal = tls.principal(certificate)
            except AuthenticationError as error:
                log.info("closing the connection %s: %s", connection.connection_id, error)
                note_event(
                    "connection", f"{connection.peer_host} to {connection.listener}: {error}"
                )
                return None
            except DISCONNECTED:
                return None
            readiness = TlsReadiness(encrypted, shared.readiness, self._nursery)
            transport, shared = encrypted, replace(shared, readiness=readiness)
        if sasl is not None:
            shared = replace(shared, dispatcher=SaslSession(sasl, self._dispatcher, transport))
        return transport, shared
