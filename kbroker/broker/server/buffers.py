"""Memory for requests: a pool of read buffers, and the limit on bytes that are half received.

A connection holds a buffer only while it has bytes to read; an idle one holds none.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

POOLED_BUFFER_BYTES = 256 * 1024
POOLED_BUFFERS_MAX = 8
# Above this, a connection with a partial request copies it out and returns its buffer.
LENT_BUFFERS_MAX = 32


class BufferPool:
    """A pool of equal-sized buffers. Surplus ones are left to the garbage collector.

    Any connection may read into `spare`. To keep those bytes while others read, it calls `take`.
    """

    __slots__ = ("_free", "lent", "spare")

    def __init__(self) -> None:
        self.spare = _new_buffer()
        self._free: deque[memoryview] = deque(maxlen=POOLED_BUFFERS_MAX)
        self.lent = 0

    @property
    def is_scarce(self) -> bool:
        """Whether connections should return their buffer before they wait."""
        return self.lent > LENT_BUFFERS_MAX

    def take(self) -> memoryview:
        """Lend the spare buffer with its contents, and replace it."""
        self.lent += 1
        taken, self.spare = self.spare, self._free.pop() if self._free else _new_buffer()
        return taken

    def give_back(self, buffer: memoryview) -> None:
        """Return an unreferenced buffer to the pool. Buffers that it has not lent are ignored."""
        if len(buffer) == POOLED_BUFFER_BYTES and buffer is not self.spare:
            self.lent -= 1
            self._free.append(buffer)


class RequestMemory:
    """Enforces `queued.max.request.bytes`, like Kafka's SimpleMemoryPool.

    A partly received request reserves its whole size, which is granted if any memory is left. It
    can therefore always complete, and the limit is exceeded by at most one request. A request that
    arrives in one read is handled in place and reserves nothing. A wide request holds its size
    until it is decoded.
    """

    __slots__ = ("_left", "_waiting", "is_limited")

    def __init__(self, bytes_max: int) -> None:
        self.is_limited = bytes_max > 0
        self._left = bytes_max
        self._waiting: dict[Callable[[], None], None] = {}  # in the order in which they came

    def take(self, size: int, again: Callable[[], None]) -> bool:
        """Reserve `size` bytes until `give_back`, and return True.

        If memory is exhausted, return False and call `again` when the caller should retry.
        """
        if self._left <= 0:
            self._waiting[again] = None
            return False
        self._left -= size
        return True

    def hold(self, size: int) -> None:
        """Reserve `size` bytes that are in memory already, until `give_back`."""
        self._left -= size

    def forget(self, again: Callable[[], None]) -> None:
        """Cancel a wait for memory."""
        self._waiting.pop(again, None)

    def give_back(self, size: int) -> None:
        self._left += size
        while self._left > 0 and self._waiting:
            again = next(iter(self._waiting))
            del self._waiting[again]
            again()


def _new_buffer() -> memoryview:
    return memoryview(bytearray(POOLED_BUFFER_BYTES))
