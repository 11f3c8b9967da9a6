"""Runs one broker, stops and starts it in the same process, and serves calls from the test hub.

The test hub (`Hub`) coordinates the test operations of all nodes, and holds the fault rules and the
clock.
"""

import time
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.broker.node.addresses import broker_address
from kbroker.broker.node.broker import Broker, make_data_directory, socket_network
from kbroker.broker.node.directories.formatting import check_release
from kbroker.broker.node.directories.log_paths import LogPaths, is_all_temporary, log_paths
from kbroker.broker.node.errors import StartupError
from kbroker.broker.node.stored_topics import check_stored_topics
from kbroker.common.containment import contained
from kbroker.common.events import LISTENER, Kind
from kbroker.common.failures import Failures, failures_text
from kbroker.config import BrokerConfig, ConfigError
from kbroker.config.checks.roles import has_one_controller, meets_others
from kbroker.config.parsers.listeners import (
    client_listeners,
    inter_broker_listener,
    secure_listeners,
)
from kbroker.config.unknown_keys import check_names
from kbroker.harness.control.calls import Calls, HubCalls, ask_hub
from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.harness.control.link import LinkClosed, plain_nursery
from kbroker.harness.control.rules import FILL_DISK, REFUSE_CONNECTIONS, REQUEST, FaultRule
from kbroker.harness.control.targets import Filter
from kbroker.storage.errors import StorageError

from . import ageing, expiry, schema_ids, seed_notes
from .appending import append_batches
from .authentication import AuthenticationFaults
from .disk import ControlledDisk
from .exchange import exchange
from .files import read_files, was_used, write_files
from .kept_keys import kept_keys
from .leadership import coordinator_epochs, why_unsettled
from .network import ControlledNetwork
from .readers import loaded_share_partitions, matched_topics
from .tap import Tap

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Iterator

    from kbroker.broker.metrics.node import NodeMetrics
    from kbroker.broker.node.assembly import Parts
    from kbroker.broker.node.settings import BrokerSettings
    from kbroker.common.clock import Clock
    from kbroker.common.network.transport import Network, Stream
    from kbroker.harness.control.calls import (
        AgentStatus,
        Assigned,
        Files,
        HubMethod,
        Observed,
        SeedNotes,
        SeedState,
    )
    from kbroker.harness.control.journal import Dropped, PackedEntry
    from kbroker.harness.control.link import Call
    from kbroker.harness.control.messages import Fields
    from kbroker.wire.errors import ErrorCode

    from .observing.observer import Observer

# A producer that outlives a reset must not share its id with a new one, or the broker would drop
# the batches of one as duplicates of the other's. So each reset begins a new range of ids.
PRODUCER_IDS_A_RESET: Final = 1_000_000_000
FORMATTED_BYTES_MAX: Final = 64 << 20
# The results of these calls say which of their items have failed, and the others are still good.
_WITH_ERRORS_IN_RESULT: Final = (Calls.exchange.__name__, Calls.look_up.__name__)


def _live_brokers(parts: Parts) -> set[int]:
    return {each.broker_id for each in parts.controller.image.brokers.values() if not each.fenced}


def _client_protocols(config: BrokerConfig) -> tuple[str, ...]:
    try:
        secure = secure_listeners(config)
        return tuple(secure.get(each.name, "PLAINTEXT") for each in client_listeners(config))
    except ConfigError:
        return ()  # the start of the broker reports it


class _Run:
    """One run of the broker, from its start to its stop."""

    def __init__(self, broker: Broker) -> None:
        self.broker = broker
        self.scope = trio.CancelScope()
        self.started = trio.Event()
        self.stop = trio.Event()
        self.ended = trio.Event()


