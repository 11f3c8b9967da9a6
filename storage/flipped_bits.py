"""Reads a stored batch's header and transaction marker despite a flipped bit.

No start verifies the older batches of a log, and a single bit turns an abort into a commit. For a
batch as short as a marker, CRC-32C identifies one flipped bit without doubt. The file stays as it
is, so readers still stop at the batch, as in Apache Kafka.
"""

from __future__ import annotations

from typing import Final

from .batch import CRC_AT, HEADER, MAGIC, MAGIC_AT, BatchHeader, batch_crc

MARKER_BYTES: Final = HEADER + 17


def as_written(batch: memoryview) -> memoryview | None:
    """Return the batch, or a copy without the flipped bit, or None if it has other damage.

    Only the first MARKER_BYTES are searched. Older formats have no producers, and are not checked.
    """
    if batch[MAGIC_AT] != MAGIC or _is_valid(batch):
        return batch
    copy = memoryview(bytearray(batch))
    for at in range(CRC_AT, min(len(copy), MARKER_BYTES)):
        for bit in range(8):
            copy[at] = batch[at] ^ (1 << bit)
            if _is_valid(copy):
                return copy
        copy[at] = batch[at]
    return None


def _is_valid(batch: memoryview) -> bool:
    return BatchHeader(batch).crc == batch_crc(batch)
