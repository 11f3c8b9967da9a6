"""The messages between a hub and its agents or tests, on a loopback connection.

The side that connects first sends the hub's secret, and nothing is decoded before that is checked.
Then each message is a tuple of plain values in `marshal` format, after its length:

    (CALL, id, name, arguments)    (RESULT, id, "", value)    (ERROR, id, class name, message)

The test's process imports this module, so it must not import Trio.
"""

from __future__ import annotations

import marshal
import struct
from typing import Any, Final, NamedTuple, TypeAlias

from .errors import BY_NAME

CALL, RESULT, ERROR = range(3)
LENGTH: Final = struct.Struct(">I")
# The hub keeps the time limits of operations. A caller's additional one is for a hub that hangs.
PATIENCE_S: Final = 240.0

Message: TypeAlias = tuple[int, int, str, Any]
Fields: TypeAlias = dict[str, Any]


class HubAddress(NamedTuple):
    """The loopback port of a hub, and the secret that it asks for."""

    port: int
    secret: str


def encode(message: Message) -> bytes:
    body = marshal.dumps(message)
    return LENGTH.pack(len(body)) + body


def decode(body: bytes | bytearray) -> Message:
    message: Message = marshal.loads(body)
    return message


def result_of(response: Message) -> Any:
    """Return the value of a response. Raises the ControlError that it carries, if any."""
    kind, _, name, value = response
    if kind == ERROR:
        raise BY_NAME[name](value)
    return value
