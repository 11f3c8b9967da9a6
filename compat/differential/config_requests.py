"""Requests that describe and alter configs, for scenarios."""

from typing import TYPE_CHECKING

from kbroker.compat.differential.topic_requests import make_topic
from kbroker.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from kbroker.wire.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer

UNKNOWN, TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP = 0, 2, 4, 8, 16, 32
SET, DELETE, APPEND, SUBTRACT = range(4)


def describe(
    kind: int, name: str, keys: list[str] | None = None, **options: bool
) -> DescribeConfigsRequest:
    one = DescribeConfigsResource(resource_type=kind, resource_name=name, configuration_keys=keys)
    return DescribeConfigsRequest(
        resources=[one],
        include_synonyms=options.get("synonyms", False),
        include_documentation=options.get("documentation", False),
    )


def alter(
    kind: int, name: str, *changes: tuple[str, int, str | None], dry: bool = False
) -> IncrementalAlterConfigsRequest:
    configs = [
        AlterableConfig(name=key, config_operation=operation, value=value)
        for key, operation, value in changes
    ]
    one = AlterConfigsResource(resource_type=kind, resource_name=name, configs=configs)
    return IncrementalAlterConfigsRequest(resources=[one], validate_only=dry)


class Applied:
    """Waits until the broker has applied the changes that it has acknowledged.

    Apache Kafka responds before the broker applies a change. Changes apply in order, so this makes
    two more, to a topic of its own, and waits for each. The second shows that all parts of the
    broker have seen the first.
    """

    def __init__(self, peer: Peer) -> None:
        self._peer = peer
        self._topic = make_topic(peer, "applied").name
        self._count = 0

    def wait(self) -> None:
        for _ in range(2):
            self._await_change()

    def _await_change(self) -> None:
        self._count += 1
        value = str(10**9 + self._count)
        self._peer.quietly(
            alter(TOPIC, self._topic, ("retention.ms", SET, value)),
            self._peer.last(IncrementalAlterConfigsRequest),
            IncrementalAlterConfigsResponse,
        )
        self._peer.wait(
            describe(TOPIC, self._topic, ["retention.ms"]),
            self._peer.last(DescribeConfigsRequest),
            DescribeConfigsResponse,
            lambda answer: answer.results[0].configs[0].value == value,
        )


def node_id(peer: Peer) -> int:
    brokers = peer.quietly(MetadataRequest(topics=[]), 1, MetadataResponse).brokers
    return next(one.node_id for one in brokers if not peer.connector.is_elsewhere(one.node_id))
