"""The members of streams groups (KIP-1071): states, errors, standbys, endpoints and offsets.

No step leaves the assignor a choice between equally good members, where the brokers may differ.
"""

from typing import TYPE_CHECKING, Any

from kbroker.compat.differential.classic_members import await_group
from kbroker.compat.differential.consumer_members import Stage
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.group_offsets import fetch
from kbroker.compat.differential.streams_members import ROLES, Application, Thread, task_ids
from kbroker.compat.differential.topic_requests import make_topic
from kbroker.compat.differential.transactional_producer import (
    Producer,
    await_transactions,
    commit_request,
)
from kbroker.compat.kit import request_for
from kbroker.compat.kit.group_requests import commit, join, leave
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest
from kbroker.wire.messages.streams_group_describe import StreamsGroupDescribeRequest
from kbroker.wire.messages.streams_group_heartbeat import (
    KeyValue,
    StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatRequestEndpoint,
    TaskOffset,
    TopicInfo,
)
from kbroker.wire.messages.txn_offset_commit import TxnOffsetCommitRequest

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer

APIS = (StreamsGroupHeartbeatRequest, StreamsGroupDescribeRequest)


@scenario(*APIS)
def states(peer: Peer) -> None:
    stage = Stage(peer)
    parts = [{"source_topics": [each.name]} for each in (stage.topic, make_topic(peer, "u", 1))]
    for version in peer.shared(StreamsGroupHeartbeatRequest):
        group = Application(stage, f"v{version}", *parts, version=version)
        group.look("absent")
        one = group.join("one", rack_id="r", client_tags=[KeyValue(key="k", value="v")])
        group.look("alone")
        two = group.join("two")
        one.beat("is told to revoke")
        one.send("does not confirm")
        two.beat("waits")
        group.look("revoking")
        group.settle("two", one, two)
        two.beat("joins again", **group.joining())
        two.beat("moves", rack_id="s")
        two.leave(shutdown_application=True)
        group.look("assigning")
        one.beat("asks for a shutdown too", shutdown_application=True)
        peer.probe(f"v{version} with members", DeleteGroupsRequest(groups_names=[group.id]), 2)
        one.leave()
        group.look("emptied")
        group.join("next").leave()
        peer.probe(f"v{version} delete", DeleteGroupsRequest(groups_names=[group.id]), 2)
        group.look("deleted")


@scenario(*APIS)
def errors(peer: Peer) -> None:
    group = Application(Stage(peer), "g")
    wrong: list[dict[str, Any]] = [
        *({name: " "} for name in ("group_id", "member_id", "instance_id", "rack_id")),
        {"rebalance_timeout_ms": -1},
        *({name: None} for name in (*ROLES, "topology")),
        *({role: [task_ids("0", 0)]} for role in ROLES),
        *({"member_epoch": epoch, "topology": None} for epoch in (-3, -2, -1, 1)),
        {"member_epoch": 1},
        {"member_epoch": 1, "standby_tasks": None},
    ]
    for fields in wrong:
        Thread(group, "first").send(f"{fields}", **group.joining() | fields)
    one = group.join("one")
    everything, two = one.owned, group.join("two")
    group.settle("settled", one, two)
    for fields in wrong:
        Thread(group, "later").send(f"{fields}", **group.joining() | fields)
    for epoch in (1, 2, 4):
        for name, owned in (("untold", {}), ("all", everything), ("own", one.owned)):
            one.send(f"epoch {epoch}, {name}", member_epoch=epoch, **owned)
    for role in ROLES:
        for task in (("0", -1), ("0", 5), ("x", 0)):
            one.send(f"{role} {task}", **one.owned | {role: [task_ids(*task)]})
    group.look("unchanged")
    two.leave()
    one.send("loses a response")
    one.beat("has missed its tasks")


@scenario(*APIS)
def other_types(peer: Peer) -> None:
    stage = Stage(peer)
    group = Application(stage, "g")
    peer.probe("offsets", commit(group.id, [(stage.topic.name, stage.topic.id, {0: 3})]), 8)
    one = group.join("one")
    group.consumers.join("consumer")
    group.consumers.look("as another type")
    peer.probe("classic join", join(group.id), 3)
    peer.probe("classic leave", leave(group.id, 5, ("one", None)), 5)
    one.leave()
    group.consumers.join("consumer of the empty group")
    peer.probe("classic join of the empty group", join(group.id), 3)
    await_group(peer, group.id)
    group.join("late")
    group.look("classic")
    peer.probe("offsets are kept", fetch(8, group.id, None), 8)


