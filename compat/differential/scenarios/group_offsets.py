"""OffsetCommit, OffsetFetch, OffsetDelete, DeleteGroups and ListGroups."""

from typing import TYPE_CHECKING

from kbroker.compat.differential.classic_members import Member, await_coordinator, probe_commit
from kbroker.compat.differential.normal import without_prefix
from kbroker.compat.differential.peer import SILENCE_S
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.groups import describe
from kbroker.compat.differential.topic_requests import NO_SUCH_ID, Topic, make_topic
from kbroker.compat.kit import request_for
from kbroker.compat.kit.group_requests import assignment, commit, fetch_offsets, subscription
from kbroker.compat.marks import Needs
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest
from kbroker.wire.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from kbroker.wire.messages.offset_commit import OffsetCommitRequest
from kbroker.wire.messages.offset_delete import (
    OffsetDeleteRequest,
)
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
)

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.compat.differential.peer import Peer


def fetch(
    version: int, group: str, asked: Sequence[tuple[Topic, list[int]]] | None
) -> OffsetFetchRequest:
    """Build an OffsetFetch for these partitions, or for all."""
    topics = None if asked is None else [(topic.name, topic.id, some) for topic, some in asked]
    return fetch_offsets(version, group, topics)


@scenario(OffsetCommitRequest, OffsetFetchRequest)
def committed(peer: Peer) -> None:
    """Commit and fetch offsets with and without members, at every version."""
    topic = make_topic(peer, "committed", 3)
    missing = Topic(peer.name("missing"), NO_SUCH_ID, 1)
    group = peer.coordinated("committed")
    await_coordinator(peer, group)
    one = Member(peer, group, "one")
    one.join()
    one.sync({one.id: assignment()})
    here = [(topic.name, topic.id, {0: 5})]
    for version in peer.shared(OffsetCommitRequest):
        v = f"v{version} "
        for step, request in (
            ("right", commit(group, here, metadata="note", leader_epoch=4, by=one)),
            ("null metadata", commit(group, here, metadata=None, by=one)),
            ("long metadata", commit(group, here, metadata="x" * 4096, by=one)),
            ("too long metadata", commit(group, here, metadata="x" * 4097, by=one)),
            ("wrong generation", commit(group, here, member_id=one.id, generation=9)),
            ("no generation", commit(group, here, member_id=one.id)),
            ("no member", commit(group, here)),
            ("wrong member", commit(group, here, member_id="nobody", generation=1)),
            ("no topics", commit(group, [], by=one)),
            ("a generation, no group", commit(peer.coordinated("none"), here, generation=1)),
            (
                "mixed",
                commit(
                    group,
                    [
                        (topic.name, topic.id, {0: 6, 77: 1, 2: 2**62, -1: 1}),
                        (missing.name, missing.id, {0: 1}),
                    ],
                    by=one,
                ),
            ),
            ("negative offset", commit(group, [(topic.name, topic.id, {1: -1})], by=one)),
            ("very negative offset", commit(group, [(topic.name, topic.id, {1: -9})], by=one)),
            ("missing topic", commit(group, [(missing.name, missing.id, {0: 1})], by=one)),
        ):
            probe_commit(peer, v + step, request, version)
        if version <= 4:
            kept = commit(group, here, retention_ms=10**9, by=one)
            peer.probe(v + "retention", kept, version)
    for version in peer.shared(OffsetFetchRequest):
        v = f"fetch v{version} "
        asked = [(topic, [0, 1, 2, 77, -1]), (missing, [0])]
        peer.probe(v + "some", fetch(version, group, asked), version)
        peer.probe(v + "none", fetch(version, group, []), version)
        peer.probe(v + "twice", fetch(version, group, [(topic, [0, 0]), (topic, [0])]), version)
        peer.probe(v + "missing group", fetch(version, peer.coordinated("none"), asked), version)
        if version >= 2:
            peer.probe(v + "all", fetch(version, group, None), version)
            peer.probe(v + "all of none", fetch(version, peer.coordinated("none"), None), version)
        if version >= 7:
            stable = fetch(version, group, asked)
            stable.require_stable = True
            peer.probe(v + "stable", stable, version)
        if version >= 8:
            several = OffsetFetchRequest(
                groups=[
                    OffsetFetchRequestGroup(g, topics=None)
                    for g in (group, peer.coordinated("none"), group)
                ]
            )
            peer.probe(v + "several groups", several, version)
            peer.probe(v + "no groups", OffsetFetchRequest(), version, timeout_s=SILENCE_S)
        if version >= 9:
            member = fetch(version, group, asked)
            member.groups[0].member_id = one.id
            member.groups[0].member_epoch = one.generation
            peer.probe(v + "as a member", member, version)
            member.groups[0].member_id = "nobody"
            member.groups[0].member_epoch = 7
            peer.probe(v + "as nobody", member, version)


