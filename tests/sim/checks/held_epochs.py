"""The leader epochs of the committed records that one replica has held.

An offset keeps its epoch after compaction has removed its record: a diverged follower truncates by
those epochs (KIP-101). The first record of an epoch counts as held even if the replica has copied
only its emptied batch.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .stored import Record


class HeldEpochs:
    """The first and the last offset that the replica has held of each epoch."""

    def __init__(self) -> None:
        self._spans: dict[int, tuple[int, int]] = {}

    def add(self, record: Record) -> None:
        first, last = self._spans.get(record.epoch, (record.offset, record.offset))
        self._spans[record.epoch] = min(first, record.offset), max(last, record.offset)

    def forget_from(self, end_offset: int) -> None:
        """Forget the offsets from `end_offset` on, which the replica may have to fetch again."""
        self._spans = {
            epoch: (first, min(last, end_offset - 1))
            for epoch, (first, last) in self._spans.items()
            if first < end_offset
        }

    def forget_below(self, start_offset: int) -> None:
        """Forget the deleted offsets.

        A kill can bring them back. As in Apache Kafka, the file may no longer have their epochs.
        """
        self._spans = {
            epoch: (max(first, start_offset), last)
            for epoch, (first, last) in self._spans.items()
            if last >= start_offset
        }

    def bounds(self) -> Iterator[tuple[int, int]]:
        """Yield (offset, epoch) for both ends of each epoch."""
        for epoch, span in self._spans.items():
            for offset in span:
                yield offset, epoch
