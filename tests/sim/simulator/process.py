"""A process of a simulated world: a Trio run of its own that the world drives, turn by turn.

Each has its own scheduler, monotonic clock and worker threads. It can be stopped and continued as
by SIGSTOP and SIGCONT: its tasks get no turn, its timers pile up, its sockets fill. A killed one
does nothing more. The order of its tasks comes from the seed.

This is `trio.run` taken apart: it uses what Trio keeps to itself.
"""

import logging
import math
import sys
from typing import TYPE_CHECKING, Any

import outcome
import trio
from trio._core import _run

from .disk import PowerLoss
from .jobs import Jobs

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Generator

    from trio._core._run import Runner

    from .world import Event, World

# A killed process must unwind within this many turns.
LAST_TURNS_MAX = 10_000
WAKE_S_MAX = 1
NO_EVENTS: Any = 0 if sys.platform == "win32" else []  # as Trio's `get_events` returns them


class ProcessClock(trio.abc.Clock):
    """The monotonic clock of one process. Each reading advances it, to model the cost of work."""

    def __init__(self, began_s: float, origin_s: float, look_s: float) -> None:
        self.now_s = began_s  # in the world's time
        self.origin_s = origin_s  # its reading when the world began
        self._look_s = look_s

    def start_clock(self) -> None:
        pass

    def current_time(self) -> float:
        self.now_s += self._look_s
        return self.origin_s + self.now_s

    def deadline_to_sleep_time(self, deadline: float) -> float:
        return deadline - self.origin_s - self.now_s


