"""The addresses of a broker, which are bound before anything else starts."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

from kbroker.common.network.binding import LOOPBACK_IPV4, LOOPBACK_IPV6

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.common.network.transport import Listener, Network
    from kbroker.security.authentication.sides import ListenerSecurity


@dataclass(frozen=True, slots=True)
class ListenerSettings:
    """One entry of `listeners`, with its `advertised.listeners` where there is one."""

    name: str
    host: str
    port: int
    advertised: tuple[str, int] | None  # None: the address that each client dialled
    security: ListenerSecurity | None = None  # None: PLAINTEXT
    both_families: bool = False  # see `bind_sockets`

    def address_of(self, bound: tuple[str, int]) -> tuple[str, int]:
        """Return the address to advertise. Port 0 is replaced by the bound port."""
        host, port = self.advertised or bound
        if host == LOOPBACK_IPV6 and self._is_ipv4_first and self.advertised is None:
            # Other nodes name this one by its IPv4 address. Clients reconnect when an address
            # changes, and some cannot parse one of IPv6.
            host = LOOPBACK_IPV4
        return host, port or bound[1]

    @property
    def _is_ipv4_first(self) -> bool:
        return self.both_families and ":" not in self.host


class BoundListeners:
    """Addresses that are bound, and that nobody can connect to until a `Server` listens on them.

    A port that is taken is known before a directory is opened.
    """

    def __init__(self, network: Network) -> None:
        self._network = network
        self._listeners: list[tuple[ListenerSettings, Listener]] = []

    def __iter__(self) -> Iterator[tuple[ListenerSettings, Listener]]:
        return iter(self._listeners)

    def bind(self, settings: ListenerSettings) -> tuple[str, int]:
        """Bind all addresses of the host and return the first. Raises OSError on failure."""
        listeners = self._network.bind(
            settings.host, settings.port, both_families=settings.both_families
        )
        self._listeners += ((settings, listener) for listener in listeners)
        return listeners[0].address

    def close(self) -> None:
        """Release the addresses. Idempotent."""
        for _, listener in self._listeners:
            listener.close()
