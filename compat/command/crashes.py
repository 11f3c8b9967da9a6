"""A run with `--start`: finds the check that crashes the broker, and goes on without it.

Each round has a new broker process and an empty {data}. After a crash, the checks that were under
way run again one at a time, and the one that crashes it again is reported. Its request is not
sent again. The tests that restart the broker have the last round to themselves.
"""

import re
import signal
import sys
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from kbroker.compat.brokers import BrokerError
from kbroker.compat.differential.run import new_seed
from kbroker.compat.fatal import Fatal
from kbroker.compat.reports.results import (
    BROKER_FAILS,
    WHOLE_RUN,
    Check,
    Difference,
    Obstacle,
    Outcome,
)

from .plan import job_of
from .rounds import RunEnded

if TYPE_CHECKING:
    from collections.abc import Collection

    from .plan import RunPlan
    from .rounds import Rounds
    from .starting import StartedBroker
    from .supervising import Worker
    from .watching import Watch

CRASHES_MAX = 20
FAILED_STOP_S = 2  # for what is left of a failed broker to end after SIGTERM
TRACE_LINES = 8
OF_THE_REQUEST = "step", "api", "version", "request", "actual", "marks"  # in a Difference
NUMBERS = re.compile(r"0x\w+|(?<![a-z]:)\b\d+")  # except those of source lines


@dataclass
class Crash:
    """A way in which the broker fails. Its request is unknown if a stock client has sent it."""

    check_id: str  # of the first check that met it
    trace: list[str]
    request: Fatal | None = None

    def is_like(self, other: Crash) -> bool:
        if self.request and other.request:
            return (self.trace, self.request.api) == (other.trace, other.request.api)
        return bool(self.trace) and self.trace == other.trace


def signature(trace: str) -> list[str]:
    """Return the lines that tell one crash from another. Python has the innermost calls last."""
    lines = NUMBERS.sub("", trace).splitlines()
    return ([one for one in lines[::-1] if one.startswith('  File "')] or lines)[:TRACE_LINES]


