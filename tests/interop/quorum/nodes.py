"""The launcher of the test clusters that `kbroker.testing` cannot start.

Their nodes may be Apache Kafka's, have a single role, join a dynamic quorum, or run on separate
hosts. kbroker and Apache Kafka get the same kind of configuration file.
"""

import os
import re
import subprocess
import sys
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING

from kbroker.compat import apache
from kbroker.compat.brokers import (
    HOST,
    REPOSITORY,
    START_TIMEOUT_S,
    STOP_TIMEOUT_S,
    BrokerProcess,
    format_with_kbroker,
    kbroker_command,
    write_properties,
)
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.tool_process import run_tool

if TYPE_CHECKING:
    import signal
    from collections.abc import Iterator, Mapping, Sequence
    from pathlib import Path

    from tests.interop.hosts import Host

CLUSTER_ID = "bWl4ZWQtY2x1c3Rlci0wMQ"
BROKER, CONTROLLER = "broker", "controller"
BOTH = f"{BROKER},{CONTROLLER}"
ONE_REPLICA = {
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
}


class Node(BrokerProcess):
    """A kbroker (`is_ours`) or Apache Kafka node with the given `roles`.

    `start` waits until it serves, which needs a majority. So use `start_together` for several.
    """

    def __init__(
        self,
        folder: Path,
        node_id: int,
        *,
        is_ours: bool,
        ports: tuple[int, int],
        quorum: Mapping[str, str],
        roles: str = BOTH,
        settings: Mapping[str, str] | None = None,
        format_options: Sequence[str] = (),
        on: Host | None = None,
    ) -> None:
        """`quorum` holds the configs that locate the quorum. `on` is a host other than this one."""
        super().__init__(folder)
        self.on = on
        self.host = HOST if on is None else on.address
        self.id = node_id
        self.name = f"{'kbroker' if is_ours else 'apache'} {node_id}"
        self.is_ours = is_ours
        self.python = sys.executable  # runs kbroker
        self.port, self.controller_port = ports if roles != CONTROLLER else (ports[1], ports[1])
        listeners = {
            BROKER: f"PLAINTEXT://{self.host}:{ports[0]}",
            CONTROLLER: f"CONTROLLER://{self.host}:{ports[1]}",
        }
        self.config = {
            "process.roles": roles,
            "node.id": node_id,
            **quorum,
            "listeners": ",".join(listeners[role] for role in roles.split(",")),
            "controller.listener.names": "CONTROLLER",
            "log.dirs": self.data,
            "offsets.topic.replication.factor": 1,
            "min.insync.replicas": 1,  # Kafka's default, whichever node leads the quorum first
            "group.initial.rebalance.delay.ms": 0,
            **(settings or {}),
        }
        self._format_options = format_options
        self.properties = folder / "server.properties"
        write_properties(self.properties, self.config)

    def add_settings(self, settings: Mapping[str, str]) -> None:
        """Add or replace configs, for the next start."""
        self.config |= settings
        write_properties(self.properties, self.config)

    @property
    def metadata_log(self) -> bytes:
        return (self.data / "__cluster_metadata-0" / f"{0:020}.log").read_bytes()

    def format(self) -> None:
        """Format the directory now, instead of at the first start."""
        self._prepare()

    def begin(self) -> None:
        self._prepare()
        self._launch()

    def ready(self) -> None:
        self._await_ready(time.monotonic() + START_TIMEOUT_S)

    def send(self, number: signal.Signals) -> None:
        assert self._process is not None
        self._process.send_signal(number)

    def wait(self) -> int:
        """Wait until the process has ended, and return its exit status."""
        assert self._process is not None
        return self._process.wait(STOP_TIMEOUT_S)

    def _prepare(self) -> None:
        if (self.data / "meta.properties").exists():
            return
        options = ["--cluster-id", CLUSTER_ID, "--config", str(self.properties)]
        options += self._format_options
        if self.is_ours:
            format_with_kbroker(self.python, apache.chosen(), *options)
        else:
            run_tool("storage", "format", *options)

    def _spawn(self, log: int) -> subprocess.Popen[bytes]:
        if self.is_ours:
            command = kbroker_command(self.python, "serve", apache.chosen())
            command += ["--config", str(self.properties)]
        else:
            command = apache.tool_command("broker", str(self.properties))
        if self.on is not None:
            command = self.on.within(*command)
        environment = os.environ | self.environment
        return subprocess.Popen(command, cwd=REPOSITORY, env=environment, stdout=log, stderr=log)


