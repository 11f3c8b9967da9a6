"""Requests for everything: all topics, and all configs of a broker."""

from typing import TYPE_CHECKING

from kbroker.compat.differential.config_requests import (
    BROKER,
    CLIENT_METRICS,
    GROUP,
    describe,
    node_id,
)
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.topic_requests import make_topic
from kbroker.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
)
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer
    from kbroker.compat.tree import Tree

# Configs that depend on the broker's addresses and on how it was started.
OWN_KEYS = (
    "advertised.listeners",
    "broker.id",
    "controller.listener.names",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "listener.security.protocol.map",
    "listeners",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
    "node.id",
    "process.roles",
    # What Apache Kafka needs to run on one node.
    "offsets.topic.replication.factor",
    "share.coordinator.state.topic.min.isr",
    "share.coordinator.state.topic.replication.factor",
    "transaction.state.log.min.isr",
    "transaction.state.log.replication.factor",
)


@scenario(DescribeConfigsRequest)
def of_a_broker(peer: Peer) -> None:
    version = peer.last(DescribeConfigsRequest)
    for step, kind, name in (
        ("broker", BROKER, str(node_id(peer))),
        ("cluster", BROKER, ""),
        ("group", GROUP, peer.name("group")),
        ("metrics", CLIENT_METRICS, peer.name("metrics")),
    ):
        request = describe(kind, name, synonyms=True)
        answer = peer.quietly(request, version, DescribeConfigsResponse)
        # Everything set at startup is described, including the keys that kbroker's launchers set.
        configs = {
            one.name: said(one)
            for one in answer.results[0].configs
            if one.name not in ("kbroker.release", "kbroker.local.node.ids")
            and (one.name not in OWN_KEYS or one.config_type)  # set, but unknown in this release
        }
        peer.note(step, dict(sorted(configs.items())))


def said(config: DescribeConfigsResourceResult) -> Tree:
    if config.name in OWN_KEYS:
        return [config.read_only, config.is_sensitive, config.config_type]
    return [
        config.value,
        config.config_source,
        config.read_only,
        config.is_sensitive,
        config.config_type,
        *(f"{one.name}={one.value} {one.source}" for one in config.synonyms),
    ]


@scenario(MetadataRequest)
def topics(peer: Peer) -> None:
    """List all topics, and compare only the scenario's own."""
    for number in range(3):
        make_topic(peer, f"all-{number}", number + 1)
    for version in peer.shared(MetadataRequest):
        everything = MetadataRequest(topics=None if version else [])
        answer = peer.quietly(everything, version, MetadataResponse)
        own = sorted(
            f"{topic.name} {topic.is_internal} {topic.error_code} {len(topic.partitions)}"
            for topic in answer.topics
            if topic.name and topic.name.startswith(peer.prefix)
        )
        peer.note(f"v{version}", own)
