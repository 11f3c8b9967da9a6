"""Share groups: members, offsets, the share coordinator, and unusual field values."""

from copy import deepcopy
from typing import TYPE_CHECKING, Any

from kbroker.broker.coordinators.share.apis import DELETE, INITIALIZE, READ, SUMMARY, WRITE
from kbroker.broker.coordinators.share.batches import StateBatch, to_wire
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.boundaries import SIGNED, fields, whole
from kbroker.compat.differential.scenarios.group_offsets import fetch
from kbroker.compat.differential.share_members import Stage
from kbroker.compat.differential.topic_requests import NO_SUCH_ID, make_topic
from kbroker.compat.kit.group_requests import commit
from kbroker.compat.marks import Needs, Unsent
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.messages import write_share_group_state
from kbroker.wire.messages.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsResponse,
    CreatePartitionsTopic,
)
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest
from kbroker.wire.messages.describe_groups import DescribeGroupsRequest
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from kbroker.wire.messages.offset_delete import OffsetDeleteRequest
from kbroker.wire.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from kbroker.wire.uuids import uuid_text

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.broker.coordinators.share.apis import StateApi
    from kbroker.compat.differential.peer import Peer
    from kbroker.wire.schema import Field

MARKS = [Needs.ONE_BROKER]


@scenario(ShareGroupHeartbeatRequest)
def members(peer: Peer) -> None:
    group = Stage(peer).group("g", None, share_assignment_interval_ms="0")
    group.look("absent")
    for epoch in (-2, -1, 1):
        group.beat(f"at {epoch} without a group", "one", epoch)
    for member in ("", " ", "x" * 37):
        group.beat("joins", member)
    wrong: dict[str, Any] = {"group_id": " ", "rack_id": "", "subscribed_topic_names": []}
    for name, value in wrong.items():
        group.beat(f"joins without {name}", "one", **{name: value})
    epoch = group.beat("joins", "one", rack_id="r")
    group.await_initialized(1)
    epoch = group.beat("is assigned", "one", epoch)
    group.look("alone")
    group.beat("joins", "two")
    epoch = group.beat("shares", "one", epoch)
    for other in range(1, 6):
        group.beat(f"at {other}", "one", other)
    group.beat("is unknown", "three", 1)
    group.beat("joins again", "one")
    group.beat("leaves", "two", -1)
    group.look("after a leave")
    group.beat("unsubscribes", "one", epoch, subscribed_topic_names=[])
    peer.ask_own("listed", ListGroupsRequest(), 5, ListGroupsResponse, "groups", "group_id")
    group.probe("as a classic group", DescribeGroupsRequest(groups=[group.id]), 6)
    group.probe("commit", commit(group.id, [(group.topic.name, group.topic.id, {0: 1})]), 9)
    group.probe("committed", fetch(8, group.id, None), 8)
    group.probe("committed #one", fetch(8, group.id, [(group.topic, [0])]), 8)
    group.probe("delete commits", OffsetDeleteRequest(group_id=group.id), 0)
    group.alter("with members", {0: 0})
    group.delete_offsets("with members", group.topic.name)
    group.probe("with members", DeleteGroupsRequest(groups_names=[group.id]), 2)
    group.beat("leaves", "one", -1)
    group.look("emptied")
    group.probe("delete", DeleteGroupsRequest(groups_names=[group.id]), 2)
    with peer.labelled("deleted"):
        group.probe("commit", commit(group.id, [(group.topic.name, group.topic.id, {0: 1})]), 9)
    group.beat("joins a classic group", "one")
    group.look("classic")
    group.alter("classic", {0: 0})
    group.offsets("classic")


@scenario(ShareGroupHeartbeatRequest)
def offsets(peer: Peer) -> None:
    stage = Stage(peer, 5)
    group, name = stage.group("g", None, share_assignment_interval_ms="0"), stage.topic.name
    absent, other = peer.name("absent"), make_topic(peer, "other").name
    group.offsets("absent", {absent: [0], name: [0]})
    group.delete_offsets("absent", name)
    group.alter("creates", {0: 2, 1: 2})
    group.alter("an unknown topic", {0: 2}, absent)
    group.look("created")
    group.offsets("altered")
    group.delete_offsets("deletes", absent, other, name)
    group.offsets("deleted", {name: [0]})
    group.alter("again", {0: 2})
    group.delete_offsets("deletes one topic", name)
    group.alter("past the end", {0: 9})
    group.offsets("past the end")
    more = [CreatePartitionsTopic(name=name, count=2, assignments=None)]
    peer.quietly(
        CreatePartitionsRequest(topics=more, timeout_ms=30_000), 3, CreatePartitionsResponse
    )
    stage.applied.wait()
    group.beat("joins", "one")
    group.await_initialized(2)
    group.offsets("an added partition", {name: [1]})
    group.beat("leaves", "one", -1)
    group.probe("delete", DeleteGroupsRequest(groups_names=[group.id]), 2)
    group.offsets("of a deleted group", {name: [0]})
    group.id = ""
    group.alter("no name", {0: 0})
    group.delete_offsets("no name", name)
    group.offsets("no name", {name: [0]})
    group.look("no name")


