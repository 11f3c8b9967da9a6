"""Waits until a consumer group has its members, is ready to read, or has caught up."""

import math
from collections.abc import Iterable, Sequence
from typing import Annotated

import trio

from kbroker.client.admin.groups import (
    DESCRIBED_TYPES,
    SHARE_TYPE,
    GroupDescription,
    GroupMember,
    StreamsMember,
    describe_group,
    find_groups,
    list_groups,
)
from kbroker.client.cluster import Cluster, Topic, TopicPartition
from kbroker.common.patterns import Pattern
from kbroker.common.text import count_text
from kbroker.harness.control.activity import activity_of
from kbroker.harness.control.agent.readers import Reading
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import WaitTimeout
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.lag import (
    COUNTED_MAX,
    Lag,
    count_records,
    find_lags,
    partitions_of_group,
    partitions_text,
    total_text,
)
from kbroker.harness.control.node import ask_all
from kbroker.harness.control.signatures import About
from kbroker.harness.control.targets import Filter

from .parameters import Group, Seconds
from .records import why_undecided
from .requests import find_entries
from .subscriptions import last_subscribed
from .waits import TIMEOUT_S, Source, wait_for

CLASSIC_REBALANCING = ("PreparingRebalance", "CompletingRebalance")
COUNTING_S = 0.5  # before its timeout, a wait reads on to have an exact lag for its message
COUNTED_MIN = 100  # records, which each earlier check may count
HINT_S = 3.0


async def for_group(
    hub: Source,
    group: Group,
    members: Annotated[int | None, About("stable with exactly so many members")] = None,
    lag: Annotated[int | None, About("at most so many records behind, by its commits")] = None,
    timeout: Seconds = TIMEOUT_S,
) -> None:
    """Wait until a group is stable, has a number of members, or has caught up.

    A group is stable when each partition of its topics has an owner. With only `lag`, the group
    need not be stable or have members. Its lag includes the topics of consumers that have left
    without a commit there. With `kbroker wait --bootstrap`, it includes them only if the consumers
    left during the wait, because Kafka forgets them.
    """
    needs_stable = members or (members is None and lag is None)
    counting_s = trio.current_time() + timeout - COUNTING_S
    lags: list[Lag] = []  # if they were the reason of the last check
    former: set[str] = set()  # topics that the coordinator may have forgotten

    async def missing(cluster: Cluster) -> str | None:
        nonlocal lags, former
        found = await _describe(cluster, group)
        if found is None:
            lags = []
            return None if members == 0 and lag is None else f"there is no group {group}"
        if not isinstance(hub, Hub):
            former.update(found.all_topics)
        reason = _why_other_count(found, members) or (
            await _why_unstable(hub, cluster, found) if needs_stable else None
        )
        if reason or lag is None:
            lags = []
            return reason
        enough = max(lag, COUNTED_MAX if trio.current_time() >= counting_s else COUNTED_MIN)
        reason, lags = await _lag_beyond(cluster, found, former, lag, enough)
        # The journal is long, so it is read only if it can change the result.
        if isinstance(hub, Hub) and (reason is None or former - {*found.all_topics}):
            former = await last_subscribed(hub, cluster, found)
            if reason or former - {*found.all_topics}:
                reason, lags = await _lag_beyond(cluster, found, former, lag, enough)
        return reason

    try:
        await wait_for(hub, missing, timeout)
    except WaitTimeout as error:
        if hint := await _why_skipped(hub, group, lags):
            raise WaitTimeout(f"{error} {hint}") from None
        raise


async def for_reading(
    hub: Hub,
    group: Group,
    members: Annotated[int | None, About("with exactly so many members", minimum=1)] = None,
    timeout: Seconds = TIMEOUT_S,
) -> None:
    """Wait until a group is stable and will read every record that is written from now on.

    That is when its members have taken their positions and fetch all of their partitions.
    """

    async def missing(cluster: Cluster) -> str | None:
        found = await _describe(cluster, group)
        if found is None:
            return f"there is no group {group}"
        return (
            _why_other_count(found, members)
            or await _why_unstable(hub, cluster, found)
            or await _why_not_reading(hub, cluster, found)
        )

    await wait_for(hub, missing, timeout)


async def _describe(cluster: Cluster, group: str) -> GroupDescription | None:
    listing = (await find_groups(cluster, [group])).get(group)
    return None if listing is None else await describe_group(cluster, listing)


