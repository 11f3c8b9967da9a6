"""The active controller ends or is cut off, again and again, while topics are created.

    python -m tests.interop.quorum.kills --times 100             # three nodes of this checkout
    python -m tests.interop.quorum.kills --times 50 --way killed  # always with SIGKILL
    python -m tests.interop.quorum.kills --times 20 --of apache  # of Apache Kafka

It is killed, told to stop, stands still, or is cut off from the other nodes: in both directions, or
only what it sends or what they send is lost. For each way the table says how long no topic was
created. At the end every node must know every topic that was acknowledged, and the metadata logs
must agree byte for byte; the exit status is 1 if they do not.

Cuts need Linux, and root or user namespaces.
"""

import argparse
import signal
import statistics
import sys
import tempfile
from collections import defaultdict
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING

import trio

from kbroker.client.admin import cluster_state
from kbroker.client.cluster import connect
from kbroker.client.connection import Connection
from kbroker.client.errors import ClientError
from kbroker.compat import apache
from kbroker.compat.brokers import BrokerError
from kbroker.compat.kit import request_for
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_topics import (
    CreateTopicsResponse,
)
from tests.interop import hosts
from tests.interop.quorum.nodes import Node, nodes, started

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from tests.interop.hosts import Host

NODES = 3
SETTLED_S = 60.0  # the most that nodes may take to be up to date
PAUSE_S = 6.0  # longer than any timeout of the quorum
TOPIC_EVERY_S = 0.02  # so that a hundred times do not become a test of 40,000 topics
WAYS = ("killed", "stopped", "paused")
CUTS = ("cut off", "not heard", "deaf")


class Load:
    """Creates topics one after the other, through one node at a time."""

    def __init__(self, through: Node) -> None:
        self.through = through
        self.created: dict[str, float] = {}  # the topics, and when each was acknowledged

    async def run(self) -> None:
        number = 0
        while True:
            number += 1
            name = f"t{number}"
            while name not in self.created:
                if await self._create(name):
                    self.created[name] = trio.current_time()
                await trio.sleep(TOPIC_EVERY_S)

    async def _create(self, name: str) -> bool:
        request = request_for.create_topic(name, timeout_ms=10_000)
        through = self.through
        try:
            connection = await Connection.open(through.host, through.port, trio.open_tcp_stream)
            try:
                response = await connection.ask(request, CreateTopicsResponse)
            finally:
                await connection.close()
        except ClientError:
            return False
        # An earlier attempt may have succeeded without a response.
        code = response.topics[0].error_code
        return code in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS)

    async def goes_on(self) -> None:
        """Wait until a few more topics are created."""
        enough = len(self.created) + 3
        while len(self.created) < enough:  # noqa: ASYNC110 - there is nobody to set an event
            await trio.sleep(0.001)

    def longest_pause_s(self, since_s: float) -> float:
        """Return the longest time between two topic creations since `since_s`."""
        moments = [since_s, *(each for each in self.created.values() if each > since_s)]
        return max(after - before for before, after in pairwise(moments))


async def leader_of(node: Node) -> int:
    async with connect([(node.host, node.port)], trio.open_tcp_stream) as client:
        while True:
            leader = (await cluster_state.describe_quorum(client)).leader_id
            if leader >= 0:
                return leader
            await trio.sleep(0.05)


async def end_leader(cluster: list[Node], load: Load, way: str) -> float:
    """Disrupt the active controller, and return the longest pause in topic creation, in seconds."""
    active = cluster[await leader_of(load.through) - 1]
    load.through = next(node for node in cluster if node is not active)
    await load.goes_on()
    began_s = trio.current_time()
    if way in CUTS:
        await cut_off(active, [node for node in cluster if node is not active], way, load)
    elif way == "paused":
        active.send(signal.SIGSTOP)
        await load.goes_on()
        await trio.sleep(PAUSE_S)
        active.send(signal.SIGCONT)
    else:
        active.send(signal.SIGKILL if way == "killed" else signal.SIGTERM)
        status = await trio.to_thread.run_sync(active.wait)
        if active.is_ours and way == "stopped" and status:
            raise BrokerError(f"{active.name} ended with status {status}:\n{active.log_tail()}")
        await load.goes_on()
        await trio.to_thread.run_sync(active.start)
    await load.goes_on()
    return load.longest_pause_s(began_s)