class Process:
    """Runs `main` from its creation on."""

    def __init__(
        self,
        world: World,
        name: str,
        main: Callable[[], Awaitable[object]],
        *,
        look_s: float = 1e-6,
        on_end: Callable[[], object] | None = None,
    ) -> None:
        """`on_end` is called if the process ends by itself."""
        self.name = name
        self.outcome: outcome.Outcome[object] | None = None  # once it has ended
        self.is_paused = False
        self.is_killed = False
        self.turns = 0
        self._world = world
        self._main = main
        self._on_end = on_end
        self.order = world.rng(f"order of {name} at {world.now_s}")
        origin_s = self.order.randrange(1, 10_000)
        self.clock = ProcessClock(world.now_s, origin_s, look_s)
        self.jobs = Jobs(world, self)
        self._wake: Event | None = None
        self._scope = trio.CancelScope()
        self.hooks: tuple[Any, ...] = (None, None)  # of async generators
        with self._taking_turn(None):
            self._runner = _run.setup_runner(self.clock, [], True, True)
            # The collector does not see the original struct.
            self.hooks = tuple(sys.get_asyncgen_hooks())
            # Ctrl-C must end the simulation, not the process that happens to be running.
            self._runner.ki_manager.close()
        self._turns: Generator[float, list[tuple[int, int]]] = _run.unrolled_run(
            self._runner, self._run, (), host_uses_signal_set_wakeup_fd=True
        )
        self._plan_at(world.now_s)
        self._is_begun = False

    async def _run(self) -> None:
        with self._scope:
            await self._main()

    @property
    def waits(self) -> list[str]:
        """Return the functions and lines in which the tasks wait, apart from Trio's own."""
        stacks = {
            " > ".join(
                f"{frame.f_code.co_name}:{line}"
                for frame, line in task.iter_await_frames()
                if not frame.f_globals["__name__"].startswith(("trio.", __name__))
            )
            for task in self._runner.tasks
        }
        return sorted(stacks - {""})

    # Operations from outside.

    def call(self, function: Callable[[], object]) -> None:
        """Call a function that may wake tasks of this process, from anywhere.

        Even during this process's turn, Trio's globals may be those of another that it is killing.
        """
        if self.outcome is not None or self.is_killed:
            return
        with self._taking_turn(self._runner):
            function()
        if self._runner.runq and self not in current:
            self._plan_at(self._world.now_s)

    def wake(self, task: trio.lowlevel.Task) -> None:
        """Reschedule one of the process's tasks. This is cheaper than `call`."""
        self._runner.reschedule(task)
        if self not in current:
            self._plan_at(self._world.now_s)

    def pause(self) -> None:
        self.is_paused = True

    def resume(self) -> None:
        if self.is_paused:
            self.is_paused = False
            self._plan_at(self._world.now_s)
            self.jobs.resume()

    def kill(self) -> None:
        """Kill the process. Its disk and network must already refuse its calls.

        Its tasks are unwound immediately, so that none of them runs later.
        """
        if self.outcome is not None or self.is_killed:
            return
        self.is_killed = True
        with self._taking_turn(self._runner):
            for task in self.jobs.kill():
                trio.lowlevel.reschedule(task, outcome.Error(PowerLoss()))
        if self._wake is not None:
            self._wake.cancel()
        previous = logging.root.manager.disable
        logging.disable()  # which clears the loggers' caches, or one could stay silent for good
        try:
            for _ in range(LAST_TURNS_MAX):
                if self.outcome is not None:
                    return
                if self._is_begun:
                    with self._taking_turn(self._runner):
                        self._scope.cancel()
                if not self._has_work:
                    deadline_s = self._runner.deadlines.next_deadline()
                    if deadline_s < math.inf:
                        self.clock.now_s = max(self.clock.now_s, deadline_s - self.clock.origin_s)
                with self._taking_turn(self._runner):
                    self._take_turn()
        finally:
            logging.disable(previous)
        left = ", ".join(sorted(task.name for task in self._runner.tasks))
        raise AssertionError(f"{self.name} was killed and does not end: {left}")

    # Its turns.

    def _plan_at(self, time_s: float) -> None:
        """Schedule the next turn at `time_s`, or when the previous turn is over."""
        time_s = max(time_s, self.clock.now_s)
        if self._wake is not None:
            if self._wake.action is not None and self._wake.time_s <= time_s:
                return
            self._wake.cancel()
        self._wake = self._world.at(time_s, self._turn)

    def _turn(self) -> None:
        self._wake = None
        if self.is_paused or self.outcome is not None or self.is_killed:
            return
        world, clock = self._world, self.clock
        clock.now_s = max(clock.now_s, world.now_s)
        with self._taking_turn(self._runner):
            self._take_turn()
            # This is equivalent to scheduling the next turn, and faster.
            while self.outcome is None and self._has_work and world.is_idle_until(clock.now_s):
                self._note_turn()
                world.now_s = max(clock.now_s, world.now_s)
                self._take_turn()
        if self.outcome is not None and self._on_end is not None:
            self._on_end()
        self._note_turn()
        if self.outcome is not None:
            return
        if self._has_work:
            self._plan_at(self.clock.now_s)
        else:
            deadline_s = self._runner.deadlines.next_deadline()
            if deadline_s < math.inf:
                self._plan_at(deadline_s - self.clock.origin_s)

    def _note_turn(self) -> None:
        if self._world.trace is not None:
            self._world.note(f"{self.name} turn {self.turns} to {self.clock.now_s:.7f}")

    @property
    def _has_work(self) -> bool:
        return bool(self._runner.runq) or self._runner.entry_queue.size() > 0

    def _take_turn(self) -> None:
        """Run one iteration of the process's Trio loop. Call it only inside its turn."""
        self.turns += 1
        try:
            if self._is_begun:
                runner = self._runner
                events = NO_EVENTS
                if runner.entry_queue.size() > 0:
                    # At the end of a run, Trio wakes itself through a socket. On Windows that is
                    # a TCP connection, whose byte may still be under way.
                    events = runner.io_manager.get_events(0 if runner.runq else WAKE_S_MAX)
                self._turns.send(events)
            else:
                self._is_begun = True
                next(self._turns)
        except StopIteration:
            self.outcome = self._runner.main_task_outcome

    def _taking_turn(self, runner: Runner | None) -> _Turn:
        return _Turn(self, runner)


class _Turn:
    """A context in which Trio's globals are those of one process."""

    __slots__ = ("_hooks", "_outer", "_process", "_runner")

    def __init__(self, process: Process, runner: Runner | None) -> None:
        self._process = process
        self._runner = runner

    def __enter__(self) -> None:
        context = _run.GLOBAL_RUN_CONTEXT.__dict__
        self._outer = dict(context), _run._r, _run._ALLOW_DETERMINISTIC_SCHEDULING
        self._hooks = sys.get_asyncgen_hooks()
        context.clear()
        if self._runner is not None:
            context["runner"] = self._runner
        _run._r = self._process.order
        _run._ALLOW_DETERMINISTIC_SCHEDULING = True  # type: ignore[misc]
        sys.set_asyncgen_hooks(*self._process.hooks)
        current.append(self._process)

    def __exit__(self, *_: object) -> None:
        current.pop()
        sys.set_asyncgen_hooks(*self._hooks)
        context = _run.GLOBAL_RUN_CONTEXT.__dict__
        context.clear()
        outer, _run._r, _run._ALLOW_DETERMINISTIC_SCHEDULING = self._outer  # type: ignore[misc]
        context.update(outer)


# The processes that are taking a turn, innermost last.
current: list[Process] = []
