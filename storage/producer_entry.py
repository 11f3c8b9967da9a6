"""The state of one producer: its epochs, last batches and open transaction.

Kafka's ProducerStateEntry.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from .batch import NO_PRODUCER_EPOCH, NO_SEQUENCE, NO_TIMESTAMP, decrement_sequence
from .producer_snapshot import SnapshotEntry

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

NO_COORDINATOR_EPOCH = -1


@dataclass(slots=True)  # cheaper than a NamedTuple to create and to read
class BatchMetadata:
    """One of the last batches of a producer. Sequences and offsets are inclusive."""

    last_sequence: int
    last_offset: int
    offset_delta: int
    timestamp: int

    @property
    def first_sequence(self) -> int:
        return decrement_sequence(self.last_sequence, self.offset_delta)

    @property
    def first_offset(self) -> int:
        return self.last_offset - self.offset_delta


_NO_BATCH = BatchMetadata(NO_SEQUENCE, -1, 0, NO_TIMESTAMP)


class ProducerStateEntry:
    """The state of one producer id. `batches` are its last ones in this epoch, oldest first."""

    __slots__ = (
        "batches",
        "coordinator_epoch",
        "current_transaction_first_offset",
        "last_timestamp",
        "producer_epoch",
        "producer_id",
    )

    def __init__(
        self,
        producer_id: int,
        producer_epoch: int = NO_PRODUCER_EPOCH,
        coordinator_epoch: int = NO_COORDINATOR_EPOCH,
        last_timestamp: int = NO_TIMESTAMP,
        current_transaction_first_offset: int | None = None,
        batches: Iterable[BatchMetadata] = (),
    ) -> None:
        self.producer_id = producer_id
        self.producer_epoch = producer_epoch
        self.coordinator_epoch = coordinator_epoch
        self.last_timestamp = last_timestamp
        self.current_transaction_first_offset = current_transaction_first_offset
        self.batches = list(batches)

    @property
    def last_sequence(self) -> int:
        return self.batches[-1].last_sequence if self.batches else NO_SEQUENCE

    @classmethod
    def from_snapshot(cls, rows: Sequence[SnapshotEntry]) -> ProducerStateEntry:
        """Restore an entry from its rows in a snapshot, oldest first."""
        last = rows[-1]
        first_offset = last.current_transaction_first_offset
        return cls(
            last.producer_id,
            last.producer_epoch,
            last.coordinator_epoch,
            last.timestamp,
            first_offset if first_offset >= 0 else None,
            (
                BatchMetadata(row.last_sequence, row.last_offset, row.offset_delta, row.timestamp)
                for row in rows
                if row.last_offset >= 0
            ),
        )

    def to_snapshot(self) -> Iterator[SnapshotEntry]:
        """Yield a row for each batch, oldest first. The last is the row that Kafka would write."""
        for batch in self.batches[:-1]:
            # Kafka skips expired rows one by one, so none may outlive the last.
            yield self._row(batch, min(batch.timestamp, self.last_timestamp))
        yield self._row(self.batches[-1] if self.batches else _NO_BATCH, self.last_timestamp)

    def _row(self, batch: BatchMetadata, timestamp: int) -> SnapshotEntry:
        first_offset = self.current_transaction_first_offset
        return SnapshotEntry(
            self.producer_id,
            self.producer_epoch,
            batch.last_sequence,
            batch.last_offset,
            batch.offset_delta,
            timestamp,
            self.coordinator_epoch,
            -1 if first_offset is None else first_offset,
        )
