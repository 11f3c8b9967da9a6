"""One broker: opens its directories, creates its parts, starts them, and stops them in reverse.

    async with Broker(settings) as broker:
        broker.addresses          # clients are served from here on, small coordinators included

Order of the start: addresses (bound, not served yet), log directories, controller, registration,
logs that the metadata image names, a report of their directories, unfencing, small coordinators,
clients, large coordinators. Everything that runs is a task of the nurseries in `_serve`. At the end
of the `async with`, requests in flight are answered, the logs are flushed and closed, and nothing
is left running.
"""

import contextlib
import logging
import os
import random
from functools import partial
from typing import TYPE_CHECKING, Self

import trio

from kbroker.broker.server.binding import BoundListeners
from kbroker.common.clock import SystemClock
from kbroker.common.network.transport import SocketNetwork
from kbroker.common.temporary import TemporaryDirectory, temporary_root
from kbroker.config import ConfigError
from kbroker.config.checks.roles import BROKER, meets_others
from kbroker.config.parsers.listeners import secure_listeners
from kbroker.config.unknown_keys import check_names, notice
from kbroker.controller.features import UnsupportedLevel
from kbroker.controller.raft.log import LostMetadata
from kbroker.controller.topic_names import InvalidStoredName
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.errors import (
    DiskFull,
    OutOfInodes,
    StorageError,
    is_out_of_space,
)
from kbroker.wire.errors import ErrorCode, RequestError

from .addresses import bind, controller_listener_settings, listeners
from .assembly import Parts, assemble
from .directories.log_paths import LogPaths, is_all_temporary, log_paths
from .directories.opening import Node, open_node
from .directory_status import UnreportedDirectoryFailure
from .errors import BrokerStopped, StartupError
from .quorum_config import controller_endpoints
from .registration import registration_request
from .stored_topics import check_stored_topics, cleanup_configs
from .topics import creatable, create_topic, create_when_possible

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Iterator, Mapping
    from types import TracebackType

    from kbroker.client.connection import Connect
    from kbroker.common.clock import Clock
    from kbroker.common.network.transport import Network
    from kbroker.config import BrokerConfig
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.controller.image.parts import EndpointImage
    from kbroker.security.authentication.sides import ListenerSecurity
    from kbroker.storage.disk.interface import Disk

    from .replica_keeping import ReplicaKeeping
    from .security.authentication import NodeAuthentication
    from .settings import BrokerSettings

# Controlled shutdown timeouts: for a lone broker, and for one that can hand over leadership.
LEAVE_ALONE_S = 0.5
LEAVE_S = 10.0
# How long a controller without a broker stays for brokers that are told to stop at the same time.
LINGER_S = 0.3
# Group state loaded before clients are served (tens of milliseconds). The rest loads afterwards.
LOADED_AT_START_BYTES = 4 << 20

log = logging.getLogger("kbroker.broker")


