"""A member of a classic consumer group that reads one topic, with the `range` assignor.

async with joined(cluster, group_id, topic) as member:
    positions = await member.join()      # again whenever member.must_rejoin
    await member.commit(positions)
"""

from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING

import trio

from kbroker.wire import codec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from kbroker.wire.messages.join_group import (
    JoinGroupRequest,
    JoinGroupRequestProtocol,
    JoinGroupResponse,
)
from kbroker.wire.messages.leave_group import (
    LeaveGroupRequest,
    LeaveGroupResponse,
    MemberIdentity,
)
from kbroker.wire.messages.sync_group import (
    SyncGroupRequest,
    SyncGroupRequestAssignment,
    SyncGroupResponse,
)
from kbroker.wire.records.consumer_protocol_assignment import (
    ConsumerProtocolAssignment,
    TopicPartition,
)
from kbroker.wire.records.consumer_protocol_subscription import ConsumerProtocolSubscription

from .admin.group_offsets import commit_offsets
from .admin.groups import assigned_partitions, committed_offsets, subscribed_topics
from .errors import BrokerError, ClientError, check, is_retriable
from .records.reading import BEGINNING, offsets_for

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Mapping, Sequence

    from .cluster import Cluster

SESSION_TIMEOUT_MS = 45_000
REBALANCE_TIMEOUT_MS = 20_000
# The JoinGroup response waits for the slowest member. Java consumers may take 5 minutes between
# polls (max.poll.interval.ms).
JOIN_TIMEOUT_S = 305.0
HEARTBEAT_S = 3.0
JOINS_MAX = 100
PROTOCOL_TYPE = "consumer"
ASSIGNOR = "range"
_VERSION = 0
_VERSION_PREFIX = _VERSION.to_bytes(2, "big")
_REJOIN = (
    ErrorCode.REBALANCE_IN_PROGRESS,
    ErrorCode.ILLEGAL_GENERATION,
    ErrorCode.UNKNOWN_MEMBER_ID,
)

# How often to check for new partitions. Apache Kafka's consumers take up to 5 minutes
# (metadata.max.age.ms).
PARTITIONS_EVERY_S = 30.0


