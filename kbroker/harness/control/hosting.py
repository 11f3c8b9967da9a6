"""Connects the test hub (`Hub`) to its brokers, in one event loop or over loopback TCP."""

import hmac
import os
import socket
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from functools import partial
from itertools import starmap
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.broker.node.errors import StartupError
from kbroker.broker.node.stored_topics import cleanup_configs
from kbroker.client.errors import ClientError
from kbroker.common.inputs import TopicArgument, UserError, parse_topic
from kbroker.common.jobs import run_contained
from kbroker.common.network.binding import bind_sockets
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.local.cluster.layout import HOST
from kbroker.local.cluster.topic_differences import compare_with_cluster
from kbroker.local.traceback_file import copy_tracebacks
from kbroker.system.processes import raise_descriptor_limit

from .accepting import serve_socket
from .agent.agent import Agent
from .calls import Calls, HubCalls
from .errors import ControlError
from .failure_report import report_lines
from .hub import Clock, Hub, Snapshot
from .hub_calls import NodeServer
from .link import CLOSED, Link, LinkClosed, plain_nursery, receive_until
from .messages import HubAddress
from .node import ask_all
from .operations import perform
from .operations.planting import plant_seed
from .seed import Seed, read_seed

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Sequence

    from kbroker.broker.node.settings import BrokerSettings

    from .interfaces import RequestInterceptor
    from .link import Call
    from .messages import Fields

SECRET_TIMEOUT_S: Final = 30.0
HAND_OVER_S: Final = 5.0
CONNECTIONS_MAX: Final = 256


class HubPort:
    """The loopback port on which nodes and tests call a `Hub`. They must first send its secret."""

    def __init__(self) -> None:
        """Listen at once, so that peers can connect before `serve` runs. Raises OSError."""
        (self._socket,) = bind_sockets(socket.socket, HOST, 0)  # only kbroker dials it
        self._socket.listen()
        self.address = HubAddress(self._socket.getsockname()[1], os.urandom(16).hex())
        self._connections = 0

    def close(self) -> None:
        self._socket.close()

    async def serve(self, hub: Hub) -> None:
        """Serve until cancelled."""
        await serve_socket(self._socket, partial(self._serve_one, hub))

    async def _serve_one(self, hub: Hub, stream: trio.SocketStream) -> None:
        link = Link(stream)
        self._connections += 1
        try:
            if self._connections <= CONNECTIONS_MAX and await self._knows_secret(stream):
                await link.run(partial(_serve_call, hub, link.call))
        finally:
            self._connections -= 1
            for node in hub.nodes.values():
                if node.call == link.call:
                    node.call = None

    async def _knows_secret(self, stream: trio.SocketStream) -> bool:
        secret = self.address.secret.encode()
        with trio.move_on_after(SECRET_TIMEOUT_S), suppress(*CLOSED):
            received = bytearray()
            await receive_until(stream, received, len(secret))
            return hmac.compare_digest(received, secret)
        return False


@asynccontextmanager
async def open_hub(
    port: HubPort | None,
    make_interceptor: Callable[[Hub, str], RequestInterceptor] | None = None,
    **hooks: bool,
) -> AsyncIterator[Hub]:
    """Run a test hub (`Hub`) during the block, and serve it on `port` if one is given.

    `hooks` are the keyword arguments of `Hub`.
    """
    raise_descriptor_limit()  # for the brokers and the HTTP services that share its process
    copy_tracebacks()
    hub = Hub(**hooks)
    hub.make_interceptor = make_interceptor
    with hub.failures.collecting():
        async with plain_nursery() as hub.nursery:
            if port is not None:
                hub.nursery.start_soon(port.serve, hub)
            yield hub
            hub.nursery.cancel_scope.cancel()


@asynccontextmanager
async def single_broker(hub: Hub, settings: BrokerSettings, seed: Seed) -> AsyncIterator[Agent]:
    """Run one broker, controlled by `hub`, in this event loop. Raises what `Broker` raises."""

    async def call_hub(name: str, arguments: Fields) -> Any:
        return await _serve_call(hub, agent.handle, name, arguments)

    described = tuple(starmap(TopicSpec, seed.described))
    agent: Agent = Agent(replace(settings, later_topics=described), call_hub)
    hub.connect_other = agent.connect_to_broker
    async with agent.running():
        # The broker has created these itself; the hub does so after a reset.
        created = [TopicArgument(t.name, t.partitions, dict(t.configs)) for t in settings.topics]
        seeded = [each for each in created if each.name in seed.extents]
        await plant(hub, seed.after(seeded), settings.topics)
        hub.seed = seed.after(created)
        yield agent


