"""A clock for sessions and locks, which leaves out the time in which this process was stalled.

A process that is busy, starved or stopped reads no heartbeats, so that time must not count against
its clients. A stall shows as a timer task that wakes late. To notice one before the deadline, the
task sleeps for only a part of the time that is left. Without a stall, deadlines are met exactly.

When stalls follow one another, each sleep still counts for its planned length, and for SLEEP_MS_MIN
at least. So a process that is always busy reaches every deadline, however many come before it.
"""

from math import inf
from typing import TYPE_CHECKING, Final

import trio

if TYPE_CHECKING:
    from collections.abc import Callable

LATE_MS_MAX: Final = 100  # a task that wakes later than this was stalled
SLEEP_MS_MIN: Final = LATE_MS_MAX
BUSY_MS: Final = 1000  # a process counts as busy until it has run so long without a stall
# One sleep takes at most this share of the time until the deadline.
SLEEP_SHARE: Final = 1 / 2
BUSY_SLEEP_SHARE: Final = 1 / 16


def _trio_ms() -> int:
    # Rounded: a deadline in whole milliseconds must be over when Trio says so.
    return round(trio.current_time() * 1000)


class StallGuard:
    """The clock of one timer task. It is `stalled_ms` behind `real_ms`, and never goes back."""

    __slots__ = ("_busy_until_ms", "_planned_ms", "_read_ms", "_real_ms", "_wake_ms", "stalled_ms")

    def __init__(self, real_ms: Callable[[], int] = _trio_ms) -> None:
        self.stalled_ms = 0
        self._real_ms = real_ms
        self._read_ms = 0  # this and the following are real times
        self._planned_ms = 0  # when the current sleep began
        self._wake_ms = inf
        self._busy_until_ms = -inf

    def now_ms(self) -> int:
        """Return the time without stalls, also if the task has not woken since the last one."""
        real_ms = self._real_ms()
        if real_ms > self._wake_ms + LATE_MS_MAX:
            self._leave_out_stall(real_ms)
        self._read_ms = real_ms
        return real_ms - self.stalled_ms

    def plan_wake_ms(self, due_ms: float) -> float:
        """Return the real time at which the task must wake next, for a deadline of this clock."""
        left_ms = due_ms - self.now_ms()
        if SLEEP_MS_MIN < left_ms < inf:
            share = BUSY_SLEEP_SHARE if self._is_busy else SLEEP_SHARE
            left_ms = max(int(left_ms * share), SLEEP_MS_MIN)
        self._planned_ms = self._read_ms
        self._wake_ms = self._read_ms + max(left_ms, 0)
        return self._read_ms + left_ms

    def expect_wake(self, real_ms: float = -inf) -> None:
        """Note that the task wakes earlier than planned, by default at once."""
        self._wake_ms = min(self._wake_ms, max(real_ms, self._read_ms))

    async def sleep(self, duration_ms: int, unless: trio.Event | None = None) -> None:
        """Sleep for a duration of this clock, or until the event is set."""
        due_ms, event = self.now_ms() + duration_ms, trio.Event() if unless is None else unless
        while True:
            with trio.move_on_at(self.plan_wake_ms(due_ms) / 1000):
                await event.wait()
            if self.now_ms() >= due_ms or event.is_set():
                return

    @property
    def _is_busy(self) -> bool:
        return self._read_ms < self._busy_until_ms

    def _leave_out_stall(self, real_ms: int) -> None:
        late_ms = real_ms - int(max(self._wake_ms, self._read_ms))
        if self._is_busy:
            self.stalled_ms += min(late_ms, real_ms - self._planned_ms - SLEEP_MS_MIN)
        else:
            # The stall began at an unknown time of the sleep. Leaving out some of the sleep too
            # gives the process time to read its sockets, even if the deadline was at its end.
            self.stalled_ms += min(2 * late_ms, real_ms - self._read_ms)
        self._busy_until_ms = real_ms + BUSY_MS
