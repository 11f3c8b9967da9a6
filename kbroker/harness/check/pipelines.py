"""Base class of rules that relate a producer's output to a consumer group's input.

No request says that a producer and a consumer belong to one application. A producer's writes to a
topic count as the output of a group only if all of this holds:

- When the first write arrived, the group was processing input, and no other consumer was.
- No member has left the group since it was last sent records.
- If several services are under test, the producer and the group belong to the same one.
- Their libraries and client ids suggest one application.
- The group does not read that topic, and the producer's connection has not written its input.
"""

import re
from collections import deque
from dataclasses import dataclass, field
from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple

from .libraries import FRAMEWORKS, LIBRARIES
from .rule import CheckRule

if TYPE_CHECKING:
    from .events import ClientKey, Committed, Left, Origin, Place, Resumed, Served, Written
    from .rule import Table

LATE_S: Final = 2.0  # how long output may follow its commit: kafka-go batches for a second
SOURCES_MAX: Final = 1000
GROUPS_MAX: Final = 100  # of one client id in one partition
PARTITIONS_MAX: Final = 1000  # of one source
ROUNDS_MAX: Final = 64  # of one source
# The words of default client ids, and those by which applications tell their clients apart.
_ROLES: Final = frozenset(
    ("producer", "consumer", "reader", "writer", "client", "server", "in", "out", "input", "output")
)
_STOCK_IDS: Final = re.compile(
    "|".join(
        [row.stock_id for row in LIBRARIES.values() if row.stock_id]
        + [row.stock_id for row in FRAMEWORKS.values() if row.stock_id]
    )
)


class Round(NamedTuple):
    """A period in which a consumer group had fetched records that it had not yet committed."""

    start_s: float
    end_s: float
    commit: Committed  # the one after which nothing was left


@dataclass(slots=True, eq=False)
class Source:
    """The fetch and commit progress of a consumer group, or of a consumer without a group."""

    group: str | None
    by: Origin  # of its last fetch
    topics: Table[str, None]
    end_offsets: Table[Place, int]  # of all that it was sent
    uncommitted: Table[Place, int]  # the commits that would cover what it was last sent
    services: set[str] = field(default_factory=set)  # that were sent its input
    busy_since_s: float = inf
    rounds: deque[Round] = field(default_factory=lambda: deque(maxlen=ROUNDS_MAX))
    resumed_s: float = -inf
    reread_s: float = -inf
    has_left: bool = False  # whether a member has left since the last fetch

    def round_at(self, time_s: float) -> Round | None:
        """Return the last finished period in which the consumer had uncommitted input, or None.

        Periods that began after `time_s` are ignored.
        """
        return next((each for each in reversed(self.rounds) if each.start_s <= time_s), None)

    def was_busy_at(self, time_s: float, margin_s: float = 0.0) -> bool:
        last = self.round_at(time_s)
        return self.busy_since_s <= time_s or (last is not None and time_s <= last.end_s + margin_s)


class PipelineRule(CheckRule):
    def __init__(self) -> None:
        super().__init__()
        # By group, or else by client.
        self._sources: Table[str | ClientKey, Source] = self.table("consumers", SOURCES_MAX)
        # A Fetch names no group, so it counts for each group of its partition and client.
        self._groups: Table[tuple[Place, ClientKey], Table[str, None]] = self.table("partitions")
        self._written: Table[tuple[str, str], None] = self.table("topics of connections")

    def on_resumed(self, resumed: Resumed) -> None:
        key = (resumed.place, resumed.by.client)
        groups = self._groups.get(key) or self.table("groups of a partition", GROUPS_MAX)
        self._groups.put(key, groups).put(resumed.group, None)
        source = self._source(resumed.group, resumed.by)
        source.topics.put(resumed.place.topic, None)
        source.resumed_s = resumed.by.time_s

    def on_served(self, served: Served) -> None:
        place, by = served.place, served.by
        groups = self._groups.get((place, by.client)) or [None]
        for group in groups if served.record_count else ():
            source = self._source(group, by)
            end_offset = source.end_offsets.get(place, 0)
            if served.offset < end_offset:
                source.reread_s = by.time_s
            source.by, source.has_left = by, False
            source.services.add(by.service)
            source.topics.put(place.topic, None)
            source.end_offsets.put(place, max(end_offset, served.records_end_offset))
            source.uncommitted.put(place, source.end_offsets[place])
            source.busy_since_s = min(source.busy_since_s, by.time_s)

    def on_left(self, left: Left) -> None:
        if (source := self._sources.get(left.group)) is not None:
            source.has_left = True

    def on_committed(self, commit: Committed) -> None:
        source = self._sources.get(commit.group)
        if source is None or commit.offset < source.uncommitted.get(commit.place, inf):
            return
        del source.uncommitted[commit.place]
        if not source.uncommitted and not source.uncommitted.has_overflowed:
            source.rounds.append(Round(source.busy_since_s, commit.by.time_s, commit))
            source.busy_since_s = inf

    def note_connection(self, write: Written) -> None:
        """Remember that a connection writes a topic. Call it for every write."""
        self._written.put((write.by.connection, write.place.topic), None)

    def busy_sources(self, write: Written) -> list[Source]:
        """Return the consumers that may have been processing the input for `write`."""
        topic, client_id = write.place.topic, write.by.client_id
        busy = [
            each
            for each in self._sources.values()
            if write.by.service in each.services
            and each.was_busy_at(write.arrived_s, LATE_S)
            and any(t != topic for t in each.topics)
        ]
        namesakes = [each for each in busy if each.by.client_id == client_id]
        return namesakes if namesakes and _own_words(client_id) else busy

    def source_of(self, write: Written) -> Source | None:
        """Return the consumer group whose input led to `write`, or None if that is unclear.

        Call it with a producer's first write to a topic.
        """
        topic, writer, busy = write.place.topic, write.by, self.busy_sources(write)
        if len(busy) != 1 or busy[0].has_left:
            return None
        (source,) = busy
        writes_input = any(
            each == topic or (writer.connection, each) in self._written for each in source.topics
        )
        return source if source.group and not writes_input and _fit(write, source) else None

    def _source(self, group: str | None, by: Origin) -> Source:
        key = by.client if group is None else group
        source = self._sources.get(key)
        if source is None:
            tables = (self.table("partitions of a consumer", PARTITIONS_MAX) for _ in range(3))
            source = Source(group, by, next(tables), next(tables), next(tables))
        return self._sources.put(key, source)


def _own_words(name: str) -> set[str]:
    """Return the words of a client id, without library defaults and roles such as "producer"."""
    return set(re.findall("[a-z]+", _STOCK_IDS.sub("", name.lower()))) - _ROLES


def _fit(write: Written, source: Source) -> bool:
    """Return True if a producer and a consumer look like parts of one application."""
    writer, reader = write.by, source.by
    if writer.library and reader.library and writer.library != reader.library:
        return False
    # Java's default client ids contain the group and the transactional id.
    shared = _own_words(source.group or "") | _own_words(write.transactional_id or "")
    return _own_words(writer.client_id) - shared == _own_words(reader.client_id) - shared
