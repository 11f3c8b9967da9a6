"""Finds in the journal what one test and its clients did, on a broker that tests may share."""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.broker.apis import APIS
from kbroker.client.admin.groups import subscribed_topics
from kbroker.client.records.reading import END, Isolation
from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .history import Event, History, Write
    from .journal import Entry
    from .messages import Fields

    Partition = tuple[str | None, int]

READ_ONLY: Final = frozenset(each.name for each in APIS if each.is_read_only)
# These only tell a client what to do next. Any success with the same topic or group resolves them.
_PROMPTS: Final = ("UNKNOWN_TOPIC_OR_PARTITION", "TOPIC_ALREADY_EXISTS", "REBALANCE_IN_PROGRESS")
_RETRIABLE: Final = frozenset(each.name for each in ErrorCode if each.retriable)


class Skip(NamedTuple):
    """A group without a commit has looked up the latest offset of a partition, and began there."""

    group: str
    where: Partition
    offset: int
    lookup: Entry


@dataclass(slots=True)
class Fetches:
    """One client's fetches from one partition that have returned something."""

    isolation: Isolation
    offsets: Counter[tuple[str, int]] = field(default_factory=Counter)  # with their connections


class Activity:
    """The topics, groups, offsets and errors of the test that began at `began_s`."""

    def __init__(
        self, entries: list[Entry], events: list[Event], writes: list[Write], began_s: float
    ) -> None:
        """Take all entries, oldest first. If nothing precedes the test, everything is its own."""
        times_s = [each.time_s for each in entries[:1]] + [each.time_s for each in events]
        self.is_shared = min(times_s, default=inf) < began_s
        self.began_s = began_s if self.is_shared else 0
        self.topics: dict[str | None, float] = {}  # that the test has used, with its first write
        self.first_offsets: dict[Partition, int] = {}  # that the test has written
        self.writes: dict[tuple[Partition, int], Entry] = {}  # by the offset of their batch
        self.fetches: dict[Partition, dict[str, Fetches]] = defaultdict(dict)
        self.changed_s: dict[str, float] = defaultdict(float)  # by group, also before the test
        self.own_groups: set[str] = set()  # that the test or one of its new connections has changed
        self.subscriptions: dict[str, set[str]] = defaultdict(set)  # by group, of all its joins
        self.commits: dict[str, dict[Partition, int]] = defaultdict(dict)
        self.leaves: dict[str, Entry] = {}  # the last of each group
        self.heard_s: dict[str, float] = {}  # by member id; infinite while a request waits
        self.skips: dict[tuple[str, Partition], Skip] = {}  # by the connection that fetches
        self.resolved = _resolved(entries)
        self._asked: dict[str | None, set[str]] = defaultdict(set)  # topics, by client
        self._opened_s: dict[tuple[int, str], float] = {}  # by node and connection
        self._positions: dict[tuple[str, Partition], int] = {}
        self._starting: dict[tuple[str | None, Partition], Skip] = {}  # by client, until it fetches
        for entry in entries:
            self._add(entry)
        for event in events:
            self._use(event.time_s, [event.topic])
            self._change(event.group, event.time_s, event.time_s)
        for time_s, where, offset in writes:
            self._write(time_s, where, offset)
        if not self.first_offsets:  # then nothing tells the test's consumers from the others
            self._use(inf, [topic for topic, _ in self.fetches])
            self.own_groups = {g for g, time_s in self.changed_s.items() if time_s >= self.began_s}

    def _use(self, time_s: float, topics: list[str | None]) -> None:
        for each in topics if time_s >= self.began_s else ():
            self.topics.setdefault(each, inf)

    def _change(self, group: str | None, time_s: float, opened_s: float) -> None:
        if group is not None:
            self.changed_s[group] = max(time_s, self.changed_s[group])
            if opened_s >= self.began_s:
                self.own_groups.add(group)

    def _write(self, time_s: float, where: Partition, offset: int) -> None:
        if time_s >= self.began_s:
            self.first_offsets[where] = min(offset, self.first_offsets.get(where, offset))
            self.topics[where[0]] = min(time_s, self.topics.get(where[0], inf))

    def _add(self, entry: Entry) -> None:
        body, time_s = entry.body, entry.time_s
        # A consumer that has connected before the test may still be busy with an earlier one.
        opened_s = self._opened_s.setdefault((entry.node, entry.connection_id), time_s)
        group, is_change = body.get("group_id"), bool(entry.errors)
        # Consumers that run all the time fetch, commit and ask for metadata in every test.
        asked, named = self._asked[entry.client_id], entry.named("topic")
        new = (each for each in named if entry.errors or each not in asked)
        self._use(time_s, [*new])
        asked.update(named)
        if body.get("member_id") and "transactional_id" not in body:
            self.heard_s[body["member_id"]] = entry.ended_s or inf
        if entry.api == "LeaveGroup" or body.get("member_epoch", 0) < 0:
            self.leaves[body["group_id"]], is_change = entry, True
        elif entry.api == "JoinGroup" or body.get("member_epoch") == 0:
            self.subscriptions[body["group_id"]].update(subscription(entry, body))
            is_change = True
        match entry.api:
            case "Produce":
                # Without a response, the offsets are not known, and so no record counts as earlier.
                parts = partitions(entry, body["topic_data"], "partition_data")
                unknown = [(t, i, 0) for t, i, _ in parts] if body["acks"] == 0 else []
                for topic, index, offset in (*unknown, *(each[:3] for each in entry.results)):
                    self._write(time_s, (topic, index), offset)
                    self.writes[(topic, index), offset] = entry
            case "Fetch" | "ShareFetch":
                self._fetch(entry, body, opened_s)
            case "OffsetCommit" | "TxnOffsetCommit":
                for topic, index, part in served(entry, body):
                    commits = self.commits[body["group_id"]]
                    if commits.get((topic, index)) != part["committed_offset"]:
                        commits[topic, index], is_change = part["committed_offset"], True
            case "OffsetFetch" | "ListOffsets":
                self._look_up(entry, body)
        if is_change:
            self._change(group, time_s, opened_s)

    def _look_up(self, entry: Entry, body: Fields) -> None:
        for topic, index, offset, _, _ in entry.results:
            key = entry.client_id, (topic, index)
            if entry.api == "OffsetFetch":
                self._starting.pop(key, None)
                if offset < 0:
                    self._starting[key] = Skip("".join(entry.named("group")), key[1], -1, entry)
            elif key in self._starting:
                asked = {(t, i): part["timestamp"] for t, i, part in served(entry, body)}
                if asked.get(key[1]) == END:
                    self._starting[key] = self._starting[key]._replace(offset=offset, lookup=entry)

    def _fetch(self, entry: Entry, body: Fields, opened_s: float) -> None:
        connection = entry.connection_id
        for topic, index, part in partitions(entry, body["topics"] if entry.api == "Fetch" else []):
            key = connection, (topic, index)
            offset = self._positions[key] = part["fetch_offset"]
            # A lookup alone proves nothing: Streams asks for the end, and begins at the start.
            skip = self._starting.pop((entry.client_id, key[1]), None)
            if skip and offset == skip.offset:
                self.skips[key] = skip
            elif key in self.skips and offset < self.skips[key].offset:  # it has gone back
                del self.skips[key]
        for topic, index, _, _, amount in entry.results if entry.ended_s >= self.began_s else ():
            if amount:
                self._use(opened_s, [topic])
                new = Fetches(Isolation(body.get("isolation_level") == 1))
                fetches = self.fetches[topic, index].setdefault(entry.client_id or "a client", new)
                if (offset := self._positions.get((connection, (topic, index)))) is not None:
                    fetches.offsets[connection, offset] += 1


