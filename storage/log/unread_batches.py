"""Finds the largest timestamp of a segment in which a client's header may name too early a time.

Kafka reads every record when it is appended. `validator` leaves out the batches for which that is
dear, so retention catches up on it before it deletes their segment. No file is changed.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from kbroker.storage.errors import CorruptBatch, InvalidRecord, UnknownFormat
from kbroker.storage.record.any_format import header_of, timestamps, verify_crc
from kbroker.storage.segment import batch_scan

if TYPE_CHECKING:
    from kbroker.storage.segment.log_segment import LogSegment

# Between steps, the broker can stop, and the log can be found changed.
STEP_BYTES = 4 << 20

logger = logging.getLogger("kbroker.storage.retention")


class TimestampScan:
    """Reads the timestamps of the batches that a segment has now. `step` may run in a thread."""

    def __init__(self, segment: LogSegment, decompressed_bytes_max: int) -> None:
        with segment.briefly_open():
            self.largest = segment.largest_timestamp()
            self._file = segment.file
        self.size = segment.size
        self.position = 0
        self._base_offset = segment.base_offset
        self._decompressed_bytes_max = decompressed_bytes_max
        self._has_warned = False

    def step(self) -> None:
        """Read at least STEP_BYTES more, or to the end. Raises DiskError."""
        goal = self.position + STEP_BYTES
        try:
            for at, batch in batch_scan.batches(
                self._file, self.position, self.size, self._base_offset
            ):
                self._read(batch)
                self.position = at + len(batch)
                if self.position >= goal:
                    break
        except (CorruptBatch, UnknownFormat) as error:
            self._warn(error)
            self.position = self.size

    def _read(self, batch: memoryview) -> None:
        try:
            verify_crc(batch)  # a damaged timestamp must not keep the segment
            for _, timestamp in timestamps(
                batch,
                header_of(batch),
                max_bytes=self._decompressed_bytes_max,
                since=self.largest + 1,
            ):
                self.largest = max(self.largest, timestamp)
        except (CorruptBatch, InvalidRecord) as error:
            self._warn(error)

    def _warn(self, error: Exception) -> None:
        if not self._has_warned:
            self._has_warned = True
            logger.warning(
                "%s: unreadable records expire by their header: %s", self._file.path, error
            )