class Broker:
    """A broker as an asynchronous context manager. Several may run in one process.

    Tests can pass their own clock, disk, network and random generator.
    """

    def __init__(
        self,
        settings: BrokerSettings,
        *,
        clock: Clock | None = None,
        disk: Disk | None = None,
        network: Network | None = None,
        rng: random.Random | None = None,
        on_assembled: Callable[[Parts], None] | None = None,
    ) -> None:
        """`on_assembled` gets the broker's parts before any of them runs."""
        config = settings.config
        self._settings = settings
        self._config = config
        self._clock = clock or SystemClock()
        self._disk = disk or OsDisk(is_temporary=is_all_temporary(settings))
        self._network = network or socket_network(config)
        self._on_assembled = on_assembled
        self._is_abandoned = False
        self._metadata_dir = ""  # once the node is being opened
        self._rng = rng or random.SystemRandom()
        self._parts: Parts | None = None  # once the node is open
        self._authentication: NodeAuthentication | None = None
        self._lifetime: contextlib.AbstractAsyncContextManager[None] | None = None
        self.addresses: list[tuple[str, int]] = []

    async def __aenter__(self) -> Self:
        self._lifetime = self._run()
        try:
            await self._lifetime.__aenter__()
        except BaseExceptionGroup as group:
            for each in leaves(group):
                if isinstance(each, StartupError):
                    raise each from None
                if isinstance(each, StorageError):
                    raise StartupError(self._damage_text(each) or _start_sentence(each)) from each
                if isinstance(each, LostMetadata):
                    raise StartupError(self._lost_metadata_text(each)) from each
                if isinstance(each, UnsupportedLevel | InvalidStoredName):
                    raise StartupError(f"{each}.") from each
                if isinstance(each, RequestError) and each.code is ErrorCode.KAFKA_STORAGE_ERROR:
                    raise StartupError(f"the controller cannot write: {each}.") from each
            raise
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> bool | None:
        assert self._lifetime is not None
        try:
            return await self._lifetime.__aexit__(kind, error, traceback)
        except StorageError as failure:
            raise BrokerStopped(f"{failure}: the next start will check the logs.") from failure
        except BaseExceptionGroup as group:
            causes = list(leaves(group))
            if error is not None and all(each is error for each in causes):
                return False  # re-raise the body's error without nursery groups
            for each in causes:
                if isinstance(each, StartupError):
                    raise each from None
                if isinstance(each, StorageError):
                    # The metadata log or the last log directory has failed.
                    raise BrokerStopped(self._damage_text(each) or f"{each}.") from each
                if isinstance(each, LostMetadata):
                    raise BrokerStopped(self._lost_metadata_text(each)) from each
                if isinstance(each, UnreportedDirectoryFailure | InvalidStoredName):
                    raise BrokerStopped(f"{each}.") from each
            raise

    def _damage_text(self, error: StorageError) -> str | None:
        from .directories.refusals import damaged_metadata_text

        text = damaged_metadata_text(error, self._config, self._metadata_dir)
        return text and f"{text}."

    def _lost_metadata_text(self, error: LostMetadata) -> str:
        from .directories.refusals import lost_metadata_text

        assert self._parts is not None
        end_offset = self._parts.controller.raft_node.log.end_offset
        return f"{lost_metadata_text(error, end_offset, self._metadata_dir)}."

    async def wait_loaded(self) -> None:
        """Wait until all groups and transactions are loaded."""
        assert self._parts is not None
        await self._parts.groups.wait_loaded()
        await self._parts.transactions.wait_loaded()

    def client_security(self) -> list[ListenerSecurity]:
        """Return the TLS and SASL state of the client listeners, once the parts are assembled."""
        found = {} if self._authentication is None else self._authentication.listeners
        return [found[each.name] for each in listeners(self._config) if each.name in found]

    def abandon(self) -> None:
        """Leave the logs unflushed and the directories locked at the end, as in a crash."""
        self._is_abandoned = True

    @contextlib.asynccontextmanager
    async def _run(self) -> AsyncIterator[None]:
        config = self._config
        _check_names(config)
        authentication = self._authentication = self._load_authentication()
        if (without_effect := notice(config)) is not None:
            log.warning(without_effect)
        with contextlib.ExitStack() as stack:
            bound = BoundListeners(self._network)
            stack.callback(bound.close)
            if BROKER in config.process_roles:
                self.addresses += [bind(bound, each, authentication) for each in listeners(config)]
            of_controllers = BoundListeners(self._network)
            stack.callback(of_controllers.close)
            endpoints = controller_endpoints(
                config,
                {
                    each.name: bind(of_controllers, each, authentication)
                    for each in controller_listener_settings(config)
                },
            )
            if BROKER not in config.process_roles:
                self.addresses += [(each.host, each.port) for each in endpoints.values()]
            node = self._open_node(stack, endpoints)
            try:
                self._leave_pid(stack, node)
                self._parts = assemble(
                    node,
                    bound,
                    of_controllers,
                    config,
                    clock=self._clock,
                    disk=self._disk,
                    network=self._network,
                    authentication=authentication,
                    rng=self._rng,
                )
                if self._on_assembled is not None:
                    self._on_assembled(self._parts)
                async with self._serve(node, self._parts):
                    yield
            except BaseException as failure:
                try:
                    await self._close(node, failure)
                except StorageError as error:
                    log.error("%s", error)  # the original error takes precedence
                raise
            await self._close(node)

    def _load_authentication(self) -> NodeAuthentication | None:
        """Return None if all listeners are PLAINTEXT. Raises StartupError for invalid settings."""

        def image() -> MetadataImage:
            assert self._parts is not None
            return self._parts.controller.image

        try:
            if not secure_listeners(self._config):
                return None
            from .security.authentication import NodeAuthentication

            return NodeAuthentication(self._config, image, self._clock)
        except ConfigError as error:
            raise StartupError(str(error)) from error

    def _open_node(
        self, stack: contextlib.ExitStack, endpoints: Mapping[str, EndpointImage]
    ) -> Node:
        """Open the data directories and the metadata log. Raises StartupError on failure."""
        config = self._config
        paths = log_paths(config, self._settings.data_dir)
        is_temporary = paths is None
        if paths is None:
            path = make_data_directory(stack, self._disk)
            paths = LogPaths([path], config.metadata_log_dir or path)
        self._metadata_dir = paths.metadata
        connect: Connect = self._network.open_stream
        if self._authentication is not None:
            connect = self._authentication.secure(connect, config.controller_listener_names[0])
        try:
            return open_node(
                self._disk,
                paths,
                config,
                connect=connect,
                connect_plain=self._network.open_stream,
                endpoints=endpoints,
                rng=self._rng,
                clock=self._clock,
                is_temporary=is_temporary,
                cluster_id=self._settings.cluster_id,
                reserve_bytes=self._settings.reserve_bytes,
                first_min_isr=self._settings.first_min_isr,
            )
        except DiskFull as error:
            raise StartupError(_start_sentence(error)) from error
        except (StorageError, ValueError) as error:
            raise StartupError(f"{error}.") from error

    def _leave_pid(self, stack: contextlib.ExitStack, node: Node) -> None:
        """Write the pid file.

        This comes late in the start, so that a second broker started by mistake fails before it.
        """
        path = self._config.kbroker_pid_file
        if path is not None:
            content = f"{os.getpid()}\n".encode()
            try:
                node.store.spend_reserve_on(
                    lambda: self._disk.write_file_atomic(path, content, sync=False)
                )
            except StorageError as error:
                raise StartupError(f"cannot write the process id: {error}.") from error
            stack.callback(self._disk.unlink, path)

    @contextlib.asynccontextmanager
    async def _serve(self, node: Node, parts: Parts) -> AsyncIterator[None]:
        """Run every task that outlives the client connections."""
        async with trio.open_nursery() as logs:
            await logs.start(parts.replicas.flusher.run)
            logs.start_soon(parts.table.rolls.run)
            if self._authentication is not None:
                await self._authentication.start(logs)
            async with trio.open_nursery() as state:
                if BROKER in self._config.process_roles:
                    async with self._serve_as_broker(node, parts, state, logs):
                        yield
                else:
                    await state.start(parts.member.run)
                    await logs.start(parts.replicas.maintenance.run)
                    yield
                    if _has_others(parts.controller.image, self._config.node_id):
                        await trio.sleep(LINGER_S)
                await parts.controller.condense()
                await parts.controller.resign()
                state.cancel_scope.cancel()
            logs.cancel_scope.cancel()

    @contextlib.asynccontextmanager
    async def _serve_as_broker(
        self, node: Node, parts: Parts, state: trio.Nursery, logs: trio.Nursery
    ) -> AsyncIterator[None]:
        controller, registration, groups = parts.controller, parts.registration, parts.groups
        parts.services.controller_requests.start(state.start_soon)
        await state.start(parts.peers.run)
        await state.start(groups.run)
        await state.start(parts.services.shares.run)
        await state.start(parts.transactions.run)
        await state.start(parts.transaction_gate.run)
        await state.start(parts.member.run)
        request = registration_request(
            self._config,
            node.cluster_id,
            zip(listeners(self._config), self.addresses, strict=True),
            log_dirs=node.store.directory_ids,
            previous_broker_epoch=node.closed_epoch,
            rng=self._rng,
        )
        try:
            await registration.register(
                request,
                self._config.initial_broker_registration_timeout_ms,
                node.store.damaged_replicas,
                image=controller.image,
                prepare=partial(_report_logs, parts.replicas),
            )
        except RequestError as error:
            raise StartupError(f"cannot register with the controller: {error}") from error
        # Start heartbeats now: the next steps may outlast the broker's session.
        await state.start(registration.run)
        await state.start(parts.replicas.assignments.run)
        await state.start(parts.replicas.withdrawals.run)
        await state.start(parts.replicas.isr_changes.run)
        await state.start(parts.replicas.fetchers.run)
        await registration.wait_until_unfenced_in(controller.image)
        wanted = cleanup_configs((*self._settings.topics, *self._settings.later_topics))
        await check_stored_topics(wanted, controller.image, self._config, parts.member.channel)
        await self._create_topics(parts, state)
        if users := self._config.kbroker_scram_users:
            from .security.users import set_users

            await set_users(users, parts.member.channel, controller.image)
        await groups.wait_loaded(LOADED_AT_START_BYTES)
        await parts.transactions.wait_loaded(LOADED_AT_START_BYTES)
        await logs.start(parts.replicas.maintenance.run)
        await logs.start(parts.replicas.cleaner.run)
        await logs.start(parts.replicas.failures.run)
        await state.start(parts.replicas.moves.run)
        async with self._serve_clients(parts):
            yield
            if _has_others(controller.image, self._config.node_id):
                # Keep serving until other brokers lead, so that no request fails meanwhile.
                await registration.leave(LEAVE_S)
        await registration.leave(LEAVE_ALONE_S)

    @contextlib.asynccontextmanager
    async def _serve_clients(self, parts: Parts) -> AsyncIterator[None]:
        async with trio.open_nursery() as clients:
            if parts.strictness is not None:
                parts.strictness.nursery = clients
            try:
                await clients.start(parts.server.run, self._config.socket_listen_backlog_size)
            except OSError as error:
                raise StartupError(f"cannot listen: {error.strerror}.") from error
            parts.groups.begin_large_loads()
            parts.transactions.begin_large_loads()
            yield
            parts.stopping.set()
            parts.services.shares.shutdown()
            for each in parts.table:
                each.wake()
            parts.groups.shutdown()
            parts.transactions.shutdown()
            parts.server.stop()

    async def _close(self, node: Node, failure: BaseException | None = None) -> None:
        if self._is_abandoned:
            return
        if node.is_temporary:
            node.store.discard()
        else:
            epoch = -1 if self._parts is None else _registered_epoch(self._parts, failure)
            if epoch < 0:
                epoch = node.closed_epoch  # it never registered: the last clean stop still counts
            with trio.CancelScope(shield=True):
                await node.close(epoch)

    async def _create_topics(self, parts: Parts, nursery: trio.Nursery) -> None:
        for spec in self._settings.topics:
            if spec.replicas is not None:
                is_alone = not meets_others(self._config)
                await nursery.start(create_when_possible, parts.member.channel, spec, is_alone)
                continue
            try:
                await create_topic(parts.member.channel, creatable(spec))
            except RequestError as error:
                raise StartupError(f"cannot create topic {spec.name}: {error}") from error


