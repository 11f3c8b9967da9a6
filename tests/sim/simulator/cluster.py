"""Several whole nodes in one simulated world, on one network.

    def test_something() -> None:
        async def story(cluster: SimCluster) -> None:
            await cluster.node(1).ready()
            async with cluster.client() as client: ...
            cluster.node(2).kill()
            cluster.network.cut({1}, {2, 3})

        simulate(story, nodes=3, seed=7)

The story is a process of the world too, on the host `client`. `trio.sleep` in it lets the world go
on.
"""

import re
from contextlib import asynccontextmanager, contextmanager, nullcontext
from functools import partial
from math import inf
from random import Random
from typing import TYPE_CHECKING
from zlib import crc32

import trio
from outcome import Error

from kbroker.broker.metadata_log import log as metadata_log
from kbroker.broker.node.broker import Broker
from kbroker.broker.node.directories.formatting import format_node, format_others
from kbroker.broker.node.directories.log_paths import LogPaths
from kbroker.broker.node.errors import BrokerStopped, StartupError
from kbroker.broker.node.settings import BrokerSettings
from kbroker.client.cluster import connect
from kbroker.config import BrokerConfig
from kbroker.controller.features import levels_of
from kbroker.storage.errors import DiskError
from kbroker.storage.log_dir.startup import open_log_dir
from kbroker.turns.driver import Turns
from kbroker.wire.errors import ErrorCode, RequestError

from .disk import PowerLoss, SimDisk
from .hosts import Wires
from .jobs import at_work, pause, run_together, without_threads
from .loop_syncs import MAY_SYNC, forbidden_callers
from .process import Process, current
from .world import World

if TYPE_CHECKING:
    from collections.abc import (
        AsyncIterator,
        Awaitable,
        Callable,
        Iterable,
        Iterator,
        Mapping,
        Sequence,
    )
    from contextlib import AbstractContextManager

    from outcome import Outcome

    from kbroker.broker.metadata_log.format import InitialVoters
    from kbroker.broker.node.assembly import Parts
    from kbroker.broker.partitions.partition import Partition
    from kbroker.client.cluster import Cluster
    from kbroker.config.parsers.topic_spec import TopicSpec
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.controller.raft.node import RaftNode
    from kbroker.security.authorization.authorizer import Authorizer

    from .trace import Trace

DATA = "/data"
MORE_DATA = "/more"  # a second log directory
CLUSTER = "simulated"
PORT = 9092
HERE = "client"
BEGAN_MS = 1_700_000_000_000  # the wall clock time at which the simulation starts
DAY_MS = 86_400_000
SYNC_S = (0.0002, 0.004)
LAPTOP_SYNC_S = (0.005, 0.019)
CALL_S = (0.000002, 0.00002)
LIMIT_S = 3600.0
PAUSING_SHARES = (0.1, 0.5, 1)  # of the steps that end their turn; a seed draws one
NODE_WAIT_S = 120.0  # for a start or an end; a broker gives up its registration after 60 s
UNREGISTERED = (ErrorCode.STALE_BROKER_EPOCH, ErrorCode.BROKER_ID_NOT_REGISTERED)
NOTICE_S = (
    0.5  # in which a process may still react to the error of a full disk that has space again
)
START_NOTICE_S = 5.0  # likewise for a start, which also closes its logs before it ends
OF_PARTITION = re.compile(r"/\w+/(?!__cluster_metadata-)[^/]+/")  # matches the path of a file


class Observer:
    """Is told of the events that change a node's files. This one ignores them."""

    def before_call(self, node: Node, operation: str, path: str) -> None:
        """Note a disk call that is about to take effect."""

    def after_write(self, node: Node, path: str, position: int, size: int) -> None:
        """Note that `size` bytes were written to a file."""

    def before_start(self, node: Node) -> None:
        """Note that a process is about to start."""

    def power_loss(self, node: Node) -> AbstractContextManager[None]:
        """Return the context in which the disk loses its unsynced writes."""
        return nullcontext()


