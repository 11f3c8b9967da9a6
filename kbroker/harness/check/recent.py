"""Keeps recently produced batches, because a delayed request can finish after its own retry."""

from collections import deque
from typing import TYPE_CHECKING, Final

from .libraries import LIBRARIES

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .batches import Digest
    from .events import ClientKey, Written

WRITES_MAX: Final = 1000
BYTES_MAX: Final = 8 << 20
EARLIER_BATCHES: Final = 16  # searched for records that the application duplicates on purpose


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

    def of_writer(self, write: Written) -> list[Written]:
        """Return the recent batches that have the same client and topic as `write`."""
        key = writer_of(write)
        return [each for each in self.writes if writer_of(each) == key]

    def acknowledged_before(self, write: Written) -> Iterator[Digest]:
        """Yield hashes of the last acknowledged records of a client and topic before `write`.

        If the client sends one of these records again, that is deliberate and not a retry.
        """
        others = self.of_writer(write)
        before = [e for e in others if failure_of(e) is None and e.arrived_s <= write.arrived_s]
        for earlier in before[-EARLIER_BATCHES:]:
            yield from earlier.batch.digests


def writer_of(write: Written) -> tuple[str, ClientKey]:
    return write.place.topic, write.by.client


def failure_of(write: Written) -> str | None:
    """Return the failure that will make the client retry a batch, or None if there is none."""
    is_whole = LIBRARIES[write.by.library].retries_whole_requests
    return write.failure or (write.request_failure if is_whole else None)
