"""Waits for conditions on topics, partitions, offsets and fault rules.

Each polled function returns None if its condition holds, or else a phrase saying what is missing.
"""

from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from typing import Annotated, Final, Protocol

from kbroker.client.admin.groups import committed_offsets, find_groups, finished_offsets
from kbroker.client.cluster import Cluster, Partition
from kbroker.client.errors import ClientError, Disconnected
from kbroker.client.records.reading import END, offsets_for
from kbroker.common.text import count_text
from kbroker.harness.control.errors import InvalidArgument, WaitTimeout
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.link import LinkClosed
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.polling import wait_until
from kbroker.harness.control.signatures import About

from .parameters import OnlyPartition, RuleId, Seconds, Topic
from .records import partitions_of

TIMEOUT_S: Final = 30.0


class Source(Protocol):
    """A provider of Kafka clients, such as the `Hub`. Most wait operations need nothing else."""

    def client(self) -> AbstractAsyncContextManager[Cluster]: ...


async def for_topic(
    hub: Source,
    topic: Topic,
    partitions: Annotated[int, About("at least so many partitions", minimum=1)] = 1,
    timeout: Seconds = TIMEOUT_S,
) -> None:
    """Wait until a topic exists and each of its partitions has a leader that runs."""

    async def missing(cluster: Cluster) -> str | None:
        if reason := await _why_absent(hub, cluster, topic, partitions):
            return reason
        for each in cluster.topics[topic].partitions:
            if reason := await _why_unled(cluster, topic, each):
                return reason
        return None

    await wait_for(hub, missing, timeout)


async def for_leader(
    hub: Source,
    topic: Topic,
    partition: Annotated[int, About("the partition")] = 0,
    node: Annotated[int | None, About("the id of the node; any if left out")] = None,
    timeout: Seconds = TIMEOUT_S,
) -> Fields:
    """Wait until a partition has a leader that runs.

    Returns the `node` that leads it.
    """
    result = {}

    async def missing(cluster: Cluster) -> str | None:
        if reason := await _why_absent(hub, cluster, topic, partition + 1):
            return reason
        found = cluster.topics[topic].partitions[partition]
        result["node"] = found.leader
        if found.leader >= 0 and node not in (None, found.leader):
            return f"{topic}-{partition} is led by node {found.leader}, not by node {node}"
        return await _why_unled(cluster, topic, found)

    if isinstance(hub, Hub) and hub.connect_other is None:
        hub.select(node)
    await wait_for(hub, missing, timeout)
    return result


async def for_isr(
    hub: Source,
    topic: Annotated[str | None, About("only this topic; all if left out")] = None,
    partition: OnlyPartition = None,
    replicas: Annotated[
        int | None, About("exactly so many replicas in sync; all if left out", minimum=1)
    ] = None,
    timeout: Seconds = TIMEOUT_S,
) -> None:
    """Wait until all replicas, or a number of them, are in sync and running."""
    if topic is None and partition is not None:
        raise InvalidArgument("partition needs a topic.")

    async def missing(cluster: Cluster) -> str | None:
        if topic is None:
            await _spread_metadata(hub)
            await cluster.refresh(None)
        elif reason := await _why_absent(hub, cluster, topic, (partition or 0) + 1):
            return reason
        for found in list(cluster.topics.values()):
            for each in found.partitions:
                if partition in (None, each.index) and (
                    reason := await _why_out_of_sync(cluster, found.name, each, replicas)
                ):
                    return reason
        return None

    await wait_for(hub, missing, timeout)


