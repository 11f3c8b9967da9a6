"""Finds in the journal what one test and its clients did, on a broker that tests may share."""

from collections import defaultdict
from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.broker.apis import APIS
from kbroker.client.admin.groups import subscribed_topics
from kbroker.client.records.reading import END, Isolation
from kbroker.wire.errors import ErrorCode

from .journal import ITEMS_MAX

if TYPE_CHECKING:
    from collections.abc import Container, Iterator

    from .history import Event, History, Write
    from .journal import Entry
    from .messages import Fields

    Partition = tuple[str | None, int]

READ_ONLY: Final = frozenset(each.name for each in APIS if each.is_read_only)
# These only tell a client what to do next. Any success with the same topic or group resolves them.
_PROMPTS: Final = ("UNKNOWN_TOPIC_OR_PARTITION", "TOPIC_ALREADY_EXISTS", "REBALANCE_IN_PROGRESS")
_RETRIABLE: Final = frozenset(each.name for each in ErrorCode if each.retriable)
# After these, the records of a Produce may be stored.
UNCERTAIN: Final = ("disconnected", "REQUEST_TIMED_OUT", "NOT_ENOUGH_REPLICAS_AFTER_APPEND")
NO_OFFSET: Final = 2**63  # above all others


class Skip(NamedTuple):
    """A group without a commit has looked up the latest offset of a partition, and began there."""

    group: str
    where: Partition
    offset: int
    lookup: Entry


class Fetch(NamedTuple):
    """A response that has brought a client something of one partition."""

    client_id: str
    time_s: float
    isolation: Isolation | None  # a share group's is not in its requests
    offset: int | None  # that the client asked for, unless the journal lacks it
    end_offset: int  # of what the client could read
    size_bytes: int | None  # None if it has acquired just these offsets


