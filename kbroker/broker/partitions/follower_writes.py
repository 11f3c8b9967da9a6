"""Applies what a follower learns from its leader: records and offsets."""

from functools import partial
from typing import TYPE_CHECKING

from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import DiskError
from kbroker.storage.log.follower_append import append_to_active
from kbroker.storage.log.truncation import increment_log_start_offset
from kbroker.storage.record.batch import INT64_MAX

from .partition import ONLY_OFFSETS

if TYPE_CHECKING:
    from .partition import Partition


def append_fetched(
    partition: Partition,
    records: memoryview,
    high_watermark: int,
    log_start_offset: int,
    now_ms: int,
) -> None:
    """Append fetched records, and follow the leader's high watermark and log start offset.

    Raises the errors of `append_to_active`, but RollDue only if the epochs must be saved first.
    """
    log = partition.log
    if records:
        append = partial(_append, partition, records, now_ms)
        partition.with_roll(append, partition.request_flush, may_sync=False)
    high_watermark = min(high_watermark, log.log_end_offset)
    if high_watermark > partition.high_watermark:
        partition.advance_high_watermark(high_watermark)
        if log.loaded_producers is not None:
            log.loaded_producers.on_high_watermark(high_watermark)
    if log_start_offset > log.log_start_offset:
        increment_log_start_offset(log, min(log_start_offset, partition.high_watermark))
        partition.wake(ONLY_OFFSETS)


async def wait_flushed(partition: Partition) -> None:
    """Wait until the log is flushed as far as `flush.messages` demands."""
    while partition.flushing is not None and not partition.offline and not partition.removed:
        await partition.flushing.ended.wait()


def _append(partition: Partition, records: memoryview, now_ms: int) -> None:
    log = partition.log
    epoch_before, end_before = log.epochs.latest_epoch, log.log_end_offset
    try:
        append_to_active(
            log,
            records,
            leader_epoch=partition.leader_epoch,
            now_ms=now_ms,
            origin=Origin.REPLICATION,
        )
    except DiskError as error:
        partition.note_failure(error)
        raise
    finally:
        if log.log_end_offset != end_before:  # also on a full disk, which may leave it behind a gap
            _note_new_end(partition, epoch_before, end_before)


def _note_new_end(partition: Partition, epoch_before: int | None, end_before: int) -> None:
    log = partition.log
    if log.epochs.latest_epoch != epoch_before and partition.on_new_epoch is not None:
        partition.on_new_epoch(partition)
    flush_messages = log.config.flush_messages
    if flush_messages < INT64_MAX and log.unflushed_records >= flush_messages:
        partition.begin_flush(end_before)
