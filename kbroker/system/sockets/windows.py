"""Sockets on Windows. `posix.py` says what each name means."""

import ctypes
import errno
import os
import socket
import struct
import sys
from ctypes import wintypes
from ipaddress import ip_address
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    import _socket
    from collections.abc import Callable

    from .interface import Poller, Readable

assert sys.platform == "win32"

ARE_DESCRIPTORS: Final[bool] = False
CAN_RESERVE_FOR_NODES: Final[bool] = False
CAN_SHARE_PORTS: Final[bool] = False
GONE_BEFORE_ACCEPT: Final = (errno.WSAECONNABORTED, errno.WSAECONNRESET)
MORE_FOLLOWS: Final[int] = 0

_PIECE_BYTES: Final = 256 * 1024  # so that little is read in vain when the client is slow
_WILDCARDS: Final = ("", "0.0.0.0", "::")
_SIO_TCP_INITIAL_RTO: Final = 0x98000011
# TCP_INITIAL_RTO_PARAMETERS: TCP_INITIAL_RTO_UNSPECIFIED_RTT, ..._NO_SYN_RETRANSMISSIONS
_NO_SECOND_SYN: Final = struct.pack("HBx", 0xFFFF, 0xFE)
_WINSOCK_ERRORS: Final = range(10_000, 12_000)
# Winsock's own texts are long, and in the user's language.
_TEXTS: Final = {
    errno.WSAEADDRINUSE: "Address already in use",
    errno.WSAEADDRNOTAVAIL: "Cannot assign requested address",
    errno.WSAECONNREFUSED: "Connection refused",
    errno.WSAECONNRESET: "Connection reset by peer",
    errno.WSAETIMEDOUT: "Connection timed out",
}

# Neither Python nor pywin32 offers this control code.
_ioctl = ctypes.WinDLL("ws2_32").WSAIoctl
_ioctl.argtypes = [
    *(ctypes.c_size_t, wintypes.DWORD),
    *(wintypes.LPCVOID, wintypes.DWORD, wintypes.LPVOID, wintypes.DWORD, wintypes.LPDWORD),
    *(wintypes.LPVOID, wintypes.LPVOID),
]


def bind_for_listening(sock: _socket.socket, address: tuple[object, ...]) -> None:
    # Here SO_REUSEADDR would let other programs take the port. SO_EXCLUSIVEADDRUSE adds protection
    # only to a wildcard address, and fails while connections of an earlier listener linger. See
    # Microsoft's "Using SO_REUSEADDR and SO_EXCLUSIVEADDRUSE".
    _check_overlapping(sock.family, address)
    if address[0] in _WILDCARDS:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_EXCLUSIVEADDRUSE, 1)
        try:
            sock.bind(address)
            return
        except OSError:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_EXCLUSIVEADDRUSE, 0)
    sock.bind(address)


def refuse_connections(
    bound: _socket.socket, create: Callable[[int, int], _socket.socket]
) -> _socket.socket | None:
    """Return no peer: a socket that is only bound refuses connections."""
    return None


def _check_overlapping(family: int, address: tuple[object, ...]) -> None:
    """Raise OSError if the port is in use on an address that the same local clients would reach.

    Windows lets one program have a port on the wildcard and another on 127.0.0.1, which then gets
    the local clients of both.
    """
    host, port = address[:2]
    if not port:
        return
    other = "::" if family == socket.AF_INET6 else "0.0.0.0"
    if host in _WILDCARDS:
        other = "::1" if family == socket.AF_INET6 else "127.0.0.1"
    try:
        with socket.socket(family) as probe:
            probe.bind((other, port))
    except OSError as error:
        if error.errno == errno.WSAEADDRINUSE:  # the real bind reports any other fault
            raise


async def connect(host: str, port: int) -> socket.socket:
    import trio

    found = await trio.socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    if not all(ip_address(address[0]).is_loopback for *_, address in found):
        return socket.socket(fileno=(await trio.open_tcp_stream(host, port)).socket.detach())
    # Windows repeats a refused attempt for two seconds, which would delay each failover.
    errors: list[OSError] = []
    for family, kind, _, _, address in found:
        try:
            with trio.socket.socket(family, kind) as sock:
                _refuse_at_once(sock.fileno())
                await sock.connect(address)
                return socket.socket(family, kind, fileno=sock.detach())
        except OSError as error:
            errors.append(error)
    # A machine without IPv6 fails in another way on ::1, which says nothing about the port.
    raise max(errors, key=lambda each: isinstance(each, ConnectionRefusedError))


def _refuse_at_once(number: int) -> None:
    # If this fails, as before Windows 10 1709, a refusal is only slower.
    parameters, returned = (_NO_SECOND_SYN, len(_NO_SECOND_SYN)), wintypes.DWORD()
    _ioctl(number, _SIO_TCP_INITIAL_RTO, *parameters, None, 0, ctypes.byref(returned), None, None)


def send_file(sock: socket.socket, file: Readable, position: int, size: int) -> int:
    # TransmitFile would keep the file open until a slow client has read all, and desktop editions
    # allow only two at a time.
    piece = file.read_at(position, min(size, _PIECE_BYTES))
    return sock.send(piece) if piece else 0


def has_hung_up(number: int) -> bool:
    return False


def unacknowledged_bytes(sock: object) -> int:
    raise OSError(errno.ENOTSUP, "Windows does not count unacknowledged bytes")


def error_text(error: OSError) -> str:
    if error.errno in _WINSOCK_ERRORS:
        assert error.errno is not None
        return _TEXTS.get(error.errno) or ctypes.FormatError(error.errno).rstrip(". \r\n")
    return os.strerror(error.errno) if error.errno and error.errno > 0 else str(error)


def open_poller() -> tuple[Poller | None, int]:
    return None, 0  # Trio's completion port watches each socket for a task of its own
