"""Groups that change between the classic protocol and that of KIP-848."""

from typing import TYPE_CHECKING

from kbroker.compat.differential.classic_members import Member
from kbroker.compat.differential.consumer_members import Consumer, Stage, unless_turned_off
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.consumer_groups import APIS
from kbroker.compat.differential.scenarios.group_offsets import fetch
from kbroker.compat.kit.group_requests import commit, heartbeat, join, subscription, sync
from kbroker.compat.marks import Sees
from kbroker.wire.codec import encode
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.join_group import JoinGroupResponse
from kbroker.wire.records.consumer_protocol_assignment import (
    ConsumerProtocolAssignment,
    TopicPartition,
)

if TYPE_CHECKING:
    from kbroker.compat.differential.consumer_members import Group
    from kbroker.compat.differential.peer import Peer

MARKS = [Sees.CONSUMER_GROUPS]


class Classic(Member):
    """An eager classic consumer. As a leader it takes all partitions."""

    def __init__(self, group: Group, label: str, instance: str | None = None) -> None:
        self.topic = group.stage.topic
        protocols = {"range": subscription(self.topic.name)}
        super().__init__(
            group.peer, group.id, f"{group.label}: {label}", instance=instance, protocols=protocols
        )

    def enter(self, step: str = "enters", assignment: bytes | None = None) -> Classic:
        self.answer = self.start_join(step).answer(JoinGroupResponse)
        self.id, self.generation = self.answer.member_id, self.answer.generation_id
        self.sync({self.id: assignment or self.everything()} if self.leads else None, step)
        return self

    def everything(self, user_data: bytes | None = None) -> bytes:
        topics = [
            TopicPartition(topic=self.topic.name, partitions=list(range(self.topic.partitions)))
        ]
        return b"\0\0" + encode(
            ConsumerProtocolAssignment(assigned_partitions=topics, user_data=user_data), 0
        )


def mixed_stage(peer: Peer) -> Stage:
    """Create the stage for a group with one member of each protocol.

    The preview of KIP-848 assigns an odd partition by the hash of the classic member's random id,
    so it gets an even number.
    """
    is_preview = not peer.shared(ConsumerGroupHeartbeatRequest, first=1)
    return Stage(peer, 4 if is_preview else 5)


@scenario(*APIS)
@unless_turned_off
def online(peer: Peer) -> None:
    stage = mixed_stage(peer)
    group, topic = stage.group("g"), stage.topic
    old = Classic(group, "old").enter()
    group.look("classic")
    for epoch in (-1, 1):
        Consumer(group, "x").send(f"at {epoch}", member_epoch=epoch)
    new = group.join("new")
    group.look("upgraded")
    old.beat("is told to rejoin")
    old.sync(step="syncs too late")
    old.enter("rejoins").beat()
    group.settle("mixed", new)
    for name, member, epoch in (("stale", old.id, 1), ("ahead", old.id, 9), ("new", "new", 2)):
        peer.probe(name, heartbeat(group.id, member, epoch), 4)
        peer.probe(name, sync(group.id, member, epoch), 5)
        offsets = [(topic.name, topic.id, {0: 1})]
        peer.probe(name, commit(group.id, offsets, member_id=member, generation=epoch), 8)
    peer.probe("other protocol", sync(group.id, old.id, old.generation, protocol="x"), 5)
    peer.probe("other protocol", join(group.id, protocols={"x": subscription()}), 9)
    peer.probe("other type", join(group.id, protocol_type="connect"), 9)
    peer.probe("unknown instance", join(group.id, "x", instance="i"), 9)
    peer.probe("malformed subscription", join(group.id, "x", protocols={"range": b"?"}), 9)
    new.leave()
    group.look("downgraded")
    old.beat("is told to rejoin again")
    old.enter("leads")
    peer.probe("offsets", fetch(9, group.id, None), 9)


@scenario(*APIS)
@unless_turned_off
def classic_newcomer(peer: Peer) -> None:
    group = mixed_stage(peer).group("g")
    new = group.join("new")
    old = Classic(group, "old").enter()
    old.beat("waits for partitions")
    group.settle("released", new)
    old.beat("is told to rejoin")
    old.enter("rejoins").leave()
    group.settle("left", new)


@scenario(*APIS)
@unless_turned_off
def static_replacement(peer: Peer) -> None:
    group = Stage(peer).group("g")
    Classic(group, "old", "i").enter()
    new = group.join("new", instance_id="i")
    group.look("upgraded")
    new.leave(-2)
    Classic(group, "back", "i").enter().beat()
    group.look("downgraded")


@scenario(*APIS)
@unless_turned_off
def offline(peer: Peer) -> None:
    stage = Stage(peer)
    group, topic = stage.group("g"), stage.topic
    peer.probe("commit", commit(group.id, [(topic.name, topic.id, {0: 1})]), 9)
    group.join("first").leave()
    old = Classic(group, "old").enter()
    group.look("classic")
    old.leave()
    group.join("second")
    group.look("consumer")
    peer.probe("offsets", fetch(9, group.id, None), 9)


@scenario(*APIS)
@unless_turned_off
def refused(peer: Peer) -> None:
    stage = Stage(peer)
    malformed, custom, connect = map(stage.group, ("malformed", "custom", "connect"))
    Classic(malformed, "old").enter(assignment=b"?")
    old = Classic(custom, "old")
    old.enter(assignment=old.everything(b"user data"))
    peer.probe("connect", join(connect.id, protocol_type="connect"), 3)
    for group in (malformed, custom, connect):
        group.join("new")
