"""How long clients stand still when a node ends: the distribution over many times.

    python -m tests.interop.replication.failover --times 50              # three kbroker nodes
    python -m tests.interop.replication.failover --times 10 --of apache  # of Apache Kafka

Each node leads one of three partitions, which a producer (acks=all, idempotent) writes to, and
coordinates one of three groups, which commit all the time. In turn the active controller and
another node are killed with -9 or told to stop. A pause is the longest time without an
acknowledgement, from then on until the node comes back. Nodes and clients have their default
settings. The row "nobody" is the longest pause in the second before: what the machine itself is to
blame for.
"""

import argparse
import random
import signal
import statistics
import sys
import tempfile
import threading
import time
from collections import defaultdict
from itertools import count, pairwise
from pathlib import Path
from typing import TYPE_CHECKING, Final

from confluent_kafka import Consumer, KafkaException, TopicPartition

from kbroker.compat import apache
from kbroker.compat.kit.waiting import until
from tests.interop.quorum.node_requests import leader as active_controller
from tests.interop.replication import cluster_admin
from tests.interop.replication.load import CLIENTS
from tests.interop.replication.storm import compile_clients
from tests.interop.writer import Writer

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from tests.interop.quorum.nodes import Node

NODES: Final = 3
TOPIC: Final = "failover"
RATE: Final = 600  # records a second
COMMIT_EVERY_S: Final = 0.01
UNDISTURBED_S: Final = 1.0
AFTERWARDS_S: Final = 1.0  # it goes on for so long before the node comes back


class Committer:
    """Commits for a group again and again, without being a member of it."""

    def __init__(self, bootstrap: str, group: str) -> None:
        self.moments: list[float] = []  # of each commit that was acknowledged
        config = {"bootstrap.servers": bootstrap, "group.id": group, "log_level": 0}
        self._consumer = Consumer(config)
        self._is_over = False
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        for offset in count():
            while not self._is_over:
                try:
                    place = TopicPartition(TOPIC, 0, offset)
                    self._consumer.commit(offsets=[place], asynchronous=False)
                    break
                except KafkaException:
                    time.sleep(COMMIT_EVERY_S)
            if self._is_over:
                return
            self.moments.append(time.monotonic())
            time.sleep(COMMIT_EVERY_S)

    def close(self) -> None:
        self._is_over = True
        self._thread.join()
        self._consumer.close()


class Clients:
    """A producer for all partitions, and a committer for each node that coordinates."""

    def __init__(self, cluster: list[Node], client: str, java_classes: Path) -> None:
        addresses = cluster_admin.bootstrap(cluster)
        self.writer = Writer(
            *(client, addresses, TOPIC, NODES), rate=RATE, java_classes=java_classes
        )
        self._first = 0
        self.committers: dict[int, Committer] = {}
        for number in count():
            group = f"group{number}"
            coordinator = cluster_admin.ask(
                cluster, lambda found, group=group: found.retry(lambda: found.coordinator(group))
            )
            if coordinator not in self.committers:
                self.committers[coordinator] = Committer(addresses, group)
            if len(self.committers) == NODES:
                break

    def close(self) -> None:
        self.writer.kill()
        for committer in self.committers.values():
            committer.close()

    def begin_turn(self) -> None:
        """Start a new turn. Scanning the acknowledgements of all turns would disturb the timing."""
        self._first = len(self.writer.acked)

    def acknowledged(self, partition: int) -> list[float]:
        """Return the times of a partition's acknowledgements in this turn."""
        return [ack.at_s for ack in self.writer.acked[self._first :] if ack.partition == partition]

    def go_on(self, since_s: float) -> None:
        """Wait until every partition and group has an acknowledgement after `since_s`."""
        until(
            lambda: all(moments and moments[-1] > since_s for moments in self._all()),
            "some acknowledgements never came",
        )

    def _all(self) -> Iterable[list[float]]:
        yield from (self.acknowledged(partition) for partition in range(NODES))
        yield from (committer.moments for committer in self.committers.values())


def longest_pause_s(moments: list[float], from_s: float, to_s: float) -> float:
    """Return the longest gap between acknowledgements that ends in this period."""
    gaps = [after - before for before, after in pairwise(moments) if from_s < after <= to_s]
    return max(gaps, default=to_s - from_s)


