"""Finds transactions and aborts hanging ones (KIP-664)."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from kbroker.client.cluster import TRANSACTION_COORDINATOR, lost_partition
from kbroker.client.errors import BrokerError, ClientError, check
from kbroker.controller.topic_names import TRANSACTION_STATE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_producers import (
    DescribeProducersRequest,
    DescribeProducersResponse,
    TopicRequest,
)
from kbroker.wire.messages.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
)
from kbroker.wire.messages.list_transactions import (
    ListTransactionsRequest,
    ListTransactionsResponse,
)
from kbroker.wire.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)

from .outcomes import Outcomes

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.client.cluster import Cluster, TopicPartition

ONGOING: Final = "Ongoing"


@dataclass(slots=True)
class TransactionListing:
    """A transactional id, and the broker that coordinates it."""

    transactional_id: str
    coordinator: int
    producer_id: int
    state: str


@dataclass(slots=True)
class TransactionDescription(TransactionListing):
    """A transactional id's open or most recent transaction."""

    producer_epoch: int
    timeout_ms: int
    started_ms: int | None
    partitions: list[TopicPartition] = field(default_factory=list)


@dataclass(slots=True)
class OpenTransaction:
    """An open transaction as a partition reports it. Its transactional id may be unknown."""

    topic: str
    partition: int
    producer_id: int
    producer_epoch: int
    coordinator_epoch: int
    start_offset: int
    last_written_ms: int
    transactional_id: str | None = None
    last_sequence: int = -1


async def list_transactions(
    cluster: Cluster,
    *,
    states: Sequence[str] = (),
    producer_ids: Sequence[int] = (),
    open_for_ms: int = -1,
    pattern: str | None = None,
) -> list[TransactionListing]:
    """List all coordinators' transactions, sorted by id.

    Raises ClientError if a request fails or a state is unknown.
    """
    request = ListTransactionsRequest(
        state_filters=[*states],
        producer_id_filters=[*producer_ids],
        duration_filter=open_for_ms,
        transactional_id_pattern=pattern,
    )

    # Start over after an error: if a broker has gone, others now have its transactional ids.
    async def listed() -> list[TransactionListing]:
        found = []
        for node_id in cluster.node_ids:
            response = await cluster.ask(node_id, request, ListTransactionsResponse)
            check(response.error_code, "Cannot list the transactions")
            if response.unknown_state_filters:
                raise ClientError(f"There is no state {response.unknown_state_filters[0]!r}.")
            found += [
                TransactionListing(
                    each.transactional_id, node_id, each.producer_id, each.transaction_state
                )
                for each in response.transaction_states
            ]
        return found

    return sorted(await cluster.retry(listed), key=lambda each: each.transactional_id)


async def describe_transaction(cluster: Cluster, transactional_id: str) -> TransactionDescription:
    """Describe a transactional id. Raises ClientError if it is unknown."""

    async def described() -> TransactionDescription:
        coordinator = await cluster.coordinator(transactional_id, TRANSACTION_COORDINATOR)
        request = DescribeTransactionsRequest(transactional_ids=[transactional_id])
        response = await cluster.ask(coordinator, request, DescribeTransactionsResponse)
        (found,) = response.transaction_states
        if found.error_code == ErrorCode.TRANSACTIONAL_ID_NOT_FOUND:
            raise ClientError(f"There is no transactional id {transactional_id!r}.")
        check(found.error_code, f"Cannot describe transactional id {transactional_id!r}")
        return TransactionDescription(
            transactional_id,
            coordinator,
            found.producer_id,
            found.transaction_state,
            found.producer_epoch,
            found.transaction_timeout_ms,
            found.transaction_start_time_ms if found.transaction_start_time_ms >= 0 else None,
            sorted((topic.topic, index) for topic in found.topics for index in topic.partitions),
        )

    return await cluster.retry(described)


