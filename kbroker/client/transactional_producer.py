"""A producer that commits its records and group offsets atomically (KIP-98).

It uses the protocol of transaction.version 1, which every broker since 0.11 serves: partitions are
added before they are written to, and ending a transaction does not bump the epoch.
"""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnRequest, AddOffsetsToTxnResponse
from kbroker.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
)
from kbroker.wire.messages.end_txn import EndTxnRequest, EndTxnResponse
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from kbroker.wire.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
    TxnOffsetCommitResponse,
)

from .admin.transactions import ONGOING, describe_transaction, list_transactions, open_transactions
from .cluster import TRANSACTION_COORDINATOR
from .errors import ClientError, check
from .records.producer import BATCH_BYTES, SEQUENCE_END, Producer

if TYPE_CHECKING:
    import random
    from collections.abc import Awaitable, Callable, Mapping

    from kbroker.storage.record.compression import Codec

    from .cluster import Cluster, TopicPartition

TRANSACTION_TIMEOUT_MS: Final = 60_000  # the default of Java's producer
# Shorter ones are tried in turn if the broker's transaction.max.timeout.ms refuses it.
TRANSACTION_TIMEOUTS_MS: Final = (TRANSACTION_TIMEOUT_MS, 30_000, 10_000, 5000, 2000)
# A transaction can begin once the previous one's markers are written. That is quick, unless a dead
# leader must be replaced first.
ENDING_PATIENCE_S: Final = 60.0
ENDING_POLL_S: Final = 0.02


async def fence_producer(cluster: Cluster, transactional_id: str) -> InitProducerIdResponse:
    """Fence the producer with this id, and abort its open transaction.

    Returns the producer id and epoch for its successor. Raises ClientError.
    """
    response = InitProducerIdResponse()

    async def init(coordinator: int) -> int:
        nonlocal response
        for timeout_ms in TRANSACTION_TIMEOUTS_MS:
            request = InitProducerIdRequest(
                transactional_id=transactional_id, transaction_timeout_ms=timeout_ms
            )
            response = await cluster.ask(coordinator, request, InitProducerIdResponse)
            if response.error_code != ErrorCode.INVALID_TRANSACTION_TIMEOUT:
                break
        return response.error_code

    what = f"Cannot get a producer id for {transactional_id!r}"
    await _coordinated(cluster, transactional_id, init, what)
    return response