def end_one(cluster: list[Node], clients: Clients, way: str, victim: Node) -> dict[str, float]:
    """End one node, and return the clients' pauses by the roles that it had."""
    leaders = {each.index: each.leader for each in cluster_admin.partitions(cluster, TOPIC)}
    is_active = active_controller(victim) == victim.id
    time.sleep(UNDISTURBED_S)
    ended_s = time.monotonic()
    victim.send(signal.SIGKILL if way == "killed" else signal.SIGTERM)
    status = victim.wait()
    assert way == "killed" or not victim.is_ours or status == 0, victim.log_tail()
    clients.go_on(time.monotonic())
    time.sleep(AFTERWARDS_S)
    now_s = time.monotonic()
    pauses = {}
    for partition, leader in leaders.items():
        moments = clients.acknowledged(partition)
        before_s = longest_pause_s(moments, ended_s - UNDISTURBED_S, ended_s)
        pauses["nobody"] = max(before_s, pauses.get("nobody", 0))
        role = "leader" if leader == victim.id else "follower"
        if role == "leader" and is_active:
            role = "leader and active controller"
        pause_s = longest_pause_s(moments, ended_s, now_s)
        pauses[f"{way} {role}"] = max(pause_s, pauses.get(f"{way} {role}", 0))
    commits = clients.committers[victim.id].moments
    pauses[f"{way} coordinator"] = longest_pause_s(commits, ended_s, now_s)
    return pauses


def run(
    cluster: list[Node],
    client: str,
    java_classes: Path,
    times: int,
    rng: random.Random,
    *,
    is_worst: bool,
) -> tuple[Mapping[str, list[float]], list[str]]:
    """End nodes repeatedly, and return the pauses and the producer's errors.

    `is_worst`: each turn kills the active controller.
    """
    taken: dict[str, list[float]] = defaultdict(list)
    cluster_admin.create(cluster, TOPIC, NODES)
    clients = Clients(cluster, client, java_classes)
    try:
        for turn in range(times):
            clients.begin_turn()
            cluster_admin.in_sync(cluster)
            cluster_admin.elect_preferred(cluster)
            clients.go_on(time.monotonic())
            active = active_controller(cluster[0])
            others = [node for node in cluster if node.id != active]
            victim = rng.choice(others) if turn % 2 and not is_worst else cluster[active - 1]
            way = "stopped" if turn % 4 > 1 and not is_worst else "killed"
            for what, pause_s in end_one(cluster, clients, way, victim).items():
                taken[what].append(pause_s)
            victim.start()
    finally:
        clients.close()
    return taken, clients.writer.errors


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.interop.replication.failover", description=__doc__
    )
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.add_argument("--times", type=int, default=4, help="default: %(default)s")
    parser.add_argument("--worst", action="store_true", help="always kill the active controller")
    parser.add_argument("--of", choices=("kbroker", "apache"), default="kbroker")
    parser.add_argument("--client", choices=CLIENTS, default="java", help="default: %(default)s")
    parser.add_argument("--keep", type=Path, help="an empty folder for the nodes, which stays")
    apache.add_option(parser)
    arguments = parser.parse_args()
    apache.choose(arguments.kafka)
    ours = frozenset(range(1, NODES + 1)) if arguments.of == "kbroker" else frozenset[int]()
    with tempfile.TemporaryDirectory(prefix="failover-") as temporary:
        classes = compile_clients(Path(temporary) / "classes")
        folder = arguments.keep or Path(temporary)
        with cluster_admin.running(folder, ours=ours) as cluster:
            taken, errors = run(
                cluster,
                arguments.client,
                classes,
                arguments.times,
                random.Random(1),
                is_worst=arguments.worst,
            )
    print(f"{'':38}times   p50     p99   longest, in seconds")
    for what, pauses in sorted(taken.items()):
        ranks = statistics.quantiles(pauses, n=100) if len(pauses) > 1 else pauses * 99
        p99 = min(ranks[98], max(pauses))
        print(f"{what:38}{len(pauses):5} {ranks[49]:7.3f} {p99:7.3f} {max(pauses):7.3f}")
    for error in errors:
        print(error, file=sys.stderr)
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(main())
