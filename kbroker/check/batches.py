"""A produced batch, whose records are decoded only if a rule asks for them."""

from __future__ import annotations

from contextlib import suppress
from functools import cached_property
from typing import NamedTuple

from kbroker.storage.batch import BatchHeader, payload, records
from kbroker.storage.errors import StorageError
from kbroker.storage.record import keyed


class Digest(NamedTuple):
    """Hashes that identify a record, whichever batch it is in."""

    whole: int  # of its key, value, headers and timestamp
    content: int  # of its key and value
    key: int | None


class Batch:
    """A batch that cannot be decoded has only the records before the damage."""

    def __init__(self, content: bytes) -> None:
        """`content` must be at least as long as a header."""
        self._content = memoryview(content)
        self.header = BatchHeader(content)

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
