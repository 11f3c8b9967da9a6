"""Replica placement on a broker whose log directories are all cordoned (KIP-1066)."""

from typing import TYPE_CHECKING

from kbroker.compat.differential.config_requests import BROKER, DELETE, SET, alter, node_id
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.topics import create, new
from kbroker.compat.differential.topic_requests import make_topic
from kbroker.compat.marks import Sees
from kbroker.wire.messages.create_partitions import (
    CreatePartitionsAssignment,
    CreatePartitionsRequest,
    CreatePartitionsTopic,
)
from kbroker.wire.messages.create_topics import (
    CreatableReplicaAssignment,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from kbroker.wire.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse
from kbroker.wire.messages.incremental_alter_configs import (
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer


@scenario(
    CreateTopicsRequest,
    CreatePartitionsRequest,
    DescribeLogDirsRequest,
    IncrementalAlterConfigsRequest,
    in_turn=True,
    alone=True,
    since={DescribeLogDirsRequest: 5},
    marks=[Sees.OTHER_BROKERS],
)
def everywhere(peer: Peer) -> None:
    node = node_id(peer)
    topic = make_topic(peer, "there").name

    def cordon(is_cordoned: bool) -> None:
        change = (
            ("cordoned.log.dirs", SET, "*") if is_cordoned else ("cordoned.log.dirs", DELETE, "")
        )
        version = peer.last(IncrementalAlterConfigsRequest)
        request = alter(BROKER, str(node), change)
        peer.ask(f"cordoned: {is_cordoned}", request, version, IncrementalAlterConfigsResponse)
        peer.until(
            DescribeLogDirsRequest(topics=[]),
            peer.last(DescribeLogDirsRequest),
            DescribeLogDirsResponse,
            lambda answer: all(each.is_cordoned is is_cordoned for each in answer.results),
        )
        peer.until(  # the controller hears of it with the broker's next heartbeat
            create(new(peer.name("asked")), dry=True),
            peer.last(CreateTopicsRequest),
            CreateTopicsResponse,
            lambda answer: bool(answer.topics[0].error_code) is is_cordoned,
        )

    cordon(True)
    placed = [CreatableReplicaAssignment(partition_index=0, broker_ids=[node])]
    version = peer.last(CreateTopicsRequest)
    for step, asked in (
        ("a topic", new(peer.name("itself"))),
        ("a topic on demand", new(peer.name("on-demand"), -1, -1, assignments=placed)),
    ):
        peer.probe(step, create(asked, dry=True), version)
    version = peer.last(CreatePartitionsRequest)
    for step, assignments in (
        ("a partition", None),
        ("a partition on demand", [CreatePartitionsAssignment(broker_ids=[node])]),
    ):
        more = CreatePartitionsTopic(name=topic, count=2, assignments=assignments)
        request = CreatePartitionsRequest(topics=[more], timeout_ms=15_000, validate_only=True)
        peer.probe(step, request, version)
    cordon(False)
