"""Postpones garbage collection while a large response exists as objects.

Its objects would survive the young collections, and so cause a full one, which scans the whole
state of the broker in one pause. Reference counting frees them anyway. Once it has, the collector
finds as few new objects as if the response had never existed.
"""

from __future__ import annotations

import gc
import threading
from typing import Final

# The collector does run after this many new objects, so a postponement that lasts leaks no more.
POSTPONED_OBJECTS_MAX: Final = 5_000_000


class _Collector:
    """The collector of this process, which brokers in several threads may share."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._postponements = 0
        self._threshold = 0

    def postpone(self) -> None:
        """Postpone collections until each call has been followed by `resume`."""
        with self._lock:
            self._postponements += 1
            if self._postponements == 1:
                self._threshold = gc.get_threshold()[0]
                gc.set_threshold(POSTPONED_OBJECTS_MAX)

    def resume(self) -> None:
        with self._lock:
            self._postponements -= 1
            if not self._postponements:
                gc.set_threshold(self._threshold)


COLLECTOR: Final = _Collector()
