"""The memory of requests that are half received, or that wait."""

from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

# Connections reuse buffers of this size. A larger frame has a buffer of its own.
POOLED_BUFFER_BYTES = 256 * 1024


def kept(records: memoryview) -> memoryview:
    """Return records that stay valid after their handler returns: a copy, if that is necessary."""
    has_own_buffer = len(memoryview(records.obj)) > POOLED_BUFFER_BYTES
    return records if has_own_buffer else memoryview(bytearray(records))


class RequestMemory:
    """Enforces `queued.max.request.bytes`, like Kafka's SimpleMemoryPool.

    A partly received request reserves its whole size, which is granted if any memory is left. It
    can therefore always complete, and the limit is exceeded by at most one request. A request that
    arrives in one read is handled in place and reserves nothing. A wide request holds its size
    until it is decoded, and a Produce until its batches are appended.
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

    @contextmanager
    def holding(self, size: int) -> Iterator[None]:
        """Hold `size` bytes until the block ends."""
        self.hold(size)
        try:
            yield
        finally:
            self.give_back(size)

    def forget(self, again: Callable[[], None]) -> None:
        """Cancel a wait for memory."""
        self._waiting.pop(again, None)

    def give_back(self, size: int) -> None:
        self._left += size
        while self._left > 0 and self._waiting:
            again = next(iter(self._waiting))
            del self._waiting[again]
            again()
