"""The transaction index (`.txnindex`): aborted transactions whose markers are in a segment.

Kafka's TransactionIndex and AbortedTxn v0. An entry has 34 bytes, big-endian: version (int16), then
producer id, first offset, last offset and last stable offset (int64 each). The file exists only if
something was aborted. It is small, and written at once instead of being mapped.

So a missing or shortened file looks like a valid one. A witness file (`.aborts`) beside it lets a
start tell them apart without reading the segment. It is created before the first entry, and gets
the index's CRC-32C (uint32) when the segment is rolled or closed. Release 0.10.0 leaves it empty.
"""

import struct
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage import file_names
from kbroker.storage.disk.interface import TEMPORARY_SUFFIX
from kbroker.storage.errors import CorruptIndex, DiskError, DiskFull
from kbroker.storage.record.crc import crc32c

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.storage.disk.interface import Disk, File

_RECORD = struct.Struct(">hqqqq")
_VERSION = 0


class AbortedTransaction(NamedTuple):
    """Offsets are inclusive; `last_offset` is the marker's."""

    producer_id: int
    first_offset: int
    last_offset: int
    last_stable_offset: int


class TransactionIndex:
    """The aborted transactions of one segment, by ascending last offset."""

    __slots__ = ("_disk", "_file", "_has_file", "_is_changed", "_records", "base_offset", "path")

    def __init__(self, disk: Disk, path: str, base_offset: int) -> None:
        self._disk = disk
        self._file: File | None = None
        self._has_file = False  # it was read or written, so its absence is a loss
        self._is_changed = False  # since the witness got its checksum
        self._records: list[AbortedTransaction] | None = None
        self.path = path
        self.base_offset = base_offset

    def append(self, *aborted: AbortedTransaction) -> None:
        """Append all entries or none, by ascending last offset. Raises DiskError on failure."""
        records = self.records()
        assert not records or aborted[0].last_offset > records[-1].last_offset
        if not records:
            self._disk.open(self._witness_path, create=True)
        if self._file is None:
            self._file = self._open() if records else self._disk.open(self.path, create=True)
        self._file.append(_encode(aborted))
        self._has_file = self._is_changed = True
        records += aborted

    def write_witness(self) -> None:
        """Record that the entries are complete. Raises DiskError on failure.

        The witness needs no sync and no disk space: a start checks the segment if it is outdated.
        """
        with suppress(DiskFull):
            checksum = self._checksum()
            witness = self._disk.open(self._witness_path, create=True)
            witness.write_at(0, checksum)
            if witness.size > len(checksum):
                witness.truncate(len(checksum))
            self._is_changed = False

    def seal(self) -> None:
        """Update the witness if the entries have changed. Raises DiskError on failure."""
        if self._is_changed:
            self.write_witness()

    def is_witnessed(self) -> bool | None:
        """Return whether the witness has the entries' checksum, or None if it has none."""
        try:
            stored = self._disk.read_file(self._witness_path)
        except FileNotFoundError:
            return None
        return stored == self._checksum() if stored else None

    def _checksum(self) -> bytes:
        return crc32c(_encode(self.records())).to_bytes(4)

    @property
    def _witness_path(self) -> str:
        stem, _, suffix = self.path.removesuffix(TEMPORARY_SUFFIX).rpartition(file_names.TXN_INDEX)
        return stem + file_names.TXN_WITNESS + suffix

    def records(self) -> list[AbortedTransaction]:
        """Return all entries. Raises CorruptIndex if the file is damaged, DiskError if gone."""
        if self._records is None:
            self._records = self._read()
        return self._records

    def collect(self, fetch_offset: int, end_offset: int) -> tuple[list[AbortedTransaction], bool]:
        """Return the entries that overlap [fetch_offset, end_offset).

        The second result is True if later segments need not be searched.
        """
        found = []
        for aborted in self.records():
            if aborted.last_offset >= fetch_offset and aborted.first_offset < end_offset:
                found.append(aborted)
            if aborted.last_stable_offset >= end_offset:
                return found, True
        return found, False

    def truncate_to(self, offset: int) -> None:
        """Drop the transactions whose markers are at or above `offset`."""
        records = self.records()
        kept = [aborted for aborted in records if aborted.last_offset < offset]
        if len(kept) < len(records):
            (self._file or self._open()).truncate(len(kept) * _RECORD.size)
            self._file = None
            self._is_changed = True
            self._records = kept

    def reset(self) -> None:
        """Drop everything, for a rebuild."""
        if self._disk.exists(self.path):
            self._disk.open(self.path).truncate(0)
            self._is_changed = True
        self._file = None
        self._has_file = False
        self._records = []

    def release(self) -> None:
        """Close the file until its next use."""
        self._file = None
        self._records = None

    def defect(self) -> str | None:
        """Return why the file fails Kafka's sanity check, or None."""
        try:
            records = self.records()
        except CorruptIndex as error:
            return error.reason
        for aborted in records:
            if aborted.last_offset < self.base_offset:
                return f"{aborted} is below the base offset {self.base_offset}"
        return None

    def _open(self) -> File:
        try:
            return self._disk.open(self.path)
        except FileNotFoundError as error:
            raise self._lost() from error

    def _lost(self) -> DiskError:
        return DiskError(self.path, "the file is gone; the next start rebuilds it")

    def _read(self) -> list[AbortedTransaction]:
        try:
            content = self._disk.read_file(self.path)
        except FileNotFoundError as error:
            if self._has_file:
                raise self._lost() from error
            return []
        self._has_file = True
        if len(content) % _RECORD.size:
            raise CorruptIndex(
                self.path, f"the size {len(content)} is not a multiple of {_RECORD.size}"
            )
        records = []
        for version, *fields in _RECORD.iter_unpack(content):
            if version != _VERSION:
                raise CorruptIndex(self.path, f"a record has the unknown version {version}")
            records.append(AbortedTransaction(*fields))
        return records


def _encode(records: Iterable[AbortedTransaction]) -> bytes:
    return b"".join([_RECORD.pack(_VERSION, *each) for each in records])
