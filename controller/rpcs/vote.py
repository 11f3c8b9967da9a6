"""Vote (52). Version 1 names directories and endpoints, version 2 has pre-votes (KIP-996)."""

from kbroker.controller.raft.log import LogPosition
from kbroker.controller.raft.messages import Vote, VoteReply
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.wire.messages.vote import (
    NodeEndpoint,
    VoteRequest,
    VoteRequestPartitionData,
    VoteRequestTopicData,
    VoteResponse,
    VoteResponsePartitionData,
    VoteResponseTopicData,
)

from .common import (
    PARTITION,
    check,
    code_of,
    directory_of,
    key_of,
    known_of,
    leader_id_of,
    node_endpoints,
    partition_of,
    refusal_of,
    voter_of,
)


def request_of(vote: Vote, cluster_id: str) -> VoteRequest:
    asked = VoteRequestPartitionData(
        partition_index=PARTITION,
        replica_epoch=vote.epoch,
        replica_id=vote.candidate.id,
        replica_directory_id=directory_of(vote.candidate),
        voter_directory_id=directory_of(vote.voter),
        last_offset_epoch=vote.log_end.epoch,
        last_offset=vote.log_end.offset,
        pre_vote=vote.pre_vote,
    )
    topic = VoteRequestTopicData(topic_name=CLUSTER_METADATA, partitions=[asked])
    return VoteRequest(cluster_id=cluster_id, voter_id=vote.voter.id, topics=[topic])


def question_of(request: VoteRequest, local_id: int) -> Vote:
    asked = partition_of(request.topics)
    return Vote(
        epoch=asked.replica_epoch,
        candidate=key_of(asked.replica_id, asked.replica_directory_id),
        voter=voter_of(request.voter_id, asked.voter_directory_id, local_id),
        log_end=LogPosition(asked.last_offset_epoch, asked.last_offset),
        pre_vote=asked.pre_vote,
    )


def response_of(reply: VoteReply, listener: str, version: int) -> VoteResponse:
    said = VoteResponsePartitionData(
        partition_index=PARTITION,
        error_code=code_of(reply.refusal),
        leader_id=leader_id_of(reply.known),
        leader_epoch=reply.known.epoch,
        vote_granted=reply.granted,
    )
    return VoteResponse(
        topics=[VoteResponseTopicData(topic_name=CLUSTER_METADATA, partitions=[said])],
        node_endpoints=node_endpoints(reply.known, listener, NodeEndpoint) if version else [],
    )


def reply_of(response: VoteResponse, listener: str) -> VoteReply:
    check(response.error_code)
    said = partition_of(response.topics)
    return VoteReply(
        known_of(said.leader_epoch, said.leader_id, response.node_endpoints, listener),
        refusal_of(said.error_code),
        said.vote_granted,
    )