class NodeDisk(SimDisk):
    """A disk whose calls take virtual time, in the calling thread or in the event loop.

    A sync on the event loop of a serving broker ends the simulation: see `loop_syncs.py`.
    """

    def __init__(
        self, world: World, name: str, clock: NodeClock, is_serving: Callable[[], bool]
    ) -> None:
        super().__init__(world.rng(f"disk of {name}"))
        self.sync_s = self.usual_sync_s = SYNC_S  # a fault changes only the first
        self.call_s = CALL_S
        self.is_gone = False  # for a process that was killed
        # When the current process last got each injected error, by its text.
        self.injected: dict[str, float] = {}
        self.before_call: Callable[[str, str], None]
        self.after_write: Callable[[str, int, int], None]
        self._world = world
        self._name = name
        self._clock = clock
        self._is_serving = is_serving
        self._times = world.rng(f"times of the disk of {name}")

    def call(self, operation: str, path: str, part: Callable[[], object] | None = None) -> None:
        if self.is_gone:
            raise PowerLoss
        is_sync = operation in ("fsync", "fsync_dir")
        if is_sync or operation == "syncfs":
            self._check_sync(path)
        seconds = self._times.uniform(*(self.sync_s if is_sync else self.call_s))
        self._take(seconds)
        self.now_ms = self._clock.wall_ms()  # for the times of modification
        self._world.note(f"{self._name} {operation} {path}")
        self.before_call(operation, path)
        try:
            super().call(operation, path, part)
        except DiskError as error:
            if is_sync:
                self.injected[error.reason] = inf  # a failed sync lasts until a restart
            raise

    def run_together(self, calls: Sequence[Callable[[], object]]) -> list[Exception]:
        return run_together(calls) if at_work else super().run_together(calls)

    def _check_sync(self, path: str) -> None:
        is_on_loop = not at_work and current and current[-1].name == self._name
        if is_on_loop and self._is_serving() and (callers := forbidden_callers(MAY_SYNC)):

            def fail() -> None:
                raise AssertionError(f"{self._name} syncs {path} on its event loop: {callers}")

            self._world.after(0, fail)  # outside the broker, which could catch it

    def check_room(self, path: str, more: int) -> None:
        try:
            super().check_room(path, more)
        except DiskError as error:
            # A partition for which a start finds no space stays offline, and the start goes on.
            if self._is_serving() or not OF_PARTITION.match(path):
                self.injected[error.reason] = self._world.now_s
            raise

    def forget_past_errors(self, notice_s: float = NOTICE_S) -> None:
        """Drop the entries of `injected` whose fault has been over for `notice_s`."""
        if self.capacity is None:
            since_s = self._world.now_s - notice_s
            self.injected = {text: at_s for text, at_s in self.injected.items() if at_s >= since_s}

    def sleep(self, seconds: float) -> None:
        self._take(seconds)
        super().sleep(seconds)

    def _take(self, seconds: float) -> None:
        if not pause(seconds) and current:
            current[-1].clock.now_s += seconds
        if self.is_gone:
            raise PowerLoss

    def wrote(self, path: str, position: int, content: bytes) -> None:
        self.after_write(path, position, len(content))
        if self._world.trace is not None:
            self._world.note(
                f"{self._name} wrote {len(content)} at {position} {crc32(content):08x}"
            )


class NodeClock:
    """The wall clock of one node: `skew_ms` ahead of the world's."""

    def __init__(self, world: World) -> None:
        self.skew_ms = 0
        self._world = world
        self._jumps: list[tuple[float, int]] = []  # when, and from which time

    def jump(self, by_ms: int) -> None:
        self._jumps.append((self.now_s, self.wall_ms()))
        self.skew_ms += by_ms

    @property
    def now_s(self) -> float:
        """Return the world's time, which never jumps."""
        return self._world.now_s

    def latest_ms(self, since_s: float) -> int:
        """Return the latest time that the clock has shown since the world's time `since_s`."""
        return max([self.wall_ms(), *(ms for at_s, ms in self._jumps if at_s >= since_s)])

    def wall_ms(self) -> int:
        return BEGAN_MS + self.skew_ms + int(self._world.now_s * 1000)


