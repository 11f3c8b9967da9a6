"""Sums up the checker's events of one round. It does no I/O."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.harness.check.events import (
    CommitFailed,
    Committed,
    Dropped,
    Failed,
    Fenced,
    Fetching,
    Initialized,
    Resumed,
    Served,
    TransactionEnded,
    Written,
)
from kbroker.harness.control.drills.drilling import is_refusable

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.client.cluster import TopicPartition
    from kbroker.harness.check.events import Event


@dataclass(slots=True)
class Signs:
    topics: Collection[str]  # of the input
    # These outlast the round: the epoch with which the newest producer of each id began.
    epochs: dict[str, int] = field(default_factory=dict)
    taken: set[str] = field(default_factory=set)  # the ids whose former producer has yet to notice
    connections: set[str] = field(default_factory=set)  # that have fetched the input
    served: dict[TopicPartition, int] = field(default_factory=dict)  # the input's highest offsets

    groups: set[str] = field(default_factory=set)  # that have asked where to resume in the input
    acks: set[int] = field(default_factory=set)
    written: set[tuple[str, int]] = field(default_factory=set)
    has_refusable_writes: bool = False
    has_transactions: bool = False
    has_transactional_offsets: bool = False
    reads_committed: bool = False
    has_failures: bool = False  # a request has failed, or a member was told that it is none
    commits: int = 0  # of an offset that has risen, or of a transaction
    fencings: int = 0  # of a producer whose transactional id another one has taken
    refusals: int = 0  # of a fenced producer's requests, since the service last made a new one
    rewinds: dict[TopicPartition, int] = field(default_factory=dict)  # to the lowest such offset
    reader: str = ""  # the library of its consumer, if that is known
    writer: str = ""
    client_ids: set[str] = field(default_factory=set)

    def successor(self) -> Signs:
        return Signs(self.topics, self.epochs, self.taken, self.connections, self.served)

    def feed(self, event: Event) -> None:
        match event:
            case Written():
                self.writer = event.by.library or self.writer
                self.acks.add(event.acks)
                self.written.add(event.place[:2])
                self.has_refusable_writes |= is_refusable(event)
                self.has_transactions |= event.transactional_id is not None
                self.has_failures |= event.failure is not None
            case Committed():
                self.commits += event.offset > event.previous
                self.has_transactional_offsets |= event.transactional_id is not None
            case TransactionEnded():
                self.commits += event.is_committed
            case Resumed() if event.place.topic in self.topics:
                self.groups.add(event.group)
            case Fetching() if event.place.topic in self.topics:
                self.connections.add(event.by.connection)
            case Served() if event.place.topic in self.topics:
                self._on_served(event)
            case Initialized():
                self.epochs[event.transactional_id] = event.epoch
                self.taken.add(event.transactional_id)
                self.refusals = 0
            case Fenced():
                self._on_fenced(event)
            case Failed() | CommitFailed() | Dropped():
                self.has_failures = True

    def _on_served(self, event: Served) -> None:
        self.reads_committed |= event.is_read_committed
        self.reader = event.by.library or self.reader
        self.client_ids.add(event.by.client_id)
        where = event.place[:2]
        if event.offset < min(self.served.get(where, 0), event.next_offset):
            self.rewinds[where] = min(event.offset, self.rewinds.get(where, event.offset))
        self.served[where] = max(self.served.get(where, 0), event.next_offset)

    def _on_fenced(self, event: Fenced) -> None:
        self.refusals += 1
        self.has_failures, name = True, event.transactional_id
        # The newest producer is fenced by a timeout, and each is told more than once.
        if name in self.taken and event.epoch < self.epochs[name]:
            self.taken.remove(name)
            self.fencings += 1
