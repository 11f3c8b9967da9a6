"""The three indexes of one segment, and the rule for when batches get an entry.

As in Kafka, the offset and time indexes get an entry after every `index.interval.bytes`. Space for
the entry is reserved before the batches are written, so that nothing can fail after that write.
"""

from typing import TYPE_CHECKING

from kbroker.storage import file_names

from .offset_index import OffsetIndex
from .time_index import TimeIndex
from .transaction_index import TransactionIndex

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.log_config import LogConfig
    from kbroker.storage.record.batch import BatchHeader


class SegmentIndexes:
    """A segment's offset, time and transaction indexes. Each is loaded at its first use."""

    __slots__ = (
        "_bytes_since_entry",
        "_interval_bytes",
        "_max_timestamp",
        "are_checked",
        "is_age_known",
        "is_entry_due",
        "offset",
        "time",
        "txn",
    )

    def __init__(
        self, disk: Disk, path_of: Callable[[str], str], base_offset: int, config: LogConfig
    ) -> None:
        """Describe the indexes. `path_of` returns the path of the segment's file with a suffix."""
        max_bytes = config.segment_index_bytes
        self.offset = OffsetIndex(disk, path_of(file_names.OFFSET_INDEX), base_offset, max_bytes)
        self.time = TimeIndex(disk, path_of(file_names.TIME_INDEX), base_offset, max_bytes)
        self.txn = TransactionIndex(disk, path_of(file_names.TXN_INDEX), base_offset)
        self.are_checked = False  # against the segment's batches
        self.is_age_known = False  # whether the time index is known to have the largest timestamp
        self.is_entry_due = False  # if so, `reserve_entry` must precede the next `add`
        self._interval_bytes = config.index_interval_bytes
        self._bytes_since_entry = 0
        self._max_timestamp: tuple[int, int] | None = None

    def reserve_entry(self) -> None:
        """Reserve space for the entry that is due. Raises DiskError on failure.

        A full index gets no entry. Only a rebuild can meet one, because an append rolls first.
        """
        if not (self.offset.reserve() and self.time.reserve()):
            self.is_entry_due = False

    def add(
        self,
        position: int,
        size: int,
        last_offset: int,
        max_timestamp: int,
        offset_of_max_timestamp: int,
    ) -> None:
        """Account for the batches at `position`, and give them an entry if one is due."""
        largest = self._max_timestamp or self.max_timestamp_and_offset()
        if max_timestamp > largest[0]:
            largest = self._max_timestamp = (max_timestamp, offset_of_max_timestamp)
        if self.is_entry_due:
            self.offset.append(last_offset, position)
            self.time.maybe_append(*largest)
            self._bytes_since_entry = 0
        self._bytes_since_entry += size
        self.is_entry_due = self._bytes_since_entry > self._interval_bytes

    def add_stored(self, position: int, header: BatchHeader) -> None:
        """Add a batch of the log file during a rebuild. Raises DiskError on failure."""
        if self.is_entry_due:
            self.reserve_entry()
        last_offset = header.last_offset
        self.add(position, header.size_bytes, last_offset, header.max_timestamp, last_offset)

    def max_timestamp_and_offset(self) -> tuple[int, int]:
        """Return the largest timestamp and its batch's last offset, or (-1, base offset)."""
        if self._max_timestamp is None:
            self._max_timestamp = self.time.last_entry()
        return self._max_timestamp

    def finish(self) -> None:
        """Index the largest timestamp for retention, and trim the files. Raises DiskError."""
        self.time.finish(*self.max_timestamp_and_offset())
        self.offset.trim()
        self.txn.seal()

    def truncate_to(self, offset: int) -> None:
        """Drop the entries at or above `offset`. `rescan` must follow the log file's truncation."""
        self.offset.truncate_to(offset)
        self.time.truncate_to(offset)
        self.txn.truncate_to(offset)

    def rescan(self, headers_from: Callable[[int], Iterable[tuple[int, BatchHeader]]]) -> None:
        """Find the largest timestamp from the time index and the batches after its last entry."""
        self._restart_interval()
        largest = self.time.last_entry()
        for _, header in headers_from(self.offset.lookup(largest[1])[1]):
            if header.max_timestamp > largest[0]:
                largest = (header.max_timestamp, header.last_offset)
        self._max_timestamp = largest

    def reset(self, *, with_time_index: bool) -> None:
        """Forget the offsets and timestamps. Old entries stay on disk until `finish`."""
        self.are_checked = self.is_age_known = True
        self.offset.reset()
        if with_time_index:
            self.time.reset()
        self._restart_interval()
        self._max_timestamp = None

    def distrust(self) -> None:
        """Make the segment's next use check the indexes again."""
        self.are_checked = self.is_age_known = False
        self._max_timestamp = None

    def close(self) -> None:
        """Trim and unmap the files until their next use. Raises DiskError on failure."""
        self.offset.close()
        self.time.close()
        self.txn.release()

    def release(self) -> None:
        """Unmap the files without writing. They load again when they are used."""
        self.offset.release()
        self.time.release()
        self.txn.release()

    def paths(self) -> list[str]:
        """Return the paths of the files, which a flush must sync if they exist."""
        return [self.offset.path, self.time.path, self.txn.path]

    def update_paths(self, path_of: Callable[[str], str]) -> None:
        """Follow the files after the segment or its directory was renamed."""
        self.offset.path = path_of(file_names.OFFSET_INDEX)
        self.time.path = path_of(file_names.TIME_INDEX)
        self.txn.path = path_of(file_names.TXN_INDEX)

    def _restart_interval(self) -> None:
        self._bytes_since_entry, self.is_entry_due = 0, False
