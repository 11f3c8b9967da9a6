"""The security of each side of a connection: a listener's, and a client's."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kbroker.config.definition.key import STRING, Key
from kbroker.config.definition.validators import one_of_any_case
from kbroker.config.parsers.listeners import PROTOCOLS

from .sasl.clients import sasl_client
from .sasl.modules import CLIENT_SECTIONS, check_mechanism
from .settings import SecuritySettings, require_extra

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kbroker.common.clock import Clock

    from .sasl.clients import SaslClient
    from .sasl.servers import SaslServer
    from .tls.server import TlsServer
    from .tls.session import Context

_PROTOCOL: Final = Key("security.protocol", STRING, "PLAINTEXT", one_of_any_case(*PROTOCOLS))
_MECHANISM: Final = Key("sasl.mechanism", STRING, "GSSAPI")


@dataclass(slots=True)
class ListenerSecurity:
    """How a listener authenticates clients. `tls` is replaced when its stores are reloaded."""

    tls: TlsServer | None
    sasl: SaslServer | None
    choose_context: Callable[[TlsServer], Context] | None = None  # in tests, for each handshake


@dataclass(slots=True)
class ClientSecurity:
    """How a client connects. A node replaces `tls` when its stores are reloaded."""

    tls: Context | None
    sasl: SaslClient | None


def uses_sasl(protocol: str) -> bool:
    return protocol.startswith("SASL_")


def server_tls(settings: SecuritySettings, protocol: str) -> TlsServer | None:
    """Load a listener's stores, if its protocol has TLS. Raises ConfigError if that fails."""
    if not protocol.endswith("SSL"):
        return None
    require_extra("TLS", "cryptography", "OpenSSL")
    from .tls.server import TlsServer

    return TlsServer(settings, protocol)


def client_tls(settings: SecuritySettings, protocol: str) -> Context | None:
    """Load a client's stores, if its protocol has TLS. Raises ConfigError if that fails."""
    if not protocol.endswith("SSL"):
        return None
    require_extra("TLS", "cryptography", "OpenSSL")
    from .tls.contexts import client_context

    return client_context(settings)


def client_security(properties: Mapping[str, str], clock: Clock) -> ClientSecurity:
    """Read the properties of a Java client. Raises ConfigError for invalid settings."""
    settings = SecuritySettings(properties)
    if _PROTOCOL.name not in properties and any(
        name.startswith(("ssl.", "sasl.")) for name in properties
    ):
        raise settings.error(_PROTOCOL, "it must be set for ssl.* and sasl.* keys to take effect")
    protocol, sasl = settings[_PROTOCOL].upper(), None
    if uses_sasl(protocol):
        check_mechanism(settings, _MECHANISM, settings[_MECHANISM])
        sasl = sasl_client(settings[_MECHANISM], settings, CLIENT_SECTIONS, clock)
    return ClientSecurity(client_tls(settings, protocol), sasl)
