"""Finds out within seconds whether a cluster has an active controller, and which brokers respond.

Without a controller no broker is fenced, so the metadata still shows dead brokers as leaders.
"""

from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.errors import ClientError, is_retriable
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse

from .cluster_state import describe_quorum

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.client.cluster import Cluster


# Without a controller, a broker looks for one for longer than a person wants to wait.
PATIENCE_S: Final = 3.0
BROKERS_ASKED: Final = 2  # the first may be isolated


async def ask_controller[T](cluster: Cluster, ask: Callable[[], Awaitable[T]]) -> T | None:
    """Return the result of `ask`, or None if no controller responds in time.

    Raises ClientError if the request is refused.
    """
    for _ in range(BROKERS_ASKED):
        with trio.move_on_after(PATIENCE_S):
            try:
                return await ask()
            except ClientError as error:
                if not is_retriable(error):
                    raise
        cluster.turn_to_another()
    return None


async def unreachable_brokers(cluster: Cluster) -> list[int]:
    """Return the brokers that the metadata lists as alive and that do not respond."""
    silent = set(cluster.node_ids)

    async def probe(node_id: int) -> None:
        for _ in range(2):  # the first connection may predate a restart of the broker
            with suppress(ClientError):
                await cluster.ask(node_id, MetadataRequest(topics=[]), MetadataResponse)
                silent.remove(node_id)
                return

    with trio.move_on_after(PATIENCE_S):
        async with trio.open_nursery() as nursery:
            for node_id in cluster.node_ids:
                nursery.start_soon(probe, node_id)
    return sorted(silent)


async def is_quorum_lost(cluster: Cluster) -> bool:
    """Return True if the brokers find no active controller."""
    try:
        return await ask_controller(cluster, lambda: describe_quorum(cluster)) is None
    except ClientError:
        return False  # the cluster does not describe its quorum, or not to this user


async def check_quorum(cluster: Cluster) -> None:
    """Raise ClientError if some brokers respond, but they find no active controller."""
    unreachable = await unreachable_brokers(cluster)
    if unreachable == cluster.node_ids or not await is_quorum_lost(cluster):
        return
    listed = f" Unreachable brokers: {', '.join(map(str, unreachable))}." if unreachable else ""
    raise ClientError(
        "The cluster has no quorum: no controller is active, and electing one takes a majority of "
        f"the controllers.{listed}"
    )
