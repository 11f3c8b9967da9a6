"""Replica placement, leaders, and changes to both."""

from typing import TYPE_CHECKING

from kbroker.compat.differential.placed_topics import FOLLOWS, HAS_NONE, LEADS, await_placed, place
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.topics import MISSING_BROKER, create, new
from kbroker.compat.kit import request_for
from kbroker.wire.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
)
from kbroker.wire.messages.create_partitions import (
    CreatePartitionsAssignment,
    CreatePartitionsRequest,
    CreatePartitionsTopic,
)
from kbroker.wire.messages.create_topics import CreatableReplicaAssignment, CreateTopicsRequest
from kbroker.wire.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from kbroker.wire.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsTopics,
)

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.compat.differential.peer import Peer

ASSIGNMENTS = (
    ("all", [[1, 2, 3], [3, 2, 1]]),
    ("unequal numbers", [[1, 2], [1, 2, 3]]),
    ("a broker twice", [[1, 2, 1]]),
    ("a missing broker", [[1, MISSING_BROKER]]),
    ("no broker", [[1, 2], []]),
    ("a negative broker", [[1, -1]]),
)


@scenario(CreateTopicsRequest)
def created(peer: Peer) -> None:
    for version in peer.shared(CreateTopicsRequest):
        for partitions, replicas in ((1, 3), (4, 2), (1, 4), (-1, 3), (1, -1), (0, 3), (1, 0)):
            topic = new(peer.name(f"c{version}"), partitions, replicas)
            step = f"v{version} {partitions} x {replicas}"
            peer.probe(f"{step}, dry run", create(topic, dry=True), version)
        peer.probe(f"v{version} 3 x 3", create(new(peer.name(f"c{version}"), 3, 3)), version)
        for step, placed in ASSIGNMENTS:
            assignments = [
                CreatableReplicaAssignment(partition_index=i, broker_ids=brokers)
                for i, brokers in enumerate(placed)
            ]
            topic = new(peer.name("placed"), -1, -1, assignments=assignments)
            peer.probe(f"v{version} {step}", create(topic, dry=True), version)


@scenario(CreatePartitionsRequest)
def more_partitions(peer: Peer) -> None:
    topic = place(peer, "more", {0: [1, 2]})

    def ask(version: int, step: str, count: int, placed: Sequence[Sequence[int]] | None) -> None:
        assignments = None
        if placed is not None:
            assignments = [CreatePartitionsAssignment(broker_ids=list(p)) for p in placed]
        wanted = CreatePartitionsTopic(name=topic.name, count=count, assignments=assignments)
        request = CreatePartitionsRequest(topics=[wanted], timeout_ms=10_000, validate_only=True)
        peer.probe(f"v{version} {step}", request, version)

    for version in peer.shared(CreatePartitionsRequest):
        ask(version, "anywhere", 3, None)
        ask(version, "two", 3, [[1, 2], [2, 3]])
        ask(version, "one too few", 3, [[1, 2]])
        for step, placed in ASSIGNMENTS:
            ask(version, step, 1 + len(placed), placed)


@scenario(ElectLeadersRequest)
def elected(peer: Peer) -> None:
    """Request elections for partitions that are already led by their preferred replica."""
    topic = place(peer, "elected")
    for version in peer.shared(ElectLeadersRequest):
        for kind in (0, 1) if version >= 1 else (0,):
            request = ElectLeadersRequest(
                election_type=kind,
                topic_partitions=[
                    TopicPartitions(topic=topic.name, partitions=[LEADS, FOLLOWS, HAS_NONE, 9])
                ],
                timeout_ms=10_000,
            )
            peer.probe(f"v{version} type {kind}", request, version)


@scenario(AlterPartitionReassignmentsRequest, ListPartitionReassignmentsRequest)
def moved(peer: Peer) -> None:
    topic = place(peer, "moved", {0: [3, 2]})
    for version in peer.shared(AlterPartitionReassignmentsRequest):
        for step, replicas, moves in (
            ("where it is", [3, 2], False),
            ("a broker twice", [3, 3], False),
            ("a missing broker", [3, MISSING_BROKER], False),
            ("no broker", [], False),
            ("a negative broker", [-1, 2], False),
            ("nothing to cancel", None, False),
            ("one more", [3, 2, 1], True),
            ("another order", [3, 1, 2], True),
            ("one less", [3, 1], True),
            ("another", [3, 2], True),
        ):
            request = request_for.reassign(topic.name, {0: replicas})
            peer.probe(f"v{version} {step}", request, version)
            if moves and replicas:
                await_placed(peer, topic.name, {0: replicas})
    asked = ListPartitionReassignmentsRequest(
        topics=[ListPartitionReassignmentsTopics(name=topic.name, partition_indexes=[0])]
    )
    peer.probe("none is left", asked, peer.last(ListPartitionReassignmentsRequest))
