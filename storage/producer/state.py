"""A partition's producers: their epochs, sequences, last five batches and open transactions.

Kafka's ProducerStateManager (KIP-98, KIP-360, KIP-890). An append is checked with
`check_and_prepare` and written. Only then `commit` changes the state, so that a failed write leaves
no trace. Batches that are read back from the log go through `update`. Only batch headers are looked
at, but for the record of a transaction marker. A snapshot contains the state before its offset, so
that after a restart only the end of the log needs to be read.

Unlike in Kafka, a producer expires by the time of its last write to this replica, so that one which
sends old timestamps can still retry.

A snapshot is taken between two appends, so it must be quick. Each producer keeps its rows encoded,
and a snapshot has to encode only the CHANGED_MAX producers that changed last.
"""

import logging
from contextlib import suppress
from heapq import heappop, heappush
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import CorruptSnapshot, DiskFull, InvalidTransactionState
from kbroker.storage.record.batch import CONTROL_MASK, INT64_MAX, TRANSACTIONAL_MASK
from kbroker.storage.segment.transaction_index import AbortedTransaction
from kbroker.turns.steps import ENTRIES_A_STEP

from .append_checks import Duplicate, ProducerAppendInfo, check_sequence, old_epoch, prepare_marker
from .snapshot import SnapshotFiles
from .state_entry import BATCHES_RETAINED, BatchMetadata, ProducerStateEntry, restored_entries
from .transaction_verification import HAS_BEGUN, Verification, Verifications, has_begun

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.record.batch import BatchHeader
    from kbroker.storage.segment.transaction_index import TransactionIndex

logger = logging.getLogger("kbroker.storage.producer_state")

CHANGED_MAX = 1000  # encoding them takes two or three milliseconds
_NEVER = INT64_MAX
# A timestamp within this fraction of the expiration counts as the time of the write, so that an
# ordinary producer has only Kafka's rows in a snapshot.
_RECENT_DIVISOR = 1000


class CompletedTransaction(NamedTuple):
    """A transaction whose marker has been appended; `last_offset` is the marker's."""

    producer_id: int
    first_offset: int
    last_offset: int
    is_aborted: bool


