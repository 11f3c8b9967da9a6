"""One segment of a log: the file of record batches. `segment_indexes.py` has its indexes.

Kafka's LogSegment. The base offset is a lower bound of the offsets in it. A segment opens its file,
and reads its size and its indexes, only when they are needed. So a broker with 10,000 partitions
starts without touching them. The callers are responsible for offsets, rolls and recovery.
"""

import logging
import struct
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from kbroker.storage import file_names
from kbroker.storage.errors import CorruptBatch, DiskError
from kbroker.storage.record.any_format import SIZE_MIN, first_offset, length_min, read_header
from kbroker.storage.record.batch import (
    HEADER,
    INT64_MAX,
    LAST_OFFSET_DELTA_AT,
    LOG_OVERHEAD,
    MAGIC,
)

from . import batch_scan
from .index_checks import has_later_timestamp, index_defect
from .offset_index import MAX_RELATIVE_OFFSET
from .segment_indexes import SegmentIndexes

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from random import Random

    from kbroker.storage.disk.interface import Disk, File
    from kbroker.storage.log_config import LogConfig
    from kbroker.storage.record.batch import BatchHeader

logger = logging.getLogger("kbroker.storage.segment")

# Base offset, length, magic, and the last offset delta, which only format 2 has.
_SEARCHED = struct.Struct(">qi4xb6xi")
_SEARCHED_BYTES = LAST_OFFSET_DELTA_AT + 4
_LENGTH = struct.Struct(">8xi")
BOOKMARKS_MAX = 20
_MIN_LENGTH = HEADER - LOG_OVERHEAD
_LARGE_BATCH_BYTES = 8192  # twice the default index.interval.bytes
_PREFETCH_BYTES_MAX = 128 * 1024  # a search may wait for this read


