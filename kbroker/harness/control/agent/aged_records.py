"""The ages of a log's records after a test has advanced the clock."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.storage.record_ages import RecordAges
from kbroker.storage.timestamp_search import first_offset_between

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.storage.log import Log
    from kbroker.storage.producer_state import ProducerState


class AgedRecords(RecordAges):
    """Makes each record older by the steps of the clock that came after its append."""

    __slots__ = ("_steps",)

    def __init__(self, steps: Iterable[tuple[int, int]]) -> None:
        """Take the steps as pairs: the log end offset at the time, and the milliseconds."""
        self._steps = sorted(steps)

    def added_ms(self, offset: int) -> int:
        return sum(by_ms for end_offset, by_ms in self._steps if offset < end_offset)

    def first_offset_since(self, log: Log, timestamp: int, end_offset: int) -> int:
        start = log.log_start_offset
        ends = [end for end, _ in self._steps if start < end < end_offset]
        for end in (*ends, end_offset):
            found = first_offset_between(log, timestamp + self.added_ms(start), start, end)
            if found < end:
                return found
            start = end
        return end_offset

    def expire_producers(self, producers: ProducerState, now_ms: int) -> None:
        for producer_id, entry in list(producers.producers.items()):
            if entry.batches:
                producers.expire(producer_id, now_ms + self.added_ms(entry.batches[-1].last_offset))
