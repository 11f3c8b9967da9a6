"""The deadlines of a coordinator, in one heap.

Most deadlines are postponed repeatedly, so postponing only stores the new time. The heap entry
keeps the old time, and is reinserted at the new one when it comes up. Times are milliseconds on a
monotonic clock.
"""

import heapq
from typing import TYPE_CHECKING, Final, Protocol

if TYPE_CHECKING:
    from collections.abc import Iterator


NEVER: Final = 1 << 62
_STALE_MIN: Final = 256  # below this, stale entries are not worth a rebuild
SKIPPED_AT_ONCE_MAX: Final = 1000  # which takes a millisecond or two


class DeadlineOwner(Protocol):
    """The shard whose deadline it is."""

    @property
    def index(self) -> int:
        """The index of the shard's partition."""
        ...


class Deadline[EventT]:
    """A time at which `event` happens to `owner`; set and cancelled through Deadlines."""

    __slots__ = ("armed_ms", "due_ms", "event", "owner")

    def __init__(self, owner: DeadlineOwner, event: EventT) -> None:
        self.owner = owner
        self.event = event
        self.due_ms: int = NEVER
        self.armed_ms: int = NEVER  # of its entry in the heap; never later than due_ms


class Deadlines[EventT]:
    """All deadlines of one coordinator."""

    def __init__(self) -> None:
        self._heap: list[tuple[int, int, Deadline[EventT]]] = []
        self._pushed = 0
        self._stale = 0

    def __len__(self) -> int:
        return len(self._heap)

    def set(self, deadline: Deadline[EventT], due_ms: int) -> None:
        """Set or move a deadline. Postponing one takes O(1) time."""
        deadline.due_ms = due_ms
        if due_ms < deadline.armed_ms:
            if deadline.armed_ms != NEVER:
                self._stale += 1
            deadline.armed_ms = due_ms
            self._pushed += 1
            heapq.heappush(self._heap, (due_ms, self._pushed, deadline))

    def cancel(self, deadline: Deadline[EventT]) -> None:
        deadline.due_ms = NEVER
        if deadline.armed_ms != NEVER:
            deadline.armed_ms = NEVER
            self._stale += 1
            if self._stale > _STALE_MIN and self._stale * 2 > len(self._heap):
                self._rebuild()

    def scheduled(self) -> list[Deadline[EventT]]:
        """Return the deadlines that are set, each once."""
        return list(dict.fromkeys(each for *_, each in self._heap if each.due_ms != NEVER))

    def next_ms(self) -> int:
        """Return the earliest time at which a deadline may be due, or NEVER."""
        return self._heap[0][0] if self._heap else NEVER

    def skip_outdated(self) -> None:
        """Move `next_ms` past the entries of postponed and cancelled deadlines.

        Otherwise each member's session would wake the timer task once per session timeout.
        """
        for _ in range(min(len(self._heap), SKIPPED_AT_ONCE_MAX)):
            armed_ms, _, deadline = self._heap[0]
            if deadline.due_ms == armed_ms:
                return
            if self._pop() is not None:
                self.set(deadline, deadline.due_ms)

    def expired(self, now_ms: int) -> Iterator[Deadline[EventT]]:
        """Yield the deadlines that are due.

        Any set in the past meanwhile wait for the next call.
        """
        for _ in range(len(self._heap)):
            if not self._heap or self._heap[0][0] > now_ms:
                return
            deadline = self._pop()
            if deadline is None:
                continue
            if deadline.due_ms > now_ms:
                self.set(deadline, deadline.due_ms)
            else:
                deadline.due_ms = NEVER
                yield deadline

    def _pop(self) -> Deadline[EventT] | None:
        """Remove the first entry. Return its deadline, or None if the entry was stale."""
        armed_ms, _, deadline = heapq.heappop(self._heap)
        if deadline.armed_ms != armed_ms:
            self._stale -= 1
            return None
        deadline.armed_ms = NEVER
        return deadline

    def _rebuild(self) -> None:
        # A cancelled deadline that was set again to the same time has two equal entries: keep one.
        live: dict[int, tuple[int, int, Deadline[EventT]]] = {}
        for entry in self._heap:
            if entry[2].armed_ms == entry[0]:
                live[id(entry[2])] = entry
        self._heap = list(live.values())
        heapq.heapify(self._heap)
        self._stale = 0
