"""Decides AddRaftVoter and RemoveRaftVoter (KIP-853): one change of the voters at a time.

Source: AddVoterHandler, RemoveVoterHandler.
"""

from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.messages.add_raft_voter import AddRaftVoterResponse
from kbroker.wire.messages.remove_raft_voter import RemoveRaftVoterResponse
from kbroker.wire.uuids import uuid_text

from .features import KRAFT_VERSION
from .raft.voters import Endpoint, ReplicaKey, Voter

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.wire.message import Message
    from kbroker.wire.messages.add_raft_voter import AddRaftVoterRequest, Listener
    from kbroker.wire.messages.api_versions import ApiVersionsResponse
    from kbroker.wire.messages.remove_raft_voter import RemoveRaftVoterRequest

    from .context import QuorumContext
    from .raft.node import RaftNode
    from .raft.voters import Membership

# How long ago a replica may have had the whole log and still count as caught up.
CAUGHT_UP_MS_MAX: Final = 3_600_000


class VoterChange(NamedTuple):
    """A membership for the leader to append, and the response to send.

    If `waits`, the response is held until the change is committed.
    """

    membership: Membership
    response: Message
    waits: bool = True


class Inquiry(NamedTuple):
    """An address to ask for ApiVersions before a decision.

    `decide` gets the quorum's state afterwards, and the response, or None if there was none.
    """

    address: Endpoint
    decide: Callable[[QuorumContext, ApiVersionsResponse | None], VoterChange]


def decide_add_raft_voter(context: QuorumContext, request: AddRaftVoterRequest) -> Inquiry:
    """Begin to add a voter. Raises RequestError if the replica cannot become one, or not yet.

    The new voter counts for the majority at once. So if it could not vote, even its removal might
    never be committed.
    """
    address = dict(_new_voter(context, request).endpoints)[_voters_listener(context)]
    return Inquiry(address, partial(_decide_addition, request))


def _decide_addition(
    request: AddRaftVoterRequest, context: QuorumContext, offer: ApiVersionsResponse | None
) -> VoterChange:
    node, voter = context.node, _new_voter(context, request)
    if offer is None:
        raise RequestError(
            ErrorCode.REQUEST_TIMED_OUT,
            # Kafka's text lacks the voter too.
            "Aborted add voter operation for since API_VERSIONS returned an error "
            "BROKER_NOT_AVAILABLE",
        )
    ranges = {each.name: (each.min_version, each.max_version) for each in offer.supported_features}
    voter = voter._replace(kraft_versions=ranges.get(KRAFT_VERSION, (0, 0)))
    aborted = f"Aborted add voter operation for {_key_text(voter.key)} since"
    if not voter.supports(node.kraft_version):
        lowest, highest = voter.kraft_versions
        raise RequestError(
            ErrorCode.INVALID_REQUEST,
            f"{aborted} the {KRAFT_VERSION} range (min: {lowest}, max: {highest}) doesn't support "
            f"the finalized version {node.kraft_version}",
        )
    if not _has_caught_up(context, voter.key):
        raise RequestError(ErrorCode.REQUEST_TIMED_OUT, f"{aborted} it is lagging behind")
    if not any(each.api_key == ApiKey.VOTE for each in offer.api_keys):
        raise RequestError(
            ErrorCode.INVALID_REQUEST, f"{aborted} its endpoint is not a controller's listener"
        )
    return VoterChange(
        node.history.latest.with_voter(voter),
        AddRaftVoterResponse(error_message=None),
        waits=request.ack_when_committed,
    )


def _voters_listener(context: QuorumContext) -> str:
    return context.settings.controller_listener_names[0]


