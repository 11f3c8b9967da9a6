"""The last stored batches. A request that is held up can end after its own retry."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from .events import Written

WRITES_MAX: Final = 1000
BYTES_MAX: Final = 8 << 20


class RecentWrites:
    def __init__(self) -> None:
        self.writes: deque[Written] = deque()
        self.forgotten_until_s = float("-inf")
        self._size_bytes = 0

    def add(self, write: Written) -> None:
        self.writes.append(write)
        self._size_bytes += len(write.content)
        while len(self.writes) > WRITES_MAX or self._size_bytes > BYTES_MAX:
            oldest = self.writes.popleft()
            self._size_bytes -= len(oldest.content)
            self.forgotten_until_s = oldest.by.time_s
