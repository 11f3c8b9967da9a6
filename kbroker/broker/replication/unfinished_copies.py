"""Decides when a follower must begin its copy of a compacted log again.

Each replica compacts by itself. So one leader may hand out a deleted value or an aborted record
whose tombstone or marker has already expired on the next. That cannot hurt a replica that has been
in the ISR and assigned ever since, because nothing expires without it (`log_dirs/cleaner.py`).

Any other replica is an unfinished copy. Its directory names the leader epoch in which it began, and
within that epoch it has one source. In a later epoch it goes on until the leader skips an offset,
which may have held such a tombstone or marker. Then it is emptied. A replica that a reassignment is
adding is unfinished even if no epoch is named: its broker has missed an earlier removal.

A replica that could be elected is never emptied. Apache Kafka has no such rule.
"""

from typing import TYPE_CHECKING

from kbroker.storage.errors import DiskError
from kbroker.storage.record.any_format import batches, first_offset
from kbroker.storage.record.batch import MAGIC

if TYPE_CHECKING:
    from kbroker.broker.partitions.partition import Partition


def begins_copy(partition: Partition) -> bool:
    """Return True if the leader epoch must be stored before the follower appends to its log."""
    log = partition.log
    copy_epoch = log.directory.copy_epoch
    return (
        not partition.is_electable
        # An old epoch that stayed after a change of policy would empty the log again and again.
        and (log.config.compacts or copy_epoch is not None)
        and copy_epoch != partition.leader_epoch
        and not log.size
    )


def may_miss_deletion(partition: Partition, records: memoryview) -> bool:
    """Return True if the follower must empty its log instead of appending `records`.

    Raises CorruptBatch or InvalidRecord if they are damaged.
    """
    if partition.is_electable:
        return False
    log = partition.log
    copy_epoch = log.directory.copy_epoch
    is_unfinished = copy_epoch is not None or (partition.is_being_added and log.config.compacts)
    return (
        is_unfinished
        and copy_epoch != partition.leader_epoch
        and log.size > 0
        and _skips_offsets(records, log.log_end_offset)
    )


def finish_copy(partition: Partition) -> None:
    """Forget the epoch of a copy once it is an ordinary member of the ISR."""
    log = partition.log
    if log.directory.copy_epoch is None or partition.offline:
        return
    if partition.is_electable and not partition.is_being_added:
        try:
            with log.offline_after_error(but_disk_full=True):
                log.directory.set_copy_epoch(None)
        except DiskError as error:
            partition.note_failure(error)


def _skips_offsets(records: memoryview, offset: int) -> bool:
    """Return True if `records` lack any record from `offset` to their end."""
    for header, batch in batches(records, check_crc=True, partial_tail=True):
        is_thinned = header.magic == MAGIC and header.record_count <= header.last_offset_delta
        if is_thinned or first_offset(batch, header) > offset:
            return True
        offset = header.next_offset
    return False
