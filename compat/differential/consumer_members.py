"""Consumer groups of KIP-848 for scenarios: each method is a step that is compared."""

from functools import wraps
from typing import TYPE_CHECKING, Any

from kbroker.compat.kit.group_requests import REBALANCE_MS
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatRequestTopicPartitions,
    ConsumerGroupHeartbeatResponse,
)
from kbroker.wire.messages.describe_groups import DescribeGroupsRequest
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from kbroker.wire.messages.list_groups import ListGroupsRequest, ListGroupsResponse

from .classic_members import await_coordinator
from .config_requests import GROUP, SET, Applied, alter
from .topic_requests import make_topic

if TYPE_CHECKING:
    from collections.abc import Callable

    from .peer import Peer


def unless_turned_off(run: Callable[[Peer], None]) -> Callable[[Peer], None]:
    """Make a scenario compare only the refusals on a broker that has the protocol turned off."""

    @wraps(run)
    def checked(peer: Peer) -> None:
        group = peer.coordinated("any")
        heartbeat = ConsumerGroupHeartbeatRequest(group_id=group, member_id="m", member_epoch=1)
        response = peer.quietly(heartbeat, 0, ConsumerGroupHeartbeatResponse)
        if response.error_code != ErrorCode.UNSUPPORTED_VERSION:
            run(peer)
            return
        peer.probe("turned off", heartbeat, 0)
        peer.probe("turned off", ConsumerGroupDescribeRequest(group_ids=[group, "", group]), 0)

    return checked


class Stage:
    """A topic, and the groups that read it."""

    def __init__(self, peer: Peer, partitions: int = 5) -> None:
        self.peer = peer
        self.topic = make_topic(peer, "t", partitions)
        self.applied = Applied(peer)
        # Groups got configs of their own, and an assignment interval, after version 0.
        self.has_group_configs = bool(peer.shared(ConsumerGroupHeartbeatRequest, first=1))

    def group(self, label: str, version: int | None = None) -> Group:
        """Return a group that computes each assignment at once, so that no step depends on time."""
        if version is None:
            version = self.peer.last(ConsumerGroupHeartbeatRequest, below=2)
        group = Group(self, label, version)
        await_coordinator(self.peer, group.id)
        if self.has_group_configs:
            group.configure("consumer.assignment.interval.ms", "0")
        return group


class Group:
    def __init__(self, stage: Stage, label: str, version: int) -> None:
        self.stage, self.peer, self.label, self.version = stage, stage.peer, label, version
        self.id = stage.peer.coordinated(label)

    def configure(self, key: str, value: str) -> None:
        request = alter(GROUP, self.id, (key, SET, value))
        (result,) = self.peer.quietly(request, 1, IncrementalAlterConfigsResponse).responses
        assert not result.error_code, result
        self.stage.applied.wait()

    def join(self, member_id: str, **fields: Any) -> Consumer:
        member = Consumer(self, member_id, fields.pop("instance_id", None))
        member.beat("joins", **self.joining() | fields)
        return member

    def joining(self) -> dict[str, Any]:
        """Return the fields that a join must have."""
        return {
            "member_epoch": 0,
            "rebalance_timeout_ms": REBALANCE_MS,
            "subscribed_topic_names": [self.stage.topic.name],
            "topic_partitions": [],
        }

    def settle(self, step: str, *members: Consumer) -> None:
        for turn in range(3):
            for member in members:
                member.beat(f"{step} {turn}")
        self.look(step)

    def look(self, step: str) -> None:
        """Describe and list the group with every API."""
        step = f"{self.label}: {step}"
        request = ConsumerGroupDescribeRequest(
            group_ids=[self.id], include_authorized_operations=True
        )
        self.peer.probe(step, request, self.version)
        self.peer.probe(step, DescribeGroupsRequest(groups=[self.id]), 5 + self.version)
        for name, listing in (
            (step, ListGroupsRequest(types_filter=["Consumer"])),
            (f"{step} #by-state", ListGroupsRequest(states_filter=["assigning", "STABLE"])),
        ):
            self.peer.ask_own(name, listing, 5, ListGroupsResponse, "groups", "group_id")


class Consumer:
    def __init__(self, group: Group, member_id: str, instance_id: str | None = None) -> None:
        self.group, self.id, self.instance_id = group, member_id, instance_id
        self.epoch = 0
        self.owned: list[ConsumerGroupHeartbeatRequestTopicPartitions] = []

    def send(self, step: str, **fields: Any) -> ConsumerGroupHeartbeatResponse:
        """Send a heartbeat that has only the member's identity and these fields."""
        group = self.group
        identity: dict[str, Any] = {
            "group_id": group.id,
            "member_id": self.id,
            "member_epoch": self.epoch,
            "instance_id": self.instance_id,
        }
        request = ConsumerGroupHeartbeatRequest(**identity | fields)
        return group.peer.ask(
            f"{group.label}: {self.id} {step}",
            request,
            group.version,
            ConsumerGroupHeartbeatResponse,
        )

    def beat(self, step: str, **fields: Any) -> None:
        """Report the owned partitions, and take the epoch and the assignment of the response."""
        response = self.send(step, **{"topic_partitions": self.owned} | fields)
        self.epoch = response.member_epoch
        if response.assignment is not None:
            self.owned = [
                ConsumerGroupHeartbeatRequestTopicPartitions(
                    topic_id=each.topic_id, partitions=each.partitions
                )
                for each in response.assignment.topic_partitions
            ]

    def leave(self, epoch: int = -1) -> None:
        self.send(f"leaves with {epoch}", member_epoch=epoch)
