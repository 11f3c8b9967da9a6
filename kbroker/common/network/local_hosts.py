"""Decides whether a host name in the configuration means this machine."""

import socket
from ipaddress import ip_address
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Collection

_EVERY_INTERFACE: Final = ("", "0.0.0.0", "::")
LOOPBACK_HOSTS: Final = ("localhost", "127.0.0.1", "::1")


def is_loopback(host: str) -> bool:
    """Return whether only this machine can connect to `host`. No name is resolved."""
    try:
        return ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return host.lower() == "localhost"


def reaches_listener(host: str, bound_host: str, own_names: Collection[str]) -> bool:
    """Return whether a connection to `host` arrives at a listener that is bound to `bound_host`.

    `own_names` are known names of this machine. For a listener on every interface, any other name
    is resolved, which blocks.
    """
    if bound_host not in _EVERY_INTERFACE:
        return host == bound_host or (host in LOOPBACK_HOSTS and bound_host in LOOPBACK_HOSTS)
    return host in LOOPBACK_HOSTS or host in own_names or _is_local(host)


def _is_local(host: str) -> bool:
    """Return whether the name resolves only to addresses that this machine can bind."""
    try:
        for family, kind, _, _, address in socket.getaddrinfo(host, 0, type=socket.SOCK_STREAM):
            with socket.socket(family, kind) as probe:
                probe.bind(address)
    except OSError, UnicodeError:
        return False
    return True
