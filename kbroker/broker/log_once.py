"""Logs a persistent problem only once, when it begins.

It does not matter how many requests, connections or partitions run into it.
"""

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Hashable

# A problem that has not occurred for this long is over, and is logged again if it recurs.
CALM_S: Final = 60.0
KEPT_MAX: Final = 1000


class LogOnce:
    """Remembers which problems were logged. `now_s` is any monotonic clock."""

    def __init__(self, now_s: Callable[[], float]) -> None:
        self._now_s = now_s
        self._met_s: dict[Hashable, float] = {}  # most recent last

    def is_news(self, what: Hashable) -> bool:
        """Note an occurrence of a problem, and return True if it should be logged."""
        now_s = self._now_s()
        met_s = self._met_s.pop(what, None)
        if met_s is None and len(self._met_s) >= KEPT_MAX:
            del self._met_s[next(iter(self._met_s))]
        self._met_s[what] = now_s
        return met_s is None or now_s - met_s >= CALM_S
