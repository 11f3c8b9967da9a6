"""Opens a log: a clean stop's log is taken as it is, one that a crash left is recovered.

After a clean stop nothing is read but the directory, the leader epochs and the transaction indexes.
The sizes of the segments vouch for the end offset (`closed_logs`), and the epochs are checked when
the log is first used. If the sizes are unknown the end is read, and if records are missing there
the last segment is recovered. A log with a batch of a later format is not opened (UnknownFormat),
and not changed.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from . import names
from .agreement import reconcile
from .checkpoints import PARTITION_METADATA
from .closing import release_descriptors
from .deletions import Deletions
from .durability import Durability
from .errors import CorruptFile, StorageError
from .leader_epochs import LeaderEpochCache
from .log import Log
from .partition_directory import PartitionDirectory
from .recovery import Recovery
from .segment_loading import FoundSegments
from .segments import Segments

if TYPE_CHECKING:
    from random import Random

    from .closed_logs import ClosedLog
    from .disk import Disk
    from .log_config import LogConfig

logger = logging.getLogger(__name__)


class UnknownLogDirectory(StorageError):
    """A directory's name is not that of a partition."""


def open_log(
    disk: Disk,
    directory: str,
    config: LogConfig,
    *,
    now_ms: int,
    rng: Random,
    clean: bool = False,
    recovery_point: int | None = None,
    log_start_offset: int = 0,
    high_watermark: int = 0,
    cleaned_to: int | None = None,
    closed: ClosedLog | None = None,
    topic_id: bytes | None = None,
    is_identified: bool = False,
    deletions: Deletions | None = None,
    checkpoint_queue: dict[Log, None] | None = None,
    keeps_synced: bool = False,
    is_copy: bool = False,
) -> Log:
    """Open or create the log in `directory` (`.../topic-3`).

    `clean` means that the log directory was closed cleanly, and `closed` is what that stop
    recorded. The four offsets come from the checkpoints, with None for unknown. `topic_id` is
    written to a new log, and `is_identified` means that the caller has already verified it. Deleted
    files wait in `deletions`, which logs may share. The log adds itself to `checkpoint_queue` when
    its recovery point or log start offset may have changed.

    Damage below the recovery point, which no crash causes, is an error with `keeps_synced`.
    Otherwise the log is truncated there, as in Kafka. After a crash a log continues past missing
    offsets, as in Kafka, but ends at the gap with `keeps_synced`, or with `is_copy`, where another
    log has them. Gaps are normal in a compacted log.

    Raises DiskError if the disk fails, and CorruptFile for damage that is not repaired.
    """
    log_dir, _, name = directory.rpartition("/")
    parsed = names.parse_partition_dir(name)
    if parsed is None:
        raise UnknownLogDirectory(f"{directory} is not the directory of a partition")
    checkpointed_offset = recovery_point or 0
    reached_offset = max(checkpointed_offset, high_watermark, closed.end_offset if closed else 0)
    clean_end = lacks_from = None
    found = FoundSegments(disk, directory, config, now_ms, rng)
    drops_from = trusted_below = 0
    had_segments = False
    is_new = not disk.is_dir(directory)
    if is_new:
        disk.make_dir(directory)
        found.add_empty(log_start_offset, in_new_directory=True)
    else:
        found.load(None if clean else checkpointed_offset)
        had_segments = bool(found.segments)
        if not had_segments:
            found.add_empty(log_start_offset)
        if closed is not None and closed.changed:
            from .lost_records import find_gaps  # a usual start does without it

            lacks_from = find_gaps(disk, found.segments, closed, log_start_offset)
        if clean and keeps_synced and recovery_point and found.may_end_at(recovery_point):
            clean_end = recovery_point  # the caller verifies it, and refuses a shorter log
        elif clean and found.suspect_offset is None:
            clean_end = found.check_end(closed, recovery_point, reached_offset)
        if found.suspect_offset is not None:
            # Damage there must not cause later, synced segments to be dropped.
            drops_from = trusted_below = found.unsynced_base(recovery_point or 0, clean=clean)
            clean = False
            recovery_point = min(recovery_point or 0, found.suspect_offset)
    epochs = None
    if clean or is_new:
        try:
            epochs = LeaderEpochCache(disk, directory, is_new=is_new)
        except CorruptFile:
            if keeps_synced:
                raise
            trusted_below = found.unsynced_base(checkpointed_offset, clean=True)
            clean = False  # recovery rebuilds the file
    recovery = Recovery(
        disk,
        directory,
        found,
        now_ms=now_ms,
        producer_expiration_ms=config.producer_id_expiration_ms,
        synced_to=checkpointed_offset if keeps_synced else 0,
        drops_from=drops_from,
        trusted_below=trusted_below,
        # A replica with a known gap keeps its later records, in case it has to lead.
        may_lack_offsets=not keeps_synced
        and (not is_copy or config.compacts or lacks_from is not None),
    )
    recovery.epochs = epochs
    if is_new:
        end_offset = recovery_point = log_start_offset
    elif clean:
        assert clean_end is not None
        end_offset = recovery_point = clean_end
    else:
        if not is_identified:
            recovery.drop_corrupt_topic_id()
        end_offset = recovery.recover(recovery_point or 0, log_start_offset)
        recovery_point = min(recovery_point or 0, end_offset)
    if not is_new and max(end_offset, log_start_offset) < reached_offset:
        from .lost_records import report_loss

        report_loss(directory, max(end_offset, log_start_offset), reached_offset)
    if end_offset < log_start_offset:
        logger.warning(
            "%s ends at offset %d, before its start offset %d; restarting the log there",
            directory,
            end_offset,
            log_start_offset,
        )
        recovery.drop_all(log_start_offset, f"the log ends at {end_offset}")
        end_offset = recovery_point = log_start_offset
    found.drop_needless_witnesses()
    assert recovery.epochs is not None
    segments = Segments(found.segments)
    durability = Durability(
        disk, recovery_point, indexed_to=found.indexed_to, checkpointed_offset=checkpointed_offset
    )
    if is_new or not clean:
        durability.note_names(directory)
    if is_new:
        durability.note_names(log_dir)
    elif not clean:
        # The process that crashed may not have synced these, and a clean stop vouches for them.
        durability.note_file(f"{directory}/{PARTITION_METADATA}")
        if had_segments:
            # A truncation may be unsynced, and a flush skips a segment without unflushed records.
            durability.note_file(segments.active.path(names.LOG))
        # Only this snapshot knows the producers of deleted segments.
        first_snapshot = names.file_name(segments.first.base_offset, names.SNAPSHOT)
        if first_snapshot in found.snapshot_names:
            durability.note_file(f"{directory}/{first_snapshot}")
    partition_directory = PartitionDirectory(
        disk,
        directory,
        durability=durability,
        deletions=Deletions() if deletions is None else deletions,
        rng=rng,
        topic_id=topic_id if is_identified else None,
    )
    for path in recovery.discarded:
        partition_directory.deletions.add(path, now_ms + config.file_delete_delay_ms)
    log = Log(
        disk,
        partition_directory,
        parsed.topic,
        parsed.partition,
        config,
        segments,
        log_start_offset=max(log_start_offset, segments.first.base_offset),
        log_end_offset=end_offset,
        durability=durability,
        now_ms=now_ms,
        checkpoint_queue={} if checkpoint_queue is None else checkpoint_queue,
        is_tail_known=is_new or not clean,
        epochs=recovery.epochs,
        producers=recovery.producers,
    )
    log.lacks_from = recovery.lacks_from if lacks_from is None else lacks_from
    log.cleaned_to = cleaned_to
    if reconcile(log, end_offset):
        log.epochs.begin_write()()
    if not log.is_tail_known and log.epochs.latest_epoch is None and log.size:
        log.verify_tail()  # the epochs may be lost, and a follower's first fetch needs them
        release_descriptors(log)
    if not clean and not is_new:
        if log.unflushed_records >= config.flush_messages:
            # The kill may have prevented the flush of these records, and a retry of them is
            # acknowledged without one. Only sync: a whole flush would also write the leader epochs,
            # which fails on a full disk.
            durability.begin(segments, end_offset).run()
        # Every log of the broker has been read, few of them will be used at once.
        release_descriptors(log)
    if (
        topic_id is not None
        and not is_identified
        and (is_new or partition_directory.topic_id is None)
    ):
        partition_directory.assign_topic_id(topic_id)
    return log
