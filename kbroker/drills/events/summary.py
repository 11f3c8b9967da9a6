"""Summarizes the events of one scenario's run, so that the facts survive if the log overflows."""

import math
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.drills.faults.events import Acknowledged, Fetched, ProducerReplaced, time_of
from kbroker.harness.check import events as checker
from kbroker.harness.control.triggers.aim import is_refusable

from .survivors import Survivors

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from kbroker.client.cluster import TopicPartition
    from kbroker.drills.faults.events import Event
    from kbroker.drills.faults.fault import Fault, Proof


@dataclass(slots=True)
class RoundSummary:
    topics: Collection[str]  # the input topics
    faults: Sequence[Fault] = ()  # to watch for, so that later events can prove them
    # Each proof of a fault that was seen, with the time of the first event that showed it.
    proved: dict[tuple[Fault, Proof], float] = field(default_factory=dict)
    input_s: float = float("-inf")  # when the service last fetched input, or acknowledged some
    survivors: Survivors = field(init=False, compare=False)

    groups: set[str] = field(default_factory=set)  # the groups that read the input
    acks: set[int] = field(default_factory=set)
    written: set[tuple[str, int]] = field(default_factory=set)
    acknowledged_topics: set[str] = field(default_factory=set)  # written, with acks other than 0
    committing: set[str] = field(default_factory=set)  # the groups whose offsets have risen
    producers: dict[str, set[str]] = field(default_factory=dict)  # topics by transactional id
    has_refusable_writes: bool = False
    has_transactions: bool = False
    has_transactional_offsets: bool = False
    reads_committed: bool = False
    has_failures: bool = False  # a request has failed, or a member was dropped from its group
    commits: int = 0  # counts commits that advanced an offset or ended a transaction
    fencings: int = 0  # counts producers whose transactional id another producer has taken
    refusals: int = 0  # counts requests refused as fenced since the last InitProducerId
    # Counts the members that were dropped, or have left after a whole poll interval in the group.
    evictions: int = 0
    poll_due_s: dict[str, float] = field(default_factory=dict)  # by group, for its newest member
    rewinds: dict[TopicPartition, int] = field(default_factory=dict)  # the lowest offset refetched
    reader: str = ""  # the library of its consumer, if that is known
    writer: str = ""
    client_ids: set[str] = field(default_factory=set)
    # The names and versions that its clients give, or else the client ids of its consumers.
    software: set[str] = field(default_factory=set)

    def __post_init__(self) -> None:
        self.survivors = Survivors(self.topics)

    @property
    def has_input_since_faults(self) -> bool:
        return self.input_s > max(self.proved.values(), default=float("-inf"))

    def note_input(self, time_s: float) -> None:
        self.input_s = max(self.input_s, time_s)

    def feed(self, event: Event) -> None:
        self.survivors.feed(event)
        for fault in self.faults:
            for proof in fault.evidence:
                if (fault, proof) not in self.proved and fault.is_shown_by(proof, event):
                    self.proved[fault, proof] = time_of(event)
        match event:
            case Fetched() if event.where[0] in self.topics:
                self.note_input(event.time_s)
                if event.is_repeat:
                    offset = event.offsets.start
                    self.rewinds[event.where] = min(offset, self.rewinds.get(event.where, offset))
            case Acknowledged() if event.failure is None:
                self.note_input(event.time_s)
            case ProducerReplaced():
                self.fencings += 1
            case checker.Event():
                self._on_request(event)

    def _on_request(self, event: checker.Event) -> None:
        self._count_evictions(event)
        if event.by.software:
            self.software.add(event.by.software)
        match event:
            case checker.Written():
                self.writer = event.by.library or self.writer
                self.acks.add(event.acks)
                self.written.add(event.place[:2])
                if event.acks:
                    self.acknowledged_topics.add(event.place.topic)
                if event.transactional_id is not None:
                    self.producers.setdefault(event.transactional_id, set()).add(event.place.topic)
                self.has_refusable_writes |= is_refusable(event)
                self.has_transactions |= event.transactional_id is not None
                self.has_failures |= event.failure is not None
            case checker.Committed():
                self.commits += event.offset > event.previous
                if event.offset > max(event.previous, 0):
                    self.committing.add(event.group)
                self.has_transactional_offsets |= event.transactional_id is not None
            case checker.TransactionEnded():
                self.commits += event.is_committed
            case checker.Resumed() if event.place.topic in self.topics:
                self.groups.add(event.group)
            case checker.Served() if event.place.topic in self.topics:
                self._on_input(event)
            case checker.ShareAcquired() if event.place.topic in self.topics:
                self.groups.add(event.group)
                self._on_input(event)
            case checker.ShareAcknowledged():
                self.commits += event.failure is None
                self.committing.add(event.group)
                self.has_failures |= event.failure is not None
            case checker.Initialized():
                self.refusals = 0
            case checker.Fenced():
                self.refusals += 1
                self.has_failures = True
            case checker.Failed() | checker.CommitFailed() | checker.Dropped():
                self.has_failures = True

    def _count_evictions(self, event: checker.Event) -> None:
        match event:
            case checker.Joined():
                self.poll_due_s[event.group] = event.by.time_s + event.rebalance_timeout_s
            case checker.Left():
                self.evictions += event.by.time_s >= self.poll_due_s.pop(event.group, math.inf)
            case checker.Dropped() if self.poll_due_s.pop(event.group, None) is not None:
                self.evictions += 1

    def _on_input(self, event: checker.Served | checker.ShareAcquired) -> None:
        self.reads_committed |= event.is_read_committed
        self.reader = event.by.library or self.reader
        self.client_ids.add(event.by.client_id)
        self.software.add(event.by.software or event.by.client_id)
