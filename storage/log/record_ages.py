"""Tells how old the records of a log are.

Retention, compaction, producer expiry and searches by age ask the log's `ages`. This is the one
seam through which a test's clock makes existing records older than their timestamps say.
"""

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from kbroker.storage.producer.state import ProducerState


class RecordAges:
    """Ages that follow from the timestamps alone."""

    __slots__ = ()

    def added_ms(self, offset: int) -> int:
        """Return how much older the record at `offset` is than its timestamp says."""
        return 0

    def step_offsets(self) -> list[int]:
        """Return the offsets at which `added_ms` changes, in ascending order."""
        return []

    def expire_producers(self, producers: ProducerState, now_ms: int) -> None:
        """Forget the producers that have expired only because of `added_ms`."""


BY_TIMESTAMPS: Final = RecordAges()
