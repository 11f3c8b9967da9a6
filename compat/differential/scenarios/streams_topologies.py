"""The topologies of streams groups: internal topics, copartitioning, updates and errors."""

from typing import TYPE_CHECKING, Any

from kbroker.compat.differential.consumer_members import Stage
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.streams_groups import APIS
from kbroker.compat.differential.streams_members import Application
from kbroker.compat.differential.topic_requests import delete, make_topic
from kbroker.compat.marks import Needs, Sees
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from kbroker.wire.messages.streams_group_heartbeat import (
    CopartitionGroup,
    KeyValue,
    StreamsGroupHeartbeatResponse,
    TopicInfo,
)

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.compat.differential.peer import Peer

COMPACTED = [KeyValue(key="cleanup.policy", value="compact")]


def part(
    peer: Peer,
    sources: str = "",
    *,
    writes: str = "",
    reads: dict[str, int] | None = None,
    logs: str = "",
    joins: tuple[Sequence[int], Sequence[int]] = ((), ()),
    **changelog: Any,
) -> dict[str, Any]:
    """Return the fields of a subtopology. Each letter names a topic; `reads` has fixed sizes."""
    return {
        "source_topics": [peer.name(each) for each in sources],
        "repartition_sink_topics": [peer.name(each) for each in writes],
        "repartition_source_topics": [
            TopicInfo(name=peer.name(each), partitions=size) for each, size in (reads or {}).items()
        ],
        "state_changelog_topics": [TopicInfo(name=peer.name(each), **changelog) for each in logs],
        "copartition_groups": [
            CopartitionGroup(source_topics=[*joins[0]], repartition_source_topics=[*joins[1]])
        ],
    }


@scenario(*APIS)
def internal_topics(peer: Peer) -> None:
    stage = Stage(peer)
    make_topic(peer, "u", 2)
    topologies = {
        "abc": [
            part(peer, reads={"b": 0}, logs="c", topic_configs=COMPACTED, replication_factor=1),
            part(peer, reads={"a": 0}, writes="b"),
            part(peer, "tu", writes="a"),
        ],
        "de": [
            part(peer, "t", writes="d"),
            part(peer, "u", reads={"d": 0}, joins=([0], [0]), logs="e"),
        ],
        "fg": [
            part(peer, "t", writes="fg"),
            part(peer, reads={"f": 0, "g": 1}, joins=([], [0, 1])),
        ],
        "hij": [
            part(peer, "u", writes="h", logs="j"),
            part(peer, "t", writes="i"),
            part(peer, reads={"h": 0, "i": 0}, joins=([], [0, 1])),
        ],
    }
    for created, parts in topologies.items():
        group = Application(stage, created, *parts)
        one = group.join("one")
        group.look("not ready")
        _await_topics(stage, created)
        group.settle("created", one)


@scenario(*APIS, marks=[Needs.DELETION])
def topics_that_change(peer: Peer) -> None:
    stage = Stage(peer)
    group = Application(stage, "g", part(peer, "u", logs="l"))
    one = group.join("one")
    topic = make_topic(peer, "u", 2)
    stage.applied.wait()
    one.beat("has its source")
    _await_topics(stage, "l")
    group.settle("ready", one)
    delete(peer, topic)
    stage.applied.wait()
    group.look("not noticed")
    group.settle("deleted", one)
    make_topic(peer, "u", 3)
    stage.applied.wait()
    group.settle("larger than its changelog", one)


@scenario(*APIS)
def failed_creation(peer: Peer) -> None:
    group = Application(Stage(peer), "g", part(peer, "t", logs="l", replication_factor=9))
    one = group.join("one")
    peer.until(
        one.request(),
        0,
        StreamsGroupHeartbeatResponse,
        lambda response: "Creation failed" in str(response.status),
    )
    one.beat("is told why")
    peer.mark(Sees.OTHER_BROKERS)


@scenario(*APIS)
def unusable(peer: Peer) -> None:
    stage = Stage(peer)
    make_topic(peer, "u", 2)
    topologies = {
        "missing": part(peer, "edcbat"),
        "unequal sources": part(peer, "tu", joins=([0, 1], [])),
        "unequal to a source": part(peer, "t", reads={"r": 2}, joins=([0], [0])),
        "unequal fixed": part(peer, reads={"r": 2, "s": 3}, joins=([], [0, 1])),
        "no source": part(peer),
        "never written": part(peer, reads={"r": 0}),
        "loop": part(peer, reads={"r": 0}, writes="r"),
        "sized changelog": part(peer, "t", logs="l", partitions=5),
        "bad names": part(peer, "t!", logs="?"),
        "reserved": {"source_topics": ["__transaction_state", "?", "__consumer_offsets"]},
        "regex": {"source_topic_regex": [".*"]},
        "malformed index": part(peer, "t", joins=([1], [])),
        "malformed size": part(peer, reads={"r": -1}),
        "malformed logs": part(peer, "t", logs="ll"),
    }
    for label, fields in topologies.items():
        group = Application(stage, label, fields)
        group.join("one")
        group.look("afterwards")


@scenario(*APIS)
def updates(peer: Peer) -> None:
    stage = Stage(peer)
    make_topic(peer, "u", 1)
    group = Application(stage, "g", part(peer, "t"), part(peer, "u"))
    group.join("one", **group.joining(1))
    for change in (group.parts.reverse, group.parts.pop):
        change()
        for epoch in range(3):
            group.join(f"{change.__name__} {epoch}", **group.joining(epoch)).leave()


def _await_topics(stage: Stage, letters: str) -> None:
    """Wait until the broker has created these topics, and compare their configuration."""
    peer = stage.peer
    resources = [
        DescribeConfigsResource(
            resource_type=ResourceType.TOPIC,
            resource_name=peer.name(each),
            configuration_keys=["cleanup.policy"],
        )
        for each in letters
    ]
    request = DescribeConfigsRequest(resources=resources)
    peer.until(
        request,
        4,
        DescribeConfigsResponse,
        lambda response: not any(each.error_code for each in response.results),
    )
    stage.applied.wait()
    peer.probe(f"configs of {letters}", request, 4)
