"""The interface to the network: byte transports and listeners.

A `Transport` never buffers. Its `*_nowait` calls do what the operating system can do at once and
raise `BlockingIOError` otherwise; its `wait_*` calls wait. `tests/sim/simulator/network.py`
implements it in memory.
"""

import errno
import os
import socket
from abc import ABC, abstractmethod
from typing import TYPE_CHECKING, Protocol

import trio

from kbroker.common import descriptors
from kbroker.storage.errors import DiskError
from kbroker.system import sockets
from kbroker.system.sockets import MORE_FOLLOWS, send_file

from .binding import LOOPBACK_IPV4, LOOPBACK_IPV6, looking_up
from .reserved_port import reserve_port

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kbroker.storage.disk.interface import File

    from .reserved_port import ReservedPort

RECEIVE_BYTES = 64 * 1024


class Transport(Protocol):
    """One connection's bytes, both ways."""

    local_address: tuple[str, int]
    peer_address: tuple[str, int]

    def receive_nowait(self, buffer: memoryview) -> int:
        """Read into `buffer` and return the byte count, 0 at EOF.

        Raises BlockingIOError if no data is ready.
        """
        ...

    def is_at_end(self) -> bool:
        """Return True if the peer has closed and nothing is left to receive."""
        ...

    def send_nowait(self, data: bytes | memoryview, more: bool) -> int:
        """Send from `data` and return the byte count. `more` means that more follows at once."""
        ...

    def send_file_nowait(self, file: File, position: int, size: int) -> int:
        """Send from `file`, zero-copy where possible, and return the byte count."""
        ...

    def fileno(self) -> int:
        """Return the descriptor to poll for readability, or -1 if there is none."""
        ...

    async def wait_readable(self) -> None: ...

    async def wait_writable(self) -> None: ...

    def close(self) -> None:
        """Close the transport, waking waiters with trio.ClosedResourceError. Idempotent."""
        ...


class Listener(Protocol):
    """A bound address that refuses connections until it is started."""

    address: tuple[str, int]

    def start(self, backlog: int) -> None:
        """Start listening. Raises OSError on failure."""
        ...

    async def accept(self) -> Transport: ...

    def close(self) -> None: ...


class Stream(Protocol):
    """The part of trio.abc.Stream that a client needs."""

    async def send_all(self, data: bytes) -> None: ...

    async def receive_some(self) -> bytes: ...

    async def aclose(self) -> None: ...


class WatchedStream(ABC):
    """A stream whose other end may close it while it is not in use."""

    __slots__ = ()

    @abstractmethod
    def has_ended(self) -> bool:
        """Return True if anything has arrived. Call it only while no response is due.

        Any bytes count, since TLS announces the end with some. They may be consumed.
        """


def has_ended(stream: Stream) -> bool:
    """Return True if the other end is known to have closed a stream on which nothing is due."""
    return isinstance(stream, WatchedStream) and stream.has_ended()


class Network(Protocol):
    """Creates listeners and connections."""

    def bind(self, host: str, port: int, *, both_families: bool = False) -> Sequence[Listener]:
        """Bind one listener for each address of `host`, as `bind_sockets` does. Raises OSError."""
        ...

    async def open_stream(self, host: str, port: int, receive_buffer: int = -1) -> Stream:
        """Connect to a node. `receive_buffer` is in bytes, or -1. Raises OSError on failure."""
        ...

    def look_up(self, host: str) -> Iterable[str]:
        """Resolve a host, in the format of peer addresses. Blocks. Raises OSError on failure."""
        ...


class SocketTransport:
    """A TCP connection."""

    __slots__ = ("_fd", "_socket", "local_address", "peer_address")

    def __init__(self, sock: socket.socket) -> None:
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        self._socket = sock
        self._fd = sock.fileno()
        self.local_address = _host_port(sock.getsockname())
        self.peer_address = _host_port(sock.getpeername())

    def receive_nowait(self, buffer: memoryview) -> int:
        return self._socket.recv_into(buffer)

    def is_at_end(self) -> bool:
        try:
            return not self._socket.recv(1, socket.MSG_PEEK)
        except BlockingIOError:
            return False
        except OSError:
            return True

    def send_nowait(self, data: bytes | memoryview, more: bool) -> int:
        return self._socket.send(data, MORE_FOLLOWS if more else 0)

    def send_file_nowait(self, file: File, position: int, size: int) -> int:
        try:
            return send_file(self._socket, file, position, size)
        except DiskError as error:
            raise OSError(str(error)) from error  # as sendfile fails

    def fileno(self) -> int:
        return self._fd

    async def wait_readable(self) -> None:
        await trio.lowlevel.wait_readable(self._open_fd())

    async def wait_writable(self) -> None:
        await trio.lowlevel.wait_writable(self._open_fd())

    def close(self) -> None:
        if self._socket.fileno() >= 0:
            trio.lowlevel.notify_closing(self._fd)
            self._fd = -1  # the number may be reused
            self._socket.close()

    def _open_fd(self) -> int:
        if self._fd < 0:
            raise trio.ClosedResourceError
        return self._fd


