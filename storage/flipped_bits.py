"""Reads stored batches as they were written, despite a flipped bit.

No start verifies the older batches of a log, and a single bit turns an abort into a commit. So a
repair, which rewrites transaction indexes, must not trust them. The CRC identifies one flipped bit.
The file stays as it is, so readers still stop at the batch, as in Apache Kafka.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from .batch import ATTRIBUTES_AT, batch_crc
from .crc import crc32c
from .errors import CorruptBatch
from .formats import header_of, verify_crc
from .legacy import is_legacy

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .segment import LogSegment

_BITS: Final = frozenset(1 << bit for bit in range(8))


def verified_batches(segment: LogSegment, position: int, end_offset: int) -> Iterator[memoryview]:
    """Yield the batches from `position` on, for a replay. They must all lie below `end_offset`.

    Raises CorruptBatch for other damage, and for offsets out of order, which no CRC covers.
    """
    offset = segment.base_offset
    for at, stored in segment.batches(position):
        written = as_written(stored)
        header = header_of(written or stored)
        if written is None or not offset <= header.base_offset < header.next_offset <= end_offset:
            raise CorruptBatch(
                f"this broker's {segment.file.path} has an invalid batch near position {at}. To "
                "copy the replica anew, stop this broker and delete that directory"
            )
        offset = header.next_offset
        yield written


def as_written(batch: memoryview) -> memoryview | None:
    """Return the batch, or a copy without the flipped bit, or None if it has other damage."""
    try:
        verify_crc(batch)
    except CorruptBatch:
        return None if is_legacy(batch) else _restored(batch)
    return batch


def _restored(batch: memoryview) -> memoryview | None:
    """Find one flipped bit in an invalid batch, which can take half a second for each MiB.

    A CRC is linear, so the difference of two depends only on the bit, and on the number of bytes
    behind it. Undoing the CRC's steps, byte by byte, leaves just that bit when its byte is reached.
    """
    difference = header_of(batch).crc ^ batch_crc(batch)
    if difference.bit_count() == 1:
        return batch  # the bit is in the stored CRC
    steps = (crc32c(bytes([byte])) ^ crc32c(b"\0") for byte in range(256))
    undoing = {step >> 24: (step << 8) ^ byte for byte, step in enumerate(steps)}
    for at in reversed(range(ATTRIBUTES_AT, len(batch))):
        difference = (difference << 8) ^ undoing[difference >> 24]
        if difference in _BITS:
            copy = bytearray(batch)
            copy[at] ^= difference
            return memoryview(copy)
    return None
