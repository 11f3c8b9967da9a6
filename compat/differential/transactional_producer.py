"""Transactional producers, as scenarios drive them."""

from typing import TYPE_CHECKING

from kbroker.compat.kit.producers import TransactionalState
from kbroker.compat.placing import TRANSACTION
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnResponse
from kbroker.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnResponse,
)
from kbroker.wire.messages.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
)
from kbroker.wire.messages.end_txn import EndTxnResponse
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse

from .topic_requests import new_producer, produce_request, timestamps

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.wire.messages.txn_offset_commit import (
        TxnOffsetCommitRequest,
    )

    from .peer import Peer
    from .topic_requests import Topic

COMPLETE = ("Empty", "CompleteCommit", "CompleteAbort")
PLACES = 500  # names enough for every partition of __transaction_state


def await_transactions(peer: Peer) -> None:
    """Wait until there are producer ids, and every transactional id has its coordinator."""
    for _ in range(2):  # on a fresh broker, use up 0 and 1, which steps send as wrong ids
        new_producer(peer)
    names = [peer.name(f"{i}") for i in range(PLACES)]
    keys = names[:1] if peer.connector.home_node is None else names
    found = peer.until(
        FindCoordinatorRequest(key_type=TRANSACTION, coordinator_keys=keys),
        peer.last(FindCoordinatorRequest),
        FindCoordinatorResponse,
        lambda answer: not any(one.error_code for one in answer.coordinators),
    )
    elsewhere = {one.key for one in found.coordinators if peer.connector.is_elsewhere(one.node_id)}
    there = (ErrorCode.NONE, ErrorCode.TRANSACTIONAL_ID_NOT_FOUND)
    peer.wait(
        DescribeTransactionsRequest(transactional_ids=sorted({*names} - elsewhere)),
        0,
        DescribeTransactionsResponse,
        lambda answer: all(one.error_code in there for one in answer.transaction_states),
    )


class Producer(TransactionalState):
    """A transactional producer whose requests are steps of a scenario, or prepare for them."""

    def __init__(self, peer: Peer, name: str, producer_id: int = -1, epoch: int = -1) -> None:
        super().__init__(name, producer_id, epoch)
        self.peer = peer

    @classmethod
    def new(cls, peer: Peer, text: str) -> Producer:
        producer = cls(peer, peer.coordinated(text, TRANSACTION))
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
        self.adopt(answer)

    def add(self, topic: Topic, *indexes: int) -> None:
        request = self.add_request(3, {topic.name: indexes})
        self.peer.quietly(request, 3, AddPartitionsToTxnResponse)

    def add_group(self, group: str) -> None:
        self.peer.quietly(self.add_group_request(group), 3, AddOffsetsToTxnResponse)

    def send(self, step: str, topic: Topic, version: int, sequence: int = 0) -> None:
        records = self.batch(b"v", sequence=sequence, timestamps=timestamps(self.peer, 1))
        request = produce_request(topic, records, version=version)
        request.transactional_id = self.name
        self.peer.probe(step, request, version)

    def end(self, step: str, version: int, *, committed: bool = True) -> None:
        """Send EndTxn, and wait until all markers are written."""
        answer = self.peer.probe(step, self.end_request(committed=committed), version)
        self.settle()
        if isinstance(answer, EndTxnResponse) and answer.producer_epoch >= 0:
            self.adopt(answer)

    def settle(self) -> None:
        self.peer.wait(
            self.describe_request(),
            0,
            DescribeTransactionsResponse,
            lambda found: (
                found.transaction_states[0].transaction_state in (*COMPLETE, "Ongoing", "")
            ),
        )

    def describe(self, step: str) -> None:
        self.peer.probe(step, self.describe_request(), 0)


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
    """Build a TxnOffsetCommit request that has the topic's name and its id, for any version."""
    return producer.commit_request(
        group,
        topic.name,
        offsets,
        topic_id=topic.id,
        generation=generation,
        member=member,
        metadata=metadata,
    )
