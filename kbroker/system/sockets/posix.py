"""Sockets on Linux, macOS and the BSDs."""

import errno
import os
import select
import selectors
import socket
import sys
from typing import TYPE_CHECKING, Final

assert sys.platform != "win32"

if TYPE_CHECKING:
    import _socket
    from collections.abc import Callable

    import trio

    from .interface import Poller, Readable

ARE_DESCRIPTORS: Final[bool] = True  # they count toward the limit on open files
# Whether another process can listen on a reserved port, if it binds as `bind_for_listening` does.
CAN_RESERVE_FOR_NODES: Final[bool] = True
# Whether users' programs are expected to bind in that way.
CAN_SHARE_PORTS: Final[bool] = sys.platform == "linux"
GONE_BEFORE_ACCEPT: Final = (errno.ECONNABORTED, errno.EPROTO)
MORE_FOLLOWS: Final[int] = getattr(socket, "MSG_MORE", 0)  # a flag of `send`, on Linux
_LOOPBACK_OF: Final = {"0.0.0.0": "127.0.0.1", "::": "::1"}
# The BSDs let one program have a port on the wildcard and another on loopback, which then gets the
# local clients of both.
_HIDDEN_BY: Final = {} if sys.platform == "linux" else _LOOPBACK_OF
_MACOS_SO_NWRITE: Final = 0x1024


def bind_for_listening(sock: _socket.socket, address: tuple[object, ...]) -> None:
    """Bind a socket, even if connections of an earlier listener linger. Raises OSError."""
    host, port = address[:2]
    if port and (loopback := _HIDDEN_BY.get(str(host))):
        try:
            with socket.socket(sock.family) as probe:
                bind_for_listening(probe, (loopback, port))
        except OSError as error:
            if error.errno == errno.EADDRINUSE:  # the real bind reports any other fault
                raise
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    sock.bind(address)


def refuse_connections(
    bound: _socket.socket, create: Callable[[int, int], _socket.socket]
) -> _socket.socket | None:
    """Make a bound socket hold its port and refuse connections. Raises OSError.

    Returns the peer to which it had to be connected, if any. That must stay open.
    """
    if sys.platform == "linux":
        return None
    # macOS drops a SYN that matches a socket which is only bound, and no BSD lets a listener share
    # its port. A connected socket matches no SYN, and is still in the way of a search for a free
    # port, and of a bind without SO_REUSEADDR. See `tcp_input` and `in_pcbbind` in XNU.
    host, _, *scope = bound.getsockname()
    peer = create(bound.family, socket.SOCK_STREAM)
    try:
        peer.bind((_LOOPBACK_OF.get(host, host), 0, *scope))
        peer.listen(1)  # the connection stays in this backlog
        bound.setblocking(False)
        if (code := bound.connect_ex(peer.getsockname())) not in (0, errno.EINPROGRESS):
            raise OSError(code, os.strerror(code))
    except OSError as error:
        peer.close()
        if error.errno == errno.EADDRNOTAVAIL:  # a wildcard's family is switched off
            return None
        raise
    return peer


async def connect(host: str, port: int) -> socket.socket:
    """Open a TCP connection. Raises OSError."""
    import trio

    return socket.socket(fileno=(await trio.open_tcp_stream(host, port)).socket.detach())


def send_file(sock: socket.socket, file: Readable, position: int, size: int) -> int:
    """Send from a file without waiting, and return the byte count. Raises OSError."""
    return os.sendfile(sock.fileno(), file.fileno(), position, size)


def has_hung_up(number: int) -> bool:
    """Return True if the peer has closed behind unread data. Only Linux can tell."""
    if not hasattr(select, "POLLRDHUP"):
        return False
    poller = select.poll()
    poller.register(number, select.POLLRDHUP)
    return bool(poller.poll(0))


def unacknowledged_bytes(sock: trio.socket.SocketType) -> int:
    """Return how many of the bytes that were sent the peer does not have yet. Raises OSError."""
    if sys.platform == "darwin":
        return sock.getsockopt(socket.SOL_SOCKET, _MACOS_SO_NWRITE)
    import fcntl
    import termios

    return int.from_bytes(fcntl.ioctl(sock.fileno(), termios.TIOCOUTQ, bytes(4)), sys.byteorder)


def error_text(error: OSError) -> str:
    """Return the cause of a socket's error, without the details that a library has added."""
    # Name resolution errors have their own, negative, codes.
    if error.errno and error.errno > 0:
        return os.strerror(error.errno)
    return error.strerror or str(error)


def open_poller() -> tuple[Poller | None, int]:
    """Return the system's poller, if it has one, and the event that means readable to it."""
    if hasattr(select, "epoll"):
        return select.epoll(), select.EPOLLIN
    if hasattr(selectors, "KqueueSelector"):
        return _Kqueue(selectors.KqueueSelector()), selectors.EVENT_READ
    return None, 0


class _Kqueue:
    """A kqueue with the interface of epoll, which is used without a selector for speed."""

    def __init__(self, selector: selectors.DefaultSelector) -> None:
        self._selector = selector

    def fileno(self) -> int:
        return self._selector.fileno()

    def register(self, fd: int, events: int, /) -> None:
        self._selector.register(fd, events)

    def unregister(self, fd: int, /) -> None:
        self._selector.unregister(fd)

    def poll(self, timeout_s: float, /) -> list[tuple[int, int]]:
        return [(key.fd, events) for key, events in self._selector.select(timeout_s)]