class ProducerState:
    """The producers of one partition, up to `map_end_offset` (exclusive)."""

    def __init__(
        self,
        disk: Disk,
        directory: str,
        *,
        expiration_ms: int,
        names: Iterable[str] | None = None,
    ) -> None:
        """Create an empty state for `truncate_and_reload` to load.

        Pass `names` if the directory was already listed.
        """
        self.expiration_ms = expiration_ms
        self.map_end_offset = 0
        # The offset of the loaded snapshot, or 0 if none of its producers has ended a transaction.
        # It does not say which markers are unreplicated, so `first_unstable_offset` may be too high
        # until the high watermark has reached this offset.
        self.loaded_markers_end_offset = 0
        self.snapshots = SnapshotFiles(disk, directory, names)
        self._producers: dict[int, ProducerStateEntry] = {}
        # First offset -> producer id, ascending by offset, as transactions start at the log's end.
        self._ongoing: dict[int, int] = {}
        # A heap of completed transactions as (first offset, last offset). The first one's marker is
        # not below the last known high watermark.
        self._unreplicated: list[tuple[int, int]] = []
        # The ids that an expiry in progress has yet to check.
        self._unchecked: list[int] = []
        # A lower bound on `written_ms` of the other producers without an open transaction.
        self._oldest_written_ms = _NEVER
        self._changed: list[ProducerStateEntry] = []  # since they were last encoded
        self._last_snapshot_offset = 0
        self._verifications = Verifications()

    # Appends.

    def begin_verification(
        self, producer_id: int, epoch: int, sequence: int, *, bumps_epoch: bool, now_ms: int
    ) -> Verification:
        """Return the guard to pass to the append once the coordinator has verified it.

        Returns HAS_BEGUN if no verification is needed. `sequence` is the batch's first, and
        `bumps_epoch` means that each transaction gets a new epoch. Raises InvalidProducerEpoch if
        the epoch is stale.
        """
        entry = self._producers.get(producer_id)
        if entry is not None and epoch < entry.producer_epoch:
            raise old_epoch(producer_id, epoch, entry.producer_epoch)
        if has_begun(entry, epoch):
            return HAS_BEGUN
        return self._verifications.begin(
            producer_id, epoch, sequence, bumps_epoch=bumps_epoch, now_ms=now_ms
        )

    def check_and_prepare(
        self,
        header: BatchHeader,
        origin: Origin = Origin.CLIENT,
        *,
        batch: memoryview | None = None,
        transaction_version: int = -1,
        verification: Verification | None = None,
    ) -> Duplicate | ProducerAppendInfo:
        """Validate a batch of an idempotent or transactional producer, changing no state.

        A transaction marker needs `batch`, and `transaction_version` if its sender gave one.
        `verification` comes from `begin_verification`, if that was required. Raises
        InvalidProducerEpoch, OutOfOrderSequence, InvalidTransactionState or
        TransactionCoordinatorFenced if the batch conflicts with the state, and InvalidRecord for a
        corrupt marker.
        """
        entry = self._producers.get(header.producer_id)
        if header.attributes & CONTROL_MASK:
            return prepare_marker(entry, header, batch, origin, transaction_version)
        epoch = header.producer_epoch
        last_sequence = header.last_sequence
        is_transactional = header.attributes & TRANSACTIONAL_MASK != 0
        if entry is not None and origin is not Origin.REPLICATION:
            current_epoch = entry.producer_epoch
            if epoch < current_epoch:
                raise old_epoch(header.producer_id, epoch, current_epoch)
            if origin is Origin.CLIENT:
                if epoch == current_epoch:
                    for appended in entry.batches:
                        if (
                            appended.last_sequence == last_sequence
                            and appended.first_sequence == header.base_sequence
                        ):
                            return Duplicate(
                                appended.first_offset, appended.last_offset, appended.timestamp
                            )
                if not is_transactional:  # else it is checked below, after the verification
                    check_sequence(entry, header)
            if entry.current_transaction_first_offset is not None and not is_transactional:
                raise InvalidTransactionState(
                    f"expected a transactional write from producer {header.producer_id}"
                )
        if is_transactional and origin is not Origin.REPLICATION:
            is_client = origin is Origin.CLIENT
            self._verifications.check(entry, header, verification, has_sequence=is_client)
            if is_client and entry is not None:
                check_sequence(entry, header)
        return ProducerAppendInfo(
            entry,
            header.producer_id,
            epoch,
            header.max_timestamp,
            header.last_offset_delta,
            last_sequence,
            is_transactional,
        )

    def commit(
        self, prepared: ProducerAppendInfo, last_offset: int, written_ms: int
    ) -> CompletedTransaction | None:
        """Apply an append that was written by `written_ms` and ends at `last_offset` (inclusive).

        Returns the transaction that it completes, if any, to pass to `complete_transaction`.
        """
        self.map_end_offset = last_offset + 1
        producer_id = prepared.producer_id
        if producer_id < 0:
            return None
        entry = prepared.entry
        if entry is None:
            entry = self._producers[producer_id] = ProducerStateEntry(producer_id)
        if entry.encoded is not None:  # this is its first change since it was encoded
            self._note_changed(entry)
        batches = entry.batches
        if entry.producer_epoch != prepared.producer_epoch:
            entry.producer_epoch = prepared.producer_epoch
            batches.clear()
        timestamp = entry.last_timestamp = prepared.timestamp
        if written_ms - timestamp <= self.expiration_ms // _RECENT_DIVISOR:
            written_ms = timestamp
        entry.written_ms = written_ms
        if written_ms < self._oldest_written_ms:
            self._oldest_written_ms = written_ms
        if prepared.is_marker:
            entry.coordinator_epoch = prepared.coordinator_epoch
            first_offset = entry.current_transaction_first_offset
            entry.current_transaction_first_offset = None
            self._verifications.end(producer_id, prepared.producer_epoch, is_marker=True)
            if first_offset is None:
                return None
            return CompletedTransaction(producer_id, first_offset, last_offset, prepared.is_aborted)
        if len(batches) == BATCHES_RETAINED:
            del batches[0]
        batches.append(
            BatchMetadata(prepared.last_sequence, last_offset, prepared.offset_delta, timestamp)
        )
        if prepared.is_transactional:
            self._verifications.end(producer_id, prepared.producer_epoch, is_marker=False)
            if entry.current_transaction_first_offset is None:
                first_offset = last_offset - prepared.offset_delta
                entry.current_transaction_first_offset = first_offset
                self._ongoing[first_offset] = producer_id
        return None

    def update(
        self, header: BatchHeader, batch: memoryview | None, written_ms: int
    ) -> CompletedTransaction | None:
        """Apply a recovered or replicated batch without validating it again.

        A transaction marker needs `batch`. Returns the same as `commit`.
        """
        if header.producer_id < 0:
            self.map_end_offset = header.next_offset
            return None
        prepared = self.check_and_prepare(header, Origin.REPLICATION, batch=batch)
        assert isinstance(prepared, ProducerAppendInfo)
        return self.commit(prepared, header.last_offset, written_ms)

    def adopt(self, other: ProducerState) -> None:
        """Take over the producers of `other`, the state of the same log at the same end offset.

        It also knows the batches that were deleted before they could be copied.
        """
        self._producers.update(other._producers)
        self._changed += other._changed
        self._unchecked += other._unchecked
        self._ongoing = dict(other._ongoing)
        self._oldest_written_ms = min(self._oldest_written_ms, other._oldest_written_ms)
        self._last_snapshot_offset = 0  # an existing snapshot lacks them

    # Transactions.

    @property
    def first_unstable_offset(self) -> int | None:
        """The start of the first transaction that is open or has an unreplicated marker."""
        if not self._ongoing and not self._unreplicated:
            return None
        first_ongoing = next(iter(self._ongoing), _NEVER)
        return min(first_ongoing, self._unreplicated[0][0] if self._unreplicated else _NEVER)

    def last_stable_offset(self, completed: CompletedTransaction) -> int:
        """Return the last stable offset after `completed` has ended."""
        for first_offset, producer_id in self._ongoing.items():
            if producer_id != completed.producer_id:
                return first_offset
        return completed.last_offset + 1

    def aborted_by(
        self, prepared: ProducerAppendInfo, last_offset: int
    ) -> AbortedTransaction | None:
        """Return the transaction that an abort marker at `last_offset` would end, or None."""
        entry = prepared.entry
        if entry is None or entry.current_transaction_first_offset is None:
            return None
        first_offset = entry.current_transaction_first_offset
        return self._aborted(
            CompletedTransaction(prepared.producer_id, first_offset, last_offset, True)
        )

    def aborted_among(
        self, batches: Sequence[tuple[BatchHeader, memoryview]]
    ) -> list[AbortedTransaction]:
        """Return the transactions that appending `batches` unchanged would abort.

        Raises InvalidRecord if a marker is corrupt.
        """
        if not any(header.is_control for header, _ in batches):
            return []
        begun: dict[int, int] = {}  # first offsets of new transactions, by producer id
        ended: set[int] = set()  # producers with a marker among the batches
        aborted = []
        for header, batch in batches:
            producer_id = header.producer_id
            if producer_id < 0:
                continue
            entry = None if producer_id in ended else self._producers.get(producer_id)
            first_offset = None if entry is None else entry.current_transaction_first_offset
            if not header.is_control:
                if header.is_transactional and first_offset is None:
                    begun.setdefault(producer_id, header.base_offset)
                continue
            marker = prepare_marker(None, header, batch, Origin.REPLICATION, -1)
            if marker.producer_id < 0:
                continue
            ended.add(producer_id)
            first_offset = begun.pop(producer_id, first_offset)
            if marker.is_aborted and first_offset is not None:
                still_open = (
                    offset for offset, owner in self._ongoing.items() if owner not in ended
                )
                stable_to = next(chain(still_open, begun.values()), header.next_offset)
                aborted.append(
                    AbortedTransaction(producer_id, first_offset, header.last_offset, stable_to)
                )
        return aborted

    def _aborted(self, completed: CompletedTransaction) -> AbortedTransaction:
        return AbortedTransaction(
            completed.producer_id,
            completed.first_offset,
            completed.last_offset,
            self.last_stable_offset(completed),
        )

    def complete_transaction(
        self, completed: CompletedTransaction, index: TransactionIndex | None = None
    ) -> None:
        """Close a transaction, which stays unstable until the high watermark passes it.

        An aborted one is added to `index`, that of the marker's segment. Pass None if it is already
        indexed.
        """
        if completed.is_aborted and index is not None:
            index.append(self._aborted(completed))
        if self._ongoing.pop(completed.first_offset, None) is None:
            raise ValueError(f"{completed} has not been open")
        heappush(self._unreplicated, (completed.first_offset, completed.last_offset))

    def on_high_watermark(self, high_watermark: int) -> None:
        """Mark the transactions completed below `high_watermark` as stable."""
        decided = self._unreplicated
        while decided and decided[0][1] < high_watermark:
            heappop(decided)

    # Producers.

    @property
    def producers(self) -> Mapping[int, ProducerStateEntry]:
        """A live view by producer id, which any other call may change."""
        return self._producers

    def expiry(self, now_ms: int) -> Iterator[int]:
        """Remove producers idle for `expiration_ms` with no transaction, in short steps.

        Each step yields how many it removed. The state may change in any way between two steps.
        This checks all producers only if one may have expired.
        """
        self._verifications.forget_before(now_ms - self.expiration_ms)
        if now_ms - self._oldest_written_ms >= self.expiration_ms:
            self._unchecked, self._oldest_written_ms = list(self._producers), _NEVER
        while self._unchecked:
            count = len(self._producers)
            for producer_id in self._unchecked[-ENTRIES_A_STEP:]:
                entry = self._producers.get(producer_id)
                if entry is None or entry.current_transaction_first_offset is not None:
                    continue
                if self._expired(entry, now_ms):
                    del self._producers[producer_id]
                elif entry.written_ms < self._oldest_written_ms:
                    self._oldest_written_ms = entry.written_ms
            del self._unchecked[-ENTRIES_A_STEP:]
            yield count - len(self._producers)

    def expire(self, producer_id: int, now_ms: int) -> None:
        """Forget one producer if it has expired at `now_ms`."""
        if self._expired(self._producers[producer_id], now_ms):
            del self._producers[producer_id]

    def _expired(self, entry: ProducerStateEntry, now_ms: int) -> bool:
        return (
            entry.current_transaction_first_offset is None
            and now_ms - entry.written_ms >= self.expiration_ms
        )

    # Truncation and loading.

    def truncate_and_reload(self, base_offset: int, log_end_offset: int, now_ms: int) -> None:
        """Load the newest snapshot within the log's segments, or else an empty state.

        `base_offset` is that of the first segment. Snapshots outside [base offset, log end] are
        deleted. The caller then replays the log from `map_end_offset` through `update`.

        Kafka also deletes those up to the log start offset, and so forgets deleted batches, which
        their producer may still retry.
        """
        for snapshot in self.snapshots.offsets:
            if not base_offset <= snapshot <= log_end_offset:
                self.snapshots.delete(snapshot)
        if log_end_offset == self.map_end_offset:
            return
        self._clear()
        while (offset := self.snapshots.latest_offset) is not None:
            try:
                entries = self.snapshots.read(offset)
            except FileNotFoundError:
                self.snapshots.delete(offset)
                continue
            except CorruptSnapshot as error:
                # A crash may damage the latest, unsynced snapshot. The log has the same data.
                logger.warning("removing a damaged producer snapshot: %s", error)
                self.snapshots.delete(offset)
                continue
            self._load(entries, now_ms)
            self.map_end_offset = self._last_snapshot_offset = offset
            if any(each.coordinator_epoch >= 0 for each in self._producers.values()):
                self.loaded_markers_end_offset = offset
            return
        self.map_end_offset = self._last_snapshot_offset = base_offset
        if base_offset:
            self._load_copy(base_offset, now_ms)

    def _load_copy(self, offset: int, now_ms: int) -> None:
        """Restore the producers of deleted segments, if retention has left a copy of them."""
        try:
            entries = self.snapshots.read_copy(offset)
        except FileNotFoundError, CorruptSnapshot:
            return
        logger.warning("%s: restoring the snapshot from its copy", self.snapshots.path(offset))
        self._load(entries, now_ms)
        # This may run on the event loop. Neither space nor a sync is needed while the copy stays.
        with suppress(DiskFull):
            self.snapshots.write(offset, [bytes(entries)], sync=False)

    def truncate_fully_and_start_at(self, offset: int) -> None:
        """Forget everything, snapshots included; the log is empty and starts at `offset`."""
        self._clear()
        for snapshot in self.snapshots.offsets:
            self.snapshots.delete(snapshot)
        self._last_snapshot_offset = 0
        self.map_end_offset = offset

    def restore(self, entries: memoryview, now_ms: int) -> None:
        """Replace the producers with the entries of a snapshot."""
        self._clear()
        self._load(entries, now_ms)

    def forget_ended_transactions(self, later_entries: memoryview) -> None:
        """Forget the open transactions that the entries of a later snapshot no longer have."""
        later = {each.current_transaction_first_offset for each in restored_entries(later_entries)}
        for first_offset in self._ongoing.keys() - later:
            entry = self._producers[self._ongoing.pop(first_offset)]
            self._note_changed(entry)
            entry.current_transaction_first_offset = None

    def on_log_start_offset_incremented(self, log_start_offset: int) -> None:
        """Apply a higher log start offset. Producers stay until they expire."""
        self.on_high_watermark(log_start_offset)
        self.map_end_offset = max(self.map_end_offset, log_start_offset)

    def _clear(self) -> None:
        self._producers.clear()
        self._changed.clear()
        self._ongoing.clear()
        self._unreplicated.clear()
        self.loaded_markers_end_offset = 0
        self._verifications.clear()
        self._oldest_written_ms = _NEVER

    def _load(self, entries: memoryview, now_ms: int) -> None:
        ongoing = []
        for entry in restored_entries(entries):
            if self._expired(entry, now_ms):
                continue
            self._producers[entry.producer_id] = entry
            first_offset = entry.current_transaction_first_offset
            if first_offset is not None:
                ongoing.append((first_offset, entry.producer_id))
            self._oldest_written_ms = min(self._oldest_written_ms, entry.written_ms)
        self._ongoing = dict(sorted(ongoing))

    # Snapshots.

    def take_snapshot(self, *, sync: bool = True) -> str | None:
        """Write a snapshot at `map_end_offset`. Return its path, or None if it is not new."""
        offset = self.map_end_offset
        if offset <= self._last_snapshot_offset:
            return None
        path = self.snapshots.write(offset, self.encoded_entries(), sync=sync)
        self._last_snapshot_offset = offset
        return path

    def encoded_entries(self) -> list[bytes]:
        """Return the producers as a snapshot stores them."""
        self._encode_changed()
        # After `adopt`, another state may have changed an entry.
        return [entry.encoded or entry.encode() for entry in self._producers.values()]

    def _note_changed(self, entry: ProducerStateEntry) -> None:
        """Note that an entry is about to change."""
        if len(self._changed) >= CHANGED_MAX:
            self._encode_changed()
        entry.encoded = None
        self._changed.append(entry)

    def _encode_changed(self) -> None:
        for entry in self._changed:
            entry.encode()
        self._changed.clear()