class TransportStream(WatchedStream):
    """The client's end of a transport.

    It yields only when it must wait, because a pass of the event loop costs more than sending a
    request.
    """

    __slots__ = ("_buffer", "_transport")

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._buffer = memoryview(bytearray(RECEIVE_BYTES))

    async def send_all(self, data: bytes) -> None:
        rest = memoryview(data)
        try:
            while rest:
                try:
                    rest = rest[self._transport.send_nowait(rest, False) :]
                except BlockingIOError:
                    await self._transport.wait_writable()
        except OSError as error:
            raise trio.BrokenResourceError from error

    async def receive_some(self) -> bytes:
        buffer = self._buffer
        try:
            while True:
                try:
                    return bytes(buffer[: self._transport.receive_nowait(buffer)])
                except BlockingIOError:
                    await self._transport.wait_readable()
        except OSError as error:
            raise trio.BrokenResourceError from error

    def has_ended(self) -> bool:
        try:
            self._transport.receive_nowait(self._buffer)
        except OSError as error:
            return not isinstance(error, BlockingIOError)
        return True

    async def aclose(self) -> None:
        self._transport.close()
        await trio.lowlevel.checkpoint()


async def open_stream(host: str, port: int, receive_buffer: int = -1) -> Stream:
    """Open a TCP connection. Raises OSError on failure.

    `receive_buffer` is in bytes, or -1 for the system's default.
    """
    with looking_up():
        sock = await sockets.connect(host, port)
    try:
        if receive_buffer > 0:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        return TransportStream(SocketTransport(sock))
    except OSError:
        sock.close()  # reset since it was connected
        raise


class SocketListener:
    """A listening TCP socket.

    If it only adds ::1 to a listener on 127.0.0.1, its clients count as coming from 127.0.0.1. They
    are told to continue there, so the same ACLs, quotas and limits must apply.
    """

    __slots__ = ("_descriptors_max", "_is_for_ipv4_loopback", "_port", "_send_buffer", "address")

    def __init__(self, port: ReservedPort[socket.socket], send_buffer: int, host: str) -> None:
        self._is_for_ipv4_loopback = host == LOOPBACK_IPV4
        self._port = port
        self._send_buffer = send_buffer
        self._descriptors_max = descriptors.limit()
        self.address = _host_port(port.address)

    def start(self, backlog: int) -> None:
        self._descriptors_max = int(descriptors.limit() * descriptors.CONNECTIONS_SHARE_MAX)
        self._port.listen(backlog)

    async def accept(self) -> Transport:
        while True:
            try:
                sock, _ = self._port.socket.accept()
            except BlockingIOError:
                await trio.lowlevel.wait_readable(self._port.socket)
                continue
            except OSError as error:
                # The peer left before it was accepted. Take the next one.
                if error.errno in sockets.GONE_BEFORE_ACCEPT:
                    continue
                raise
            if sockets.ARE_DESCRIPTORS and sock.fileno() >= self._descriptors_max:
                sock.close()
                raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))
            try:
                if self._send_buffer > 0:
                    sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, self._send_buffer)
                transport = SocketTransport(sock)
            except OSError:
                sock.close()  # reset between accept and here
                continue
            if self._is_for_ipv4_loopback and transport.peer_address[0] == LOOPBACK_IPV6:
                transport.peer_address = LOOPBACK_IPV4, transport.peer_address[1]
            return transport

    def close(self) -> None:
        if self._port.socket.fileno() >= 0:
            trio.lowlevel.notify_closing(self._port.socket)
            self._port.close()


class SocketNetwork:
    """TCP on this machine. Buffer sizes in bytes; -1 leaves them to the operating system."""

    __slots__ = ("_receive_buffer", "_send_buffer")

    def __init__(self, *, send_buffer: int = -1, receive_buffer: int = -1) -> None:
        self._send_buffer = send_buffer
        self._receive_buffer = receive_buffer

    def bind(self, host: str, port: int, *, both_families: bool = False) -> list[Listener]:
        reserved = reserve_port(self._create, host, port, both_families=both_families)
        return [SocketListener(each, self._send_buffer, host) for each in reserved]

    async def open_stream(self, host: str, port: int, receive_buffer: int = -1) -> Stream:
        return await open_stream(host, port, receive_buffer)

    def look_up(self, host: str) -> Iterable[str]:
        with looking_up():
            found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
        return dict.fromkeys(plain_address(str(address[0])) for *_, address in found)

    def _create(self, family: int, kind: int) -> socket.socket:
        sock = socket.socket(family, kind)
        try:
            sock.setblocking(False)
            if self._receive_buffer > 0:
                # Set before accepting: connections inherit it and negotiate their window from it.
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, self._receive_buffer)
        except OSError:
            sock.close()
            raise
        return sock


def _host_port(address: tuple[str, int] | tuple[str, int, int, int]) -> tuple[str, int]:
    return (plain_address(address[0]), address[1])


def plain_address(host: str) -> str:
    """Strip the ::ffff: prefix of an IPv4-mapped address, as Java does."""
    return host.removeprefix("::ffff:") if "." in host else host
