"""What a shard knew before records that are not committed yet.

Readers are told that until they are. Too few replicas may be in sync for hours, and the next
coordinator may not know of the records.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final, Generic, TypeVar

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

KeyT = TypeVar("KeyT")
ValueT = TypeVar("ValueT")

LATEST: Final = (1 << 63) - 1  # an end of the log above all records


class Replaced(Generic[KeyT, ValueT]):
    """Values that records have replaced, by key; None where there was none."""

    def __init__(self) -> None:
        # With the records' offsets, which ascend.
        self._values: deque[tuple[int, KeyT, ValueT | None]] = deque()

    def keep(self, key: KeyT, value: ValueT | None, offset: int, committed_end: int) -> None:
        """The record at `offset` replaces it. What lies below `committed_end` is forgotten."""
        values = self._values
        while values and values[0][0] < committed_end:
            values.popleft()
        values.append((offset, key, value))

    def since(self, committed_end: int) -> Iterator[tuple[KeyT, ValueT | None]]:
        """What records from `committed_end` on have replaced, the latest first: whoever puts one
        after the other back knows what there was where the log ended then.
        """
        for offset, key, value in reversed(self._values):
            if offset < committed_end:
                return
            yield key, value

    def value_at(self, committed_end: int, key: KeyT, latest: ValueT | None) -> ValueT | None:
        """The value of one key where the log ended then; `latest`: the one that it has now."""
        for changed, value in self.since(committed_end):
            if changed == key:
                latest = value
        return latest

    def all_at(self, committed_end: int, latest: dict[KeyT, ValueT]) -> Mapping[KeyT, ValueT]:
        """All that there was where the log ended then; `latest`: all that there is now."""
        values = latest
        for key, value in self.since(committed_end):
            if values is latest:
                values = dict(latest)
            if value is None:
                values.pop(key, None)
            else:
                values[key] = value
        return values