def _registered_epoch(parts: Parts, failure: BaseException | None) -> int:
    """Return the broker epoch, or -1 if it has none or got it from a controller that it refuses."""
    is_refusal = isinstance(failure, BaseExceptionGroup) and failure.subgroup(LostMetadata)
    if is_refusal and not parts.registration.is_in(parts.controller.image):
        return -1
    return parts.registration.broker_epoch


def _has_others(image: MetadataImage, node_id: int) -> bool:
    """Return True if another broker is active."""
    return any(each.is_active for each in image.brokers.values() if each.broker_id != node_id)


async def _report_logs(replicas: ReplicaKeeping) -> bool:
    """Tell the controller where the logs are. Return False if they are not all open yet.

    It elects leaders when it unfences the broker, and only replicas in directories that it knows.
    A log that was just created may stand in for a missing one, so it is reported after that.
    """
    if not replicas.publisher.has_opened_logs:
        return False
    await replicas.assignments.tell_once(without=replicas.publisher.created_at_start)
    return True


def socket_network(config: BrokerConfig) -> SocketNetwork:
    """Create the real network, with the configured buffer sizes."""
    return SocketNetwork(
        send_buffer=config.socket_send_buffer_bytes,
        receive_buffer=config.socket_receive_buffer_bytes,
    )


