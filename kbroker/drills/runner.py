"""Runs the drills on a test suite or on a service, for the command and for `drill()`."""

from dataclasses import replace
from typing import TYPE_CHECKING

import trio

from kbroker.common.inputs import UserError
from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.link import plain_nursery

from .bug_grouping import bugs_in
from .catalogue import BASELINE, NAMED
from .interruption import Interruption
from .report_types import DrillReport
from .reports.passwords import Passwords
from .suite.outcome import not_run, why_impossible
from .suite.plans import DRILLS, find_drill
from .suite.runs import Suite
from .wording import BASELINE_IS_NEEDED

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from .options import Options
    from .report_types import DrillResult
    from .search.drilled import OnProgress
    from .suite.drilling import DrillAccount
    from .suite.plans import SuiteDrill


def chosen_drills(only: Sequence[str], skip: Sequence[str]) -> list[SuiteDrill]:
    """Return the drills of a test suite to run, in their order. Raises InvalidArgument."""
    for name in (*only, *skip):
        if name not in DRILLS and name != BASELINE.name and (name in NAMED or "+" in name):
            if name in only:
                raise InvalidArgument(f"The drill {name} is only for a service. Add --service.")
        else:
            find_drill(name)
    if BASELINE.name in skip:
        raise InvalidArgument(BASELINE_IS_NEEDED)
    return [e for e in DRILLS.values() if e.name not in skip and (e.name in only or not only)]


async def run_drills(
    options: Options,
    on_result: Callable[[DrillResult], None] = lambda _: None,
    subject: Suite | None = None,
    on_progress: OnProgress = lambda *_: None,
    interruption: Interruption | None = None,
) -> DrillReport:
    """Run the drills, and pass each result to `on_result` as it comes. Raises UserError.

    The event loop must run on a `MachineClock`.

    After an `interruption`, the report has what was known by then. Passwords are hidden in results,
    progress messages and errors, but not yet in the report's commands: see `Passwords`.
    """
    interruption = interruption or Interruption()
    passwords, tell, warn = Passwords(options), options.on_long_work, options.on_suspicion
    options = replace(
        options,
        on_long_work=lambda text: tell(passwords.hide(text)),
        on_suspicion=lambda text: warn(passwords.hide(text)),
    )

    def show(result: DrillResult) -> None:
        on_result(passwords.hide_in(result))

    try:
        if options.is_service:
            from .search.drilled import drill_service

            report = await drill_service(options, show, on_progress, interruption)
        else:
            report = await _drill_suite(options, show, subject, on_progress, interruption)
    except UserError as error:
        if (hidden := passwords.hide(str(error))) == str(error):
            raise
        error.args = (hidden,)
        raise error from None  # its cause may have the password too
    if not report.drills:  # the baseline run was interrupted
        baseline = not_run(options, find_drill(BASELINE.name), interruption.reason)
        report = replace(report, drills=[baseline])
    return passwords.hide_in(replace(report, interrupted_by=interruption.by))


async def _drill_suite(
    options: Options,
    on_result: Callable[[DrillResult], None],
    subject: Suite | None,
    on_progress: OnProgress,
    interruption: Interruption,
) -> DrillReport:
    drills = chosen_drills(options.only, options.skip)
    subject = subject or Suite(options)
    baseline: DrillResult | None = None
    results: dict[str, DrillResult] = {}
    waiting = iter(drills)

    async def work(accounts: Sequence[DrillAccount]) -> None:
        for drill in waiting:
            reason = why_impossible(drill, accounts)
            result = await subject.run(drill) if reason is None else not_run(options, drill, reason)
            results[drill.name] = result
            on_result(result)
            on_progress("drills", len(results), len(drills))
            await trio.lowlevel.checkpoint()

    with interruption.scope():
        baseline, accounts = await subject.baseline()
        on_result(baseline)
        if baseline.result != "failed":
            on_progress("drills", 0, len(drills))
            async with plain_nursery() as nursery:
                for _ in range(min(options.jobs, len(drills))):
                    nursery.start_soon(work, accounts)
    if interruption.by is not None:
        results = {e.name: not_run(options, e, interruption.reason) for e in drills} | results
    ordered = [results[each.name] for each in drills if each.name in results]
    ordered = [baseline, *ordered] if baseline else []
    return DrillReport(
        bugs=bugs_in(ordered), command=options.command, is_service=False, drills=ordered
    )
