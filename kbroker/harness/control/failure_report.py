"""The report of a failed test: the last errors, the refused batches, the topics and the groups."""

from __future__ import annotations

from itertools import groupby
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.admin.groups import (
    DESCRIBED_TYPES,
    describe_group,
    lags_without_commit,
    list_groups,
)
from kbroker.client.errors import ClientError
from kbroker.client.records.reading import BEGINNING, END, Isolation, Reader, offsets_for
from kbroker.common.text import count_text, printable

from .errors import ControlError
from .operations import perform

if TYPE_CHECKING:
    from kbroker.client.admin.groups import GroupDescription
    from kbroker.client.cluster import Cluster, Topic, TopicPartition

    from .hub import Hub
    from .messages import Fields

REQUESTS_MAX: Final = 200
LINES_MAX: Final = 20  # of each part
COUNTED_MAX: Final = 10_000  # offsets of a topic; a larger one is not read
PATIENCE_S: Final = 5.0


async def report_lines(hub: Hub, *, has_failed: bool = True) -> list[str]:
    """Describe a broker or cluster within PATIENCE_S. A part that cannot be read says why.

    Unless a test has failed, topics alone make no report: programs take an empty one for health.
    """
    parts = {"last errors": _errors, "topics": _topics, "groups": _groups}
    late = f"The brokers did not respond in {PATIENCE_S:g} s."
    found = {name: [f"The state of the {name} is not known. {late}"] for name in parts}

    async def describe(name: str) -> None:
        try:
            found[name] = await parts[name](hub)
        except (ControlError, ClientError) as error:
            found[name] = [f"The state of the {name} is not known. {error}"]

    with trio.move_on_after(PATIENCE_S):
        async with trio.open_nursery() as nursery:
            for name in parts:
                nursery.start_soon(describe, name)
    if not (has_failed or found["last errors"] or found["groups"]):
        return []
    return [printable(line) for lines in found.values() for line in lines]


async def _errors(hub: Hub) -> list[str]:
    found = await perform(hub, "requests", {"failed": True, "last": REQUESTS_MAX})
    runs = groupby(_describe(each) for each in found["requests"] if not _is_normal(each))
    lines = [f"{len(list(run))} x {text}" for text, run in runs]
    refused = list(hub.refused_batches)
    return _titled("Last errors:", lines[-LINES_MAX:]) + _titled("Refused batches:", refused)


def _titled(title: str, lines: list[str]) -> list[str]:
    return [title, *(f"  {each}" for each in lines)] if lines else []


def _is_normal(request: Fields) -> bool:
    """Return True for the first JoinGroup of a member, which only asks for an id (KIP-394)."""
    return request["errors"] == ["MEMBER_ID_REQUIRED"] and not request["faults"]


def _describe(request: Fields) -> str:
    what = " ".join([request["api"], *request["groups"], *request["topics"]])
    how = ", ".join(request["errors"]) or request["outcome"]
    rules = "".join(f" (fault rule {each})" for each in request["faults"])
    return f"{what} from {request['client_id']} to node {request['node']}: {how}{rules}"


async def _topics(hub: Hub) -> list[str]:
    await hub.check_majority()
    running = {each.id for each in await hub.running()}
    away = {-1, *hub.nodes} - running
    async with hub.client() as cluster:
        await cluster.refresh(None)
        topics = [each for each in cluster.topics.values() if not each.is_internal]
        # A misspelt name must not be among those that are left out.
        topics.sort(key=lambda each: (each.topic_id not in hub.auto_created, each.name))
        lines = []
        for topic in topics[:LINES_MAX]:
            mark = " (created automatically)" if topic.topic_id in hub.auto_created else ""
            lines.append(f"{topic.name}: {await _contents(cluster, topic, away)}{mark}")
    if len(topics) > LINES_MAX:
        lines.append(f"and {len(topics) - LINES_MAX} more")
    return _titled("Topics:", lines)


async def _contents(cluster: Cluster, topic: Topic, away: set[int]) -> str:
    """Count a topic's records. Offsets would also count markers and what compaction removed."""
    if leaderless := sum(each.leader in away for each in topic.partitions):
        return f"{count_text(leaderless, 'partition')} without a running leader"
    partitions = [(topic.name, each.index) for each in topic.partitions]
    starts = await offsets_for(cluster, dict.fromkeys(partitions, BEGINNING))
    # The committed ones come first, so that a producer that still runs cannot make them too many.
    stable = await offsets_for(cluster, dict.fromkeys(partitions, END), Isolation.READ_COMMITTED)
    ends = await offsets_for(cluster, dict.fromkeys(partitions, END))
    if (offsets := sum(ends.values()) - sum(starts.values())) > COUNTED_MAX:
        return f"up to {offsets} records"
    total, transactional = await _count(cluster, starts, ends, Isolation.READ_UNCOMMITTED)
    text = count_text(total, "record")
    if transactional:
        committed, _ = await _count(cluster, starts, stable, Isolation.READ_COMMITTED)
        if committed < total:
            return f"{text}, {total - committed} hidden by aborted or open transactions"
    return text


async def _count(
    cluster: Cluster,
    starts: dict[TopicPartition, int],
    ends: dict[TopicPartition, int],
    isolation: Isolation,
) -> tuple[int, bool]:
    """Return the number of records in the ranges, and whether any is transactional."""
    reader = Reader(cluster, starts, isolation, BEGINNING)
    count, is_transactional = 0, False
    while unread := {where: at for where, at in reader.positions.items() if at < ends[where]}:
        reader.positions = unread
        for batch in await reader.read_batches(0.1):
            count += sum(each.offset < ends[batch.where] for each in batch.split(batch.payload()))
            is_transactional |= batch.header.is_transactional
    return count, is_transactional


async def _groups(hub: Hub) -> list[str]:
    await hub.check_majority()
    lines = []
    async with hub.client() as cluster:
        listed = [each for each in await list_groups(cluster) if each.type in DESCRIBED_TYPES]
        for listing in listed[:LINES_MAX]:
            group = await describe_group(cluster, listing)
            members, lag = count_text(len(group.members), "member"), await _lag(cluster, group)
            lines.append(f"Group {group.group_id}: {group.state}, {members}, {lag}")
            for member in group.members[:LINES_MAX]:
                assigned = ", ".join(f"{topic}-{index}" for topic, index in member.partitions)
                lines.append(f"  {member.client_id}: {assigned or 'no partitions'}")
    if len(listed) > LINES_MAX:
        lines.append(f"and {count_text(len(listed) - LINES_MAX, 'more group')}")
    return lines


async def _lag(cluster: Cluster, group: GroupDescription) -> str:
    lags = [each.lag for each in group.partitions if each.committed is not None]
    text = f"lag {sum(filter(None, lags))}" if lags else "no committed offsets"
    if unknown := lags.count(None):
        text += f" (unknown for {count_text(unknown, 'partition')})"
    if unread := sum(each.lag or 0 for each in await lags_without_commit(cluster, group)):
        text += f", and {count_text(unread, 'unread record')} without a commit"
    return text
