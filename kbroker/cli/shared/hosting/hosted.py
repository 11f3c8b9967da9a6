"""Runs a hub, and the HTTP services on it, beside the broker or the cluster of a command."""

import os
import sys
from contextlib import ExitStack, asynccontextmanager, closing
from typing import TYPE_CHECKING, Any, NamedTuple

import trio

from kbroker.cli.shared.options.http_options import TOKEN_VARIABLE, URL_VARIABLE, listen_address
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.failure_report import report_lines
from kbroker.harness.control.hosting import HubPort, open_hub, plant, single_broker
from kbroker.harness.control.link import plain_nursery
from kbroker.harness.control.operations import perform
from kbroker.harness.control.reports import NO_ACCOUNT, chaos_text, errors_of
from kbroker.harness.control.seed import read_seed
from kbroker.local.secure import SECURE_DIR
from kbroker.services.registry import REGISTRY_URL_VARIABLE, encode_seed, require_registry
from kbroker.services.web import (
    CONSOLE_TOKEN_VARIABLE,
    CONSOLE_URL_VARIABLE,
    METRICS_URL_VARIABLE,
    require_extra,
)
from kbroker.system.current_run import RUN

from .hub_file import HUB_FILE_KEY, write_hub_file

if TYPE_CHECKING:
    import argparse
    from collections.abc import AsyncIterator, Callable, Mapping, Sequence

    from starlette.types import ASGIApp

    from kbroker.broker.node.settings import BrokerSettings
    from kbroker.client.admin.subjects import Request
    from kbroker.harness.control.agent.agent import Agent
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.interfaces import RequestInterceptor
    from kbroker.harness.control.kept.archive import Manifest
    from kbroker.local.cluster.layout import Ports
    from kbroker.local.cluster.running import Task
    from kbroker.services.web.server import WebServer

    # Bound servers, each with what creates its application.
    Services = list[tuple[WebServer, Callable[[Hub], ASGIApp]]]
    # Returns the private key of a secure broker. That of a cluster exists once its nodes run.
    SecureKey = Callable[[], str]


class EndedCommand(NamedTuple):
    name: str
    status: int
    keep_dir: str

    async def report(self, hub: Hub) -> str:
        """Keep the data, and return the report with the command that opens it."""
        from kbroker.harness.control.kept.keeping import keep
        from kbroker.local.kept_files import NOT_KEPT, publish

        text = "\n".join(await report_lines(hub, check_option="--check"))
        try:
            pending = await keep(hub, self.keep_dir, self.name, text, RUN.began_s)
            last = await trio.to_thread.run_sync(publish, pending, RUN.began_s)
        except ControlError as error:
            last = f"{NOT_KEPT} {error}"
        return f"{text}\n{last}".lstrip()


