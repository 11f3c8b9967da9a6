"""Appends batches that no producer could send, such as those that compaction leaves behind."""

from typing import TYPE_CHECKING

from kbroker.harness.control.errors import ControlError
from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import StorageError
from kbroker.storage.log.follower_append import append_assigned
from kbroker.storage.log.validator import too_large
from kbroker.storage.record.batch import MAGIC, NO_LEADER_EPOCH
from kbroker.storage.record.down_conversion import to_old_format
from kbroker.turns.steps import at_once
from kbroker.wire.errors import RequestError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.requests.services import Services


def append_batches(
    services: Services, topic: str, index: int, batches: Sequence[tuple[int, bytes, int]]
) -> int:
    """Append batches to a partition that this broker leads, and return its log end offset.

    Each item of `batches` is (offsets to skip first, batch, message format to store it in). No
    fetch is served between two batches. Raises ControlError.
    """
    try:
        partition = services.partitions.get(topic, index)
        if partition is None:
            raise RequestError(services.partitions.why_missing(topic, index))
        partition.check_leader(NO_LEADER_EPOCH)
        for skipped, batch, magic in batches:
            if magic == MAGIC:
                _append(partition, skipped, batch, services.clock.wall_ms())
            else:
                _append_old(partition, skipped, batch, magic, services.clock.wall_ms())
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


def _append_old(partition: Partition, skipped: int, batch: bytes, magic: int, now_ms: int) -> None:
    """Append a batch in message format 0 or 1.

    Only the follower's append path accepts these formats, so the offsets are assigned here.
    """
    log = partition.log
    log.verify_tail()
    offset, bytes_max = log.log_end_offset + skipped, log.config.max_decompressed_batch_bytes
    if len(batch) > log.config.max_message_bytes:
        raise too_large(len(batch), log.config)
    placed = memoryview(offset.to_bytes(8) + batch[8:])
    messages = at_once(to_old_format(placed, magic, offset, bytes_max, lambda: True)).messages
    append_assigned(
        log,
        memoryview(messages),
        leader_epoch=NO_LEADER_EPOCH,
        now_ms=now_ms,
        origin=Origin.REPLICATION,
    )
    partition.maybe_advance_high_watermark()
    partition.wake()