class GroupConsumer:
    """One group member. `must_rejoin` is True when the group is rebalancing."""

    def __init__(
        self, cluster: Cluster, group_id: str, topic: str, start_at: int, heartbeat_s: float
    ) -> None:
        self.must_rejoin = True
        self._heartbeat_s = heartbeat_s
        self._cluster = cluster
        self._group_id = group_id
        self._topic = topic
        self._start_at = start_at  # a ListOffsets timestamp, where nothing is committed
        self._member_id = ""
        self._generation = -1
        self._count_at_first: int | None = None  # of partitions
        self._shared_out: dict[str, int] = {}  # partition counts last assigned as leader

    async def join(self) -> dict[tuple[str, int], int]:
        """Join the group and return the start offset of each assigned partition.

        Raises ClientError if joining fails.
        """
        for _ in range(JOINS_MAX):
            try:
                partitions = await self._cluster.retry(self._join)
            except BrokerError as error:
                if error.code not in _REJOIN:
                    raise
                if error.code == ErrorCode.UNKNOWN_MEMBER_ID:
                    self._member_id = ""
                continue
            self.must_rejoin = False
            return await self._positions(partitions)
        raise ClientError(
            f"Group {self._group_id!r} keeps rebalancing, and this member could not join it."
        )

    async def _join(self) -> list[tuple[str, int]]:
        coordinator = await self._cluster.coordinator(self._group_id)
        request = JoinGroupRequest(
            group_id=self._group_id,
            session_timeout_ms=SESSION_TIMEOUT_MS,
            rebalance_timeout_ms=REBALANCE_TIMEOUT_MS,
            member_id=self._member_id,
            protocol_type=PROTOCOL_TYPE,
            protocols=[
                JoinGroupRequestProtocol(name=ASSIGNOR, metadata=subscription_to([self._topic]))
            ],
        )
        joined = await self._cluster.ask(
            coordinator, request, JoinGroupResponse, timeout_s=JOIN_TIMEOUT_S
        )
        if joined.error_code == ErrorCode.MEMBER_ID_REQUIRED:
            self._member_id = request.member_id = joined.member_id
            joined = await self._cluster.ask(
                coordinator, request, JoinGroupResponse, timeout_s=JOIN_TIMEOUT_S
            )
        check(joined.error_code, f"Cannot join group {self._group_id!r}")
        self._member_id, self._generation = joined.member_id, joined.generation_id
        assignments = []
        self._shared_out = {}
        if joined.leader == joined.member_id:
            assignments = await self._assign(
                {each.member_id: subscribed_topics(each.metadata) for each in joined.members}
            )
        synced = await self._cluster.ask(
            coordinator,
            SyncGroupRequest(
                group_id=self._group_id,
                generation_id=self._generation,
                member_id=self._member_id,
                protocol_type=PROTOCOL_TYPE,
                protocol_name=ASSIGNOR,
                assignments=assignments,
            ),
            SyncGroupResponse,
        )
        check(synced.error_code, f"Cannot join group {self._group_id!r}")
        return assigned_partitions(synced.assignment)

    async def _assign(
        self, subscriptions: Mapping[str, Sequence[str]]
    ) -> list[SyncGroupRequestAssignment]:
        """Assign each topic to its subscribers with the range assignor.

        Each member gets consecutive partitions, and the first members get any extra ones.
        """
        await self._cluster.topic(self._topic, needs_leaders=False)
        readers: dict[str, list[str]] = {}
        for member, names in sorted(subscriptions.items()):
            for name in names:
                readers.setdefault(name, []).append(member)
        await self._cluster.refresh(readers)
        assigned: dict[str, list[TopicPartition]] = {member: [] for member in subscriptions}
        for name, members in readers.items():
            topic = self._cluster.topics.get(name)
            self._shared_out[name] = 0 if topic is None else len(topic.partitions)
            if topic is None:  # another member's topic does not exist yet
                continue
            for member, share in range_shares(len(topic.partitions), members).items():
                if share:
                    assigned[member].append(TopicPartition(topic=name, partitions=list(share)))
        return [
            SyncGroupRequestAssignment(
                member_id=member,
                assignment=_VERSION_PREFIX
                + codec.encode(ConsumerProtocolAssignment(assigned_partitions=topics), _VERSION),
            )
            for member, topics in assigned.items()
        ]

    async def _positions(self, partitions: list[tuple[str, int]]) -> dict[tuple[str, int], int]:
        await self._cluster.refresh([self._topic])
        committed = await committed_offsets(self._cluster, self._group_id, is_stable=True)
        topic = self._cluster.topics.get(self._topic)
        if self._count_at_first is None and topic is not None:
            self._count_at_first = len(topic.partitions)
        # A partition added since this member started is read from its beginning.
        new = {
            (name, index): self._start_at if index < (self._count_at_first or 0) else BEGINNING
            for name, index in partitions
            if (name, index) not in committed
        }
        found = await offsets_for(self._cluster, new)
        return {
            partition: committed.get(partition, found.get(partition, 0)) for partition in partitions
        }

    async def commit(self, positions: Mapping[tuple[str, int], int]) -> None:
        """Commit positions. A concurrent rebalance is no error: the records are read again."""
        if not positions:
            return

        async def commit_once() -> None:
            await commit_offsets(
                self._cluster,
                self._group_id,
                positions,
                member_id=self._member_id,
                generation=self._generation,
            )

        try:
            await self._cluster.retry(commit_once)
        except BrokerError as error:
            if error.code not in _REJOIN:
                raise
            self.must_rejoin = True

    async def heartbeats(self) -> None:
        """Send heartbeats until cancelled, and set `must_rejoin` on a rebalance."""
        while True:
            await trio.sleep(self._heartbeat_s)
            if self.must_rejoin:
                continue
            try:
                await self._cluster.retry(self._heartbeat)
            except ClientError as error:
                if isinstance(error, BrokerError) and error.code in _REJOIN:
                    self.must_rejoin = True
                elif not is_retriable(error):
                    raise

    async def look_for_partitions(self) -> None:
        """Watch for new partitions until cancelled. As group leader, rebalance if any appear."""
        while True:
            await trio.sleep(PARTITIONS_EVERY_S)
            if self._shared_out and not self.must_rejoin:
                with suppress(ClientError):  # retried in the next round
                    await self._cluster.refresh(self._shared_out)
                    self.must_rejoin = self.must_rejoin or any(
                        len(self._cluster.topics[name].partitions) > count
                        for name, count in self._shared_out.items()
                        if name in self._cluster.topics
                    )

    async def _heartbeat(self) -> None:
        response = await self._cluster.ask(
            await self._cluster.coordinator(self._group_id),
            HeartbeatRequest(
                group_id=self._group_id,
                generation_id=self._generation,
                member_id=self._member_id,
            ),
            HeartbeatResponse,
        )
        check(response.error_code, f"Cannot stay in group {self._group_id!r}")

    async def leave(self) -> None:
        """Leave the group, so that it need not wait for the session to time out."""
        if not self._member_id:
            return
        coordinator = await self._cluster.coordinator(self._group_id)
        await self._cluster.ask(
            coordinator,
            LeaveGroupRequest(
                group_id=self._group_id, members=[MemberIdentity(member_id=self._member_id)]
            ),
            LeaveGroupResponse,
        )


LEAVE_TIMEOUT_S = 2.0


@asynccontextmanager
async def joined(
    cluster: Cluster, group_id: str, topic: str, start_at: int, heartbeat_s: float = HEARTBEAT_S
) -> AsyncIterator[GroupConsumer]:
    """Yield a member that sends heartbeats inside the block and leaves the group on exit."""
    member = GroupConsumer(cluster, group_id, topic, start_at, heartbeat_s)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(member.heartbeats)
        nursery.start_soon(member.look_for_partitions)
        try:
            yield member
        finally:
            nursery.cancel_scope.cancel()
            with trio.move_on_after(LEAVE_TIMEOUT_S) as scope:
                scope.shield = True
                with suppress(ClientError):  # otherwise the session times out
                    await member.leave()


def subscription_to(topics: list[str]) -> bytes:
    """Encode the metadata with which a consumer joins a classic group."""
    return _VERSION_PREFIX + codec.encode(ConsumerProtocolSubscription(topics=topics), _VERSION)


def range_shares(partition_count: int, members: list[str]) -> dict[str, range]:
    """Divide one topic among the sorted `members`, like Kafka's RangeAssignor."""
    each, more = divmod(partition_count, len(members))
    shares: dict[str, range] = {}
    start = 0
    for position, member in enumerate(members):
        end = start + each + (position < more)
        shares[member] = range(start, end)
        start = end
    return shares