def _new_voter(context: QuorumContext, request: AddRaftVoterRequest) -> Voter:
    """Return the requested voter. Raises RequestError if the quorum cannot take it now."""
    node = context.node
    _check_asked_here(context, request.cluster_id)
    key = _valid_key(
        request.voter_id,
        request.voter_directory_id,
        "Add voter request didn't include a valid voter",
    )
    listener = _voters_listener(context)
    if not any(each.name == listener for each in request.listeners):
        raise RequestError(
            ErrorCode.INVALID_REQUEST,
            f"Add voter request didn't include the endpoint ({_endpoints_text(request.listeners)}) "
            f"for the default listener ListenerName({listener})",
        )
    _check_reconfigurable(node, "adding")
    if key.id in node.voters.ids:
        raise RequestError(
            ErrorCode.DUPLICATE_VOTER,
            f"The voter id for {_key_text(key)} is already part of the set of voters "
            f"{_voters_text(node)}.",
        )
    endpoints = tuple((each.name, Endpoint(each.host, each.port)) for each in request.listeners)
    return Voter(key, endpoints)


def decide_remove_raft_voter(
    context: QuorumContext, request: RemoveRaftVoterRequest
) -> VoterChange:
    """Remove a voter. Raises RequestError if the replica is not a voter, or the only one."""
    node = context.node
    _check_asked_here(context, request.cluster_id)
    key = _valid_key(
        request.voter_id,
        request.voter_directory_id,
        "Remove voter request didn't include a valid voter",
    )
    _check_reconfigurable(node, "removing")
    if not node.voters.contains(key) or len(node.voters) == 1:
        raise RequestError(
            ErrorCode.VOTER_NOT_FOUND,
            f"Cannot remove voter {_key_text(key)} from the set of voters {_voters_text(node)}",
        )
    return VoterChange(
        node.history.latest.without_voter(key.id), RemoveRaftVoterResponse(error_message=None)
    )


def _has_caught_up(context: QuorumContext, key: ReplicaKey) -> bool:
    """Return True if the replica is an observer that recently had the leader's whole log."""
    leading = context.node.leader_state
    assert leading is not None
    _, observers = leading.tracker.replicas()
    return any(
        each.key == key and 0 <= context.now_ms - each.last_caught_up_ms < CAUGHT_UP_MS_MAX
        for each in observers
        if each.last_caught_up_ms >= 0
    )


def _check_asked_here(context: QuorumContext, asked: str | None) -> None:
    cluster_id = context.settings.cluster_id
    if asked is not None and asked != cluster_id:
        raise RequestError(
            ErrorCode.INCONSISTENT_CLUSTER_ID,
            f'The given id "{asked}" doesn\'t match the cluster id "{cluster_id}"',
        )
    if not context.node.is_leader:
        raise RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER)


def _valid_key(voter_id: int, directory_id: bytes, problem: str) -> ReplicaKey:
    if voter_id < 0 or directory_id == ZERO_UUID:
        raise RequestError(ErrorCode.INVALID_REQUEST, problem)
    return ReplicaKey(voter_id, directory_id)


def _check_reconfigurable(node: RaftNode, change: str) -> None:
    if node.kraft_version == 0:
        raise RequestError(
            ErrorCode.UNSUPPORTED_VERSION,
            f"Cluster doesn't support {change} voter because the kraft.version feature is 0",
        )
    if not node.may_change_voters:
        raise RequestError(
            ErrorCode.REQUEST_TIMED_OUT,
            "Request timed out waiting for voters to commit the latest voter change at "
            f"{node.history.latest_offset} with HWM {node.high_watermark}",
        )


def _key_text(key: ReplicaKey) -> str:
    assert key.directory_id is not None, "at kraft.version 1 every voter's directory is known"
    return f"ReplicaKey(id={key.id}, directoryId={uuid_text(key.directory_id)})"


def _voters_text(node: RaftNode) -> str:
    return f"[{', '.join(_key_text(voter.key) for voter in node.voters)}]"


def _endpoints_text(listeners: list[Listener]) -> str:
    by_name = {each.name: f"{each.host}/<unresolved>:{each.port}" for each in listeners}
    text = ", ".join(f"ListenerName({name})={where}" for name, where in by_name.items())
    return f"Endpoints(endpoints={{{text}}})"
