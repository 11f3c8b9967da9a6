"""Nodes fail and partitions move under load; then a count of what was acknowledged.

    python -m tests.interop.replication.storm --minutes 10             # three kbroker nodes
    python -m tests.interop.replication.storm --minutes 10 --ours 1,3  # node 2 is Apache Kafka

Producers of Java, librdkafka and kafka-python (idempotent, acks=all, up to five requests in flight)
and two consumer groups work on a topic of three replicas, of which two have to be in sync.
Meanwhile nodes are killed, stopped (singly or all together), paused and started again, once with an
empty disk, they are cut off from others in one or both directions (on Linux, with root or user
namespaces), and partitions move between nodes.
At the end nothing acknowledged may be missing, doubled, out of order or in another place,
no committed offset may have gone back, and the replicas must be the same byte for byte. The exit
status is 1 if it is not so. COMPAT_SEED=N in the environment repeats the order of the faults.
"""

import argparse
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kbroker.compat import apache
from kbroker.compat.brokers import BrokerError
from kbroker.compat.plugin import SUITE
from tests.interop import hosts
from tests.interop.chance import seeded
from tests.interop.quorum.nodes import start_together
from tests.interop.replication import cluster_admin, count
from tests.interop.replication.load import Load

if TYPE_CHECKING:
    import random
    from collections.abc import Callable

    from tests.interop.quorum.nodes import Node

TOPIC: Final = "storm"
PARTITIONS: Final = 3
RATE: Final = 300  # records a second of each producer
SEGMENT_BYTES: Final = 1 << 20
PAUSE_S: Final = (1.0, 4.0)
LONG_PAUSE_S: Final = (10.0, 14.0)  # past the session of a broker
LONG_PAUSES_SINCE_S: Final = 60.0  # shorter runs have no time for long pauses


class Storm:
    """Injects faults, one at a time."""

    def __init__(self, cluster: list[Node], load: Load, rng: random.Random, last_s: float) -> None:
        self._cluster = cluster
        self._load = load
        self._rng = rng
        self._pause_s = LONG_PAUSE_S if last_s > LONG_PAUSES_SINCE_S else PAUSE_S
        self.faults: Counter[str] = Counter()

    def run(self, until_s: float) -> None:
        """Inject each kind of fault once, then random ones until the monotonic time `until_s`."""
        kinds: list[Callable[[], None]] = [self.kill, self.move, self.empty, self.stop, self.pause]
        if all(node.on for node in self._cluster):
            kinds.append(self.cut)
        if all(node.is_ours for node in self._cluster):
            # The last node of Apache Kafka would wait minutes for a controller.
            kinds.append(self.stop_all)
        left = self._rng.sample(kinds, len(kinds))
        while time.monotonic() < until_s:
            kind = left.pop() if left else self._rng.choice([k for k in kinds if k != self.empty])
            began_s = time.monotonic()
            kind()
            self._load.goes_on()
            self.faults[kind.__name__] += 1
            print(f"{kind.__name__:8}{time.monotonic() - began_s:6.1f} s", flush=True)
            if self._rng.random() < 0.5:  # else the next fault meets replicas that catch up
                cluster_admin.in_sync(self._cluster)

    def kill(self) -> None:
        node = self._rng.choice(self._cluster)
        node.kill()
        self._load.goes_on()
        node.start()

    def stop(self) -> None:
        node = self._rng.choice(self._cluster)
        _check_status(node, node.stop())
        self._load.goes_on()
        node.start()

    def stop_all(self) -> None:
        """Stop the whole cluster and start it again. Sometimes one node hangs meanwhile."""
        hanging = self._rng.sample(self._cluster, self._rng.randint(0, 1))
        for node in hanging:
            node.send(signal.SIGSTOP)
        time.sleep(self._rng.uniform(0, 0.5))
        for node in self._cluster:
            node.send(signal.SIGTERM)
        for node in sorted(self._cluster, key=lambda node: node in hanging):
            node.send(signal.SIGCONT)
            _check_status(node, node.wait())
        start_together(self._cluster)

    def pause(self) -> None:
        node = self._rng.choice(self._cluster)
        node.send(signal.SIGSTOP)
        time.sleep(self._rng.uniform(*self._pause_s))
        node.send(signal.SIGCONT)

    def cut(self) -> None:
        """Disconnect a node from one or all others, in one or both directions."""
        alone, *others = self._rng.sample(
            [node.on for node in self._cluster if node.on], len(self._cluster)
        )
        others = others[: self._rng.choice((1, len(others)))]
        ways = [([alone], others), (others, [alone])]
        for senders, receivers in self._rng.sample(ways, self._rng.choice((1, 2))):
            hosts.cut(senders, receivers)
        time.sleep(self._rng.uniform(*self._pause_s))
        hosts.heal([alone, *others])

    def empty(self) -> None:
        """Restart a node with an empty disk, while the others have all records."""
        cluster_admin.in_sync(self._cluster)
        node = self._rng.choice(self._cluster)
        node.kill()
        shutil.rmtree(node.data)
        self._load.goes_on()
        node.start()
        cluster_admin.in_sync(self._cluster)

    def move(self) -> None:
        """Take a replica off a node and add it back in another order, sometimes with a cancel."""
        index = self._rng.randrange(self._load.partitions)
        ids = [node.id for node in self._cluster]
        fewer = self._rng.sample(ids, cluster_admin.COPIES - 1)
        cluster_admin.reassign(self._cluster, self._load.topic, index, fewer)
        cluster_admin.settled(self._cluster)
        replicas = self._rng.sample(ids, cluster_admin.COPIES)
        cluster_admin.reassign(self._cluster, self._load.topic, index, replicas)
        if self._rng.random() < 0.3:
            cluster_admin.reassign(self._cluster, self._load.topic, index, None)
            cluster_admin.reassign(self._cluster, self._load.topic, index, replicas)
        cluster_admin.settled(self._cluster)
        cluster_admin.elect_preferred(self._cluster)


