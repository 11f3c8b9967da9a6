"""Compacts a log, keeping only the last record of each key (Kafka's Cleaner).

The dirty part, which begins where the last cleaning ended, is read first to find each key's last
offset. All segments up to its end are then rewritten, merging small ones, and replace the old ones.
Offsets do not change.

Like truncation, cleaning yields steps. Each blocks for a few milliseconds and may run in a thread,
while the log stays in use. If the log is truncated, moved or closed, or segments are deleted, the
cleaning raises `CleaningAborted` and removes its unfinished files. After a crash, `segment_loader`
removes them, or swaps in those that were complete.
"""

from itertools import islice, pairwise
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.storage import file_names
from kbroker.storage.disk.flush_plan import FlushPlan
from kbroker.storage.errors import CleaningAborted, CorruptBatch, InvalidRecord
from kbroker.storage.producer.snapshot import snapshot_name
from kbroker.storage.record.any_format import first_offset, header_of, records, verify_crc
from kbroker.storage.record.batch import INT64_MAX, MAGIC, payload
from kbroker.storage.record.scanning import MALFORMED, invalid_record, scanner
from kbroker.storage.segment import batch_scan
from kbroker.storage.segment.log_segment import LogSegment
from kbroker.storage.segment.offset_index import MAX_RELATIVE_OFFSET

from .batch_filter import BatchCleaner, LastBatch
from .cleaned_transactions import CleanedTransactions

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterator

    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.log.unified_log import Log
    from kbroker.storage.record.batch import BatchHeader
    from kbroker.storage.record.compression import Buffer

# Memory overhead per key, including its offset and its share of the hash tables.
KEY_BYTES: Final = 200
SURVIVORS_AT_ONCE: Final = 10_000  # which takes a millisecond
# Skipping fully removed batches is cheap, so up to this many such steps are merged.
IDLE_STEPS_MAX: Final = 16


class Source(NamedTuple):
    """A segment to read. A thread must open its own file, not use the log's."""

    segment: LogSegment
    path: str
    size: int
    end_offset: int  # where the next one begins


