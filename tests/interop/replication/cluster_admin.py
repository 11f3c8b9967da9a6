"""Admin operations on a cluster of which some nodes may be down."""

import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.admin import cluster_state, topics
from kbroker.client.admin.cluster_state import ElectionType
from kbroker.client.cluster import connect
from kbroker.client.errors import ClientError, check
from kbroker.compat.brokers import START_TIMEOUT_S
from kbroker.compat.kit import request_for
from kbroker.compat.kit.waiting import TIMEOUT_S, read_until
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsResponse,
)
from tests.interop.quorum.nodes import nodes, started

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
    from pathlib import Path

    from kbroker.client.cluster import Cluster, Partition
    from tests.interop.hosts import Host
    from tests.interop.quorum.nodes import Node


COPIES: Final = 3
SETTINGS: Final = {
    "offsets.topic.replication.factor": str(COPIES),
    "default.replication.factor": str(COPIES),
    "min.insync.replicas": "2",
    # The first node waits for a majority, while Apache Kafka's nodes are formatted and started.
    "initial.broker.registration.timeout.ms": f"{START_TIMEOUT_S * 1000:.0f}",
}


@contextmanager
def running(
    folder: Path,
    *,
    ours: frozenset[int],
    count: int = 3,
    settings: Mapping[str, str] | None = None,
    on: Sequence[Host] = (),
    python: str = sys.executable,
    environment: Mapping[str, str] | None = None,
) -> Iterator[list[Node]]:
    """Run a cluster whose topics have three replicas and min.insync.replicas=2."""
    settings = SETTINGS | dict(settings or {})
    cluster = nodes(folder, ours=ours, count=count, settings=settings, on=on)
    for node in cluster:
        node.python = python
        node.environment |= environment or {}
    with started(cluster):
        yield cluster


def bootstrap(cluster: Sequence[Node]) -> str:
    return ",".join(node.bootstrap for node in cluster)


def ask[T](cluster: Sequence[Node], what: Callable[[Cluster], Awaitable[T]]) -> T:
    """Run `what` with a client of the running nodes, and return its result. Raises ClientError."""

    async def run() -> T:
        addresses = [(node.host, node.port) for node in cluster if node.running]
        with trio.fail_after(TIMEOUT_S):
            async with connect(addresses) as client:
                return await what(client)

    return trio.run(run)


def await_state(cluster: Sequence[Node], holds: Callable[[Cluster], Awaitable[str]]) -> None:
    """Call `holds` until it reports nothing missing. Raises WaitTimeout with what still is."""

    def missing() -> str:
        try:
            return ask(cluster, holds)
        except ClientError as error:
            return str(error)

    read_until(missing, lambda what: not what, interval_s=0.1)


def create(cluster: Sequence[Node], name: str, partitions: int, **configs: str) -> None:
    """Create a topic and wait until all replicas are in sync. Config keys have _ for dots."""
    settings = {key.replace("_", "."): value for key, value in configs.items()}
    ask(cluster, lambda client: topics.create_topic(client, name, partitions, COPIES, settings))
    in_sync(cluster)


def partitions(cluster: Sequence[Node], topic: str) -> list[Partition]:
    async def look(client: Cluster) -> list[Partition]:
        return (await client.topic(topic)).partitions

    return ask(cluster, look)


def in_sync(cluster: Sequence[Node]) -> None:
    """Wait until every replica of every partition is in its ISR."""

    async def lacking(client: Cluster) -> str:
        await client.refresh(None)
        return ", ".join(
            f"{topic.name}-{each.index} has {each.isr} of {each.replicas}"
            for topic in client.topics.values()
            for each in topic.partitions
            if set(each.isr) != set(each.replicas) or each.leader < 0
        )

    await_state(cluster, lacking)


def elect_preferred(cluster: Sequence[Node]) -> None:
    """Let the first replica of each partition lead it."""
    ask(cluster, lambda client: cluster_state.elect_leaders(client, ElectionType.PREFERRED))


def reassign(cluster: Sequence[Node], topic: str, index: int, replicas: list[int] | None) -> bool:
    """Start a reassignment, or cancel one for None. Return False if there was none to cancel."""
    request = request_for.reassign(topic, {index: replicas}, timeout_ms=20_000)

    async def alter(client: Cluster) -> bool:
        async def once() -> bool:
            response = await client.ask_any(request, AlterPartitionReassignmentsResponse)
            what = f"{topic}-{index} cannot be moved to {replicas}"
            check(response.error_code, what, response.error_message)
            (answer,) = response.responses[0].partitions
            if answer.error_code == ErrorCode.NO_REASSIGNMENT_IN_PROGRESS:
                return False
            check(answer.error_code, what, answer.error_message)
            return True

        return await client.retry(once)

    return ask(cluster, alter)


def settled(cluster: Sequence[Node]) -> None:
    """Wait until no partition moves any more."""

    async def moving(client: Cluster) -> str:
        return ", ".join(map(str, await cluster_state.list_reassignments(client)))

    await_state(cluster, moving)