def _check_status(node: Node, status: int) -> None:
    if node.is_ours and status:
        raise BrokerError(f"{node.name} ended with status {status}:\n{node.log_tail()}")


def run(cluster: list[Node], java_classes: Path, last_s: float, rng: random.Random) -> list[str]:
    """Run load and faults, kill the nodes, and return the problems found."""
    cluster_admin.create(cluster, TOPIC, PARTITIONS, segment_bytes=str(SEGMENT_BYTES))
    with Load(cluster, TOPIC, PARTITIONS, java_classes, rate=RATE) as load:
        load.goes_on()
        storm = Storm(cluster, load, rng, last_s)
        began_s = time.monotonic()
        storm.run(began_s + last_s)
        took_s = time.monotonic() - began_s
        wrong = count.all_wrong(cluster, load)
        print(
            f"{took_s:.0f} s, {load.acked} records acknowledged, "
            + ", ".join(f"{times} x {kind}" for kind, times in storm.faults.items())
        )
        for writer in load.writers:
            pause_s = max(after.at_s - before.at_s for before, after in pairwise(writer.acked))
            print(f"{writer.client:14}{len(writer.acked):8} acknowledged, none for {pause_s:.2f} s")
    return wrong


def compile_clients(folder: Path) -> Path:
    """Compile the Java programs of the suite and of this folder, and return `folder`."""
    sources = [*SUITE.glob("clients/java/*.java"), *Path(__file__).parent.glob("java/*.java")]
    return apache.compile_java(sources, folder)


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.interop.replication.storm", description=__doc__
    )
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.add_argument("--minutes", type=float, default=1, help="default: %(default)s")
    parser.add_argument("--nodes", type=int, default=3, help="default: %(default)s")
    parser.add_argument(
        "--ours", metavar="1,2...", help="the nodes that are kbroker's (default: all; none: 0)"
    )
    parser.add_argument("--keep", type=Path, help="an empty folder for the nodes, which stays")
    apache.add_option(parser)
    arguments = parser.parse_args()
    apache.choose(arguments.kafka)
    ours = frozenset(range(1, arguments.nodes + 1))
    if arguments.ours is not None:
        ours = frozenset(map(int, arguments.ours.split(",")))
    can_cut = hosts.in_own_network("tests.interop.replication.storm")
    if not can_cut:
        print("this machine has no network namespaces: no node is cut off")
    with (
        tempfile.TemporaryDirectory(prefix="storm-") as temporary,
        hosts.hosts(arguments.nodes if can_cut else 0) as on,
    ):
        classes = compile_clients(Path(temporary) / "classes")
        folder = arguments.keep or Path(temporary)
        with cluster_admin.running(folder, ours=ours, count=arguments.nodes, on=on) as cluster:
            wrong = run(cluster, classes, 60 * arguments.minutes, seeded())
    for each in wrong:
        print(each, file=sys.stderr)
    print("wrong" if wrong else "all is there, once and in order, and the same on every replica")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
