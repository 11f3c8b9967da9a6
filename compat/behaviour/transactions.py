"""A transactional producer, request by request."""

from typing import TYPE_CHECKING

from kbroker.compat.kit.producers import (
    BROKERS_ADD_VERSION,
    BUMPING_END_VERSION,
    TIMEOUT_MS,
    TransactionalState,
)
from kbroker.compat.kit.waiting import read_until
from kbroker.compat.patience import patience
from kbroker.compat.served import Prefer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnResponse
from kbroker.wire.messages.add_partitions_to_txn import AddPartitionsToTxnResponse
from kbroker.wire.messages.describe_transactions import (
    DescribeTransactionsResponse,
    TransactionState,
)
from kbroker.wire.messages.end_txn import EndTxnResponse
from kbroker.wire.messages.find_coordinator import FindCoordinatorResponse
from kbroker.wire.messages.init_producer_id import InitProducerIdResponse
from kbroker.wire.messages.txn_offset_commit import TxnOffsetCommitResponse

from . import groups
from .topic_requests import (
    LATEST,
    READ_COMMITTED,
    READ_UNCOMMITTED,
    assert_error,
    assert_none,
    list_offset,
    produce,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.raw import Connector, RawClient
    from kbroker.wire.messages.produce import PartitionProduceResponse


RETRIED_S = 30
# The first versions for transaction.version 2: Produce and TxnOffsetCommit add their partitions to
# the transaction.
IMPLICIT_PRODUCE_VERSION = 12
IMPLICIT_COMMIT_VERSION = 5
# Errors that clients retry: the coordinator is loading, or still has markers to write.
RETRIABLE = groups.RETRIABLE | {ErrorCode.CONCURRENT_TRANSACTIONS}


def retried[R](
    connector: Connector, ask: Callable[[], R], code: Callable[[R], int], wait: str = "transactions"
) -> R:
    """Repeat a request until its error is not one that clients retry, and return the response."""
    with patience(connector, wait, RETRIED_S) as timeout_s:
        return read_until(ask, lambda answer: code(answer) not in RETRIABLE, timeout_s=timeout_s)


def coordinate_transactions(raw: RawClient, transactional_id: str) -> None:
    """Wait until the transactional id has a coordinator."""
    request = TransactionalState(transactional_id).find_request()
    found = retried(
        raw.connector,
        lambda: raw.ask(request, Prefer(4), FindCoordinatorResponse).coordinators[0],
        lambda one: one.error_code,
        "transaction coordinator",  # a broker may name one that never loads
    )
    assert_none(found.error_code)


def init_producer_id(
    raw: RawClient,
    transactional_id: str,
    *,
    timeout_ms: int = TIMEOUT_MS,
    producer: tuple[int, int] = (-1, -1),
    version: int | Prefer = Prefer(4),
) -> InitProducerIdResponse:
    """Send InitProducerId with retries. `producer` is the current (id, epoch)."""
    request = TransactionalState(transactional_id).init_request(timeout_ms, producer)
    return retried(
        raw.connector,
        lambda: raw.ask(request, version, InitProducerIdResponse),
        lambda one: one.error_code,
    )


def ends(raw: RawClient, topic: str, partition: int = 0) -> tuple[int, int]:
    """Return a partition's last stable offset and latest offset."""
    answers = [
        list_offset(raw, topic, LATEST, partition=partition, isolation_level=level)
        for level in (READ_COMMITTED, READ_UNCOMMITTED)
    ]
    for answer in answers:
        assert_none(answer.error_code)
    return answers[0].offset, answers[1].offset


def describe_transaction(raw: RawClient, transactional_id: str) -> TransactionState:
    request = TransactionalState(transactional_id).describe_request()
    return raw.ask(request, 0, DescribeTransactionsResponse).transaction_states[0]


class TransactionalProducer(TransactionalState):
    """A producer on a blocking connection, which retries and counts sequences as a client does.

    With transaction.version 2, a write adds its partition or group to the transaction, and each
    EndTxn gives a new epoch. With version 1, AddPartitionsToTxn and AddOffsetsToTxn add them.
    """

    def __init__(
        self,
        raw: RawClient,
        transactional_id: str,
        transaction_version: int,
        timeout_ms: int = TIMEOUT_MS,
    ) -> None:
        super().__init__(transactional_id, timeout_ms=timeout_ms)
        self.raw = raw
        self.is_implicit = transaction_version >= 2
        self.is_open = False
        self._added: set[tuple[str, int]] = set()
        self._sequences: dict[tuple[str, int], int] = {}
        coordinate_transactions(raw, transactional_id)
        self.init()

    def version_for(self, first_implicit: int) -> int | Prefer:
        """Return the version of a request, given its first one for transaction.version 2."""
        return first_implicit if self.is_implicit else Prefer(first_implicit - 1)

    def init(self) -> None:
        """Send InitProducerId, which aborts any open transaction."""
        answer = init_producer_id(self.raw, self.name, timeout_ms=self.timeout_ms)
        assert_none(answer.error_code)
        self.adopt(answer)
        self._added.clear()
        self.is_open = False

    def send(self, topic: str, *values: bytes, partition: int = 0) -> PartitionProduceResponse:
        """Produce a batch, after adding the partition if the transaction version requires it."""
        if not self.is_implicit and (topic, partition) not in self._added:
            assert_none(self.add(topic, partition))
        sequence = self._sequences.get((topic, partition), 0)
        version = self.version_for(IMPLICIT_PRODUCE_VERSION)
        answer = self.produce(
            topic, *values, partition=partition, sequence=sequence, version=version
        )
        if not answer.error_code:
            self._sequences[topic, partition] = sequence + len(values)
        return answer

    def produce(
        self,
        topic: str,
        *values: bytes,
        partition: int = 0,
        sequence: int = 0,
        version: int | Prefer,
    ) -> PartitionProduceResponse:
        """Produce a batch without adding the partition first."""
        self.is_open = True
        records = self.batch(*values, sequence=sequence)
        return retried(
            self.raw.connector,
            lambda: produce(
                self.raw,
                topic,
                records,
                partition=partition,
                transactional_id=self.name,
                version=version,
            ),
            lambda one: one.error_code,
        )

    def add(self, topic: str, *partitions: int, version: int | Prefer = Prefer(3)) -> int:
        """Send AddPartitionsToTxn as clients do, and return the first partition's error code."""
        self.is_open = True
        request = self.add_request(BROKERS_ADD_VERSION - 1, {topic: partitions})
        answer = retried(
            self.raw.connector,
            lambda: (
                self.raw.ask(request, version, AddPartitionsToTxnResponse)
                .results_by_topic_v3_and_below[0]
                .results_by_partition[0]
            ),
            lambda one: one.partition_error_code,
        )
        if not answer.partition_error_code:
            self._added |= {(topic, partition) for partition in partitions}
        return answer.partition_error_code

    def add_group(self, group: str, version: int | Prefer = Prefer(3)) -> int:
        """Send AddOffsetsToTxn and return its error code."""
        self.is_open = True
        request = self.add_group_request(group)
        return retried(
            self.raw.connector,
            lambda: self.raw.ask(request, version, AddOffsetsToTxnResponse).error_code,
            int,
        )

    def commit_offset(
        self, group: str, topic: str, offset: int, *, metadata: str = "", partition: int = 0
    ) -> int:
        """Commit an offset, after adding the group if needed. Return the error code."""
        if not self.is_implicit:
            assert_none(self.add_group(group))
        return self.txn_offset_commit(
            group,
            topic,
            offset,
            metadata=metadata,
            partition=partition,
            version=self.version_for(IMPLICIT_COMMIT_VERSION),
        )

    def txn_offset_commit(
        self,
        group: str,
        topic: str,
        offset: int,
        *,
        metadata: str = "",
        partition: int = 0,
        version: int | Prefer,
    ) -> int:
        """Send only TxnOffsetCommit, and return the partition's error code."""
        self.is_open = True
        request = self.commit_request(group, topic, {partition: offset}, metadata=metadata)
        return retried(
            self.raw.connector,
            lambda: (
                self.raw.ask(request, version, TxnOffsetCommitResponse)
                .topics[0]
                .partitions[0]
                .error_code
            ),
            int,
        )

    def commit(self) -> None:
        assert_none(self.end(committed=True).error_code)

    def abort(self) -> None:
        assert_none(self.end(committed=False).error_code)

    def end(self, *, committed: bool, version: int | Prefer | None = None) -> EndTxnResponse:
        """Send EndTxn, and adopt the producer id and epoch of the response."""
        if version is None:
            version = self.version_for(BUMPING_END_VERSION)
        request = self.end_request(committed=committed)
        answer = retried(
            self.raw.connector,
            lambda: self.raw.ask(request, version, EndTxnResponse),
            lambda one: one.error_code,
        )
        if not answer.error_code:
            self.is_open = False
            self._added.clear()
            if self.raw.version_of(EndTxnResponse, version) >= BUMPING_END_VERSION:
                self.adopt(answer)
        return answer

    def adopt(self, response: InitProducerIdResponse | EndTxnResponse) -> None:
        super().adopt(response)
        self._sequences.clear()


def assert_unverified(write: Callable[[], int], refused: ErrorCode) -> None:
    """Check the error code of a write to a partition that its transaction lacks.

    Apache Kafka verifies concurrent requests together, and chooses the code by the first of them.
    """
    for _ in range(10):
        code = write()
        if code == refused or not code:
            break
    assert_error(code, refused)
