"""DescribeQuorum, as the leader of one voter and of several sees its quorum."""

import random
from dataclasses import replace

from kbroker.controller.context import QuorumContext
from kbroker.controller.describe_quorum import answer_describe_quorum
from kbroker.controller.image.metadata_image import EndpointImage
from kbroker.controller.raft.effects import Asked
from kbroker.controller.raft.log import EpochLog
from kbroker.controller.raft.messages import Fetch
from kbroker.controller.raft.node import RaftNode
from kbroker.controller.raft.timeouts import RaftConfig
from kbroker.controller.raft.voters import (
    Endpoint,
    MembershipHistory,
    ReplicaKey,
    Voter,
    VoterSet,
)
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumRequestPartitionData,
    DescribeQuorumRequestTopicData,
    DescribeQuorumResponse,
)
from tests.controller.parts import SETTINGS
from tests.controller.raft.lone_node import LoneNode

WALL_MS = 1_700_000_000_000
OWN = {"CONTROLLER": EndpointImage("own", 9093, 0)}


def node(voters: VoterSet) -> RaftNode:
    made = RaftNode(
        local=next(iter(voters)).key,
        history=MembershipHistory(voters),
        log=EpochLog(),
        stored=None,
        config=RaftConfig(),
        rng=random.Random(1),
    )
    made.start(0)
    return made


def describe(of: RaftNode, now_ms: int) -> DescribeQuorumResponse:
    asked = DescribeQuorumRequestTopicData(
        topic_name="__cluster_metadata",
        partitions=[DescribeQuorumRequestPartitionData(partition_index=0)],
    )
    settings = replace(SETTINGS, endpoints=OWN)
    context = QuorumContext(node=of, settings=settings, now_ms=now_ms, wall_ms=WALL_MS)
    return answer_describe_quorum(context, DescribeQuorumRequest(topics=[asked]))


def listeners(response: DescribeQuorumResponse) -> dict[int, list[tuple[str, str, int]]]:
    return {
        each.node_id: [(one.name, one.host, one.port) for one in each.listeners]
        for each in response.nodes
    }


def test_voter_listeners_come_from_the_log_or_else_from_the_nodes_own_config() -> None:
    key = ReplicaKey(1, b"d" * 16)
    named = Voter(key, (("CONTROLLER", Endpoint("named", 9094)),))
    assert listeners(describe(node(VoterSet({1: named})), 0)) == {
        1: [("CONTROLLER", "named", 9094)]
    }
    assert listeners(describe(node(VoterSet.of(key)), 0)) == {1: [("CONTROLLER", "own", 9093)]}


def test_the_leader_reports_the_last_fetch_and_caught_up_time_of_each_voter() -> None:
    rig = LoneNode()
    (partition,) = describe(rig.node, 0).topics[0].partitions
    assert partition.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    rig.lead()
    leader, now_ms = rig.node, rig.now_ms
    fetch = Fetch(epoch=1, replica=ReplicaKey(2), offset=0, last_epoch=0, max_wait_ms=500)
    leader.step(Asked(None, fetch), now_ms + 100)
    response = describe(leader, now_ms + 400)
    (partition,) = response.topics[0].partitions
    assert (partition.error_code, partition.leader_id, partition.leader_epoch) == (0, 1, 1)
    assert partition.high_watermark == -1
    assert [
        (each.replica_id, each.last_fetch_timestamp, each.last_caught_up_timestamp)
        for each in partition.current_voters
    ] == [(1, WALL_MS, WALL_MS), (2, WALL_MS - 300, -1), (3, -1, -1)]
    assert listeners(response) == {i: [("CONTROLLER", f"node{i}", 9093)] for i in (1, 2, 3)}
