"""Offers the workload as a job."""

from functools import partial
from itertools import count
from typing import TYPE_CHECKING

from kbroker.compat.leftovers import made_by
from kbroker.compat.reports.results import WORKLOAD, Check

from .plan import DONE, PLANNED
from .target import session_of

if TYPE_CHECKING:
    from kbroker.compat.raw import Connector

    from .plan import Job, RunPlan


def workload_jobs(plan: RunPlan, connector: Connector) -> list[Job]:
    """Announce the workload's check, and return its job, if the plan has it."""
    check = Check(WORKLOAD, WORKLOAD, reason=plan.why_skipped([WORKLOAD]))
    if not plan.wants(check):
        return []
    plan.emit(PLANNED, [check])
    if check.reason:
        plan.emit(DONE, [check])
        return []
    return [partial(_run, plan, connector, check)]


def _run(plan: RunPlan, connector: Connector, check: Check) -> None:
    # Not earlier, since pytest must be the first to import the helpers whose asserts it rewrites.
    from kbroker.compat.workload.conditions import Conditions
    from kbroker.compat.workload.running import run_workload

    assert plan.target is not None
    plan.begin(check)
    conditions = Conditions(
        broker=plan.target.broker.through(connector),
        target=plan.target,
        names=map(f"workload{made_by(session_of(plan.seed))}{{}}".format, count()),
        seconds=plan.workload_s,
    )
    plan.emit(DONE, [run_workload(conditions, plan.workload_seed, plan.search_deadline)])
