"""A broker's own view of its session with the controller: whether it may have been fenced.

The controller fences a silent broker no earlier than a session timeout after the last heartbeat was
sent. It fences one that has lost its connections sooner. That broker notices within the quorum's
fetch timeout, and must then catch up with the metadata to learn that its partitions have moved. A
broker whose full disk takes no more metadata never does.

Stalls count here, since the controller does not wait for a frozen process. So does the wall clock,
since the monotonic one stands still while the machine sleeps.
"""

import math
from typing import TYPE_CHECKING

import trio

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.common.clock import Clock


class Session:
    """The time for which accepted heartbeats keep this broker from being fenced."""

    def __init__(self, timeout_ms: int, clock: Clock, follows_metadata: Callable[[], bool]) -> None:
        self._timeout_s = timeout_ms / 1000
        self._clock = clock
        self._follows_metadata = follows_metadata
        self._has_begun = False
        self._end_s = self._end_wall_ms = self._certain_from_s = -math.inf

    def is_certain(self) -> bool:
        """Return False if the controller may have fenced this broker without its knowledge."""
        now_s = trio.current_time()
        return self._certain_from_s <= now_s and self._lasts(now_s) and self._follows_metadata()

    def renew(self, sent_s: float) -> None:
        """Note that a heartbeat, sent at `sent_s` of Trio's clock, has found this broker unfenced.

        After a gap, the session is not certain for another timeout. The metadata may not show yet
        what the broker has lost, and a node's own controller may not know that it was replaced.
        """
        now_s = trio.current_time()
        if self._has_begun and not self._lasts(now_s):
            self._certain_from_s = now_s + self._timeout_s
        self._has_begun = True
        self._end_s = sent_s + self._timeout_s
        self._end_wall_ms = self._clock.wall_ms() + (self._end_s - now_s) * 1000

    def end(self) -> None:
        """Note that this broker is fenced, or asks to be."""
        self._end_s = -math.inf

    def _lasts(self, now_s: float) -> bool:
        return now_s < self._end_s and self._clock.wall_ms() < self._end_wall_ms
