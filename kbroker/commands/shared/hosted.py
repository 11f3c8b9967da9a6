"""Runs a hub, and the HTTP services on it, beside the broker or the cluster of a command."""

from __future__ import annotations

import json
import os
import shutil
from contextlib import ExitStack, asynccontextmanager, closing
from typing import TYPE_CHECKING, Any

from kbroker.control import TOKEN_VARIABLE, URL_VARIABLE
from kbroker.control.hosting import HubPort, cluster_node, open_hub, plant, single_broker
from kbroker.control.link import plain_nursery
from kbroker.control.messages import HubAddress
from kbroker.control.seed import read_seed
from kbroker.local.inputs import UserError
from kbroker.local.temporary import make_temporary_directory
from kbroker.local.text_files import read_text
from kbroker.web import require_extra

if TYPE_CHECKING:
    import argparse
    from collections.abc import AsyncIterator, Callable, Mapping, Sequence
    from contextlib import AbstractAsyncContextManager

    from starlette.types import ASGIApp

    from kbroker.control.hub import Hub
    from kbroker.control.node.agent import Agent
    from kbroker.local.cluster.layout import Ports
    from kbroker.local.cluster.running import Task
    from kbroker.node.settings import BrokerSettings
    from kbroker.web.server import WebServer

    # Bound servers, each with what creates its application.
    Services = list[tuple[WebServer, Callable[[Hub], ASGIApp]]]

HUB_FILE_KEY = "kbroker.control.file"


class Hosted:
    """See `Companions`."""

    def __init__(self, arguments: argparse.Namespace, environment: dict[str, str]) -> None:
        """`environment` gets the services' variables when they are bound. Raises UserError."""
        self._arguments = arguments
        self._environment = environment
        self._seed = read_seed(arguments.seed)

    def _bind_services(self, stack: ExitStack) -> Services:
        """Take the addresses of all HTTP services that are asked for. Raises UserError."""
        services: Services = []
        if self._arguments.control is not None:
            require_extra("--control")
            from kbroker.web.control import control_app
            from kbroker.web.guards import Guarded, token_from
            from kbroker.web.server import WebServer, loopback_address

            token = token_from(TOKEN_VARIABLE)
            address = loopback_address(self._arguments.control, "--control")
            server = stack.enter_context(closing(WebServer(*address)))
            self._environment |= {URL_VARIABLE: server.url, TOKEN_VARIABLE: token}
            services.append((server, lambda hub: Guarded(control_app(hub), token)))
        return services

    @asynccontextmanager
    async def broker(self, settings: BrokerSettings) -> AsyncIterator[Agent]:
        with ExitStack() as stack:
            services = self._bind_services(stack)
            async with (
                open_hub(None) as hub,
                single_broker(hub, settings, self._seed) as agent,
                _serving(services, hub),
            ):
                yield agent

    def run_cluster(
        self, ports: Sequence[Ports], settings: Mapping[str, str], task: Task, **options: Any
    ) -> int | None:
        """Run the hub in the process that launches the nodes."""
        from kbroker.local.cluster.running import run_cluster

        serve, seed = options.pop("serve"), self._seed.after(options.pop("topics"))
        hubs: list[Hub] = []

        def serve_node(config: str) -> int:
            stack.close()  # the fork's copies of the launcher's sockets
            return int(serve(config))

        @asynccontextmanager
        async def with_hub() -> AsyncIterator[None]:
            async with open_hub(port) as hub:
                hubs.append(hub)
                yield

        async def with_services(*arguments: Any) -> int:
            await plant(hubs[0], seed)
            async with _serving(services, hubs[0]):
                return await task(*arguments)

        with ExitStack() as stack:
            services = self._bind_services(stack)
            port = stack.enter_context(closing(HubPort()))
            path = _write_hub_file(stack, port.address, options.get("directory") is None)
            keys = {**settings, HUB_FILE_KEY: path}
            return run_cluster(
                ports, keys, with_services, serve=serve_node, around=with_hub, **options
            )


def node_of_hub(path: str, settings: BrokerSettings) -> AbstractAsyncContextManager[Agent]:
    """Run a node under the hub that a file names. Raises UserError if it is no such file."""
    try:
        port, secret, is_temporary = json.loads(read_text(path, HUB_FILE_KEY))
    except (ValueError, TypeError) as error:
        raise UserError(f"{HUB_FILE_KEY} {path} was not written by kbroker.") from error
    return cluster_node(HubAddress(port, secret), settings, is_temporary=is_temporary)


def _write_hub_file(stack: ExitStack, address: HubAddress, is_temporary: bool) -> str:
    """Keep the secret in a private directory, where a node that is started by hand finds it."""
    directory, launcher = make_temporary_directory(), os.getpid()

    @stack.callback
    def remove() -> None:
        if os.getpid() == launcher:
            shutil.rmtree(directory, ignore_errors=True)

    try:
        with open(f"{directory}/hub", "w") as file:
            json.dump([*address, is_temporary], file)
    except OSError as error:
        raise UserError(f"Cannot write to {directory}: {error.strerror}.") from error
    return file.name


@asynccontextmanager
async def _serving(services: Services, hub: Hub) -> AsyncIterator[None]:
    async with plain_nursery() as nursery:
        try:
            for server, create_app in services:
                await nursery.start(server.serve, create_app(hub))
            yield
        finally:
            nursery.cancel_scope.cancel()