@scenario(WRITE.request_class)
def coordinator(peer: Peer) -> None:
    topic = Stage(peer).topic
    text = uuid_text(topic.id)
    keys = [f"g:{text}:0", f"a:b:{text}:-1", f" :{text}:0", f"g:{text}:x", "g:x:0", "g"]
    for version in (5, 6):
        peer.probe("find", FindCoordinatorRequest(key_type=2, coordinator_keys=keys), version)

    def send(step: str, api: StateApi, *batches: Any, **values: int) -> None:
        for version in peer.shared(api.request_class):
            request: Any = whole(peer, api.request_class.API_KEY, version)
            request.topics[0].topic_id = topic.id
            (part,) = request.topics[0].partitions
            for name, value in values.items():
                setattr(part, name, value)
            if api is WRITE:
                part.state_batches = to_wire(
                    map(StateBatch._make, batches), write_share_group_state.StateBatch
                )
            peer.probe(step, request, version)

    for api in (READ, WRITE, SUMMARY, DELETE):
        send("uninitialized", api)
    send("first", INITIALIZE, state_epoch=3, start_offset=5)
    send("fenced", INITIALIZE, state_epoch=2)
    send("a new leader", READ, leader_epoch=4)
    send("an old leader", READ, leader_epoch=3)
    send("an old leader", WRITE, leader_epoch=3, state_epoch=3)
    send("an old state", WRITE, leader_epoch=4, state_epoch=2)
    for start, batches in (
        (5, [(3, 9, 0, 1), (20, 29, 2, 1)]),
        (7, [(8, 22, 0, 2), (30, 31, 2, 1)]),
        (6, [(7, 12, 4, 1), (15, 16, 2, 2)]),
        (21, []),
    ):
        step = f"from {start}"
        send(
            step,
            WRITE,
            *batches,
            leader_epoch=4,
            state_epoch=3,
            start_offset=start,
            delivery_complete_count=start,
        )
        send(step, READ, leader_epoch=4)
        send(step, SUMMARY)
    send("negative epochs", WRITE, leader_epoch=-1, state_epoch=-1)
    send("again", INITIALIZE, state_epoch=3, start_offset=-1)
    for api in (READ, SUMMARY, DELETE):
        send("after the reset", api)
    send("after the reset #deleted", SUMMARY)


@scenario(ShareGroupHeartbeatRequest, marks=[Unsent.EXTREME])
def odd_fields(peer: Peer) -> None:
    """Send each list empty and doubled, and each number at its maximum, for an unknown topic."""
    Stage(peer).group("none", None)
    for api in (each for each in API_TABLE.values() if "Share" in each.name):
        for version in peer.shared(api.request):
            request: Any = whole(peer, api.key, version)
            if hasattr(request, "member_id"):
                request.member_id = "m"
            if hasattr(request, "member_epoch"):
                request.member_epoch = 1
            for path, struct, field in _places(request, version):
                before, step = getattr(struct, field.name), f"{api.name} v{version} {path}"
                values: dict[str, object] = {}
                if field.is_array:
                    values = {f"{step} twice": before + deepcopy(before), f"boundary {step}=[]": []}
                elif field.element in SIGNED:
                    values = {f"boundary {step}=max": 2 ** SIGNED[str(field.element)] - 1}
                    if field.name == "partition":
                        values[f"boundary {step}=-1"] = -1
                elif field.name == "topic_id":
                    before = NO_SUCH_ID
                for name, value in values.items():
                    setattr(struct, field.name, value)
                    peer.probe(name, request, version)
                setattr(struct, field.name, before)


def _places(struct: Any, version: int, path: str = "") -> Iterator[tuple[str, Any, Field]]:
    """Yield each field with its struct, after the fields below it."""
    for field in fields(struct, version):
        if field.is_array and not isinstance(field.element, str):
            yield from _places(getattr(struct, field.name)[0], version, f"{path}{field.name}.")
        yield f"{path}{field.name}", struct, field
