"""The producer snapshot file `<offset>.snapshot` (ProducerSnapshot, version 1).

It contains the version (int16), the CRC-32C of what follows (uint32), the number of entries
(int32), and the entries.

Kafka writes one entry for each producer, with its last batch. The responses to several batches may
be lost just before a stop, so kbroker writes an entry for each retained batch, oldest first. Kafka,
and kbroker before 0.4.0, read such a file by keeping the last entry of each producer. One more
entry may hold the time of the write: see `ProducerStateEntry.encode`.
"""

import struct
from bisect import bisect_left, insort
from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage.errors import CorruptSnapshot
from kbroker.storage.file_names import SNAPSHOT_COPY, file_name
from kbroker.storage.record.crc import crc32c

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.storage.disk.interface import Disk

SNAPSHOT_SUFFIX = ".snapshot"
VERSION = 1
ENTRY = struct.Struct(">qhiqiqiq")  # the fields of a SnapshotEntry

_PREFIX = struct.Struct(">hI")
_COUNT = struct.Struct(">i")
_OFFSET_DIGITS = 20


class SnapshotEntry(NamedTuple):
    """A producer and one of its batches. Missing offsets and coordinator epochs are -1."""

    producer_id: int
    producer_epoch: int
    last_sequence: int
    last_offset: int
    offset_delta: int
    timestamp: int
    coordinator_epoch: int
    current_transaction_first_offset: int


def snapshot_name(offset: int) -> str:
    """Return the file name of the snapshot that holds the state before `offset`."""
    return f"{offset:0{_OFFSET_DIGITS}d}{SNAPSHOT_SUFFIX}"


def snapshot_offset(name: str) -> int | None:
    """Parse the offset in a snapshot's file name. Return None for any other name."""
    digits = name.removesuffix(SNAPSHOT_SUFFIX)
    if digits == name or len(digits) != _OFFSET_DIGITS or not digits.isdecimal():
        return None
    return int(digits)


def encode_snapshot(entries: Iterable[bytes]) -> bytes:
    """Build a snapshot from pieces that each hold whole entries, packed with ENTRY."""
    pieces = list(entries)
    body = b"".join([_COUNT.pack(sum(map(len, pieces)) // ENTRY.size), *pieces])
    return _PREFIX.pack(VERSION, crc32c(body)) + body


def decode_snapshot(content: bytes, path: str) -> list[SnapshotEntry]:
    """Decode a snapshot. Raises CorruptSnapshot, naming `path`, if it is damaged."""
    return list(map(SnapshotEntry._make, ENTRY.iter_unpack(_checked_entries(content, path))))


def _checked_entries(content: bytes, path: str) -> memoryview:
    if len(content) < _PREFIX.size + _COUNT.size:
        raise CorruptSnapshot(path, f"a producer snapshot of {len(content)} bytes is too short")
    version, stored = _PREFIX.unpack_from(content)
    if version != VERSION:
        raise CorruptSnapshot(path, f"unknown version of a producer snapshot: {version}")
    view = memoryview(content)
    computed = crc32c(view[_PREFIX.size :])
    if stored != computed:
        raise CorruptSnapshot(
            path, f"the CRC of a producer snapshot is wrong (stored {stored}, computed {computed})"
        )
    (count,) = _COUNT.unpack_from(content, _PREFIX.size)
    entries = view[_PREFIX.size + _COUNT.size :]
    if count * ENTRY.size != len(entries):
        raise CorruptSnapshot(path, f"{count} entries announced in {len(entries)} bytes")
    return entries


class SnapshotFiles:
    """The snapshots in a partition's directory, by offset."""

    def __init__(self, disk: Disk, directory: str, names: Iterable[str] | None = None) -> None:
        """Find the snapshots. Pass `names` if the directory was already listed."""
        self._disk = disk
        self._directory = directory
        found = map(snapshot_offset, disk.list_dir(directory) if names is None else names)
        self._offsets = sorted(offset for offset in found if offset is not None)

    @property
    def offsets(self) -> tuple[int, ...]:
        """The snapshots' offsets in ascending order."""
        return tuple(self._offsets)

    @property
    def latest_offset(self) -> int | None:
        return self._offsets[-1] if self._offsets else None

    def path(self, offset: int) -> str:
        """Return the path for a snapshot at `offset`, whether or not it exists."""
        return f"{self._directory}/{snapshot_name(offset)}"

    def read(self, offset: int) -> memoryview:
        """Read the packed entries of a producer snapshot.

        Raises CorruptSnapshot if it is damaged, and FileNotFoundError if it is missing.
        """
        path = self.path(offset)
        return _checked_entries(self._disk.read_file(path), path)

    def write(self, offset: int, entries: Iterable[bytes], *, sync: bool) -> str:
        """Write or replace the snapshot at `offset`, and return its path."""
        path = self.path(offset)
        self._disk.write_file_atomic(path, encode_snapshot(entries), sync=sync)
        if not self._has(offset):
            insort(self._offsets, offset)
        return path

    def write_copy(self, offset: int, entries: Iterable[bytes]) -> str:
        """Write the copy of the snapshot at `offset`, without a sync, and return its path."""
        path = self._copy_path(offset)
        self._disk.write_file_atomic(path, encode_snapshot(entries), sync=False)
        return path

    def read_copy(self, offset: int) -> memoryview:
        """Read the copy of the snapshot at `offset`, like `read`."""
        path = self._copy_path(offset)
        return _checked_entries(self._disk.read_file(path), path)

    def _copy_path(self, offset: int) -> str:
        return f"{self._directory}/{file_name(offset, SNAPSHOT_COPY)}"

    def delete(self, offset: int) -> None:
        """Delete the snapshot at `offset` if it exists."""
        if self._has(offset):
            self._disk.unlink(self.path(offset))
            self._offsets.remove(offset)

    def release(self, offset: int) -> str | None:
        """Forget a snapshot, and return its path for the caller to delete, or None."""
        if not self._has(offset):
            return None
        self._offsets.remove(offset)
        return self.path(offset)

    def delete_stray(self, segment_base_offsets: Iterable[int]) -> None:
        """Delete snapshots that match no segment, except the newest, left by a clean stop.

        The newest is deleted too if a segment starts after it.
        """
        base_offsets = set(segment_base_offsets)
        stray = [offset for offset in self._offsets if offset not in base_offsets]
        for offset in stray[:-1]:
            self.delete(offset)
        if stray and base_offsets and stray[-1] < max(base_offsets):
            self.delete(stray[-1])

    def update_directory(self, directory: str) -> None:
        """Update the path after the partition's directory was renamed."""
        self._directory = directory

    def _has(self, offset: int) -> bool:
        index = bisect_left(self._offsets, offset)
        return index < len(self._offsets) and self._offsets[index] == offset