@scenario(OffsetDeleteRequest, DeleteGroupsRequest, OffsetCommitRequest, OffsetFetchRequest)
def removed(peer: Peer) -> None:
    topic = make_topic(peer, "removed", 2)
    version = 9
    for delete_version in peer.shared(DeleteGroupsRequest):
        v = f"v{delete_version} "
        group, alone = (peer.coordinated(f"{one}-{delete_version}") for one in ("with", "alone"))
        await_coordinator(peer, group, alone)
        offsets = [(topic.name, topic.id, {0: 1, 1: 2})]
        probe_commit(peer, v + "committed alone", commit(alone, offsets), version)
        one = Member(peer, group, f"one-{delete_version}", protocols={"range": subscription()})
        one.join()
        one.sync({one.id: assignment()})
        probe_commit(peer, v + "committed by a member", commit(group, offsets, by=one), version)
        for step, name, wanted in (
            ("one", alone, {topic.name: [0]}),
            ("again", alone, {topic.name: [0, 77, -1]}),
            ("missing topic", alone, {peer.name("missing"): [0]}),
            ("none", alone, {}),
            ("with members", group, {topic.name: [0]}),
            ("missing group", peer.coordinated("none"), {topic.name: [0]}),
        ):
            forgetting = request_for.delete_offsets(name, wanted)
            peer.probe(f"{v}offsets: {step}", forgetting, peer.last(OffsetDeleteRequest))
        peer.probe(v + "left alone", fetch(version, alone, None), version)
        peer.probe(v + "left with members", fetch(version, group, None), version)
        for step, names in (
            ("with members", [group]),
            ("missing", [peer.coordinated("none")]),
            ("one, again, and a missing one", [alone, alone, peer.coordinated("none")]),
            ("gone", [alone]),
            ("none", []),
        ):
            request = DeleteGroupsRequest(groups_names=names)
            peer.probe(f"{v}groups: {step}", request, delete_version)
        peer.probe(v + "after that", fetch(version, alone, None), version)
        one.leave()
        describe(peer, v + "left", group)
        peer.probe(v + "groups: left", DeleteGroupsRequest(groups_names=[group]), delete_version)
        describe(peer, v + "deleted", group)


@scenario(ListGroupsRequest, OffsetCommitRequest)
def listed(peer: Peer) -> None:
    """List groups, and compare only the scenario's own."""
    topic = make_topic(peer, "listed")
    empty, stable = peer.coordinated("empty"), peer.coordinated("stable")
    await_coordinator(peer, empty, stable)
    peer.probe("committed", commit(empty, [(topic.name, topic.id, {0: 1})]), 9)
    one = Member(peer, stable, "one")
    one.join()
    one.sync({one.id: assignment()})
    for version in peer.shared(ListGroupsRequest):
        filters: list[tuple[list[str], list[str]]] = [([], [])]
        if version >= 4:
            filters += [([state], []) for state in ("Stable", "eMPTY", " Empty", "nope", "Dead")]
            filters += [(["Stable", "Empty"], [])]
        if version >= 5:
            filters += [([], [kind]) for kind in ("classic", "CLASSIC", "consumer", "nope", "")]
            filters += [(["Empty"], ["classic"]), (["nope"], ["classic"])]
        for states, types in filters:
            request = ListGroupsRequest(states_filter=states, types_filter=types)
            answer = peer.quietly(request, version, ListGroupsResponse)
            own = [
                [name, g.protocol_type, g.group_state, g.group_type]
                for g in answer.groups
                if (name := without_prefix(g.group_id, peer.prefix)) != g.group_id
            ]
            peer.note(f"v{version} {states} {types}", [answer.error_code, sorted(own)])


@scenario(
    OffsetCommitRequest,
    OffsetFetchRequest,
    DeleteGroupsRequest,
    in_turn=True,
    marks=[Needs.DISPOSABLE, Needs.ONE_BROKER],
)
def unnamed(peer: Peer) -> None:
    """Use the group with the empty id. A broker has only one, so the sides take turns."""
    topic = make_topic(peer, "unnamed")
    await_coordinator(peer, "")
    version = peer.last(DeleteGroupsRequest)
    deletion = DeleteGroupsRequest(groups_names=[""])
    for at in (*peer.shared(OffsetCommitRequest, first=1), 0):
        if at:
            here = [(topic.name, topic.id, {0: at})]
            peer.probe(f"v{at} committed", commit("", here), at)
            peer.probe(f"v{at} committed as a member", commit("", here, generation=1), at)
        for fetch_at in peer.shared(OffsetFetchRequest):
            request = fetch(fetch_at, "", [(topic, [0])])
            peer.probe(f"after v{at}, fetched by v{fetch_at}", request, fetch_at)
        forgetting = request_for.delete_offsets("", {topic.name: [0]})
        peer.probe(f"after v{at} offsets", forgetting, peer.last(OffsetDeleteRequest))
        describe(peer, f"after v{at}", "")
        peer.probe(f"after v{at} deleted", deletion, version)
        peer.probe(f"after v{at} deleted again", deletion, version)
