"""The segments of one log, ordered by base offset. There is always an active one, the last."""

from bisect import bisect_right
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from .log_segment import LogSegment


class Segments:
    """Kafka's LogSegments: floor and higher searches in O(log n)."""

    __slots__ = ("_bases", "_segments", "active")

    def __init__(self, segments: Iterable[LogSegment]) -> None:
        self._segments = sorted(segments, key=lambda segment: segment.base_offset)
        self._bases = [segment.base_offset for segment in self._segments]
        self.active = self._segments[-1]

    def __len__(self) -> int:
        return len(self._segments)

    def __iter__(self) -> Iterator[LogSegment]:
        """Iterate over a copy of the current segments, in ascending order."""
        return iter(self._segments.copy())

    @property
    def first(self) -> LogSegment:
        return self._segments[0]

    @property
    def size(self) -> int:
        """The total size of all batches in bytes."""
        return sum(segment.size for segment in self._segments)

    def floor(self, offset: int) -> LogSegment | None:
        """Return the last segment that starts at or below `offset`, or None."""
        slot = bisect_right(self._bases, offset)
        return self._segments[slot - 1] if slot else None

    def after(self, segment: LogSegment) -> LogSegment | None:
        """Return the next segment, or None after the active one."""
        slot = bisect_right(self._bases, segment.base_offset)
        return self._segments[slot] if slot < len(self._segments) else None

    def from_offset(self, offset: int) -> list[LogSegment]:
        """Return the segments from the one holding `offset`, or the first above it, on."""
        return self._segments[max(bisect_right(self._bases, offset) - 1, 0) :]

    def add(self, segment: LogSegment) -> None:
        """Add a new active segment, which must start above all others."""
        assert not self._bases or segment.base_offset > self._bases[-1]
        self._segments.append(segment)
        self._bases.append(segment.base_offset)
        self.active = segment

    def replace(self, segments: list[LogSegment], segment: LogSegment) -> None:
        """Replace consecutive inactive segments with one."""
        slot = self._segments.index(segments[0])
        end = slot + len(segments)
        assert self._segments[slot:end] == segments
        assert end < len(self._segments)
        self._segments[slot:end] = [segment]
        self._bases[slot:end] = [segment.base_offset]

    def remove(self, segment: LogSegment) -> None:
        """Remove a segment. The log may have no active one until another is added."""
        slot = self._segments.index(segment)
        del self._segments[slot], self._bases[slot]
        if self._segments:
            self.active = self._segments[-1]
