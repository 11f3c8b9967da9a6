"""Records the failures, evictions and redeliveries that an application's clients experienced.

They are recorded even if the application handled them well. `control/reports.py` formats them.
"""

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final, Literal, get_args

from .events import NO_OFFSET, Committed, Dropped, Evicted, Failed, Resumed, Served, Written
from .rule import ENTRIES_MAX, Table

if TYPE_CHECKING:
    from .events import ClientKey, Event, Place

# Those that most often explain a failed test come first.
Kind = Literal[
    "redelivered",
    "unacknowledged",
    "refused",
    "commit-failed",
    "evicted",
    "request-failed",
    "short-fetch",
]
KINDS: Final[tuple[Kind, ...]] = get_args(Kind)
INCIDENTS_MAX: Final = 100  # of each kind
EVICTION: Final = "an eviction"
FAILED_COMMIT: Final = "a failed commit"
NEW_START: Final = "a rebalance or a restart"
_COMMITS: Final = ("OffsetCommit", "TxnOffsetCommit")


@dataclass(slots=True, kw_only=True)
class Incident:
    """A failure or disruption that a client or group experienced, such as a failed commit.

    `results.Incident` describes the fields.
    """

    kind: Kind
    client_id: str | None = None
    group: str | None = None
    api: str | None = None
    topic: str | None = None
    partition: int | None = None
    first_offset: int | None = None
    last_offset: int | None = None
    cause: str | None = None
    count: int = 1


@dataclass(slots=True)
class _Start:
    """A client that has fetched its group's committed offset, but no records from there yet."""

    group: str | None  # None if several groups share the client id and the offset
    cause: str


@dataclass(slots=True)
class _Reader:
    """A connection that reads a partition."""

    group: str | None = None
    position: int = 0  # the end of the last response
    end_offset: int = 0  # of all that it was sent
    repeat: Incident | None = None  # the redelivery that the next response may continue


class IncidentAccount:
    def __init__(self) -> None:
        self._incidents: dict[Kind, dict[object, Incident]] = {kind: {} for kind in KINDS}
        self._causes: Table[str, str] = Table(ENTRIES_MAX)  # by group, until its next commit
        # By partition, client and committed offset, because a Fetch names no group.
        self._starts: Table[tuple[Place, ClientKey, int], _Start] = Table(ENTRIES_MAX)
        self._readers: Table[tuple[Place, str], _Reader] = Table(ENTRIES_MAX)
        self._end_offsets: Table[tuple[Place, str | None], int] = Table(ENTRIES_MAX)  # of groups

    def incidents(self) -> list[Incident]:
        """Return the incidents in the order of KINDS, and within a kind by first occurrence."""
        return [replace(each) for kind in KINDS for each in self._incidents[kind].values()]

    def feed(self, event: Event) -> None:
        match event:
            case Written() if event.failure is not None:
                self._on_failed_write(event)
            case Served():
                self._on_served(event)
            case Resumed():
                self._on_resumed(event)
            case Committed():
                self._causes.pop(event.group, None)
            case Evicted() | Dropped():
                if self._causes.get(event.group) != EVICTION or isinstance(event, Evicted):
                    self._add(Incident(kind="evicted", group=event.group))
                self._causes.put(event.group, EVICTION)
            case Failed():
                self._on_failed(event)

    def _on_failed_write(self, write: Written) -> None:
        incident = _in_partition("unacknowledged" if write.is_stored else "refused", write)
        incident.cause = write.failure
        if write.is_stored:
            incident.first_offset = write.offset
            incident.last_offset = write.offset + write.batch.header.record_count - 1
        self._add(incident)

    def _on_failed(self, failed: Failed) -> None:
        is_commit = failed.api in _COMMITS
        if is_commit and failed.group is not None and failed.group not in self._causes:
            self._causes.put(failed.group, FAILED_COMMIT)
        self._add(
            Incident(
                kind="commit-failed" if is_commit else "request-failed",
                client_id=failed.by.client_id,
                group=failed.group,
                api=failed.api,
                cause=failed.failure,
            )
        )

    def _on_resumed(self, resumed: Resumed) -> None:
        key = (resumed.place, resumed.by.client, resumed.offset)
        other = self._starts.get(key)
        group = resumed.group if other is None or other.group == resumed.group else None
        self._starts.put(key, _Start(group, self._causes.get(resumed.group, NEW_START)))

    def _on_served(self, served: Served) -> None:
        if not served.record_count:
            return
        place, by = served.place, served.by
        key = (place, by.connection)
        reader = self._readers.put(key, self._readers.get(key) or _Reader())
        start = self._starts.pop((place, by.client, served.offset), None)
        # A response that continues the last one was asked for before the group resumed.
        if start is None and (served.offset != reader.position or not reader.end_offset):
            start = self._starts.pop((place, by.client, NO_OFFSET), None)
        if start is not None and start.group != reader.group:
            reader = self._readers.put(key, _Reader(start.group))
        cause = start.cause if start else self._causes.get(reader.group or "")
        self._note_repeat(served, reader, cause)
        reader.position = served.next_offset
        reader.end_offset = max(reader.end_offset, served.next_offset)
        if reader.group is not None:
            known = self._end_offsets.get((place, reader.group), 0)
            self._end_offsets.put((place, reader.group), max(known, served.next_offset))
        if by.faults and served.next_offset < served.end_offset:
            self._add(_of_offsets("short-fetch", served, reader, served.next_offset))

    def _note_repeat(self, served: Served, reader: _Reader, cause: str | None) -> None:
        """Record a redelivery if a fetch response has records that were delivered before.

        Without a known `cause`, as after a plain seek, no new incident is recorded.
        """
        before = max(reader.end_offset, self._end_offsets.get((served.place, reader.group), 0))
        end_offset = min(before, served.next_offset)
        if served.offset >= end_offset:
            reader.repeat = None
        elif reader.repeat is not None and served.offset == reader.position:
            reader.repeat.last_offset = end_offset - 1
        elif cause is not None:
            reader.repeat = _of_offsets("redelivered", served, reader, end_offset)
            reader.repeat.cause = cause
            self._add(reader.repeat)

    def _add(self, incident: Incident) -> None:
        who = (incident.client_id, incident.group)
        key = (*who, incident.api, incident.topic, incident.partition, incident.cause)
        of_kind = self._incidents[incident.kind]
        if key in of_kind:
            of_kind[key].count += 1
        elif len(of_kind) < INCIDENTS_MAX:
            of_kind[key] = incident


def _in_partition(kind: Kind, event: Written | Served) -> Incident:
    topic, partition, _ = event.place
    return Incident(kind=kind, client_id=event.by.client_id, topic=topic, partition=partition)


def _of_offsets(kind: Kind, served: Served, reader: _Reader, end_offset: int) -> Incident:
    incident = _in_partition(kind, served)
    incident.group = reader.group
    incident.first_offset, incident.last_offset = served.offset, end_offset - 1
    return incident
