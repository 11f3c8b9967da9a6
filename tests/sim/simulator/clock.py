"""Virtual time, which does not depend on how fast the machine is."""

import math
import sys
import threading
import time
from functools import partial
from typing import TYPE_CHECKING, Any

import trio.abc
import trio.testing

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable


class TickingClock(trio.abc.Clock):
    """A clock that advances by `tick_s` whenever it is read, so that all work takes time.

    Trio reads it once or twice per loop iteration, and code that yields by time reads it between
    steps. Sleeping tasks wake once it has been read often enough. An idle loop waits for a worker
    thread instead of polling, or every timeout would expire before a delayed thread gets to run.
    """

    def __init__(self, tick_s: float, threads: BusyThreads) -> None:
        self.tick_s = tick_s
        self._threads = threads
        self.looks = 0

    def start_clock(self) -> None:
        pass

    def current_time(self) -> float:
        self.looks += 1
        return self.looks * self.tick_s

    def deadline_to_sleep_time(self, deadline: float) -> float:
        return HELD_S if self._threads.may_be_done_soon() else 0  # the thread wakes the loop


# How long, in real time, the virtual time stands still for a worker thread: longer than any call
# takes on a busy machine, and only briefly while a test holds a thread up on purpose.
PATIENCE_S = 10.0
HELD_S = 0.1
# A thread is held if it waits for an event or for the event loop, which it does in these modules.
_WAITING_IN = frozenset(("threading", "trio._threads"))


class BusyThreads:
    """The calls of `trio.to_thread.run_sync` and `threads.start` that have not ended."""

    def __init__(self, run_sync: Callable[..., Awaitable[Any]], start: Callable[..., None]) -> None:
        self._run_sync = run_sync
        self._start = start
        self._began: dict[object, float] = {}  # of each call: when, in real time
        self._working: set[int] = set()  # the ids of threads

    async def run_sync(self, function: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        """Run `trio.to_thread.run_sync` and track the call."""
        call = object()
        self._began[call] = time.monotonic()
        try:
            return await self._run_sync(self._work, function, *args, **kwargs)
        finally:
            del self._began[call]

    def start(self, function: Callable[[], Any], done: Callable[[Any], None]) -> None:
        """Call `threads.start` and track the call."""
        call = object()

        def end(result: Any) -> None:
            del self._began[call]
            done(result)

        self._start(partial(self._work, function), end)
        self._began[call] = time.monotonic()

    def _work(self, function: Callable[..., Any], *args: Any) -> Any:
        self._working.add(threading.get_ident())
        try:
            return function(*args)
        finally:
            self._working.discard(threading.get_ident())

    def may_be_done_soon(self) -> bool:
        """Return whether the virtual time should wait for a call."""
        running_s = time.monotonic() - max(self._began.values(), default=-math.inf)
        # Other calls may wait for a held thread, so one such thread ends the patience with all.
        return running_s < HELD_S or (running_s < PATIENCE_S and not self._is_any_held())

    def _is_any_held(self) -> bool:
        return any(
            thread in self._working and frame.f_globals["__name__"] in _WAITING_IN
            for thread, frame in sys._current_frames().items()
        )


def patient_clock(threads: BusyThreads, autojump_threshold: float = 0) -> trio.testing.MockClock:
    """Create a clock that jumps when all tasks are blocked, but not while a worker thread runs.

    Trio counts a task that waits for a thread as blocked. On a busy machine its own clock would let
    every timeout expire before the thread gets to run.
    """
    clock = trio.testing.MockClock(autojump_threshold=autojump_threshold)
    jump = clock._autojump

    def jump_unless_busy() -> None:
        if threads.may_be_done_soon():
            time.sleep(0.0002)  # the thread needs the interpreter
        else:
            jump()

    clock._autojump = jump_unless_busy  # type: ignore[method-assign]
    return clock
