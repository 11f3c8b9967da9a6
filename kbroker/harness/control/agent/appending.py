"""Appends batches that no producer could send, such as those that compaction leaves behind."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.harness.control.errors import ControlError
from kbroker.storage.batch import NO_LEADER_EPOCH
from kbroker.storage.errors import StorageError
from kbroker.storage.origin import Origin
from kbroker.wire.errors import RequestError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.requests.services import Services


def append_batches(
    services: Services, topic: str, index: int, batches: Sequence[tuple[int, bytes]]
) -> int:
    """Append to a partition that is led here, and return its end. Raises ControlError.

    Each batch comes with the number of offsets that are left out before it. No fetch is served
    between two of them.
    """
    try:
        partition = services.partitions.get(topic, index)
        if partition is None:
            raise RequestError(services.partitions.why_missing(topic, index))
        partition.check_leader(NO_LEADER_EPOCH)
        for skipped, batch in batches:
            _append(partition, skipped, batch, services.clock.wall_ms())
    except (RequestError, StorageError) as error:
        raise ControlError(f"Cannot write a batch to {topic}-{index}: {error}") from error
    return partition.log.log_end_offset


def _append(partition: Partition, skipped: int, batch: bytes, now_ms: int) -> None:
    log = partition.log
    log.verify_tail()  # which would take the skipped offsets back
    log.log_end_offset += skipped
    try:
        partition.append(memoryview(bytearray(batch)), now_ms, Origin.VERBATIM)
    except StorageError:
        # A segment that was begun for the batch stays, and the log cannot end before it.
        log.log_end_offset = max(log.log_end_offset - skipped, log.segments.active.base_offset)
        raise
