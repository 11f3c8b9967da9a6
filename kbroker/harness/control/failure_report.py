"""The report of a failed test: errors, nodes that are down, deletions, topics and groups."""

from __future__ import annotations

from collections import Counter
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
from .operations.requests import find_entries
from .targets import Filter

if TYPE_CHECKING:
    from kbroker.client.admin.groups import GroupDescription
    from kbroker.client.cluster import Cluster, Topic, TopicPartition

    from .hub import Hub
    from .journal import Entry

REQUESTS_MAX: Final = 200
LINES_MAX: Final = 20  # of each part
EVENT_LINES_MAX: Final = 5  # of each kind
COUNTED_MAX: Final = 10_000  # offsets of a topic; a larger one is not read
PATIENCE_S: Final = 5.0


async def report_lines(hub: Hub, *, has_failed: bool = True, began_s: float = 0) -> list[str]:
    """Describe a broker or cluster within PATIENCE_S. A part that cannot be read says why.

    Unless a test has failed, topics alone make no report: programs take an empty one for health.
    """
    parts = {
        "nodes": _nodes,
        "last errors": _errors,
        "timers": _expired,
        "topics": _topics,
        "groups": _groups,
    }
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


async def absent_nodes(hub: Hub) -> dict[int, str]:
    """Return the state of each node that does not run normally."""
    return {
        node.id: "killed" if node.is_killed else each["state"]
        for node, each in (await hub.statuses()).items()
        if each["state"] != "running"
    }


async def _nodes(hub: Hub) -> list[str]:
    return [
        f"Node {node} was killed by the test." if state == "killed" else f"Node {node} is {state}."
        for node, state in (await absent_nodes(hub)).items()
    ]


async def _errors(hub: Hub) -> list[str]:
    entries, _ = await find_entries(hub, Filter(), True, REQUESTS_MAX)
    lines = []
    for texts, run in groupby(filter(None, map(_describe, entries))):
        count = len(list(run))
        lines += [f"{count} x {text}" for text in texts]
    return [
        *_titled("Last errors:", lines[-LINES_MAX:]),
        *_titled("Refused batches:", _events(hub, "batch")),
        *_titled("Closed connections:", _events(hub, "connection")),
        *_titled("Refused by the schema registry:", _events(hub, "registry")),
    ]


async def _expired(hub: Hub) -> list[str]:
    await hub.statuses()  # a node's response follows its earlier events
    timeouts = _titled("Timeouts:", _events(hub, "timeout"))
    return timeouts + _titled("Retention:", _events(hub, "retention"))


def _events(hub: Hub, kind: str) -> list[str]:
    counts = Counter(each.text for each in hub.history.of(kind))
    lines = [text if count == 1 else f"{count} x {text}" for text, count in counts.items()]
    earlier = len(lines) - EVENT_LINES_MAX
    return [*lines[earlier:], f"and {earlier} before these"] if earlier > 0 else lines


def _titled(title: str, lines: list[str]) -> list[str]:
    return [title, *(f"  {each}" for each in lines)] if lines else []


def blamed(entry: Entry) -> dict[str, list[str]]:
    """Return each error of a failed request, with the groups and topics that have it."""
    if entry.errors == ("MEMBER_ID_REQUIRED",) and not entry.faults:
        return {}  # the first JoinGroup of a member only asks for an id (KIP-394)
    groups, found = entry.named("group"), {}
    for error in entry.errors or [entry.outcome]:
        names = sorted({name for each, name, *_ in entry.failed_parts if name and each == error})
        is_group_named = not set(groups).isdisjoint(names)
        found[error] = names if is_group_named else groups + (names or entry.named("topic"))
    return found


def rules_text(entry: Entry) -> str:
    return "".join(f" (fault rule {each})" for each in entry.faults)


def _describe(entry: Entry) -> list[str]:
    way = f"from {entry.client_id} to node {entry.node}"
    return [
        f"{' '.join([entry.api, *names])} {way}: {error}{rules_text(entry)}"
        for error, names in blamed(entry).items()
    ]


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