class Cleaning:
    """One compaction of one log. Its attributes report the progress."""

    def __init__(
        self,
        disk: Disk,
        log: Log,
        *,
        start_offset: int,
        end_offset: int,
        high_watermark: int,
        now_ms: int,
        may_expire: bool,
        keys_bytes_max: int,
        step_bytes: int,
        goes_on: Callable[[int], bool],
    ) -> None:
        """Prepare to clean the dirty range from `start_offset` to the segment at `end_offset`.

        If its keys need more memory than `keys_bytes_max`, only part of it is cleaned. A step reads
        at least `step_bytes`, then calls `goes_on` from its thread with the bytes read, to ask
        whether it may continue. Tombstones and markers expire only with `may_expire`.
        """
        self.log = log
        self.end_offset = end_offset  # end of the clean part after all steps
        self.may_expire = may_expire
        self.bytes_read = 0
        self.bytes_written = 0
        self._disk = disk
        self._start_offset = start_offset
        self._high_watermark = high_watermark
        self._now_ms = now_ms
        self._keys_bytes_left = keys_bytes_max
        self._step_bytes = step_bytes
        self._goes_on = goes_on
        self._latest: dict[bytes, int] = {}
        self._truncations = log.durability.truncations
        self._directory = log.directory.path

    def steps(self) -> Generator[Callable[[], object]]:
        """Yield the blocking steps. Close the generator if you stop early.

        Raises CleaningAborted if the log changes. Steps may also raise DiskError, CorruptBatch or
        InvalidRecord.
        """
        log = self.log
        sources = self._sources()
        aborted = [each for segment in log.segments for each in segment.indexes.txn.records()]
        dirty = [each for each in sources if each.end_offset > self._start_offset]
        if not dirty:
            return
        begin = dirty[0].segment.base_offset
        overlapping = CleanedTransactions(each for each in aborted if each.last_offset >= begin)
        yield from self._in_steps(self._index(dirty, overlapping))
        survivors: set[int] = set()
        yield from self._in_steps(self._collect(survivors))
        cleaner = BatchCleaner(
            self._latest,
            survivors,
            self._start_offset,
            self.end_offset,
            CleanedTransactions(aborted),
            _last_batches(log, self._high_watermark),
            high_watermark=self._high_watermark,
            now_ms=self._now_ms,
            may_expire=self.may_expire,
            delete_retention_ms=log.config.delete_retention_ms,
            decompressed_bytes_max=log.config.max_decompressed_batch_bytes,
        )
        for group in self._groups(sources):
            yield from self._clean(group, cleaner)
        self._check_unchanged([])
        log.cleaned_to = self.end_offset
        log.checkpoint_queue[log] = None

    def _in_steps(self, work: Iterator[None]) -> Iterator[Callable[[], None]]:
        """Yield steps that each advance `work` to a pause."""
        is_done = False

        def step() -> None:
            nonlocal is_done
            began = self.bytes_read
            try:
                while True:
                    is_done = next(work, work) is work
                    if is_done or not self._goes_on(self.bytes_read - began):
                        break
            except FileNotFoundError as error:
                raise CleaningAborted from error  # deleted, or moved
            except (CorruptBatch, InvalidRecord) as error:
                if self._is_cut:
                    raise CleaningAborted from error
                raise

        while not is_done:
            yield step

    @property
    def _is_cut(self) -> bool:
        return self.log.durability.truncations != self._truncations

    def _sources(self) -> list[Source]:
        """Return the segments below `end_offset`, in order."""
        segments = list(self.log.segments)
        return [
            Source(segment, segment.path(file_names.LOG), segment.size, behind.base_offset)
            for segment, behind in pairwise(segments)
            if segment.base_offset < self.end_offset
        ]

    # Finding the last record of each key

    def _index(self, dirty: list[Source], transactions: CleanedTransactions) -> Iterator[None]:
        """Build the key map, with pauses. Lower `end_offset` if there are too many keys."""
        for source in dirty:
            for header, batch in self._read(source):
                if header is None:
                    yield
                elif header.is_control:
                    transactions.end(header, batch)
                elif header.last_offset < self._start_offset or transactions.is_aborted(header):
                    pass
                elif self._latest and self._keys_bytes_left <= 0:
                    self.end_offset = max(first_offset(batch, header), self._start_offset)
                    return
                else:
                    self._take_keys(header, batch)

    def _collect(self, survivors: set[int]) -> Iterator[None]:
        """Add the last offset of each key to `survivors`."""
        offsets = iter(self._latest.values())
        while some := list(islice(offsets, SURVIVORS_AT_ONCE)):
            survivors.update(some)
            yield

    def _take_keys(self, header: BatchHeader, batch: memoryview) -> None:
        latest, start_offset = self._latest, self._start_offset
        known = len(latest)
        max_bytes = self.log.config.max_decompressed_batch_bytes
        if header.magic < MAGIC:
            for each in records(batch, header, max_bytes):
                if each.key is not None and each.offset >= start_offset:
                    self._keys_bytes_left -= 0 if each.key in latest else len(each.key)
                    latest[each.key] = each.offset
        else:
            data = payload(batch, header, max_bytes)
            try:
                self._keys_bytes_left -= scanner.map_keys(
                    data, header.record_count, header.base_offset, start_offset, latest
                )
            except MALFORMED as error:
                raise invalid_record(error) from error
        self._keys_bytes_left -= (len(latest) - known) * KEY_BYTES

    def _read(self, source: Source) -> Iterator[tuple[BatchHeader | None, memoryview]]:
        """Yield a segment's batches, and a None header whenever a pause is due."""
        file = self._disk.open(source.path)
        told = 0
        for position, batch in batch_scan.batches(file, 0, source.size, source.segment.base_offset):
            if position - told >= self._step_bytes:
                self.bytes_read += position - told
                told = position
                yield None, batch
            # A damaged key could match an older record and delete it. A rewritten batch also gets a
            # new CRC, which would hide the damage.
            verify_crc(batch)
            yield header_of(batch), batch
        self.bytes_read += source.size - told

    # Rewriting segments

    def _groups(self, sources: list[Source]) -> Iterator[list[Source]]:
        """Yield groups of consecutive segments that fit into one."""
        group: list[Source] = []
        size = 0
        for source in sources:
            if source.segment.base_offset >= self.end_offset:
                break
            if group and (
                size + source.size > self.log.config.segment_bytes
                or source.end_offset - 1 - group[0].segment.base_offset > MAX_RELATIVE_OFFSET
            ):
                yield group
                group, size = [], 0
            group.append(source)
            size += source.size
        if group:
            yield group

    def _clean(self, group: list[Source], cleaner: BatchCleaner) -> Iterator[Callable[[], object]]:
        log = self.log
        first = group[0].segment
        cleaned = LogSegment(
            self._disk,
            self._directory,
            first.base_offset,
            log.config,
            created_ms=first.created_ms,
            roll_jitter_ms=first.roll_jitter_ms,
            suffix=file_names.CLEANED,
        )
        try:
            yield from self._in_steps(self._write(group, cleaner, cleaned))
            yield lambda: self._finish(cleaned)
            self._check_unchanged(group)
            # This suffix tells crash recovery that the segment is complete and can be swapped in.
            cleaned.rename(file_names.SWAP)
            log.swapped_in = cleaned
            yield self._sync_names
            self._check_unchanged(group)
        except BaseException:
            cleaned.update_directory(log.directory.path)
            log.take_back_swap()  # first: a crash in between must not put it in place
            cleaned.unlink()
            raise
        log.swapped_in = None
        # Do not yield here: the next cleaning needs the name. Startup completes an interrupted
        # swap.
        with log.offline_after_error():
            self._replace(group, cleaned)
            cleaned.rename("")
        yield self._sync_names

    def _write(
        self, group: list[Source], cleaner: BatchCleaner, cleaned: LogSegment
    ) -> Iterator[None]:
        cleaned.create()
        writer = _Writer(cleaned, self.log.config.index_interval_bytes)
        idle_steps = 0
        looked_into = cleaner.looked_into
        for source in group:
            for header, batch in self._read(source):
                if header is None:
                    idle_steps += 1
                    if looked_into != cleaner.looked_into or idle_steps == IDLE_STEPS_MAX:
                        idle_steps, looked_into = 0, cleaner.looked_into
                        yield
                    continue
                kept = cleaner.clean(header, batch)
                if kept is not None:
                    writer.add(*kept)
                    self.bytes_written += len(kept.batch)
                while cleaner.aborted:
                    cleaned.indexes.txn.append(cleaner.aborted.pop(0))
        writer.flush()
        cleaned.deactivate()
        # Retention uses the modification time for empty segments and those without timestamps.
        modified_ms = self._disk.modified_ms(group[-1].path)
        self._disk.set_modified_ms(cleaned.path(file_names.LOG), modified_ms)

    def _finish(self, cleaned: LogSegment) -> None:
        """Sync the cleaned segment and close its files."""
        plan = FlushPlan(self._disk, INT64_MAX, cleaned.base_offset, 0)
        plan.files.append(cleaned.file)
        plan.paths += cleaned.indexes.paths()
        # The snapshot may have been restored from its copy, which goes with the old segment.
        plan.paths.append(f"{self._directory}/{snapshot_name(cleaned.base_offset)}")
        plan.run()
        cleaned.is_written = False
        cleaned.release_descriptors()

    def _sync_names(self) -> None:
        try:
            self.log.directory.sync()
        except FileNotFoundError as error:
            raise CleaningAborted from error  # deleted, or moved

    def _replace(self, group: list[Source], cleaned: LogSegment) -> None:
        log = self.log
        old = [source.segment for source in group]
        log.segments.replace(old, cleaned)
        log.checkpoint_queue[log] = None
        due_ms = self._now_ms + log.config.file_delete_delay_ms
        for segment in old:
            log.directory.discard_segment(segment, due_ms)
            if segment is not old[0]:
                snapshot = log.producers.snapshots.release(segment.base_offset)
                if snapshot is not None:
                    log.directory.discard_snapshot(snapshot, due_ms)

    def _check_unchanged(self, group: list[Source]) -> None:
        log = self.log
        there = set(log.segments)
        if (
            log.is_offline
            or not log.config.compacts
            or self._is_cut
            or log.directory.path != self._directory
            or any(source.segment not in there for source in group)
        ):
            raise CleaningAborted


