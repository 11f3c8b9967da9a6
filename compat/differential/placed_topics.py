"""Topics with chosen replicas on three brokers, of which scenarios talk to broker 1."""

from contextlib import contextmanager
from typing import TYPE_CHECKING

from kbroker.compat.kit import request_for
from kbroker.wire.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
)
from kbroker.wire.messages.describe_producers import (
    DescribeProducersRequest,
    DescribeProducersResponse,
    TopicRequest,
)
from kbroker.wire.messages.list_offsets import (
    ListOffsetsRequest,
    ListOffsetsResponse,
)
from kbroker.wire.messages.metadata import (
    MetadataRequest,
    MetadataResponse,
)

from .peer import Peer
from .topic_requests import LATEST, Topic, create_topic

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

# Partition numbers, named for broker 1's role in them.
LEADS, FOLLOWS, HAS_NONE = 0, 1, 2
PLACED = {LEADS: [1, 2], FOLLOWS: [2, 1], HAS_NONE: [3, 2]}


def place(
    peer: Peer, text: str, placed: Mapping[int, Sequence[int]] = PLACED, **config: str
) -> Topic:
    """Create a topic whose replicas are on these brokers, the first the leader, and wait until all
    are in sync. Config keys have _ for dots.
    """
    name = peer.name(text)
    assignments = [
        CreatableReplicaAssignment(partition_index=index, broker_ids=list(brokers))
        for index, brokers in placed.items()
    ]
    topic = CreatableTopic(
        name=name, num_partitions=-1, replication_factor=-1, assignments=assignments
    )
    create_topic(peer, topic, config)
    return await_placed(peer, name, placed)


def await_placed(peer: Peer, name: str, placed: Mapping[int, Sequence[int]]) -> Topic:
    """Wait until every broker sees the topic as placed and in sync, and serves its replicas.

    Apache Kafka's Metadata shows a change before the broker has applied it.
    """

    def holds(answer: MetadataResponse) -> bool:
        topic = answer.topics[0]
        return not topic.error_code and {
            p.partition_index: (p.leader_id, list(p.replica_nodes), sorted(p.isr_nodes))
            for p in topic.partitions
        } == {i: (brokers[0], list(brokers), sorted(brokers)) for i, brokers in placed.items()}

    asked = request_for.metadata(name, allow_auto_topic_creation=False)
    version = peer.last(MetadataRequest)
    for node_id in (1, 2, 3):
        with at(peer, node_id) as other:
            other.until(asked, version, MetadataResponse, holds)
            _await_served(other, name, [i for i, on in placed.items() if node_id in on])
            for index in (i for i, on in placed.items() if node_id == on[0]):
                _await_led(other, name, index)
    found = peer.until(asked, version, MetadataResponse, holds).topics[0]
    peer.topic_ids.setdefault(
        found.topic_id.hex(), f"id {len(peer.topic_ids)} of {name.removeprefix(peer.prefix)}"
    )
    return Topic(name, found.topic_id, len(placed))


def _await_led(peer: Peer, name: str, partition: int) -> None:
    """Wait until a broker serves as the leader."""
    peer.until(
        request_for.list_offset(name, LATEST, partition=partition),
        peer.last(ListOffsetsRequest),
        ListOffsetsResponse,
        lambda answer: not answer.topics[0].partitions[0].error_code,
    )


def _await_served(peer: Peer, name: str, partitions: list[int]) -> None:
    """Wait until a broker hosts its replicas, as leader or follower."""
    peer.until(
        DescribeProducersRequest(topics=[TopicRequest(name=name, partition_indexes=partitions)]),
        peer.last(DescribeProducersRequest),
        DescribeProducersResponse,
        lambda answer: not any(each.error_code for each in answer.topics[0].partitions),
    )


@contextmanager
def at(peer: Peer, node_id: int) -> Iterator[Peer]:
    """Connect to another broker of the cluster, whose responses are not compared."""
    version = peer.last(MetadataRequest)
    answer = peer.quietly(MetadataRequest(topics=[]), version, MetadataResponse)
    broker = next(one for one in answer.brokers if one.node_id == node_id)
    other = Peer(
        broker.host, broker.port, peer.versions, peer.prefix, peer.now_ms, connector=peer.connector
    )
    try:
        yield other
    finally:
        other.close()
