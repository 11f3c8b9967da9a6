"""UpdateRaftVoter (82), by which a voter describes itself to its leader (KIP-853)."""

from kbroker.controller.raft.messages import Known, UpdateVoter, UpdateVoterReply
from kbroker.controller.raft.voters import Endpoint, Voter, endpoint_of
from kbroker.wire.messages.update_raft_voter import (
    CurrentLeader,
    KRaftVersionFeature,
    Listener,
    UpdateRaftVoterRequest,
    UpdateRaftVoterResponse,
)

from .common import (
    NOBODY,
    code_of,
    directory_of,
    endpoints_of,
    key_of,
    leader_id_of,
    listeners_of,
    refusal_of,
)


def request_of(update: UpdateVoter, cluster_id: str) -> UpdateRaftVoterRequest:
    voter = update.voter
    lowest, highest = voter.kraft_versions
    return UpdateRaftVoterRequest(
        cluster_id=cluster_id,
        current_leader_epoch=update.epoch,
        voter_id=voter.key.id,
        voter_directory_id=directory_of(voter.key),
        listeners=listeners_of(voter.endpoints, Listener),
        kraft_version_feature=KRaftVersionFeature(
            min_supported_version=lowest, max_supported_version=highest
        ),
    )


def question_of(request: UpdateRaftVoterRequest, local_id: int) -> UpdateVoter:
    versions = request.kraft_version_feature
    voter = Voter(
        key_of(request.voter_id, request.voter_directory_id),
        endpoints_of(request.listeners),
        (versions.min_supported_version, versions.max_supported_version),
    )
    return UpdateVoter(request.current_leader_epoch, voter)


def response_of(reply: UpdateVoterReply, listener: str, version: int) -> UpdateRaftVoterResponse:
    endpoint = endpoint_of(reply.known.endpoints, listener) or Endpoint("", 0)
    return UpdateRaftVoterResponse(
        error_code=code_of(reply.refusal),
        current_leader=CurrentLeader(
            leader_id=leader_id_of(reply.known),
            leader_epoch=reply.known.epoch,
            host=endpoint.host,
            port=endpoint.port,
        ),
    )


def reply_of(response: UpdateRaftVoterResponse, listener: str) -> UpdateVoterReply:
    leader = response.current_leader
    endpoints = ((listener, Endpoint(leader.host, leader.port)),) if leader.host else ()
    known = Known(leader.leader_epoch)
    if leader.leader_id != NOBODY:
        known = Known(leader.leader_epoch, leader.leader_id, endpoints)
    return UpdateVoterReply(known, refusal_of(response.error_code))
