"""Worker threads of a simulated process. They run in steps, in the simulation's only thread.

A job begins a while after it is submitted, and pauses at each disk call for as long as that takes.
The event loop and other jobs run meanwhile. A step is never interrupted. A lock that a paused job
holds blocks others until the job releases it, as with real threads.
"""

import threading
from collections import deque
from contextlib import contextmanager
from contextvars import copy_context
from functools import partial
from typing import TYPE_CHECKING, Any

import outcome
import trio
from greenlet import GreenletExit, getcurrent, greenlet

from kbroker.common import threads
from kbroker.system.files.together import WIDTH_MAX

from .disk import PowerLoss

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from .process import Process
    from .world import World

THREADS_MAX = 40  # as in Trio
START_S_MAX = 0.0005
WAITS_MAX = 1000  # for a lock whose holder waits too


class Job:
    """One call in a thread."""

    def __init__(self, function: Callable[[], object], process_name: str) -> None:
        self.process_name = process_name
        self.result: outcome.Outcome[Any] | None = None  # once it is done
        self.pause_s = 0.0
        self.task: trio.lowlevel.Task | None = None  # that waits for it
        self._function = function
        self._stack: greenlet | None = None  # while it is at work

    def _work(self) -> None:
        self.result = outcome.capture(self._function)

    def go_on(self) -> None:
        """Run the job until its next pause or its end."""
        if self.result is None:
            self._stack = self._stack or greenlet(self._work)
            self._switch(self._stack.switch)

    def end(self) -> None:
        """End the job immediately, as if its process were killed."""
        if self._stack is not None:
            self._switch(partial(self._stack.throw, GreenletExit))
            assert self.result is not None, "a job goes on after its process was killed"

    def _switch(self, switch: Callable[[], object]) -> None:
        assert self._stack is not None
        self._stack.parent = getcurrent()
        at_work.append(self)
        try:
            switch()
        finally:
            at_work.pop()
        if self.result is not None:
            self._stack = None


at_work: list[Job] = []  # innermost last: waiting for a lock runs its holder


def pause(seconds: float) -> bool:
    """Pause the current job for this long. Return False if called outside a job."""
    if not at_work:
        return False
    at_work[-1].pause_s = seconds
    parent = getcurrent().parent
    assert parent is not None
    parent.switch()
    return True


def run_together(calls: Sequence[Callable[[], object]]) -> list[Exception]:
    """Run calls as jobs within the current one, so that their pauses overlap as in `Together`."""
    jobs = [Job(call, at_work[-1].process_name) for call in calls]
    left = deque(jobs)
    due_s: dict[Job, float] = {}
    now_s = 0.0
    try:
        while left or due_s:
            while left and len(due_s) < WIDTH_MAX:
                due_s[left.popleft()] = now_s
            job = min(due_s, key=due_s.__getitem__)
            if due_s[job] > now_s or job in at_work:  # the latter while it waits for a lock
                pause(due_s[job] - now_s)
                now_s = due_s[job]
                continue
            job.go_on()
            due_s[job] = now_s + job.pause_s
            if job.result is not None:
                del due_s[job]
    finally:
        for job in due_s:
            job.end()
    return [job.result.error for job in jobs if isinstance(job.result, outcome.Error)]