async def open_transactions(
    cluster: Cluster, partitions: Sequence[TopicPartition]
) -> tuple[list[OpenTransaction], list[ClientError]]:
    """Return the partitions' open transactions, sorted, and errors for those not searched."""
    outcomes = Outcomes(cluster, partitions, "searched")
    found: list[OpenTransaction] = []

    async def describe() -> None:
        for leader, led in outcomes.by_leader().items():
            topics: dict[str, TopicRequest] = {}
            for topic, index in led:
                topics.setdefault(topic, TopicRequest(name=topic)).partition_indexes.append(index)
            request = DescribeProducersRequest(topics=list(topics.values()))
            response = await outcomes.ask(leader, request, DescribeProducersResponse)
            for answered in () if response is None else response.topics:
                for partition in answered.partitions:
                    index = partition.partition_index
                    outcomes.take(answered.name, index, partition.error_code)
                    found.extend(
                        OpenTransaction(
                            answered.name,
                            index,
                            producer.producer_id,
                            producer.producer_epoch,
                            producer.coordinator_epoch,
                            producer.current_txn_start_offset,
                            producer.last_timestamp,
                            last_sequence=producer.last_sequence,
                        )
                        for producer in partition.active_producers
                        if producer.current_txn_start_offset >= 0
                    )

    await outcomes.collect(describe)
    found.sort(key=lambda each: (each.topic, each.partition, each.start_offset))
    return found, outcomes.failures


async def hanging_transactions(
    cluster: Cluster, partitions: Sequence[TopicPartition], written_before_ms: int
) -> tuple[list[OpenTransaction], list[ClientError]]:
    """Return the open transactions that no coordinator will end, and any lookup errors.

    Transactions written to since `written_before_ms` are skipped: they may be just beginning or
    ending.
    """
    found_open, failures = await open_transactions(cluster, partitions)
    suspects = [each for each in found_open if each.last_written_ms < written_before_ms]
    if not suspects:
        return [], failures
    producer_ids = sorted({each.producer_id for each in suspects})
    known = {
        each.producer_id: each.transactional_id
        for each in await list_transactions(cluster, producer_ids=producer_ids)
    }
    described: dict[str, TransactionDescription | None] = {}
    for transactional_id in known.values():
        described[transactional_id] = await _described_or_none(cluster, transactional_id)
    hanging = []
    unclear = []
    coordinator_away = await lost_partition(cluster, TRANSACTION_STATE)
    for each in suspects:
        each.transactional_id = known.get(each.producer_id)
        found = None if each.transactional_id is None else described[each.transactional_id]
        if each.transactional_id is None and coordinator_away is not None:
            unclear.append(f"{each.topic}-{each.partition}")
        elif found is None or (each.topic, each.partition) not in found.partitions:
            hanging.append(each)
    if unclear:
        error = ClientError(
            f"Nobody knows whether the open transactions in {', '.join(dict.fromkeys(unclear))} "
            f"hang while partition {coordinator_away} has no leader."
        )
        failures.append(error)
    return hanging, failures


async def _described_or_none(
    cluster: Cluster, transactional_id: str
) -> TransactionDescription | None:
    try:
        return await describe_transaction(cluster, transactional_id)
    except BrokerError:
        raise
    except ClientError:
        return None  # it has expired meanwhile


async def abort_transaction(cluster: Cluster, transaction: OpenTransaction) -> None:
    """Write an abort marker to the transaction's partition. Raises ClientError if that fails."""
    name = f"{transaction.topic}-{transaction.partition}"
    marker = WritableTxnMarker(
        producer_id=transaction.producer_id,
        producer_epoch=transaction.producer_epoch,
        coordinator_epoch=max(transaction.coordinator_epoch, 0),
        transaction_result=False,
        topics=[
            WritableTxnMarkerTopic(
                name=transaction.topic, partition_indexes=[transaction.partition]
            )
        ],
    )

    async def written() -> None:
        leader = cluster.leader(transaction.topic, transaction.partition)
        request = WriteTxnMarkersRequest(markers=[marker])
        response = await cluster.ask(leader, request, WriteTxnMarkersResponse)
        for answered in response.markers:
            for topic in answered.topics:
                for partition in topic.partitions:
                    check(partition.error_code, f"Cannot end the transaction in {name}")

    await cluster.retry(written)
