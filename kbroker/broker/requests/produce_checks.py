"""The checks of a Produce that come before those of the log (`storage/log/validator.py`).

Kafka makes them in KafkaApis, ProduceRequest.validateRecords and ReplicaManager.
"""

from struct import Struct
from typing import TYPE_CHECKING

from kbroker.broker.partitions.partition import ACKS_ALL, ACKS_LEADER, NO_LEADER_EPOCH
from kbroker.controller.topic_names import INTERNAL_TOPICS
from kbroker.storage.errors import (
    CorruptBatch,
)
from kbroker.storage.record.any_format import FRAME
from kbroker.storage.record.batch import (
    CODEC_MASK,
    HEADER,
    LOG_OVERHEAD,
    MAGIC,
    TRANSACTIONAL_MASK,
    BatchHeader,
)
from kbroker.storage.record.compression import Codec
from kbroker.storage.record.legacy_batch import LENGTH_MIN
from kbroker.wire.errors import ErrorCode, RequestError

from .transactional import (
    TOPIC_IDS_VERSION,
    VerifiedPartitions,
)

if TYPE_CHECKING:
    from kbroker.broker.partitions.partition import Partition
    from kbroker.wire.messages.produce import (
        ProduceRequest,
        TopicProduceData,
    )

    from .services import RequestContext


# Kafka's AdminUtils.ADMIN_CLIENT_ID, which may write to internal topics.
ADMIN_CLIENT_ID = "__admin_client"
FORMAT_2_VERSION = 3
ZSTD_MIN_VERSION = 7

_ZSTD = Codec.ZSTD.value
_BATCH_LENGTH = Struct(">8xi")
_BATCH_MAGIC = Struct(">16xb")
_unpack_head = Struct(">8xi4xb4xh").unpack_from  # length, magic, attributes
_NO_HEAD = (0, -1, 0)


class NothingToAppend(Exception):
    """The records of an old request contain no whole message, which is no error."""


class NoBatch:
    """Records that `old_produce` could not convert. `reason` is raised in place of the append."""

    def __init__(self, reason: Exception) -> None:
        self.reason = reason

    def __len__(self) -> int:
        return 0


def find_partition(topic: TopicProduceData, index: int, ctx: RequestContext) -> Partition:
    """Return this broker's replica. Raises RequestError if it has none."""
    partitions = ctx.services.partitions
    if ctx.api_version >= TOPIC_IDS_VERSION:
        partition = partitions.get_by_id(topic.topic_id, index)
    else:
        partition = partitions.get(topic.name, index)
    if partition is None:
        raise RequestError(partitions.why_missing(topic_name(topic, ctx), index))
    return partition


def topic_name(topic: TopicProduceData, ctx: RequestContext) -> str:
    """Return the topic's name. Raises RequestError if its id is unknown."""
    if ctx.api_version < TOPIC_IDS_VERSION:
        return topic.name
    known = ctx.services.image.topics_by_id.get(topic.topic_id)
    if known is None:
        raise RequestError(ErrorCode.UNKNOWN_TOPIC_ID)
    return known.name


def check_append(
    records: object,
    partition: Partition,
    request: ProduceRequest,
    ctx: RequestContext,
    verified: VerifiedPartitions | None,
) -> memoryview:
    """Return the one batch in `records`. Raises an error if the request may not append it."""
    partition.check_leader(NO_LEADER_EPOCH)
    if not ACKS_ALL <= request.acks <= ACKS_LEADER:
        raise RequestError(ErrorCode.INVALID_REQUIRED_ACKS)
    if partition.topic in INTERNAL_TOPICS and ctx.client_id != ADMIN_CLIENT_ID:
        raise RequestError(ErrorCode.INVALID_TOPIC_EXCEPTION, "the topic is internal")
    if type(records) is not memoryview:
        if isinstance(records, NoBatch):
            if request.acks == ACKS_ALL:
                partition.check_min_isr()
            raise records.reason
        raise RequestError(ErrorCode.INVALID_RECORD, "the records are null")
    size = len(records)
    length, magic, attributes = _unpack_head(records) if size >= HEADER else _NO_HEAD
    if length + LOG_OVERHEAD != size or magic != MAGIC:
        records = _first_batch(records)
    if attributes & CODEC_MASK == _ZSTD and FORMAT_2_VERSION <= ctx.api_version < ZSTD_MIN_VERSION:
        raise RequestError(
            ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
            f"zstd needs Produce v{ZSTD_MIN_VERSION}, not v{ctx.api_version}",
        )
    if attributes & TRANSACTIONAL_MASK:
        if verified is None:
            raise RequestError(
                ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
                "the batch is transactional, but the request has no transactional id",
            )
        verified.check(partition)
    if request.acks == ACKS_ALL:
        partition.check_min_isr()
    return records


def check_again(partition: Partition, acks: int) -> None:
    """Repeat the checks of `check_append` whose outcome can change during a wait."""
    partition.check_leader(NO_LEADER_EPOCH)
    if acks == ACKS_ALL:
        partition.check_min_isr()


def has_producer_id(records: object) -> bool:
    """Return whether the records begin with a batch that has a producer id."""
    if type(records) is not memoryview or len(records) < HEADER:
        return False
    header = BatchHeader(records)
    return header.magic == MAGIC and header.has_producer_id


def _first_batch(records: memoryview) -> memoryview:
    """Return the batch of format 2 that `records` begins with.

    Raises RequestError or CorruptBatch if there is none, or if a second one follows.
    """
    try:
        size = _whole_batch_size(records)
    except CorruptBatch as error:
        # As in Kafka, only this message reaches the client. The others are logged.
        raise RequestError(ErrorCode.CORRUPT_MESSAGE, str(error)) from error
    if size is None:
        raise RequestError(ErrorCode.INVALID_RECORD, "the records have no whole batch")
    (magic,) = _BATCH_MAGIC.unpack_from(records)
    if magic != MAGIC:
        raise RequestError(ErrorCode.INVALID_RECORD, f"the batch has format {magic}, not {MAGIC}")
    if size < HEADER:
        raise CorruptBatch(f"a record batch of {size} bytes")
    if _whole_batch_size(records[size:]) is not None:  # Kafka ignores a partial one
        raise RequestError(ErrorCode.INVALID_RECORD, "the records have more than one batch")
    return records[:size]


def _whole_batch_size(records: memoryview) -> int | None:
    """Return the first batch's size, or None if it is truncated (ByteBufferLogInputStream).

    Raises CorruptBatch for a bad length or magic.
    """
    if len(records) < LOG_OVERHEAD:
        return None
    (length,) = _BATCH_LENGTH.unpack_from(records)
    if length < LENGTH_MIN:
        raise CorruptBatch(
            f"Record size {length} is less than the minimum record overhead ({LENGTH_MIN})"
        )
    if len(records) < FRAME:
        return None
    (magic,) = _BATCH_MAGIC.unpack_from(records)
    if not 0 <= magic <= MAGIC:
        raise CorruptBatch(f"Invalid magic found in record: {magic}")
    size: int = length + LOG_OVERHEAD
    return size if size <= len(records) else None
