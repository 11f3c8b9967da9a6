"""Verifies transactional writes for Produce and TxnOffsetCommit (KIP-890)."""

from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.coordinators.transaction.gate import Entry
from kbroker.broker.coordinators.transaction.rules import ProducerAndEpoch
from kbroker.broker.errors import refusal
from kbroker.storage.producer.transaction_verification import HAS_BEGUN
from kbroker.storage.record.batch import HEADER, MAGIC, BatchHeader
from kbroker.wire.errors import ErrorCode, RequestError

from .memory import kept
from .results import convert_later

if TYPE_CHECKING:
    from collections.abc import Coroutine, Mapping

    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.requests.services import RequestContext
    from kbroker.storage.producer.transaction_verification import Verification
    from kbroker.wire.messages.produce import ProduceRequest

    TopicPartition = tuple[str, int]
    Codes = Mapping[TopicPartition, ErrorCode]

# From these versions on, partitions are added to the transaction for the producer.
ADDING_PRODUCE_VERSION: Final = 12
ADDING_COMMIT_VERSION: Final = 5
TOPIC_IDS_VERSION: Final = 13
# From this version on, only brokers send AddPartitionsToTxn.
ADD_PARTITIONS_BROKERS_VERSION: Final = 4

# Transient errors that producers may not retry, unlike NOT_ENOUGH_REPLICAS.
_TRANSIENT: Final = frozenset(
    (
        ErrorCode.NETWORK_EXCEPTION,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NOT_COORDINATOR,
        # The coordinator does not know another topic of the request yet.
        ErrorCode.OPERATION_NOT_ATTEMPTED,
    )
)


class VerificationFailed(RequestError):
    """A verification error whose message is sent to the producer."""


class VerifiedPartitions:
    """The verification results for the partitions of a transactional Produce."""

    __slots__ = ("_refused", "verifications")

    def __init__(self) -> None:
        # The verification to pass to each append, or None if verification is disabled.
        self.verifications: dict[Partition, Verification | None] = {}
        self._refused: dict[Partition, RequestError] = {}

    def refuse(self, partition: Partition, error: RequestError) -> None:
        self._refused[partition] = error

    def check(self, partition: Partition) -> None:
        """Raise RequestError if the producer may not write to the partition."""
        if partition in self._refused:
            raise self._refused[partition]
        if partition not in self.verifications:
            # It was created after verification, and is not in the transaction.
            raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


def verify_transaction(
    request: ProduceRequest, ctx: RequestContext
) -> VerifiedPartitions | Coroutine[Any, Any, VerifiedPartitions]:
    """Verify a request's transactional batches. Raises RequestError if the whole request fails.

    The records are kept before a coroutine is returned, because the connection reuses its buffer.
    """
    assert request.transactional_id is not None
    version = ctx.api_version
    adds = version >= ADDING_PRODUCE_VERSION
    verifies = adds or ctx.services.config.transaction_partition_verification_enable
    now_ms = ctx.services.clock.wall_ms()
    verified = VerifiedPartitions()
    asked: dict[TopicPartition, Partition] = {}
    producers: dict[ProducerAndEpoch, None] = {}
    for topic in request.topic_data:
        for data in topic.partition_data:
            header = _transactional(data.records)
            partition = (
                ctx.services.partitions.get_by_id(topic.topic_id, data.index)
                if version >= TOPIC_IDS_VERSION
                else ctx.services.partitions.get(topic.name, data.index)
            )
            if header is None or partition is None:
                continue
            producer = ProducerAndEpoch(header.producer_id, header.producer_epoch)
            producers[producer] = None
            if not verifies:
                # A verification that no append ends would refuse the producer's later sequences.
                verified.verifications[partition] = None
                continue
            try:
                verification = partition.begin_verification(
                    *producer, header.base_sequence, bumps_epoch=adds, now_ms=now_ms
                )
            except Exception as error:
                what = f"a transactional Produce to {partition}"
                verified.refuse(partition, refusal(error, what))
                continue
            verified.verifications[partition] = verification
            if verification is not HAS_BEGUN:
                asked[partition.topic, partition.index] = partition
    if len(producers) > 1:
        raise RequestError(ErrorCode.INVALID_PRODUCER_ID_MAPPING)
    if not asked:
        return verified
    (producer,) = producers
    entry = Entry(request.transactional_id, producer, list(asked), adds)
    codes = ctx.services.transaction_gate.enter(entry)

    def apply_codes(codes: Codes) -> VerifiedPartitions:
        for key, partition in asked.items():
            code = codes.get(key, ErrorCode.NONE)
            if code is not ErrorCode.NONE:
                verified.refuse(partition, _refusal(code, version))
        return verified

    if isinstance(codes, dict):
        return apply_codes(codes)
    for topic in request.topic_data:
        for data in topic.partition_data:
            if isinstance(data.records, memoryview):
                data.records = kept(data.records)
    return convert_later(codes, apply_codes)  # type: ignore[arg-type]


def has_transactional_batch(request: ProduceRequest) -> bool:
    return any(
        _transactional(each.records) is not None
        for topic in request.topic_data
        for each in topic.partition_data
    )


def _transactional(records: object) -> BatchHeader | None:
    """Return a transactional batch's header, else None. The append reports damaged batches."""
    if not isinstance(records, memoryview) or len(records) < HEADER:
        return None
    header = BatchHeader(records)
    return header if header.magic == MAGIC and header.is_transactional else None


def _refusal(code: ErrorCode, version: int) -> RequestError:
    """Translate a verification error for producers, as ReplicaManager does."""
    if code is ErrorCode.TRANSACTION_ABORTABLE and version < ADDING_PRODUCE_VERSION - 1:
        code = ErrorCode.INVALID_TXN_STATE
    if code is ErrorCode.INVALID_TXN_STATE:
        return VerificationFailed(code, "Partition was not added to the transaction")
    if code in _TRANSIENT or (
        code is ErrorCode.CONCURRENT_TRANSACTIONS and version < ADDING_PRODUCE_VERSION
    ):
        return VerificationFailed(
            ErrorCode.NOT_ENOUGH_REPLICAS,
            "Unable to verify the partition has been added to the transaction. "
            f"Underlying error: {code.name}",
        )
    return RequestError(code)
