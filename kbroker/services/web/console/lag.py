"""Describes groups with the lag of all partitions of their topics, also those without a commit.

A group's topics are those that it subscribes to, is assigned or has committed for. A commit beyond
the end adds nothing to the lag. For a commit before the start, the lag includes the deleted
records, as in Kafka's tools. A share group's lag is what the broker reports.
"""

from dataclasses import asdict, dataclass
from typing import Final

from kbroker.client.admin.groups import (
    DESCRIBED_TYPES,
    SHARE_TYPE,
    GroupDescription,
    GroupListing,
    PartitionLag,
    describe_group,
    lags_without_commit,
    list_groups,
)
from kbroker.client.cluster import Cluster
from kbroker.client.records.reading import BEGINNING, leaders_offsets

from .context import Context

GROUPS_MAX: Final = 200  # that are searched for the readers of a topic


@dataclass(slots=True)
class OutOfRange(PartitionLag):
    """A commit outside the log, at which a consumer starts over by `auto.offset.reset`."""

    past_end: int
    before_start: int


async def describe_with_lag(cluster: Cluster, listing: GroupListing) -> GroupDescription:
    """Describe a group. Without a commit, the lag is all records that the partition has."""
    group = await describe_group(cluster, listing)
    if group.type == SHARE_TYPE:  # its lag comes from the broker
        return group
    (unread,) = await lags_without_commit(cluster, [group])  # first, since it looks up the leaders
    rows = {(p.topic, p.partition): p for p in group.partitions if p.committed is not None}
    starts = await leaders_offsets(cluster, dict.fromkeys(rows, BEGINNING))
    for where, row in rows.items():
        rows[where] = _checked(row, starts[where].offset if where in starts else None)
    rows |= {(p.topic, p.partition): p for p in unread}
    group.partitions = [rows[where] for where in sorted(rows)]
    return group


async def readers(context: Context) -> dict[str, list[GroupListing]]:
    """Return the groups that subscribe to each topic, or have offsets or partitions in it."""
    groups = [each for each in await list_groups(context.cluster) if each.type in DESCRIBED_TYPES]
    if len(groups) > GROUPS_MAX:
        context.warnings.append(f"Only the first {GROUPS_MAX} groups are matched with topics.")
    found: dict[str, list[GroupListing]] = {}
    for each in groups[:GROUPS_MAX]:
        for topic in (await describe_group(context.cluster, each)).all_topics:
            found.setdefault(topic, []).append(each)
    return found


def _checked(row: PartitionLag, start: int | None) -> PartitionLag:
    """Return the row, as OutOfRange if its commit is outside the known ends of the log."""
    assert row.committed is not None
    past_end = 0 if row.end is None else max(row.committed - row.end, 0)
    before_start = 0 if start is None else max(start - row.committed, 0)
    if not (past_end or before_start):
        return row
    return OutOfRange(**asdict(row), past_end=past_end, before_start=before_start)
