"""A transactional producer that sends single requests to one broker and returns each result."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.storage.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
)
from kbroker.wire.messages.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
    TransactionState,
)
from kbroker.wire.messages.end_txn import EndTxnRequest, EndTxnResponse
from kbroker.wire.messages.fetch import (
    FetchResponse,
    PartitionData,
)
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from kbroker.wire.messages.produce import (
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from tests.kit import request_for

if TYPE_CHECKING:
    from tests.sim.broker import Caller

TRANSACTION = 1  # the key type of FindCoordinator
BUMPING, EXPLICIT = 5, 4  # versions of EndTxn


async def read_committed(
    caller: Caller, topic: str, *, index: int = 0, min_bytes: int = 1, max_wait_ms: int = 0
) -> PartitionData:
    """Fetch a partition from offset 0 with read_committed isolation."""
    request = request_for.fetch(
        topic,
        0,
        partition=index,
        max_wait_ms=max_wait_ms,
        min_bytes=min_bytes,
        max_bytes=1 << 20,
        isolation_level=1,
    )
    response = await caller.call(request, FetchResponse, 12)
    return response.responses[0].partitions[0]


class Producer:
    """A producer that uses transaction.version 2, unless older request versions are passed."""

    def __init__(self, caller: Caller, name: str, *, timeout_ms: int = 60_000) -> None:
        self.caller = caller
        self.name = name
        self.timeout_ms = timeout_ms
        self.id = self.epoch = -1

    async def init(self, version: int = 5) -> ErrorCode:
        """Find the coordinator, and get an id and an epoch."""
        request = FindCoordinatorRequest(key_type=TRANSACTION, coordinator_keys=[self.name])
        found = await self.caller.call(request, FindCoordinatorResponse, 4)
        assert found.coordinators[0].error_code == 0
        answer = await self.caller.call(
            InitProducerIdRequest(
                transactional_id=self.name, transaction_timeout_ms=self.timeout_ms
            ),
            InitProducerIdResponse,
            version,
        )
        if not answer.error_code:
            self.id, self.epoch = answer.producer_id, answer.producer_epoch
        return ErrorCode(answer.error_code)

    async def send(
        self, topic: str, value: bytes, *, index: int = 0, sequence: int = 0, version: int = 12
    ) -> PartitionProduceResponse:
        (answer,) = await self.send_to(
            [topic], value, index=index, sequence=sequence, version=version
        )
        return answer

    async def send_to(
        self,
        topics: list[str],
        value: bytes,
        *,
        index: int = 0,
        sequence: int = 0,
        version: int = 12,
    ) -> list[PartitionProduceResponse]:
        """Produce one record to each of the topics, in one request."""
        batch = build_batch(
            [NewRecord(1, None, value)],
            producer_id=self.id,
            producer_epoch=self.epoch,
            base_sequence=sequence,
            is_transactional=True,
        )
        data = PartitionProduceData(index=index, records=batch)
        request = ProduceRequest(
            transactional_id=self.name,
            acks=-1,
            timeout_ms=10_000,
            topic_data=[TopicProduceData(name=topic, partition_data=[data]) for topic in topics],
        )
        response = await self.caller.call(request, ProduceResponse, version)
        return [each.partition_responses[0] for each in response.responses]

    async def add(self, topic: str, *indexes: int) -> list[ErrorCode]:
        """Send AddPartitionsToTxn, as producers of transaction.version 1 do before they produce."""
        request = AddPartitionsToTxnRequest(
            v3_and_below_transactional_id=self.name,
            v3_and_below_producer_id=self.id,
            v3_and_below_producer_epoch=self.epoch,
            v3_and_below_topics=[AddPartitionsToTxnTopic(name=topic, partitions=[*indexes])],
        )
        response = await self.caller.call(request, AddPartitionsToTxnResponse, 3)
        return [
            ErrorCode(each.partition_error_code)
            for found in response.results_by_topic_v3_and_below
            for each in found.results_by_partition
        ]

    async def end(self, *, is_commit: bool = True, version: int = BUMPING) -> ErrorCode:
        """Send EndTxn, and adopt the producer id and epoch of the response."""
        request = EndTxnRequest(
            transactional_id=self.name,
            producer_id=self.id,
            producer_epoch=self.epoch,
            committed=is_commit,
        )
        answer = await self.caller.call(request, EndTxnResponse, version)
        if not answer.error_code and version >= BUMPING:
            self.id, self.epoch = answer.producer_id, answer.producer_epoch
        return ErrorCode(answer.error_code)

    async def state(self) -> TransactionState:
        request = DescribeTransactionsRequest(transactional_ids=[self.name])
        response = await self.caller.call(request, DescribeTransactionsResponse, 0)
        return response.transaction_states[0]
