"""Maps each Raft message to the module that converts it."""

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.controller.raft.messages import (
    BeginQuorumEpoch,
    EndQuorumEpoch,
    Fetch,
    FetchSnapshot,
    UpdateVoter,
    Vote,
)
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.begin_quorum_epoch import BeginQuorumEpochRequest
from kbroker.wire.messages.end_quorum_epoch import EndQuorumEpochRequest
from kbroker.wire.messages.fetch import FetchRequest
from kbroker.wire.messages.fetch_snapshot import FetchSnapshotRequest
from kbroker.wire.messages.update_raft_voter import UpdateRaftVoterRequest
from kbroker.wire.messages.vote import VoteRequest

from . import begin_quorum_epoch, end_quorum_epoch, fetch, fetch_snapshot, update_raft_voter, vote

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.controller.raft.messages import Reply, Request
    from kbroker.wire.message import Message


class Rpc(NamedTuple):
    """`request` is Kafka's class for `question`. The functions are those of the API's module."""

    question: type[Request]
    request: type[Message]
    request_of: Callable[[Any, str], Message]
    question_of: Callable[[Any, int], Request]
    response_of: Callable[[Any, str, int], Message]
    reply_of: Callable[[Any, str], Reply]


def _rpc(question: type[Request], request: type[Message], module: Any) -> Rpc:
    return Rpc(
        question,
        request,
        module.request_of,
        module.question_of,
        module.response_of,
        module.reply_of,
    )


RPCS: Final = (
    _rpc(Vote, VoteRequest, vote),
    _rpc(BeginQuorumEpoch, BeginQuorumEpochRequest, begin_quorum_epoch),
    _rpc(EndQuorumEpoch, EndQuorumEpochRequest, end_quorum_epoch),
    _rpc(UpdateVoter, UpdateRaftVoterRequest, update_raft_voter),
    _rpc(Fetch, FetchRequest, fetch),
    _rpc(FetchSnapshot, FetchSnapshotRequest, fetch_snapshot),
)
BY_QUESTION: Final = {rpc.question: rpc for rpc in RPCS}
BY_REQUEST: Final = {rpc.request: rpc for rpc in RPCS}


def question_of(request: Message, cluster_id: str, local_id: int) -> Request:
    """Convert an incoming request to a Raft message.

    Raises RequestError with INCONSISTENT_CLUSTER_ID if it is from another cluster, or
    INVALID_REQUEST if it is not about the metadata partition. Raises KeyError if it is not a quorum
    API.
    """
    asked: str | None = getattr(request, "cluster_id", None)
    if asked is not None and asked != cluster_id:
        raise RequestError(ErrorCode.INCONSISTENT_CLUSTER_ID)
    return BY_REQUEST[type(request)].question_of(request, local_id)
