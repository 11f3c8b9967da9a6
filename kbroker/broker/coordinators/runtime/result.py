"""The inputs and outputs of a coordinator's decisions."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.storage.producer.transaction_verification import Verification


REST_AT_ONCE_MAX: Final = 200  # which takes a millisecond or two


@dataclass(slots=True)  # not frozen, which would triple the cost of creating one
class Now:
    """The time of a decision."""

    timer_ms: int  # of the monotonic clock that deadlines run on, which leaves out stalls
    wall_ms: int  # since the Unix epoch, for records and retention


class Writer(NamedTuple):
    """The transactional producer on whose behalf records are written. They are pending until its
    transaction ends.
    """

    producer_id: int
    producer_epoch: int
    verification: Verification | None  # of the coordinator's partition


class Parked[ResponseT]:
    """A request whose response comes later. The runtime's subclass wakes the waiting task."""

    __slots__ = ("response",)

    def __init__(self) -> None:
        self.response: ResponseT | None = None

    def answer(self, response: ResponseT) -> None:
        self.response = response


@dataclass(slots=True)
class Result[RecordT, OnCommitT, ResponseT]:
    """The outcome of a decision.

    `response` is sent once `records` are committed. It is None if the request is parked, or there
    was no request. `answers` to parked requests are sent at once. `on_commit` is passed to the
    shard's `committed` or `failed` when the write's outcome is known. With a `writer`, the records
    are part of its transaction.

    `rest` yields many further, independent records, such as tombstones for expired state. The
    runtime takes them in turns, and each list is computed only when it is taken. A list of
    REST_AT_ONCE_MAX records is written before the next is taken.
    """

    now: Now
    response: ResponseT | None = None
    records: list[RecordT] = field(default_factory=list)
    answers: list[tuple[Parked[Any], Any]] = field(default_factory=list)
    on_commit: OnCommitT | None = None
    writer: Writer | None = None
    rest: Iterator[Sequence[RecordT]] | None = None

    def answer[AnswerT](self, parked: Parked[AnswerT], response: AnswerT) -> None:
        self.answers.append((parked, response))
