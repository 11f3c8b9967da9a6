"""Runs one round: writes input records before, during and after the faults of a scenario."""

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.errors import ClientError
from kbroker.drills.events.proof import INHERITED, why_not_happened
from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.events import Remarked, StrictModeRefused
from kbroker.drills.faults.fault import Does, Exemption
from kbroker.drills.faults.moments import Phase, Site
from kbroker.drills.faults.profile import TIMER_S
from kbroker.drills.plan.waiting import WARNED_STUCK_S, Limits, last_end, round_end
from kbroker.drills.run.context.feed import RoundFeed
from kbroker.drills.run.context.load import RoundLoad
from kbroker.drills.run.context.round_context import RoundContext
from kbroker.drills.run.system.backlog import records_per_second, wait_drained, write_backlog
from kbroker.drills.run.system.counting import Counting, follow_results
from kbroker.drills.seed.inputs import Portions, portions_of
from kbroker.harness.control.errors import ControlError

from .continuous_input import streamed
from .invariant import violation_of
from .observation import end_round, new_round, with_end, with_processes, with_rate, with_stop
from .quiet_topics import QuietTurns
from .readiness import wait_ready_for_more

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.events.observations import End, Observations
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.judge.compare.differences import Differences
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.plan.waiting import State
    from kbroker.drills.run.system.live_system import LiveSystem

CUT_SHORT: Final = "--budget ran out before the service had read all the waiting records"


async def run_round(
    live: LiveSystem, scenario: Scenario, cut_s: float = float("inf")
) -> Observations:
    """Run a scenario on running services, and return what was observed.

    The round stops waiting for a backlog at the time `cut_s`. Raises UserError or ClientError.
    """
    live.begin_round(_limits_for(live, scenario), cut_s, scenario)
    live.round.summary.faults = scenario.faults
    for each in scenario.faults:
        if each.broker_settings:  # such a fault has no action that would log it
            live.log.add(Remarked(trio.current_time(), each.story_clause))
    observed = new_round(live, scenario)
    run_input = _run_quiet if scenario.load.is_quiet else _run_copy
    observed = await run_input(live, observed) if live.has_read else _never_read(live, observed)
    if live.progress.is_cut:
        live.ledger.leave_round_unjudged()
        # No service is to blame for the input that it had no time for.
        services = {name: replace(e, has_caught_up=True) for name, e in observed.services.items()}
        observed = replace(observed, services=services, unreached=CUT_SHORT, is_consumed=True)
    if live.sandbox.hub.strict_refusals:
        live.log.add(StrictModeRefused(live.sandbox.began_s))
    live.round.summary.faults = ()  # the service's final SIGTERM is not an injected fault
    return await end_round(live, _checked_for_links(live, observed))


async def conclude(live: LiveSystem, rounds: Sequence[Observations]) -> list[Observations]:
    """Check that the service still works after all scenarios, and await late results.

    Returns `rounds`, the observations for each scenario, updated with what was seen meanwhile. A
    fault can break a service in a way that only later input shows. So extra input follows the last
    scenario, which is blamed for any wrong or missing results of that input.
    """
    lacks_results = bool(_differences_by_round(live)[rounds[-1].number].missing)
    if lacks_results:
        rounds = await _wait_for_results(live, rounds)
    if has_passed := _has_passed_so_far(live, rounds[-1]):
        rounds = [*rounds[:-1], await _with_another_copy(live, rounds[-1])]
    if has_passed or not lacks_results:
        rounds = await _wait_for_results(live, rounds)
    live.ledger.end_round(live.round.number)  # with the results that have come late
    return list(rounds)


async def wait_out(
    live: LiveSystem, rounds: Sequence[Observations], limits: Limits
) -> list[Observations]:
    """Give missing results and a failed invariant more time, after `conclude`. Raises ClientError.

    Returns `rounds`, without the failure of an invariant that holds by then. A service that seemed
    to hang gets that time too, since a busy machine may only have held it up.
    """
    last, live.round.limits = rounds[-1], Limits(*map(max, live.round.limits, limits, strict=True))
    if not (live.ledger.is_closed or _counting(live)().is_complete):
        if last.end == "finished" and live.ledger.separates_copies and live.feeder.is_idle:
            await _feed_unjudged(live)  # a result may wait in a store for a full batch or window
        # What seemed to be a hang may be a crawl through a backlog, which can go on for hours.
        await _wait_for_all(live, None if last.end == "finished" else max(live.round.limits))
    if last.violation is not None and await violation_of(live) is None:
        last = replace(last, violation=None)
    live.ledger.end_round(live.round.number)  # with the results that have come late
    return [*rounds[:-1], last]


