"""Keeps the values that a shard's uncommitted records have replaced.

Readers see the old values until the records are committed. Too few replicas may be in sync for
hours, and the next coordinator may not have the records.
"""

from collections import deque
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping


LATEST: Final = (1 << 63) - 1  # an end offset above all records


class Replaced[KeyT, ValueT]:
    """Values that records have replaced, by key; None where there was none."""

    def __init__(self) -> None:
        # (record offset, key, old value), in ascending offset order.
        self._values: deque[tuple[int, KeyT, ValueT | None]] = deque()
        self._revealed: dict[KeyT, int] = {}  # the offsets of `reveal`, while they are uncommitted

    def keep(self, key: KeyT, value: ValueT | None, offset: int, committed_end: int) -> None:
        """Save the value replaced at `offset`, and drop entries below `committed_end`."""
        values = self._values
        while values and values[0][0] < committed_end:
            committed_at, committed_key, _ = values.popleft()
            if self._revealed and self._revealed.get(committed_key) == committed_at:
                del self._revealed[committed_key]
        values.append((offset, key, value))

    def reveal(self, key: KeyT, offset: int) -> None:
        """Let readers see the record at `offset` before its commit. Call it after `keep`."""
        self._revealed[key] = offset

    def since(self, committed_end: int) -> Iterator[tuple[KeyT, ValueT | None]]:
        """Yield (key, old value) for the records from `committed_end` on, newest first.

        Restoring them in this order gives the state at `committed_end`.
        """
        for offset, key, value in reversed(self._values):
            if offset < committed_end:
                return
            if not self._revealed or offset > self._revealed.get(key, -1):
                yield key, value

    def value_at(self, committed_end: int, key: KeyT, latest: ValueT | None) -> ValueT | None:
        """Return a key's value as of `committed_end`, given its `latest` value."""
        for changed, value in self.since(committed_end):
            if changed == key:
                latest = value
        return latest

    def all_at(self, committed_end: int, latest: dict[KeyT, ValueT]) -> Mapping[KeyT, ValueT]:
        """Return all values as of `committed_end`, given the `latest` ones."""
        values = latest
        for key, value in self.since(committed_end):
            if values is latest:
                values = dict(latest)
            if value is None:
                values.pop(key, None)
            else:
                values[key] = value
        return values
