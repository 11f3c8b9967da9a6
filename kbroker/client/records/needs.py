"""What records need of the topic that they are written to."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

from kbroker.storage.record.batch import HEADER
from kbroker.storage.record.builder import record_size
from kbroker.storage.record.scanning import scanner

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.storage.record.scanner import New


@dataclass(slots=True)
class Needs:
    """The needs of all records that were added so far. Records are numbered from 1."""

    record_count: int = 0
    partition_count: int = 0
    size_bytes: int = 0  # roughly, and uncompressed
    oldest_ms: int | None = None
    newest_ms: int | None = None
    largest_bytes: int = 0  # of a batch with only that record
    largest_number: int = 0
    keyless_number: int = 0  # of the first such record

    def add(self, records: Sequence[New], size_bytes: int = 0) -> None:
        if not records:
            return
        highest, oldest, newest, _, largest_at, keyless_at = scanner.extremes(records)
        self.partition_count = max(self.partition_count, highest + 1)
        self.size_bytes += HEADER + size_bytes
        if oldest >= 0:
            self.oldest_ms = oldest if self.oldest_ms is None else min(self.oldest_ms, oldest)
            self.newest_ms = max(self.newest_ms or 0, newest)
        if (size := HEADER + record_size(0, 0, *records[largest_at][:3])) > self.largest_bytes:
            self.largest_bytes, self.largest_number = size, self.record_count + largest_at + 1
        if keyless_at >= 0 and not self.keyless_number:
            self.keyless_number = self.record_count + keyless_at + 1
        self.record_count += len(records)
