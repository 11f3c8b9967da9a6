"""The topics and groups in the report of a failed test. Those that the test has used come first."""

import time
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from itertools import chain
from math import inf
from typing import TYPE_CHECKING, Final

from kbroker.client.admin.groups import (
    DESCRIBED_TYPES,
    WITHOUT_MEMBERS,
    describe_group,
    list_groups,
)
from kbroker.client.records.reading import Isolation
from kbroker.common.text import count_text

from .activity import NO_OFFSET, leave_reason
from .calls import Calls
from .contents import read_topic, wait_for_markers
from .lag import (
    COUNTED_MAX,
    count_records,
    find_lags,
    partitions_of_group,
    partitions_text,
    total_text,
)
from .node import ask_all
from .operations.subscriptions import last_subscribed
from .record_texts import decode_fields, record_text

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.client.admin.groups import GroupDescription, GroupMember
    from kbroker.client.cluster import Cluster, Topic, TopicPartition
    from kbroker.client.records.reading import ConsumedRecord

    from .activity import Activity
    from .contents import Contents
    from .hub import Hub

LINES_MAX: Final = 20  # of each part
FEW_MAX: Final = 5  # records or readers of a topic, and events of each kind
REFETCHES_MIN: Final = 3  # a rebalance alone can make a consumer fetch the same records twice
SILENCE_MIN_S: Final = 6.0  # longer than Kafka's default heartbeat intervals
DECODING_S: Final = 1.0


@dataclass(slots=True)
class _Reader:
    """The records of a topic that the clients with one id have fetched during the test."""

    offsets: dict[TopicPartition, set[int]] = field(default_factory=lambda: defaultdict(set))
    is_exact: bool = True  # they have fetched no others
    isolations: set[Isolation] = field(default_factory=set)
    # How often they have fetched from each offset that they keep repeating.
    repeats: Counter[tuple[TopicPartition, int]] = field(default_factory=Counter)


def titled(title: str, lines: list[str]) -> list[str]:
    return [title, *(f"  {each}" for each in lines)] if lines else []


def _listed(names: list[str], names_max: int) -> str:
    more = f" and {len(names) - names_max} more" if len(names) > names_max else ""
    return ", ".join(names[:names_max]) + more


def first_of(lines: list[str], lines_max: int) -> list[str]:
    more = len(lines) - lines_max
    return [*lines[:lines_max], f"and {more} more"] if more > 0 else lines


def _name(where: TopicPartition) -> str:
    return f"{where[0]}-{where[1]}"