@scenario(*APIS)
def static_members(peer: Peer) -> None:
    group = Application(Stage(peer), "g")
    one, other = group.join("one", instance_id="i"), group.join("other")
    group.settle("settled", one, other)
    group.join("early", instance_id="i")
    one.leave(-2)
    one.send("after leaving")
    group.settle("away", other)
    two = group.join("two", instance_id="i")
    one.send("is fenced")
    one.leave()
    group.settle("replaced", two, other)
    two.leave(-2)
    group.join("same process", instance_id="i", process_id="two", rebalance_timeout_ms=7).leave()
    group.look("removed")


@scenario(*APIS)
def standbys(peer: Peer) -> None:
    stage = Stage(peer)
    log = TopicInfo(name=make_topic(peer, "log", 5).name)
    part = {"source_topics": [stage.topic.name], "state_changelog_topics": [log]}
    for process in ("one", "another"):
        group = Application(stage, process, part)
        group.configure("streams.num.standby.replicas", "2")
        first, second = (StreamsGroupHeartbeatRequestEndpoint(host="h", port=n) for n in (1, 2))
        one = group.join("one", user_endpoint=first)
        two = group.join("two", user_endpoint=second, process_id=process)
        group.settle("settled", two, one)
        for count in ("0", "1"):
            group.configure("streams.num.standby.replicas", count)
            group.settle(f"{count} standbys", one, two)
        one.leave()
        group.settle("promoted", two)


@scenario(*APIS)
def task_offsets(peer: Peer) -> None:
    group = Application(Stage(peer), "g")
    one = group.join("one")
    offsets = [TaskOffset(subtopology_id=name, partition=1, offset=7) for name in "x0"]
    for field in ("task_offsets", "task_end_offsets"):
        one.send(field, **{field: offsets})
        one.send(f"{field} twice", **{field: offsets * 2})
        group.look(field)


@scenario(*APIS)
def settings(peer: Peer) -> None:
    stage = Stage(peer)
    for key in ("heartbeat.interval.ms", "assignment.interval.ms", "initial.rebalance.delay.ms"):
        group = Application(stage, key)
        group.configure(f"streams.{key}", "15000")
        group.settle("settled", group.join("one"), group.join("two"))
    for version in peer.shared(StreamsGroupHeartbeatRequest, 1):
        group = Application(stage, "tags", version=version)
        one = group.join("one", client_tags=[KeyValue(key="b")])
        group.configure("streams.rack.aware.assignment.tags", "c, b,a")
        group.configure("streams.task.offset.interval.ms", "20000")
        group.configure("streams.acceptable.recovery.lag", "5")
        one.beat("lacks tags")


@scenario(*APIS, TxnOffsetCommitRequest)
def offsets(peer: Peer) -> None:
    await_transactions(peer)
    stage, producer = Stage(peer), Producer.new(peer, "producer")
    group, topic = Application(stage, "g"), stage.topic
    one, two = group.join("one"), group.join("two")
    group.settle("settled", one, two)
    for member, epoch in (*(("one", n) for n in range(1, 5)), ("two", 2), ("x", 3), ("", -1)):
        for index in (0, 4):
            step, positions = f"{member!r} at {epoch} for {index}", {index: 1}
            topics = [(topic.name, topic.id, positions)]
            for version in (8, 10):
                request = commit(group.id, topics, member_id=member, generation=epoch)
                peer.probe(step, request, version)
            pending = commit_request(
                producer, group.id, topic, positions, generation=epoch, member=member
            )
            for version in peer.shared(TxnOffsetCommitRequest, 5):
                peer.probe(step, pending, version)
            asked = fetch(9, group.id, [(topic, [index])])
            asked.groups[0].member_id, asked.groups[0].member_epoch = member or None, epoch
            peer.probe(step, asked, 9)
    producer.end("commits", 5)
    for leaving in (one, two):
        leaving.leave()
        with peer.labelled("empty" if leaving is two else ""):
            peer.probe("delete", request_for.delete_offsets(group.id, {topic.name: [0]}), 0)
            peer.probe("what is left", fetch(8, group.id, None), 8)