@asynccontextmanager
async def cluster_node(address: HubAddress, settings: BrokerSettings) -> AsyncIterator[Agent]:
    """Run a cluster node, controlled by the `Hub` at `address`. Raises what `Broker` raises."""
    try:
        stream = await trio.open_tcp_stream(HOST, address.port)
    except OSError as error:
        raise StartupError("the process that controls this cluster has ended.") from error
    async with stream, plain_nursery() as nursery:
        await stream.send_all(address.secret.encode())
        link = Link(stream)
        agent = Agent(settings, link.call)
        nursery.start_soon(_serve_hub, link, agent, stream)
        async with agent.running():
            yield agent
        nursery.cancel_scope.cancel()


async def _serve_hub(link: Link, agent: Agent, stream: trio.SocketStream) -> None:
    async with stream:  # closed after a failure, so that the hub does not wait for this node
        await run_contained("the connection to the hub", link.run, agent.handle)


async def plant(hub: Hub, seed: Seed, created: Sequence[TopicSpec] = ()) -> None:
    """Create the initial topics and records in `seed`, and keep `seed` for later resets.

    Returns when every node knows these topics and all other nodes. Raises ControlError. `created`
    lists the topics that the broker creates itself. Warns if topics already on disk differ from
    those in `seed` or `created`.
    """
    hub.seed = seed
    formatted = await ask_all(hub.select(None), Calls.formatted)
    files = {node_id: each for node_id, each in formatted.items() if each is not None}
    if len(files) == len(formatted):
        hub.empty = Snapshot(files, Clock(), 0)
    try:
        if len(files) < len(formatted):
            await _compare_topics(hub, [*created, *(TopicSpec(*each) for each in seed.described)])
        await plant_seed(hub)
        await hub.spread_metadata()
    except ClientError as error:
        raise ControlError(str(error)) from error


async def _compare_topics(hub: Hub, wanted: Sequence[TopicSpec]) -> None:
    if wanted:
        (node, status), *_ = (await hub.running()).items()
        # The nodes of a library have started without knowing these topics.
        await node.ask(Calls.check_stored_topics, wanted=cleanup_configs(wanted))
        async with hub.client() as cluster:
            await compare_with_cluster(wanted, cluster, status["listening"])


async def _serve_call(hub: Hub, caller: Call, name: str, arguments: Fields) -> Any:
    """Dispatch a test operation, or an internal call from a node or from `kbroker.testing`."""
    if name in vars(HubCalls) and not name.startswith("_"):
        return await getattr(NodeServer(hub, caller), name)(**arguments)
    match name:
        case "failures":
            return await hub.known_failures()
        case "report":
            return await report_lines(hub, check_option="KBROKER_TEST_CHECK=true", **arguments)
        case "keep":
            from .kept.keeping import keep  # here, so that a test that passes does not import it

            return await keep(hub, **arguments)
        case "plant":
            return await _plant_file(hub, **arguments)
        case "start_service":
            try:
                start = hub.services[arguments["service"]]
                return {"url": await start(hub, arguments["keys"])}
            except UserError as error:
                raise ControlError(str(error)) from error
        case "clients_finished":
            return None if hub.interceptor is None else await hub.interceptor.end()
        case "freeze":
            return await _freeze(hub, arguments["node"], arguments["operation"])
        case "ended":  # the hub may not have noticed yet that the node's connection is closed
            if arguments["node"] in hub.nodes:
                hub.nodes[arguments["node"]].call = None
            return None
        case "thaw":
            if (node := hub.nodes.get(arguments["node"])) and node.is_frozen:
                node.is_frozen = False
                hub.history.note("test", f"resume(node={node.id})")
            return await hub.publish()
    return await perform(hub, name.removeprefix("/"), arguments)


async def _plant_file(hub: Hub, topics: list[str], seed: str | None) -> None:
    try:
        encode = None if hub.registry is None else hub.registry.encode_seed
        found = Seed() if seed is None else await trio.to_thread.run_sync(read_seed, seed, encode)
        found = found.after([parse_topic(text, "") for text in topics])
    except UserError as error:
        raise ControlError(str(error)) from error
    await plant(hub, found)


async def _freeze(hub: Hub, node_id: int, operation: str) -> None:
    """Save a node's log of recent requests before its process is ended or suspended."""
    node = hub.nodes.get(node_id)
    if node is None:
        return  # the node has not joined the hub yet
    with trio.move_on_after(HAND_OVER_S), suppress(LinkClosed):
        hub.journal.take_over(*await node.ask(Calls.hand_over_requests))
        if hub.checking is not None:
            await hub.checking.catch_up()
    node.is_frozen, node.is_killed = True, operation == "kill"
    hub.history.note("test", f"{operation}(node={node_id})")
