"""The metadata log of one node: the quorum's interface to a storage log and the files beside it.

`__cluster_metadata-0/` holds the segments, `quorum-state`, `kbroker.committed` and the snapshots.
Calls block; Trio is not used here. Source: KafkaMetadataLog.
"""

import logging
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.controller.raft.log import EpochStart, LogPosition, SnapshotId
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.storage.append_origin import Origin
from kbroker.storage.checkpoint.checkpoint_files import CLEAN_SHUTDOWN, PARTITION_METADATA
from kbroker.storage.errors import CorruptBatch, CorruptFile, DiskError, DiskFull, InvalidRecord
from kbroker.storage.log.flush import abandon_flush, begin_flush, finish_flush
from kbroker.storage.log.follower_append import append_assigned
from kbroker.storage.log.retention import delete_old_segments
from kbroker.storage.log.truncation import (
    increment_log_start_offset,
    truncate_fully_and_start_at,
    truncate_to,
)
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.batch import batches
from kbroker.wire.uuids import METADATA_TOPIC_ID, uuid_text

from .batches import decode, decoded, encode, outline
from .committed import COMMITTED_FILE, read_committed, write_committed
from .full_disk import no_room_if_full, run_or_no_room
from .quorum_state import read_quorum_state, read_static_voters, write_quorum_state
from .snapshots import (
    ArrivingFile,
    SnapshotFile,
    is_leftover,
    read_checkpoint,
    snapshot_in,
    snapshot_name,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.controller.raft.log import ArrivingSnapshot, LogBatch, NewBatch
    from kbroker.controller.raft.roles import ElectionState
    from kbroker.controller.raft.voters import VoterSet
    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.disk.reserved_space import Reserve
    from kbroker.storage.log.unified_log import Log
    from kbroker.storage.log_dir.log_dir import LogDir

logger = logging.getLogger("kbroker.metadata_log.log")

PARTITION: Final = 0
INDEX_BYTES_MAX = 10 << 20  # per segment; Kafka has no key, and simulations lower it


@dataclass(frozen=True, slots=True, kw_only=True)
class MetadataLogConfig:
    """`metadata.log.*`, `metadata.max.*`; defaults are Kafka's."""

    segment_bytes: int = 1 << 30
    segment_ms: int = 7 * 24 * 3_600_000
    retention_bytes: int = 100 << 20
    retention_ms: int = 7 * 24 * 3_600_000
    delete_delay_ms: int = 60_000
    batch_bytes_max: int = 8 << 20


def open_metadata_log(
    disk: Disk, log_dir: LogDir, config: MetadataLogConfig, *, now_ms: int
) -> MetadataLog:
    """Open or create the metadata log in a formatted directory. `log_dir.close` closes it.

    Raises DiskError if the disk fails, and CorruptFile if the log is damaged.
    """
    _check_topic_id(log_dir)
    open_log = partial(
        log_dir.open_log,
        CLUSTER_METADATA,
        PARTITION,
        LogConfig(
            segment_bytes=config.segment_bytes,
            segment_ms=config.segment_ms,
            max_message_bytes=config.batch_bytes_max,
            file_delete_delay_ms=config.delete_delay_ms,
            retention_ms=-1,
            retention_bytes=-1,
            segment_index_bytes=INDEX_BYTES_MAX,
        ),
        now_ms=now_ms,
        topic_id=METADATA_TOPIC_ID,
        keeps_synced=True,
    )
    log = open_log()
    if not _ends_as_recorded(log):
        # Every run writes metadata. Apache Kafka leaves the file in a separate metadata.log.dir.
        logger.warning(
            "%s/%s is from an earlier stop, and is ignored", log_dir.path, CLEAN_SHUTDOWN
        )
        log_dir.distrust_clean_stop()
        log = open_log()
    if log.durability.has_unsynced_names:
        # The directory is new, or a kill may have left a vote or a snapshot without a durable name.
        # The quorum relies on those before the log's first flush.
        log_dir.sync_names()
        disk.fsync_dir(log.directory.path)
    opened = MetadataLog(disk, log_dir, log, config)
    opened.recover(now_ms)
    return opened


def _check_topic_id(log_dir: LogDir) -> None:
    """Raise CorruptFile if the metadata log's directory has the wrong topic id.

    Opening it would set it aside like any partition, and start an empty log.
    """
    if not log_dir.logs.holds(CLUSTER_METADATA, PARTITION):
        return
    stored = log_dir.stored_topic_id(CLUSTER_METADATA, PARTITION)
    if stored not in (None, METADATA_TOPIC_ID):
        path = f"{log_dir.path}/{CLUSTER_METADATA}-{PARTITION}/{PARTITION_METADATA}"
        raise CorruptFile(
            path,
            f"the topic id is {uuid_text(stored)}, but that of the metadata log is "
            f"{uuid_text(METADATA_TOPIC_ID)}",
        )


def _ends_as_recorded(log: Log) -> bool:
    """Return False if the log is longer than its clean shutdown recorded.

    Raises CorruptFile if it is shorter. With metadata missing, the broker would treat its own
    partitions as strays.
    """
    expected = log.log_end_offset
    log.batches(expected)  # forces a check of the real end
    if log.log_end_offset < expected:
        raise CorruptFile(
            log.directory.path,
            f"the log ends at offset {log.log_end_offset}, but it was synced up to {expected}",
        )
    return log.log_end_offset == expected


class MetadataLog:
    """The quorum's ReplicatedLog over a storage Log. `recover` comes before anything else."""

    def __init__(self, disk: Disk, log_dir: LogDir, log: Log, config: MetadataLogConfig) -> None:
        self._disk = disk
        self._log_dir = log_dir
        self._log = log
        self._config = config
        self._path = log.directory.path
        self._snapshots: list[SnapshotId] = []
        self._committed_path = f"{self._path}/{COMMITTED_FILE}"
        self._is_committed_name_synced = False

    def recover(self, now_ms: int) -> None:
        """Remove files left by a crash, and find the snapshots.

        If the log ends before the latest snapshot or diverges from it, the log is emptied and
        restarts at the snapshot's end offset.
        """
        for name in self._disk.list_dir(self._path):
            if is_leftover(name):
                self._disk.unlink(f"{self._path}/{name}")
            found = snapshot_in(name)
            if found is not None:
                self._snapshots.append(found)
        self._snapshots.sort()
        latest = self.latest_snapshot()
        if latest is not None and not self._includes(latest):
            self._start_over(latest, now_ms)
        start = self._log.log_start_offset
        if start > 0 and all(each.end_offset != start for each in self._snapshots):
            # Segments went away before their checkpoint said so, or the other way round.
            covering = [each for each in self._snapshots if each.end_offset > start]
            if not covering:
                raise CorruptFile(
                    self._path,
                    f"the metadata log starts at offset {start}, and no snapshot covers the "
                    f"records before it. Restore {start:020d}-*.checkpoint",
                )
            increment_log_start_offset(self._log, covering[0].end_offset)

    def _includes(self, snapshot: SnapshotId) -> bool:
        """Return True if the records that `snapshot` covers are, or were, in the log."""
        end_offset = snapshot.end_offset
        if end_offset <= self._log.log_start_offset:
            return True
        if end_offset > self._log.log_end_offset:
            return False
        epochs = self.epochs()
        before = [each.epoch for each in epochs if each.start_offset < end_offset][-1:]
        # Kafka lets a snapshot have the epoch of the record that follows it.
        behind = [each.epoch for each in epochs if each.start_offset == end_offset]
        return not before or snapshot.epoch in before + behind

    def _start_over(self, snapshot: SnapshotId, now_ms: int) -> None:
        truncate_fully_and_start_at(self._log, snapshot.end_offset, now_ms)
        self._log_dir.checkpoints.write_offsets()

    # The log

    @property
    def start(self) -> LogPosition:
        offset = self._log.log_start_offset
        epochs = [each.epoch for each in self._snapshots if each.end_offset == offset]
        return LogPosition(epochs[0] if epochs else 0, offset)

    @property
    def end_offset(self) -> int:
        return self._log.log_end_offset

    @property
    def flushed_offset(self) -> int:
        return max(self._log.recovery_point, self._log.log_start_offset)

    @property
    def batch_bytes_max(self) -> int:
        # Per-record overhead adds up to 50% to a full batch of small values.
        return min(self._config.batch_bytes_max, self._config.segment_bytes) // 2

    def epochs(self) -> list[EpochStart]:
        return [EpochStart(epoch, start) for epoch, start in self._log.epochs.entries]

    def append(self, batch: NewBatch, timestamp_ms: int) -> None:
        encoded = bytearray(encode(batch, timestamp_ms))
        with no_room_if_full():
            self._append(encoded, batch.epoch, timestamp_ms, Origin.RAFT_LEADER)

    def append_fetched(self, fetched: bytes | memoryview, now_ms: int) -> None:
        with no_room_if_full():
            self._append(bytearray(fetched), -1, now_ms, Origin.REPLICATION)

    def _append(self, encoded: bytearray, epoch: int, now_ms: int, origin: Origin) -> None:
        append = partial(append_assigned, leader_epoch=epoch, now_ms=now_ms, origin=origin)
        self._log_dir.reserve.spend_on(partial(append, self._log, memoryview(encoded)))

    def outline(self, records: bytes) -> tuple[list[LogBatch], int]:
        found: list[LogBatch] = []
        size = 0
        try:
            for header, batch in batches(memoryview(records), check_crc=True, partial_tail=True):
                found.append(decode(header, batch) if header.is_control else outline(header))
                size += len(batch)
        except (CorruptBatch, InvalidRecord) as error:
            logger.error("received damaged metadata records from the quorum's leader: %s", error)
        return found, size

    def read_raw(self, offset: int, max_bytes: int) -> bytes:
        found = bytearray()
        if offset < self._log.log_start_offset:
            return b""  # just deleted; the quorum is about to be notified
        for batch in self._log.batches(offset):
            if found and len(found) + len(batch) > max_bytes:
                break
            found += batch
        return bytes(found)

    def read(self, offset: int, end_offset: int) -> Iterator[LogBatch]:
        for batch in self._log.batches(offset, end_offset):
            yield from decoded(batch)

    def read_control(self, offset: int) -> Iterator[LogBatch]:
        for raw in self._log.batches(offset):
            for header, batch in batches(raw):
                if header.is_control:
                    yield decode(header, batch)

    def truncate_to(self, offset: int, now_ms: int) -> None:
        truncate_to(self._log, offset, now_ms)
        self._log_dir.checkpoints.write_offsets()

    def begin_flush(self) -> MetadataFlush:
        return MetadataFlush(self._log, self._log_dir.reserve)

    def read_committed(self) -> LogPosition | None:
        return read_committed(self._disk, self._committed_path)

    def note_committed(self, position: LogPosition) -> None:
        with suppress(DiskFull):  # the next commit tries again
            write_committed(self._disk, self._committed_path, position)

    def include_committed_in_flush(self) -> None:
        self._log.durability.note_file(self._committed_path)
        if not self._is_committed_name_synced:
            self._is_committed_name_synced = self._disk.exists(self._committed_path)
            self._log.durability.note_names(self._path)

    # The quorum state

    def read_election_state(self) -> ElectionState | None:
        """Read the election state, or None before the first. Raises CorruptFile if damaged."""
        return read_quorum_state(self._disk, self._path)

    def read_static_voters(self) -> tuple[int, ...]:
        return read_static_voters(self._disk, self._path)

    def write_election_state(
        self, state: ElectionState, voters: VoterSet, kraft_version: int
    ) -> None:
        write = partial(write_quorum_state, self._disk, self._path, state, voters, kraft_version)
        with no_room_if_full():
            self._log_dir.reserve.spend_on(write)

    # Snapshots

    def latest_snapshot(self) -> SnapshotId | None:
        return self._snapshots[-1] if self._snapshots else None

    def read_snapshot(self, snapshot: SnapshotId) -> Iterator[LogBatch]:
        path = self._snapshot_path(snapshot)
        return read_checkpoint(path, self._disk.read_file(path))

    def create_snapshot(self, snapshot: SnapshotId, timestamp_ms: int) -> SnapshotFile:
        with no_room_if_full():
            return SnapshotFile(self._disk, self._path, snapshot, timestamp_ms)

    def read_snapshot_raw(
        self, snapshot: SnapshotId, position: int, max_bytes: int
    ) -> tuple[int, bytes] | None:
        if snapshot not in self._snapshots:
            return None
        file = self._disk.open(self._snapshot_path(snapshot))
        return file.size, file.read_at(position, max_bytes)

    def receive_snapshot(self, snapshot: SnapshotId) -> ArrivingFile:
        with no_room_if_full():
            return ArrivingFile(self._disk, self._path, snapshot)

    def start_over_at(self, snapshot: ArrivingSnapshot, now_ms: int) -> None:
        assert isinstance(snapshot, ArrivingFile)
        snapshot.adopt()
        self._snapshots = sorted({*self._snapshots, snapshot.id})
        self._start_over(snapshot.id, now_ms)

    def clean(self, now_ms: int) -> Iterator[Callable[[], None]]:
        """Pick up newly frozen snapshots, and delete old ones according to retention.

        The latest snapshot is always kept, and the log starts at the oldest one kept. Yields
        blocking calls, which the caller runs, possibly in a thread, before it continues.
        """
        known = set(self._snapshots)
        for name in self._disk.list_dir(self._path):
            found = snapshot_in(name)
            if found is not None:
                known.add(found)
        self._snapshots = sorted(known)
        while len(self._snapshots) > 1 and self._is_needless(self._snapshots[0], now_ms):
            oldest = self._snapshots.pop(0)
            # Advance the log first: a snapshot must stay while the log starts at it.
            increment_log_start_offset(self._log, self._snapshots[0].end_offset)
            for write in self._log_dir.checkpoints.offset_writes():
                yield partial(run_or_no_room, write)
            with no_room_if_full():
                delete_old_segments(self._log, now_ms)
            self._disk.unlink(self._snapshot_path(oldest))
        # Only records after the oldest snapshot are useful, regardless of retention.

    def _is_needless(self, snapshot: SnapshotId, now_ms: int) -> bool:
        config = self._config
        # Counted each time, because the log may grow or give way to a snapshot during a cleaning.
        paths = map(self._snapshot_path, self._snapshots)
        total_bytes = self._log.size + sum(map(self._disk.size, paths))
        if config.retention_bytes >= 0 and total_bytes > config.retention_bytes:
            return True
        age_ms = now_ms - self._disk.modified_ms(self._snapshot_path(snapshot))
        return 0 <= config.retention_ms < age_ms

    def _snapshot_path(self, snapshot: SnapshotId) -> str:
        return f"{self._path}/{snapshot_name(snapshot)}"


class MetadataFlush:
    """One flush of the log, which begins when this object is created."""

    def __init__(self, log: Log, reserve: Reserve) -> None:
        self._log = log
        self._reserve = reserve
        self._plan = begin_flush(log)

    def run(self) -> None:
        with no_room_if_full():
            self._reserve.spend_on(self._plan.run)

    def abandon(self) -> None:
        abandon_flush(self._log, self._plan)

    def finish(self) -> int:
        finish_flush(self._log, self._plan)
        return self._log.recovery_point

    def fail(self, error: Exception) -> None:
        if isinstance(error, DiskError):
            self._log.fail(error)
