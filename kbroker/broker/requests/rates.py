"""How often something happens, measured as Kafka's metrics measure it, because quotas limit it.

`SampledRate` counts in windows, each of which begins with its first event, over the last `windows`
of them. Time is an argument. Source: org.apache.kafka.common.metrics.stats, SampledStat and Rate.
"""

from collections import deque
from dataclasses import dataclass


@dataclass(slots=True)
class _Window:
    started_s: float
    last_s: float
    count: float = 0


class SampledRate:
    """Events a second. At most `windows` counters, whatever the rate."""

    def __init__(self, windows: int, window_s: float) -> None:
        self._windows = windows
        self._window_s = window_s
        self._samples: deque[_Window] = deque(maxlen=windows)

    def record(self, now_s: float, amount: float = 1) -> None:
        """Count an event, or an amount such as bytes."""
        samples = self._samples
        if not samples or now_s - samples[-1].started_s >= self._window_s:
            samples.append(_Window(now_s, now_s))
        samples[-1].count += amount
        samples[-1].last_s = now_s

    def take_back(self, amount: float) -> None:
        """Undo the recording of the latest `amount`, because it was refused or not used."""
        for window in reversed(self._samples):
            taken = min(amount, window.count)
            window.count -= taken
            amount -= taken

    def delay_s(self, bound: float, now_s: float, longest_s: float) -> float:
        """Return the idle time needed for the rate to fall to `bound` (QuotaUtils)."""
        count, elapsed_s = self._measure(now_s)
        if count <= bound * elapsed_s:
            return 0.0
        if not bound:
            return longest_s
        return min(count / bound - elapsed_s, longest_s)

    def _measure(self, now_s: float) -> tuple[float, float]:
        """Return the event count and its period in seconds, at least all windows but one."""
        expired_s = now_s - self._windows * self._window_s
        valid = [each for each in self._samples if each.last_s > expired_s]
        if not valid:
            return 0, self._window_s
        shortest_s = (self._windows - 1) * self._window_s
        elapsed_s = now_s - valid[0].started_s
        if elapsed_s < shortest_s:
            # Kafka adds whole windows to those that have begun.
            full = int(elapsed_s / self._window_s)
            elapsed_s += shortest_s - full * self._window_s
        return sum(each.count for each in valid), elapsed_s or self._window_s
