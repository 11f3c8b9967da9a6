"""Runs a service first without faults and then under fault scenarios, and builds the report."""

import math
import random
from dataclasses import replace
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.accepting.suggesting import with_advice
from kbroker.drills.bug_grouping import bugs_in
from kbroker.drills.catalogue import NAMED, drill_of
from kbroker.drills.plan.fixed import kept_scenarios
from kbroker.drills.plan.planning import Planned, chosen_drills
from kbroker.drills.plan.schedule import schedule_of
from kbroker.drills.report_building.bugs import with_bugs
from kbroker.drills.report_building.coverage import (
    essential_results,
    never_hit,
    part_results,
    promise_results,
    promised_by,
    service_results,
)
from kbroker.drills.report_building.drills import baseline_result, drill_result
from kbroker.drills.report_types import DrillReport
from kbroker.drills.seed.inputs import Template
from kbroker.harness.control.link import plain_nursery
from kbroker.system.usage import slowdown_meter
from kbroker.testing import launcher

from .baseline_run import baseline_run
from .harm_without_faults import try_without_fault
from .rounds import Driver
from .scenario_runner import ScenarioRunner
from .search import Search

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.interruption import Interruption
    from kbroker.drills.options import Options
    from kbroker.drills.plan.schedule import Schedule
    from kbroker.drills.report_types import DrillResult

    # Is called with the unit of progress (such as "scenarios"), the number done, and the total.
    type OnProgress = Callable[[str, int, int], None]

PROGRESS_EVERY_S: Final = 1.0
ORDERS: Final = 1_000_000  # a run without --order draws a random one below this


async def drill_service(
    options: Options,
    on_result: Callable[[DrillResult], None],
    on_progress: OnProgress,
    interruption: Interruption,
) -> DrillReport:
    """Run all drills of a service and return their report. Raises UserError.

    `on_result` gets the result of each drill as soon as it is known, and again if it changes.
    """
    services = [each.name for each in options.named_services]
    chosen_drills(options.only, options.skip, options.link_names, services)
    for entry in options.kept:
        kept_scenarios(entry, options.link_names, services)
    template = Template(options.seed, options.encode_seed, options.inputs)
    report = DrillReport(
        command=options.command, is_service=True, drills=[], promised=promised_by(options)
    )
    slowdown = slowdown_meter()
    with interruption.scope() as scope:
        verdict, system = await baseline_run(options, template)
    if scope.cancelled_caught:
        return report
    system = replace(system, slowdown=slowdown())
    reference = None if system.expected_results is None else system.reference
    baseline = with_advice(baseline_result(system.options, reference, verdict))
    on_result(baseline)
    report = replace(report, drills=[baseline], services=service_results(options, system.profile))
    if verdict.errors:
        return replace(report, bugs=bugs_in([baseline]))
    # The user's tests may have seeded the shared generator.
    drawn = random.SystemRandom().randrange(ORDERS)
    schedule = schedule_of(system.options, system.profile, drawn)
    if options.allows_cluster and any(each.wants_cluster for each in schedule.essential):
        launcher.prepare()  # so that nodes import their code while earlier rounds run
    drills = list(schedule.drills)
    drills_of: dict[Scenario, list[Planned]] = {}
    for each in drills:
        for scenario in each.drill.scenarios:
            drills_of.setdefault(scenario, []).append(each)
    shown: dict[str, tuple[str, bool]] = {}

    def show(planned: Planned) -> DrillResult:
        result = drill_result(
            system.options,
            system.reference,
            planned,
            search.verdicts,
            verdict.findings,
            schedule.essential,
            interruption.reason,
        )
        state = (result.result, result.has_warning)
        if not result.is_untried and shown.get(result.name) != state:
            shown[result.name] = state
            on_result(result)
        return result

    def on_verdict(scenario: Scenario) -> None:
        if (
            scenario not in drills_of
        ):  # it is the smaller form of a planned scenario that has failed
            drills.append(Planned(drill_of(scenario)))
            drills_of[scenario] = drills[-1:]
        for each in drills_of[scenario]:
            if search.verdicts[scenario].errors or search.verdicts.keys() >= set(
                each.drill.scenarios
            ):
                show(each)

    listed = [each for each in drills if each.drill.name in NAMED or options.only]
    detailed = {scenario for each in listed for scenario in each.drill.scenarios}
    runner = ScenarioRunner(system, Driver(), detailed)
    search = Search(system, schedule, runner, on_verdict)
    faultless = None
    with interruption.scope():
        async with plain_nursery() as nursery:
            nursery.start_soon(_follow, search, schedule, on_progress)
            await search.run()
            nursery.cancel_scope.cancel()
        faultless = await try_without_fault(system, Driver(), search.verdicts, runner.harms)
    essential = essential_results(
        schedule,
        search.verdicts,
        interruption.reason,
        search.missed_histories,
        search.verdicts.reached,
    )
    if faultless is None:
        baseline = with_advice(baseline_result(system.options, reference, verdict))
    else:
        faultless.clear(search.verdicts)
        on_result(baseline := with_advice(faultless.in_place_of(system, verdict)))
    tried = (
        each for each in drills if each in listed or each.drill.scenarios[0] in search.verdicts
    )
    report = replace(
        report,
        drills=[baseline, *map(show, tried)],
        untried=[str(each) for each in schedule.scenarios if each not in search.verdicts],
        essential=essential,
        never_hit=[] if options.is_sequence else never_hit(system.profile, search.verdicts.reached),
        parts=part_results(schedule.scenarios, search.verdicts),
        promises=promise_results(search.verdicts),
        order=schedule.order,
        shard=None if options.shard is None else str(options.shard),
    )
    return with_bugs(report, options, search.verdicts)


async def _follow(search: Search, schedule: Schedule, on_progress: OnProgress) -> None:
    """Report the progress of the search to `on_progress` once a second.

    Progress is counted in scenarios until all required ones have run. After that it is counted in
    seconds of the time budget, since most other scenarios stay untried.
    """
    is_whole = schedule.search_s == math.inf
    scenarios = schedule.scenarios if is_whole else schedule.essential
    while True:
        done = sum(each in search.verdicts for each in scenarios)
        if is_whole or done < len(scenarios) or not schedule.search_s:
            on_progress("scenarios" if is_whole else "essential scenarios", done, len(scenarios))
        else:
            spent_s = schedule.search_s - max(search.left_s, 0.0)
            on_progress("seconds of search", math.ceil(spent_s), math.ceil(schedule.search_s))
        await trio.sleep(PROGRESS_EVERY_S)
