"""The addresses and the principal of one client connection."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

from kbroker.common.security.principal import ANONYMOUS, Principal

if TYPE_CHECKING:
    from collections.abc import Callable


@dataclass(slots=True)
class ConnectionInfo:
    """One client connection, as handlers see it."""

    connection_id: str
    listener: str
    local_host: str  # the address the client dialled: what advertise=auto answers
    local_port: int
    peer_host: str
    advertised: tuple[str, int]  # where this listener's clients find this broker
    client_software_name: str = ""
    client_software_version: str = ""
    peer_port: int = 0
    on_close: dict[str, Callable[[], object]] | None = None  # see `when_lost`
    principal: Principal = ANONYMOUS  # set by the TLS handshake or the SASL login
    throttled_until_s: float = 0.0  # Trio's time before which a quota lets no request be handled
    is_lost: bool = False
    is_enveloped: bool = False  # a broker holds the connection, and has forwarded the request
    # A handler sets it if its request has taken effect, and the next need not wait for its sync.
    may_overlap: bool = False
    validated_bytes: int = 0  # by the fast path of its Produce requests, in the current turn

    def when_lost(self, name: str, action: Callable[[], object]) -> None:
        """Call `action` once when the client is gone. It replaces the last action of this name."""
        self.on_close = {**(self.on_close or {}), name: action}
        if self.is_lost:
            self.lost()

    def lost(self) -> None:
        """Run `on_close` because the client is gone, even if a request is still in flight."""
        self.is_lost = True
        actions, self.on_close = self.on_close or {}, None
        for action in actions.values():
            action()


def java_host_address(host: str) -> str:
    """Format an address like Java's InetAddress.getHostAddress: "127.0.0.1", "0:0:0:0:0:0:0:1"."""
    if ":" not in host:
        return host
    import socket

    address, _, scope = host.partition("%")
    packed = socket.inet_pton(socket.AF_INET6, address)
    if packed.startswith(bytes(10) + b"\xff\xff"):  # an IPv4-mapped address
        return socket.inet_ntop(socket.AF_INET, packed[12:])
    groups = [f"{packed[i] << 8 | packed[i + 1]:x}" for i in range(0, 16, 2)]
    return f"{':'.join(groups)}{'%' if scope else ''}{scope}"
