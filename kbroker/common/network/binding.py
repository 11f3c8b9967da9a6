"""Binds the sockets of every TCP server: one for each address of a host, all on the same port.

`localhost` resolves to ::1 first on many machines, and some clients try no other address. So a
server can take its port in both address families. Each family gets its own socket, because macOS
and Windows let a dual-stack socket share a port with another program's IPv4 socket.

A test's process imports this, and cannot import Trio if gevent has patched it.
"""

import _socket
import errno
import socket
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import address_text
from kbroker.system.sockets import bind_for_listening, error_text

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

_Address = tuple[int, tuple[object, ...]]  # a family, and the argument of `bind`

LOOPBACK_IPV4: Final = "127.0.0.1"
LOOPBACK_IPV6: Final = "::1"
PORT_ATTEMPTS: Final = 10
_EVERY_IPV4, _EVERY_IPV6 = "0.0.0.0", "::"
_IN_OTHER_FAMILY: Final = {
    LOOPBACK_IPV4: LOOPBACK_IPV6,
    _EVERY_IPV4: _EVERY_IPV6,
    _EVERY_IPV6: _EVERY_IPV4,
}
# From a kernel without the family, or a sandbox that forbids it.
_NO_FAMILY: Final = (errno.EAFNOSUPPORT, errno.EPROTONOSUPPORT, errno.EPERM, errno.EACCES)
# Windows reports a port that another program holds exclusively as forbidden.
TAKEN: Final = (errno.EADDRINUSE, errno.EACCES)


class BindError(OSError):
    """One address of a host cannot be bound. `host` names it."""

    host: str


def bind_sockets[Socket: _socket.socket](
    create: Callable[[int, int], Socket], host: str, port: int, *, both_families: bool = False
) -> list[Socket]:
    """Bind a socket from `create` to each address of `host` that this machine has.

    An empty host is 0.0.0.0, and port 0 is one that is free on all addresses. With `both_families`,
    127.0.0.1 or a wildcard is followed by its counterpart, unless that family is switched off.
    Raises OSError if the host has no address here, or the port is taken on any one of them.
    """
    host = _shortest(host) or _EVERY_IPV4
    own = _resolve(host)
    other = _IN_OTHER_FAMILY.get(host) if both_families and socket.has_ipv6 else None
    others = [] if other is None else [_literal(other)]
    for _ in range(PORT_ATTEMPTS - 1 if port == 0 else 0):
        try:
            return _bind_all(create, own, others, port)
        except OSError as error:
            # The port picked for one address may be in use on another.
            if error.errno not in TAKEN:
                raise
    return _bind_all(create, own, others, port)


def bind_socket(sock: _socket.socket, address: tuple[object, ...]) -> None:
    """Bind a socket in its own address family only. Raises OSError."""
    if address[0] == _EVERY_IPV6:
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
    bind_for_listening(sock, address)


def is_wildcard(host: str) -> bool:
    return _shortest(host) in ("", _EVERY_IPV4, _EVERY_IPV6)


def _shortest(host: str) -> str:
    """Return an IPv6 address in its usual spelling, as "::" for "::0", and other hosts as given."""
    if ":" not in host:
        return host
    try:
        return socket.inet_ntop(socket.AF_INET6, socket.inet_pton(socket.AF_INET6, host))
    except OSError, ValueError:  # it has a scope, or the resolver will refuse it
        return host


def failure_text(error: OSError, host: str, port: int) -> str:
    """Return "ADDRESS: CAUSE" for an error of `bind_sockets`, with the address that failed."""
    if isinstance(error, BindError):
        host = error.host
    return f"{address_text(host or '*', port)}: {error_text(error)}"


@contextmanager
def looking_up() -> Iterator[None]:
    """Convert the UnicodeError that Python raises for names such as `a..b` to gaierror."""
    try:
        yield
    except UnicodeError as error:
        raise socket.gaierror(socket.EAI_NONAME, f"Not the name of a host: {error}") from error


def _resolve(host: str) -> list[_Address]:
    if host in _IN_OTHER_FAMILY:  # the defaults need no resolver
        return [_literal(host)]
    with looking_up():
        found = socket.getaddrinfo(host, 0, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
    return list(dict.fromkeys((family, address) for family, *_, address in found))


def _literal(host: str) -> _Address:
    return socket.AF_INET6 if ":" in host else socket.AF_INET, (host, 0)


def _bind_all[Socket: _socket.socket](
    create: Callable[[int, int], Socket], own: list[_Address], others: list[_Address], port: int
) -> list[Socket]:
    """Bind those of the addresses that this machine has, which must include one of `own`."""
    bound: list[Socket] = []
    with ExitStack() as on_failure:
        for at, (family, (host, _, *scope)) in enumerate((*own, *others), 1):
            sock = None
            try:
                sock = create(family, socket.SOCK_STREAM)
                on_failure.callback(sock.close)
                bind_socket(sock, (host, port, *scope))
            except OSError as error:
                # A name may also resolve to other machines, and IPv6 may be switched off.
                is_absent = error.errno in (_NO_FAMILY if sock is None else (errno.EADDRNOTAVAIL,))
                if is_absent and (bound or at < len(own)):
                    if sock is not None:
                        sock.close()
                    continue
                if not bound:
                    raise
                failure = BindError(*error.args)
                failure.host = str(host)
                raise failure from error
            bound.append(sock)
            port = sock.getsockname()[1]
        on_failure.pop_all()
    return bound
