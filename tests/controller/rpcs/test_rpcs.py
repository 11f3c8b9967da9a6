"""Raft requests and responses survive encoding and decoding."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kbroker.controller.raft.log import LogPosition, SnapshotId
from kbroker.controller.raft.messages import (
    BeginQuorumEpoch,
    BeginQuorumEpochReply,
    EndQuorumEpoch,
    EndQuorumEpochReply,
    Fetch,
    FetchReply,
    FetchSnapshot,
    FetchSnapshotReply,
    Known,
    Refusal,
    Reply,
    Request,
    UpdateVoter,
    UpdateVoterReply,
    Vote,
    VoteReply,
)
from kbroker.controller.raft.voters import Endpoint, ReplicaKey, Voter
from kbroker.controller.rpcs.table import BY_QUESTION, RPCS, question_of
from kbroker.wire.codec import decode, encode
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.messages.fetch import FetchRequest, FetchTopic
from kbroker.wire.messages.vote import VoteRequest, VoteResponse
from tests.controller.parts import CLUSTER

LISTENER = "CONTROLLER"


def made(kind, *arguments, **fields):
    """Like `st.builds`, which would also draw the optional fields that are not on the wire."""
    values = st.tuples(st.tuples(*arguments), st.fixed_dictionaries(fields))
    return values.map(lambda drawn: kind(*drawn[0], **drawn[1]))


ids = st.integers(0, 2**31 - 1)
offsets = st.integers(0, 2**63 - 1)
directories = st.none() | st.binary(min_size=16, max_size=16).filter(lambda it: it != ZERO_UUID)
keys = made(ReplicaKey, ids, directories)
endpoint = made(Endpoint, st.text(min_size=1, max_size=9), st.integers(0, 65535))
endpoints = st.lists(st.tuples(st.text(max_size=9), endpoint), max_size=3).map(tuple)
positions = made(LogPosition, ids, offsets)
snapshots = made(SnapshotId, offsets, ids)
voters = made(Voter, keys, endpoints, st.tuples(st.just(0), st.integers(0, 9)))
here = endpoint.map(lambda it: ((LISTENER, it),))
known = made(Known, ids) | made(Known, ids, ids, st.just(()) | here)
refusals = st.sampled_from(Refusal)
sizes = st.integers(0, 2**31 - 1)

requests = st.one_of(
    made(Vote, ids, keys, keys, positions, st.booleans()),
    made(BeginQuorumEpoch, ids, ids, keys, endpoints),
    made(EndQuorumEpoch, ids, ids, st.lists(keys, max_size=3).map(tuple), endpoints),
    made(UpdateVoter, ids, voters),
    made(Fetch, ids, keys, offsets, ids, st.integers(-1, 2**63 - 1), sizes, sizes),
    made(FetchSnapshot, ids, keys, snapshots, offsets, sizes),
)
replies: dict[type[Request], st.SearchStrategy[Reply]] = {
    Vote: made(VoteReply, known, refusals, st.booleans()),
    BeginQuorumEpoch: made(BeginQuorumEpochReply, known, refusals),
    EndQuorumEpoch: made(EndQuorumEpochReply, known, refusals),
    UpdateVoter: made(UpdateVoterReply, known, refusals),
    Fetch: made(
        FetchReply,
        known,
        refusals,
        diverging=st.none() | positions,
        snapshot=st.none() | snapshots,
        high_watermark=st.integers(-1, 2**63 - 1),
        records=st.binary(max_size=50),
    ),
    FetchSnapshot: made(
        FetchSnapshotReply,
        known,
        snapshots,
        refusals,
        position=offsets,
        size=offsets,
        data=st.binary(max_size=50),
    ),
}


@given(requests)
def test_a_raft_request_survives_a_round_trip_through_the_wire_format(message: Request) -> None:
    rpc = BY_QUESTION[type(message)]
    version = rpc.request.MAX_VERSION
    sent = encode(rpc.request_of(message, CLUSTER), version)
    assert question_of(decode(rpc.request, version, sent), CLUSTER, 7) == message


@pytest.mark.slow
@pytest.mark.parametrize("rpc", RPCS, ids=lambda rpc: rpc.question.__name__)
@given(data=st.data())
def test_a_raft_response_survives_a_round_trip_through_the_wire_format(
    rpc: object, data: st.DataObject
) -> None:
    assert rpc in RPCS
    rpc = RPCS[RPCS.index(rpc)]
    reply = data.draw(replies[rpc.question])
    response = rpc.response_of(reply, LISTENER, rpc.request.MAX_VERSION)
    version = rpc.request.MAX_VERSION
    arrived = decode(type(response), version, encode(response, version))
    assert rpc.reply_of(arrived, LISTENER) == reply


KEY = ReplicaKey(2, b"d" * 16)
LEADER = Known(5, 3, ((LISTENER, Endpoint("h", 1)),))


@pytest.mark.parametrize(
    ("message", "version", "arrives"),
    [
        (Vote(5, KEY, KEY, LogPosition(4, 9), False), 0, ReplicaKey(7)),
        (BeginQuorumEpoch(5, 3, KEY, LEADER.endpoints), 0, ReplicaKey(7)),
        (EndQuorumEpoch(5, 3, (KEY,), LEADER.endpoints), 0, (ReplicaKey(2),)),
        (Fetch(5, KEY, 9, 4), 16, ReplicaKey(2)),
        (Fetch(5, KEY, 9, 4), 12, ReplicaKey(2)),
        (FetchSnapshot(5, KEY, SnapshotId(9, 4), 0), 0, ReplicaKey(2)),
    ],
)
def test_old_raft_request_versions_carry_no_directory_ids_or_endpoints(
    message: Request, version: int, arrives: object
) -> None:
    rpc = BY_QUESTION[type(message)]
    sent = rpc.request_of(message, CLUSTER)
    if isinstance(message, Fetch) and version < 15:
        sent = sent_before_15(message)
    found = question_of(decode(rpc.request, version, encode(sent, version)), CLUSTER, 7)
    assert arrives in found
    response = rpc.response_of(reply_to(message), LISTENER, version)
    arrived = decode(type(response), version, encode(response, version))
    endpoints = LEADER.endpoints if version >= 16 else ()
    assert rpc.reply_of(arrived, LISTENER).known == LEADER._replace(endpoints=endpoints)


def sent_before_15(message: Fetch) -> FetchRequest:
    """Build a Fetch as before version 15, with the replica id at the top level."""
    sent = BY_QUESTION[Fetch].request_of(message, CLUSTER)
    assert isinstance(sent, FetchRequest)
    sent.replica_id = sent.replica_state.replica_id
    sent.replica_state.replica_id = -1
    return sent


def reply_to(message: Request) -> Reply:
    match message:
        case Vote():
            return VoteReply(LEADER)
        case BeginQuorumEpoch():
            return BeginQuorumEpochReply(LEADER)
        case EndQuorumEpoch():
            return EndQuorumEpochReply(LEADER)
        case Fetch():
            return FetchReply(LEADER)
        case FetchSnapshot():
            return FetchSnapshotReply(LEADER, message.snapshot)
        case UpdateVoter():
            return UpdateVoterReply(LEADER)


def test_a_request_for_another_cluster_or_topic_is_refused() -> None:
    vote = BY_QUESTION[Vote].request_of(Vote(5, KEY, KEY, LogPosition(4, 9), False), CLUSTER)
    assert isinstance(vote, VoteRequest)
    vote.cluster_id = None
    question_of(vote, CLUSTER, 7)
    for cluster_id, topic, code in (
        ("other", "__cluster_metadata", ErrorCode.INCONSISTENT_CLUSTER_ID),
        (CLUSTER, "other", ErrorCode.INVALID_REQUEST),
    ):
        vote.cluster_id, vote.topics[0].topic_name = cluster_id, topic
        with pytest.raises(RequestError) as refusal:
            question_of(vote, CLUSTER, 7)
        assert refusal.value.code is code
    with pytest.raises(RequestError):
        question_of(FetchRequest(topics=[FetchTopic(topic="other")]), CLUSTER, 7)


@pytest.mark.parametrize("code", [ErrorCode.CLUSTER_AUTHORIZATION_FAILED, 9999])
def test_a_vote_response_with_an_error_code_unknown_to_raft_raises_request_error(code: int) -> None:
    rpc = BY_QUESTION[Vote]
    response = rpc.response_of(VoteReply(LEADER), LISTENER, 2)
    assert isinstance(response, VoteResponse)
    response.topics[0].partitions[0].error_code = code
    with pytest.raises(RequestError):
        rpc.reply_of(response, LISTENER)
    with pytest.raises(RequestError):
        rpc.reply_of(VoteResponse(error_code=code), LISTENER)
