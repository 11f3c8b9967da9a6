"""A producer's id and epoch, and the requests and batches that carry them.

Nothing here does I/O. A subclass sends the requests in the way that its tests need: over a blocking
connection, as the recorded steps of a scenario, or on the simulated network.
"""

from typing import TYPE_CHECKING, Any

from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from kbroker.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)
from kbroker.wire.messages.describe_transactions import DescribeTransactionsRequest
from kbroker.wire.messages.end_txn import EndTxnRequest
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest
from kbroker.wire.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)

from . import batches
from .request_for import NO_ID

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.wire.messages.end_txn import EndTxnResponse
    from kbroker.wire.messages.init_producer_id import InitProducerIdResponse

TIMEOUT_MS = 60_000  # of a transaction
TRANSACTION = 1  # the key type of FindCoordinator
BROKERS_ADD_VERSION = 4  # the first version of AddPartitionsToTxn that only brokers send
BUMPING_END_VERSION = 5  # the first version of EndTxn that returns a new epoch


class ProducerState:
    """The id and epoch of an idempotent producer."""

    is_transactional = False

    def __init__(self, producer_id: int = -1, epoch: int = -1) -> None:
        self.id = producer_id
        self.epoch = epoch

    def init_request(self) -> InitProducerIdRequest:
        return InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=TIMEOUT_MS)

    def adopt(self, response: InitProducerIdResponse | EndTxnResponse) -> None:
        """Continue with the producer id and epoch of a response."""
        self.id, self.epoch = response.producer_id, response.producer_epoch

    def batch(
        self, *values: bytes, sequence: int, epoch: int | None = None, **options: Any
    ) -> bytes:
        """Build a batch of this producer. `options` are those of `batches.batch`."""
        producer = self.id, self._epoch_or_own(epoch), sequence
        return batches.batch(
            *values, producer=producer, is_transactional=self.is_transactional, **options
        )

    def _epoch_or_own(self, epoch: int | None) -> int:
        return self.epoch if epoch is None else epoch


class TransactionalState(ProducerState):
    """The id and epoch of the producer whose transactional id is `name`."""

    is_transactional = True

    def __init__(
        self, name: str, producer_id: int = -1, epoch: int = -1, *, timeout_ms: int = TIMEOUT_MS
    ) -> None:
        super().__init__(producer_id, epoch)
        self.name = name
        self.timeout_ms = timeout_ms

    def find_request(self) -> FindCoordinatorRequest:
        """Build a FindCoordinator request of version 4 or later."""
        return FindCoordinatorRequest(key_type=TRANSACTION, coordinator_keys=[self.name])

    def init_request(
        self, timeout_ms: int | None = None, producer: tuple[int, int] = (-1, -1)
    ) -> InitProducerIdRequest:
        """Build an InitProducerId request. `producer` is the (id, epoch) to continue from."""
        return InitProducerIdRequest(
            transactional_id=self.name,
            transaction_timeout_ms=self.timeout_ms if timeout_ms is None else timeout_ms,
            producer_id=producer[0],
            producer_epoch=producer[1],
        )

    def add_request(
        self,
        version: int,
        partitions: Mapping[str, Sequence[int]],
        *,
        epoch: int | None = None,
        verify: bool = False,
    ) -> AddPartitionsToTxnRequest:
        """Build an AddPartitionsToTxn request. `partitions` maps topics to partitions."""
        topics = [
            AddPartitionsToTxnTopic(name=name, partitions=list(indexes))
            for name, indexes in partitions.items()
        ]
        if version < BROKERS_ADD_VERSION:
            return AddPartitionsToTxnRequest(
                v3_and_below_transactional_id=self.name,
                v3_and_below_producer_id=self.id,
                v3_and_below_producer_epoch=self._epoch_or_own(epoch),
                v3_and_below_topics=topics,
            )
        transaction = AddPartitionsToTxnTransaction(
            transactional_id=self.name,
            producer_id=self.id,
            producer_epoch=self._epoch_or_own(epoch),
            verify_only=verify,
            topics=topics,
        )
        return AddPartitionsToTxnRequest(transactions=[transaction])

    def add_group_request(self, group: str) -> AddOffsetsToTxnRequest:
        return AddOffsetsToTxnRequest(
            transactional_id=self.name,
            producer_id=self.id,
            producer_epoch=self.epoch,
            group_id=group,
        )

    def commit_request(
        self,
        group: str,
        topic: str,
        offsets: Mapping[int, int],
        *,
        metadata: str | None,
        topic_id: bytes = NO_ID,
        generation: int = -1,
        member: str = "",
    ) -> TxnOffsetCommitRequest:
        """Build a TxnOffsetCommit request. `offsets` maps partitions to offsets."""
        partitions = [
            TxnOffsetCommitRequestPartition(
                partition_index=index, committed_offset=offset, committed_metadata=metadata
            )
            for index, offset in offsets.items()
        ]
        return TxnOffsetCommitRequest(
            transactional_id=self.name,
            group_id=group,
            producer_id=self.id,
            producer_epoch=self.epoch,
            generation_id_or_member_epoch=generation,
            member_id=member,
            topics=[
                TxnOffsetCommitRequestTopic(name=topic, topic_id=topic_id, partitions=partitions)
            ],
        )

    def end_request(self, *, committed: bool, epoch: int | None = None) -> EndTxnRequest:
        return EndTxnRequest(
            transactional_id=self.name,
            producer_id=self.id,
            producer_epoch=self._epoch_or_own(epoch),
            committed=committed,
        )

    def describe_request(self) -> DescribeTransactionsRequest:
        return DescribeTransactionsRequest(transactional_ids=[self.name])
