"""The topics and groups in the report of a failed test. Those that the test has used come first."""

from __future__ import annotations

import time
from bisect import bisect_left
from collections import Counter, defaultdict, deque
from itertools import chain
from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.client.admin.groups import (
    DESCRIBED_TYPES,
    SHARE_TYPE,
    WITHOUT_MEMBERS,
    describe_group,
    lags_without_commit,
    list_groups,
)
from kbroker.client.records.reading import BEGINNING, END, Isolation, Reader, offsets_for
from kbroker.common.text import count_text

from .activity import leave_reason
from .calls import Calls
from .node import ask_all
from .record_texts import decode_fields, record_text

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.client.admin.groups import GroupDescription, GroupMember
    from kbroker.client.cluster import Cluster, Topic, TopicPartition
    from kbroker.client.records.reading import ConsumedRecord

    from .activity import Activity
    from .hub import Hub

LINES_MAX: Final = 20  # of each part
FEW_MAX: Final = 5  # records or readers of a topic, and events of each kind
COUNTED_MAX: Final = 10_000  # offsets of a topic; a larger one is not read
REFETCHES_MIN: Final = 3  # a rebalance alone can make a consumer fetch the same records twice
SILENCE_MIN_S: Final = 6.0  # longer than Kafka's default heartbeat intervals
DECODING_S: Final = 1.0


class _Partition(NamedTuple):
    """The offsets of a partition's records, without markers and what compaction has removed."""

    stored: list[int]
    visible: list[int]  # with read_committed
    stable_offset: int
    last: deque[ConsumedRecord]


def titled(title: str, lines: list[str]) -> list[str]:
    return [title, *(f"  {each}" for each in lines)] if lines else []


def _listed(names: list[str], names_max: int) -> str:
    more = f" and {len(names) - names_max} more" if len(names) > names_max else ""
    return ", ".join(names[:names_max]) + more


def _from(offsets: list[int], first: int) -> list[int]:
    return offsets[bisect_left(offsets, first) :]


