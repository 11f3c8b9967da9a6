"""The queries that the checker's rules make about partition logs, and their results."""

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable

    from .events import Place
    from .findings import CheckFinding

DELETED: Final = "deleted"  # a broker's answer about a topic that is gone


class Span(NamedTuple):
    """A range of offsets in a partition. `end_offset` is exclusive."""

    place: Place
    start_offset: int
    end_offset: int


class LogBatch(NamedTuple):
    """A batch of records in a partition's log. Transaction markers are not listed."""

    base_offset: int
    last_offset: int
    leader_epoch: int = 0
    is_aborted: bool = False


class LogPart(NamedTuple):
    """The first few non-aborted batches in a queried offset range, and the first aborted one."""

    log_end_offset: int
    batches: list[LogBatch]

    @property
    def readable(self) -> list[LogBatch]:
        return [each for each in self.batches if not each.is_aborted]


class LogQuestion(NamedTuple):
    """A possible finding that must be checked against the contents of partition logs.

    `judge` receives one `LogPart` for each range in `spans`, and returns the finding or None.
    """

    spans: list[Span]
    judge: Callable[[list[LogPart]], CheckFinding | None]
