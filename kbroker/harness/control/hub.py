"""The test hub and its state: the nodes, the fault rules, the clock and the snapshots."""

from collections import Counter
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, fields
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.client.cluster import connect
from kbroker.client.connection import LAUNCHER_CLIENT_ID
from kbroker.client.errors import BrokerError, Disconnected
from kbroker.common.failures import Failures, current_listener
from kbroker.common.releases.release import DEFAULT, NAMES, RELEASES

from .calls import Calls
from .errors import ControlError, InvalidArgument
from .history import History
from .journal import Journal
from .link import LinkClosed
from .node import Node, Tunnel, ask_all
from .polling import SETTLE_S, wait_until
from .rules import ISOLATE, Rules
from .seed import Seed

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable

    from kbroker.client.cluster import Cluster
    from kbroker.client.connection import Connect
    from kbroker.common.network.transport import Stream
    from kbroker.common.releases.release import Release

    from .calls import AgentStatus, Files
    from .chaos.director import Director
    from .interfaces import Checks, Registry, RequestInterceptor
    from .link import Call
    from .messages import Fields

FAILURES_WAIT_S: Final = 2.0  # for a node that hangs


@dataclass(frozen=True, slots=True)
class Clock:
    """How far a test has advanced the brokers' clock.

    `ageing` lists each advance for each partition, as (log end offset at the time, milliseconds).
    """

    advanced_ms: int = 0
    ageing: dict[tuple[bytes, int], list[tuple[int, int]]] = field(default_factory=dict)
    steps: int = 0
    # How much further it is for the coordinators of one kind.
    groups_ms: int = 0
    transactions_ms: int = 0


@dataclass(frozen=True, slots=True)
class Snapshot:
    files: dict[int, Files]  # by node
    clock: Clock
    size_bytes: int
    releases: dict[int, str | None] = field(default_factory=dict)  # as `Node.release`


class Modes(NamedTuple):
    """The test features that the nodes' settings enable, such as the checker or random faults."""

    check: bool = False
    allow: tuple[str, ...] = ()
    chaos: int | None = None
    release: str = DEFAULT.name
    is_strict: bool = False  # the key itself, and not what chaos implies
    drill: str | None = None
    drill_dir: str | None = None
    protocols: tuple[str, ...] = ()  # of the client listeners, such as SASL_SSL