class State:
    """Describes topics and groups. `is_complete` says that the journal has all of this test."""

    def __init__(self, hub: Hub, cluster: Cluster, test: Activity, *, is_complete: bool) -> None:
        self._hub, self._cluster, self._test = hub, cluster, test
        self._is_complete = is_complete
        self._read: dict[str, dict[TopicPartition, _Partition] | str] = {}

    async def topics(self) -> list[str]:
        await self._cluster.refresh(None)
        test, automatic = self._test, self._hub.auto_created
        topics = [each for each in self._cluster.topics.values() if not each.is_internal]
        # A misspelt name must not be among those that are left out.
        topics.sort(
            key=lambda t: (t.topic_id not in automatic, test.topics.get(t.name, inf), t.name)
        )
        used = [each for each in topics if each.name in test.topics or not test.is_shared]
        marks = {t.name: " (created automatically)" * (t.topic_id in automatic) for t in topics}
        lines = []
        for topic in used[:LINES_MAX]:
            first, *details = await self._topic(topic)
            lines += [f"{topic.name}: {first}{marks[topic.name]}", *(f"  {e}" for e in details)]
        if len(used) > LINES_MAX:
            lines.append(f"and {len(used) - LINES_MAX} more")
        others = [each.name + marks[each.name] for each in topics if each not in used]
        if others:
            lines.append(f"not used in this test: {_listed(others, LINES_MAX)}")
        return titled("Topics:", lines)

    async def _topic(self, topic: Topic) -> list[str]:
        """Count the records of this test, and show the last ones and who has fetched them."""
        found, test = await self._contents(topic), self._test
        if isinstance(found, str):
            return [found]
        counts, notes = Counter[str](), []
        records: list[tuple[ConsumedRecord, str]] = []
        readers: dict[str, set[str]] = defaultdict(set)
        for where, part in found.items():
            is_split = test.is_shared and self._is_complete
            first = test.first_offsets.get(where, 2**63) if is_split else 0
            own, fetched = _from(part.stored, first), test.fetches[where]
            visible, earlier = set(part.visible), part.stored[: len(part.stored) - len(own)]
            states = {
                at: "" if at in visible else "aborted" if at < part.stable_offset else "held back"
                for at in own
            }
            counts.update([*states.values(), *["own"] * len(own), *["earlier"] * len(earlier)])
            is_unfetched = self._is_complete and not fetched and where in test.first_offsets
            unfetched = "not fetched by any client" * is_unfetched
            if not topic.name.startswith("_") and not topic.name.endswith("-changelog"):  # stores
                records += (
                    (e, states[e.offset] or unfetched) for e in part.last if e.offset >= first
                )
            if own and own[-1] >= part.stable_offset:
                notes.append(
                    f"an open transaction holds back {topic.name}-{where[1]} from offset "
                    f"{part.stable_offset} on, for consumers with read_committed"
                )
                if write := test.writes.get((where, part.stable_offset)):
                    name = write.body["transactional_id"]
                    notes[-1] += f"; {name} wrote that offset {self._ago(write.time_s)}"
            for client, fetches in fetched.items():
                about = readers[client]
                if any(states.values()):
                    about.add(f"with {fetches.isolation.name.lower()}")
                for (_, offset), times in fetches.offsets.items():
                    if _from(earlier, offset):
                        about.add("including records from before this test")
                    if times >= REFETCHES_MIN:
                        about.add(f"{times} times from offset {offset} of {topic.name}-{where[1]}")
        text = count_text(counts["own"], "record") + " in this test" * bool(counts["earlier"])
        text += "".join(f", {counts[e]} {e}" for e in ("aborted", "held back") if counts[e])
        text += f", and {counts['earlier']} from before it" * bool(counts["earlier"])
        records = sorted(records, key=lambda each: each[0].timestamp_ms)[-FEW_MAX:]
        decoded = await decode_fields(self._hub, [each for each, _ in records], DECODING_S)
        shown = [
            f"{e.topic}-{e.partition} at {e.offset}{state and f' ({state})'}: "
            + record_text(e, decoded)
            for e, state in records
        ]
        fetchers = [
            ", ".join([f"fetched by {client}", *sorted(about)[:FEW_MAX]])
            for client, about in readers.items()
        ]
        return [text, *notes[:FEW_MAX], *shown, *fetchers[-FEW_MAX:]]

    async def _contents(self, topic: Topic) -> dict[TopicPartition, _Partition] | str:
        """Read a topic once. Return a text instead if it is too large or lacks a leader."""
        if topic.name not in self._read:
            away = {-1, *self._hub.nodes} - {each.id for each in await self._hub.running()}
            self._read[topic.name] = await _read(self._cluster, topic, away)
        return self._read[topic.name]

    async def groups(self) -> list[str]:
        test, cluster = self._test, self._cluster
        known = (await ask_all(await self._hub.running(), Calls.assigned)).values()
        gone = {key[1] for of_node in known for key, each in of_node.items() if each is None}
        listed = [each for each in await list_groups(cluster) if each.type in DESCRIBED_TYPES]
        written = {topic for topic, _ in test.first_offsets}
        unfetched = {where for where in test.first_offsets if not test.fetches[where]}
        used: list[GroupDescription] = []
        idle: list[GroupDescription] = []
        for listing in sorted(listed, key=lambda each: -test.changed_s[each.group_id]):
            name = listing.group_id
            has_changed = test.changed_s[name] >= test.began_s
            # A group that has lost its members matters if nobody else fetches what it used to.
            is_missed = len(idle) < FEW_MAX and unfetched & test.commits[name].keys()
            is_wanted = has_changed or is_missed or listing.state not in WITHOUT_MEMBERS
            if is_wanted and len(used) + len(idle) < 2 * LINES_MAX:
                group = await describe_group(cluster, listing)
                is_reader = written & {*group.all_topics, *test.subscriptions[name]}
                is_own = name in test.own_groups or not test.is_shared
                is_used = is_own or (is_reader and (group.members or has_changed))
                (used if is_used else idle).append(group)
        used, idle = used[:LINES_MAX], idle[:LINES_MAX]
        lines = []
        for group in used:
            lines.append(f"Group {self._heading(group, gone)}, {await self._lag(group)}")
            lines += (f"  {each}" for each in self._members(group, gone))
        others = [
            f"{self._heading(e, gone)}, for {_listed(e.all_topics, FEW_MAX) or 'no topic'}"
            for e in idle
        ]
        if more := len(listed) - len(used) - len(idle):
            if not test.is_shared:
                return [*lines, f"and {count_text(more, 'more group')}"]
            others.append(f"{more} not listed")
        return lines + titled("Other groups:", others)

    def _heading(self, group: GroupDescription, gone: set[str]) -> str:
        text = f"{group.group_id}: {group.state}, {count_text(len(group.members), 'member')}"
        if absent := sum(bool(self._absence(each, gone)) for each in group.members):
            return f"{text} ({absent} gone or silent)"
        leave = self._test.leaves.get(group.group_id)
        if leave and (not group.members or leave.time_s >= self._test.began_s):
            reason = leave_reason(leave.body)
            return f"{text} (one left {self._ago(leave.time_s)}{reason and f': {reason}'})"
        return text

    def _members(self, group: GroupDescription, gone: set[str]) -> Iterator[str]:
        for member in group.members[:LINES_MAX]:
            assigned = ", ".join(f"{topic}-{index}" for topic, index in member.partitions)
            absence = self._absence(member, gone)
            yield f"{member.client_id}: {assigned or 'no partitions'}{absence and f' ({absence})'}"

    def _absence(self, member: GroupMember, gone: set[str]) -> str:
        test, now_s = self._test, time.time()
        heard_s = test.heard_s.get(member.member_id, now_s)
        # Heartbeats are seconds apart, so a record of this test may have ended the member.
        has_fetched = any(member.client_id in each for each in test.fetches.values())
        ago = self._ago(heard_s, is_of_test=has_fetched)
        last = f"; the coordinator last heard from it {ago}" if heard_s < now_s else ""
        if member.member_id in gone:
            return f"gone without leaving the group{last}"
        return f"silent{last}" if now_s - heard_s > SILENCE_MIN_S and self._is_complete else ""

    def _ago(self, time_s: float, *, is_of_test: bool = False) -> str:
        is_earlier = time_s < self._test.began_s and not is_of_test
        return f"{time.time() - time_s:.1f} s ago" + ", before this test" * is_earlier

    async def _lag(self, group: GroupDescription) -> str:
        """Count the records that a group has yet to commit, and those that it has skipped."""
        test, counts = self._test, Counter[str]()
        skips = {e.where: e for e in test.skips.values() if e.group == group.group_id}
        committed = [each for each in group.partitions if each.committed is not None]
        for each in (*committed, *await lags_without_commit(self._cluster, group)):
            where, lag = (each.topic, each.partition), each.lag or 0
            topic, skip = self._cluster.topics.get(each.topic), skips.get(where)
            found = "" if topic is None or group.type == SHARE_TYPE else await self._contents(topic)
            if not isinstance(found, str) and where in found:
                visible, start = found[where].visible, skip.offset if skip else 0
                lag = len(_from(visible, start if each.committed is None else each.committed))
                if skip and skip.lookup.time_s >= test.began_s:
                    # To skip what earlier tests have left is the purpose of latest.
                    first = test.first_offsets.get(where, start) if test.is_shared else 0
                    counts["skipped"] += len(_from(visible, first)) - len(_from(visible, start))
                    counts["earlier"] += len(visible) - len(_from(visible, first))
            counts["without" if each.committed is None else "lag"] += lag
        text = f"lag {counts['lag']}" if committed else "no committed offsets"
        if unknown := sum(each.lag is None for each in committed):
            text += f" (unknown for {count_text(unknown, 'partition')})"
        if counts["without"]:
            text += f", and {count_text(counts['without'], 'record')} without a commit"
        if skipped := counts["skipped"]:
            text += f"; it skipped {count_text(skipped, 'record')} by starting at the latest offset"
        elif counts["earlier"]:
            text += "; it started at the latest offset, after the records from before this test"
        return text


