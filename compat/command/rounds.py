"""One round of a run: a survey of the broker, a worker that runs checks, and the cleanup.

A run has one round, unless `--start` lets it go on with a new broker process.
"""

import signal
import sys
import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.compat.brokers import BrokerError
from kbroker.compat.leftovers import FAILURES, made_by, remove, why_unfit
from kbroker.compat.reports.results import Obstacle

from .plan import PROBE
from .starting import STOP_TIMEOUT_S
from .supervising import STALLED_JOBS, Worker
from .target import session_of, survey
from .watching import Watch, describe_failure

if TYPE_CHECKING:
    from kbroker.compat.reports.results import Run

    from .plan import RunPlan
    from .progress import Progress
    from .starting import StartedBroker
    from .target import Target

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
    _left: dict[str, list[str]] = field(default_factory=dict)  # behind, by the seed of each round

    def waiting_for(self, what: str, verb: str = "waited for") -> None:
        """Show the progress. Raises RunEnded after a signal, or at the time limit."""
        self.progress.show(what)
        if self.signals:
            raise RunEnded(f"it was interrupted by {self.signals[0]}")
        if time.monotonic() > self.deadline:
            self.run.is_out_of_time = True
            raise RunEnded(f"it reached --timeout while it {verb} {what}")

    def run_round(self, plan: RunPlan, broker: StartedBroker | None = None) -> tuple[Worker, Watch]:
        """Run a plan's checks, and remove what they made however they end. Raises RunEnded.

        If the broker has failed, the returned watch says how.
        """
        plan.target = target = self.reach(plan)
        self.run.served = target.served
        self.foreign_names |= target.foreign_names
        connector = target.connector(plan.seed, plan.request_timeout_s, is_disposable=False)
        reached, session = target.broker.through(connector), session_of(plan.seed)
        self._left[plan.seed] = []
        mark = made_by(session)
        print(f"The names of this run's topics and groups contain {mark}", file=sys.stderr)
        is_large = plan.only is None and not plan.is_disposable and (plan.areas or not plan.words)
        watch = Watch(reached)
        try:
            if is_large and (why := why_unfit(reached, session)):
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
        self.run.update(worker.results(watch, is_complete=not (ended or watch.failure)))
        if watch.failure and not broker:
            during = worker.running_at(watch.well_at)
            ended = f"the broker at {self.run.target} {watch.failure}; this began during {during}"
            self.run.notes.append("--start goes on after a crash, and --skip leaves a check out.")
        if ended:
            raise RunEnded(ended)
        if not watch.failure:
            plan.refuse_unknown(worker.checks)
        return worker, watch

    def reach(self, plan: RunPlan) -> Target:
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
        is_confirmed, may_stall = False, broker and plan.stalls_left and not plan.is_stepwise
        while not watch.failure and worker.runs():
            if worker.has_begun and not is_confirmed:
                plan.refuse_unknown(worker.checks)
                is_confirmed = True
            results = [*earlier, *(worker.checks[check_id] for check_id in worker.done_at)]
            done = [check for check in results if check.obstacle is not Obstacle.UNFINISHED]
            self.progress.count(done, len(earlier) + len(plan.only or worker.checks))
            if worker.has_begun:
                self.waiting_for(worker.running_at(time.monotonic()), "ran")
            else:
                self.waiting_for("the checks to load")
            if broker and (request := worker.take_request()):
                reply = "" if request == PROBE else self._restart(broker, request, watch)
                watch.settle()
                if not watch.failure:
                    broker.forget_output()
                    plan.reply(reply)
            elif broker and broker.exit and not plan.is_stepwise:
                # The sooner the round ends, the fewer checks are suspected.
                watch.failure = broker.exit
            elif may_stall and len(worker.stalled) >= STALLED_JOBS:
                watch.failure = "leaves the preparations of checks unanswered"
                watch.has_stalled, watch.well_at = True, min(worker.stalled.values())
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
        for seed in reversed(self._left):
            began = time.monotonic()
            # Even on a disposable broker, the cleanup has no business with anything foreign.
            connector = target.connector(seed, timeout_s, is_disposable=False)
            self._left[seed] = remove(target.broker.through(connector), session_of(seed))
            if self._left[seed] and time.monotonic() - began >= timeout_s:
                break  # each earlier round would wait as long
        self._left = {seed: names for seed, names in self._left.items() if names}
        self.run.left_behind = [name for names in self._left.values() for name in names]