def _why_other_count(group: GroupDescription, members: int | None) -> str | None:
    count = len(group.members)
    if members is None or count == members:
        return None
    if count < members:
        return f"{group.group_id} has {count} of {members} members"
    return f"{group.group_id} has too many members, {count} instead of {members}"


async def _why_unstable(hub: Source, cluster: Cluster, group: GroupDescription) -> str | None:
    name = group.group_id
    if group.state != "Stable":
        return f"{name} is {group.state}, not Stable"
    if not group.is_reconciled:
        return f"{name} has a member without its latest assignment"
    if group.type == SHARE_TYPE and not all(each.partitions for each in group.members):
        return f"{name} has a member without partitions"
    # A group is Stable between the two rounds of a cooperative rebalance too, and until it notices
    # a new topic or partition.
    await cluster.refresh(group.topics)
    named = [cluster.topics[each] for each in group.topics if each in cluster.topics]
    return _why_unowned(group, [*named, *await _matching(hub, cluster, group)])


def _why_unowned(group: GroupDescription, topics: Iterable[Topic]) -> str | None:
    owned = _owned(group)
    for topic in topics:
        for each in topic.partitions:
            if (topic.name, each.index) not in owned:
                return f"no member of {group.group_id} owns {topic.name}-{each.index}"
    return None


def _owned(group: GroupDescription) -> set[TopicPartition]:
    return {where for member in group.members for where in member.partitions}


async def _matching(hub: Source, cluster: Cluster, group: GroupDescription) -> list[Topic]:
    """Return the topics that the regular expressions of a group's subscriptions match."""
    # Only the coordinator knows which of them the members may describe, and so will ever get.
    if not (group.patterns and isinstance(hub, Hub)):
        return []
    await hub.spread_metadata()
    await cluster.refresh(None)
    of_nodes = await ask_all(await hub.running(), Calls.matched_topics, group=group.group_id)
    if (matched := of_nodes.get(group.coordinator)) is not None:
        return [cluster.topics[each] for each in matched if each in cluster.topics]
    patterns = [Pattern(each) for each in group.patterns]
    return [
        topic
        for topic in cluster.topics.values()
        if not topic.is_internal and any(each.matches(topic.name) for each in patterns)
    ]


async def _why_not_reading(hub: Hub, cluster: Cluster, group: GroupDescription) -> str | None:
    name, owned = group.group_id, _owned(group)
    if not owned:
        return f"{name} has no partitions"
    if group.type == SHARE_TYPE:
        loaded = await ask_all(await hub.running(), Calls.share_partitions, group=name)
        for topic, index in sorted(owned - {where for each in loaded.values() for where in each}):
            return f"{name} does not fetch {topic}-{index} yet"
        return None
    # A Fetch names no group, only a client id, and many consumers keep their library's default. So
    # every owner of a partition with that id, in any group, must have a connection that fetches it.
    others = await _other_groups(cluster, group)
    client_ids = {member.client_id for member in group.members}
    for other in others:
        # Between JoinGroup and SyncGroup its members own nothing that we can see, but may fetch.
        if other.state in CLASSIC_REBALANCING:
            for client_id in sorted(client_ids & {each.client_id for each in other.members}):
                return (
                    f"{other.group_id} rebalances, and its fetches with the client id {client_id} "
                    f"look like those of {name}"
                )
    owners = await _owners(hub, group, others)
    topics = list(dict.fromkeys(topic for topic, _ in sorted(owned)))
    fetched: dict[tuple[str, int, str], list[float]] = {}
    for each in await _readings(hub, topics):
        fetched.setdefault((each.topic, each.partition, each.client_id), []).append(each.time_s)
    for member in group.members:
        for topic, index in member.partitions:
            key = (topic, index, member.client_id)
            if _has_fetch_for_each(owners[key], fetched.get(key, [])):
                continue
            if len(owners[key]) == 1:
                return f"{member.client_id} in {name} does not fetch {topic}-{index} yet"
            return (
                f"members of {count_text(len(owners[key]), 'group')} own {topic}-{index} with the "
                f"client id {member.client_id}, and not all of them fetch it yet"
            )
    return None