class Hosted:
    """The hub and the HTTP services that `Companions` runs if an option asks for them."""

    def __init__(
        self,
        arguments: argparse.Namespace,
        environment: dict[str, str],
        registry_login: bytes | None = None,
        *,
        keeps_data: bool = False,
        opened: Manifest | None = None,
    ) -> None:
        """Read the seed. Raises UserError.

        The services add their variables to `environment` before they serve. `registry_login`
        replaces the login that the user has configured.
        """
        self._arguments = arguments
        self._environment = environment
        self._keeps_data = keeps_data
        self._opened = opened
        self._registry_login = registry_login
        self._seed = read_seed(arguments.seed, None if arguments.registry is None else encode_seed)
        self._started = trio.Event()
        self._registry: Request | None = None
        self.console_url: str | None = None
        self.has_errors = False  # whether the checker has found any, once the brokers have stopped
        self.account = ""  # what to add to the report if the command has failed
        self.ended: EndedCommand | None = None  # set if a failure is to keep the data

    def _bind(self, stack: ExitStack, service: str) -> WebServer:
        from kbroker.services.web.server import WebServer

        given = self._arguments
        host, port = listen_address(getattr(given, service), f"--{service}")
        server = WebServer(host or given.http_host or "", port, given.allowed_hosts or "")
        return stack.enter_context(closing(server))

    def _bind_services(
        self, stack: ExitStack, keys: Mapping[str, str], secure_key: SecureKey | None
    ) -> Services:
        """Take the addresses of all HTTP services that are asked for. Raises UserError."""
        services: Services = []
        if self._arguments.control is not None:
            services += self._bind_control(stack)
        if self._arguments.registry is not None:  # before the console, which decodes with it
            services += self._bind_registry(stack, keys, secure_key)
        if self._arguments.console is not None:
            services += self._bind_console(stack)
        return services

    def _bind_control(self, stack: ExitStack) -> Services:
        require_extra("--control")
        from kbroker.services.web.control import control_app
        from kbroker.services.web.guards import token_from

        token = token_from(TOKEN_VARIABLE)
        server = self._bind(stack, "control")
        self._environment |= {URL_VARIABLE: server.url, TOKEN_VARIABLE: token}
        return [(server, lambda hub: control_app(hub, token, server.hosts))]

    def _bind_registry(
        self, stack: ExitStack, keys: Mapping[str, str], secure_key: SecureKey | None
    ) -> Services:
        require_registry("--registry")
        from kbroker.local.secure.registry import LOGIN_VARIABLE, restricts_clients
        from kbroker.services.registry.decoding import Decoder
        from kbroker.services.registry.service import RegistryService

        def create_app(hub: Hub) -> ASGIApp:
            url = server.url
            if secure_key is not None:
                url = registry.secure(url, secure_key())
            elif restricts_clients(keys) and (url := registry.restrict(url)) != server.url:
                # No file has this login, so it is printed like a random token.
                self._environment[LOGIN_VARIABLE] = os.fsdecode(registry.login or b"")
            self._environment[REGISTRY_URL_VARIABLE] = url
            self._registry = Decoder(server.url, registry.login).request
            return registry.attach(hub, server.hosts)

        registry = RegistryService(self._registry_login)
        server = self._bind(stack, "registry")
        return [(server, create_app)]

    def _bind_console(self, stack: ExitStack) -> Services:
        require_extra("--console")
        from kbroker.services.web.console.app import Console, console_app, console_url
        from kbroker.services.web.guards import token_from

        def create_app(hub: Hub) -> ASGIApp:
            control = None if self._arguments.control is None else hub
            checked = hub if hub.modes.check else None
            decode = None if hub.registry is None else hub.registry.decode
            encode = None if hub.registry is None else hub.registry.encode
            console = Console(
                hub.client, control, decode, checked, self._registry, encode, self._opened
            )
            return console_app(console, token, server.hosts)

        token = token_from(CONSOLE_TOKEN_VARIABLE)
        server = self._bind(stack, "console")
        self.console_url = self._environment[CONSOLE_URL_VARIABLE] = console_url(server.url, token)
        return [(server, create_app)]

    def _bind_metrics(self, stack: ExitStack) -> Services:
        if self._arguments.metrics is None:
            return []
        require_extra("--metrics", "prometheus_client")
        from kbroker.services.web.guards import Guarded
        from kbroker.services.web.metrics import metrics_app

        def create_app(hub: Hub) -> ASGIApp:
            # Prometheus sends whatever name its service discovery has found.
            hosts = server.hosts if server.hosts.is_local else None
            return Guarded(metrics_app(hub, self._started), None, hosts=hosts, body_bytes_max=0)

        server = self._bind(stack, "metrics")
        self._environment[METRICS_URL_VARIABLE] = f"{server.url}/metrics"
        return [(server, create_app)]

    @asynccontextmanager
    async def _hub(self, port: HubPort | None, metrics: Services) -> AsyncIterator[Hub]:
        """Serve the metrics from the start, so that /health responds during a long recovery."""
        has_tap = self._arguments.control is not None or self._keeps_data
        async with (
            open_hub(port, _drilling, has_tap=has_tap, has_metrics=bool(metrics)) as hub,
            _serving(metrics, hub),
        ):
            yield hub

    @asynccontextmanager
    async def broker(self, settings: BrokerSettings) -> AsyncIterator[Agent]:
        with ExitStack() as stack:
            keys = settings.config.static
            secure_key = (lambda: keys["ssl.keystore.key"]) if settings.is_secure else None
            services = self._bind_services(stack, keys, secure_key)
            async with (
                self._hub(None, self._bind_metrics(stack)) as hub,
                single_broker(hub, settings, self._seed) as agent,
                _serving(services, hub),
            ):
                self._started.set()
                yield agent
                await self._report(hub)

    @asynccontextmanager
    async def serving(self, hub: Hub, keys: Mapping[str, str]) -> AsyncIterator[None]:
        """Run only the services, on a hub whose brokers have started. Raises UserError."""
        with ExitStack() as stack:
            services = self._bind_services(stack, keys, _secure_key(keys))
            services += self._bind_metrics(stack)
            async with _serving(services, hub):
                self._started.set()
                yield

    @asynccontextmanager
    async def beside(self, hub: Hub, keys: Mapping[str, str]) -> AsyncIterator[None]:
        """Run the services as `serving` does, and print the console's URL."""
        async with self.serving(hub, keys):
            if self.console_url is not None:
                print(f"kbroker console: {self.console_url}", file=sys.stderr, flush=True)
            yield

    async def _report(self, hub: Hub) -> None:
        """Print what chaos has done and what the checker has found, on standard error."""
        await hub.known_failures()  # for `kbroker run`, before the nodes are killed
        if hub.modes.chaos is not None or hub.strict_refusals:
            print(chaos_text(await perform(hub, "chaos", {})), file=sys.stderr)
            self.account = NO_ACCOUNT
        if hub.modes.check:
            result = await perform(hub, "findings", {})
            self.has_errors = bool(errors_of(result))
            self.account = result["account"]
            print(result["report"], file=sys.stderr)
        if self.ended is not None and (self.ended.status != 0 or self.has_errors):
            print(await self.ended.report(hub), file=sys.stderr)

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
            async with self._hub(port, metrics) as hub:
                hubs.append(hub)
                yield

        async def with_services(*arguments: Any) -> int:
            await plant(hubs[0], seed)
            async with _serving(services, hubs[0]):
                self._started.set()
                status = await task(*arguments)
                await self._report(hubs[0])
                return status

        with ExitStack() as stack:
            services = self._bind_services(stack, settings, _secure_key(settings))
            metrics = self._bind_metrics(stack)
            port = stack.enter_context(closing(HubPort()))
            path = write_hub_file(stack, port.address)
            keys = {**settings, HUB_FILE_KEY: path}
            options["later_topics"] = seed.described
            return run_cluster(
                ports, keys, with_services, serve=serve_node, around=with_hub, **options
            )


def _secure_key(keys: Mapping[str, str]) -> SecureKey | None:
    if SECURE_DIR not in keys:
        return None
    from kbroker.local.secure.directory import broker_key_in

    return lambda: broker_key_in(keys[SECURE_DIR])


@asynccontextmanager
async def _serving(services: Services, hub: Hub) -> AsyncIterator[None]:
    async with plain_nursery() as nursery:
        try:
            for server, create_app in services:
                await nursery.start(server.serve, create_app(hub))
            yield
        finally:
            nursery.cancel_scope.cancel()


def _drilling(hub: Hub, name: str) -> RequestInterceptor:
    """Return the drill that the key kbroker.drill names. Other brokers import none of it."""
    from kbroker.drills.suite.drilling import named_drilling

    return named_drilling(hub, name)
