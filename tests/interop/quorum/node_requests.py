"""Requests to one node of a cluster."""

from typing import TYPE_CHECKING

import trio

from kbroker.client.admin import cluster_state, topics
from kbroker.client.cluster import connect
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.client.cluster import Cluster
    from tests.interop.quorum.nodes import Node

TURNS_MAX = 10


def ask(node: Node, what: Callable[[Cluster], Awaitable[object]]) -> object:
    """Run `what` with a client that bootstraps from this node, and return its result."""

    async def run() -> object:
        with trio.fail_after(TIMEOUT_S):
            async with connect([(node.host, node.port)], trio.open_tcp_stream) as client:
                return await what(client)

    return trio.run(run)


def leader(node: Node) -> int:
    """Return the id of the active controller, as this node reports it."""

    async def look(client: Cluster) -> int:
        while True:
            found = (await cluster_state.describe_quorum(client)).leader_id
            if found >= 0:
                return found
            await trio.sleep(0.1)

    found = ask(node, look)
    assert isinstance(found, int)
    return found


def create(node: Node, name: str) -> None:
    ask(node, lambda client: topics.create_topic(client, name, 6, 1, {}))


def names(node: Node) -> set[str]:
    async def look(client: Cluster) -> set[str]:
        await client.refresh(None)
        return set(client.topics)

    found = ask(node, look)
    assert isinstance(found, set)
    return found


def listed_brokers(node) -> set[int]:
    with connect_unguarded(node.host, node.port) as client:
        metadata = client.ask(MetadataRequest(topics=[]), 1, MetadataResponse)
    return {broker.node_id for broker in metadata.brokers}
