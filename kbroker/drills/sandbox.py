"""Starts a fresh broker or cluster for one run of the application, with a `Monitor` on it."""

import os
import random
from contextlib import AsyncExitStack, asynccontextmanager, closing, contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.node.errors import BrokerStopped
from kbroker.common.failures import failures_text
from kbroker.common.inputs import UserError, address_text
from kbroker.harness.check.events import SERVICE_LISTENER
from kbroker.harness.control.hosting import HubPort, open_hub, plant, single_broker
from kbroker.local.cluster.layout import LISTENER_COPIES, dialled_host
from kbroker.local.environment import client_environment, command_environment
from kbroker.local.temporary import make_temporary_directory
from kbroker.testing.defaults import CHECK_KEY, DRILL_KEY, STRICT_KEY
from kbroker.testing.kafka import BrokerFailed
from kbroker.testing.nodes import KafkaCluster
from kbroker.testing.process import Processes, pass_on_logs
from kbroker.testing.settings import settings_of
from kbroker.wire.uuids import random_uuid, uuid_text

from .catalogue import BASELINE
from .monitor import Monitor
from .options import DIRECTORY_KEYS

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Collection, Iterator, Mapping

    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.interfaces import Checks
    from kbroker.harness.control.messages import HubAddress
    from kbroker.harness.control.seed import Seed

    from .options import Options

