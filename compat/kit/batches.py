"""Build record batches."""

from typing import TYPE_CHECKING, Any

from kbroker.common.clock import SystemClock
from kbroker.storage.record.builder import NewRecord, build_batch

if TYPE_CHECKING:
    from collections.abc import Sequence

NO_PRODUCER = (-1, -1, -1)

# The configs of a topic that stores batches as they are sent, whatever the broker's defaults.
# Apache Kafka fails internally on some odd batches if it rewrites them, and kbroker does not.
AS_SENT = {"compression_type": "producer", "message_timestamp_type": "CreateTime"}


def batch(
    *values: bytes | None,
    key: bytes | None = b"k",
    timestamps: Sequence[int] | None = None,
    producer: tuple[int, int, int] = NO_PRODUCER,
    **options: Any,
) -> bytes:
    """Return a batch with one record for each value.

    `timestamps` has one entry for each value; without it, the records are stamped now.
    `producer` is the producer id, its epoch and the base sequence. `options` go to `build_batch`.
    """
    if timestamps is None:
        timestamps = [SystemClock().wall_ms()] * len(values)
    producer_id, epoch, sequence = producer
    return build_batch(
        [NewRecord(stamp, key, value) for stamp, value in zip(timestamps, values, strict=True)],
        producer_id=producer_id,
        producer_epoch=epoch,
        base_sequence=sequence,
        **options,
    )
