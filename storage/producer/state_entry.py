"""The state of one producer: its epochs, last batches and open transaction.

Kafka's ProducerStateEntry.
"""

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

    `last_timestamp` is that of its last batch, which clients see. Its expiry counts from
    `written_ms`, which is later if that batch had an old timestamp.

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
        "written_ms",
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
        self.last_timestamp = self.written_ms = last_timestamp
        self.current_transaction_first_offset = current_transaction_first_offset
        self.batches = list(batches)
        self.encoded: bytes | None = b""

    @property
    def last_sequence(self) -> int:
        return self.batches[-1].last_sequence if self.batches else NO_SEQUENCE

    def encode(self) -> bytes:
        """Set and return `encoded`: a row for each batch, oldest first. Kafka writes the last.

        If `written_ms` is later than the timestamp, a copy of the last row with that time comes
        first. Kafka keeps the last row that has not expired, which is that batch either way.
        """
        *older, newest = self.batches or [_NO_BATCH]
        last_timestamp = self.last_timestamp
        # Kafka skips expired rows one by one, so no older batch may outlive the last.
        rows = [(batch, min(batch.timestamp, last_timestamp)) for batch in older]
        rows.append((newest, last_timestamp))
        if self.written_ms > last_timestamp:
            rows.insert(0, (newest, self.written_ms))
        first_offset = self.current_transaction_first_offset
        encoded = b""
        for batch, timestamp in rows:
            encoded += ENTRY.pack(
                self.producer_id,
                self.producer_epoch,
                batch.last_sequence,
                batch.last_offset,
                batch.offset_delta,
                timestamp,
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
        start, end = end, end + len(rows) * ENTRY.size
        _, epoch, _, newest_offset, _, last_timestamp, coordinator_epoch, first_offset = rows[-1]
        _, _, _, leading_offset, _, written_ms, _, _ = rows[0]
        has_write_time = leading_offset == newest_offset and written_ms > last_timestamp
        if has_write_time:
            del rows[0]
        entry = ProducerStateEntry(
            producer_id,
            epoch,
            coordinator_epoch,
            last_timestamp,
            first_offset if first_offset >= 0 else None,
            [
                BatchMetadata(last_sequence, last_offset, offset_delta, timestamp)
                for _, _, last_sequence, last_offset, offset_delta, timestamp, _, _ in rows[
                    -BATCHES_RETAINED:
                ]
                if last_offset >= 0
            ],
        )
        if has_write_time:
            entry.written_ms = written_ms
        is_whole = len(rows) <= BATCHES_RETAINED
        entry.encoded = packed[start:end].tobytes() if is_whole else entry.encode()
        yield entry