class Agent(Calls):
    """Starts, stops and inspects one broker on behalf of the `Hub`, which runs test operations.

    `Calls` documents the methods that the hub calls.
    """

    _disk_class: type[ControlledDisk] = ControlledDisk

    def __init__(
        self,
        settings: BrokerSettings,
        call_hub: Call,
        *,
        network: Network | None = None,
        clock: Clock | None = None,
    ) -> None:
        """Create the agent without starting the broker."""
        self.addresses: list[tuple[str, int]] = []
        self._settings = settings
        self._node_id = settings.config.node_id
        self._call_hub = call_hub
        # The hub is told at once, because this process may be killed.
        self._failures = Failures(
            lambda failure: self._notify(HubCalls.failed, **failure._asdict())
        )
        self._disk = self._disk_class(is_temporary=is_all_temporary(settings))
        self._network = ControlledNetwork(network or socket_network(settings.config))
        self._clock = clock
        self._tap = Tap(self._network, call_hub)
        self._authentication = AuthenticationFaults(
            lambda rule_id: self._notify(HubCalls.take, rule=rule_id)
        )
        if settings.config.kbroker_chaos is not None or settings.config.kbroker_drill is not None:
            from kbroker.harness.control.chaos.scout import Scout

            self._tap.scout = Scout(
                call_hub,
                lambda each: self._tap.members.has_member(each),
                is_thorough=settings.config.kbroker_drill is not None,
            )
        self._observer: Observer | None = None
        if settings.config.is_checked:
            from .observing.interceptor import Interceptor
            from .observing.observer import Observer

            self._observer = Observer(self._network.is_connected)
            self._tap.around = Interceptor(self._observer, self._tap.journal).around
        self._state: Fields = {"version": -1}
        self._log_dirs: list[str] = []
        self._metadata_dir = ""
        self._other_brokers: set[int] = set()  # as last seen
        self._is_new = False
        self._formatted: Files | None = None  # the data before the first run wrote anything
        self._run: _Run | None = None
        self._parts: Parts | None = None
        self._metrics: NodeMetrics | None = None
        self._exchanges: list[trio.CancelScope] = []
        self._nursery: trio.Nursery

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Register with the test hub and run the broker in the block. Raises `Broker`'s errors."""
        with ExitStack() as stack:
            stack.callback(self._network.close)
            paths, is_own = self._find_directories(stack)
            self._is_new = not any(map(was_used, self._log_dirs))
            config = self._settings.config
            modes = (config.is_checked, config.kbroker_check_allow, config.kbroker_chaos)
            drill = (config.kbroker_drill, config.kbroker_drill_dir)
            protocols = _client_protocols(config)
            state = await ask_hub(
                self._call_hub,
                HubCalls.join,
                node=self._node_id,
                modes=(*modes, config.release.name, config.kbroker_strict, *drill, protocols),
                storage=(*paths, kept_keys(config.static)),
            )
            await self.set_state(state=state)
            async with plain_nursery() as self._nursery:
                await self.start()
                yield
                await (self.kill() if is_own else self.stop())

    async def wait_loaded(self) -> None:
        """Wait until all groups and transactions are loaded."""
        if self._run is not None and self._parts is not None:
            await self._run.broker.wait_loaded()

    async def connect_to_broker(self, host: str, port: int) -> Stream:
        """Connect to another broker with the credentials of this one. Raises OSError."""
        if self._parts is None:
            raise ConnectionRefusedError(f"node {self._node_id} has stopped")
        return await self._parts.peers.connect(host, port)

    async def handle(self, name: str, arguments: Fields) -> Any:
        """Serve a remote call from the test hub: run this object's method called `name`.

        Raises ControlError if the broker has contained an exception in the work of this call.
        """
        with Failures(self._failures.add).collecting() as failures, self._noting_events():
            try:
                result = await getattr(self, name)(**arguments)
            except ControlError as error:
                if failures.texts:
                    raise ControlError(f"{error} {failures_text(failures.texts)}") from error
                raise
        if failures.texts and name not in _WITH_ERRORS_IN_RESULT:
            raise ControlError(failures_text(failures.texts))
        return result

    def _find_directories(self, stack: ExitStack) -> tuple[LogPaths, bool]:
        """Return the log directories, and whether a temporary one had to be made."""
        paths = log_paths(self._settings.config, self._settings.data_dir)
        is_own = paths is None
        if paths is None:
            path = make_data_directory(stack, self._disk)
            self._settings = replace(self._settings, data_dir=path)
            paths = log_paths(self._settings.config, path)
            assert paths is not None
        self._log_dirs = list(dict.fromkeys([*paths.directories, paths.metadata]))
        self._metadata_dir = paths.metadata
        return paths, is_own

    @property
    def _serving(self) -> Parts:
        if self._parts is None or self._run is None or not self._run.started.is_set():
            raise ControlError(f"Node {self._node_id} is not running.")
        return self._parts

    async def _live(self, run: _Run) -> None:
        self._network.begin_run()
        try:
            with run.scope, self._failures.collecting(), self._noting_events():
                async with run.broker:
                    self.addresses = run.broker.addresses
                    self._apply_state()
                    run.started.set()
                    await run.stop.wait()
        finally:
            for scope in self._exchanges:
                scope.cancel()
            if self._parts is not None:
                self._other_brokers = _live_brokers(self._parts)
                self._parts.store.release_files()
            self._disk.release_locks()
            self._run = self._parts = self._metrics = None
            if self._observer is not None:
                self._observer.set_parts(None)
            run.ended.set()

    def _static_config(self, release: str | None) -> BrokerConfig:
        """Return the node's static config, with `kbroker.release` set to `release` if given."""
        other = {} if release is None else {BrokerConfig.kbroker_release.name: release}
        return BrokerConfig({**self._settings.config.static, **other})

    def _on_assembled(self, parts: Parts) -> None:
        self._parts = parts
        if self._observer is not None:
            self._observer.set_parts(parts)
        self._settings = replace(
            self._settings, topics=(), later_topics=(), cluster_id=parts.services.cluster_id
        )
        if self._is_new and self._formatted is None:
            self._formatted = read_files(self._log_dirs, FORMATTED_BYTES_MAX)
        services = parts.services
        services.refused_batches.on_logged = lambda it: self._note_event("batch", str(it), it.topic)
        services.on_auto_creation.append(self._note_auto_creation)
        if parts.strictness is not None:
            parts.strictness.on_refusal = self._note_refusal
        if self._state["has_tap"]:
            self._tap.install(parts.dispatcher, parts.services)
            assert self._run is not None
            self._authentication.install(self._run.broker.client_security())
        if self._state["has_metrics"]:
            from kbroker.broker.metrics.node import NodeMetrics

            self._metrics = NodeMetrics(parts)
        self._apply_state()

    @contextmanager
    def _noting_events(self) -> Iterator[None]:
        token = LISTENER.set(self._note_event if self._state.get("has_tap") else None)
        try:
            yield
        finally:
            LISTENER.reset(token)

    def _note_event(self, kind: Kind, text: str, *about: str | None) -> None:
        self._notify(HubCalls.event, event=(time.time(), kind, text, *about))

    def _note_auto_creation(self, topic_id: bytes, name: str) -> None:
        self._notify(HubCalls.auto_created, topic_id=topic_id)
        self._note_event("topic", f"created the topic {name} automatically", name)

    async def _note_refusal(self, api: str, code: ErrorCode) -> None:
        await self._tell_hub(HubCalls.refused, kind=f"{api} with {code.name}")

    def _notify[**P](
        self, method: HubMethod[P, Any], /, *unused: P.args, **arguments: P.kwargs
    ) -> None:
        self._nursery.start_soon(lambda: self._tell_hub(method, *unused, **arguments))

    async def _tell_hub[**P](
        self, method: HubMethod[P, Any], /, *unused: P.args, **arguments: P.kwargs
    ) -> None:
        # The hub's reports and rules end with it.
        with contained(f"the call {method.__name__} of the hub"), suppress(LinkClosed):
            await ask_hub(self._call_hub, method, *unused, **arguments)

    def _apply_state(self) -> None:
        state = self._state
        rules = {
            each["id"]: FaultRule.from_fields(each)
            for each in state["rules"]
            if each["node"] in (None, self._node_id) or each["until"]  # any node may get the lookup
        }
        kinds = [rule.kind for rule in rules.values()]
        self._tap.rules = {key: rule for key, rule in rules.items() if rule.kind == REQUEST}
        self._authentication.rules = rules
        self._tap.is_refusing = REFUSE_CONNECTIONS in kinds
        self._tap.pause.set(state["is_paused"])
        self._disk.can_fill = state["has_tap"]
        self._disk.is_full = FILL_DISK in kinds
        self._network.refuse([port for _, port in self.addresses if self._tap.is_refusing])
        self._network.cut(state["cut_ports"])
        if self._parts is not None:
            ageing.set_clock(self._parts, state["clock"])
            self._parts.services.producer_ids.base = state["resets"] * PRODUCER_IDS_A_RESET

    async def set_state(self, *, state: Fields) -> None:
        if state["version"] > self._state["version"]:
            self._state = state
            self._apply_state()

    async def begin(self) -> None:
        if self._run is None:
            settings = self._settings
            # Start from the static config: the last run has added its dynamic values.
            if self.addresses or self._state["release"]:
                settings = replace(settings, config=self._static_config(self._state["release"]))
            broker = Broker(
                settings,
                clock=self._clock,
                disk=self._disk,
                network=self._network,
                on_assembled=self._on_assembled,
            )
            self._run = _Run(broker)
            self._nursery.start_soon(self._live, self._run)

    async def start(self) -> None:
        await self.begin()
        assert self._run is not None
        await self._run.started.wait()

    async def stop(self) -> None:
        if (run := self._run) is not None and run.started.is_set():
            run.stop.set()
            await run.ended.wait()
        else:
            await self.halt()

    async def halt(self) -> None:
        if (run := self._run) is not None:
            run.scope.cancel()
            await run.ended.wait()

    async def kill(self) -> None:
        if self._run is not None:
            self._run.broker.abandon()
        await self.halt()

    async def status(self) -> AgentStatus:
        ports = self._network.ports
        if self._run is None or not self._run.started.is_set():
            return {"state": "stopped" if self._run is None else "starting", "ports": ports}
        controller = self._serving.controller
        listener = inter_broker_listener(self._settings.config)
        return {
            "state": "running",
            "ports": ports,
            "listening": self.addresses[0],
            "client_ports": [port for _, port in self.addresses],
            "address": broker_address(controller.image, listener, self._node_id),
            "metadata_offset": controller.applied_offset,
        }

    async def other_nodes(self) -> list[int]:
        found = {
            int(each.partition("@")[0]) for each in self._settings.config.controller_quorum_voters
        }
        if self._parts is not None:
            self._other_brokers = _live_brokers(self._parts)
        return sorted((found | self._other_brokers) - {self._node_id})

    async def exchange(self, *, frame: bytes, address: tuple[str, int]) -> bytes:
        parts = self._serving
        with trio.CancelScope() as scope:
            self._exchanges.append(scope)
            try:
                return await exchange(parts, frame, address)
            finally:
                self._exchanges.remove(scope)
        raise ControlError(f"Node {self._node_id} has stopped.")

    async def metrics(self) -> list[bytes]:
        return [] if self._metrics is None else await self._metrics.pages()

    async def why_not_ready(self) -> str | None:
        from kbroker.broker.metrics.node import why_not_ready

        return why_not_ready(self._serving)

    async def formatted(self) -> Files | None:
        return self._formatted

    async def check_stored_topics(self, *, wanted: dict[str, dict[str, str]]) -> None:
        parts = self._serving
        image, config = parts.controller.image, parts.services.config
        try:
            await check_stored_topics(wanted, image, config, parts.member.channel)
        except StartupError as error:
            raise ControlError(str(error)) from error

    async def read_seed_state(self) -> SeedState:
        config, notes = self._settings.config, None
        if not self._disk.is_temporary:
            notes = await trio.to_thread.run_sync(seed_notes.read, self._disk, self._metadata_dir)
        reseeded = list(config.kbroker_topics_reseed)
        return {"notes": notes, "meets_others": meets_others(config), "reseeded": reseeded}

    async def is_only_broker(self) -> bool:
        brokers = self._serving.controller.image.brokers  # a starting one is there, but fenced
        return len(brokers) == 1 and has_one_controller(self._settings.config)

    async def write_seed_notes(self, *, notes: SeedNotes) -> None:
        await trio.to_thread.run_sync(seed_notes.write, self._disk, self._metadata_dir, notes)

    async def keep_schema_ids(self, *, last_ids: dict[str, int]) -> dict[str, int]:
        if self._disk.is_temporary:
            return {}
        place = self._disk, self._metadata_dir
        return await trio.to_thread.run_sync(schema_ids.keep, *place, last_ids)

    async def read_files(self, *, bytes_max: int) -> Files:
        try:
            return await trio.to_thread.run_sync(read_files, self._log_dirs, bytes_max)
        except OSError as error:
            raise ControlError(f"Cannot read the data of node {self._node_id}: {error}.") from error

    async def checkpoint(self) -> list[str]:
        await self._serving.replicas.maintenance.checkpoint_offsets()
        return [f"{each.topic}-{each.index}" for each in self._serving.table if each.is_leader]

    async def write_files(self, *, files: Files) -> None:
        self._tap.journal.clear()
        try:
            await trio.to_thread.run_sync(write_files, self._log_dirs, files)
        except OSError as error:
            raise ControlError(
                f"Cannot write the data of node {self._node_id}: {error}."
            ) from error

    async def requests(
        self, *, wanted: tuple[Any, ...], failed: bool | None, last: int | None
    ) -> tuple[list[PackedEntry], Dropped]:
        found = self._tap.journal.find(Filter(*wanted), failed, last)
        return [each.packed() for each in found], self._tap.journal.dropped

    async def hand_over_requests(self) -> tuple[list[PackedEntry], Dropped]:
        return self._tap.journal.hand_over()

    @property
    def _observing(self) -> Observer:
        if self._observer is None:
            raise ControlError(f"Node {self._node_id} was started without kbroker.check.")
        return self._observer

    async def observed(self, *, until_s: float) -> Observed:
        return self._observing.hand_over(until_s)

    async def look_up(self, *, spans: list[tuple[tuple[Any, ...], int, int]]) -> list[Any]:
        return await self._observing.look_up(spans)

    async def coordinator_partition(self, *, key: str, is_group: bool) -> int:
        services = self._serving.services
        return (services.groups if is_group else services.transactions).partition_for(key)

    async def leadership(self, *, away: list[int], running: list[int]) -> tuple[str | None, int]:
        controller = self._serving.controller
        return why_unsettled(controller, away, running), coordinator_epochs(controller.image)

    async def readers(self, *, topics: list[str]) -> list[tuple[Any, ...]]:
        return list(map(tuple, self._tap.readers.find(self._serving.services, topics)))

    async def assigned(self) -> Assigned:
        return self._tap.members.assigned(self._serving.services)

    async def pending_members(self, *, group: str) -> list[str]:
        shard = None if self._observer is None else self._observer.shard_of(group)
        return list(getattr(shard and shard.groups.get(group), "pending_joins", ()))

    async def matched_topics(self, *, group: str) -> list[str] | None:
        return matched_topics(self._serving, group)

    async def share_partitions(self, *, group: str) -> list[tuple[str, int]]:
        return loaded_share_partitions(self._serving.services, group)

    async def expire_sessions(self, *, by_ms: int) -> None:
        await ageing.expire_sessions(self._serving, self._tap.members, by_ms)

    async def expire_state(self) -> None:
        await ageing.expire_state(self._serving)

    async def expire_producers(self, *, topic: str) -> int:
        return expiry.expire_producers(self._serving, topic)

    async def expire_rebalance(self, *, group: str) -> int:
        return expiry.expire_rebalance(self._serving, group)

    async def expire_locks(self, *, group: str) -> int:
        return expiry.expire_locks(self._serving, group)

    async def extend_sessions(self, *, by_ms: int) -> int:
        return expiry.extend_sessions(self._serving, by_ms)

    async def close_idle_connections(self) -> int:
        return expiry.close_idle_connections(self._serving, self._tap.members)

    async def evict_fetch_sessions(self) -> int:
        return self._serving.services.fetch_sessions.evict_consumers()

    async def overdraw_mutations(self, *, client_id: str, partitions: int) -> None:
        from .mutations import overdraw  # not needed for a start

        await overdraw(self._serving.services, client_id, partitions)

    async def change_ports(self, *, ports: list[int] | None) -> list[int]:
        assert self._run is None, "its listeners are in use"
        old = [port for _, port in self.addresses]
        try:
            new = self._network.change_ports(dict(zip(old, ports or [0] * len(old), strict=True)))
        except OSError as error:
            raise ControlError(f"Node {self._node_id} gets no other port: {error}.") from error
        self.addresses = [(host, new[port]) for host, port in self.addresses]
        return old

    async def check_release(self, *, release: str) -> None:
        try:
            config = self._static_config(release)
            check_names(config)
            check_release(self._disk, self._log_dirs, config.release)
        except (ConfigError, StorageError) as error:
            sentence = str(error).removesuffix(".")
            raise InvalidArgument(
                f"Node {self._node_id} cannot run as {release}: {sentence}."
            ) from error

    async def end_offsets(self) -> dict[tuple[bytes, int], int]:
        return ageing.end_offsets(self._serving)

    async def age_logs(self) -> None:
        await ageing.age_logs(self._serving)

    async def append_batches(
        self, *, topic: str, partition: int, batches: list[tuple[int, bytes, int]]
    ) -> int:
        return append_batches(self._serving.services, topic, partition, batches)

    async def compact(self, *, topic: str) -> None:
        await ageing.compact(self._serving, topic)
