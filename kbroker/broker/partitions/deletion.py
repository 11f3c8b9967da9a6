"""Deletes records at a leader, and waits until all live replicas have deleted them too."""

from typing import TYPE_CHECKING

from kbroker.storage.errors import DiskError, OffsetOutOfRange
from kbroker.storage.log.truncation import increment_log_start_offset
from kbroker.wire.errors import ErrorCode, RequestError

from .commit_queue import CommitFuture, CommitQueue

if TYPE_CHECKING:
    from .partition import Partition

UP_TO_HIGH_WATERMARK = -1  # an offset to delete records before


def delete_records(partition: Partition, offset: int) -> CommitFuture:
    """Delete the records below `offset`, or below the high watermark for -1 (KIP-107).

    Returns the wait for the low watermark to reach that offset. Raises RequestError or
    StorageError if nothing was deleted.
    """
    partition.check_leader(-1)
    log = partition.log
    if log.config.compacts and not log.config.deletes:
        raise RequestError(ErrorCode.POLICY_VIOLATION)
    if offset == UP_TO_HIGH_WATERMARK:
        offset = partition.high_watermark
    if not 0 <= offset <= partition.high_watermark:
        raise OffsetOutOfRange(offset, log.log_start_offset, partition.high_watermark)
    try:
        has_moved = increment_log_start_offset(log, offset)
    except DiskError as error:
        partition.note_failure(error)
        raise
    if has_moved:
        partition.wake_consumers(0)
        partition.wake_followers()  # the caller waits for them
    if partition.deletions is None:
        partition.deletions = CommitQueue(partition.low_watermark())
    wait = CommitFuture(partition.deletions, offset - 1)
    partition.note_low_watermark()
    return wait