class Activity:
    """The topics, groups, offsets and errors of the test that began at `began_s`."""

    def __init__(
        self,
        entries: list[Entry],
        events: list[Event],
        writes: list[Write],
        recreations: list[Event],
        began_s: float,
    ) -> None:
        """Take all entries, oldest first. If nothing precedes the test, everything is its own."""
        times_s = [each.time_s for each in entries[:1]] + [each.time_s for each in events]
        self.is_shared = min(times_s, default=inf) < began_s
        self.began_s = began_s if self.is_shared else 0
        self.topics: dict[str | None, float] = {}  # that the test has used, with its first write
        self.first_offsets: dict[Partition, int] = {}  # that the test has written
        self.writes: dict[tuple[Partition, int], Entry] = {}  # by the offset of their batch
        self.undated: set[str | None] = set()  # topics that it has written at unknown offsets
        self.fetches: dict[Partition, list[Fetch]] = defaultdict(list)
        self.has_all_fetches = True  # the journal has left out no partition of a response
        self.deleted_s = _deleted_s(entries, recreations)  # by topic, the last time
        self.earlier_rules = {e.rule for e in events if e.rule and e.time_s < self.began_s}
        self.aborts = [each for each in events if each.transactional_id]  # after a timeout
        self.changed_s: dict[str, float] = defaultdict(float)  # by group, also before the test
        self.own_groups: set[str] = set()  # that the test or one of its new connections has changed
        self.subscriptions: dict[str, set[str]] = defaultdict(set)  # by group, of all its joins
        self.commits: dict[str, dict[Partition, int]] = defaultdict(dict)
        self.leaves: dict[str, Entry] = {}  # the last of each group
        self.heard_s: dict[str, float] = {}  # by member id; infinite while a request waits
        self.client_ids: dict[str, str] = {}  # by member id
        self.skips: dict[tuple[str, Partition], Skip] = {}  # by the connection that fetches
        self.resolved = _resolved(entries)
        # By group and client id, the time of the first request that names the group.
        self._clients_s: dict[str, dict[str, float]] = defaultdict(dict)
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
        # Consumers that run all the time, and the broker's timers, are no sign of this test.
        own_s = [e.time_s for e in events if e.kind not in ("retention", "timeout")]
        own_s += [*self._opened_s.values(), *(e.time_s for e in entries if e.faults or e.errors)]
        own_s += (each for each in self.topics.values() if each < inf)
        is_busy = self.is_shared and (any(self.topics) or any(self.fetches.values()))
        self.has_used_broker = is_busy or max(own_s, default=-1) >= began_s
        if not self.first_offsets:  # then nothing tells the test's consumers from the others
            self._use(inf, [topic for topic, _ in self.fetches])
            self.own_groups = {g for g, time_s in self.changed_s.items() if time_s >= self.began_s}

    def skip_of(self, group: str, where: Partition) -> Skip | None:
        """Return the group's start at the latest offset, unless it may have read what is before.

        A Fetch names no group, so that of any client with the id of one of the group's counts.
        """
        skips = [e for e in self.skips.values() if (e.group, e.where) == (group, where)]
        skip = max(skips, key=lambda each: each.lookup.time_s, default=None)
        if skip is None or not self._is_current(where, skip.lookup.time_s):
            return None
        since_s = self._clients_s[group]
        own = (e for e in self.fetches[where] if e.time_s >= since_s.get(e.client_id, inf))
        return None if any((each.offset or 0) < skip.offset for each in own) else skip

    def _is_current(self, where: Partition, time_s: float) -> bool:
        """Return False if the topic of that time has been deleted, so its offsets mean nothing."""
        return time_s > self.deleted_s.get(where[0] or "", 0)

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
            if self._is_current(where, time_s):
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
        for each in entry.named("group"):
            self._clients_s[each].setdefault(client_name(entry), time_s)
        if body.get("member_id") and "transactional_id" not in body:
            self.heard_s[body["member_id"]] = entry.ended_s or inf
            self.client_ids.setdefault(body["member_id"], client_name(entry))
        if entry.api == "LeaveGroup" or body.get("member_epoch", 0) < 0:
            is_change = True
            if entry.was_carried_out or (entry.outcome == "done" and not entry.errors):
                self.leaves[body["group_id"]] = entry
        elif entry.api == "JoinGroup" or body.get("member_epoch") == 0:
            self.subscriptions[body["group_id"]].update(subscription(entry, body))
            is_change = True
        # A leave before the test explains an empty group only if no member was seen after it.
        leave = self.leaves.get(group or "")
        is_stale = leave is not None and leave is not entry and leave.time_s < self.began_s
        if is_stale and not entry.errors and (body.get("member_id") or entry.api == "JoinGroup"):
            del self.leaves[body["group_id"]]
        match entry.api:
            case "Produce":
                self._produce(entry, body)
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

    def _produce(self, entry: Entry, body: Fields) -> None:
        for topic, index, offset, _, _ in entry.results:
            self._write(entry.time_s, (topic, index), offset)
            self.writes[(topic, index), offset] = entry
        has_failed_late = any(each in UNCERTAIN for each in (entry.outcome, *entry.errors))
        is_unanswered = body["acks"] == 0 or entry.outcome == "pending"
        is_uncertain = is_unanswered or (has_failed_late and not entry.faults)
        if entry.time_s >= self.began_s and (is_uncertain or len(entry.results) == ITEMS_MAX):
            for topic, index, _ in partitions(entry, body["topic_data"], "partition_data"):
                self._write(entry.time_s, (topic, index), NO_OFFSET if self.is_shared else 0)
                self.undated.add(topic)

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
        if _is_cut(body["topics"]):  # then the positions of the other partitions may have changed
            self._positions = {k: at for k, at in self._positions.items() if k[0] != connection}
        for topic, index, part in partitions(entry, body["topics"] if entry.api == "Fetch" else []):
            key = connection, (topic, index)
            offset = self._positions[key] = part["fetch_offset"]
            # A lookup alone proves nothing: Streams asks for the end, and begins at the start.
            skip = self._starting.pop((entry.client_id, key[1]), None)
            if skip and offset == skip.offset:
                self.skips[key] = skip
            elif key in self.skips and offset < self.skips[key].offset:  # it has gone back
                del self.skips[key]
        if entry.ended_s < self.began_s:
            return
        self.has_all_fetches &= len(entry.results) < ITEMS_MAX
        who = client_name(entry), entry.ended_s
        for topic, index, low, end, amount in entry.results:
            if not amount or not self._is_current(where := (topic, index), entry.ended_s):
                continue
            self._use(opened_s, [topic])
            if entry.api == "ShareFetch":
                fetch = Fetch(*who, None, low, end, None)
            else:
                isolation = Isolation(body["isolation_level"] == 1)
                position = self._positions.get((connection, where))
                fetch = Fetch(*who, isolation, position, low if isolation else end, amount)
            self.fetches[where].append(fetch)


async def activity_of(entries: list[Entry], history: History, began_s: float) -> Activity:
    """Go through the entries in a thread, since a broker may share this event loop."""
    recreations = [each for each in history.of("recreate_topic") if not each.has_failed]
    return await trio.to_thread.run_sync(
        Activity, entries, history.all(), [*history.writes], recreations, began_s
    )


def client_name(entry: Entry) -> str:
    return entry.client_id or "a client"


def _is_cut(topics: list[Fields]) -> bool:
    return any("more" in e for topic in topics for e in (topic, *topic.get("partitions", ())))


def _deleted_s(entries: list[Entry], recreations: list[Event]) -> dict[str, float]:
    deleted = [(each.time_s, each.topic or "") for each in recreations]
    for entry in (each for each in entries if each.api == "DeleteTopics"):
        if entry.was_carried_out:
            deleted += ((entry.time_s, each) for each in entry.named("topic"))
        elif entry.outcome == "done" and (entry.failed_parts or not entry.errors):
            spared = {name for _, name, _, _ in entry.failed_parts}
            deleted += ((entry.time_s, e) for e in entry.named("topic") if e not in spared)
    return {topic: time_s for time_s, topic in sorted(deleted)}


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


def rules_text(entry: Entry, earlier: Container[int]) -> str:
    """Name the fault rules that have hit a request. Those in `earlier` precede the test."""
    return "".join(
        f" (fault rule {each}{', from before this test' * (each in earlier)})"
        for each in entry.faults
    )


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