async def activity_of(entries: list[Entry], history: History, began_s: float) -> Activity:
    """Go through the entries in a thread, since a broker may share this event loop."""
    return await trio.to_thread.run_sync(
        Activity, entries, history.all(), [*history.writes], began_s
    )


def _resolved(entries: list[Entry]) -> set[tuple[Entry, str]]:
    """Return each request and error that the same client has later got past.

    A later write does not show that an earlier one was retried, so no failed Produce is among them.
    """
    resolved: set[tuple[Entry, str]] = set()
    later: dict[tuple[str | None, str | None], set[str]] = defaultdict(set)  # by client and API
    for entry in reversed(entries):
        errors = blamed(entry) if entry.has_failed else {}
        for error, names in () if entry.faults or entry.api == "Produce" else errors.items():
            is_prompt = error in _PROMPTS and not entry.api.endswith("Commit")
            api = None if is_prompt or entry.api in READ_ONLY else entry.api
            if (is_prompt or error in _RETRIABLE) and later[entry.client_id, api] >= {"", *names}:
                resolved.add((entry, error))
        if entry.outcome == "done" and (entry.failed_parts or not entry.errors):
            failed = {name for names in errors.values() for name in names}
            named = {name for each in entry.targets for name in each if isinstance(name, str)}
            for api in (entry.api, None):
                later[entry.client_id, api] |= (named - failed) | (set() if errors else {""})
    return resolved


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


def subscription(entry: Entry, body: Fields) -> list[str]:
    return [*map(str, body.get("subscribed_topic_names") or subscribed_topics(entry.embedded))]


def leave_reason(body: Fields) -> str:
    return " ".join(each.get("reason") or "" for each in body.get("members", ())).strip()


def partitions(
    entry: Entry, topics: list[Fields], inner: str = "partitions"
) -> Iterator[tuple[str | None, int, Fields]]:
    """Yield the partitions in a request's body, with their topics' names in place of ids."""
    parts = (each for topic in topics for each in topic.get(inner, ()) if "more" not in each)
    named = ((each.topic, each.partition) for each in entry.targets if each.partition is not None)
    return ((*where, part) for where, part in zip(named, parts, strict=False))


def served(entry: Entry, body: Fields) -> Iterator[tuple[str | None, int, Fields]]:
    """Yield the partitions of a request that have no error."""
    failed = {(name, index) for _, name, index, _ in entry.failed_parts}
    for topic, index, part in partitions(entry, body["topics"]):
        if failed.isdisjoint([(topic, index), (None, index), (None, None)]):
            yield topic, index, part