def make_data_directory(stack: contextlib.ExitStack, disk: Disk) -> str:
    """Create a directory for as long as `stack` is open. Return its path, or raise StartupError."""
    root = temporary_root(os.environ)
    try:
        directory = TemporaryDirectory(root)
    except OSError as error:
        raise StartupError(f"cannot create a directory in {root}: {error.strerror}.") from error
    stack.callback(disk.remove_tree, directory.path)  # for a simulated disk, and to report errors
    stack.callback(directory.remove)  # before that, since Windows cannot remove it while it is held
    stack.callback(disk.abandon, directory.path)  # an exception may still refer to its files
    return directory.path


def _check_names(config: BrokerConfig) -> None:
    """Raise StartupError for a mistaken key."""
    try:
        check_names(config)
    except ConfigError as error:
        raise StartupError(str(error)) from error


def _start_sentence(error: StorageError) -> str:
    if isinstance(error, OutOfInodes):
        return (
            f"{error}. Delete 100 files outside the log directories on that disk, and start again."
        )
    if is_out_of_space(error):
        return f"{error}. Free 10 MB on that disk, and start again."
    return f"{error}."


def leaves(group: BaseExceptionGroup[BaseException]) -> Iterator[BaseException]:
    """Yield the exceptions in nested exception groups."""
    for each in group.exceptions:
        if isinstance(each, BaseExceptionGroup):
            yield from leaves(each)
        else:
            yield each
