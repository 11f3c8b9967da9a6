"""EndQuorumEpoch (54). Version 1 names the successors' directories, and endpoints."""

from kbroker.controller.raft.messages import EndQuorumEpoch, EndQuorumEpochReply
from kbroker.controller.raft.voters import ReplicaKey
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.wire.messages.end_quorum_epoch import (
    EndQuorumEpochRequest,
    EndQuorumEpochRequestPartitionData,
    EndQuorumEpochRequestTopicData,
    EndQuorumEpochResponse,
    EndQuorumEpochResponsePartitionData,
    EndQuorumEpochResponseTopicData,
    LeaderEndpoint,
    NodeEndpoint,
    ReplicaInfo,
)

from .common import (
    PARTITION,
    check,
    code_of,
    directory_of,
    endpoints_of,
    key_of,
    known_of,
    leader_id_of,
    listeners_of,
    node_endpoints,
    partition_of,
    refusal_of,
)


def request_of(end: EndQuorumEpoch, cluster_id: str) -> EndQuorumEpochRequest:
    told = EndQuorumEpochRequestPartitionData(
        partition_index=PARTITION,
        leader_id=end.leader_id,
        leader_epoch=end.epoch,
        preferred_successors=[each.id for each in end.successors],
        preferred_candidates=[
            ReplicaInfo(candidate_id=each.id, candidate_directory_id=directory_of(each))
            for each in end.successors
        ],
    )
    topic = EndQuorumEpochRequestTopicData(topic_name=CLUSTER_METADATA, partitions=[told])
    return EndQuorumEpochRequest(
        cluster_id=cluster_id,
        topics=[topic],
        leader_endpoints=listeners_of(end.endpoints, LeaderEndpoint),
    )


def question_of(request: EndQuorumEpochRequest, local_id: int) -> EndQuorumEpoch:
    told = partition_of(request.topics)
    named = [key_of(i.candidate_id, i.candidate_directory_id) for i in told.preferred_candidates]
    return EndQuorumEpoch(
        epoch=told.leader_epoch,
        leader_id=told.leader_id,
        successors=tuple(named or map(ReplicaKey, told.preferred_successors)),
        endpoints=endpoints_of(request.leader_endpoints),
    )


def response_of(reply: EndQuorumEpochReply, listener: str, version: int) -> EndQuorumEpochResponse:
    said = EndQuorumEpochResponsePartitionData(
        partition_index=PARTITION,
        error_code=code_of(reply.refusal),
        leader_id=leader_id_of(reply.known),
        leader_epoch=reply.known.epoch,
    )
    topic = EndQuorumEpochResponseTopicData(topic_name=CLUSTER_METADATA, partitions=[said])
    return EndQuorumEpochResponse(
        topics=[topic],
        node_endpoints=node_endpoints(reply.known, listener, NodeEndpoint) if version else [],
    )


def reply_of(response: EndQuorumEpochResponse, listener: str) -> EndQuorumEpochReply:
    check(response.error_code)
    said = partition_of(response.topics)
    return EndQuorumEpochReply(
        known_of(said.leader_epoch, said.leader_id, response.node_endpoints, listener),
        refusal_of(said.error_code),
    )
