"""Files and directories that wait to be removed. Kafka deletes in two steps.

They are renamed at once (`.deleted`, `-delete`), and removed after `file.delete.delay.ms` by the
caller of `take_expired`, so that fetches in progress can finish. After a crash in between, the next
start finds the names and removes the files.
"""

import heapq
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from .interface import Disk


class Deletion(NamedTuple):
    """One file or directory tree to remove. `run` blocks and may be called in a thread."""

    due_ms: int
    path: str
    is_dir: bool

    def run(self, disk: Disk) -> None:
        """Remove the path if it still exists. Raises DiskError on failure."""
        if self.is_dir:
            disk.remove_tree(self.path)
        else:
            disk.unlink(self.path)


class Deletions:
    """The pending deletions of any number of logs, soonest first."""

    __slots__ = ("_checked_ms", "_heap")

    def __init__(self) -> None:
        self._heap: list[Deletion] = []
        self._checked_ms = 0

    def __len__(self) -> int:
        return len(self._heap)

    def add(self, path: str, due_ms: int, *, is_dir: bool = False) -> None:
        heapq.heappush(self._heap, Deletion(due_ms, path, is_dir))

    def take_expired(self, now_ms: int) -> list[Deletion]:
        """Pop the deletions that are due, soonest first, for the caller to `run`.

        If the clock was set back since the last call, so are the times of all deletions.
        """
        back_ms, self._checked_ms = self._checked_ms - now_ms, now_ms
        if back_ms > 0:
            self._heap = [each._replace(due_ms=each.due_ms - back_ms) for each in self._heap]
        expired = []
        while self._heap and self._heap[0].due_ms <= now_ms:
            expired.append(heapq.heappop(self._heap))
        return expired
