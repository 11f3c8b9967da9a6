"""The quorum of three as a follower describes it, and requests about other brokers."""

from typing import TYPE_CHECKING

from kbroker.compat.differential.config_requests import BROKER, SET, alter, describe
from kbroker.compat.differential.scenarios import scenario
from kbroker.wire.messages.describe_cluster import DescribeClusterRequest
from kbroker.wire.messages.describe_configs import DescribeConfigsRequest
from kbroker.wire.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumRequestPartitionData,
    DescribeQuorumRequestTopicData,
)
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsRequest
from kbroker.wire.messages.metadata import MetadataRequest
from kbroker.wire.messages.remove_raft_voter import RemoveRaftVoterRequest
from kbroker.wire.messages.unregister_broker import UnregisterBrokerRequest

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer


@scenario(DescribeQuorumRequest)
def quorum(peer: Peer) -> None:
    for version in peer.shared(DescribeQuorumRequest):
        one = DescribeQuorumRequestPartitionData(partition_index=0)
        asked = DescribeQuorumRequestTopicData(topic_name="__cluster_metadata", partitions=[one])
        peer.probe(f"v{version}", DescribeQuorumRequest(topics=[asked]), version)


@scenario(DescribeClusterRequest, MetadataRequest)
def brokers(peer: Peer) -> None:
    for version in peer.shared(DescribeClusterRequest):
        for kind in (1, 2, 3) if version >= 1 else (1,):
            request = DescribeClusterRequest(endpoint_type=kind)
            peer.probe(f"v{version} endpoints {kind}", request, version)
    for version in peer.shared(MetadataRequest, first=1):
        peer.probe(f"metadata v{version}", MetadataRequest(topics=[]), version)


@scenario(DescribeConfigsRequest, IncrementalAlterConfigsRequest)
def configs(peer: Peer) -> None:
    """Describe and alter the configs of this broker, another one and an unknown one."""
    for version in peer.shared(DescribeConfigsRequest):
        for node_id in ("1", "2", "9", ""):
            request = describe(BROKER, node_id, ["num.partitions", "log.cleaner.threads"])
            peer.probe(f"v{version} described: {node_id!r}", request, version)
    for version in peer.shared(IncrementalAlterConfigsRequest):
        for node_id in ("1", "2", "9"):
            for key, value in (("log.cleaner.threads", "1"), ("log.cleaner.threads", "x")):
                change = alter(BROKER, node_id, (key, SET, value), dry=True)
                peer.probe(f"v{version} altered: {node_id}, {key}={value}", change, version)


@scenario(UnregisterBrokerRequest, RemoveRaftVoterRequest)
def none_goes(peer: Peer) -> None:
    """Try to remove an unknown broker, and static voters."""
    version = peer.last(UnregisterBrokerRequest)
    peer.probe("a broker", UnregisterBrokerRequest(broker_id=9), version)
    version = peer.last(RemoveRaftVoterRequest)
    for voter_id in (2, 9):
        request = RemoveRaftVoterRequest(voter_id=voter_id, voter_directory_id=b"\x11" * 16)
        peer.probe(f"voter {voter_id}", request, version)