async def stop_services(live: LiveSystem, rounds: Sequence[Observations]) -> list[Observations]:
    """Stop the services and read their results once more. Return the updated `rounds`."""
    may_come = _awaits_results(live, rounds[-1]) and not _counting(live)().is_complete
    await live.stop(may_hurry=not may_come)
    return [*rounds[:-1], replace(rounds[-1], results_failures=dict(live.lines.failures))]


def is_fit_to_go_on(observed: Observations, differences: Differences) -> bool:
    """Return True if the service has recovered, and can run the next scenario without a restart."""
    hit = observed.hit
    rereads = hit.has_new_group or (differences.duplicates_start and not hit.summary.commits)
    is_broken = observed.end != "finished" or observed.violation is not None
    return not (is_broken or differences.lacks_end or differences.wrong or rereads)


def _limits_for(live: LiveSystem, scenario: Scenario) -> Limits:
    """Return the time limits of a round, which are longer if its faults may delay the service."""
    # A backoff that doubles can last as long again as the outage.
    more_s = scenario.lasts_s if scenario.is_long else 0.0
    limits = Limits(*(each + more_s for each in live.limits))
    if scenario.exempts(Exemption.STOPS) and live.system.options.patience_s is None:
        return limits._replace(stuck_s=max(limits.stuck_s, WARNED_STUCK_S))
    return limits


async def _run_copy(live: LiveSystem, observed: Observations) -> Observations:
    """Write the sample input before, during and after the faults, and wait for its results."""
    scenario, progress, rate = observed.scenario, live.progress, None
    if scenario.begins_with_backlog:
        pages = [await write_backlog(live, scenario)]
        feed = RoundFeed(live, pages[0], Portions([], [], [], []))
    else:
        pages, feed = await _lead_up(live, scenario)
    page = pages[0]
    if progress.end is not None:
        live.round.has_withheld = True
        return replace(with_end(live, observed, progress.end), unreached=INHERITED)
    context = RoundContext(live, scenario, feed)
    try:
        async with streamed(context, pages):
            given_up = await context.run_round()
    except (ClientError, ControlError) as error:
        return _void(observed, f"a step of the drill failed: {error}")
    observed = feed.awkward.added_to(observed)
    if scenario.exempts(Exemption.LOSS) or scenario.exempts(Exemption.REPLAYS):
        observed = _with_concerned(live, observed, page, feed)
    if not scenario.begins_with_backlog:
        await wait_ready_for_more(live)
        try:
            await feed.load.write_last(page, feed.after)
        except ControlError as error:  # such as a transaction of the input that has timed out
            return _void(observed, f"a step of the drill failed: {error}")
    end = await (
        wait_drained(live, page) if scenario.backlog_copies else _settle(live, scenario, page)
    )
    if feed.awkward.has_shifted_batches():  # then no later batch equals one of the baseline run
        return _void(observed, "the service puts the records into one result with others")
    if end == "finished" and scenario.begins_with_backlog and not scenario.has_action:
        rate = records_per_second(live, page, scenario.backlog_copies)
    # If the seed has no ids, further input ends the collection of results, so it has to wait until
    # none is missing.
    may_probe = progress.state.is_complete or live.ledger.separates_copies or not page.is_judged
    if end == "finished" and may_probe and not live.round.summary.has_input_since_faults:
        end = await _probe(live)
    if end == "finished" and not progress.is_cut:
        observed = replace(observed, violation=await violation_of(live))
    observed = with_stop(with_end(live, observed, end), context.processes)
    return replace(with_rate(observed, rate), unreached=given_up)


async def _run_quiet(live: LiveSystem, observed: Observations) -> Observations:
    """Run a scenario in which each input topic in turn gets no records for a while.

    Afterwards, ordinary input without faults shows whether the service still works.
    """
    try:
        observed = await QuietTurns(live, observed).run_round()
    except Unreached as error:
        return _void(observed, str(error))
    except (ClientError, ControlError) as error:
        return _void(observed, f"a step of the drill failed: {error}")
    last = await _run_copy(live, new_round(live))
    return replace(
        with_end(live, observed, last.end),
        unreached=observed.unreached or last.unreached,
        is_void=last.is_void,
        violation=last.violation,
    )


