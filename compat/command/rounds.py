"""One round of a run: a survey of the broker, a worker that runs checks, and the cleanup.

A run has one round, unless `--start` lets it go on with a new broker process.
"""

from __future__ import annotations

import signal
import sys
import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.compat.brokers import BrokerError
from kbroker.compat.leftovers import FAILURES, made_by, remove, why_unfit

from .plan import PROBE
from .starting import STOP_TIMEOUT_S
from .supervising import Worker
from .target import session_of, survey
from .watching import Watch, describe_failure

if TYPE_CHECKING:
    from kbroker.compat.reports.results import Run

    from .plan import RunPlan
    from .progress import Progress
    from .starting import StartedBroker
    from .target import Target

UNFINISHED = "the run ended early"
CRASHED = "its process crashed in a client library"
TIMEOUTS_PER_HANG = 3  # a scenario gives up after two
LAST_TRY_S = 3.0  # the wait for a broker that has failed, to clean up after all


class RunEnded(Exception):
    """The run cannot go on. The message says why."""


@dataclass
class Rounds:
    """The state that the rounds of a run share. Their results go into `run`."""

    run: Run
    addresses: list[tuple[str, int]]
    signals: list[str]
    deadline: float
    progress: Progress
    foreign_names: set[str] = field(default_factory=set)
    _uncleaned_seeds: list[str] = field(default_factory=list)

    def waiting_for(self, what: str, verb: str = "waited for") -> None:
        """Show the progress. Raises RunEnded after a signal, or at the time limit."""
        self.progress.show(what)
        if self.signals:
            raise RunEnded(f"it was interrupted by {self.signals[0]}")
        if time.monotonic() > self.deadline:
            raise RunEnded(f"it reached --timeout while it {verb} {what}")

    def run_round(self, plan: RunPlan, broker: StartedBroker | None = None) -> tuple[Worker, Watch]:
        """Run a plan's checks, and remove what they made however they end. Raises RunEnded.

        If the broker has failed, the returned watch says how.
        """
        plan.target = target = self._reach(plan)
        self.run.served = target.served
        self.foreign_names |= target.foreign_names
        target.impose_terms(plan.seed, plan.request_timeout_s, is_disposable=False)
        session = session_of(plan.seed)
        self._uncleaned_seeds.append(plan.seed)
        mark = made_by(session)
        print(f"The names of this run's topics and groups contain {mark}", file=sys.stderr)
        is_large = not plan.is_disposable and (plan.areas or not plan.words)
        watch = Watch(target.broker)
        try:
            if is_large and plan.only is None and (why := why_unfit(target.broker, session)):
                raise RunEnded(f"{why}; --check still runs single checks")
            with watch, Worker(plan) as worker:
                try:
                    self._supervise(plan, worker, watch, broker)
                    ended = None
                except (RunEnded, BrokerError) as error:
                    ended = str(error)
                if not self.signals:
                    watch.settle()
                ended = ended or (None if watch.failure else worker.failure)
        finally:
            timeout_s = plan.request_timeout_s
            self._clean_up(target, min(timeout_s, LAST_TRY_S) if watch.failure else timeout_s)
        self.run.update(worker.results(UNFINISHED if ended or watch.failure else CRASHED, watch))
        if watch.failure and not broker:
            during = worker.running_at(watch.well_at)
            ended = f"the broker at {self.run.target} {watch.failure}; this began during {during}"
            self.run.notes.append("--start goes on after a crash, and --skip leaves a check out.")
        if ended:
            raise RunEnded(ended)
        if not watch.failure:
            plan.refuse_unknown(worker.checks)
        return worker, watch

    def _reach(self, plan: RunPlan) -> Target:
        """Survey the first broker that responds. Raises RunEnded if none does."""
        failures = []
        for host, port in self.addresses:
            self.waiting_for(f"a response from {host}:{port}")
            try:
                return survey(host, port, plan.request_timeout_s)
            except FAILURES as error:
                failures.append(f"the broker at {host}:{port} {describe_failure(error)}")
        raise RunEnded("; ".join(failures))

    def _supervise(
        self, plan: RunPlan, worker: Worker, watch: Watch, broker: StartedBroker | None
    ) -> None:
        """Follow the worker and serve its requests, until it ends or the broker fails."""
        earlier = [check for check in self.run.checks if check.id not in (plan.only or ())]
        is_confirmed = False
        while not watch.failure and worker.runs():
            if worker.has_begun and not is_confirmed:
                plan.refuse_unknown(worker.checks)
                is_confirmed = True
            results = [*earlier, *(worker.checks[check_id] for check_id in worker.done_at)]
            done = [check for check in results if check.reason != UNFINISHED]
            self.progress.count(done, len(earlier) + len(plan.only or worker.checks))
            if worker.has_begun:
                self.waiting_for(worker.running_at(time.monotonic()), "ran")
            else:
                self.waiting_for("the checks to load")
            if broker and (request := worker.take_request()):
                reply = "" if request == PROBE else self._restart(broker, request, watch)
                watch.settle()
                if not watch.failure:
                    plan.reply(reply)
            elif broker and broker.exit and not plan.is_stepwise:
                # The sooner the round ends, the fewer checks are suspected.
                watch.failure = broker.exit
        # After a hang, only the scenario knows which request was the first without a response.
        deadline = time.monotonic() + TIMEOUTS_PER_HANG * plan.request_timeout_s
        while plan.is_stepwise and worker.is_in_a_scenario and time.monotonic() < deadline:
            self.waiting_for("the last requests to time out")
            if not worker.runs():
                break

    def _restart(self, broker: StartedBroker, signal_name: str, watch: Watch) -> str:
        """Restart the broker for a test. Return why the test cannot be judged, or ""."""
        with watch.paused:
            has_ended = broker.stop(signal.Signals[signal_name], self.waiting_for)
            try:
                broker.start(self.waiting_for)
            except BrokerError as error:
                watch.failure = f"does not start again after {signal_name}: {error}"
        return "" if has_ended else f"the broker still ran {STOP_TIMEOUT_S} s after {signal_name}"

    def _clean_up(self, target: Target, timeout_s: float) -> None:
        """Remove what this round made, and what earlier ones could not remove."""
        if self.signals:
            print("Cleaning up. A third interruption would leave topics behind.", file=sys.stderr)
        self.progress.show("the removal of the run's topics and groups")
        left = {}
        for seed in self._uncleaned_seeds:
            # Even on a disposable broker, the cleanup has no business with anything foreign.
            target.impose_terms(seed, timeout_s, is_disposable=False)
            left[seed] = remove(target.broker, session_of(seed))
        self._uncleaned_seeds = [seed for seed in left if left[seed]]
        self.run.left_behind = [name for names in left.values() for name in names]
