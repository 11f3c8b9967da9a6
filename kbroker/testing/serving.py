"""Runs the broker or the node that a test has asked for, in a process or in a thread."""

from contextlib import asynccontextmanager, closing
from typing import TYPE_CHECKING

import trio

from kbroker.harness.control.hosting import HubPort, cluster_node, open_hub, single_broker
from kbroker.harness.control.messages import HubAddress
from kbroker.harness.control.seed import Seed

from .kafka import Started

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable

    from kbroker.broker.node.settings import BrokerSettings
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.interfaces import RequestInterceptor

    from .kafka import NodePlace


@asynccontextmanager
async def serving(settings: BrokerSettings, place: NodePlace | None) -> AsyncIterator[Started]:
    """Serve clients during the block. Raises UserError, and what `Broker` raises."""
    if place is not None:
        address = HubAddress(*place.hub)
        async with cluster_node(address, settings) as agent:
            yield Started(*agent.addresses[0], address)
        return
    with closing(HubPort()) as port:
        async with open_hub(port, _drilling) as hub, single_broker(hub, settings, Seed()) as agent:
            hub.services["registry"] = start_registry
            yield Started(*agent.addresses[0], port.address)


def run_hub(port: HubPort, wait_for_end: Callable[[], object]) -> None:
    """Run the hub of a cluster in this thread, until the blocking `wait_for_end` returns."""

    async def run() -> None:
        async with open_hub(port, _drilling) as hub:
            hub.services["registry"] = start_registry
            await trio.to_thread.run_sync(wait_for_end, abandon_on_cancel=True)

    with closing(port):
        trio.run(run)


async def start_registry(hub: Hub, keys: dict[str, str]) -> str:
    """Serve a schema registry on a free port for as long as the hub runs, and return its URL."""
    from kbroker.local.secure import SECURE_DIR
    from kbroker.local.secure.registry import restricts_clients
    from kbroker.services.registry.service import RegistryService
    from kbroker.services.web.server import WebServer

    registry = RegistryService()
    with closing(WebServer("", 0)) as server:
        url = server.url
        if SECURE_DIR in keys:
            from kbroker.local.secure.directory import broker_key_in

            url = registry.secure(url, broker_key_in(keys[SECURE_DIR]))
        elif restricts_clients(keys):
            url = registry.restrict(url)
        await hub.nursery.start(server.serve, registry.attach(hub, server.hosts))
    return url


def _drilling(hub: Hub, name: str) -> RequestInterceptor:
    """Return the drill that the key kbroker.drill names. Other brokers import none of it."""
    from kbroker.drills.suite.drilling import named_drilling

    return named_drilling(hub, name)
