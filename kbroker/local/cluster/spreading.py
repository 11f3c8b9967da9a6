"""Waits until the nodes of a starting cluster all give clients the same metadata.

A node serves clients once it is unfenced itself, and a topic is created once one node knows it. The
other nodes replay those records later.
"""

from contextlib import AsyncExitStack, suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.command_config import connect_with
from kbroker.client.connection import LAUNCHER_CLIENT_ID, Connection
from kbroker.client.errors import ClientError
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse

from .view import say

if TYPE_CHECKING:
    from collections.abc import Sequence

SPREAD_S: Final = 30.0
POLL_S: Final = 0.01


async def wait_until_spread(
    addresses: Sequence[tuple[str, int]], topics: Sequence[str], command_config: str | None
) -> None:
    """Wait until the node at each address knows all nodes, and the topics with their leaders.

    After SPREAD_S it warns and returns, because a cluster with a sick node is still of use.
    """
    wanted = [MetadataRequestTopic(name=name) for name in topics]
    request = MetadataRequest(topics=wanted, allow_auto_topic_creation=False)
    connect = connect_with(command_config)
    # The launcher has no login for listeners that the user has secured, and `Watch` reports a node
    # that has ended.
    with trio.move_on_after(SPREAD_S) as patience, suppress(ClientError):
        async with AsyncExitStack() as stack:
            nodes = []
            for address in addresses:
                nodes.append(await Connection.open(*address, connect, client_id=LAUNCHER_CLIENT_ID))
                stack.push_async_callback(nodes[-1].close)
            while True:
                if _agree([await each.ask(request, MetadataResponse) for each in nodes]):
                    return
                await trio.sleep(POLL_S)
    if patience.cancelled_caught:
        say(f"After {SPREAD_S:.0f} s, not all nodes know each other and the topics' leaders.")


def _agree(responses: Sequence[MetadataResponse]) -> bool:
    """Return True if each response has all nodes and topics, and all have the same leaders.

    In stored data, a partition may have no leader although all nodes are there.
    """
    leaders = set()
    for response in responses:
        errors = {topic.error_code for topic in response.topics}
        if len(response.brokers) < len(responses) or ErrorCode.UNKNOWN_TOPIC_OR_PARTITION in errors:
            return False
        leaders.add(
            frozenset(
                (topic.name, each.partition_index, each.leader_id, each.leader_epoch)
                for topic in response.topics
                for each in topic.partitions
            )
        )
    return len(leaders) == 1
