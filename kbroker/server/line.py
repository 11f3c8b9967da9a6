"""The queue of a connection's waiting responses while it continues to read.

One task sends them in request order, and joins consecutive ready ones into one write.
"""

from __future__ import annotations

import math
from itertools import takewhile
from typing import TYPE_CHECKING

import trio

if TYPE_CHECKING:
    from .dispatch import Answer, Pending


class Slot:
    """One response's entry in the queue."""

    __slots__ = ("answer", "deadline_s", "is_ready", "pending")

    def __init__(self) -> None:
        self.answer: Answer | None = None
        self.pending: Pending | None = None  # supplies the response if `answer` is unset
        self.deadline_s = math.inf  # for `pending`, on Trio's clock
        self.is_ready = False


class InTurn:
    """Signals that the next request must wait until all queued responses are sent."""


class Line:
    """A response queue, which exists from the first waiting response until it is empty."""

    __slots__ = ("_drained", "_is_first_ready", "_slots")

    def __init__(self) -> None:
        self._slots: list[Slot] = []
        self._is_first_ready: trio.Event | None = None  # wakes the sender
        self._drained: trio.Event | None = None  # wakes `wait_shorter`

    def __len__(self) -> int:
        return len(self._slots)

    def put(self, answer: Answer) -> None:
        """Queue a response that is already complete."""
        slot = Slot()
        slot.answer = answer
        self._slots.append(slot)
        self._note_ready(slot)

    def join_pending(self, pending: Pending) -> None:
        slot = Slot()
        self._slots.append(slot)
        slot.pending = pending
        slot.deadline_s = trio.current_time() + pending.later.timeout_s
        pending.later.begin(lambda: self._note_ready(slot))

    def _note_ready(self, slot: Slot) -> None:
        slot.is_ready = True
        if self._is_first_ready is not None and slot is self._slots[0]:
            self._is_first_ready.set()

    async def take(self) -> tuple[int, list[Answer]]:
        """Wait for the first response. Return the number of leading ready slots and their data.

        `drop` that many after sending. Raises CloseConnection if a response cannot be built.
        """
        first = self._slots[0]
        if not first.is_ready:
            self._is_first_ready = trio.Event()
            with trio.CancelScope(deadline=first.deadline_s):
                await self._is_first_ready.wait()
            self._is_first_ready = None
            first.is_ready = True  # or out of time
        ready = list(takewhile(lambda slot: slot.is_ready, self._slots))
        answers: list[Answer] = []
        small: list[bytes] = []  # consecutive responses to join
        for slot in ready:
            pending, slot.pending = slot.pending, None
            answer = slot.answer if pending is None else pending.take()
            if isinstance(answer, bytes):
                small.append(answer)
            elif answer is not None:
                if small:
                    answers.append(b"".join(small))
                    small = []
                answers.append(answer)
        if small:
            answers.append(b"".join(small))
        return len(ready), answers

    def drop(self, count: int) -> None:
        """Remove `count` sent responses from the queue."""
        del self._slots[:count]
        if self._drained is not None:
            self._drained.set()

    async def wait_shorter(self, length: int) -> None:
        """Wait until the queue is shorter than `length`."""
        while len(self._slots) >= length:
            self._drained = trio.Event()
            await self._drained.wait()

    def leave(self) -> None:
        """Abandon all pending responses because the client is gone."""
        for slot in self._slots:
            if slot.pending is not None:
                slot.pending.later.leave()
                slot.pending = None
