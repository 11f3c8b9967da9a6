"""Streams groups for scenarios: each method is a step that is compared."""

from typing import TYPE_CHECKING, Any

from kbroker.compat.kit.group_requests import REBALANCE_MS
from kbroker.wire.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from kbroker.wire.messages.streams_group_describe import StreamsGroupDescribeRequest
from kbroker.wire.messages.streams_group_heartbeat import (
    StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatRequestTaskIds,
    StreamsGroupHeartbeatResponse,
    Subtopology,
    Topology,
)

from .classic_members import await_coordinator
from .consumer_members import Group

if TYPE_CHECKING:
    from .consumer_members import Stage

ROLES = ("active_tasks", "standby_tasks", "warmup_tasks")


class Application:
    """A group that assigns at once. Each of `parts` has the fields of one subtopology."""

    def __init__(self, stage: Stage, label: str, *parts: dict[str, Any], version: int = 0) -> None:
        self.peer, self.label, self.version = stage.peer, label, version
        self.consumers = Group(stage, label, 1)  # the same id, for the APIs of consumer groups
        self.id, self.configure = self.consumers.id, self.consumers.configure
        self.parts = [
            Subtopology(subtopology_id=str(number), **fields)
            for number, fields in enumerate(parts or [{"source_topics": [stage.topic.name]}])
        ]
        await_coordinator(self.peer, self.id)
        self.configure("streams.assignment.interval.ms", "0")
        self.configure("streams.initial.rebalance.delay.ms", "0")

    def joining(self, epoch: int = 0) -> dict[str, Any]:
        """Return the fields that a join must have. `epoch` is that of the topology."""
        return {
            "member_epoch": 0,
            "rebalance_timeout_ms": REBALANCE_MS,
            "topology": Topology(epoch=epoch, subtopologies=self.parts),
            **{role: [] for role in ROLES},
        }

    def join(self, member_id: str, **fields: Any) -> Thread:
        member = Thread(self, member_id, fields.get("instance_id"))
        member.beat("joins", **{"process_id": member_id} | self.joining() | fields)
        return member

    def settle(self, step: str, *members: Thread) -> None:
        for turn in range(4):
            for member in members:
                member.beat(f"{step} {turn}")
        self.look(step)

    def look(self, step: str) -> None:
        step = f"{self.label}: {step}"
        request = StreamsGroupDescribeRequest(
            group_ids=[self.id],
            include_authorized_operations=True,
            include_topology_description=self.version > 0,
        )
        self.peer.probe(step, request, self.version)
        listing = ListGroupsRequest(
            types_filter=["Streams"], states_filter=["not_ready", "STABLE", "empty"]
        )
        self.peer.ask_own(step, listing, 5, ListGroupsResponse, "groups", "group_id")


class Thread:
    def __init__(self, group: Application, member_id: str, instance_id: str | None = None) -> None:
        self.group, self.id, self.instance_id = group, member_id, instance_id
        self.epoch = self.endpoints_epoch = 0
        self.owned: dict[str, Any] = {role: [] for role in ROLES}

    def request(self, **fields: Any) -> StreamsGroupHeartbeatRequest:
        """Return a heartbeat that has only the member's identity and these fields."""
        identity: dict[str, Any] = {
            "group_id": self.group.id,
            "member_id": self.id,
            "member_epoch": self.epoch,
            "instance_id": self.instance_id,
            "endpoint_information_epoch": self.endpoints_epoch,
        }
        return StreamsGroupHeartbeatRequest(**identity | fields)

    def send(self, step: str, **fields: Any) -> StreamsGroupHeartbeatResponse:
        group, request = self.group, self.request(**fields)
        step = f"{group.label}: {self.id} {step}"
        return group.peer.ask(step, request, group.version, StreamsGroupHeartbeatResponse)

    def beat(self, step: str, **fields: Any) -> None:
        """Report the owned tasks, and take the epochs and the tasks of the response."""
        response = self.send(step, **self.owned | fields)
        self.epoch = response.member_epoch
        self.endpoints_epoch = response.endpoint_information_epoch
        if response.active_tasks is not None:
            self.owned = {
                role: [
                    task_ids(each.subtopology_id, *each.partitions)
                    for each in getattr(response, role)
                ]
                for role in ROLES
            }

    def leave(self, epoch: int = -1, **fields: Any) -> None:
        self.send(f"leaves with {epoch}", member_epoch=epoch, **fields)


def task_ids(name: str, *partitions: int) -> StreamsGroupHeartbeatRequestTaskIds:
    return StreamsGroupHeartbeatRequestTaskIds(subtopology_id=name, partitions=list(partitions))
