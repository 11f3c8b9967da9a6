"""BeginQuorumEpoch (53). Version 1 names directories and endpoints."""

from kbroker.controller.raft.messages import BeginQuorumEpoch, BeginQuorumEpochReply
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.wire.messages.begin_quorum_epoch import (
    BeginQuorumEpochRequest,
    BeginQuorumEpochRequestPartitionData,
    BeginQuorumEpochRequestTopicData,
    BeginQuorumEpochResponse,
    BeginQuorumEpochResponsePartitionData,
    BeginQuorumEpochResponseTopicData,
    LeaderEndpoint,
    NodeEndpoint,
)

from .common import (
    PARTITION,
    check,
    code_of,
    directory_of,
    endpoints_of,
    known_of,
    leader_id_of,
    listeners_of,
    node_endpoints,
    partition_of,
    refusal_of,
    voter_of,
)


def request_of(begin: BeginQuorumEpoch, cluster_id: str) -> BeginQuorumEpochRequest:
    told = BeginQuorumEpochRequestPartitionData(
        partition_index=PARTITION,
        voter_directory_id=directory_of(begin.voter),
        leader_id=begin.leader_id,
        leader_epoch=begin.epoch,
    )
    topic = BeginQuorumEpochRequestTopicData(topic_name=CLUSTER_METADATA, partitions=[told])
    return BeginQuorumEpochRequest(
        cluster_id=cluster_id,
        voter_id=begin.voter.id,
        topics=[topic],
        leader_endpoints=listeners_of(begin.endpoints, LeaderEndpoint),
    )


def question_of(request: BeginQuorumEpochRequest, local_id: int) -> BeginQuorumEpoch:
    told = partition_of(request.topics)
    return BeginQuorumEpoch(
        epoch=told.leader_epoch,
        leader_id=told.leader_id,
        voter=voter_of(request.voter_id, told.voter_directory_id, local_id),
        endpoints=endpoints_of(request.leader_endpoints),
    )


def response_of(
    reply: BeginQuorumEpochReply, listener: str, version: int
) -> BeginQuorumEpochResponse:
    said = BeginQuorumEpochResponsePartitionData(
        partition_index=PARTITION,
        error_code=code_of(reply.refusal),
        leader_id=leader_id_of(reply.known),
        leader_epoch=reply.known.epoch,
    )
    topic = BeginQuorumEpochResponseTopicData(topic_name=CLUSTER_METADATA, partitions=[said])
    return BeginQuorumEpochResponse(
        topics=[topic],
        node_endpoints=node_endpoints(reply.known, listener, NodeEndpoint) if version else [],
    )


def reply_of(response: BeginQuorumEpochResponse, listener: str) -> BeginQuorumEpochReply:
    check(response.error_code)
    said = partition_of(response.topics)
    return BeginQuorumEpochReply(
        known_of(said.leader_epoch, said.leader_id, response.node_endpoints, listener),
        refusal_of(said.error_code),
    )
