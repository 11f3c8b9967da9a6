"""The requests that create or remove a group on the side, and members that leave together."""

from typing import TYPE_CHECKING

from kbroker.compat.differential.classic_members import Member, await_coordinator
from kbroker.compat.differential.config_requests import Applied
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.group_offsets import fetch
from kbroker.compat.differential.scenarios.group_states import NEEDED, preparing
from kbroker.compat.differential.scenarios.groups import describe
from kbroker.compat.differential.topic_requests import delete, make_topic
from kbroker.compat.differential.transactional_producer import (
    Producer,
    await_transactions,
    commit_request,
)
from kbroker.compat.kit import request_for
from kbroker.compat.kit.group_requests import assignment, commit, join, leave, subscription
from kbroker.compat.marks import Needs, Newer
from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest
from kbroker.wire.messages.join_group import JoinGroupResponse
from kbroker.wire.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from kbroker.wire.messages.offset_delete import OffsetDeleteRequest
from kbroker.wire.messages.offset_fetch import OffsetFetchResponse
from kbroker.wire.messages.txn_offset_commit import TxnOffsetCommitRequest

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer
    from kbroker.compat.differential.topic_requests import Topic

ASSIGNORS = ("range", "roundrobin", "sticky", "cooperative-sticky", "stream")


def _used(peer: Peer, label: str, *topics: Topic) -> Member:
    """Form a group whose only member commits for partition 0 of each topic."""
    one = Member(peer, peer.coordinated(label), label)
    await_coordinator(peer, one.group)
    one.join()
    one.sync({one.id: assignment()})
    offsets = [(topic.name, topic.id, {0: 1}) for topic in topics]
    peer.quietly(commit(one.group, offsets, by=one), 8, OffsetCommitResponse)
    return one


@scenario(*NEEDED, OffsetDeleteRequest)
def offsets_deleted(peer: Peer) -> None:
    """Delete some, all and none of a group's offsets, with and without members."""
    topic, other = make_topic(peer, "one"), make_topic(peer, "other")
    for label, committed, stays in (
        ("last", [topic], False),
        ("not-last", [topic, other], False),
        ("never-committed", [], False),
        ("with-a-member", [topic], True),
    ):
        one = _used(peer, label, *committed)
        if not stays:
            one.leave()
        for step, partitions in (("a missing partition", [9]), ("deleted", [0])):
            forgetting = request_for.delete_offsets(one.group, {topic.name: partitions})
            peer.probe(f"{label}: {step}", forgetting, 0)
            describe(peer, f"{label}: {step}", one.group)


@scenario(*NEEDED, DeleteTopicsRequest, alone=True, in_turn=True, marks=[Needs.DELETION])
def topic_deleted(peer: Peer) -> None:
    """Delete a topic for which some groups have offsets."""
    topic, other = make_topic(peer, "one"), make_topic(peer, "other")
    applied = Applied(peer)
    gone = [_used(peer, "last", topic), _used(peer, "both", topic, other), _used(peer, "none")]
    for member in gone:
        member.leave()
    groups = [member.group for member in (*gone, _used(peer, "with-a-member", topic))]
    delete(peer, topic)
    applied.wait()
    for group in groups:
        request = fetch(7, group, [(topic, [0])])
        peer.until(
            request,
            7,
            OffsetFetchResponse,
            lambda found: found.topics[0].partitions[0].committed_offset < 0,
        )
        describe(peer, group, group)


@scenario(*NEEDED, TxnOffsetCommitRequest, AddOffsetsToTxnRequest)
def refused_commits(peer: Peer) -> None:
    """Send commits that store nothing to groups that do not exist."""
    await_transactions(peer)
    topic, producer = make_topic(peer, "one"), Producer.new(peer, "producer")
    for version in peer.shared(TxnOffsetCommitRequest, 3, 4):
        unverified, stray = (peer.coordinated(f"{n}-{version}") for n in ("unverified", "stray"))
        await_coordinator(peer, unverified, stray)
        outsider = Producer.new(peer, f"outsider-{version}")
        request = commit_request(outsider, unverified, topic, {0: 1})
        peer.probe(f"v{version} not added", request, version)
        peer.mark(Newer.VERIFICATION)
        producer.add_group(stray)
        request = commit_request(producer, stray, topic, {0: 1}, generation=1, member="nobody")
        peer.probe(f"v{version} a member of no group", request, version)
        describe(peer, f"v{version}", unverified, stray)
    producer.end("aborted", 3, committed=False)
    # Releases without version 1 show such a group only after an unrelated write.
    for version in peer.shared(OffsetCommitRequest, 1, 1):
        group = peer.coordinated("too-long")
        await_coordinator(peer, group)
        too_long = commit(group, [(topic.name, topic.id, {0: 1})], metadata="x" * 4097)
        peer.probe("too long metadata", too_long, version)
        describe(peer, "too long metadata", group)


@scenario(*NEEDED)
def leaving_together(peer: Peer) -> None:
    """Remove both members of a rebalancing group, and a pending member of a stable one."""
    for label, order in (("waiting-first", -1), ("waiting-last", 1)):
        group = peer.coordinated(label)
        await_coordinator(peer, group)
        one, two = Member(peer, group, f"{label} one"), Member(peer, group, f"{label} two")
        preparing(peer, one, two)
        both = [(one.id, None), (two.id, None)][::order]
        peer.probe(f"{label}: both leave", leave(group, 4, *both), 4)
        Member(peer, group, f"{label} next").join()
    one = _used(peer, "pending")
    pending = peer.ask("an id", join(one.group), 7, JoinGroupResponse).member_id
    peer.probe("the pending member leaves", leave(one.group, 4, (pending, None)), 4)
    one.beat("beats after that")


@scenario(*NEEDED)
def tied_votes(peer: Peer) -> None:
    """Let two members prefer different assignors that both support."""
    topics = subscription()
    for number, first in enumerate(ASSIGNORS):
        for second in ASSIGNORS[:number]:
            label = f"{first}-{second}"
            group = peer.coordinated(label)
            await_coordinator(peer, group)
            one, two = (
                Member(peer, group, f"{label} {names[0]}", protocols=dict.fromkeys(names, topics))
                for names in ((first, second), (second, first))
            )
            one.join()
            joining = two.start_join()
            one.await_rebalance()
            one.join("joins with the other")
            two.joined(joining)