class Hub:
    """The test hub of one broker or cluster: holds the test state and calls the nodes."""

    def __init__(self, *, has_tap: bool = True, has_metrics: bool = False) -> None:
        """Create a test hub. Without `has_tap`, nodes log no requests and ignore fault rules."""
        self._hooks = {"has_tap": has_tap, "has_metrics": has_metrics}
        # Reaches the brokers of the cluster that are not under this hub.
        self.connect_other: Connect | None = None
        self.nodes: dict[int, Node] = {}
        # What `kbroker.testing` can start beside the hub, by name. Each takes the directory of a
        # secure broker, and returns its URL.
        self.services: dict[str, Callable[[Hub, dict[str, str]], Awaitable[str]]] = {}
        self.registry: Registry | None = None
        self.modes = Modes()
        self.checking: Checks | None = None
        self.rules = Rules()
        self.chaos: Director | None = None
        self.interceptor: RequestInterceptor | None = None
        # Creates the interceptor that the nodes' keys name, unless one was set before they joined.
        self.make_interceptor: Callable[[Hub, str], RequestInterceptor] | None = None
        self.strict_refusals: Counter[str] = Counter()  # by API and error
        self.history = History()
        self.auto_created: set[bytes] = set()  # topic ids, which a restore may bring back
        self.is_read_only = False  # its nodes show the data of a failed test
        self.failures = Failures(current_listener())  # its own and its nodes'; a reset keeps them
        self.clock = Clock()
        self.snapshots: dict[str, Snapshot] = {}
        self.snapshots_taken = 0
        self.empty: Snapshot | None = None  # for a reset; None if there was data before the start
        self.seed = Seed()
        self.journal = Journal()  # handed over by nodes whose processes were ended or suspended
        self.resets = 0
        self.lock = trio.Lock()  # of operations that must not overlap
        self.nursery: trio.Nursery  # for operations that must outlast their caller
        self._version = 0

    @property
    def release(self) -> Release:
        """The oldest of the Apache Kafka releases that the nodes imitate."""
        names = (self.release_of(each).name for each in self.nodes.values())
        return RELEASES[min(names, key=NAMES.index, default=self.modes.release)]

    def release_of(self, node: Node) -> Release:
        return RELEASES[node.release or self.modes.release]

    def register(
        self, node_id: int, call: Call, modes: Modes, storage: tuple[list[str], str, dict[str, str]]
    ) -> Fields:
        """Add a node, or note its new process, and return its state. `call` reaches that node."""
        if not self.nodes:
            self._take_modes(modes)
        if node_id in self.nodes:
            self.history.note("test", f"start(node={node_id})")
        node = self.nodes.setdefault(node_id, Node(node_id))
        node.call, node.is_frozen, node.is_killed = call, False, False
        node.log_dirs, node.metadata_dir, node.keys = storage
        self.nodes = dict(sorted(self.nodes.items()))
        return self._state_for(node)

    def _take_modes(self, modes: Modes) -> None:
        """Enable the test modes that the first node is configured with. All nodes have the same."""
        self.modes = modes
        self.begin_chaos()
        if modes.check or modes.chaos is not None:
            self._hooks["has_tap"] = True

    def begin_chaos(self) -> None:
        """Restart random fault injection from its random seed, if kbroker.chaos is set."""
        if self.modes.chaos is not None:
            from .chaos.director import Director

            self.chaos = Director(self.modes.chaos, self.rules)

    def select(self, node_id: int | None) -> list[Node]:
        """Return one node, or all for None. Raises InvalidArgument if there is no such node."""
        if node_id is None:
            return list(self.nodes.values())
        if node_id not in self.nodes:
            known = ", ".join(map(str, self.nodes))
            raise InvalidArgument(f"There is no node {node_id}. The nodes are: {known}.")
        return [self.nodes[node_id]]

    def cut_off(self) -> list[Node]:
        """Return the nodes that are isolated or paused."""
        isolated = [r.rule.filter.node for r in self.rules.active() if r.rule.kind == ISOLATE]
        return [each for each in self.nodes.values() if each.is_paused or each.id in isolated]

    async def publish(self) -> None:
        """Send the fault rules and the clock to all nodes. Unreachable nodes get them later."""
        self._version += 1
        for node in self.select(None):
            with suppress(LinkClosed):
                await node.ask(Calls.set_state, state=self._state_for(node))

    def _state_for(self, node: Node) -> Fields:
        cut_off = self.cut_off()
        unreachable = self.nodes.values() if node in cut_off else cut_off
        return {
            **self._hooks,
            "version": self._version,
            "rules": [each.fields() for each in self.rules.active()],
            "is_paused": node.is_paused,
            "release": node.release,
            "cut_ports": [port for each in unreachable if each is not node for port in each.ports],
            "clock": {each.name: getattr(self.clock, each.name) for each in fields(Clock)},
            "resets": self.resets,
        }

    async def statuses(self) -> dict[Node, AgentStatus]:
        """Ask each node for its state, and if it runs, for its addresses and metadata offset."""
        found = {}
        for node in self.select(None):
            try:
                status = await node.ask(Calls.status)
                node.ports = status["ports"] or node.ports
            except LinkClosed:
                status = {"state": "stopped" if node.call is None else "paused"}
            if status["state"] == "running" and node in self.cut_off():
                status["state"] = "paused" if node.is_paused else "isolated"
            found[node] = status
        return found

    async def known_failures(self) -> list[str]:
        """Describe the contained exceptions, including those that nodes are just reporting."""
        with trio.move_on_after(FAILURES_WAIT_S):
            await self.statuses()  # a node's response follows its earlier reports
        return self.failures.texts

    async def running(self) -> dict[Node, AgentStatus]:
        """Return the status of each running node that is neither isolated nor paused.

        Raises Disconnected if there is none.
        """
        statuses = await self.statuses()
        found = {node: each for node, each in statuses.items() if each["state"] == "running"}
        if not found:
            states = (f"node {node.id} is {each['state']}" for node, each in statuses.items())
            raise Disconnected(f"No broker is running: {', '.join(states)}.")
        return found

    async def lost_majority(self) -> str | None:
        """Return an error message if too few nodes run to elect a controller, or else None."""
        away = [
            f"node {node.id} is {each['state']}"
            for node, each in (await self.statuses()).items()
            if each["state"] not in ("running", "starting") or node in self.cut_off()
        ]
        needed = len(self.nodes) // 2 + 1
        if len(self.nodes) == 1 or len(self.nodes) - len(away) >= needed:
            return None
        return (
            f"The cluster has lost its majority, which takes {needed} of the {len(self.nodes)} "
            f"nodes: {', '.join(away)}."
        )

    async def check_majority(self) -> None:
        """Raise ControlError if too few nodes run to elect a controller and change metadata."""
        if sentence := await self.lost_majority():
            raise ControlError(sentence)

    async def check_all_running(self, what: str) -> None:
        """Raise ControlError unless all nodes run and are reachable. `what` starts the message."""
        for node, status in (await self.statuses()).items():
            if (state := status["state"]) != "running":
                raise ControlError(f"{what} needs all nodes, but node {node.id} is {state}.")

    async def check_whole(self, operation: str) -> None:
        """Raise ControlError if this process controls only one broker of a larger cluster."""
        if self.connect_other is None:
            return
        (node,) = self.nodes.values()
        if others := await node.ask(Calls.other_nodes):
            raise ControlError(
                f"{operation} needs control of all nodes, but this process has only node "
                f"{node.id}, and not {', '.join(map(str, others))}. Start the nodes together with "
                "kbroker cluster start --control."
            )

    async def wait_for_leaders(self) -> int:
        """Wait until other nodes have taken over from stopped, paused or isolated leaders.

        Returns a number that changes when any coordinator does. Raises ControlError at once if
        there is no majority to elect the leaders.
        """
        found: set[int] = set()

        async def missing() -> str | None:
            running = await self.running()
            away = [node.id for node in self.nodes.values() if node not in running]
            back = [node.id for node in running]
            views = (await ask_all(running, Calls.leadership, away=away, running=back)).values()
            for reason, _ in views:
                if reason is not None:
                    await self.check_majority()
                    return reason
            found.clear()
            found.update(epochs for _, epochs in views)
            return None if len(found) == 1 else "the nodes disagree about the coordinators"

        await wait_until(missing, SETTLE_S)
        return found.pop()

    @asynccontextmanager
    async def client(self) -> AsyncIterator[Cluster]:
        """Connect a Kafka client that reaches the brokers through the test hub's remote calls.

        Raises ClientError.
        """
        running = await self.running()
        newest_first = sorted(running, key=lambda node: -running[node]["metadata_offset"])
        nodes = {running[n]["address"] or running[n]["listening"]: n for n in newest_first}

        async def open_tunnel(host: str, port: int) -> Stream:
            if (host, port) in nodes:
                return Tunnel(nodes[host, port], (host, port))
            if self.connect_other is None:
                raise ConnectionRefusedError("the node is stopped, paused or isolated")
            return await self.connect_other(host, port)

        async with connect(list(nodes), open_tunnel, LAUNCHER_CLIENT_ID) as cluster:
            yield cluster

    @asynccontextmanager
    async def changing_metadata(self) -> AsyncIterator[Cluster]:
        """Connect a client, and after the block wait until all nodes know what it has changed.

        Raises ControlError without a majority, and InvalidArgument if a broker refuses a value.
        """
        await self.check_majority()
        try:
            async with self.client() as cluster:
                yield cluster
        except BrokerError as error:
            if error.code.name.startswith("INVALID_"):
                raise InvalidArgument(str(error)) from error
            raise
        await self.spread_metadata()

    async def spread_metadata(self) -> None:
        """Wait until every running node knows the metadata that any of them knows now."""
        newest = max(each["metadata_offset"] for each in (await self.running()).values())

        async def missing() -> str | None:
            for node, status in (await self.running()).items():
                if status["metadata_offset"] < newest:
                    return f"node {node.id} lacks the latest metadata"
            return None

        await wait_until(missing, SETTLE_S)
