"""Waits for conditions. Each check returns None, or a phrase that says what is missing."""

from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from typing import Annotated, Final, Protocol

from kbroker.client.cluster import Cluster
from kbroker.client.errors import ClientError
from kbroker.client.groups import (
    SHARE_TYPE,
    GroupDescription,
    committed_offsets,
    describe_group,
    find_groups,
)
from kbroker.client.records import BEGINNING, END, Isolation, Reader, offsets_for
from kbroker.control.hub import Hub, wait_until
from kbroker.control.schema import About

from .parameters import Group, RuleId, Seconds, Topic
from .records import partitions_of

TIMEOUT_S: Final = 30.0


class Source(Protocol):
    """A hub, or any other way to a Kafka: most waits need no more than a client."""

    def client(self) -> AbstractAsyncContextManager[Cluster]: ...


async def for_topic(
    hub: Source,
    topic: Topic,
    partitions: Annotated[int, About("at least so many partitions", minimum=1)] = 1,
    timeout: Seconds = TIMEOUT_S,
) -> None:
    """Wait until a topic exists and each of its partitions has a leader."""

    async def missing(cluster: Cluster) -> str | None:
        if not await cluster.has_topic(topic):
            return f"there is no topic {topic}"
        found = cluster.topics[topic].partitions
        if len(found) < partitions:
            return f"{topic} has {len(found)} of {partitions} partitions"
        for each in found:
            if each.leader < 0:
                return f"{topic}-{each.index} has no leader"
        if isinstance(hub, Hub):
            await hub.spread_metadata()
        return None

    await _wait(hub, missing, timeout)


async def for_group(
    hub: Source,
    group: Group,
    members: Annotated[int | None, About("stable with exactly so many members")] = None,
    lag: Annotated[int | None, About("at most so many records behind, by its commits")] = None,
    timeout: Seconds = TIMEOUT_S,
) -> None:
    """Wait until a group is stable, has a number of members, or has caught up.

    With only `lag`, the group need not be stable or have members.
    """

    async def missing(cluster: Cluster) -> str | None:
        listing = (await find_groups(cluster, [group])).get(group)
        if listing is None:
            return None if members == 0 and lag is None else f"there is no group {group}"
        found = await describe_group(cluster, listing)
        count = len(found.members)
        if members is not None and count < members:
            return f"{group} has {count} of {members} members"
        if members is not None and count > members:
            return f"{group} has too many members, {count} instead of {members}"
        if found.state != "Stable" and (members or (members is None and lag is None)):
            return f"{group} is {found.state}, not Stable"
        if found.type == SHARE_TYPE and not all(each.partitions for each in found.members):
            return f"{group} has a member without partitions"
        return None if lag is None else await _lag_beyond(cluster, found, lag)

    await _wait(hub, missing, timeout)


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
        return None if reached >= offset else f"{who} is at offset {reached} of {offset}"

    await _wait(hub, missing, timeout)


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


async def _wait(
    hub: Source, missing: Callable[[Cluster], Awaitable[str | None]], limit_s: float
) -> None:
    async def look() -> str | None:
        try:
            async with hub.client() as cluster:
                return await missing(cluster)
        except ClientError as error:
            return str(error).rstrip(".")

    await wait_until(look, limit_s)


async def _positions(cluster: Cluster, group: str) -> dict[tuple[str, int], int]:
    """Return the committed offsets, or for a share group the number of finished offsets."""
    listing = (await find_groups(cluster, [group])).get(group)
    if listing is None or listing.type != SHARE_TYPE:
        return await committed_offsets(cluster, group)
    return {
        (each.topic, each.partition): each.end - each.lag
        for each in (await describe_group(cluster, listing)).partitions
        if each.end is not None and each.lag is not None
    }


async def _lag_beyond(cluster: Cluster, group: GroupDescription, lag: int) -> str | None:
    """Check the lag over all partitions of the topics that the group reads or has offsets for."""
    topics = dict.fromkeys(each.topic for each in group.partitions)
    if not topics:
        return f"{group.group_id} has neither assigned partitions nor committed offsets"
    partitions = [each for name in topics for each in await partitions_of(cluster, name, None)]
    positions = await offsets_for(cluster, dict.fromkeys(partitions, BEGINNING))
    for each in group.partitions:
        where = (each.topic, each.partition)
        positions[where] = max(positions[where], each.committed or 0)
    ends = await offsets_for(cluster, dict.fromkeys(partitions, END), Isolation.READ_COMMITTED)
    if group.type == SHARE_TYPE:
        lags = {where: max(ends[where] - at, 0) for where, at in positions.items()}
        for each in group.partitions:
            if each.lag is not None and (each.end or 0) > positions[each.topic, each.partition]:
                lags[each.topic, each.partition] = each.lag
        total = sum(lags.values())
        return None if total <= lag else f"{group.group_id} has a lag of {total}, more than {lag}"
    behind = {where: at for where, at in positions.items() if at < ends[where]}
    offsets_behind = sum(ends[where] - at for where, at in behind.items())
    if offsets_behind <= lag or not await _has_more_than(Reader(cluster, behind), lag):
        return None
    return f"{group.group_id} has a lag of {offsets_behind}, more than {lag}"


async def _has_more_than(reader: Reader, count: int) -> bool:
    """Count the records ahead. Markers and aborted records have offsets that nobody commits."""
    before = None
    while before != reader.positions:
        before = dict(reader.positions)
        for batch in await reader.read(0):
            count -= len(batch)
            if count < 0:
                return True
    return False
