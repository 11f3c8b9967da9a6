"""A run with `--start`: finds the check that crashes the broker, and goes on without it.

Each round has a new broker process and an empty {data}. After a crash, the checks that were under
way run again one at a time, and the one that crashes it again is reported. The tests that restart
the broker have the last round to themselves.
"""

from __future__ import annotations

import signal
import sys
from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.compat import login
from kbroker.compat.brokers import BrokerError
from kbroker.compat.differential.run import new_seed
from kbroker.compat.guard import Guard
from kbroker.compat.raw import RawClient, Terms
from kbroker.compat.reports.results import BROKER_FAILS, WHOLE_RUN, Check, Difference, Outcome

from .plan import NEEDS_START, job_of
from .rounds import UNFINISHED, RunEnded

if TYPE_CHECKING:
    from collections.abc import Collection

    from .plan import RunPlan
    from .rounds import Rounds
    from .starting import StartedBroker
    from .supervising import Worker

CRASHES_MAX = 20


class StartedRun:
    """The rounds of a run whose broker the suite starts."""

    def __init__(self, rounds: Rounds, broker: StartedBroker) -> None:
        self._rounds, self._run, self._broker = rounds, rounds.run, broker

    def run(self, plan: RunPlan) -> None:
        """Run all checks of a plan. Raises RunEnded."""
        try:
            self._run_despite_crashes(plan)
        finally:
            restarting = self._with_reason(NEEDS_START)
            self._unjudge(restarting, UNFINISHED)
        if restarting:
            last = replace(_next(plan, restarting), is_stepwise=True, may_restart=True)
            worker, failure, jobs = self._round(last)
            if failure:
                self._blame(jobs[-1], worker, failure)
                self._unjudge(self._with_reason(UNFINISHED), f"the broker failed in {jobs[-1]}")
                self._round(_next(plan, ()))  # only to clean up

    def _run_despite_crashes(self, plan: RunPlan) -> None:
        for _ in range(CRASHES_MAX):
            _, failure, suspects = self._round(plan)
            if not failure:
                return
            print("The broker has failed. Repeating the last checks one by one.", file=sys.stderr)
            again = replace(_next(plan, self._of_jobs(suspects)), is_stepwise=True)
            worker, second_failure, jobs = self._round(again)
            if second_failure:
                self._blame(jobs[-1], worker, second_failure)
            else:
                together = f"These ran together, and none did it alone: {', '.join(suspects)}"
                text = f"{failure}\n\n{together}"
                self._report(Check(WHOLE_RUN, "cluster"), Difference(step=""), text)
            plan = _next(plan, self._with_reason(UNFINISHED))
        raise RunEnded(f"the broker failed {CRASHES_MAX} times")

    def _round(self, plan: RunPlan) -> tuple[Worker, str, list[str]]:
        """Run a round. Return its worker, how the broker failed or "", and the suspected jobs."""
        broker = self._broker
        RawClient.terms = Terms(Guard(""), login.chosen(), plan.request_timeout_s)
        try:
            broker.remove_data()
            broker.start(self._rounds.waiting_for)
            worker, watch = self._rounds.run_round(plan, broker)
            if not watch.failure:
                return worker, "", []
            how = f"{watch.failure}, and {broker.exit}"
            if not broker.exit or broker.exit in watch.failure:
                how = watch.failure
            jobs = worker.jobs_since(watch.well_at)
            if not jobs:
                raise RunEnded(f"the broker {how} before any check{broker.last_output()}")
            self._unjudge(self._of_jobs(jobs[-1:] if plan.is_stepwise else jobs), UNFINISHED)
            return worker, f"The broker {how}.{broker.last_output()}", jobs
        except BrokerError as error:
            raise RunEnded(f"the broker did not start: {error}{broker.last_output()}") from error
        finally:
            try:
                broker.stop(signal.SIGTERM, self._rounds.progress.show)
            except BrokerError as error:
                raise RunEnded(str(error)) from error

    def _blame(self, job: str, worker: Worker, failure: str) -> None:
        """Report a failure of the broker as the only difference of a test or scenario."""
        ids = self._of_jobs([job])
        self._unjudge(ids, f"the broker failed in {job}")
        last = worker.unanswered.get(job) or worker.checks[ids[0]]
        check = worker.checks.get(last.id) or worker.checks[ids[0]]
        self._report(
            check, last.differences[-1] if last.differences else Difference(step=""), failure
        )
        print(f"The broker fails in {check.id}. Going on without it.", file=sys.stderr)

    def _report(self, check: Check, last: Difference, failure: str) -> None:
        difference = Difference(
            step=last.step,
            api=last.api,
            version=last.version,
            request=last.request,
            marks=last.marks,
            failure=failure,
            place=BROKER_FAILS,
        )
        self._run.update([Check(check.id, check.area, Outcome.DIFFERENT, "", [difference])])

    def _unjudge(self, ids: Collection[str], reason: str) -> None:
        checks = [check for check in self._run.checks if check.id in ids]
        self._run.update(Check(one.id, one.area, reason=reason, steps=one.steps) for one in checks)

    def _of_jobs(self, jobs: Collection[str]) -> list[str]:
        return [check.id for check in self._run.checks if job_of(check.id) in jobs]

    def _with_reason(self, reason: str) -> list[str]:
        return [check.id for check in self._run.checks if check.reason == reason]


def _next(plan: RunPlan, ids: Collection[str]) -> RunPlan:
    """Return the plan of a later round. It has new names, since the old topics may still exist."""
    return replace(plan, only=frozenset(ids), seed=new_seed())
