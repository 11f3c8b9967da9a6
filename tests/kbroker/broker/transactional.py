"""A transactional producer that sends single requests to one broker and returns each result."""

from typing import TYPE_CHECKING

from kbroker.compat.kit import request_for
from kbroker.compat.kit.producers import BUMPING_END_VERSION, TIMEOUT_MS, TransactionalState
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnResponse,
)
from kbroker.wire.messages.describe_transactions import (
    DescribeTransactionsResponse,
    TransactionState,
)
from kbroker.wire.messages.end_txn import EndTxnResponse
from kbroker.wire.messages.fetch import (
    FetchResponse,
    PartitionData,
)
from kbroker.wire.messages.find_coordinator import FindCoordinatorResponse
from kbroker.wire.messages.init_producer_id import InitProducerIdResponse
from kbroker.wire.messages.produce import (
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)

if TYPE_CHECKING:
    from tests.sim.simulator.broker import Caller

EXPLICIT = BUMPING_END_VERSION - 1  # the last EndTxn of transaction.version 1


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


class Producer(TransactionalState):
    """A producer that uses transaction.version 2, unless older request versions are passed."""

    def __init__(self, caller: Caller, name: str, *, timeout_ms: int = TIMEOUT_MS) -> None:
        super().__init__(name, timeout_ms=timeout_ms)
        self.caller = caller

    async def init(self, version: int = 5) -> ErrorCode:
        """Find the coordinator, and get an id and an epoch."""
        found = await self.caller.call(self.find_request(), FindCoordinatorResponse, 4)
        assert found.coordinators[0].error_code == 0
        answer = await self.caller.call(self.init_request(), InitProducerIdResponse, version)
        if not answer.error_code:
            self.adopt(answer)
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
        batch = self.batch(value, sequence=sequence, key=None, timestamps=[1])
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
        request = self.add_request(3, {topic: indexes})
        response = await self.caller.call(request, AddPartitionsToTxnResponse, 3)
        return [
            ErrorCode(each.partition_error_code)
            for found in response.results_by_topic_v3_and_below
            for each in found.results_by_partition
        ]

    async def end(self, *, is_commit: bool = True, version: int = BUMPING_END_VERSION) -> ErrorCode:
        """Send EndTxn, and adopt the producer id and epoch of the response."""
        request = self.end_request(committed=is_commit)
        answer = await self.caller.call(request, EndTxnResponse, version)
        if not answer.error_code and version >= BUMPING_END_VERSION:
            self.adopt(answer)
        return ErrorCode(answer.error_code)

    async def state(self) -> TransactionState:
        response = await self.caller.call(self.describe_request(), DescribeTransactionsResponse, 0)
        return response.transaction_states[0]
