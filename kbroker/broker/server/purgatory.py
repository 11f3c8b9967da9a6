"""Keeps a server's delayed operations until they complete: Kafka's DelayedOperationPurgatory.

Most become due through another request: an append completes fetches, and a follower's fetch
completes a Produce. So the poller handles requests inside `call_then_complete_due`, which sends
those responses without another pass of the event loop. The flusher does the same when a sync ends.
An alarm serves deadlines, and whatever else makes an operation due.
"""

import heapq
from collections import deque
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

import trio

from kbroker.broker.requests.delayed import DelayedCoroutine
from kbroker.common.alarm import Alarm
from kbroker.common.containment import contained

from .held_responses import HELD_MAX, SERVING_S, send_all
from .workers import Worker, Workers

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.requests.delayed import DelayedOperation

    from .held_responses import Send

# Deadlines of finished operations are dropped once they outnumber the others by this many.
STALE_DEADLINES_MAX = 64


class Owner(Protocol):
    """A connection that waits for an operation."""

    def resume(self, result: Any, now_s: float) -> Send:
        """Take the result, and return a function that sends it before the next await."""
        ...

    def fail(self, error: Exception) -> None:
        """Take the error that the operation has raised."""
        ...


class Purgatory:
    """The delayed operations of one server. Its alarm and their coroutines run in `nursery`."""

    def __init__(self, nursery: trio.Nursery) -> None:
        # An operation is known by its ticket, a number. So entries that it leaves in `_due` and
        # `_deadlines` keep no request in memory.
        self._last_ticket = 0
        self._operations: dict[int, tuple[DelayedOperation[Any], Owner]] = {}
        self._due: deque[int] = deque()
        self._deadlines: list[tuple[float, int]] = []  # a heap
        self._running: dict[int, Worker] = {}  # the tasks of DelayedCoroutines
        self._workers = Workers(nursery)
        self._is_serving = False  # inside `call_then_complete_due`
        self._after_turn: list[Callable[[], None]] = []
        self._now_s = trio.lowlevel.current_clock().current_time
        self._alarm = Alarm(partial(self.call_then_complete_due, self._note_expired))
        nursery.start_soon(self._alarm.run)

    def __len__(self) -> int:
        return len(self._operations)

    def add(self, operation: DelayedOperation[Any], owner: Owner) -> int:
        """Keep an operation until it completes, and return a ticket for `cancel`."""
        ticket = self._last_ticket = self._last_ticket + 1
        self._operations[ticket] = operation, owner
        operation.on_change = partial(self._note_change, ticket)
        if isinstance(operation, DelayedCoroutine):
            self._running[ticket] = self._workers.begin(self._run(operation, owner, ticket))
        else:
            self._add_deadline(operation.deadline_s, ticket)
        if operation.is_due:
            self._note_change(ticket)
        return ticket

    def cancel(self, ticket: int) -> None:
        """Give up an operation, unless it has completed."""
        if ticket in self._running:
            self._running[ticket].cancel()
        if ticket in self._operations:
            operation, _ = self._operations.pop(ticket)
            with contained("giving up a delayed response"):
                operation.stop_watching()

    def call_then_complete_due(self, function: Callable[..., None], *arguments: object) -> None:
        """Call a function, such as one that handles requests, and then complete what is due."""
        self._is_serving = True
        function(*arguments)
        if self._due:
            self._complete_due()
        while self._after_turn:
            self._after_turn.pop()()
            if self._due:
                self._alarm.set(self._now_s())
        self._is_serving = False

    def call_after_turn(self, function: Callable[[], None]) -> bool:
        """Have a function called as `call_then_complete_due` ends. Return False outside of that."""
        if self._is_serving:
            self._after_turn.append(function)
        return self._is_serving

    def _note_change(self, ticket: int) -> None:
        """Note that an operation is due, or has an earlier deadline."""
        if ticket not in self._operations:
            return
        operation, _ = self._operations[ticket]
        if not operation.is_due:
            self._add_deadline(operation.deadline_s, ticket)
            return
        self._due.append(ticket)
        if not self._is_serving:
            self._alarm.set(self._now_s())

    def _complete_due(self) -> None:
        """Complete operations and send their responses, for one turn. The alarm does the rest."""
        due = self._due
        held: list[Send] = []
        now_s = self._now_s()
        turn_end_s = now_s + SERVING_S
        while due and now_s <= turn_end_s:
            for _ in range(min(len(due), HELD_MAX)):
                if (send := self._try_complete(due.popleft(), now_s)) is not None:
                    held.append(send)
            send_all(held)  # their connections' next requests may make more operations due
            now_s = self._now_s()
        if due:
            self._alarm.set(now_s)

    def _try_complete(self, ticket: int, now_s: float) -> Send | None:
        if ticket not in self._operations:
            return None
        operation, owner = self._operations[ticket]
        try:
            if operation.try_complete(is_expired=now_s >= operation.deadline_s):
                self._operations.pop(ticket, None)
                return owner.resume(operation.result, now_s)
        except Exception as error:
            self.cancel(ticket)
            owner.fail(error)
        return None

    async def _run(self, operation: DelayedCoroutine[Any], owner: Owner, ticket: int) -> None:
        try:
            await operation.run()
        except Exception as error:
            self.cancel(ticket)
            owner.fail(error)
        else:
            # Only this one: if each finished coroutine took a turn, they could hold the loop.
            if (send := self._try_complete(ticket, self._now_s())) is not None:
                send()
        finally:
            del self._running[ticket]

    def _add_deadline(self, deadline_s: float, ticket: int) -> None:
        operations = self._operations
        if len(self._deadlines) > 2 * len(operations) + STALE_DEADLINES_MAX:
            self._deadlines = [(each.deadline_s, key) for key, (each, _) in operations.items()]
            heapq.heapify(self._deadlines)
        heapq.heappush(self._deadlines, (deadline_s, ticket))
        self._alarm.set(deadline_s)

    def _note_expired(self) -> None:
        """Make the operations due whose deadline has come, and set the alarm for the next one."""
        deadlines, now_s = self._deadlines, self._now_s()
        while deadlines:
            deadline_s, ticket = deadlines[0]
            if ticket in self._operations:
                if deadline_s > now_s:
                    self._alarm.set(deadline_s)
                    return
                self._due.append(ticket)
            heapq.heappop(deadlines)
