"""Consumer groups of KIP-848: every state, every error, offsets by member epoch."""

from typing import TYPE_CHECKING, Any

from kbroker.compat.differential.classic_members import probe_commit
from kbroker.compat.differential.consumer_members import Consumer, Stage, unless_turned_off
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.group_offsets import fetch
from kbroker.compat.differential.topic_requests import delete, make_topic
from kbroker.compat.differential.transactional_producer import (
    Producer,
    await_transactions,
    commit_request,
)
from kbroker.compat.kit import request_for
from kbroker.compat.kit.group_requests import commit, leave
from kbroker.compat.marks import Needs, Sees
from kbroker.wire.messages.consumer_group_describe import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
)
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsResponse,
    CreatePartitionsTopic,
)
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest
from kbroker.wire.messages.end_txn import EndTxnRequest
from kbroker.wire.messages.offset_commit import OffsetCommitRequest
from kbroker.wire.messages.offset_fetch import OffsetFetchRequest
from kbroker.wire.messages.txn_offset_commit import TxnOffsetCommitRequest

if TYPE_CHECKING:
    from kbroker.compat.differential.consumer_members import Group
    from kbroker.compat.differential.peer import Peer

MARKS = [Sees.CONSUMER_GROUPS]
APIS = (ConsumerGroupHeartbeatRequest, ConsumerGroupDescribeRequest)


@scenario(*APIS)
@unless_turned_off
def states(peer: Peer) -> None:
    stage = Stage(peer)
    for version in peer.shared(ConsumerGroupHeartbeatRequest):
        for assignor in ("uniform", "range"):
            group = stage.group(f"v{version}-{assignor}", version)
            group.look("absent")
            one = group.join("one", server_assignor=assignor, rack_id="r")
            group.look("alone")
            two = group.join("two")
            one.beat("is told to revoke")
            one.send("does not confirm")
            two.beat("waits")
            group.look("revoking")
            three = group.join("three")
            group.settle("three", one, two, three)
            two.leave()
            group.look("assigning")
            group.settle("two", one, three)
            three.beat("joins again", **group.joining())
            peer.probe(
                f"delete with members #{group.label}",
                DeleteGroupsRequest(groups_names=[group.id]),
                2,
            )
            one.leave()
            three.leave()
            group.look("emptied")
            peer.probe(f"delete #{group.label}", DeleteGroupsRequest(groups_names=[group.id]), 2)
            group.look("deleted")


@scenario(*APIS)
@unless_turned_off
def errors(peer: Peer) -> None:
    stage = Stage(peer)
    wrong: list[dict[str, Any]] = [
        *({name: text} for name in ("group_id", "instance_id", "rack_id") for text in ("", " ")),
        {"rebalance_timeout_ms": -1},
        {"topic_partitions": None},
        {"subscribed_topic_names": None},
        {"server_assignor": "sticky"},
        {"server_assignor": ""},
        *({"member_epoch": epoch} for epoch in (-3, -2, -1, 1)),
        *({"member_epoch": epoch, "instance_id": "i"} for epoch in (-2, -1, 1)),
        *({"member_epoch": epoch, "member_id": ""} for epoch in (-1, 1)),
    ]
    for version in peer.shared(ConsumerGroupHeartbeatRequest):
        group = stage.group(f"v{version}", version)
        for fields in wrong:
            Consumer(group, "first").send(f"{fields}", **group.joining() | fields)
        one = group.join("one")
        everything, two = one.owned, group.join("two")
        group.settle("settled", one, two)
        for fields in wrong:
            Consumer(group, "later").send(f"{fields}", **group.joining() | fields)
        for epoch in (1, 2, 4, 2**31 - 1):
            for name, owned in (("untold", None), ("all", everything), ("own", one.owned)):
                one.send(f"epoch {epoch}, {name}", member_epoch=epoch, topic_partitions=owned)
        group.look("unchanged")
        # The preview fails internally, which changes every field of a group beside the empty id.
        names = [group.id, ""] if stage.has_group_configs else [""]
        peer.probe("no name", ConsumerGroupDescribeRequest(group_ids=names), version)
        group.join("")


@scenario(*APIS)
@unless_turned_off
def static_members(peer: Peer) -> None:
    group = Stage(peer).group("g")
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
    two.beat("returns", **group.joining())
    identities = [("x", "i"), ("", "j"), ("x", None), ("", "i"), ("two", None)]
    peer.probe("removed by an admin", leave(group.id, 5, *identities), 5)
    group.settle("removed", other)


