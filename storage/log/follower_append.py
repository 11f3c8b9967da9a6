"""Appends batches whose offsets are assigned already. Kafka's UnifiedLog.appendAsFollower.

They come from the leader of the partition, or from the Raft leader of the metadata log.
"""

from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import (
    DiskError,
    DiskFull,
    InvalidRecord,
    OffsetsOutOfOrder,
    UnexpectedAppendOffset,
)
from kbroker.storage.record.any_format import batches, first_offset
from kbroker.storage.record.batch import NO_TIMESTAMP

from .append_info import AppendInfo

if TYPE_CHECKING:
    from kbroker.storage.record.batch import BatchHeader
    from kbroker.storage.segment.transaction_index import AbortedTransaction

    from .unified_log import Log


def append_assigned(
    log: Log, records: memoryview, *, leader_epoch: int, now_ms: int, origin: Origin
) -> AppendInfo:
    """Append like `append_to_active`, but roll at once instead of raising RollDue."""
    return log.with_roll(
        lambda: append_to_active(
            log, records, leader_epoch=leader_epoch, now_ms=now_ms, origin=origin
        )
    )


def append_to_active(
    log: Log, records: memoryview, *, leader_epoch: int, now_ms: int, origin: Origin
) -> AppendInfo:
    """Append any number of whole batches; a batch that is cut off at the end is left out.

    `leader_epoch` is the epoch in which they were written (RAFT_LEADER) or fetched (REPLICATION,
    where -1 allows any).

    Raises CorruptBatch, InvalidRecord (a batch does not fit `leader_epoch`), OffsetsOutOfOrder,
    UnexpectedAppendOffset (below the log's end), RollDue or DiskError. Nothing has been appended
    then. After DiskFull the log goes on, and may end at the first batch if a gap lies before that.

    They go into one segment, even if that exceeds `segment.bytes` then: the leader may have larger
    segments.
    """
    if log.offline_error is not None:
        raise log.offline_error
    log.verify_tail()
    log.now_ms = now_ms
    assigned = _check(records, origin, leader_epoch, log.log_end_offset)
    if assigned is None:
        end_offset = log.log_end_offset
        return AppendInfo(end_offset, end_offset - 1, NO_TIMESTAMP, log.log_start_offset)
    producers = log.producers
    aborted = producers.aborted_among(assigned.batches)
    first_epoch = assigned.batches[0][0].leader_epoch
    try:
        _write(log, assigned, aborted)
    except DiskFull:
        # A segment that was begun behind a gap is where the log would end after a restart.
        if log.segments.active.base_offset > log.log_end_offset:
            _continue_epochs(log, first_epoch)
            log.log_end_offset = log.segments.active.base_offset
        raise
    _continue_epochs(log, first_epoch)
    for header, _ in assigned.batches:
        if header.leader_epoch >= 0 and log.epochs.latest_epoch != header.leader_epoch:
            log.epochs.assign(header.leader_epoch, header.base_offset, write=False)
    log.log_end_offset = assigned.end_offset
    log.last_append_bytes = len(assigned.records)
    for header, batch in assigned.batches:
        completed = producers.update(header, batch, now_ms)
        if completed is not None:
            producers.complete_transaction(completed)
    last_offset = assigned.end_offset - 1
    return AppendInfo(assigned.first_offset, last_offset, NO_TIMESTAMP, log.log_start_offset)


def _write(log: Log, assigned: _AssignedBatches, aborted: list[AbortedTransaction]) -> None:
    """Write the batches and index the transactions that they abort, or do neither."""
    records, first, last = assigned.records, assigned.first_offset, assigned.end_offset - 1
    if aborted:
        log.index_aborted(aborted, len(records), first, last, assigned.max_timestamp)
    try:
        log.write(records, first, last, assigned.max_timestamp, assigned.offset_of_max_timestamp)
    except DiskError as error:
        if not isinstance(error, DiskFull):
            log.fail(error)
        elif aborted:
            log.unindex_aborted(first)
        raise


def _continue_epochs(log: Log, first_epoch: int) -> None:
    """Prepare the leader epochs for the log's end to move on, to a batch of `first_epoch`."""
    # Forget an epoch in which this replica led without writing. Otherwise batches that continue the
    # epoch before it would move that epoch's start, and a later truncation would remove too much.
    log.epochs.truncate_from_end(log.log_end_offset, write=False)
    if first_epoch >= 0 and 0 < log.log_start_offset == log.log_end_offset:
        # The epoch's first batch may be below the log start, and compaction may have left a gap up
        # to this one. A former leader must not keep its own records in that gap.
        log.epochs.assign(first_epoch, log.log_start_offset, write=False)


class _AssignedBatches(NamedTuple):
    """Whole, valid batches in ascending order. `end_offset` is exclusive."""

    batches: list[tuple[BatchHeader, memoryview]]
    first_offset: int
    end_offset: int
    max_timestamp: int
    offset_of_max_timestamp: int  # the last offset of the first batch that has it
    records: memoryview  # without any trailing partial batch


def _check(
    records: memoryview, origin: Origin, leader_epoch: int, log_end_offset: int
) -> _AssignedBatches | None:
    """Validate the batches, or return None if none is whole. Raises like `append_to_active`."""
    found: list[tuple[BatchHeader, memoryview]] = []
    end_offset = 0
    max_timestamp = NO_TIMESTAMP
    offset_of_max_timestamp = -1
    size = 0
    for header, batch in batches(records, check_crc=True, partial_tail=True):
        if origin is Origin.RAFT_LEADER and header.leader_epoch != leader_epoch:
            raise InvalidRecord(
                f"a batch has leader epoch {header.leader_epoch}, but the leader is in epoch "
                f"{leader_epoch}"
            )
        if 0 <= leader_epoch < header.leader_epoch:
            # A response is sent from the file after it was built. A deposed leader may have
            # truncated and refilled that range meanwhile. Appending it would hide that the records
            # before it diverge, since only the epoch of the last batch is compared.
            raise InvalidRecord(
                f"a batch has leader epoch {header.leader_epoch}, but was fetched in epoch "
                f"{leader_epoch}"
            )
        if header.base_offset < end_offset or header.last_offset_delta < 0:
            raise OffsetsOutOfOrder(
                f"the batch has offset {header.base_offset}, but {end_offset} comes next"
            )
        end_offset = header.next_offset
        if header.max_timestamp > max_timestamp:
            max_timestamp = header.max_timestamp
            offset_of_max_timestamp = header.last_offset
        size += len(batch)
        found.append((header, batch))
    if not found:
        return None
    header, batch = found[0]
    begins_at = first_offset(batch, header)
    if begins_at < log_end_offset:
        raise UnexpectedAppendOffset(
            f"offset {begins_at} in an append to a log that ends at {log_end_offset}"
        )
    return _AssignedBatches(
        found, begins_at, end_offset, max_timestamp, offset_of_max_timestamp, records[:size]
    )