class Node:
    """One simulated machine, and the broker process that runs on it, if any."""

    def __init__(
        self, world: World, wires: Wires, node_id: int, settings: Mapping[str, str]
    ) -> None:
        self.id = node_id
        self.name = f"node{node_id}"
        self.clock = NodeClock(world)
        self.disk = NodeDisk(world, self.name, self.clock, lambda: self.is_ready)
        self.observe(Observer())
        self.disk.make_dir(DATA)
        self.disk.fsync_dir("/")
        self.settings = dict(settings)
        self.cluster_id = CLUSTER  # if its disk is new
        self.topics: tuple[TopicSpec, ...] = ()  # made by the next start
        self.process: Process | None = None
        self.broker: Broker | None = None  # of the current or the last process
        self._failed: Broker | None = None  # it serves no more, but may still close its logs
        self.lives = 0
        self.errors: list[BaseException] = []  # of processes that ended by themselves
        # For each of them, the texts of the disk's errors that lasted when it stopped serving.
        self.disk_errors: dict[BaseException, tuple[str, ...]] = {}
        # A start that begins by then may lose its registration through an operator's mistake.
        self.registration_at_risk_until_s = -inf
        self._started_s = 0.0
        self._at_risk: set[BaseException] = set()  # the errors of such starts
        self.is_ready = False
        self.look_s = 1e-6
        self._world = world
        self._host = wires.host(self.name)
        self._here = wires.host(HERE)
        self._stopping = trio.Event()
        self._changed = trio.Event()  # wakes the test

    @property
    def log_dirs(self) -> list[str]:
        return self.settings.get("log.dirs", DATA).split(",")

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.outcome is None

    @property
    def outcome(self) -> Outcome[object] | None:
        """Return the outcome of the node's process, or None if it has not ended."""
        return None if self.process is None else self.process.outcome

    @property
    def _parts(self) -> Parts | None:
        return None if self.broker is None or not self.is_running else self.broker._parts

    @property
    def partitions(self) -> Iterable[Partition]:
        """Return the replicas that the node's process has in memory."""
        parts = self._parts
        return () if parts is None else parts.table

    @property
    def raft(self) -> RaftNode | None:
        """Return the node's Raft state, or None if it is not running."""
        parts = self._parts
        return None if parts is None else parts.controller._driver.node

    @property
    def image(self) -> MetadataImage | None:
        """Return the metadata image that the node's process has applied."""
        parts = self._parts
        return None if parts is None else parts.controller.image

    @property
    def authorizer(self) -> Authorizer | None:
        """Return the authorizer of the node's process, if it has one."""
        parts = self._parts
        return None if parts is None else parts.services.authorizer

    @property
    def is_suspended(self) -> bool:
        """Return whether the node turns clients away because it could not write its metadata."""
        parts = self._parts
        return parts is not None and parts.server._is_suspended

    def observe(self, observer: Observer) -> None:
        """Replace the node's observer."""
        self.observer = observer
        self.disk.before_call = partial(observer.before_call, self)
        self.disk.after_write = partial(observer.after_write, self)

    def format(self, initial: InitialVoters, log_dir: str = DATA) -> None:
        """Format an empty disk for a dynamic quorum."""
        config = BrokerConfig({"node.id": str(self.id), **self.settings})
        format_node(
            self.disk,
            LogPaths([log_dir], log_dir),
            config,
            cluster_id=self.cluster_id,
            features=levels_of(config.release).fresh,
            initial=initial,
            skips_formatted=False,
            rng=Random(self.id),
            now_ms=0,
        )

    def format_further(self, log_dir: str) -> None:
        """Format an empty directory beside that of the metadata log, as --ignore-formatted does."""
        config = BrokerConfig({"node.id": str(self.id), **self.settings})
        rng = Random(f"{self.name} {self.lives} {log_dir}")  # each new disk has its own id
        directory = open_log_dir(
            self.disk, log_dir, rng=rng, now_ms=0, node_id=self.id, cluster_id=self.cluster_id
        )
        try:
            format_others([directory], self.cluster_id, config, rng)
        finally:
            directory.abandon()

    def replace_disk(self) -> None:
        """Replace the disk with an empty, working one. The node must not be running."""
        self.disk.forget_failures()
        self.disk.remove_tree(DATA)
        self.disk.make_dir(DATA)

    def start(self, settings: Mapping[str, str] | None = None) -> None:
        """Start a new process on the data that the disk holds. `settings` are for this one only."""
        assert not self.is_running, f"{self.name} runs"
        self._world.note(f"{self.name} starts")
        self.observer.before_start(self)
        self.lives += 1
        self._started_s = self._world.now_s
        self.disk.injected.clear()
        self.broker = None
        self.is_ready = False
        self._stopping = trio.Event()
        if self._host.is_off:
            self._host.power_on()
        serve = partial(self._serve, settings or {})
        self.process = Process(
            self._world, self.name, serve, look_s=self.look_s, on_end=self._ended
        )
        self._host.process = self.process

    async def _serve(self, settings: Mapping[str, str]) -> None:
        config = BrokerConfig(
            {
                "listeners": f"PLAINTEXT://{self.name}:{PORT}",
                "node.id": str(self.id),
                "log.index.size.max.bytes": "4096",
                **self.settings,
                **settings,
            }
        )
        broker = self.broker = Broker(
            BrokerSettings(
                config=config, data_dir=DATA, topics=self.topics, cluster_id=self.cluster_id
            ),
            disk=self.disk,
            network=self._host,
            rng=self._world.rng(f"{self.name} {self.lives}"),
            clock=self.clock,
        )
        async with broker:
            self.is_ready = True
            self._tell()
            try:
                await self._stopping.wait()
            finally:
                self.disk.forget_past_errors()
                if not self._stopping.is_set():
                    self._failed = broker

    def _ended(self) -> None:
        assert self.process is not None
        self._world.note(f"{self.name} has ended")
        if isinstance(self.process.outcome, Error):
            self.errors.append(self.process.outcome.error)
            if isinstance(self.errors[-1], StartupError):
                self.disk.forget_past_errors(START_NOTICE_S)
            self.disk_errors[self.errors[-1]] = tuple(self.disk.injected)
            if self._started_s <= self.registration_at_risk_until_s:
                self._at_risk.add(self.errors[-1])
        self.is_ready = False
        self._host.process_ended()
        self.disk.process_ended()
        self._tell()

    def _tell(self) -> None:
        if not self._changed.is_set():
            self._here.call(self._changed.set)

    async def settled(self) -> None:
        """Wait until the node serves clients or has ended."""
        await self._wait_while(lambda: not self.is_ready or self._failed is self.broker, "start")

    async def ended(self) -> None:
        """Wait until the current process has ended."""
        process = self.process
        await self._wait_while(lambda: self.process is process, "end")

    async def _wait_while(self, holds: Callable[[], bool], awaited: str) -> None:
        """Wait while the node runs and `holds`. End the simulation after NODE_WAIT_S."""

        def give_up() -> None:
            raise TimeoutError(f"{self.name} does not {awaited} within {NODE_WAIT_S:g} s")

        # A timeout of Trio would read the story's clock, and so change the run of every seed.
        timeout = self._world.after(NODE_WAIT_S, give_up)
        try:
            while self.is_running and holds():
                if self._changed.is_set():
                    self._changed = trio.Event()
                await self._changed.wait()
        finally:
            timeout.cancel()

    def is_excused(self, error: BaseException) -> bool:
        """Return whether one of `errors` names an error that was injected, and had not passed."""
        texts = list(self.disk_errors[error])  # a simulated node reserves no space for its start
        if isinstance(error, StartupError) and error in self._at_risk:
            texts += [str(RequestError(code)) for code in UNREGISTERED]
        is_explained = any(text in str(error) for text in texts)
        return is_explained and isinstance(error, BrokerStopped | StartupError)

    def stop(self) -> None:
        """Ask the process to shut down, as SIGTERM does."""
        if self.is_running:
            self._world.note(f"{self.name} is told to stop")
            self._host.call(self._stopping.set)

    def kill(self) -> None:
        """Kill the process as SIGKILL does: its writes stay in the page cache."""
        if self.is_running:
            self._world.note(f"{self.name} is killed")
            self._host.process_ended()
            self._end()
            self.disk.process_ended()

    def lose_power(self, rng: Random) -> None:
        """Cut the power, so that unsynced writes are lost or torn. The next start has
        power again.
        """
        self._world.note(f"{self.name} loses power")
        self._host.lose_power()
        self._end()
        with self.observer.power_loss(self):
            self.disk.power_loss(rng)

    def _end(self) -> None:
        if self.process is not None:
            self.disk.is_gone = True
            self.process.kill()
            self.disk.is_gone = False
            self.is_ready = False  # it may have become ready in its last turns
            self._tell()

    def pause(self) -> None:
        """Pause the process, as SIGSTOP does."""
        if self.process is not None:
            self._world.note(f"{self.name} is paused")
            self.process.pause()

    def resume(self) -> None:
        if self.process is not None:
            self._world.note(f"{self.name} goes on")
            self.process.resume()