@scenario(*APIS, marks=[Needs.DELETION])
@unless_turned_off
def topics_that_change(peer: Peer) -> None:
    stage = Stage(peer)
    group, name = stage.group("g"), peer.name("later")
    one = group.join("one", subscribed_topic_names=[name, name])
    topic = make_topic(peer, "later", 1)
    stage.applied.wait()
    group.settle("created", one)
    more = CreatePartitionsTopic(name=name, count=3, assignments=None)
    peer.quietly(
        CreatePartitionsRequest(topics=[more], timeout_ms=30_000), 3, CreatePartitionsResponse
    )
    stage.applied.wait()
    group.settle("grown", one)
    two = group.join("two")
    group.settle("different subscriptions", one, two)
    delete(peer, topic)
    stage.applied.wait()
    group.look("not noticed")
    group.settle("deleted", one, two)


@scenario(*APIS)
@unless_turned_off
def settings(peer: Peer) -> None:
    stage = Stage(peer)
    group = stage.group("slow")
    if stage.has_group_configs:
        group.configure("consumer.heartbeat.interval.ms", "7000")
        group.configure("consumer.assignment.interval.ms", "15000")
    one, two = group.join("one"), group.join("two")
    one.beat("unsubscribes", subscribed_topic_names=[])
    group.settle("within the interval", one, two)
    stage.group("voting").join("one").beat("prefers another assignor", server_assignor="range")


@scenario(*APIS)
@unless_turned_off
def rebalance_timeout(peer: Peer) -> None:
    group = Stage(peer).group("g")
    one, two = group.join("one", rebalance_timeout_ms=100), group.join("two")
    one.send("is told to revoke")
    _await_epoch(group, two.epoch + 1)
    one.send("is too late")
    group.settle("removed", two)


@scenario(*APIS)
@unless_turned_off
def regexes(peer: Peer) -> None:
    group = Stage(peer).group("g")
    if group.version == 0:
        return  # it has no regular expressions
    for regex in (
        "(",
        "[a",
        "*",
        "a**",
        "a{2,1}",
        "a{1001}",
        r"\1",
        "(?=a)",
        "[b-a]",
        "\\",
        ")",
        r"\p{X}",
        "(?P<>a)",
    ):
        group.join(f"bad {regex}", subscribed_topic_regex=regex)
    group.look("not created")
    fields = {"subscribed_topic_names": None, "subscribed_topic_regex": peer.name(".")}
    one = group.join("one", **fields)
    _await_epoch(group, 2)
    group.settle("resolved", one)
    two = group.join("two", **fields)
    group.settle("shared", one, two)
    one.beat("unsubscribes", subscribed_topic_regex="")
    group.settle("unsubscribed", one, two)


@scenario(*APIS, TxnOffsetCommitRequest)
@unless_turned_off
def offsets(peer: Peer) -> None:
    await_transactions(peer)
    stage, producer = Stage(peer), Producer.new(peer, "producer")
    group, topic = stage.group("g"), stage.topic
    one, two = group.join("one"), group.join("two")
    group.settle("settled", one, two)
    if not peer.shared(TxnOffsetCommitRequest, 5):
        producer.add_group(group.id)
    senders = [("one", epoch) for epoch in range(-1, 5)] + [("two", 2), ("x", 3), ("", -1)]
    for member, epoch in senders:
        step = f"{member!r} at {epoch}"
        for positions in ({0: 1}, {4: 1}, {0: 1, 4: 1}):
            request = commit(
                group.id, [(topic.name, topic.id, positions)], member_id=member, generation=epoch
            )
            for version in peer.shared(OffsetCommitRequest, 8, 10):
                probe_commit(peer, f"{step} {positions}", request, version)
            pending = commit_request(
                producer, group.id, topic, positions, generation=epoch, member=member
            )
            # The newer versions add the group to the transaction, which the older ones need.
            for version in reversed(peer.shared(TxnOffsetCommitRequest, 3)):
                peer.probe(f"{step} {positions}", pending, version)
        for version in peer.shared(OffsetFetchRequest, 9, 10):
            asked = fetch(version, group.id, [(topic, [0])])
            asked.groups[0].member_id, asked.groups[0].member_epoch = member or None, epoch
            peer.probe(step, asked, version)
    producer.end("commits", peer.last(EndTxnRequest, below=6))
    for leaving in (one, two):
        leaving.leave()
        with peer.labelled("empty" if leaving is two else ""):
            peer.probe("delete", request_for.delete_offsets(group.id, {topic.name: [0]}), 0)
            peer.probe("by an admin", commit(group.id, [(topic.name, topic.id, {1: 5})]), 8)
            peer.probe("what is left", fetch(8, group.id, None), 8)


def _await_epoch(group: Group, epoch: int) -> None:
    group.peer.until(
        ConsumerGroupDescribeRequest(group_ids=[group.id]),
        0,
        ConsumerGroupDescribeResponse,
        lambda response: response.groups[0].group_epoch >= epoch,
    )
