"""Classic groups for scenarios: a member that does what clients do, and waits for a group."""

from operator import itemgetter
from typing import TYPE_CHECKING, Any

from kbroker.compat.kit.group_requests import (
    CONSUMER,
    REBALANCE_MS,
    SESSION_MS,
    fetch_offsets,
    heartbeat,
    join,
    leave,
    sync,
)
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from kbroker.wire.messages.join_group import JoinGroupRequest, JoinGroupResponse
from kbroker.wire.messages.leave_group import LeaveGroupRequest
from kbroker.wire.messages.offset_commit import OffsetCommitRequest
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchResponse,
)
from kbroker.wire.messages.sync_group import SyncGroupRequest, SyncGroupResponse

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.wire.message import Message

    from .peer import Peer, Pending


def probe_commit(peer: Peer, step: str, request: Message, version: int) -> None:
    """Compare the response to an OffsetCommit or TxnOffsetCommit of several partitions.

    The releases that serve OffsetCommit v1 list them in the order of a hash map, which depends on
    the topics' names. Their responses are sorted.
    """
    if peer.probe(step, request, version) and peer.shared(OffsetCommitRequest, last=1):
        response: Any = peer.transcript[-1].answer
        topics = response["topics"]
        topics.sort(key=itemgetter("name"))
        for topic in topics:
            topic["partitions"].sort(key=itemgetter("partition_index"))


def await_coordinator(peer: Peer, *groups: str) -> None:
    """Wait until the groups can be used: Apache Kafka loads its coordinators after its start."""
    for group in groups:
        found = peer.until(
            FindCoordinatorRequest(coordinator_keys=[group]),
            peer.last(FindCoordinatorRequest),
            FindCoordinatorResponse,
            lambda answer: not answer.coordinators[0].error_code,
        ).coordinators[0]
        if peer.connector.is_elsewhere(found.node_id):
            continue  # such as the empty id, which `Peer.coordinated` cannot place
        peer.wait(
            fetch_offsets(9, group, []),
            9,
            OffsetFetchResponse,
            # Some brokers refuse to tell the offsets of a group that does not exist yet.
            lambda answer: answer.groups[0].error_code in (0, ErrorCode.GROUP_ID_NOT_FOUND),
        )


def await_group(peer: Peer, group: str) -> None:
    """Wait until a group made just now can be seen.

    Apache Kafka answers a join before the new group's first record is committed, and describes and
    lists what is committed.
    """
    peer.wait(
        DescribeGroupsRequest(groups=[group]),
        peer.last(DescribeGroupsRequest),
        DescribeGroupsResponse,
        lambda answer: answer.groups[0].group_state != "Dead",
    )


class Member:
    """A group member on its own connection, whose responses are compared."""

    def __init__(
        self,
        peer: Peer,
        group: str,
        label: str,
        *,
        instance: str | None = None,
        version: int | None = None,
        protocols: Mapping[str, bytes] | None = None,
        session_ms: int = SESSION_MS,
        rebalance_ms: int = REBALANCE_MS,
    ) -> None:
        self.peer = peer
        self.group = group
        self.label = label
        self.instance = instance
        self.version = peer.last(JoinGroupRequest) if version is None else version
        self.protocols = protocols
        self.session_ms = session_ms
        self.rebalance_ms = rebalance_ms
        self.id = ""
        self.generation = -1
        self.answer = JoinGroupResponse()

    @property
    def leads(self) -> bool:
        return self.answer.leader == self.id

    def start_join(self, step: str = "joins") -> Pending:
        """Send a join; a new member's first is answered at once with its id (KIP-394)."""
        is_new = not self.id and not self.instance
        if is_new and self.peer.version_of(JoinGroupRequest, self.version) >= 4:
            answer = self._send_join(f"{step}, first").answer(JoinGroupResponse)
            if answer.error_code == ErrorCode.MEMBER_ID_REQUIRED:
                self.id = answer.member_id
        return self._send_join(step)

    def joined(self, pending: Pending) -> JoinGroupResponse:
        self.answer = pending.answer(JoinGroupResponse)
        if not self.answer.error_code:
            self.id = self.answer.member_id
            self.generation = self.answer.generation_id
            await_group(self.peer, self.group)
        return self.answer

    def join(self, step: str = "joins") -> JoinGroupResponse:
        return self.joined(self.start_join(step))

    def start_sync(
        self, assignments: Mapping[str, bytes] | None = None, step: str = "syncs"
    ) -> Pending:
        version = min(self.version, self.peer.last(SyncGroupRequest))
        request = sync(
            self.group,
            self.id,
            self.generation,
            assignments,
            instance=self.instance if version >= 3 else None,
            protocol_type=self.answer.protocol_type or CONSUMER,
            protocol=self.answer.protocol_name,
        )
        return self.peer.send(f"{self.label} {step}", request, version, connection=self.label)

    def sync(self, assignments: Mapping[str, bytes] | None = None, step: str = "syncs") -> None:
        self.start_sync(assignments, step).answer(SyncGroupResponse)

    def beat(self, step: str = "beats") -> None:
        version = min(self.version, self.peer.last(HeartbeatRequest))
        instance = self.instance if version >= 3 else None
        request = heartbeat(self.group, self.id, self.generation, instance)
        self.peer.probe(f"{self.label} {step}", request, version, connection=f"{self.label} side")

    def await_rebalance(self) -> None:
        """Wait until the group knows of a join that another connection has sent."""
        self.peer.until(
            heartbeat(self.group, self.id, self.generation, self.instance),
            self.peer.last(HeartbeatRequest),
            HeartbeatResponse,
            lambda answer: answer.error_code == ErrorCode.REBALANCE_IN_PROGRESS,
        )

    def leave(self, step: str = "leaves") -> None:
        version = min(self.version, self.peer.last(LeaveGroupRequest))
        request = leave(self.group, version, (self.id, self.instance))
        self.peer.probe(f"{self.label} {step}", request, version, connection=f"{self.label} side")

    def _send_join(self, step: str) -> Pending:
        request = join(
            self.group,
            self.id,
            instance=self.instance if self.version >= 5 else None,
            protocols=self.protocols,
            session_ms=self.session_ms,
            rebalance_ms=self.rebalance_ms,
        )
        step = f"{self.label} {step}"
        return self.peer.send(step, request, self.version, connection=self.label)
