"""Keeps a server's delayed responses until they are due, without a task or cancel scope for each.

Most become due through another request: an append completes fetches, and a follower's fetch
completes a Produce. The task that has read that request then sends them before it yields, so a
round of replication takes no pass of the event loop but those that read from sockets. An alarm
serves deadlines, and whatever else makes a response due.

Limit: a connection has at most one delayed response.
"""

from __future__ import annotations

import heapq
from collections import deque
from functools import partial
from typing import TYPE_CHECKING, Protocol, TypeVar

import trio

from kbroker.common.alarm import Alarm

from .held_responses import HELD_MAX, TURN_S, send_all

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.requests.delayed import DelayedOperation

    from .held_responses import Send

T = TypeVar("T")

# Deadlines of responses that have left are dropped once they outnumber the others by this many.
STALE_DEADLINES_MAX = 64


class Owner(Protocol):
    """A connection whose response is delayed."""

    def resume(self, now_s: float, *, is_expired: bool) -> Send | None:
        """Try to complete the response, and `remove` it from the purgatory on success.

        May return a function that sends it, to be called before the next await.
        """
        ...


class Purgatory:
    """The delayed responses of one server, whose alarm runs in `nursery`."""

    __slots__ = ("_alarm", "_deadlines", "_due", "_is_attended", "_now_s", "_parked", "_ticket")

    def __init__(self, nursery: trio.Nursery) -> None:
        self._parked: dict[int, tuple[DelayedOperation[object], Owner]] = {}  # by ticket
        self._ticket = 0
        # These two hold tickets, which keep no request in memory after it has left.
        self._due: deque[int] = deque()
        self._deadlines: list[tuple[float, int]] = []  # a heap
        self._is_attended = False  # `serve` is called before the next await
        self._now_s = trio.lowlevel.current_clock().current_time
        self._alarm = Alarm(self._ring)
        nursery.start_soon(self._alarm.run)

    def __len__(self) -> int:
        return len(self._parked)

    def add(self, delayed: DelayedOperation[object], owner: Owner) -> int:
        """Resume `owner` whenever `delayed` is due, and return a ticket for `remove`."""
        ticket = self._ticket = self._ticket + 1
        self._parked[ticket] = (delayed, owner)
        delayed.on_change = partial(self._note, ticket)
        self._add_deadline(delayed.deadline_s, ticket)
        if delayed.is_due:
            self._note(ticket)
        return ticket

    def remove(self, ticket: int) -> None:
        del self._parked[ticket]

    def serve_after(self, function: Callable[..., T], *arguments: object) -> T:
        """Call a function that handles requests, and send the responses that those made due."""
        self._is_attended = True
        result = function(*arguments)
        self.serve()
        return result

    def attend(self) -> None:
        """Promise to call `serve` before the next await, so that the alarm need not."""
        self._is_attended = True

    def serve(self) -> None:
        """Send the responses that are due, for one turn. The alarm sends the rest."""
        due = self._due
        if due:
            self._is_attended = True
            held: list[Send] = []
            now_s = self._now_s()
            turn_end_s = now_s + TURN_S
            while due and now_s <= turn_end_s:
                for _ in range(min(len(due), HELD_MAX)):
                    parked = self._parked.get(due.popleft())
                    if parked is not None:
                        delayed, owner = parked
                        send = owner.resume(now_s, is_expired=now_s >= delayed.deadline_s)
                        if send is not None:
                            held.append(send)
                send_all(held)  # their connections' next requests may make more responses due
                now_s = self._now_s()
            if due:
                self._alarm.set(now_s)
        self._is_attended = False

    def _note(self, ticket: int) -> None:
        """Note that a response is due, or has an earlier deadline."""
        parked = self._parked.get(ticket)
        if parked is None:
            return
        if not parked[0].is_due:
            self._add_deadline(parked[0].deadline_s, ticket)
            return
        self._due.append(ticket)
        if not self._is_attended:
            self._alarm.set(self._now_s())

    def _add_deadline(self, deadline_s: float, ticket: int) -> None:
        if len(self._deadlines) > 2 * len(self._parked) + STALE_DEADLINES_MAX:
            self._deadlines = [(each.deadline_s, key) for key, (each, _) in self._parked.items()]
            heapq.heapify(self._deadlines)
        heapq.heappush(self._deadlines, (deadline_s, ticket))
        self._alarm.set(deadline_s)

    def _ring(self) -> None:
        deadlines, now_s = self._deadlines, self._now_s()
        while deadlines:
            deadline_s, ticket = deadlines[0]
            if ticket in self._parked:
                if deadline_s > now_s:
                    self._alarm.set(deadline_s)
                    break
                self._due.append(ticket)
            heapq.heappop(deadlines)
        self.serve()