class TransactionalProducer(Producer):
    """A Producer whose records form one transaction until `commit` or `abort`.

    `start` fences any earlier producer with this id, and ends its open transaction.
    """

    def __init__(
        self,
        cluster: Cluster,
        topic: str,
        transactional_id: str,
        rng: random.Random,
        *,
        codec: Codec,
        batch_bytes: int = BATCH_BYTES,
    ) -> None:
        super().__init__(
            cluster,
            topic,
            rng,
            codec=codec,
            transactional_id=transactional_id,
            batch_bytes=batch_bytes,
        )
        self._id = transactional_id
        self._added: set[int] = set()  # partitions that are in the transaction
        self._has_begun = False

    async def resume(self) -> bool:
        """In place of `start`, take over the open transaction with this id. Raises ClientError.

        Returns False if there is none. Its former producer must have nothing in flight.
        """
        listed = await list_transactions(self._cluster, states=[ONGOING])
        if all(each.transactional_id != self._id for each in listed):
            return False
        self._topic = await self._cluster.topic(self._name, create=True, needs_leaders=False)
        found = await describe_transaction(self._cluster, self._id)
        if found.state != ONGOING:
            return False
        self._producer_id, self._producer_epoch = found.producer_id, found.producer_epoch
        added = [where for where in found.partitions if where[0] == self._name]
        written, failures = await open_transactions(self._cluster, added)
        if failures:
            raise failures[0]
        self._sequences = {
            each.partition: (each.last_sequence + 1) % SEQUENCE_END
            for each in written
            if each.producer_id == found.producer_id
        }
        self._added, self._has_begun = {index for _, index in added}, True
        return True

    async def send_offsets(
        self, group_id: str, offsets: Mapping[TopicPartition, int], metadata: str = ""
    ) -> None:
        """Add a group's offsets to the transaction. Raises ClientError if that fails."""

        async def add(coordinator: int) -> int:
            request = AddOffsetsToTxnRequest(
                transactional_id=self._id,
                producer_id=self._producer_id,
                producer_epoch=self._producer_epoch,
                group_id=group_id,
            )
            response = await self._cluster.ask(coordinator, request, AddOffsetsToTxnResponse)
            return response.error_code

        async def commit() -> None:
            topics: dict[str, TxnOffsetCommitRequestTopic] = {}
            for (topic, index), offset in offsets.items():
                topics.setdefault(topic, TxnOffsetCommitRequestTopic(name=topic)).partitions.append(
                    TxnOffsetCommitRequestPartition(
                        partition_index=index, committed_offset=offset, committed_metadata=metadata
                    )
                )
            request = TxnOffsetCommitRequest(
                transactional_id=self._id,
                group_id=group_id,
                producer_id=self._producer_id,
                producer_epoch=self._producer_epoch,
                topics=list(topics.values()),
            )
            coordinator = await self._cluster.coordinator(group_id)
            response = await self._cluster.ask(coordinator, request, TxnOffsetCommitResponse)
            for answered in response.topics:
                for partition in answered.partitions:
                    check(partition.error_code, f"Cannot commit offsets of group {group_id!r}")

        self._has_begun = True
        await _coordinated(
            self._cluster, self._id, add, f"Cannot add group {group_id!r} to the transaction"
        )
        await self._cluster.retry(commit)

    async def commit(self) -> None:
        """Flush the records and commit the transaction. Raises ClientError if that fails."""
        await self.flush()
        await self._end(is_committed=True)

    async def abort(self) -> None:
        """Discard all records since the last `commit`. Raises ClientError if that fails."""
        self._batches.clear()
        self.buffered_bytes = 0
        await self._end(is_committed=False)

    async def _end(self, *, is_committed: bool) -> None:
        if not self._has_begun:
            return

        async def end(coordinator: int) -> int:
            request = EndTxnRequest(
                transactional_id=self._id,
                producer_id=self._producer_id,
                producer_epoch=self._producer_epoch,
                committed=is_committed,
            )
            return (await self._cluster.ask(coordinator, request, EndTxnResponse)).error_code

        await _coordinated(self._cluster, self._id, end, "Cannot end the transaction")
        self._added.clear()
        self._has_begun = False

    async def _init_producer_id(self) -> None:
        response = await fence_producer(self._cluster, self._id)
        self._producer_id, self._producer_epoch = response.producer_id, response.producer_epoch

    async def _write_round(self) -> None:
        missing = sorted(self._batches.keys() - self._added)
        if missing:
            await self.add_partitions(missing)
        await super()._write_round()

    async def add_partitions(self, partitions: list[int]) -> None:
        """Add partitions to the transaction, which then get its marker. Raises ClientError."""

        async def add(coordinator: int) -> int:
            request = AddPartitionsToTxnRequest(
                v3_and_below_transactional_id=self._id,
                v3_and_below_producer_id=self._producer_id,
                v3_and_below_producer_epoch=self._producer_epoch,
                v3_and_below_topics=[
                    AddPartitionsToTxnTopic(name=self._name, partitions=partitions)
                ],
            )
            response = await self._cluster.ask(coordinator, request, AddPartitionsToTxnResponse)
            codes = {
                result.partition_error_code
                for topic in response.results_by_topic_v3_and_below
                for result in topic.results_by_partition
            }
            # If one partition is refused, the valid ones get OPERATION_NOT_ATTEMPTED.
            codes -= {ErrorCode.NONE, ErrorCode.OPERATION_NOT_ATTEMPTED}
            return min(codes, default=ErrorCode.NONE)

        self._has_begun = True
        await _coordinated(
            self._cluster, self._id, add, f"Cannot add topic {self._name!r} to the transaction"
        )
        self._added.update(partitions)


async def _coordinated(
    cluster: Cluster, transactional_id: str, ask: Callable[[int], Awaitable[int]], what: str
) -> None:
    """Call the coordinator, retrying while it completes the previous transaction.

    Raises ClientError if the request fails or the wait times out.
    """

    async def asked() -> None:
        patient_until = trio.current_time() + ENDING_PATIENCE_S
        while True:
            coordinator = await cluster.coordinator(transactional_id, TRANSACTION_COORDINATOR)
            code = await ask(coordinator)
            if code != ErrorCode.CONCURRENT_TRANSACTIONS:
                check(code, what)
                return
            if trio.current_time() >= patient_until:
                raise ClientError(
                    f"{what}: the transaction before it has not ended within "
                    f"{ENDING_PATIENCE_S:.0f} s."
                )
            await trio.sleep(ENDING_POLL_S)

    await cluster.retry(asked)
