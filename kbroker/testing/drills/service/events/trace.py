"""Keeps the steps from which the story of a record is told. It does no I/O.

Of what the service sends, a step keeps only marks: the seed's ids, and a hash of each record.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from enum import StrEnum
from itertools import islice
from typing import TYPE_CHECKING, Final

from kbroker.harness.check import events
from kbroker.testing.drills.service.troubles.cells import CallFault

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

    from kbroker.client.cluster import TopicPartition
    from kbroker.testing.drills.service.troubles.cells import Callee, Link, Oddity

STEPS_MAX: Final = 50_000  # older ones are forgotten
RECORDS_MAX: Final = 1000  # of one batch, whose marks are kept


@dataclass(slots=True, eq=False)
class Step:
    time_s: float  # of time.monotonic()


@dataclass(slots=True, eq=False)
class Fetched(Step):
    where: TopicPartition
    offsets: range


@dataclass(slots=True, eq=False)
class Skipped(Step):
    """A consumer has asked for the end of a partition, and has gone on from there."""

    where: TopicPartition
    offset: int


@dataclass(slots=True, eq=False)
class Committed(Step):
    """An offset was stored, unless there is a `failure`."""

    where: TopicPartition
    offset: int
    failure: str | None = None
    is_transactional: bool = False
    group: str = ""


@dataclass(slots=True, eq=False)
class Fed(Step):
    """The command of --feed was started for a record."""

    record: tuple[int, int]  # the number of its copy, and its position there


@dataclass(slots=True, eq=False)
class Acknowledged(Step):
    """That command has ended, and has succeeded unless there is a `failure`."""

    record: tuple[int, int]
    failure: str | None = None


@dataclass(slots=True, eq=False)
class Wrote(Step):
    """A write has ended. It may have been stored although there is a `failure`."""

    sent_s: float
    where: TopicPartition
    marks: Mapping[int, int]  # each with the position of its record in the batch
    offset: int | None = None  # of the batch, if it was stored
    failure: str | None = None
    acks: int = -1
    is_void: bool = False  # it is in a transaction that has not been committed
    is_idempotent: bool = False

    @property
    def is_duplicate(self) -> bool:
        """True if the broker has acknowledged an idempotent retry without storing it again."""
        return self.offset is None and self.failure is None and self.acks != 0


@dataclass(slots=True, eq=False)
class Aborted(Step):
    """A transaction has ended without these writes."""

    writes: Collection[Wrote]


@dataclass(slots=True, eq=False)
class Called(Step):
    link: Link
    marks: Collection[int]
    fault: CallFault = CallFault.NONE

    @property
    def has_failed(self) -> bool:
        return self.fault not in (CallFault.NONE, CallFault.DELAYED)


@dataclass(slots=True, eq=False)
class Restored(Step):
    """A link that was down is up again."""

    link: Link


@dataclass(slots=True, eq=False)
class Held(Step):
    """A call is kept waiting: as a trouble of its own, or while another is set up."""

    callee: Callee
    marks: Collection[int] = ()
    offered: Mapping[TopicPartition, int] = field(default_factory=dict)  # by a commit
    is_trouble: bool = False


@dataclass(slots=True, eq=False)
class Struck(Step):
    """A request to Kafka has got a fault."""

    callee: Callee
    fault: CallFault


class Turn(StrEnum):
    """What happens to an instance. Signals have their own names."""

    START = "started"
    EXIT = "exit"  # that no round has caused
    SIGKILL = "SIGKILL"
    SIGTERM = "SIGTERM"
    SIGSTOP = "SIGSTOP"
    SIGCONT = "SIGCONT"


@dataclass(slots=True, eq=False)
class Turned(Step):
    instance: int
    turn: Turn
    text: str = ""  # how it has exited


@dataclass(slots=True, eq=False)
class Joined(Step):
    """A member has asked to join a group, or to stay in it through a rebalance."""

    group: str


@dataclass(slots=True, eq=False)
class Troubled(Step):
    """Something was done to the group, the cluster or the input."""

    what: str | Oddity
    where: TopicPartition | None = None  # of a bad record


class Trace:
    def __init__(self, ids_in: Callable[[bytes], Collection[int]] = lambda _: ()) -> None:
        self.ids_in = ids_in
        self.polled_s = float("-inf")  # the time of the last fetch request
        self.forgotten_s = float("-inf")  # steps up to this time may be missing
        self._steps: deque[Step] = deque(maxlen=STEPS_MAX)
        self._latest: dict[TopicPartition, int] = {}  # as a client was told, until its next fetch
        self._pending: dict[str, list[Wrote | Committed]] = {}  # by transactional id

    def steps(self) -> list[Step]:
        """Return the steps in the order of time, in which those of brokers do not arrive."""
        return sorted(self._steps, key=lambda each: each.time_s)

    def add(self, step: Step) -> None:
        if len(self._steps) == STEPS_MAX:
            self.forgotten_s = max(self.forgotten_s, self._steps[0].time_s)
        self._steps.append(step)

    def feed(self, event: events.Event) -> None:
        time_s = event.by.time_s
        match event:
            case events.Served() if event.next_offset > event.offset:
                self.add(Fetched(time_s, event.place[:2], range(event.offset, event.next_offset)))
            case events.Polled():
                self.polled_s = time_s
            case events.Listed() if event.is_latest:
                self._latest[event.place[:2]] = event.offset
            case events.Fetching() if self._latest.pop(event.place[:2], 0) == event.offset > 0:
                self.add(Skipped(time_s, event.place[:2], event.offset))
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
    """Return the mark of a record, which ties a write to a result even without an id."""
    return hash((key, value))