async def cut_off(active: Node, others: list[Node], way: str, load: Load) -> None:
    """Disconnect the active controller for longer than any timeout of the quorum."""
    alone, rest = hosts_of([active]), hosts_of(others)
    if way != "deaf":
        hosts.cut(alone, rest)
    if way != "not heard":
        hosts.cut(rest, alone)
    await load.goes_on()
    await trio.sleep(PAUSE_S)
    hosts.heal([*alone, *rest])


def hosts_of(cluster: list[Node]) -> list[Host]:
    return [node.on for node in cluster if node.on is not None]


async def known_topics(node: Node) -> set[str]:
    async with connect([(node.host, node.port)], trio.open_tcp_stream) as client:
        await client.refresh(None)
        return set(client.topics)


async def lost_topics(cluster: list[Node], topics: set[str]) -> dict[str, list[str]]:
    """Return, by node, the topics that it still does not know after SETTLED_S."""
    missing = {}
    for node in cluster:
        deadline_s = trio.current_time() + SETTLED_S
        while lacking := topics - await known_topics(node):
            if trio.current_time() > deadline_s:
                missing[node.name] = sorted(lacking)
                break
            await trio.sleep(0.1)
    return missing


def disagreement(cluster: list[Node]) -> str | None:
    """Return a message if the metadata logs differ in their common part, or None."""
    logs = sorted((node.metadata_log for node in cluster), key=len)
    if all(longer.startswith(shorter) for shorter, longer in pairwise(logs)):
        return None
    return "the metadata logs differ"


async def run(
    cluster: list[Node], times: int, ways: Sequence[str]
) -> tuple[Mapping[str, list[float]], list[str]]:
    """Disrupt controllers repeatedly, and return the pauses by kind and the problems found."""
    taken: dict[str, list[float]] = defaultdict(list)
    load = Load(cluster[0])
    async with trio.open_nursery() as nursery:
        nursery.start_soon(load.run)
        for turn in range(times):
            way = ways[turn % len(ways)]
            taken[way].append(await end_leader(cluster, load, way))
        nursery.cancel_scope.cancel()
    missing = await lost_topics(cluster, set(load.created))
    wrong = [f"{name} lacks {', '.join(topics)}" for name, topics in missing.items()]
    print(f"{times} times, {len(load.created)} topics")
    return taken, wrong


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.interop.quorum.kills", description=__doc__
    )
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    default = len(WAYS) + len(CUTS)
    parser.add_argument("--times", type=int, default=default, help="default: %(default)s")
    parser.add_argument("--way", choices=(*WAYS, *CUTS), help="default: all of them in turn")
    parser.add_argument("--of", choices=("kbroker", "apache"), default="kbroker")
    apache.add_option(parser)
    arguments = parser.parse_args()
    apache.choose(arguments.kafka)
    ours = frozenset(range(1, NODES + 1)) if arguments.of == "kbroker" else frozenset[int]()
    can_cut = hosts.in_own_network("tests.interop.quorum.kills")
    ways = (*WAYS, *CUTS) if can_cut else WAYS
    if arguments.way is not None:
        if arguments.way not in ways:
            parser.error(f"--way {arguments.way} needs network namespaces")
        ways = (arguments.way,)
    elif not can_cut:
        print("this machine has no network namespaces: the controller is not cut off")
    with (
        tempfile.TemporaryDirectory(prefix="kills-") as folder,
        hosts.hosts(NODES if can_cut else 0) as on,
    ):
        cluster = nodes(Path(folder), ours=ours, count=NODES, on=on)
        with started(cluster):
            taken, wrong = trio.run(run, cluster, arguments.times, ways)
            for node in cluster:
                node.stop()
            differing = disagreement(cluster)
    for way, seconds in taken.items():
        print(
            f"{way:10}{len(seconds):4} times, no new topic for "
            f"median {statistics.median(seconds):.3f} s, longest {max(seconds):.3f} s"
        )
    for each in (*wrong, *([differing] if differing else [])):
        print(each, file=sys.stderr)
    return 1 if wrong or differing else 0


if __name__ == "__main__":
    sys.exit(main())
