"""Makes a group read records again, as when its last commits are lost in a rebalance."""

from collections import deque
from typing import Annotated

from kbroker.client.admin.group_offsets import commit_offsets
from kbroker.client.admin.groups import SHARE_TYPE, GroupListing, find_group, finished_offsets
from kbroker.client.admin.share_offsets import set_start_offsets
from kbroker.client.cluster import Cluster, TopicPartition
from kbroker.client.records.reading import BEGINNING, Isolation, Reader, offsets_for
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.signatures import About

from .groups import emptied
from .parameters import Group, OnlyPartition, OnlyTopic


async def redeliver(
    hub: Hub,
    group: Group,
    records: Annotated[
        int | None, About("so many of each partition's last records; all if left out", 1, 1_000_000)
    ] = None,
    topic: OnlyTopic = None,
    partition: OnlyPartition = None,
) -> None:
    """Deliver records again that a group has committed: evict its members and move it back."""
    await hub.check_majority()
    async with hub.client() as cluster:
        listing = await find_group(cluster, group)
        store = set_start_offsets if listing.type == SHARE_TYPE else commit_offsets
        await _committed(cluster, listing, topic, partition)  # fails before anything has changed
        async with emptied(hub, cluster, listing):
            committed = await _committed(cluster, listing, topic, partition)
            offsets = await offsets_for(cluster, dict.fromkeys(committed, BEGINNING))
            if records is not None:
                for where, end in committed.items():
                    offsets[where] = await _before(cluster, where, offsets[where], end, records)
            await cluster.retry(lambda: store(cluster, group, offsets))


async def _committed(
    cluster: Cluster, listing: GroupListing, topic: str | None, partition: int | None
) -> dict[TopicPartition, int]:
    group = listing.group_id
    found = {
        (name, index): offset
        for (name, index), offset in (await finished_offsets(cluster, listing)).items()
        if topic in (None, name) and partition in (None, index)
    }
    if not found:
        raise ControlError(
            f"Group {group!r} has committed nothing that could come again. Wait for lag=0 first."
        )
    return found


async def _before(cluster: Cluster, where: TopicPartition, start: int, end: int, count: int) -> int:
    """Return the offset of the `count`th record before `end`, or `start` if there are fewer.

    Transaction markers, aborted records and gaps have offsets too, so this reads ever longer ranges
    before `end` until it has found enough records.
    """
    span, first = count, end
    while first > start:
        first = max(start, end - span)
        last: deque[int] = deque(maxlen=count)
        reader = Reader(cluster, {where: first}, Isolation.READ_COMMITTED, reset_to=BEGINNING)
        while (position := reader.positions[where]) < end:
            for batch in await reader.read(0):
                last.extend(each.offset for each in batch if each.offset < end)
            if reader.positions[where] == position:
                break
        if len(last) == count:
            return last[0]
        span *= 4
    return start
