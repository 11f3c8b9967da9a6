"""Lists, describes and deletes groups, and resets their offsets."""

from dataclasses import asdict
from typing import Annotated, Literal

from kbroker.client.admin.group_offsets import commit_offsets, delete_group
from kbroker.client.admin.groups import (
    DESCRIBED_TYPES,
    SHARE_TYPE,
    WITHOUT_MEMBERS,
    GroupDescription,
    GroupListing,
    describe_group,
    find_group,
    list_groups,
)
from kbroker.client.admin.offset_reset import ToOffset, ToTime, Way, plan_reset
from kbroker.client.admin.share_offsets import set_start_offsets
from kbroker.client.records.reading import BEGINNING, END
from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.operations.parameters import Group, OnlyPartition, OnlyTopic, Topic
from kbroker.harness.control.operations.records import partitions_of
from kbroker.harness.control.signatures import About

from .context import Context, Page, Search, matches, paged
from .lag import OutOfRange, describe_with_lag, readers
from .records import At, checked_rows


async def listing(
    context: Context, search: Search = "", topic: OnlyTopic = None, page: Page = 1
) -> Fields:
    """List the groups of all types with their lag, or those of a topic with their lag in it."""
    if topic is None:
        found = await list_groups(context.cluster)
    else:
        found = (await readers(context)).get(topic, [])
    shown, pager = paged([each for each in found if matches(search, each.group_id)], page)
    rows = [asdict(each) for each in shown]
    with context.optional("the members and lag of all groups"):
        for row, each in zip(rows, shown, strict=True):
            if each.type in DESCRIBED_TYPES:
                row |= _summary(await describe_with_lag(context.cluster, each), topic)
    return {"rows": rows, **pager}


async def describe(context: Context, group: Group, page: Page = 1) -> Fields:
    """Describe a group with its members, and a page of its partitions."""
    found = await describe_with_lag(context.cluster, await find_group(context.cluster, group))
    shown, pager = paged(found.partitions, page)
    return {
        **_summary(found),
        "state": found.state,
        "type": found.type,
        "coordinator": found.coordinator,
        "assignor": found.assignor,
        "members": [asdict(each) for each in found.members],
        "rows": [{"past_end": 0, "before_start": 0} | asdict(each) for each in shown],
        **pager,
    }


async def plan(
    context: Context,
    group: Group,
    topic: Topic,
    to: Annotated[Literal["earliest", "latest", "offset", "time"], About("where to reset to")],
    at: At = None,
    partition: OnlyPartition = None,
) -> Fields:
    """Compute the offsets of a reset, and change nothing."""
    found = await describe_group(context.cluster, await _find_inactive(context, group))
    partitions = await partitions_of(context.cluster, topic, partition)
    committed = {
        (p.topic, p.partition): p.committed for p in found.partitions if p.committed is not None
    }
    planned = await plan_reset(context.cluster, partitions, committed, _way(to, at))
    return {"rows": [each._asdict() for each in planned]}


async def reset(
    context: Context,
    group: Group,
    topic: Topic,
    offsets: Annotated[list[object], About("each as [partition, offset]")],
) -> None:
    """Commit the offsets that the user has confirmed."""
    new = {(topic, index): offset for index, offset in checked_rows(offsets, 2, "offsets")}
    is_share = (await _find_inactive(context, group)).type == SHARE_TYPE
    store = set_start_offsets if is_share else commit_offsets
    await partitions_of(context.cluster, topic, max((index for _, index in new), default=None))
    await context.cluster.retry(lambda: store(context.cluster, group, new))


async def delete(context: Context, group: Group) -> None:
    """Delete a group without members, and its offsets."""
    await _find_inactive(context, group)
    await context.cluster.retry(lambda: delete_group(context.cluster, group))


def _way(to: str, at: int | None) -> Way:
    if to in ("earliest", "latest"):
        return ToTime(BEGINNING if to == "earliest" else END)
    if at is None:
        raise InvalidArgument(f"Enter the {to} to reset to.")
    return ToOffset(at) if to == "offset" else ToTime(at)


async def _find_inactive(context: Context, group: str) -> GroupListing:
    found = await find_group(context.cluster, group)
    if found.state not in WITHOUT_MEMBERS:
        raise ControlError(f"Group {group!r} has members. Stop them first.")
    return found


def _summary(group: GroupDescription, topic: str | None = None) -> Fields:
    partitions = [each for each in group.partitions if topic in (None, each.topic)]
    lags = [each.lag for each in partitions if each.lag is not None]
    return {
        "member_count": len(group.members),
        "lag": sum(lags) if lags else None,
        "without_commit": sum(each.committed is None for each in partitions),
        "out_of_range": sum(isinstance(each, OutOfRange) for each in partitions),
        "topics": sorted({each.topic for each in group.partitions}),
    }