def start_together(cluster: Sequence[Node]) -> None:
    """Start all the nodes, and then wait until each of them serves."""
    for node in cluster:
        node.begin()
    for node in cluster:
        node.ready()


@contextmanager
def started(cluster: Sequence[Node]) -> Iterator[None]:
    """Start the nodes together, and kill them at the end of the block."""
    try:
        start_together(cluster)
        yield
    finally:
        for node in cluster:
            node.kill()


def nodes(
    folder: Path,
    *,
    ours: frozenset[int],
    count: int = 3,
    settings: Mapping[str, str] | None = None,
    roles: Mapping[int, str] | None = None,
    on: Sequence[Host] = (),
    format_options: Sequence[str] = (),
) -> list[Node]:
    """Create the nodes of a static quorum, numbered from 1.

    `roles` lists the nodes that are not both broker and controller. `on` gives each its own host.
    """
    pairs = _port_pairs(count)
    places = dict(enumerate(on, 1))
    roles = dict.fromkeys(range(1, count + 1), BOTH) | dict(roles or {})
    voters = ",".join(
        f"{i}@{places[i].address if on else HOST}:{pair[1]}"
        for i, pair in enumerate(pairs, 1)
        if CONTROLLER in roles[i]
    )
    quorum = {"controller.quorum.voters": voters}
    return [
        Node(
            folder / f"node{i}",
            i,
            is_ours=i in ours,
            ports=pair,
            quorum=quorum,
            roles=roles[i],
            settings=settings,
            format_options=format_options,
            on=places.get(i),
        )
        for i, pair in enumerate(pairs, 1)
    ]


def joining_nodes(folder: Path, *, ours: frozenset[int], count: int = 2) -> list[Node]:
    """Create nodes of which the first is a standalone quorum that the others can join (KIP-853)."""
    pairs = _port_pairs(count)
    quorum = {"controller.quorum.bootstrap.servers": f"{HOST}:{pairs[0][1]}"}
    return [
        Node(
            folder / f"node{i}",
            i,
            is_ours=i in ours,
            ports=pair,
            quorum=quorum,
            format_options=["--standalone" if i == 1 else "--no-initial-controllers"],
        )
        for i, pair in enumerate(pairs, 1)
    ]


def added_nodes(
    folder: Path, cluster: Sequence[Node], *, count: int, settings: Mapping[str, str]
) -> list[Node]:
    """Create Apache Kafka nodes for a running cluster, whose controllers are not voters yet."""
    controllers = ",".join(f"{HOST}:{node.controller_port}" for node in cluster)
    return [
        Node(
            folder / f"node{i}",
            i,
            is_ours=False,
            ports=pair,
            quorum={"controller.quorum.bootstrap.servers": controllers},
            settings=settings,
            format_options=["--no-initial-controllers"],
        )
        for i, pair in enumerate(_port_pairs(count), len(cluster) + 1)
    ]


def added_brokers(
    folder: Path, cluster: Sequence[Node], *, count: int, settings: Mapping[str, str]
) -> list[Node]:
    """Create Apache Kafka brokers for a running cluster with a static quorum."""
    return [
        Node(
            folder / f"node{i}",
            i,
            is_ours=False,
            ports=pair,
            quorum=_static_quorum(cluster),
            roles=BROKER,
            settings=settings,
        )
        for i, pair in enumerate(_port_pairs(count), len(cluster) + 1)
    ]


def controller_in_place_of(
    node: Node, cluster: Sequence[Node], *, settings: Mapping[str, str]
) -> Node:
    """Create an Apache Kafka controller with the id, directory and port of a static voter."""
    return Node(
        node.folder,
        node.id,
        is_ours=False,
        ports=(node.port, node.controller_port),
        quorum=_static_quorum(cluster),
        roles=CONTROLLER,
        settings=settings,
    )


def _static_quorum(cluster: Sequence[Node]) -> dict[str, str]:
    voters = ",".join(f"{node.id}@{HOST}:{node.controller_port}" for node in cluster)
    return {"controller.quorum.voters": voters}


def _port_pairs(count: int) -> list[tuple[int, int]]:
    """Return a free client port and controller port for each node."""
    ports = free_ports(2 * count)
    return list(zip(ports[::2], ports[1::2], strict=True))


def directory_id(node: Node) -> str:
    found = re.search("directory.id=(.*)", (node.data / "meta.properties").read_text())
    assert found is not None
    return found[1]