# A test gives up on a node after half a minute, but the essential faults run on any machine.
NODE_PATIENCE: Final = 20.0
# Creating and deleting the usual 50 of each would take longer than the broker's start.
_INTERNAL_PARTITIONS: Final = (
    "offsets.topic.num.partitions",
    "transaction.state.log.num.partitions",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Sandbox:
    hub: Hub
    monitor: Monitor
    environment: dict[str, str]  # the whole environment of the application
    began_s: float
    # By the names of services: the listener of each, and its whole environment.
    listeners: Mapping[str, str] = field(default_factory=dict)
    environments: Mapping[str, dict[str, str]] = field(default_factory=dict)

    @property
    def checking(self) -> Checks:
        assert self.hub.checking is not None, "a drill implies the checker"
        return self.hub.checking

    async def catch_up(self) -> None:
        """Pass the events that the brokers have seen so far to the drill's listeners."""
        await self.checking.catch_up()

    @asynccontextmanager
    async def clearing_away(self) -> AsyncIterator[None]:
        """Record evictions during the block as the removal of dead members, and not as faults."""
        await self.catch_up()
        with self.monitor.clearing_away():
            yield
            await self.catch_up()


def broker_settings(options: Options, defaults: Mapping[str, str], name: str) -> dict[str, str]:
    """Return the settings of the brokers in the drill `name`. The user's override `defaults`."""
    keys = {**defaults, **options.settings, CHECK_KEY: "true", DRILL_KEY: name}
    keys = {key: value for key, value in keys.items() if key not in DIRECTORY_KEYS}
    # In strict mode, each of these partitions has faults of its own.
    if options.is_service and STRICT_KEY not in keys:
        keys = dict.fromkeys(_INTERNAL_PARTITIONS, str(options.nodes or 1)) | keys
    if listeners := _listeners(options):
        keys[LISTENER_COPIES] = ",".join(listeners.values())
    return keys


def _listeners(options: Options) -> dict[str, str]:
    """Map each service's name to its listener. These are numbered, as their names ignore case."""
    numbered = enumerate(options.named_services, 1)
    return {each.name: f"{SERVICE_LISTENER}{number}" for number, each in numbered}


@asynccontextmanager
async def open_sandbox(
    options: Options,
    defaults: Mapping[str, str] | None = None,
    *,
    seed: Seed | None = None,
    name: str = BASELINE.name,
    make_monitor: Callable[[Hub], Monitor] = Monitor,
) -> AsyncIterator[Sandbox]:
    """Run a fresh broker or cluster during the block. Raises UserError.

    `seed` replaces the user's initial topics and records. `defaults` are broker settings. `name`
    tells the brokers which drill's faults to inject by themselves.
    """
    keys, listeners = broker_settings(options, defaults or {}, name), _listeners(options)
    seed = options.seed if seed is None else seed
    variables = client_environment(keys)
    try:
        async with AsyncExitStack() as stack:
            port = None if options.nodes is None else stack.enter_context(closing(HubPort()))
            hub = await stack.enter_async_context(open_hub(port, has_metrics=options.has_metrics))
            stack.enter_context(_blaming_kbroker(hub))
            monitor = hub.interceptor = make_monitor(hub)
            if port is None:
                settings = settings_of((), keys, None)
                agent = await stack.enter_async_context(single_broker(hub, settings, seed))
                host, number = agent.addresses[0]
                bootstrap = address_text(dialled_host(host), number)
            else:
                bootstrap = await stack.enter_async_context(_nodes(options, keys, port))
                host = dialled_host(options.host)
                await plant(hub, seed)
            if options.beside is not None:
                await stack.enter_async_context(options.beside(hub, variables))
            servers = await _own_servers(hub, dialled_host(host), listeners) if listeners else {}
            await stack.enter_async_context(_ending_at_failure(hub))
            yield Sandbox(
                hub=hub,
                monitor=monitor,
                environment=command_environment(os.environ, bootstrap, variables),
                began_s=trio.current_time(),
                listeners=listeners,
                environments={
                    service: command_environment(os.environ, own, variables)
                    for service, own in servers.items()
                },
            )
    except (BrokerStopped, BrokerFailed) as error:
        raise UserError(str(error)) from error


def check_no_failures(texts: Collection[str]) -> None:
    """Raise UserError if a broker has contained an exception, which may be behind any harm."""
    if texts:
        raise UserError(f"The drills stopped without a verdict, because {failures_text(texts)}")


@contextmanager
def _blaming_kbroker(hub: Hub) -> Iterator[None]:
    """Replace an error, which may blame the user's seed or command, if a broker has failed."""
    try:
        yield
    except Exception:
        check_no_failures(hub.failures.texts)
        raise


@asynccontextmanager
async def _ending_at_failure(hub: Hub) -> AsyncIterator[None]:
    """Cancel the block when a broker contains an exception, and raise UserError."""
    check_no_failures(hub.failures.texts)
    try:
        with trio.CancelScope() as scope:
            hub.failures.listeners.append(lambda _: scope.cancel())
            yield
    except Exception:
        await hub.known_failures()  # for `_blaming_kbroker`, while the nodes still run
        raise
    check_no_failures(await hub.known_failures())


async def _own_servers(hub: Hub, host: str, services: Collection[str]) -> dict[str, str]:
    """Return each service's own bootstrap servers, which are the last listeners of each node."""
    statuses = await hub.statuses()
    ports = [statuses[node]["client_ports"] for node in sorted(statuses, key=lambda e: e.id)]
    return {
        service: ",".join(address_text(host, of_node[at]) for of_node in ports)
        for at, service in enumerate(services, -len(services))
    }


class _Directory:
    """A cluster's temporary data directory, its id, and the address of the test hub."""

    def __init__(self, hub: HubAddress) -> None:
        self._directory = make_temporary_directory()
        self.path = self._directory.path
        self.cluster_id = uuid_text(random_uuid(random.SystemRandom()))
        self.hub = hub

    def remove(self) -> None:
        self._directory.remove()


@asynccontextmanager
async def _nodes(options: Options, keys: dict[str, str], hub: HubPort) -> AsyncIterator[str]:
    """Run each node in a process of its own, and yield the bootstrap servers."""
    assert options.nodes is not None
    processes = Processes(patience=NODE_PATIENCE)
    cluster = KafkaCluster(
        options.nodes,
        keys,
        in_process=False,
        port=options.port,
        processes=processes,
        host=options.host,
        make_directory=partial(_Directory, hub.address),
    )
    try:
        # In threads, because the nodes need the hub of this event loop in order to start.
        for node in cluster.nodes:
            await trio.to_thread.run_sync(partial(node.start, wait=False))
        for node in cluster.nodes:
            await trio.to_thread.run_sync(node.wait)
        yield ",".join(address_text(each.host, each.port) for each in cluster.nodes)
    finally:
        pass_on_logs(hub.address)
        processes.is_log_wanted = False  # the last nodes would warn of the loss of the first
        cluster.end()