class SimCluster:
    """The nodes, by number from 1, and their network."""

    def __init__(
        self, world: World, nodes: int, settings: Callable[[int], Mapping[str, str]]
    ) -> None:
        self.world = world
        self.network = Wires(world)
        self.nodes = [Node(world, self.network, i, settings(i)) for i in range(1, nodes + 1)]
        self.here = self.network.host(HERE)
        self.empty_until_s = -inf  # when the controller last left an empty volume

    def node(self, node_id: int) -> Node:
        return self.nodes[node_id - 1]

    @property
    def has_deposed_controller(self) -> bool:
        """Return whether a node still acts as the quorum's leader although a later epoch exists."""
        nodes = [raft for node in self.nodes if (raft := node.raft) is not None]
        latest = max((each.epoch for each in nodes), default=0)
        return any(each.is_leader and each.epoch < latest for each in nodes)

    def had_empty_controller(self, since_s: float) -> bool:
        """Return whether a controller on an empty volume may have responded since that time."""
        return self.empty_until_s >= since_s

    async def ready(self, *node_ids: int) -> None:
        """Wait until these nodes, by default all, serve clients."""
        for node in self.nodes:
            if not node_ids or node.id in node_ids:
                await node.settled()
                assert node.is_ready, f"{node.name} has ended: {node.outcome}"

    @asynccontextmanager
    async def client(self, *node_ids: int) -> AsyncIterator[Cluster]:
        """Connect the CLI's client to these nodes, by default node 1. Raises ClientError."""
        addresses = [(self.node(each).name, PORT) for each in node_ids or (1,)]
        async with connect(addresses, self.here.open_stream) as client:
            yield client


