"""Encodes the records of one decision as a record batch."""

from typing import TYPE_CHECKING, Any

from kbroker.storage.record.batch import (
    NO_LEADER_EPOCH,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    NO_SEQUENCE,
    TRANSACTIONAL_MASK,
)
from kbroker.storage.record.builder import append_record, encode_batch

if TYPE_CHECKING:
    from .result import Result
    from .shard import CoordinatedTopic


def batch_of(
    result: Result[Any, Any, Any], topic: CoordinatedTopic[Any], wall_ms: int
) -> bytearray:
    """Encode a result's records. Raises EncodeError if one cannot be represented."""
    records, writer = result.records, result.writer
    payload = bytearray()
    for offset_delta, record in enumerate(records):
        key, value = topic.encode(record)
        append_record(payload, offset_delta, 0, key, value)
    return encode_batch(
        payload,
        base_offset=0,
        leader_epoch=NO_LEADER_EPOCH,
        attributes=0 if writer is None else TRANSACTIONAL_MASK,
        codec=topic.codec,
        level=None,
        last_offset_delta=len(records) - 1,
        base_timestamp=wall_ms,
        max_timestamp=wall_ms,
        producer_id=NO_PRODUCER_ID if writer is None else writer.producer_id,
        producer_epoch=NO_PRODUCER_EPOCH if writer is None else writer.producer_epoch,
        base_sequence=NO_SEQUENCE,
        record_count=len(records),
    )
