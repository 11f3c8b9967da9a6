"""Uses up offsets without records, with an empty batch such as compaction leaves behind."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.harness.control.errors import ControlError
from kbroker.storage.batch import NO_LEADER_EPOCH, NO_PRODUCER_ID, NO_TIMESTAMP
from kbroker.storage.builder import encode_batch
from kbroker.storage.compression import Codec
from kbroker.storage.errors import StorageError
from kbroker.storage.origin import Origin
from kbroker.wire.errors import RequestError

if TYPE_CHECKING:
    from kbroker.broker.requests.services import Services


def append_gap(services: Services, topic: str, index: int, offsets: int) -> int:
    """Append a gap to a partition that is led here, and return its end. Raises ControlError."""
    now_ms = services.clock.wall_ms()
    batch = encode_batch(
        b"",
        base_offset=0,
        leader_epoch=NO_LEADER_EPOCH,
        attributes=0,
        codec=Codec.NONE,
        level=None,
        last_offset_delta=offsets - 1,
        base_timestamp=NO_TIMESTAMP,
        max_timestamp=NO_TIMESTAMP,  # or a search for the highest one would find no record
        producer_id=NO_PRODUCER_ID,
        producer_epoch=-1,
        base_sequence=-1,
        record_count=0,
    )
    try:
        partition = services.partitions.get(topic, index)
        if partition is None:
            raise RequestError(services.partitions.why_missing(topic, index))
        partition.check_leader(NO_LEADER_EPOCH)
        appended, _ = partition.append(memoryview(batch), now_ms, Origin.GAP)
    except (RequestError, StorageError) as error:
        raise ControlError(f"Cannot write a gap to {topic}-{index}: {error}") from error
    return appended.last_offset + 1
