"""What goes into a decision of a coordinator's state machine, and what comes out of it."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, Generic, NamedTuple, TypeVar

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.storage.verification import Verification

RecordT = TypeVar("RecordT")
OnCommitT = TypeVar("OnCommitT")
ResponseT = TypeVar("ResponseT")
AnswerT = TypeVar("AnswerT")

REST_AT_ONCE_MAX: Final = 200  # which takes a millisecond or two


class Now(NamedTuple):
    """The time of a decision."""

    timer_ms: int  # of the monotonic clock that deadlines run on
    wall_ms: int  # since the Unix epoch: what records and retention go by


class Writer(NamedTuple):
    """The transactional producer on whose behalf records are written. They are pending until its
    transaction ends.
    """

    producer_id: int
    producer_epoch: int
    verification: Verification | None  # of the coordinator's partition


class Parked(Generic[ResponseT]):
    """A request whose answer comes later. The runtime makes one that wakes the waiting task."""

    __slots__ = ("response",)

    def __init__(self) -> None:
        self.response: ResponseT | None = None

    def answer(self, response: ResponseT) -> None:
        self.response = response


@dataclass(slots=True)
class Result(Generic[RecordT, OnCommitT, ResponseT]):
    """What a decision produced.

    `response` goes out once `records` are committed, `answers` at once. No response: the request is
    parked, or there was none. `on_commit` goes to the shard's `committed` or `failed` when it is
    known what became of the records. `writer`: the records are part of its transaction.

    `rest`: many more records that do not depend on each other, such as what has expired. The
    runtime takes them in turns, and each list is decided on only when it is taken. One that has
    REST_AT_ONCE_MAX records is written before the next is taken.
    """

    now: Now
    response: ResponseT | None = None
    records: list[RecordT] = field(default_factory=list)
    answers: list[tuple[Parked[Any], Any]] = field(default_factory=list)
    on_commit: OnCommitT | None = None
    writer: Writer | None = None
    rest: Iterator[Sequence[RecordT]] | None = None

    def answer(self, parked: Parked[AnswerT], response: AnswerT) -> None:
        self.answers.append((parked, response))