def simulate(
    story: Callable[[SimCluster], Awaitable[object]],
    *,
    nodes: int = 1,
    seed: int = 1,
    settings: Mapping[str, str] | Callable[[int], Mapping[str, str]] | None = None,
    started: Iterable[int] | None = None,
    prepare: Callable[[Node], object] | None = None,
    trace: Trace | None = None,
    limit_s: float = LIMIT_S,
    has_random_turns: bool = False,
) -> World:
    """Run `story` to its end with the `started` nodes, by default all, and reraise its error.

    `settings` is the configuration of every node, or a function of the node id. `prepare` is called
    with each node before it is started.
    """
    world = World(seed, trace)
    turns = _random_turns(world) if has_random_turns else nullcontext()
    with without_threads(_run_sync), _small_indexes(), turns:
        of_node = settings if callable(settings) else lambda node_id: settings or {}
        cluster = SimCluster(world, nodes, of_node)
        for node in cluster.nodes:
            if started is None or node.id in started:
                if prepare is not None:
                    prepare(node)
                node.start()
        process = Process(world, "story", lambda: story(cluster))
        cluster.here.process = process
        try:
            world.run(lambda: process.outcome is not None, limit_s)
        except TimeoutError as error:
            raise TimeoutError(f"{error}; the story waits in {', '.join(process.waits)}") from error
        finally:
            for node in cluster.nodes:
                node.kill()
            process.kill()
    assert process.outcome is not None
    process.outcome.unwrap()
    return world


@contextmanager
def _random_turns(world: World) -> Iterator[None]:
    """End turns at random, even in work of ordinary size, which is all that a simulation has."""
    rng, is_over = world.rng("turns"), Turns.is_over
    world.pausing_share = rng.choice(PAUSING_SHARES)
    Turns.is_over = lambda turns: is_over(turns) or rng.random() < world.pausing_share
    try:
        yield
    finally:
        Turns.is_over = is_over


@contextmanager
def _small_indexes() -> Iterator[None]:
    """Shrink the metadata log's indexes: allocating 10 MB for each takes a tenth of a run."""
    before = metadata_log.INDEX_BYTES_MAX
    metadata_log.INDEX_BYTES_MAX = 4096
    try:
        yield
    finally:
        metadata_log.INDEX_BYTES_MAX = before


async def _run_sync(function: Callable[..., object], *args: object, **options: object) -> object:
    return await current[-1].jobs.run_sync(function, *args, **options)  # type: ignore[arg-type]