class Jobs:
    """The worker thread jobs of one process."""

    def __init__(self, world: World, process: Process) -> None:
        self._world = world
        self._process = process
        self._rng = world.rng(f"jobs of {process.name} at {world.now_s}")
        self._limiter: trio.CapacityLimiter | None = None
        self._jobs: dict[Job, trio.CapacityLimiter] = {}
        self._held: list[Job] = []  # due while the process is stopped
        self._is_killed = False

    async def run_sync(
        self,
        function: Callable[..., Any],
        *args: Any,
        abandon_on_cancel: bool = False,
        limiter: trio.CapacityLimiter | None = None,
    ) -> Any:
        """Run a function as a simulated job, in place of `trio.to_thread.run_sync`."""
        await trio.lowlevel.checkpoint_if_cancelled()
        if limiter is None:
            limiter = self._limiter = self._limiter or trio.CapacityLimiter(THREADS_MAX)
        job = Job(partial(function, *args), self._process.name)
        await limiter.acquire_on_behalf_of(job)
        if self._is_killed:
            limiter.release_on_behalf_of(job)
            raise PowerLoss
        job.task = trio.lowlevel.current_task()
        self._jobs[job] = limiter
        self._go_on_in(self._rng.uniform(0, START_S_MAX), job)

        def abort(_: object) -> trio.lowlevel.Abort:
            if not abandon_on_cancel:
                return trio.lowlevel.Abort.FAILED
            job.task = None
            return trio.lowlevel.Abort.SUCCEEDED

        return await trio.lowlevel.wait_task_rescheduled(abort)

    def resume(self) -> None:
        """Schedule the jobs that became due while the process was paused."""
        held, self._held = self._held, []
        for job in held:
            self._go_on_in(0, job)

    def kill(self) -> list[trio.lowlevel.Task]:
        """End all jobs and return the tasks that were waiting for them."""
        self._is_killed = True
        jobs, self._jobs = self._jobs, {}
        for job, limiter in jobs.items():
            job.end()
            limiter.release_on_behalf_of(job)  # a task that cannot be cancelled may wait for it
        return [job.task for job in jobs if job.task is not None]

    def _go_on_in(self, seconds: float, job: Job) -> None:
        self._world.after(seconds, partial(self._go_on, job))

    def _go_on(self, job: Job) -> None:
        if job not in self._jobs:
            return
        if self._process.is_paused:
            self._held.append(job)
            return
        job.go_on()
        if job.result is not None:
            limiter = self._jobs.pop(job)
            self._world.note(f"{self._process.name} job done")
            self._process.call(partial(self._finish, job, limiter))
        else:
            self._go_on_in(job.pause_s, job)

    @staticmethod
    def _finish(job: Job, limiter: trio.CapacityLimiter) -> None:
        limiter.release_on_behalf_of(job)
        if job.task is not None:
            assert job.result is not None
            trio.lowlevel.reschedule(job.task, job.result)


class Lock:
    """A replacement for `threading.Lock` that works between simulated jobs."""

    def __init__(self) -> None:
        self._is_held = False
        self._holder: Job | None = None  # None: the event loop

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        turns = 0
        while self._is_held:
            if not blocking:
                return False
            if self._holder is None or self._holder in at_work:
                # The holder runs this job to get a lock that this job has just released.
                assert at_work, "a deadlock"
                assert self._holder is not at_work[-1], "a deadlock"
                turns += 1
                assert turns < WAITS_MAX, "a deadlock"
                pause(0)
            else:
                self._holder.go_on()
        self._is_held = True
        self._holder = at_work[-1] if at_work else None
        return True

    def release(self) -> None:
        self._is_held = False
        self._holder = None

    def locked(self) -> bool:
        return self._is_held

    def __enter__(self) -> bool:
        return self.acquire()

    def __exit__(self, *_: object) -> None:
        self.release()


@contextmanager
def without_threads(run_sync: Callable[..., Any]) -> Iterator[None]:
    """Replace Trio's worker threads and `threading.Lock` with simulated ones inside the block."""

    def start(function: Callable[[], Any], done: Callable[[outcome.Outcome[Any]], None]) -> None:
        async def wait() -> None:
            done(await outcome.acapture(run_sync, function, limiter=trio.CapacityLimiter(1)))

        trio.lowlevel.spawn_system_task(wait, context=copy_context())

    real = trio.to_thread.run_sync, threads.start, threading.Lock
    threads.start = start
    trio.to_thread.run_sync = run_sync  # type: ignore[assignment]
    threading.Lock = Lock  # type: ignore[assignment]
    try:
        yield
    finally:
        trio.to_thread.run_sync, threads.start, threading.Lock = real