async def _other_groups(cluster: Cluster, group: GroupDescription) -> list[GroupDescription]:
    """Describe the non-empty groups other than `group`, leaving out share groups."""
    return [
        await describe_group(cluster, each)
        for each in await list_groups(cluster)
        if each.group_id != group.group_id and each.state != "Empty"
        if each.type in DESCRIBED_TYPES and each.type != SHARE_TYPE
    ]


async def _owners(
    hub: Hub, group: GroupDescription, others: Iterable[GroupDescription]
) -> dict[tuple[str, int, str], list[float]]:
    """Map (topic, partition, client id) to the times at which members accepted that partition.

    Covers the members of `group` and of `others`.
    """
    assigned = await ask_all(await hub.running(), Calls.assigned)
    owners: dict[tuple[str, int, str], list[float]] = {}
    for found in (group, *others):
        for member in found.members:
            key = (found.group_id, member.member_id)
            taken = assigned.get(found.coordinator, {}).get(key, (0.0, None))
            if taken is not None or found is group:
                time_s = math.inf if taken is None else _taken_over_s(member, *taken)
                for where in member.partitions:
                    owners.setdefault((*where, member.client_id), []).append(time_s)
    return owners


def _taken_over_s(member: GroupMember, time_s: float, size: int | None) -> float:
    """Return `time_s`, or infinity if the member has accepted only part of its assignment.

    `size` is the number of partitions or tasks that it accepted at `time_s`, if known.
    """
    given = member.active_tasks if isinstance(member, StreamsMember) else member.partitions
    return math.inf if size is not None and size < len(given) else time_s


def _has_fetch_for_each(assigned_s: Sequence[float], fetched_s: Sequence[float]) -> bool:
    """Return True if each assignment can be paired with a fetch that came after it.

    An earlier fetch does not count, because it may be the previous owner's.
    """
    pairs = zip(sorted(assigned_s, reverse=True), sorted(fetched_s, reverse=True), strict=False)
    return sum(assigned <= fetched for assigned, fetched in pairs) == len(assigned_s)


async def _readings(hub: Hub, topics: list[str]) -> list[Reading]:
    found = await ask_all(await hub.running(), Calls.readers, topics=topics)
    return [Reading(*each) for of_node in found.values() for each in of_node]


async def _lag_beyond(
    cluster: Cluster, group: GroupDescription, former: set[str], lag: int, enough: int
) -> tuple[str | None, list[Lag]]:
    """Return why the group is more than `lag` records behind, or None, and its lags.

    Those that it returns are of the partitions that a consumer owns and has no commit for.
    """
    name = group.group_id
    if not group.partitions:
        return f"{name} has neither assigned partitions nor committed offsets", []
    partitions = await partitions_of_group(cluster, group, former)
    for topic, index in partitions:
        if not cluster.has_leader(topic, index):
            return f"{topic}-{index} has no leader", []
    if reason := await why_undecided(cluster, partitions):
        return reason, []
    lags = await find_lags(cluster, group, partitions)
    if sum(each.records_max for each in lags) > lag:
        await count_records(cluster, lags, enough)
    if sum(each.records_max for each in lags) <= lag:
        return None, []
    owned = set() if group.type == SHARE_TYPE else _owned(group)
    return (
        f"{name} has a lag of {total_text(lags)}, more than {lag}{partitions_text(lags)}",
        [each for each in lags if each.records_max and not each.has_commit and each.where in owned],
    )


async def _why_skipped(hub: Source, group: str, uncommitted: list[Lag]) -> str:
    """Return a hint for the user if auto.offset.reset=latest may explain a group's lag, or ""."""
    if not uncommitted:
        return ""
    if not isinstance(hub, Hub):
        topic, index = uncommitted[0].where
        return (
            f"Nothing is committed for {topic}-{index}: with auto.offset.reset=latest, a "
            "consumer skips the records that were written before it had its position."
        )
    with trio.move_on_after(HINT_S):
        entries, _ = await find_entries(hub, Filter())
        activity = await activity_of(entries, hub.history, 0)
        for each in uncommitted:
            skip, (topic, index) = activity.skip_of(group, each.where), each.where
            if skip is not None and skip.offset > each.start_offset:
                return (
                    f"Its consumer began to read {topic}-{index} at offset {skip.offset} and "
                    "skipped the records before, as auto.offset.reset=latest does. Call "
                    "wait.reading before you produce, or use earliest."
                )
    return ""