def _with_concerned(
    live: LiveSystem, observed: Observations, page: Page, feed: RoundFeed
) -> Observations:
    """Record which input records had been written when the fault ended, and which twice.

    A fault that excuses lost or duplicated results does so only for those records.
    """
    number = page.copy.number
    given = {n: range(len(each.copy.records)) for n, each in live.ledger.pages.items()}
    if not observed.scenario.begins_with_backlog:
        given[number] = range(page.given_count)
    return replace(observed, given=given, doubled=feed.doubled)


async def _lead_up(live: LiveSystem, scenario: Scenario) -> tuple[list[Page], RoundFeed]:
    """Make a scenario's input records, and write the portion that comes before the fault.

    Returns the collectors of their results, and a `RoundFeed` with the rest of the input.
    """
    pages = [page := live.open_page()]
    follow_results(live, scenario, pages)
    portions, load = portions_of(page.copy.inputs), RoundLoad(live, scenario, pages)
    may_overwrite = scenario.does(Does.TAKE_OVER) and scenario.moment.is_on_link
    if may_overwrite and live.expected_results.last_values.results and not live.profile.is_fed:
        # A later record of its key would repair a value that the former owner has overwritten.
        portions = portions._replace(meanwhile=portions.meanwhile + portions.after, after=[])
    if scenario.moment.phase is Phase.FIRST:
        portions = portions._replace(before=[], during=portions.before + portions.during)
    else:
        await live.feed(page, await load.trickle(page, portions.before), insists=True)
        await live.wait_paused()
    return pages, RoundFeed(live, page, portions, load)


async def _settle(live: LiveSystem, scenario: Scenario, page: Page) -> End:
    """Wait for the round's results and commits, up to its time limits. Return how it ended."""
    progress, pace = live.progress, live.pace
    is_at_commit = scenario.moment.callee in (Site.COMMIT, Site.END, Site.HEARTBEAT)
    has_other_action = scenario.has_action and not scenario.does(Does.RESTART)
    disturbs_commits = has_other_action or (is_at_commit and not scenario.has_action)
    # Waiting for the auto-commit timer in every round would take most of the budget.
    needs_commit = pace.commits_promptly or (pace.commits_by_timer and disturbs_commits)
    decide = partial(round_end, pace=pace, limits=live.round.limits, needs_commit=needs_commit)
    end = await progress.decide(decide)
    can_push = live.ledger.separates_copies and live.feeder.is_idle
    is_over = end in ("finished", "uncommitted")
    if is_over and can_push and not await _stops_setting_aside(live, page):
        return "unrecovered"
    # Outside its group, a service is not waiting for a fuller batch, and input could hide a hang.
    may_gather = all(
        e.reading.groups.members or not live.profile_of(e).has_group for e in live.services
    )
    if end == "uncommitted" or (end == "stuck" and can_push and may_gather):
        return await _push(live, end)
    return end


async def _stops_setting_aside(live: LiveSystem, page: Page) -> bool:
    """Return False if the service keeps sending all new records to a dead letter topic.

    A stale connection or an open circuit breaker may cost some records after a fault. So while the
    last input record ends as a dead letter, more input is written, up to the round's time limit.
    Its results are not judged.
    """
    progress = live.progress
    deadline = trio.current_time() + live.round.limits.stuck_s
    while live.differences_in(page).sets_end_aside:
        if trio.current_time() >= deadline:
            return False
        progress.resume()
        page = live.open_page(is_judged=False)
        await live.feed(page, page.copy.inputs)
        await progress.allow(lambda state: state.quiet_s >= TIMER_S, live.round.limits.stuck_s)
        await progress.look()
    return True


async def _push(live: LiveSystem, end: End) -> End:
    """Write more input, and wait again for missing commits or results.

    A correct service may commit only with its next record, or store only full batches. The further
    input is not judged. Returns "finished" if it has helped, and otherwise `end`, the outcome so
    far.
    """
    progress, readings = live.progress, live.readings
    ends = readings.input_ends
    await _feed_unjudged(live)

    def is_over(state: State) -> bool:
        return readings.has_committed(ends) if end == "uncommitted" else state.is_complete

    limit_s = live.round.limits.stuck_s if end == "uncommitted" else live.round.limits.lost_s
    if await progress.wait(is_over, limit_s) and await live.wait_paused():
        return "finished"
    return end


async def _probe(live: LiveSystem) -> End:
    """Write more input to see that the service still works, and return how the round ends.

    This is needed if the service had fetched all its input before the faults happened.
    """
    await _feed_unjudged(live)
    is_taken = await live.progress.wait(lambda state: state.is_fetched, lines=False)
    return "finished" if is_taken and await live.wait_paused() else live.progress.end or "stuck"