class State:
    """Describes topics and groups. `is_complete` says that the journal has all of this test.

    `ends` are the logs' end offsets before the journal was read. It may know nothing beyond them.
    """

    def __init__(
        self,
        hub: Hub,
        cluster: Cluster,
        test: Activity,
        ends: dict[tuple[bytes, int], int],
        *,
        is_complete: bool,
    ) -> None:
        self._hub, self._cluster, self._test = hub, cluster, test
        self._ends, self._is_complete = ends, is_complete
        self._read: dict[str, dict[TopicPartition, Contents] | str] = {}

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
            lines.append(f"other topics: {_listed(others, LINES_MAX)}")
        return titled("Topics:", lines)

    async def _topic(self, topic: Topic) -> list[str]:
        """Count the records of this test, and show the last ones and who has fetched them."""
        found = await self._contents(topic)
        if isinstance(found, str):
            return [found]
        counts, notes = Counter[str](), list[str]()
        records: list[tuple[ConsumedRecord, list[str]]] = []
        readers: dict[str, _Reader] = defaultdict(_Reader)
        for where, part in found.items():
            first, stable = self._first_own_offset(where), part.stable_offset
            own = part.between(range(first, part.end_offset))
            states = {
                at: "aborted" if at in part.aborted else "held back"
                for at in own
                if at in part.aborted or at >= stable
            }
            counts.update(states.values(), own=len(own), earlier=len(part.stored) - len(own))
            unfetched = self._note_fetches(where, part, readers)
            for each in (each for each in part.last if each.offset >= first):
                marks = [states[each.offset]] if each.offset in states else []
                if names := [c for c, e in readers.items() if each.offset in e.offsets[where]]:
                    marks.append(f"fetched by {_listed(names, FEW_MAX)}")
                elif each.offset in unfetched and not marks:
                    marks.append("not fetched by any client")
                records.append((each, marks))
            notes += self._notes(where, part)
        text = count_text(counts["own"], "record") + " in this test" * bool(counts["earlier"])
        text += " in all" * (self._test.is_shared and not self._is_dated(topic.name))
        text += "".join(f", {counts[e]} {e}" for e in ("aborted", "held back") if counts[e])
        text += f", and {counts['earlier']} from before it" * bool(counts["earlier"])
        is_store = topic.name.startswith("_") or topic.name.endswith("-changelog")
        shown = [] if is_store else await self._records(records, counts["own"])
        has_hidden = any(e.aborted or e.stable_offset < e.end_offset for e in found.values())
        fetchers = [
            self._reader_text(client, each, has_hidden=has_hidden)
            for client, each in readers.items()
            if any(each.offsets.values())
        ]
        return [text, *first_of(notes, FEW_MAX), *shown, *first_of(fetchers, FEW_MAX)]

    def _is_dated(self, topic: str) -> bool:
        """Return whether this test's records in a topic can be told from earlier ones."""
        # The journal lacks the writes to topics such as _schemas and __consumer_offsets.
        return self._is_complete and topic not in self._test.undated and not topic.startswith("_")

    def _known_end(self, where: TopicPartition) -> int:
        return self._ends.get((self._cluster.topics[where[0]].topic_id, where[1]), 0)

    def _first_own_offset(self, where: TopicPartition) -> int:
        is_split = self._test.is_shared and self._is_dated(where[0])
        first = min(self._test.first_offsets.get(where, NO_OFFSET), self._known_end(where))
        return first if is_split else 0

    def _note_fetches(
        self, where: TopicPartition, part: Contents, readers: dict[str, _Reader]
    ) -> set[int]:
        """Add a partition's fetches to `readers`. Return the test's offsets that none returned."""
        test, stable = self._test, part.stable_offset
        is_known = self._is_complete and test.has_all_fetches
        first = test.first_offsets.get(where, part.end_offset) if is_known else part.end_offset
        known_end = self._known_end(where)
        unfetched = set(part.between(range(first, known_end)))
        is_known &= not part.between(range(known_end, part.end_offset))
        # Not by connection: a service may create a new consumer for each attempt.
        starts = Counter((e.client_id, e.offset) for e in test.fetches[where])
        # A consumer that retries a record repeats the same fetch thousands of times.
        for fetch in dict.fromkeys(each._replace(time_s=0) for each in test.fetches[where]):
            reader, (certain, possible) = readers[fetch.client_id], part.returned(fetch)
            offsets = part.between(certain)
            if fetch.isolation is not Isolation.READ_UNCOMMITTED:  # then the client drops these
                offsets = [at for at in offsets if at not in part.aborted and at < stable]
            reader.offsets[where].update(offsets)
            unfetched.difference_update(part.between(possible))
            is_sure = fetch.isolation is not None or offsets == part.between(certain)
            reader.is_exact &= is_known and is_sure and certain == possible
            if fetch.isolation is not None:
                reader.isolations.add(fetch.isolation)
            times = starts[fetch.client_id, fetch.offset]
            if fetch.offset is not None and times >= REFETCHES_MIN:
                reader.repeats[where, fetch.offset] = times
        return unfetched

    def _reader_text(self, client: str, reader: _Reader, *, has_hidden: bool) -> str:
        count = sum(map(len, reader.offsets.values()))
        limit = "" if reader.is_exact else "at least "
        about = [f"{client} fetched {limit}{count_text(count, 'record')}"]
        firsts = {where: self._first_own_offset(where) for where in reader.offsets}
        if earlier := sum(at < firsts[w] for w, each in reader.offsets.items() for at in each):
            about.append(f"{limit}{earlier} of them from before this test")
        if has_hidden and reader.isolations:
            about.append(f"with {' and '.join(e.name.lower() for e in sorted(reader.isolations))}")
        at_least = "" if self._is_complete else "at least "
        repeats = [
            f"{at_least}{times} times from offset {offset} of {_name(where)}"
            for (where, offset), times in reader.repeats.most_common()
        ]
        return ", ".join([*about, *first_of(repeats, FEW_MAX)])

    async def _records(
        self, records: list[tuple[ConsumedRecord, list[str]]], count: int
    ) -> list[str]:
        records = sorted(records, key=lambda each: each[0].timestamp_ms)[-FEW_MAX:]
        decoded = await decode_fields(self._hub, [each for each, _ in records], DECODING_S)
        lines = [f"{count - len(records)} not shown"] * (count > len(records))
        for each, marks in records:
            about = f" ({', '.join(marks)})" if marks else ""
            place = f"{each.topic}-{each.partition} at {each.offset}"
            lines.append(f"{place}{about}: {record_text(each, each.topic, decoded)}")
        return lines

    def _notes(self, where: TopicPartition, part: Contents) -> Iterator[str]:
        if self._test.first_offsets.get(where, part.start_offset) < part.start_offset:
            yield f"{_name(where)} is deleted below offset {part.start_offset}"
        if (stable := part.stable_offset) < part.end_offset:
            text = (
                f"an open transaction holds back {_name(where)} from offset {stable} on, for "
                "consumers with read_committed"
            )
            write = self._test.writes.get((where, stable))
            if write and (name := write.body["transactional_id"]):
                text += f"; {name} wrote that offset {self._ago(write.time_s)}"
            yield text

    async def _contents(self, topic: Topic) -> dict[TopicPartition, Contents] | str:
        if topic.name not in self._read:
            self._read[topic.name] = await read_topic(self._cluster, topic, await self._away())
        return self._read[topic.name]

    async def _away(self) -> set[int]:
        """Return the ids that the leader of a partition without a running leader can have."""
        return {-1, *self._hub.nodes} - {each.id for each in await self._hub.running()}

    async def groups(self) -> list[str]:
        test, cluster = self._test, self._cluster
        known = await ask_all(await self._hub.running(), Calls.assigned)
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
        # A member that follows its coordinator closes its connection to the former one.
        gone = {
            member
            for group in (*used, *idle)
            for (name, member), each in known.get(group.coordinator, {}).items()
            if name == group.group_id and each is None
        }
        lines = []
        for group in used:
            progress = await self._lag(group) + await self._skipped(group)
            lines.append(f"Group {self._heading(group, gone)}, {progress}")
            lines += (f"  {e}" for e in first_of([*self._members(group, gone)], LINES_MAX))
        others = [
            self._heading(e, gone) + f", for {_listed(e.all_topics, FEW_MAX)}" * bool(e.all_topics)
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
            return f"{text} (a member left {self._ago(leave.time_s)}{reason and f': {reason}'})"
        return text

    def _members(self, group: GroupDescription, gone: set[str]) -> Iterator[str]:
        # A classic group does not tell what its members own while it rebalances.
        nothing = "no partitions" if group.state == "Stable" else "rebalancing"
        for member in group.members:
            assigned = ", ".join(map(_name, member.partitions))
            absence = self._absence(member, gone)
            yield f"{self._client_id(member)}: {assigned or nothing}{absence and f' ({absence})'}"

    def _client_id(self, member: GroupMember) -> str:
        # A classic group keeps the client id of a static member's first instance.
        return self._test.client_ids.get(member.member_id, member.client_id)

    def _absence(self, member: GroupMember, gone: set[str]) -> str:
        test, now_s = self._test, time.time()
        heard_s = test.heard_s.get(member.member_id, now_s)
        # Heartbeats are seconds apart, so a record of this test may have ended the member.
        client_id = self._client_id(member)
        has_fetched = any(e.client_id == client_id for e in chain(*test.fetches.values()))
        ago = self._ago(heard_s, is_of_test=has_fetched)
        last = f"; the coordinator last heard from it {ago}" if heard_s < now_s else ""
        if member.member_id in gone:
            return f"gone without leaving the group{last}"
        return f"silent{last}" if now_s - heard_s > SILENCE_MIN_S and self._is_complete else ""

    def _ago(self, time_s: float, *, is_of_test: bool = False) -> str:
        is_earlier = time_s < self._test.began_s and not is_of_test
        return f"{time.time() - time_s:.1f} s ago" + ", before this test" * is_earlier

    async def _lag(self, group: GroupDescription) -> str:
        """Count the records that a group has yet to commit."""
        cluster, away = self._cluster, await self._away()
        former = await last_subscribed(self._hub, cluster, group) if group.partitions else ()
        partitions = await partitions_of_group(cluster, group, former)
        if not partitions:
            return "no committed offsets"
        led = [e for e in partitions if cluster.has_leader(*e) and cluster.leader(*e) not in away]
        await wait_for_markers(cluster, led)
        lags = await find_lags(cluster, group, led)
        for each in lags:
            each.test_offset = self._first_own_offset(each.where)
        await count_records(cluster, lags, COUNTED_MAX)
        text = f"lag {total_text(lags)}{partitions_text(lags)}"
        if unknown := len(partitions) - len(led):
            where = count_text(unknown, "partition")
            text = f"{text}, and " * bool(led) + f"an unknown lag in {where} without a leader"
        return text

    async def _skipped(self, group: GroupDescription) -> str:
        """Count what a group has skipped, also in topics that it has left without a commit."""
        counts, test, topics = Counter[str](), self._test, self._cluster.topics
        names = sorted({*group.all_topics, *test.subscriptions[group.group_id]})
        if unknown := [each for each in names if each not in topics]:
            await self._cluster.refresh(unknown)
        partitions = [
            (n, each.index) for n in names if n in topics for each in topics[n].partitions
        ]
        for where in partitions if self._is_complete else ():
            skip = test.skip_of(group.group_id, where)
            if skip is None or skip.lookup.time_s < test.began_s:
                continue
            found = await self._contents(topics[where[0]])
            if not isinstance(found, str) and where in found:
                # To skip what earlier tests have left is the purpose of latest.
                first, part = self._first_own_offset(where), found[where]
                skipped = (e for e in part.between(range(skip.offset)) if e not in part.aborted)
                counts.update("own" if each >= first else "earlier" for each in skipped)
        if own := counts["own"]:
            records = count_text(own, "record") + " of this test" * bool(counts["earlier"])
            return f"; it skipped {records} by starting at the latest offset"
        earlier = "; it started at the latest offset, after the records from before this test"
        return earlier * bool(counts["earlier"])
