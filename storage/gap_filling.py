"""Fills a gap of a log with another replica's batches. It never removes a record.

The batches are collected in a temporary segment, which is synced and then renamed into the log. So
the log is as usable as before if the filling is given up at any moment, or the broker crashes.

Like truncation, an insertion yields steps, which block and may run in a thread. The log may be read
meanwhile, but not appended to, truncated, compacted or moved.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from .batch import INT64_MAX
from .disk import TEMPORARY_SUFFIX
from .flipped_bits import verified_batches
from .flush_plan import FlushPlan
from .formats import first_offset, header_of, key_values
from .lost_records import write_gaps
from .names import LOG
from .producer_snapshot import snapshot_name
from .producer_state import ProducerState
from .segment import LogSegment
from .txn_index import TransactionIndex

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from .batch import BatchHeader
    from .log import Log
    from .lost_records import Gap
    from .txn_index import AbortedTransaction

# A step replays this many bytes or batches, which take a few milliseconds.
STEP_BYTES: Final = 1 << 20
STEP_BATCHES: Final = 1000
DELETED_KEYS_MAX: Final = 100_000


class Filling:
    """The filling of one gap, from its start to its end. Every method may raise StorageError."""

    def __init__(self, log: Log, gap: Gap, from_offset: int) -> None:
        """Prepare for the leader's batches from `from_offset` on. It has deleted earlier ones."""
        self._log = log
        self._gap = gap  # the part that is not inserted yet
        self._disk = log.segments.active.disk
        self._segment: LogSegment | None = None
        self._end_offset = gap.start_offset  # of the batches so far
        self._whole_to = from_offset  # up to here, the leader has lacked nothing
        self._epochs: dict[int, int] = {}  # where each begins among them
        self._snapshots: list[str] = []  # not synced yet
        if from_offset > gap.start_offset:
            # As on a new replica. A transaction whose marker was deleted would stay open for good.
            self._producers = ProducerState(
                self._disk, "", expiration_ms=log.config.producer_id_expiration_ms, names=()
            )
        else:
            self._producers = self._producers_at(gap.start_offset)
        self._producers.snapshots = log.producers.snapshots

    @property
    def is_wanted(self) -> bool:
        """Whether the log still has the gap, which retention may remove at any time."""
        return self._gap in self._log.gaps and not self._log.is_offline

    def has_room_for(self, header: BatchHeader, batch: memoryview) -> bool:
        """Return False if the batches so far must be inserted before this one is added."""
        log = self._log
        if self._segment is None:
            return True
        if first_offset(batch, header) > self._end_offset and not log.may_be_compacted:
            return False  # the leader has a gap too, which must lie between segments to be kept
        return not self._segment.should_roll(
            log.config, len(batch), header.max_timestamp, header.last_offset, log.now_ms
        )

    def add(self, header: BatchHeader, batch: memoryview) -> None:
        """Add the next batch, which must be valid and lie within the gap."""
        log, offset = self._log, first_offset(batch, header)
        assert self._end_offset <= offset, f"{log} already has offset {offset}"
        assert header.next_offset <= self._gap.end_offset, f"{log} has no gap at {offset}"
        is_whole = offset <= self._whole_to or log.may_be_compacted
        if is_whole:
            self._whole_to = header.next_offset
        if self._segment is None:
            if is_whole:
                self._take_snapshot(offset)
            self._segment = LogSegment(
                self._disk,
                log.directory.path,
                offset,
                log.config,
                created_ms=log.now_ms,
                suffix=TEMPORARY_SUFFIX,
            )
            self._segment.create()
        self._segment.append(batch, header.last_offset, header.max_timestamp, header.last_offset)
        _replay(self._producers, batch, self._segment.txn_index)
        self._end_offset = header.next_offset
        if header.leader_epoch >= 0:
            self._epochs.setdefault(header.leader_epoch, offset)

    def insertion(self, *, is_last: bool) -> Iterator[Callable[[], object]]:
        """Yield the steps that insert the batches so far. Call `remember` afterwards.

        `is_last` means that the leader has no further batches for the gap. The caller may stop
        after any step, and must do so unless `is_wanted`.
        """
        log, gap, segment = self._log, self._gap, self._segment
        if is_last and (self._whole_to >= gap.end_offset or log.may_be_compacted):
            # This comes first, since nothing would repeat it once the gap is closed.
            yield from self._replay_later_segments()
        rest = gap._replace(start_offset=self._end_offset)
        left = [] if is_last and log.may_be_compacted else [rest]  # compaction explains the rest
        if segment is not None:
            segment.deactivate()
            yield self._sync([segment.file.path, *segment.index_paths()])
            self._install_aborted(segment)
            yield self._sync([])
            starts = dict(log.epochs.entries)
            for epoch, offset in self._epochs.items():
                starts[epoch] = min(offset, starts.get(epoch, offset))
            log.epochs.replace(sorted(starts.items()))
            log.epochs.truncate_from_start(log.log_start_offset)
            yield log.epochs.begin_write()
            self._install(segment)
            if not log.may_be_compacted:
                left.append(gap._replace(end_offset=segment.base_offset))
        others = [each for each in log.gaps if each != gap]
        left = [x for x in left if max(x.start_offset, log.log_start_offset) < x.end_offset]
        log.gaps = tuple(sorted(others + left))
        self._gap = rest

    def remember(self) -> None:
        """Make an insertion durable, and then the gaps that are left. Blocks, like a step."""
        self._sync([])()
        write_gaps(self._disk, self._log.directory.path, self._log.gaps)

    def discard(self) -> None:
        """Remove the batches that are not inserted."""
        if self._segment is not None:
            self._segment.unlink()
            self._segment = None

    def _install_aborted(self, segment: LogSegment) -> None:
        """Rename the transaction index before the segment. Without it, aborts would be commits."""
        if segment.txn_index.records():
            segment.txn_index.release()
            path = segment.txn_index.path.removesuffix(TEMPORARY_SUFFIX)
            index = TransactionIndex(self._disk, path, segment.base_offset)
            emptied = self._log.segments.floor(segment.base_offset)
            if emptied is not None and emptied.base_offset == segment.base_offset:
                index = emptied.txn_index
            index.install_staged()

    def _install(self, segment: LogSegment) -> None:
        """Rename the segment into the log, in place of an emptied one with its base offset."""
        log = self._log
        before = log.segments.floor(segment.base_offset)
        with log.offline_after_error():
            if before is not None:
                before.release_descriptors()
            segment.is_written = False
            segment.release_descriptors()
            self._segment = None
            segment.rename("")
            if before is not None and before.base_offset < segment.base_offset:
                before.txn_index.truncate_to(segment.base_offset)  # its lost markers have moved
                before.txn_index.seal()
            log.segments.insert(segment)
            log.directory.note_unsynced(segment.path(LOG))
        log.checkpoint_queue[log] = None

    def _replay_later_segments(self) -> Iterator[Callable[[], object]]:
        """Rebuild the producer snapshots and transaction indexes behind the gap, up to the next.

        A recovery, a truncation or a lost snapshot may have had them rebuilt without the gap's
        records, and compaction drops the entry of an aborted transaction that has none left.
        """
        log, from_offset = self._log, self._gap.end_offset
        if log.may_be_compacted:
            present = self._producers_at(from_offset)
            if self._open_before(present) < self._open_before(self._producers):
                # The leader's compaction has removed a marker that the present state has seen.
                present.snapshots = self._producers.snapshots
                self._producers = present
        producers = self._producers
        later = [gap.start_offset for gap in log.gaps if gap.end_offset > from_offset]
        end_offset = later[0] if later else log.log_end_offset
        segments = [x for x in log.segments if from_offset <= x.base_offset <= end_offset]
        for segment in segments:
            self._take_snapshot(segment.base_offset)
            aborted: list[AbortedTransaction] = []
            done = 0
            behind = log.segments.after(segment)
            limit = log.log_end_offset if behind is None else behind.base_offset
            for batch in verified_batches(segment, 0, limit):
                _replay(producers, batch, aborted)
                done += max(len(batch), STEP_BYTES // STEP_BATCHES)
                if done >= STEP_BYTES:
                    done = 0
                    yield _nothing
            indexed = segment.txn_index.records()
            aborted += [each for each in indexed if each.last_offset >= end_offset]
            if aborted != indexed:
                yield partial(segment.txn_index.stage, aborted)
                segment.txn_index.install_staged()
            yield self._sync([])
        bases = {segment.base_offset for segment in segments}
        for offset in producers.snapshots.offsets:
            if from_offset < offset <= end_offset and offset not in bases:
                producers.snapshots.delete(offset)  # such as that of a clean stop
        if not later:
            producers.map_end_offset = end_offset
            log.loaded_producers = producers

    def _producers_at(self, offset: int) -> ProducerState:
        """Rebuild the producer state at one end of the gap, from verified batches."""
        log = self._log
        earlier = [each for each in log.producers.snapshots.offsets if each <= offset]
        producers = ProducerState(
            self._disk,
            log.directory.path,
            expiration_ms=log.config.producer_id_expiration_ms,
            names=map(snapshot_name, earlier),
        )
        producers.truncate_and_reload(log.segments.first.base_offset, offset, log.now_ms)
        from_offset = producers.map_end_offset
        for segment in log.segments.from_offset(from_offset):
            if segment.base_offset < offset and (found := segment.locate(from_offset)):
                for batch in verified_batches(segment, found[0], offset):
                    if header_of(batch).base_offset >= from_offset:  # `locate` trusts headers
                        _replay(producers, batch, [])
        producers.map_end_offset = offset
        return producers

    def _open_before(self, producers: ProducerState) -> set[int]:
        """Return the first offsets of the open transactions that began before the gap."""
        offsets = (each.current_transaction_first_offset for each in producers.producers.values())
        return {each for each in offsets if each is not None and each < self._gap.start_offset}

    def _take_snapshot(self, offset: int) -> None:
        self._producers.map_end_offset = offset
        if (path := self._producers.take_snapshot(sync=False)) is not None:
            self._snapshots.append(path)

    def _sync(self, paths: list[str]) -> Callable[[], None]:
        """Return a step that syncs the files, the new snapshots and the directory."""
        plan = FlushPlan(self._disk, INT64_MAX, 0, 0)  # no log reads its offsets
        plan.paths += paths + self._snapshots
        self._snapshots = []
        plan.directories.append(self._log.directory.path)
        return plan.run


class MissedDeletions:
    """Finds the tombstones and markers behind a gap that the leader has and this log has removed.

    The leader's batches for the gap may hold what those delete or abort, so inserting them would
    bring back deleted keys, or leave a transaction open for good.
    """

    def __init__(self, log: Log) -> None:
        self._log = log
        self._keys: set[bytes | None] = set()  # deleted, with no later record in this log
        self._is_hopeless = False

    def __bool__(self) -> bool:
        return self._is_hopeless or bool(self._keys)

    def compare(self, header: BatchHeader, batch: memoryview) -> None:
        """Compare the leader's next batch with this log's. Raises StorageError on failure."""
        log, start_offset = self._log, header.base_offset
        if start_offset >= log.log_end_offset or any(
            gap.start_offset <= start_offset < gap.end_offset for gap in log.gaps
        ):
            return  # it will be fetched
        bytes_max = log.config.max_decompressed_batch_bytes
        own: set[int] = set()
        if (found := log.read(max(start_offset, log.log_start_offset), 0).records) is not None:
            content = memoryview(found.read())
            stored = header_of(content)
            if (stored.base_offset, stored.crc) == (header.base_offset, header.crc):
                content = batch  # the same one, but verified
            own = {offset for offset, _, _ in key_values(content, header_of(content), bytes_max)}
        for offset, key, value in key_values(batch, header, bytes_max):
            if offset in own:
                if not header.is_transactional:
                    self._keys.discard(key)
            elif header.is_control or len(self._keys) == DELETED_KEYS_MAX:
                self._is_hopeless = True
            elif value is None:
                self._keys.add(key)


def _replay(
    producers: ProducerState,
    batch: memoryview,
    aborted: TransactionIndex | list[AbortedTransaction],
) -> None:
    completed = producers.update(header_of(batch), batch)
    if completed is not None:
        producers.complete_transaction(completed, aborted)


def _nothing() -> None:
    """Stand for a step that only lets other tasks run."""
