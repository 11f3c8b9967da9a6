"""Prints changes in a local cluster: controller, fenced brokers, leaderless partitions."""

import sys
import time
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.client.command_config import connect_with
from kbroker.client.connection import LAUNCHER_CLIENT_ID, Connection
from kbroker.client.errors import ClientError
from kbroker.common.inputs import UserError
from kbroker.common.jobs import keep_running
from kbroker.wire.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse

from .layout import HOST

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.client.connection import Connect

    from .processes import NodeProcess

LOOK_S: Final = 1.0
SEARCH_S: Final = 0.1  # while there is no controller
SEARCH_MAX_S: Final = 1.0  # before a missing controller is reported
PATIENCE_S: Final = 2.0  # response timeout: the node may be suspended
BROKERS, CONTROLLERS = 1, 2  # DescribeCluster's endpoint types


class State(NamedTuple):
    """The observed cluster state. `controller` is None while there is none."""

    controller: int | None = None
    fenced: frozenset[int] = frozenset()
    leaderless: int = 0  # partitions


def say(sentence: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {sentence}", file=sys.stderr, flush=True)


async def is_served_by(node: NodeProcess) -> bool:
    """Return True if the node accepts client connections."""
    address = node.files.ports.client_address
    try:
        connect = connect_with(node.files.command_config)
        await (await _open(address, connect)).close()
    except ClientError, UserError:  # UserError if the login's files were removed
        return False
    return True


async def _open(address: tuple[str, int], connect: Connect) -> Connection:
    return await Connection.open(
        *address, connect, timeout_s=PATIENCE_S, client_id=LAUNCHER_CLIENT_ID
    )


async def tell_changes(nodes: Sequence[NodeProcess]) -> None:
    """Print changes of the cluster state until cancelled."""
    await keep_running("watching the cluster", _tell_changes, nodes)


async def _tell_changes(nodes: Sequence[NodeProcess]) -> None:
    view = _View(nodes)
    try:
        await _follow(view, nodes)
    finally:
        await view.close()


async def _follow(view: _View, nodes: Sequence[NodeProcess]) -> None:
    told, seen_s = State(), trio.current_time()
    while True:
        state = await view.look()
        now_s = trio.current_time()
        if state.controller is not None:
            seen_s = now_s
        elif now_s - seen_s < SEARCH_MAX_S:
            await trio.sleep(SEARCH_S)
            continue
        for sentence in _changes(told, state, len(nodes)):
            say(sentence)
        told = state
        await trio.sleep(LOOK_S)


def _changes(before: State, now: State, nodes: int) -> Iterator[str]:
    if now.controller is None:
        if before.controller is not None:
            yield f"There is no controller: it takes {nodes // 2 + 1} of the {nodes} nodes."
    elif now.controller != before.controller:
        yield f"The controller is now node {now.controller}."
    for broker in sorted(now.fenced - before.fenced):
        yield f"Broker {broker} was fenced: it leads nothing until the controller hears from it."
    for broker in sorted(before.fenced - now.fenced):
        yield f"Broker {broker} is not fenced any more."
    if now.leaderless and now.leaderless != before.leaderless:
        yield f"Partitions without a leader: {now.leaderless}. No replica in sync is there."
    elif before.leaderless and not now.leaderless:
        yield "Every partition has a leader again."


class _View:
    def __init__(self, nodes: Sequence[NodeProcess]) -> None:
        self._nodes = list(nodes)  # responsive nodes first
        self._connections: dict[tuple[str, int], Connection] = {}
        self._connect = connect_with(nodes[0].files.command_config)
        self._seen = State()

    async def close(self) -> None:
        for connection in self._connections.values():
            await connection.close()

    async def look(self) -> State:
        """Return the cluster state from the first node that knows a controller."""
        for node in list(self._nodes):
            state = await self._ask(node) if node.pid is not None else None
            if state is not None:
                self._seen = state
                return state
            self._nodes.remove(node)
            self._nodes.append(node)
        return self._seen._replace(controller=None)

    async def _ask(self, node: NodeProcess) -> State | None:
        """Return the node's view, or None if it is unreachable or its controller is gone."""
        ports = node.files.ports
        try:
            controller = (
                await self._describe((HOST, ports.controllers), CONTROLLERS)
            ).controller_id
            if not any(each.id == controller and each.pid is not None for each in self._nodes):
                return None
            brokers = (await self._describe(ports.client_address, BROKERS)).brokers
            # Every node is a broker. Not all releases can list the fenced ones.
            fenced = frozenset({each.id for each in self._nodes} - {b.broker_id for b in brokers})
            # Count only when needed: there may be thousands of partitions.
            is_whole = not fenced and not self._seen.leaderless
            leaderless = 0 if is_whole else await self._count_leaderless(ports.client_address)
        except ClientError:
            return None
        return State(controller, fenced, leaderless)

    async def _describe(
        self, address: tuple[str, int], endpoint_type: int
    ) -> DescribeClusterResponse:
        request = DescribeClusterRequest(endpoint_type=endpoint_type)
        return await (await self._connection(address)).ask(request, DescribeClusterResponse)

    async def _count_leaderless(self, address: tuple[str, int]) -> int:
        every_topic = MetadataRequest(topics=None, allow_auto_topic_creation=False)
        response = await (await self._connection(address)).ask(every_topic, MetadataResponse)
        return sum(each.leader_id < 0 for topic in response.topics for each in topic.partitions)

    async def _connection(self, address: tuple[str, int]) -> Connection:
        connection = self._connections.get(address)
        if connection is None or not await connection.is_reusable():
            connection = self._connections[address] = await _open(address, self._connect)
        return connection
