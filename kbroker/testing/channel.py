"""Messages between a test and the process of its broker: JSON objects, each after its length.

The end of the stream is a message too. From the test, it means: stop. From the broker's process, it
means that the process and its files on disk are gone.
"""

from __future__ import annotations

import json
import struct
from typing import TYPE_CHECKING, Any, TypeAlias

if TYPE_CHECKING:
    from collections.abc import Callable

Message: TypeAlias = "dict[str, Any]"

_LENGTH = struct.Struct(">I")


class Channel:
    """A message stream. `read(n)` returns up to n bytes, empty at EOF. `write` sends all."""

    def __init__(self, read: Callable[[int], bytes], write: Callable[[bytes], object]) -> None:
        self._read = read
        self._write = write

    def send(self, message: Message) -> None:
        """Send a message. Raises OSError if the other end is closed."""
        data = json.dumps(message).encode()
        self._write(_LENGTH.pack(len(data)) + data)

    def receive(self) -> Message | None:
        """Return the next message, or None at EOF, even mid-message. Raises OSError on failure."""
        length = read_exactly(self._read, _LENGTH.size)
        data = None if length is None else read_exactly(self._read, *_LENGTH.unpack(length))
        return None if data is None else json.loads(data)


def read_exactly(read: Callable[[int], bytes], count: int) -> bytes | None:
    """Read `count` bytes, or return None if the stream ends before."""
    pieces = []
    while count:
        piece = read(count)
        if not piece:
            return None
        pieces.append(piece)
        count -= len(piece)
    return b"".join(pieces)
