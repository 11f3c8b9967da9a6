"""Transactional producers, as scenarios drive them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnRequest, AddOffsetsToTxnResponse
from kbroker.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)
from kbroker.wire.messages.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
)
from kbroker.wire.messages.end_txn import EndTxnRequest, EndTxnResponse
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from kbroker.wire.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)

from .topic_requests import batch, new_producer, produce_request

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from .peer import Peer
    from .topic_requests import Topic

TRANSACTION = 1  # the key type of FindCoordinator
BROKERS_ADD_SINCE = 4  # of AddPartitionsToTxn
COMPLETE = ("Empty", "CompleteCommit", "CompleteAbort")
PLACES = 500  # names enough for every partition of __transaction_state


def await_transactions(peer: Peer) -> None:
    """Wait until there are producer ids, and every transactional id has its coordinator."""
    for _ in range(2):  # on a fresh broker, use up 0 and 1, which steps send as wrong ids
        new_producer(peer)
    peer.until(
        FindCoordinatorRequest(key_type=TRANSACTION, coordinator_keys=["any"]),
        peer.last(FindCoordinatorRequest),
        FindCoordinatorResponse,
        lambda answer: not answer.coordinators[0].error_code,
    )
    there = (ErrorCode.NONE, ErrorCode.TRANSACTIONAL_ID_NOT_FOUND)
    peer.until(
        DescribeTransactionsRequest(transactional_ids=[peer.name(f"{i}") for i in range(PLACES)]),
        0,
        DescribeTransactionsResponse,
        lambda answer: all(one.error_code in there for one in answer.transaction_states),
    )


@dataclass
class Producer:
    """A transactional id, with its current producer id and epoch."""

    peer: Peer
    name: str
    id: int = -1
    epoch: int = -1

    @classmethod
    def new(cls, peer: Peer, text: str) -> Producer:
        producer = cls(peer, peer.name(text))
        producer.init()
        return producer

    def init(self) -> None:
        """Get a producer id and epoch, and retry while a previous transaction is still ending."""
        answer = self.peer.until(
            self.init_request(),
            self.peer.last(InitProducerIdRequest),
            InitProducerIdResponse,
            lambda found: found.error_code != ErrorCode.CONCURRENT_TRANSACTIONS,
        )
        assert not answer.error_code, answer
        self.id, self.epoch = answer.producer_id, answer.producer_epoch

    def init_request(
        self, timeout_ms: int = 60_000, producer: tuple[int, int] = (-1, -1)
    ) -> InitProducerIdRequest:
        return InitProducerIdRequest(
            transactional_id=self.name,
            transaction_timeout_ms=timeout_ms,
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
        topics = [
            AddPartitionsToTxnTopic(name=name, partitions=list(indexes))
            for name, indexes in partitions.items()
        ]
        epoch = self.epoch if epoch is None else epoch
        if version < BROKERS_ADD_SINCE:
            return AddPartitionsToTxnRequest(
                v3_and_below_transactional_id=self.name,
                v3_and_below_producer_id=self.id,
                v3_and_below_producer_epoch=epoch,
                v3_and_below_topics=topics,
            )
        transaction = AddPartitionsToTxnTransaction(
            transactional_id=self.name,
            producer_id=self.id,
            producer_epoch=epoch,
            verify_only=verify,
            topics=topics,
        )
        return AddPartitionsToTxnRequest(transactions=[transaction])

    def add(self, topic: Topic, *indexes: int) -> None:
        request = self.add_request(3, {topic.name: indexes})
        self.peer.quietly(request, 3, AddPartitionsToTxnResponse)

    def add_group(self, group: str) -> None:
        request = AddOffsetsToTxnRequest(
            transactional_id=self.name,
            producer_id=self.id,
            producer_epoch=self.epoch,
            group_id=group,
        )
        self.peer.quietly(request, 3, AddOffsetsToTxnResponse)

    def send(self, step: str, topic: Topic, version: int, sequence: int = 0) -> None:
        records = batch(
            self.peer, b"v", producer=(self.id, self.epoch, sequence), is_transactional=True
        )
        request = produce_request(topic, records, version=version)
        request.transactional_id = self.name
        self.peer.probe(step, request, version)

    def end_request(self, *, committed: bool, epoch: int | None = None) -> EndTxnRequest:
        return EndTxnRequest(
            transactional_id=self.name,
            producer_id=self.id,
            producer_epoch=self.epoch if epoch is None else epoch,
            committed=committed,
        )

    def end(self, step: str, version: int, *, committed: bool = True) -> None:
        """Send EndTxn, and wait until all markers are written."""
        answer = self.peer.probe(step, self.end_request(committed=committed), version)
        self.settle()
        if isinstance(answer, EndTxnResponse) and answer.producer_epoch >= 0:
            self.id, self.epoch = answer.producer_id, answer.producer_epoch

    def settle(self) -> None:
        self.peer.until(
            DescribeTransactionsRequest(transactional_ids=[self.name]),
            0,
            DescribeTransactionsResponse,
            lambda found: (
                found.transaction_states[0].transaction_state in (*COMPLETE, "Ongoing", "")
            ),
        )

    def describe(self, step: str) -> None:
        self.peer.probe(step, DescribeTransactionsRequest(transactional_ids=[self.name]), 0)


def commit_request(
    producer: Producer,
    group: str,
    topic: Topic,
    offsets: Mapping[int, int],
    *,
    generation: int = -1,
    member: str = "",
    metadata: str | None = "m",
) -> TxnOffsetCommitRequest:
    return TxnOffsetCommitRequest(
        transactional_id=producer.name,
        group_id=group,
        producer_id=producer.id,
        producer_epoch=producer.epoch,
        generation_id_or_member_epoch=generation,
        member_id=member,
        topics=[
            TxnOffsetCommitRequestTopic(
                name=topic.name,
                topic_id=topic.id,
                partitions=[
                    TxnOffsetCommitRequestPartition(
                        partition_index=index, committed_offset=offset, committed_metadata=metadata
                    )
                    for index, offset in offsets.items()
                ],
            )
        ],
    )
