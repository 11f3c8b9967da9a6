"""A cache that is bounded by the sizes of its values."""

import threading
from collections import OrderedDict
from collections.abc import Callable, Hashable
from typing import Final

# Kept at any size. Otherwise each record would parse the schemas of its key and its value again.
ENTRIES_MIN: Final = 2


class SizedCache[K: Hashable, V]:
    """Drops the values that were used longest ago. Threads may share it."""

    def __init__(self, compute: Callable[[K], tuple[V, int]], bytes_max: int) -> None:
        """Cache the results of `compute`, which returns a value and its size with the key's."""
        self._compute = compute
        self._bytes_max = bytes_max
        self._bytes = 0
        self._entries: OrderedDict[K, tuple[V, int]] = OrderedDict()
        self._lock = threading.Lock()

    def get(self, key: K) -> V:
        with self._lock:
            if (entry := self._entries.get(key)) is not None:
                self._entries.move_to_end(key)
                return entry[0]
        entry = self._compute(key)
        with self._lock:
            if self._entries.setdefault(key, entry) is entry:
                self._bytes += entry[1]
            while self._bytes > self._bytes_max and len(self._entries) > ENTRIES_MIN:
                self._bytes -= self._entries.popitem(last=False)[1][1]
        return entry[0]
