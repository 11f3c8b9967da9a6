"""Record batches of every format that a log may contain: 0, 1 and 2.

Code that reads a log or fetched data uses this module. Only format 2 is appended, so code that
appends uses `batch`. For later formats, only the magic is known.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.storage.errors import InvalidRecord

from . import batch as batch_format
from . import legacy_batch
from .batch import HEADER, MAGIC, MAGIC_AT, BatchHeader
from .compression import DECOMPRESSED_BYTES_MAX
from .record import RECORD_BYTES_MAX

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .batch import KeyValue
    from .compression import Buffer
    from .record import Record

SIZE_MIN = legacy_batch.SIZE_MIN  # minimum size of a batch in any format
FRAME = MAGIC_AT + 1  # bytes that have the same meaning in all formats


def header_of(view: Buffer, position: int = 0) -> BatchHeader:
    """Parse, without validation, the header of a batch with at least SIZE_MIN bytes."""
    if legacy_batch.is_legacy(view, position):
        return legacy_batch.LegacyHeader(view, position)
    return BatchHeader(view, position)


def read_header(content: bytes) -> BatchHeader:
    """Parse a possibly truncated header without validation."""
    return header_of(content.ljust(HEADER, b"\0"))


def check_header(header: BatchHeader) -> None:
    """Validate a header's length and magic. Raises CorruptBatch if either is wrong."""
    if _is_legacy(header):
        legacy_batch.check_header(header)
    else:
        batch_format.check_header(header)


def length_min(magic: int) -> int:
    """Return the minimum value of the length field for `magic`, including later formats."""
    return HEADER - batch_format.LOG_OVERHEAD if magic == MAGIC else legacy_batch.LENGTH_MIN


def verify_crc(batch: memoryview) -> None:
    """Check the stored CRC of exactly one batch. Raises CorruptBatch if it is wrong."""
    if legacy_batch.is_legacy(batch):
        legacy_batch.verify_crc(batch)
    else:
        batch_format.verify_crc(batch)


def batches(
    view: memoryview, *, check_crc: bool = False, partial_tail: bool = False
) -> Iterator[tuple[BatchHeader, memoryview]]:
    """Yield the batches in `view`, of any format, like `batch.batches`."""
    while view:
        if len(view) >= SIZE_MIN and legacy_batch.is_legacy(view):
            header: BatchHeader = legacy_batch.LegacyHeader(view)
            legacy_batch.check_header(header)
            if header.size_bytes > len(view):
                if partial_tail:
                    return
                raise batch_format.cut_off(header, len(view))
            batch = view[: header.size_bytes]
            if check_crc:
                legacy_batch.verify_crc(batch)
            yield header, batch
            view = view[len(batch) :]
            continue
        end = 0
        for found in batch_format.batches(view, check_crc=check_crc, partial_tail=partial_tail):
            yield found
            end += len(found[1])
            if len(view) - end >= SIZE_MIN and legacy_batch.is_legacy(view, end):
                break
        else:
            return
        view = view[end:]


def records(
    batch: memoryview,
    header: BatchHeader | None = None,
    max_bytes: int = DECOMPRESSED_BYTES_MAX,
    *,
    check_crc: bool = False,
) -> Iterator[Record]:
    """Iterate over the records of exactly one batch, like `batch.records`.

    With `check_crc`, raises CorruptBatch if an inner legacy message has a wrong CRC.
    """
    if header is None:
        header = header_of(batch)
    if _is_legacy(header):
        return legacy_batch.records(batch, header, max_bytes, check_crc=check_crc)
    return batch_format.records(batch, header, max_bytes)


def key_values(
    batch: memoryview, header: BatchHeader, max_bytes: int = DECOMPRESSED_BYTES_MAX
) -> Iterator[KeyValue]:
    """Decompress one batch at once, and return the (offset, key, value) of its records.

    Raises InvalidRecord if it is malformed or decompresses to more than `max_bytes`.
    """
    if _is_legacy(header):
        found = legacy_batch.records(batch, header, max_bytes)
        return iter([(each.offset, each.key, each.value) for each in found])
    return batch_format.key_values(batch_format.payload(batch, header, max_bytes), header)


def timestamps(
    batch: memoryview,
    header: BatchHeader | None = None,
    record_bytes_max: int = RECORD_BYTES_MAX,
    max_bytes: int = DECOMPRESSED_BYTES_MAX,
    since: int | None = None,
) -> Iterator[tuple[int, int]]:
    """Iterate over each record's (offset, timestamp), like `batch.timestamps`."""
    if header is None:
        header = header_of(batch)
    if _is_legacy(header):
        return legacy_batch.timestamps(batch, header, record_bytes_max, max_bytes)
    return batch_format.timestamps(batch, header, record_bytes_max, max_bytes, since)


def first_offset(batch: memoryview, header: BatchHeader | None = None) -> int:
    """Return the first offset of the first batch in `batch`.

    A compressed legacy batch must be decompressed for this. If that fails, its last offset is
    returned.
    """
    if header is None:
        header = header_of(batch)
    if _is_legacy(header):
        with suppress(InvalidRecord):
            return legacy_batch.first_offset(batch, header)
    return header.base_offset


def _is_legacy(header: BatchHeader) -> bool:
    return 0 <= header.magic < MAGIC
