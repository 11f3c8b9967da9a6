"""Members of a consumer group (KIP-848), heartbeat by heartbeat."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.compat.kit.waiting import attempts
from kbroker.wire.messages.consumer_group_describe import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
    DescribedGroup,
)
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatRequestTopicPartitions,
    ConsumerGroupHeartbeatResponse,
)

from .release import versions
from .topic_requests import assert_error, assert_none

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.raw import RawClient
    from kbroker.wire.errors import ErrorCode
    from kbroker.wire.messages.share_group_heartbeat import ShareGroupHeartbeatResponse

PAUSE_S = 0.1
VERSION = max(versions(ConsumerGroupHeartbeatRequest, last=1))
JOINING, LEAVING, LEAVING_FOR_NOW = 0, -1, -2

Partitions = frozenset[tuple[bytes, int]]  # topic id and partition


@dataclass
class Member:
    """A member that takes and revokes partitions as its heartbeat responses say."""

    raw: RawClient
    group: str
    topics: list[str]
    member_id: str
    instance: str | None = None
    epoch: int = 0
    owned: Partitions = field(default_factory=frozenset)

    def ask(
        self,
        epoch: int,
        *,
        is_full: bool = False,
        owned: Partitions | None = None,
        assignor: str | None = None,
        version: int = VERSION,
    ) -> ConsumerGroupHeartbeatResponse:
        """Send one heartbeat without updating this member. A full one has all the fields of
        a join.
        """
        is_full = is_full or epoch == JOINING
        wanted = self.owned if owned is None and is_full else owned
        request = ConsumerGroupHeartbeatRequest(
            group_id=self.group,
            member_id=self.member_id,
            member_epoch=epoch,
            instance_id=self.instance,
            rebalance_timeout_ms=30_000 if is_full else -1,
            subscribed_topic_names=self.topics if is_full else None,
            server_assignor=assignor,
            topic_partitions=None if wanted is None else _told(wanted),
        )
        return self.raw.ask(request, version, ConsumerGroupHeartbeatResponse)

    def join(self, *, assignor: str | None = None) -> ConsumerGroupHeartbeatResponse:
        self.owned = frozenset()
        response = self.ask(JOINING, assignor=assignor)
        self._take(response)
        return response

    def beat(self) -> ConsumerGroupHeartbeatResponse:
        """Send a heartbeat, adopt any new assignment, and acknowledge it."""
        response = self.ask(self.epoch)
        self._take(response)
        return response

    def leave(self, epoch: int = LEAVING) -> ConsumerGroupHeartbeatResponse:
        response = self.ask(epoch)
        assert_none(response.error_code)
        assert (response.member_id, response.member_epoch) == (self.member_id, epoch)
        return response

    def refused(self, epoch: int, error: ErrorCode) -> None:
        assert_error(self.ask(epoch).error_code, error)

    def _take(self, response: ConsumerGroupHeartbeatResponse) -> None:
        assert_none(response.error_code)
        assert response.member_id == self.member_id
        self.epoch = response.member_epoch
        assigned = assigned_by(response)
        if assigned is not None and assigned != self.owned:
            self.own(assigned)

    def own(self, assigned: Partitions) -> None:
        """Adopt an assignment and acknowledge it to the broker."""
        acknowledged = self.ask(self.epoch, owned=assigned)
        assert_none(acknowledged.error_code)
        self.epoch = acknowledged.member_epoch
        again = assigned_by(acknowledged)
        self.owned = assigned if again is None else again


def assigned_by(
    response: ConsumerGroupHeartbeatResponse | ShareGroupHeartbeatResponse,
) -> Partitions | None:
    """Return a response's assignment, or None if it is unchanged and so not sent."""
    if response.assignment is None:
        return None
    return frozenset(
        (one.topic_id, partition)
        for one in response.assignment.topic_partitions
        for partition in one.partitions
    )


def _told(owned: Partitions) -> list[ConsumerGroupHeartbeatRequestTopicPartitions]:
    return [
        ConsumerGroupHeartbeatRequestTopicPartitions(
            topic_id=topic, partitions=sorted(p for t, p in owned if t == topic)
        )
        for topic in sorted({topic for topic, _ in owned})
    ]


def settle(condition: Callable[[], bool], *members: Member) -> None:
    """Send heartbeats of all members until the condition holds. Assignment is asynchronous."""
    for _ in attempts(lambda: [(one.epoch, one.owned) for one in members], interval_s=PAUSE_S):
        if condition():
            return
        for one in members:
            one.beat()


def describe(raw: RawClient, group: str, version: int = VERSION) -> DescribedGroup:
    request = ConsumerGroupDescribeRequest(group_ids=[group])
    return raw.ask(request, version, ConsumerGroupDescribeResponse).groups[0]