async def _read(
    cluster: Cluster, topic: Topic, away: set[int]
) -> dict[TopicPartition, _Partition] | str:
    if leaderless := sum(each.leader in away for each in topic.partitions):
        return f"{count_text(leaderless, 'partition')} without a running leader"
    partitions = [(topic.name, each.index) for each in topic.partitions]
    starts = await offsets_for(cluster, dict.fromkeys(partitions, BEGINNING))
    # The ends come first, so that no later transaction can make a record seem to be held back.
    ends = await offsets_for(cluster, dict.fromkeys(partitions, END))
    stable = await offsets_for(cluster, dict.fromkeys(partitions, END), Isolation.READ_COMMITTED)
    if (offsets := sum(ends.values()) - sum(starts.values())) > COUNTED_MAX:
        return f"up to {offsets} records"
    found = {where: _Partition([], [], stable[where], deque(maxlen=FEW_MAX)) for where in starts}
    committed = {where: min(end, stable[where]) for where, end in ends.items()}
    for isolation, until in zip(Isolation, (ends, committed), strict=True):
        reader = Reader(cluster, starts, isolation, BEGINNING)
        while unread := {where: at for where, at in reader.positions.items() if at < until[where]}:
            reader.positions = unread
            for each in chain.from_iterable(await reader.read(0.1)):
                if each.offset >= until[where := (topic.name, each.partition)]:
                    continue
                if isolation is Isolation.READ_COMMITTED:
                    found[where].visible.append(each.offset)
                else:
                    found[where].stored.append(each.offset)
                    found[where].last.append(each)
    return found