class StartedRun:
    """The rounds of a run whose broker the suite starts."""

    def __init__(self, rounds: Rounds, broker: StartedBroker) -> None:
        self._rounds, self._run, self._broker = rounds, rounds.run, broker
        self._crashes: list[Crash] = []

    def run(self, plan: RunPlan) -> None:
        """Run all checks of a plan. Raises RunEnded."""
        try:
            self._run_despite_crashes(plan)
        finally:
            restarting = self._held_by(Obstacle.NEEDS_START)
            self._unjudge(restarting, Obstacle.UNFINISHED)
        if restarting:
            last = replace(self._next(plan, restarting), is_stepwise=True, may_restart=True)
            worker, _, failure, jobs = self._round(last)
            if failure:
                self._blame(jobs[-1], worker, failure, last)
                self._unjudge(self._held_by(Obstacle.UNFINISHED), Obstacle.CRASH, f" in {jobs[-1]}")
                self._round(self._next(plan, ()))  # only to clean up

    def _run_despite_crashes(self, plan: RunPlan) -> None:
        for _ in range(CRASHES_MAX):
            worker, watch, failure, suspects = self._round(plan)
            if not failure:
                return
            if watch.has_stalled:  # no probe would show which check did it, so none is repeated
                print("The broker has stalled. Going on with a new process.", file=sys.stderr)
                before = sorted(worker.began_before(watch.well_at) & set(suspects))
                self._unjudge(self._of_jobs(before), Obstacle.CRASH, " while it ran")
                text = f"{failure}\n\nThese ran when it began: {', '.join(before)}"
                self._report(Check(WHOLE_RUN, "cluster"), Difference(step=""), text)
                plan = replace(self._next(plan), stalls_left=plan.stalls_left - 1)
                continue
            print("The broker has failed. Repeating the last checks one by one.", file=sys.stderr)
            again = replace(self._next(plan, self._of_jobs(suspects)), is_stepwise=True)
            worker, _, second_failure, jobs = self._round(again)
            if second_failure:
                self._blame(jobs[-1], worker, second_failure, again)
            else:
                together = f"These ran together, and none did it alone: {', '.join(suspects)}"
                text = f"{failure}\n\n{together}"
                self._report(Check(WHOLE_RUN, "cluster"), Difference(step=""), text)
            plan = self._next(plan)
        raise RunEnded(f"the broker failed {CRASHES_MAX} times")

    def _round(self, plan: RunPlan) -> tuple[Worker, Watch, str, list[str]]:
        """Run a round. Also return how the broker failed or "", and the suspected jobs."""
        broker, wait_s = self._broker, 0
        try:
            broker.remove_data()
            broker.start(self._rounds.waiting_for)
            worker, watch = self._rounds.run_round(plan, broker)
            if not watch.failure:
                return worker, watch, "", []
            wait_s = FAILED_STOP_S
            how = f"{watch.failure}, and {broker.exit}"
            if not broker.exit or broker.exit in watch.failure:
                how = watch.failure
            jobs = worker.jobs_since(watch.well_at)
            if not jobs:
                raise RunEnded(f"the broker {how} before any check{broker.last_output()}")
            again = self._of_jobs(jobs[-1:] if plan.is_stepwise else jobs)
            self._unjudge(again, Obstacle.UNFINISHED)
            return worker, watch, f"The broker {how}.{broker.last_output()}", jobs
        except BrokerError as error:
            raise RunEnded(f"the broker did not start: {error}{broker.last_output()}") from error
        finally:
            try:
                broker.stop(signal.SIGTERM, self._rounds.progress.show, wait_s)
            except BrokerError as error:
                raise RunEnded(str(error)) from error

    def _blame(self, job: str, worker: Worker, failure: str, plan: RunPlan) -> None:
        """Report a failure of the broker as the only difference of a test or scenario."""
        ids = self._of_jobs([job])
        self._unjudge(ids, Obstacle.CRASH, f" in {job}")
        found = worker.unanswered.get(job) or worker.checks[ids[0]]
        check = worker.checks.get(found.id) or worker.checks[ids[0]]
        last = found.differences[-1] if found.differences else Difference(step="")
        print(f"The broker fails in {check.id}. Going on without it.", file=sys.stderr)
        crash = Crash(check.id, signature(self._broker.trace()))
        if last.is_unanswered:
            crash.request = Fatal.of(last.api, last.version, last.request, plan.seed)
        known = next(filter(crash.is_like, self._crashes), crash)
        if known is crash:
            self._crashes.append(crash)
        elif crash.request:
            known.request = known.request.widened(crash.request) if known.request else crash.request
        self._report(check, last, failure, known.check_id)

    def _report(self, check: Check, last: Difference, failure: str, first_in: str = "") -> None:
        kept = {name: getattr(last, name) for name in OF_THE_REQUEST}
        difference = Difference(**kept, failure=failure, place=BROKER_FAILS, first_crash=first_in)
        blamed = Check(check.id, check.area, Outcome.DIFFERENT, "", [difference])
        self._run.update([replace(blamed, obstacle=Obstacle.CRASH)])

    def _unjudge(self, ids: Collection[str], obstacle: Obstacle, detail: str = "") -> None:
        self._run.update([c.unjudged(obstacle, detail) for c in self._run.checks if c.id in ids])

    def _of_jobs(self, jobs: Collection[str]) -> list[str]:
        return [check.id for check in self._run.checks if job_of(check.id) in jobs]

    def _held_by(self, obstacle: Obstacle) -> list[str]:
        return [check.id for check in self._run.checks if check.obstacle is obstacle]

    def _next(self, plan: RunPlan, ids: Collection[str] | None = None) -> RunPlan:
        """Return the plan of a later round. It has new names, since old topics may still exist."""
        ids = self._held_by(Obstacle.UNFINISHED) if ids is None else ids
        fatal = [crash.request for crash in self._crashes if crash.request]
        return replace(plan, only=frozenset(ids), seed=new_seed(), fatal=fatal)
