"""A pool of read buffers.

A connection holds a buffer only while it has bytes to read; an idle one holds none.
"""

from collections import deque

from kbroker.broker.requests.memory import POOLED_BUFFER_BYTES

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


def _new_buffer() -> memoryview:
    return memoryview(bytearray(POOLED_BUFFER_BYTES))
