"""The ages of a log's records after a test has advanced the clock."""

from typing import TYPE_CHECKING

from kbroker.storage.log.record_ages import RecordAges

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.storage.producer.state import ProducerState


class AgedRecords(RecordAges):
    """Adds to each record's age every advance of the test clock made since it was appended."""

    __slots__ = ("_steps",)

    def __init__(self, steps: Iterable[tuple[int, int]]) -> None:
        """Take each clock advance as a pair: the log end offset then, and the milliseconds."""
        self._steps = sorted(steps)

    def added_ms(self, offset: int) -> int:
        return sum(by_ms for end_offset, by_ms in self._steps if offset < end_offset)

    def step_offsets(self) -> list[int]:
        return [end_offset for end_offset, _ in self._steps]

    def expire_producers(self, producers: ProducerState, now_ms: int) -> None:
        for producer_id, entry in list(producers.producers.items()):
            if entry.batches:
                producers.expire(producer_id, now_ms + self.added_ms(entry.batches[-1].last_offset))