async def for_offset(
    hub: Source,
    topic: Topic,
    offset: Annotated[int, About("the offset to reach")],
    partition: Annotated[int | None, About("the partition; the sum of all if left out")] = None,
    group: Annotated[str | None, About("wait for the committed offset of this group")] = None,
    timeout: Seconds = TIMEOUT_S,
) -> None:
    """Wait until the end offset of a topic, or a group's committed offset, reaches a number."""
    where = topic if partition is None else f"{topic}-{partition}"

    async def missing(cluster: Cluster) -> str | None:
        partitions = await partitions_of(cluster, topic, partition)
        if group is None:
            offsets = await offsets_for(cluster, dict.fromkeys(partitions, END))
        else:
            offsets = await _positions(cluster, group)
        reached = sum(offsets.get(each, 0) for each in partitions)
        who = where if group is None else f"{group} on {where}"
        if reached >= offset:
            return None
        if offsets.keys().isdisjoint(partitions):
            return f"{group} has no committed offset for {where}"
        text = f"{who} is at offset {reached} of {offset}"
        return text + f", as the sum of {len(partitions)} partitions" * (len(partitions) > 1)

    await wait_for(hub, missing, timeout)


async def for_hits(
    hub: Hub,
    rule: RuleId,
    hits: Annotated[int, About("at least so many hits")] = 1,
    timeout: Seconds = TIMEOUT_S,
) -> None:
    """Wait until a fault rule has hit a number of requests."""
    found = hub.rules.get(rule)

    async def missing() -> str | None:
        return None if found.hits >= hits else f"rule {rule} has {found.hits} of {hits} hits"

    await wait_until(missing, timeout)


async def wait_for(
    hub: Source, missing: Callable[[Cluster], Awaitable[str | None]], limit_s: float
) -> None:
    """Poll `missing`, with a new Kafka client each time, until it returns None.

    Raises WaitTimeout after `limit_s`.
    """

    async def look() -> str | None:
        try:
            async with hub.client() as cluster:
                reason = await missing(cluster)
            if reason is None:
                await _spread_metadata(hub)
            return reason
        except (ClientError, LinkClosed, WaitTimeout) as error:
            return str(error).rstrip(".")

    try:
        await wait_until(look, limit_s)
    except WaitTimeout as error:
        if isinstance(hub, Hub) and (sentence := await hub.lost_majority()):
            raise WaitTimeout(f"{error} {sentence}") from None
        raise


async def _positions(cluster: Cluster, group: str) -> dict[tuple[str, int], int]:
    """Return a group's committed offset, or a share group's progress, for each partition."""
    listing = (await find_groups(cluster, [group])).get(group)
    if listing is None:
        return await committed_offsets(cluster, group)
    return await finished_offsets(cluster, listing)


async def _spread_metadata(hub: Source) -> None:
    """Wait until all nodes have the latest metadata. Does nothing unless given a `Hub`."""
    if isinstance(hub, Hub):
        await hub.spread_metadata()


async def _why_absent(hub: Source, cluster: Cluster, topic: str, partitions: int) -> str | None:
    await _spread_metadata(hub)
    if not await cluster.has_topic(topic):
        return f"there is no topic {topic}"
    count = len(cluster.topics[topic].partitions)
    return None if count >= partitions else f"{topic} has {count} of {partitions} partitions"


async def _why_unled(cluster: Cluster, topic: str, partition: Partition) -> str | None:
    if partition.leader < 0:
        return f"{topic}-{partition.index} has no leader"
    if not await _is_reachable(cluster, partition.leader):
        return f"node {partition.leader}, the leader of {topic}-{partition.index}, is not running"
    return None


async def _why_out_of_sync(
    cluster: Cluster, topic: str, partition: Partition, replicas: int | None
) -> str | None:
    name, wanted = f"{topic}-{partition.index}", replicas or len(partition.replicas)
    if len(partition.isr) != wanted:
        return f"{name} has {count_text(len(partition.isr), 'replica')} in sync, not {wanted}"
    for node_id in partition.isr:
        if not await _is_reachable(cluster, node_id):
            return f"node {node_id}, a replica of {name}, is not running"
    return await _why_unled(cluster, topic, partition)


async def _is_reachable(cluster: Cluster, node_id: int) -> bool:
    """Return whether a node accepts a connection. Metadata lists a dead node until it is fenced."""
    try:
        await cluster.connection(node_id)
    except Disconnected:
        return False
    return True
