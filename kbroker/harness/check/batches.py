"""Wraps a produced record batch, and decodes its records only if a checker rule needs them."""

from contextlib import suppress
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage.errors import StorageError
from kbroker.storage.record import any_format
from kbroker.storage.record.batch import (
    CODEC_MASK,
    HEADER,
    HEADER_STRUCT,
    MAGIC,
    NO_TIMESTAMP,
    BatchHeader,
    payload,
    records,
)
from kbroker.storage.record.builder import BatchBuilder
from kbroker.storage.record.legacy_batch import is_legacy
from kbroker.storage.record.record import RECORD_BYTES_MIN
from kbroker.storage.record.varint import read_varint

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.storage.record.record import Record

# The header of a batch without records and without a producer.
_NO_RECORDS = HEADER_STRUCT.pack(0, 0, -1, MAGIC, 0, 0, -1, -1, -1, -1, -1, -1, 0)


class Digest(NamedTuple):
    """Hashes that identify a record, whichever batch it is in."""

    whole: int  # of its key, value, headers and timestamp
    content: int  # of its key and value
    key: int | None
    untimed: int  # of its key, value and headers


class Batch:
    """A record batch. If it is damaged, only the records before the damage are seen."""

    def __init__(self, content: bytes) -> None:
        """Wrap a batch. `content` may be truncated, but must include the magic byte."""
        if is_legacy(content):
            content = _converted(content)
        self._bytes = content.ljust(HEADER, b"\0")
        self._content = memoryview(self._bytes)
        self.header = BatchHeader(self._content)

    @cached_property
    def digests(self) -> list[Digest]:
        found = []
        for each in self.records():
            content = hash((each.key, each.value))
            untimed = hash((content, *each.headers))
            whole = hash((untimed, each.timestamp))
            found.append(Digest(whole, content, hash(each.key) if each.key else None, untimed))
        return found

    def records(self) -> Iterator[Record]:
        with suppress(StorageError):
            yield from records(self._content, self.header)

    def keys(self) -> list[bytes]:
        """Return the non-empty record keys. Use only on a batch that the broker has accepted."""
        if not self.header.attributes & CODEC_MASK:
            return _keys(self._bytes, HEADER, self.header.record_count)
        try:
            return _keys(payload(self._content, self.header), 0, self.header.record_count)
        except StorageError:
            return []


def _keys(section: bytes, end: int, record_count: int) -> list[bytes]:
    """Return the non-empty keys of the records in `section[end:]`, or [] if they are truncated.

    Reading keys takes most of the checker's CPU time. This function is three times as fast as
    `record.keyed`, because it skips the offset and timestamp deltas without decoding them, and
    leaves validation to the broker.
    """
    keys = []
    with suppress(IndexError, ValueError):
        for _ in range(min(record_count, len(section) // RECORD_BYTES_MIN)):
            # Sizes are zigzag varints: twice the size, or 1 for null.
            size = section[end]
            if size < 0x80:
                at = end + 1
                end = at + (size >> 1)
            elif (high := section[end + 1]) < 0x80:
                at = end + 2
                end = at + (high << 6) + (size - 0x80 >> 1)
            else:
                size, at = read_varint(section, end)
                end = at + size
            at += 1  # the attributes
            while section[at] >= 0x80:  # the timestamp delta
                at += 1
            at += 1
            while section[at] >= 0x80:  # the offset delta
                at += 1
            size = section[at + 1]
            if size >= 0x80:
                size, at = read_varint(section, at + 1)
                keys.append(section[at : at + size])
            elif size > 1:
                at += 2
                keys.append(section[at : at + (size >> 1)])
        if end <= len(section):
            return keys
    return []


def _converted(messages: bytes) -> bytes:
    """Convert messages of the legacy formats 0 and 1 to one record batch, as the broker does."""
    builder = BatchBuilder()
    with suppress(StorageError):
        for header, message in any_format.batches(memoryview(messages), partial_tail=True):
            for each in any_format.records(message, header):
                builder.append(max(each.timestamp, NO_TIMESTAMP), each.key, each.value)
    return builder.build() if builder.record_count else _NO_RECORDS
