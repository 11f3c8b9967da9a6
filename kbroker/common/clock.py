"""The interface to the wall clock. Timers use Trio's clock; a test moves both together."""

import time
from typing import Final, Protocol

# For durations that are only reported, as in metrics. It is cheaper than Trio's clock and does not
# jump when a test advances time. Simulations do not replace it, so nothing may be decided by it.
stopwatch_s: Final = time.perf_counter
# For the order of events, also between the processes of a machine.
monotonic_s: Final = time.monotonic


class Clock(Protocol):
    """Wall time for record timestamps, retention and expiry."""

    def wall_ms(self) -> int:
        """Return the milliseconds since the Unix epoch."""
        ...


class SystemClock:
    """The operating system's wall clock."""

    __slots__ = ()

    def wall_ms(self) -> int:
        return time.time_ns() // 1_000_000