class LogSegment:
    """A log file with its indexes. Not thread-safe."""

    __slots__ = (
        "_bookmarks",
        "_config",
        "_file",
        "_first_timestamp",
        "_is_gap_noted",
        "_last_offset",
        "_offset_before_tail",
        "_size",
        "_tail_batch_bytes",
        "_tail_position",
        "base_offset",
        "created_ms",
        "directory",
        "disk",
        "indexes",
        "is_written",
        "roll_jitter_ms",
        "suffix",
    )

    def __init__(
        self,
        disk: Disk,
        directory: str,
        base_offset: int,
        config: LogConfig,
        *,
        created_ms: int,
        roll_jitter_ms: int = 0,
        suffix: str = "",
    ) -> None:
        """Describe a segment. Rolling uses `created_ms` until a batch has a timestamp."""
        self._config = config
        self._file: File | None = None
        self._size = -1  # not known yet
        self._first_timestamp: int | None = None
        self._is_gap_noted = False
        # A shortcut to the last append, which most readers want: offsets above
        # `_offset_before_tail` are at or after `_tail_position`.
        self._tail_position = 0
        # The size of the last append if it was one batch above batch_scan.SCAN_BYTES, else 0.
        self._tail_batch_bytes = 0
        self._offset_before_tail = self._last_offset = INT64_MAX
        # Offset -> position, where recent readers will probably go on. All batches before the
        # position end below the offset.
        self._bookmarks: dict[int, int] = {}
        self.disk = disk
        self.base_offset = base_offset
        self.is_written = False  # since it was opened, so closing has work to do
        self.created_ms = created_ms
        self.directory = directory
        self.roll_jitter_ms = roll_jitter_ms
        self.suffix = suffix
        self.indexes = SegmentIndexes(disk, self.path, base_offset, config)

    def path(self, suffix: str) -> str:
        """Return the path of the segment's file with this suffix."""
        return f"{self.directory}/{file_names.file_name(self.base_offset, suffix)}{self.suffix}"

    def create(self, *, in_new_directory: bool = False) -> None:
        """Create the files of a new segment, replacing any with the same names.

        The time index is created only at the first append. Every file costs an inode, and Kafka
        creates a missing time index as long as the offset index exists.
        """
        if not in_new_directory:
            for suffix in file_names.SEGMENT_SUFFIXES:
                self.disk.unlink(self.path(suffix))
        self._file = self.disk.open(self.path(file_names.LOG), create=True)
        self._size = 0
        self.indexes.are_checked = self.indexes.is_age_known = True
        if self._config.preallocate:
            self._file.reserve(self._config.segment_bytes)
            self.is_written = True  # closing must trim the preallocated space
        # Kafka takes a log file without its offset index for a crashed one.
        self.disk.open(self.path(file_names.OFFSET_INDEX), create=True)

    @property
    def file(self) -> File:
        """The log file, which stays open while it is referenced."""
        if self._file is None:
            self._file = self.disk.open(self.path(file_names.LOG))
            if self._size < 0:
                self._size = self._file.size
            self._file.size = self._size  # the rest is only preallocated
            if not self.indexes.are_checked:
                self._check_indexes()
                return self.file  # a failed rebuild closes it
        return self._file

    @property
    def size(self) -> int:
        """The total size of the batches in bytes."""
        if self._size < 0:
            self._size = self.disk.size(self.path(file_names.LOG))
        return self._size

    def forget_size(self) -> None:
        """Close the files, and read the size again, after the log file was changed by its path."""
        self.release()
        self._size = -1

    @property
    def is_open(self) -> bool:
        """Whether its log file is open here."""
        return self._file is not None

    @contextmanager
    def briefly_open(self) -> Iterator[None]:
        """Close the files after the block, unless they were open before it."""
        was_open = self.is_open
        try:
            yield
        finally:
            if not was_open:
                self.release()

    def check_indexes(self) -> None:
        """Check the indexes as the first read does, for a caller that needs only them."""
        if not self.indexes.are_checked:
            with self.briefly_open():
                _ = self.file

    def plan_age_check(self) -> Callable[[], bool]:
        """Return a call that tells whether the time index lacks a later timestamp.

        It reads the headers behind the last entry, which may be most of the segment if timestamps
        do not rise. So it may run in a thread.
        """
        self.check_indexes()
        with self.briefly_open():
            timestamp, offset = self.indexes.max_timestamp_and_offset()
            position = self.indexes.offset.lookup(offset)[1]
            file = self.file
        return partial(has_later_timestamp, file, position, self.size, self.base_offset, timestamp)

    def append(
        self,
        batches: memoryview | bytes,
        last_offset: int,
        max_timestamp: int,
        offset_of_max_timestamp: int,
    ) -> int:
        """Write whole batches, whose offsets must fit (`fits`), and return their position.

        `max_timestamp` is their largest timestamp, and `offset_of_max_timestamp` the last offset of
        the first batch that has it. Raises DiskError if the write fails, and appends nothing then.
        """
        file = self._file or self.file
        indexes = self.indexes
        if indexes.is_entry_due:
            indexes.reserve_entry()  # first, because nothing may fail after the write
        if not self._size:
            # Create the empty time index now, or the next start would have to rebuild it.
            self.disk.open(self.path(file_names.TIME_INDEX), create=True)
        position = file.append(batches)
        size = len(batches)
        self._size = position + size
        self.is_written = True
        if not position:
            self._first_timestamp = max_timestamp
        indexes.add(position, size, last_offset, max_timestamp, offset_of_max_timestamp)
        # The rest only spares `find` a search, since most fetches want the latest append.
        self._tail_position = position
        is_one_long_batch = (
            size > batch_scan.SCAN_BYTES and _LENGTH.unpack_from(batches)[0] + LOG_OVERHEAD == size
        )
        self._tail_batch_bytes = size if is_one_long_batch else 0
        self._offset_before_tail = self._last_offset
        self._last_offset = last_offset
        return position

    def fits(self, last_offset: int) -> bool:
        """Return True if the offset, relative to the base offset, fits in 31 bits."""
        return 0 <= last_offset - self.base_offset <= MAX_RELATIVE_OFFSET

    def should_roll(
        self,
        config: LogConfig,
        append_bytes: int,
        max_timestamp: int,
        last_offset: int,
        now_ms: int,
    ) -> bool:
        """Return True if this append needs a new segment (Kafka's shouldRoll)."""
        size = self._size if self._size >= 0 else self.size  # saves each append a call
        if size > config.segment_bytes - append_bytes:
            return True
        if size > 0:
            first_timestamp = self._first_timestamp
            if first_timestamp is None or first_timestamp < 0:
                waited_ms = self.waited_ms(now_ms, max_timestamp)
            else:
                waited_ms = max_timestamp - first_timestamp
            if waited_ms > config.segment_ms - self.roll_jitter_ms:
                return True
        return (
            self.indexes.offset.is_full()
            or self.indexes.time.is_full()
            or not 0 <= last_offset - self.base_offset <= MAX_RELATIVE_OFFSET
        )

    def waited_ms(self, now_ms: int, max_timestamp: int) -> int:
        """Return the segment's age for time-based rolling.

        It counts from the first batch's timestamp if there is one, else from the segment's
        creation.
        """
        first_timestamp = self.first_timestamp()
        if first_timestamp is not None and first_timestamp >= 0:
            return max_timestamp - first_timestamp
        return now_ms - self.created_ms

    def first_timestamp(self) -> int | None:
        """Return the first batch's largest timestamp, or None if the segment is empty."""
        if self._first_timestamp is None and self.size >= SIZE_MIN:
            self._first_timestamp = read_header(self.file.read_at(0, HEADER)).max_timestamp
        return self._first_timestamp

    def largest_timestamp(self) -> int:
        """Return the time that retention uses: the largest timestamp, else the mtime."""
        timestamp = self.indexes.max_timestamp_and_offset()[0]
        return timestamp if timestamp >= 0 else self.modified_ms()

    def modified_ms(self) -> int:
        """Return the modification time of the log file."""
        return self.disk.modified_ms(self.path(file_names.LOG))

    def locate(self, offset: int) -> tuple[int, int] | None:
        """Return (position, size) of the first batch ending at or above `offset`, or None.

        Raises CorruptBatch if the file is damaged, and UnknownFormat for a later format.
        """
        found = self.find(offset)
        return None if found is None else found[:2]

    def find(self, offset: int) -> tuple[int, int, bytes] | None:
        """Search like `locate`, and also return the bytes already read from that position.

        They may be empty, or extend past the batch.
        """
        file = self._file or self.file
        end = self._size
        chunk = b""
        if offset > self._offset_before_tail:
            position = self._tail_position
            if self._tail_batch_bytes and offset <= self._last_offset:
                return position, self._tail_batch_bytes, b""
        elif offset in self._bookmarks:
            position = self._bookmarks[offset]
        else:
            position, ahead, ahead_end = self.indexes.offset.positions_around(offset, end)
            if position + _LARGE_BATCH_BYTES <= ahead <= end - _SEARCHED_BYTES:
                # Each large batch has an entry, so the next entry is probably the wanted batch.
                # If it is not cached, this takes one disk read instead of three: the header
                # before it, its own header and its records.
                file.prefetch(ahead, min(ahead_end - ahead, _PREFETCH_BYTES_MAX))
                read = file.read_at(ahead, batch_scan.SCAN_BYTES)
                if int.from_bytes(read[:8]) <= offset:
                    position, chunk = ahead, read
        while position + _SEARCHED_BYTES <= end:
            chunk = chunk or file.read_at(position, batch_scan.SCAN_BYTES)
            at = 0
            limit = min(len(chunk), end - position) - _SEARCHED_BYTES
            while at <= limit:
                last_offset, length, magic, delta = _SEARCHED.unpack_from(chunk, at)
                if magic == MAGIC:
                    last_offset += delta
                elif not 0 <= magic < MAGIC:
                    batch_scan.check_whole(file, chunk, at, position, end, self.base_offset)
                if length < _MIN_LENGTH and length < length_min(magic):
                    raise CorruptBatch(
                        f"{file.path}: invalid batch length {length} at position {position + at}"
                    )
                if last_offset >= offset:
                    if last_offset < self._last_offset:
                        self._add_bookmarks(last_offset, position + at, LOG_OVERHEAD + length)
                    return position + at, LOG_OVERHEAD + length, chunk[at:]
                at += LOG_OVERHEAD + length
            if not at:
                raise CorruptBatch(
                    f"{file.path}: {len(chunk)} bytes at position {position} of {end} hold no "
                    "whole batch"
                )
            position += at
            chunk = b""
        if position + SIZE_MIN == end:
            # The smallest format 0 batch is one byte shorter than the loop above needs.
            for at, header in self.headers(position):
                if header.last_offset >= offset:
                    return at, header.size_bytes, b""
        return None

    def note_gap(self, offset: int, end_offset: int, *, is_torn: bool) -> None:
        """Warn once that a reader of `offset` goes on at the next segment, unless that is usual."""
        if not self._is_gap_noted and (is_torn or not self._config.compacts):
            self._is_gap_noted = True
            logger.warning(
                "%s has no records from offset %d to %d. Unless compaction has removed them, they "
                "are lost",
                *(self.directory, max(offset, self.base_offset), end_offset - 1),
            )

    def _add_bookmarks(self, last_offset: int, position: int, size: int) -> None:
        """Remember where a reader goes on after this batch, and after all that are written."""
        bookmarks = self._bookmarks
        while len(bookmarks) >= BOOKMARKS_MAX:
            del bookmarks[next(iter(bookmarks))]  # the oldest, whose reader has probably gone on
        if HEADER <= size < _LARGE_BATCH_BYTES:  # the index finds large batches, and prefetches
            bookmarks[last_offset + 1] = position + size
        bookmarks[self._last_offset + 1] = self._size

    def batches(self, position: int, end: int | None = None) -> Iterator[tuple[int, memoryview]]:
        """Iterate over (position, batch) from `position` to `end`, or the current size.

        Reads ahead a bounded buffer, or one larger batch. Raises CorruptBatch for bad framing, and
        UnknownFormat for a later format. The contents are not checked.
        """
        file = self._file or self.file
        return batch_scan.batches(
            file, position, self._size if end is None else end, self.base_offset
        )

    def headers(
        self, position: int = 0, end: int | None = None
    ) -> Iterator[tuple[int, BatchHeader]]:
        """Iterate over (position, header) from `position` to `end`, like `batches`."""
        file = self._file or self.file
        return batch_scan.headers(
            file, position, self._size if end is None else end, self.base_offset
        )

    def next_offset(self) -> int:
        """Return the end offset, or the base if empty. Reads from the last index entry."""
        last = self.last_header()
        return self.base_offset if last is None else last.next_offset

    def last_header(self) -> BatchHeader | None:
        """Return the header of the last batch, or None if empty."""
        file = self.file
        assert file.size >= self._size
        last = None
        for _, header in self.headers(self.indexes.offset.last_entry()[1]):
            last = header
        return last

    def deactivate(self) -> None:
        """Finish writing: index the largest timestamp for retention, and trim the files."""
        self.indexes.finish()
        self._tail_batch_bytes = 0  # a read checks the header, which may be old by then
        if self._config.preallocate and self.disk.size(self.path(file_names.LOG)) > self.size:
            self.file.truncate(self.size)  # only if needed: retention may use the mtime

    def truncate_to(self, offset: int, now_ms: int) -> int:
        """Drop the batches that end at or above `offset`, and return the new end offset.

        That is `offset`, or the base offset of a batch that contained it.
        """
        found = self.locate(offset)
        self.indexes.truncate_to(offset)
        if found is not None:
            batch = memoryview(self.file.read_at(*found))
            offset = min(offset, first_offset(batch))
            self.cut(found[0])
        if not self._size:
            self.created_ms = now_ms
            self._first_timestamp = None
        self.indexes.rescan(self.headers)
        return offset

    def cut(self, position: int) -> None:
        """Truncate the log file at `position`."""
        self.file.truncate(position)
        self._size = position
        self._tail_batch_bytes = 0
        self._bookmarks.clear()
        self.is_written = True

    def release(self) -> None:
        """Close the files without writing, after a disk failure or before deletion."""
        self.indexes.release()
        self._file = None

    def release_descriptors(self) -> None:
        """Close the files until their next use. Raises DiskError on failure."""
        self._file = None  # first of all: trimming the indexes needs a descriptor
        self.indexes.close()

    def rename(self, suffix: str) -> list[str]:
        """Change the files' extra suffix, such as `.deleted`, and return the new paths."""
        old = [self.path(kind) for kind in file_names.SEGMENT_SUFFIXES]
        self.suffix = suffix
        renamed = []
        for kind, before in zip(file_names.SEGMENT_SUFFIXES, old, strict=True):
            with suppress(FileNotFoundError):  # there may be no transaction index
                self.disk.rename(before, self.path(kind))
                renamed.append(self.path(kind))
        self._moved()
        return renamed

    def update_directory(self, directory: str) -> None:
        """Update the paths after the partition's directory was renamed."""
        self.directory = directory
        self._moved()

    def unlink(self) -> None:
        """Remove its files. Readers that hold the log file can still read it."""
        self.release()
        for suffix in file_names.SEGMENT_SUFFIXES:
            self.disk.unlink(self.path(suffix))

    def _moved(self) -> None:
        if self._file is not None:
            self._file.path = self.path(file_names.LOG)
        self.indexes.update_paths(self.path)

    def _check_indexes(self) -> None:
        try:
            defect = index_defect(self.file, self.indexes.offset, self.indexes.time)
        except DiskError:
            self._file = None  # so that the next use checks again
            raise
        if defect is not None:
            logger.warning("%s: rebuilding the indexes: %s", self.path(file_names.LOG), defect)
            try:
                self.rebuild_indexes()
            except CorruptBatch as error:
                logger.warning("%s. The segment is read without indexes", error)
        self.indexes.are_checked = True

    def rebuild_indexes(self) -> None:
        """Rebuild the offset and time indexes from the batch headers, and sync them.

        Raises CorruptBatch for a damaged log file. The segment then works without these indexes,
        and their absence makes the next start recover it.
        """
        try:
            with self.replacing_indexes():
                self._index_headers()
        except CorruptBatch:
            self.disk.unlink(self.indexes.offset.path)
            self.disk.unlink(self.indexes.time.path)
            self.indexes.are_checked = True  # or each use would try again
            raise

    @contextmanager
    def replacing_indexes(self, *, with_txn_index: bool = False) -> Iterator[None]:
        """Let the block write new indexes, which replace the old ones once they are durable.

        If the block fails, the old ones stay, and the segment's next use checks them again.
        """
        from .index_rebuild import IndexRebuild  # a usual start does without it

        indexes = (self.indexes.txn, self.indexes.time, self.indexes.offset)
        rebuild = IndexRebuild(self.disk, indexes if with_txn_index else indexes[1:])
        was_written = self.is_written
        self.indexes.release()
        try:
            rebuild.begin()
            yield
            self.indexes.release()
            rebuild.install(self.file, self.directory)
        except BaseException:
            self.release()
            self.indexes.distrust()
            self.is_written = was_written
            rebuild.discard()
            raise
        finally:
            rebuild.end()

    def _index_headers(self) -> None:
        self.reset_indexes()
        last_offset = -1
        for position, header in self.headers():
            if header.last_offset <= last_offset or not self.fits(header.last_offset):
                raise CorruptBatch(
                    f"{self.file.path}: invalid offset {header.last_offset} at position {position}"
                )
            last_offset = header.last_offset
            self.indexes.add_stored(position, header)
        self.deactivate()

    def reset_indexes(self) -> None:
        """Reset the indexes for their `add_stored`. Old entries stay on disk until `deactivate`.

        Use it within `replacing_indexes`, unless the next start repeats an interrupted rebuild.
        """
        self.is_written = True
        has_time_index = self.size > 0 or self.disk.exists(self.indexes.time.path)
        self.indexes.reset(with_time_index=has_time_index)


def new_segment(
    disk: Disk,
    directory: str,
    base_offset: int,
    config: LogConfig,
    now_ms: int,
    rng: Random,
    *,
    suffix: str = "",
) -> LogSegment:
    """Create a segment object with random roll jitter, without creating its files."""
    jitter_ms = min(config.segment_jitter_ms, config.segment_ms)
    return LogSegment(
        disk,
        directory,
        base_offset,
        config,
        created_ms=now_ms,
        roll_jitter_ms=rng.randrange(jitter_ms) if jitter_ms > 0 else 0,
        suffix=suffix,
    )
