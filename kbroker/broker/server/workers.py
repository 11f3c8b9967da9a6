"""A pool of tasks for work that must wait, mostly responses.

Starting a task and a cancel scope costs more than most responses, so a limited number of idle tasks
are reused.
"""

from typing import TYPE_CHECKING

import trio

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

IDLE_MAX = 64


class Worker:
    """A reusable task."""

    __slots__ = ("_idle", "_scope", "_task", "_work")

    def __init__(self, work: Awaitable[None], idle: list[Worker]) -> None:
        self._work: Awaitable[None] | None = work
        self._idle = idle
        self._scope = trio.CancelScope()
        self._task: trio.lowlevel.Task | None = None

    def cancel(self) -> None:
        """Cancel the current work, even if it has not started."""
        self._scope.cancel()

    def go_on(self, work: Awaitable[None]) -> None:
        """Wake the idle worker with new work."""
        assert self._task is not None
        self._work = work
        trio.lowlevel.reschedule(self._task)

    async def run(self) -> None:
        """Work, and be idle until there is more."""
        self._task = trio.lowlevel.current_task()
        with self._scope:
            while True:
                assert self._work is not None
                await self._work
                self._work = None
                if len(self._idle) >= IDLE_MAX or self._scope.cancel_called:
                    return
                self._idle.append(self)
                await trio.lowlevel.wait_task_rescheduled(self._give_up)

    def _give_up(self, _: Callable[[], object]) -> trio.lowlevel.Abort:
        self._idle.remove(self)
        return trio.lowlevel.Abort.SUCCEEDED


class Workers:
    """A server's pool of workers, which run in `nursery`."""

    def __init__(self, nursery: trio.Nursery) -> None:
        self._nursery = nursery
        self._idle: list[Worker] = []

    def begin(self, work: Awaitable[None]) -> Worker:
        """Hand `work` to a worker, which starts once the calling task yields. It must not raise."""
        if self._idle:
            worker = self._idle.pop()
            worker.go_on(work)
        else:
            worker = Worker(work, self._idle)
            self._nursery.start_soon(worker.run)
        return worker