class _Writer:
    """Appends batches in chunks of about the index interval, so that each is indexed."""

    def __init__(self, segment: LogSegment, bytes_at_once: int) -> None:
        self._segment = segment
        self._bytes_at_once = bytes_at_once
        self._batches: list[Buffer] = []
        self._size = 0
        self._last_offset = 0
        self._largest = (-1, 0)

    def add(self, batch: Buffer, max_timestamp: int, last_offset: int) -> None:
        self._batches.append(batch)
        self._size += len(batch)
        self._last_offset = last_offset
        if max_timestamp > self._largest[0]:
            self._largest = (max_timestamp, last_offset)
        if self._size > self._bytes_at_once:
            self.flush()

    def flush(self) -> None:
        if self._batches:
            is_alone = len(self._batches) == 1  # as a large batch is, which needs no copy
            content = memoryview(self._batches[0]) if is_alone else b"".join(self._batches)
            self._segment.append(content, self._last_offset, *self._largest)
            self._batches, self._size, self._largest = [], 0, (-1, 0)


def _last_batches(log: Log, high_watermark: int) -> dict[int, LastBatch]:
    """Return each producer's last committed batch, since later ones may be truncated."""
    found = {}
    for producer_id, entry in log.producers.producers.items():
        offsets = [each.last_offset for each in entry.batches]
        committed = [offset for offset in offsets if offset < high_watermark]
        last_offset = next(reversed(committed or offsets), None)
        found[producer_id] = LastBatch(last_offset, entry.producer_epoch, tuple(offsets))
    return found
