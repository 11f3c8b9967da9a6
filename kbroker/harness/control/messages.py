"""The control messages between tests, brokers and their `Hub`: length-prefixed `marshal` data.

A test and its broker's process exchange dicts on a socket pair (`kbroker/testing/child.py`).

The `Hub` (the test hub) listens on a loopback port. A peer first sends the hub's secret, and
nothing is decoded before that is checked. Then each message is a tuple:

    (CALL, id, name, arguments)    (RESULT, id, "", value)    (ERROR, id, class name, message)

The test's process imports this module, so it must not import Trio.
"""

import marshal
import struct
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from .errors import BY_NAME

if TYPE_CHECKING:
    import _socket

CALL, RESULT, ERROR = range(3)
LENGTH: Final = struct.Struct(">I")
# The hub keeps the time limits of operations. A caller's additional one is for a hub that hangs.
PATIENCE_S: Final = 240.0

type Message = tuple[int, int, str, Any]
type Fields = dict[str, Any]


class HubAddress(NamedTuple):
    """The loopback port of a test hub (`Hub`), and the secret that callers must send."""

    port: int
    secret: str


def encode(message: Message | Fields) -> bytes:
    """Frame a message. Raises ValueError for other than built-in types, even their subclasses."""
    body = marshal.dumps(message)
    return LENGTH.pack(len(body)) + body


def decode(body: bytes | bytearray) -> Message:
    message: Message = marshal.loads(body)
    return message


def receive(socket: _socket.socket) -> Any:
    """Wait for the next message. Return None at EOF, even mid-message. Raises OSError."""
    length = _receive_exactly(socket, LENGTH.size)
    body = length and _receive_exactly(socket, *LENGTH.unpack(length))
    return decode(body) if body else None


def result_of(response: Message) -> Any:
    """Return the value of a response. Raises the ControlError that it carries, if any."""
    kind, _, name, value = response
    if kind == ERROR:
        raise BY_NAME[name](value)
    return value


def _receive_exactly(socket: _socket.socket, count: int) -> bytes | None:
    pieces = []
    while count:
        piece = socket.recv(count)
        if not piece:
            return None
        pieces.append(piece)
        count -= len(piece)
    return b"".join(pieces)
