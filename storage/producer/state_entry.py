"""The state of one producer: its epochs, last batches and open transaction.

Kafka's ProducerStateEntry.
"""

from __future__ import annotations

from dataclasses import dataclass
from itertools import groupby
from operator import itemgetter
from typing import TYPE_CHECKING

from kbroker.storage.record.batch import (
    NO_PRODUCER_EPOCH,
    NO_SEQUENCE,
    NO_TIMESTAMP,
    decrement_sequence,
)

from .snapshot import ENTRY

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

NO_COORDINATOR_EPOCH = -1
BATCHES_RETAINED = 5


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
    """The state of one producer id. `batches` are its last ones in this epoch, oldest first.

    `encoded` holds its rows for a snapshot. It is empty for a new producer, and whoever changes
    the entry must set it to None.
    """

    __slots__ = (
        "batches",
        "coordinator_epoch",
        "current_transaction_first_offset",
        "encoded",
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
        self.encoded: bytes | None = b""

    @property
    def last_sequence(self) -> int:
        return self.batches[-1].last_sequence if self.batches else NO_SEQUENCE

    def encode(self) -> bytes:
        """Set and return `encoded`: a row for each batch, oldest first. Kafka writes the last."""
        batches = self.batches or [_NO_BATCH]
        newest, last_timestamp = batches[-1], self.last_timestamp
        first_offset = self.current_transaction_first_offset
        encoded = b""
        for batch in batches:
            # Kafka skips expired rows one by one, so none may outlive the last.
            is_capped = batch is newest or batch.timestamp > last_timestamp
            encoded += ENTRY.pack(
                self.producer_id,
                self.producer_epoch,
                batch.last_sequence,
                batch.last_offset,
                batch.offset_delta,
                last_timestamp if is_capped else batch.timestamp,
                self.coordinator_epoch,
                -1 if first_offset is None else first_offset,
            )
        self.encoded = encoded
        return encoded


def restored_entries(packed: memoryview) -> Iterator[ProducerStateEntry]:
    """Restore the producers from the rows of a snapshot."""
    end = 0
    for producer_id, group in groupby(ENTRY.iter_unpack(packed), itemgetter(0)):
        rows = list(group)
        end += len(rows) * ENTRY.size
        del rows[:-BATCHES_RETAINED]
        _, epoch, _, _, _, last_timestamp, coordinator_epoch, first_offset = rows[-1]
        entry = ProducerStateEntry(
            producer_id,
            epoch,
            coordinator_epoch,
            last_timestamp,
            first_offset if first_offset >= 0 else None,
            [
                BatchMetadata(last_sequence, last_offset, offset_delta, timestamp)
                for _, _, last_sequence, last_offset, offset_delta, timestamp, _, _ in rows
                if last_offset >= 0
            ],
        )
        entry.encoded = packed[end - len(rows) * ENTRY.size : end].tobytes()
        yield entry
