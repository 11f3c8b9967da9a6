"""Finds in the copied logs the batches that a request wrote or fetched. All calls block."""

from bisect import bisect_left
from collections import defaultdict
from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.storage.checkpoint.checkpoint_files import LOG_START_OFFSET_CHECKPOINT, parse_offsets
from kbroker.storage.errors import StorageError
from kbroker.storage.file_names import LOG
from kbroker.storage.record import any_format
from kbroker.storage.record.batch import MAGIC, ControlType, control_type

from .story import NUMBER_MAX

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.harness.control.calls import Files
    from kbroker.storage.record.batch import BatchHeader
    from kbroker.storage.record.record import Record

    Batch = tuple[int, BatchHeader, memoryview]  # with its first offset


class Logs:
    def __init__(self, files: Files) -> None:
        """Take the files of an archive, in which all replicas of a partition are equal."""
        self._segments: dict[str, dict[str, bytes]] = defaultdict(dict)
        self._starts: dict[str, list[int]] = defaultdict(list)  # as each replica has saved it
        self._batches: dict[str, list[Batch]] = {}
        self._aborted: dict[str, set[int]] = {}  # the last offsets of such batches
        for path, content in files.items():
            if content and path.endswith(LOG):
                *_, partition, name = path.split("/")
                self._segments[partition][name] = content
            elif content and path.endswith(LOG_START_OFFSET_CHECKPOINT):
                with suppress(StorageError):  # `kbroker open` ignores a damaged checkpoint too
                    for (topic, index), offset in parse_offsets(path, content).items():
                        self._starts[f"{topic}-{index}"].append(offset)

    def start_offset(self, partition: str) -> int:
        """Return the log start offset. After DeleteRecords, it can be in a segment's middle."""
        return max([self._first_segment(partition), *self._starts[partition]])

    def _first_segment(self, partition: str) -> int:
        return int(min(self._segments[partition], default="0").removesuffix(LOG))

    def extent(self, partition: str, offset: int, end: int, size_bytes: int) -> tuple[int, int]:
        """Return the end offset of so many bytes of batches, at least one, and their records.

        The end offset is `offset` if the log no longer has that.
        """
        reached, count = offset, 0
        if offset < self._first_segment(partition):
            return reached, count  # the size would be that of later batches
        for first, header, _ in self._between(partition, offset, end):
            size_bytes -= header.size_bytes
            if size_bytes < 0 and reached > offset:
                break
            reached = header.last_offset + 1
            stored = header.record_count if header.magic == MAGIC else reached - first
            count += 0 if header.is_control else min(stored, reached - offset)
        return reached, count

    def is_changed(self, partition: str, offset: int, end: int, size_bytes: int) -> bool:
        """Return True if compaction may have shrunk the batches that had so many bytes."""
        has_gap = False
        for first, header, _ in self._between(partition, offset, end):
            if size_bytes <= 0:
                break
            is_whole = header.magic != MAGIC or header.record_count == header.last_offset_delta + 1
            has_gap |= first > offset or not is_whole
            offset, size_bytes = header.last_offset + 1, size_bytes - header.size_bytes
        return has_gap and size_bytes != 0

    def after_markers(self, partition: str, offset: int) -> int:
        """Return the first offset from `offset` on that is not a transaction marker."""
        while any(each.is_control for _, each, _ in self._between(partition, offset, offset + 1)):
            offset += 1
        return offset

    def records(self, partition: str, offset: int, end: int) -> Iterator[Record]:
        with suppress(StorageError):  # the page of the records reports a damaged batch
            for _, header, batch in self._between(partition, offset, end):
                if not header.is_control:
                    records = any_format.records(batch, header)
                    yield from (each for each in records if offset <= each.offset < end)

    def is_aborted(self, partition: str, offset: int) -> bool:
        """Return whether the record at this offset is one of an aborted transaction."""
        if partition not in self._aborted:
            self._aborted[partition] = set(self._find_aborted(partition))
        batches = self._between(partition, offset, offset + 1)
        return any(each.last_offset in self._aborted[partition] for _, each, _ in batches)

    def _find_aborted(self, partition: str) -> Iterator[int]:
        unfinished: dict[int, list[int]] = defaultdict(list)  # by producer id
        with suppress(StorageError):
            for _, header, batch in self._between(partition, 0, NUMBER_MAX):
                if header.is_control:
                    ended = unfinished.pop(header.producer_id, [])
                    types = (control_type(each.key) for each in any_format.records(batch, header))
                    yield from ended if ControlType.ABORT in types else ()
                elif header.is_transactional:
                    unfinished[header.producer_id].append(header.last_offset)

    def _between(self, partition: str, offset: int, end: int) -> Iterator[Batch]:
        if partition not in self._batches:
            self._batches[partition] = list(self._parse(partition))
        batches = self._batches[partition]
        first = bisect_left(batches, offset, key=lambda each: each[1].last_offset)
        for index in range(first, len(batches)):
            if batches[index][0] >= end:
                return
            yield batches[index]

    def _parse(self, partition: str) -> Iterator[Batch]:
        for _, content in sorted(self._segments[partition].items()):
            with suppress(StorageError):  # the end of a segment may be preallocated or half written
                for header, batch in any_format.batches(memoryview(content), partial_tail=True):
                    first = header.base_offset
                    if header.magic != MAGIC:  # whose header has only the last offset
                        first = next((e.offset for e in any_format.records(batch, header)), first)
                    yield first, header, batch