async def _feed_unjudged(live: LiveSystem) -> None:
    """Write the sample input once more. Its results do not count for the verdict."""
    live.progress.resume()
    if not live.ledger.separates_copies:
        live.ledger.is_closed = True  # the results of this copy would look like duplicates
    page = live.open_page(is_judged=False)
    await live.feed(page, page.copy.inputs, insists=True)


def _never_read(live: LiveSystem, observed: Observations) -> Observations:
    """End a round whose service has not begun to read its input.

    The service is blamed only if the scenario's fault is a cold start of the brokers, and it hangs
    after they have refused a request. Otherwise the round counts as a failure of the drill.
    """
    end = live.progress.end
    if observed.scenario.broker_settings and live.sandbox.hub.strict_refusals and end == "stuck":
        live.open_page()
        live.round.has_withheld = True
        return with_end(live, observed, end)
    late = next((each for each in live.services if not each.reading.is_reading), live.target)
    last_exit = late.instances.last_exit
    who = late.name if late.is_in_system else "the service"
    how = f"It {last_exit.text}" if last_exit else "Raise --patience"
    return _void(observed, f"{who} did not begin to read. {how}")


def _checked_for_links(live: LiveSystem, observed: Observations) -> Observations:
    """Void the round if a real server behind a relay was down. The service is not to blame."""
    for each in live.services:
        for link, failure in each.unreachable_servers.items():
            return _void(observed, f"the server of the link {link} is gone: {failure}")
    return observed


def _void(observed: Observations, reason: str) -> Observations:
    """Mark a round as void: the drill itself has failed, so nothing counts against the service."""
    return replace(observed, unreached=reason, is_void=True, end="stuck")


def _has_passed_so_far(live: LiveSystem, last: Observations) -> bool:
    """Return True if the last scenario's faults happened and the service has fully recovered.

    Also requires ids in the input, so that the results of further input can be told apart.
    """
    if not live.ledger.separates_copies or last.unreached or why_not_happened(last):
        return False
    differences = _differences_by_round(live)[last.number]
    return is_fit_to_go_on(last, differences) and not differences.missing


async def _with_another_copy(live: LiveSystem, last: Observations) -> Observations:
    """Write the sample input once more without faults, and return `last` with the outcome added."""
    ended = _checked_for_links(live, await _run_copy(live, new_round(live)))
    return replace(
        with_processes(live, with_end(live, last, ended.end)),
        unreached=ended.unreached if ended.is_void else None,
        is_void=ended.is_void,
        violation=ended.violation,
        ended_s=trio.current_time(),
    )


async def _wait_for_results(
    live: LiveSystem, rounds: Sequence[Observations]
) -> Sequence[Observations]:
    """Wait for results that are missing from any scenario, and return the updated `rounds`.

    If unread records are left in a topic after the wait, the scenarios that lack results are marked
    as unfinished, so that their results do not count as lost.
    """
    progress, last = live.progress, rounds[-1]
    if not _awaits_results(live, last) or _counting(live)().is_complete:
        return rounds
    end = await _wait_for_all(live)
    if progress.state.is_drained or progress.state.is_complete:
        return rounds
    # The missing results may still wait in a topic, such as one for retries.
    left, differences = with_end(live, last, end), _differences_by_round(live)

    def unfinished(observed: Observations) -> Observations:
        services = {
            name: replace(observed.of(name), has_caught_up=now.has_caught_up, behind=now.behind)
            for name, now in left.services.items()
        }
        return replace(
            observed, end=end, limit_s=left.limit_s, is_consumed=False, services=services
        )

    return [unfinished(each) if differences[each.number].missing else each for each in rounds]


async def _wait_for_all(live: LiveSystem, timeout_s: float | None = None) -> End:
    """Wait until no result of any scenario is missing, or until the round's limits have passed."""
    timeout_s = timeout_s or live.system.options.timeout_s
    live.progress.begin(_counting(live), live.round.limits.stuck_s, timeout_s)
    return await live.progress.decide(partial(last_end, limits=live.round.limits))


def _awaits_results(live: LiveSystem, last: Observations) -> bool:
    return last.end == "finished" and not live.ledger.is_closed


def _counting(live: LiveSystem) -> Counting:
    return Counting(live, [each for each in live.ledger.pages.values() if each.is_judged])


def _differences_by_round(live: LiveSystem) -> dict[int, Differences]:
    """Return how each scenario's results, even late ones, differ from the run without faults."""
    live.ledger.end_round(live.round.number)  # with the results that have come late
    return live.differences_by_round()
