"""Logs the events of one service, for one lifetime of its brokers.

Everything that the drill sees or does goes through the log: Kafka requests, calls to other servers,
signals and injected faults. `Reading`, `RoundSummary` and the code that waits for the service
listen to it. It stores the events of type `Step`, from which reports tell what happened to a
record.
"""

from collections import deque
from hashlib import blake2b
from itertools import islice
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.drills.faults.events import (
    Aborted,
    AllInstancesEnded,
    BegunAtEnd,
    Committed,
    Fetched,
    Joined,
    ProcessChange,
    ProcessChanged,
    ProducerReplaced,
    Skipped,
    Step,
    Truncated,
    Wrote,
)
from kbroker.harness.check import events

from .shares import ShareSteps

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from kbroker.client.cluster import TopicPartition
    from kbroker.drills.faults.events import DrillEvent, Event, GroupOffset

STEPS_MAX: Final = 50_000  # older ones are forgotten
RECORDS_MAX: Final = 1000  # marks are kept for only so many records of a batch


class Steps(NamedTuple):
    """The events that an `EventLog` still holds, in order of time."""

    steps: Sequence[Step] = ()
    forgotten_s: float = float("-inf")  # steps up to this time may be missing


class EventLog:
    def __init__(self, ids_in: Callable[[bytes], Collection[int]] = lambda _: ()) -> None:
        self.ids_in = ids_in
        self.listeners: list[Callable[[Event], None]] = []
        self.polled_s = float("-inf")  # the time of the last fetch request
        self.forgotten_s = float("-inf")  # steps up to this time may be missing
        self._steps: deque[Step] = deque(maxlen=STEPS_MAX)
        # End offsets from ListOffsets, until the next fetch.
        self._latest: dict[TopicPartition, events.Listed] = {}
        self._committed: dict[TopicPartition, int] = {}  # by the last commit or OffsetFetch
        self._asked: set[str] = set()  # the topics in OffsetFetch requests
        self._fetched: dict[TopicPartition, int] = {}  # the offset after the highest one fetched
        self._pending: dict[str, list[Wrote | Committed]] = {}  # by transactional id
        self._epochs: dict[str, int] = {}  # the first epoch of each id's newest producer
        self._taken: set[str] = set()  # ids whose former producer has yet to learn it is fenced
        self._connections: set[str] = set()  # those that fetched since all instances last ended
        self._dead: set[str] = set()  # the connections of instances that have ended
        self._shares = ShareSteps()

    def steps(self) -> list[Step]:
        """Return the stored events sorted by time, since the brokers' events arrive late."""
        return sorted(self._steps, key=lambda each: each.time_s)

    def kept(self) -> Steps:
        return Steps(self.steps(), self.forgotten_s)

    def last_start_or(self, kind: type[Step]) -> Step | None:
        """Return the latest event that is either a process start or an instance of `kind`."""
        for step in reversed(self.steps()):
            is_start = isinstance(step, ProcessChanged) and step.change is ProcessChange.START
            if is_start or isinstance(step, kind):
                return step
        return None

    def add(self, event: DrillEvent) -> None:
        if isinstance(event, Step):
            if len(self._steps) == STEPS_MAX:
                self.forgotten_s = max(self.forgotten_s, self._steps[0].time_s)
            self._steps.append(event)
        if isinstance(event, Truncated):
            self._fetched[event.where] = min(self._fetched.get(event.where, 0), event.end)
        elif isinstance(event, Committed) and not event.failure:
            self._committed[event.where] = event.offset
        elif isinstance(event, AllInstancesEnded) and self._connections:
            self._dead, self._connections = self._connections, set()
        self._tell(event)

    def feed(self, event: events.Event) -> None:
        """Pass a broker event to the listeners, and log it if it is a fetch, write, commit etc."""
        if isinstance(event, events.Served) and event.by.connection in self._dead:
            return  # nobody gets the response to a fetch that a dead instance has left waiting
        self._tell(event)
        time_s = event.by.time_s
        match event:
            case events.Served() if event.next_offset > event.offset:
                where, offsets = event.place[:2], range(event.offset, event.next_offset)
                before = self._fetched.get(where, 0)
                self._fetched[where] = max(before, offsets.stop)
                self.add(Fetched(time_s, where, offsets, is_repeat=offsets.start < before))
            case events.Polled() | events.SharePolled():
                self.polled_s = time_s
                self._connections.add(event.by.connection)
                self._dead.discard(event.by.connection)
            case events.Listed() if event.is_latest:
                self._latest[event.place[:2]] = event
            case events.Resumed():
                self._committed[event.place[:2]] = event.offset
                self._asked.add(event.place.topic)
            case events.Fetching():
                self._on_fetching(event)
            case events.Written():
                self._on_written(event)
            case events.Committed():
                self._on_committed(event)
            case events.CommitFailed():
                where = event.place[:2]
                self.add(Committed(time_s, where, event.offset, event.failure, group=event.group))
            case events.TransactionEnded():
                self._on_ended(event)
            case events.Joined():
                self.add(Joined(time_s, event.group))
            case events.Initialized():
                self._epochs[event.transactional_id] = event.epoch
                self._taken.add(event.transactional_id)
            case events.Fenced():
                self._on_fenced(event)
            case _:
                for each in self._shares.following(event):
                    self.add(each)

    def _tell(self, event: Event) -> None:
        for listen in self.listeners:
            listen(event)

    def _on_fetching(self, event: events.Fetching) -> None:
        time_s, where = event.by.time_s, event.place[:2]
        if (latest := self._latest.pop(where, None)) is None or latest.offset != event.offset:
            return
        if event.offset:
            self.add(Skipped(time_s, where, event.offset, self._group_offset(latest)))
        else:
            self.add(BegunAtEnd(time_s, where, event.offset))

    def _group_offset(self, latest: events.Listed) -> GroupOffset:
        offset = self._committed.get(latest.place[:2], events.NO_OFFSET)
        if offset < 0:
            return "none" if latest.place.topic in self._asked else "unasked"
        return "valid" if latest.log_start_offset <= offset <= latest.offset else "out of range"

    def _on_fenced(self, event: events.Fenced) -> None:
        # Count each replaced producer once. If the newest producer is fenced, its transaction has
        # timed out, and no other producer has replaced it.
        if (name := event.transactional_id) in self._taken and event.epoch < self._epochs[name]:
            self._taken.remove(name)
            self.add(ProducerReplaced(event.by.time_s))

    def _on_committed(self, event: events.Committed) -> None:
        commit = Committed(event.by.time_s, event.place[:2], event.offset, group=event.group)
        if event.transactional_id is None:
            self.add(commit)
        else:
            commit.is_transactional = True
            self._add_pending(event.transactional_id, commit)

    def _on_written(self, event: events.Written) -> None:
        marks: dict[int, int] = {}
        for at, each in enumerate(islice(event.batch.records(), RECORDS_MAX)):
            key, value = (None if part is None else bytes(part) for part in (each.key, each.value))
            found = (*self.ids_in(key or b""), *self.ids_in(value or b""), mark_of(key, value))
            marks |= dict.fromkeys(found, at)
        wrote = Wrote(
            event.by.time_s,
            event.arrived_s,
            event.place[:2],
            marks,
            offset=event.offset if event.is_stored else None,
            failure=event.failure,
            acks=event.acks,
            is_void=event.transactional_id is not None,
            is_idempotent=event.batch.header.has_producer_id,
        )
        self.add(wrote)
        if event.transactional_id is not None:
            self._add_pending(event.transactional_id, wrote)

    def _add_pending(self, transactional_id: str, step: Wrote | Committed) -> None:
        if len(pending := self._pending.setdefault(transactional_id, [])) < STEPS_MAX:
            pending.append(step)

    def _on_ended(self, event: events.TransactionEnded) -> None:
        pending = self._pending.pop(event.transactional_id, [])
        if not event.is_committed:
            self.add(Aborted(event.by.time_s, [e for e in pending if isinstance(e, Wrote)]))
            return
        for each in pending:
            if isinstance(each, Wrote):
                each.is_void = False
            else:
                each.time_s = event.by.time_s
                self.add(each)


def mark_of(key: bytes | None, value: bytes | None) -> int:
    """Hash a record's key and value, to match output without ids to the request that wrote it."""
    # Unlike hash(), this is the same in the process that replays a recorded round.
    parts = (b"-" if each is None else b"%d:%b" % (len(each), each) for each in (key, value))
    return int.from_bytes(blake2b(b"".join(parts), digest_size=7).digest())
