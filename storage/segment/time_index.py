"""The time index (`.timeindex`): which offset was last when a timestamp was first reached.

Kafka's TimeIndex. An entry has 12 bytes, big-endian: the largest timestamp so far (int64), and the
last offset of the batch that has it, relative to the segment's base (int32). Timestamps ascend
strictly. The file is sized and trimmed as that of the offset index.
"""

import struct

from .mapped_index import MappedIndex

_ENTRY = struct.Struct(">qi")
_TIMESTAMP = struct.Struct(">q")
_RELATIVE_OFFSET = struct.Struct(">i")
NO_TIMESTAMP = -1


class TimeIndex(MappedIndex):
    """Timestamps to offsets of one segment. Nothing is read before it is first used."""

    ENTRY_SIZE = 12
    # The last slot is for the entry written on roll or close, which retention uses.
    RESERVED_ENTRIES = 1

    __slots__ = ("_last",)

    def _on_entries_changed(self) -> None:
        self._last = (
            self._entry(self._entries - 1) if self._entries else (NO_TIMESTAMP, self.base_offset)
        )

    def maybe_append(self, timestamp: int, offset: int) -> None:
        """Add an entry unless the timestamp is no larger than the last one."""
        if not self._loaded:
            self._load()
        if timestamp <= self._last[0]:
            return
        assert offset >= self._last[1], f"{self.path}: {offset} after {self._last}"
        at = self._next_slot()
        self._view[at : at + 12] = _ENTRY.pack(timestamp, offset - self.base_offset)
        self._entries += 1
        self._last = (timestamp, offset)

    def finish(self, timestamp: int, offset: int) -> None:
        """Add a last entry like `maybe_append`, and trim the file. Raises DiskError on failure.

        The entry is written without the mapping, which costs much less than growing and mapping the
        file, and also works if `max_bytes` has no room for it.
        """
        if timestamp <= self.last_entry()[0]:
            self.trim()
            return
        assert offset >= self._last[1], f"{self.path}: {offset} after {self._last}"
        entry = _ENTRY.pack(timestamp, offset - self.base_offset)
        at = self._entries * self.ENTRY_SIZE
        if self._file_size == at:
            self.release()
            self._disk.open(self.path, create=True).append(entry)
            return
        file = self._disk.open(self.path)
        # Release only after the write: a reload would take the untrimmed rest for entries.
        file.write_at(at, entry)
        self.release()
        if file.size > at + self.ENTRY_SIZE:
            file.truncate(at + self.ENTRY_SIZE)

    def lookup(self, timestamp: int) -> tuple[int, int]:
        """Return the last (timestamp, offset) up to `timestamp`, or (-1, base offset)."""
        self.load()
        slot = self._floor(_TIMESTAMP, 0, timestamp)
        return (NO_TIMESTAMP, self.base_offset) if slot < 0 else self._entry(slot)

    def truncate_to(self, offset: int) -> None:
        """Drop the entries at or above `offset`."""
        self.load()
        self._keep(self._floor(_RELATIVE_OFFSET, 8, offset - self.base_offset - 1) + 1)

    def last_entry(self) -> tuple[int, int]:
        """Return the last (timestamp, offset), or (-1, base offset) if there is none."""
        self.load()
        return self._last

    def defect(self) -> str | None:
        """Return why the file fails Kafka's sanity check, or None."""
        reason = self._size_defect()
        if reason is None and self._entries:
            timestamp, offset = self._last
            if timestamp < self._entry(0)[0]:
                return f"the last timestamp {timestamp} is below the first, {self._entry(0)[0]}"
            if offset < self.base_offset:
                return f"the last offset {offset} is below the base offset {self.base_offset}"
        return reason

    def _entry(self, slot: int) -> tuple[int, int]:
        timestamp, relative = _ENTRY.unpack_from(self._view, slot * 12)
        return timestamp, self.base_offset + relative
