"""A produced batch, whose records are decoded only if a rule asks for them."""

from __future__ import annotations

from contextlib import suppress
from functools import cached_property
from typing import NamedTuple

from kbroker.storage import formats
from kbroker.storage.batch import (
    HEADER,
    HEADER_STRUCT,
    MAGIC,
    NO_TIMESTAMP,
    BatchHeader,
    payload,
    records,
)
from kbroker.storage.builder import BatchBuilder
from kbroker.storage.errors import StorageError
from kbroker.storage.legacy import is_legacy
from kbroker.storage.record import keyed

# The header of a batch without records and without a producer.
_NO_RECORDS = HEADER_STRUCT.pack(0, 0, -1, MAGIC, 0, 0, -1, -1, -1, -1, -1, -1, 0)


class Digest(NamedTuple):
    """Hashes that identify a record, whichever batch it is in."""

    whole: int  # of its key, value, headers and timestamp
    content: int  # of its key and value
    key: int | None


class Batch:
    """A record batch. If it is damaged, only the records before the damage are seen."""

    def __init__(self, content: bytes) -> None:
        """Wrap a batch. `content` may be truncated, but must include the magic byte."""
        if is_legacy(content):
            content = _converted(content)
        self._content = memoryview(content.ljust(HEADER, b"\0"))
        self.header = BatchHeader(self._content)

    @cached_property
    def digests(self) -> list[Digest]:
        found = []
        with suppress(StorageError):
            for each in records(self._content, self.header):
                content = hash((each.key, each.value))
                whole = hash((content, each.timestamp, *each.headers))
                found.append(Digest(whole, content, hash(each.key) if each.key else None))
        return found

    def keys(self) -> list[bytes]:
        """Return the keys that are neither null nor empty."""
        try:
            section = payload(self._content, self.header)
            return [each[4] for each in keyed(section, self.header.record_count) if each[4]]
        except StorageError:
            return []


def _converted(messages: bytes) -> bytes:
    """Put the records of formats 0 and 1 into one batch, as the broker does."""
    builder = BatchBuilder()
    with suppress(StorageError):
        for header, message in formats.batches(memoryview(messages), partial_tail=True):
            for each in formats.records(message, header):
                builder.append(max(each.timestamp, NO_TIMESTAMP), each.key, each.value)
    return builder.build() if builder.record_count else _NO_RECORDS
