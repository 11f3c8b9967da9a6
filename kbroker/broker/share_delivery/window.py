"""The records of a share partition that are in flight, as ranges of offsets. No I/O, no clock.

The spans cover the offsets from `start_offset` to `end_offset` without holes. Records below are
finished, and records above have never been delivered. A span splits when its records come to
differ, so memory depends on the pattern of acknowledgements and not on the backlog.

The start offset never stays below the log start offset. Records that were locked when it passed
them are kept aside until their locks end, so that they can still become dead letters.
"""

from bisect import bisect_left
from dataclasses import dataclass, replace
from operator import attrgetter
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.broker.coordinators.share.batches import (
    ACQUIRED,
    ARCHIVED,
    ARCHIVING,
    AVAILABLE,
    FINISHED,
    StateBatch,
    combined,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from .settings import Settings

DELETED_SPANS_MAX: Final = 10_000  # members can renew their locks without end

_LAST: Final = attrgetter("last")


class DeadLetters(NamedTuple):
    """A range of offsets for the dead letter queue. Both ends are inclusive."""

    first: int
    last: int
    deliveries: int
    is_rejected: bool


@dataclass(slots=True)
class Span:
    """Consecutive offsets in the same state. Both ends are inclusive."""

    first: int
    last: int
    origin: tuple[int, int]  # the first and last offset before any split
    state: int = AVAILABLE
    deliveries: int = 0
    member_id: str = ""  # who holds the lock, while the state is ACQUIRED
    lock_due_ms: int = 0
    is_rejected: bool = False

    @property
    def size(self) -> int:
        return self.last - self.first + 1

    @property
    def dead_letters(self) -> DeadLetters:
        return DeadLetters(self.first, self.last, self.deliveries, self.is_rejected)


class Window:
    """The delivery state at a partition's leader, and the changes that are yet to be stored."""

    def __init__(self, start_offset: int, stored: Iterable[StateBatch], settings: Settings) -> None:
        self.start_offset = self.end_offset = start_offset
        self.spans: list[Span] = []
        self.unsaved: list[StateBatch] = []
        self.given_up: list[DeadLetters] = []  # to be sent once `unsaved` is stored
        self._deleted: list[Span] = []  # were locked when the log start offset passed them
        for first, last, state, deliveries in combined(stored, start_offset):
            self.extend(first - 1)  # an earlier leader had these locked
            self.extend(last)
            span = self.spans[-1]
            span.state = state if state in (*FINISHED, ARCHIVING) else AVAILABLE
            span.deliveries = deliveries
            span.is_rejected = state == ARCHIVING and deliveries < settings.delivery_limit
        self.advance(self.first_unfinished())

    def room(self, settings: Settings) -> int:
        """Return how many more records may be in flight. Whole batches can make it negative."""
        return settings.locks_max - (self.end_offset - self.start_offset)

    def next_offset(self, settings: Settings) -> int | None:
        """Return the first offset that could be acquired, or None if the window is full."""
        for span in self.spans:
            if span.state == AVAILABLE:
                return span.first
        return self.end_offset if self.room(settings) > 0 else None

    def first_unfinished(self) -> int:
        for span in self.spans:
            if span.state not in FINISHED:
                return span.first
        return self.end_offset

    def finished_count(self) -> int:
        return sum([span.size for span in self.spans if span.state in FINISHED])

    def extend(self, last: int) -> None:
        """Add the offsets up to `last` as available, unless the window has them."""
        if last >= self.end_offset:
            self.spans.append(Span(self.end_offset, last, (self.end_offset, last)))
            self.end_offset = last + 1

    def advance(self, offset: int) -> None:
        """Forget all records below `offset`."""
        if offset > self.start_offset:
            del self.spans[: _split(self.spans, offset)]
            self.start_offset = offset
            self.end_offset = max(self.end_offset, offset)

    def skip_deleted(self, log_start_offset: int) -> None:
        """Advance to the log start offset, and keep the locked records before it aside."""
        passed = self._deleted + self.spans[: _split(self.spans, log_start_offset)]
        self._deleted = [span for span in passed if span.state == ACQUIRED][-DELETED_SPANS_MAX:]
        self.advance(log_start_offset)

    def isolate_deleted(self, first: int, last: int, member_id: str) -> list[Span]:
        """Like `isolate`, for the deleted records that a member holds."""
        if first >= self.start_offset:
            return []
        spans = self._deleted[_split(self._deleted, first) : _split(self._deleted, last + 1)]
        return [span for span in spans if span.state == ACQUIRED and span.member_id == member_id]

    def overlapping(self, first: int, last: int) -> list[Span]:
        spans = self.spans
        return spans[bisect_left(spans, first, key=_LAST) : bisect_left(spans, last, key=_LAST) + 1]

    def isolate(self, first: int, last: int) -> list[Span]:
        """Split spans at both ends of a range, and return the spans inside it."""
        return self.spans[_split(self.spans, first) : _split(self.spans, last + 1)]

    def settle(self, span: Span, state: int) -> None:
        """Put a span into a state that has to be stored."""
        span.state = state
        self.unsaved.append(StateBatch(span.first, span.last, state, span.deliveries))

    def archive(self, first: int, last: int, state: int) -> None:
        """Archive the records of a range that are in `state`."""
        for span in self.isolate(first, last):
            if span.state == state:
                self.settle(span, ARCHIVED)

    def give_up(self, span: Span, settings: Settings) -> None:
        self.settle(span, ARCHIVING if settings.dead_letter_topic else ARCHIVED)
        if span.state == ARCHIVING:
            self.given_up.append(span.dead_letters)

    def release(self, span: Span, settings: Settings) -> None:
        if span.deliveries < settings.delivery_limit:
            self.settle(span, AVAILABLE)
        else:
            self.give_up(span, settings)

    def locked(self) -> list[Span]:
        return [span for span in self._deleted + self.spans if span.state == ACQUIRED]

    def release_where(self, applies: Callable[[Span], bool], settings: Settings) -> None:
        for span in filter(applies, self.locked()):
            self.release(span, settings)


def _split(spans: list[Span], offset: int) -> int:
    """Make `offset` the first of a span if it lies inside one. Return that span's index."""
    index = bisect_left(spans, offset, key=_LAST)
    if index < len(spans) and (span := spans[index]).first < offset:
        index += 1
        spans.insert(index, replace(span, first=offset))
        span.last = offset - 1
    return index
