"""Plays one round: a copy of the seed comes before, during and after the trouble of a cell."""

from __future__ import annotations

import time
from dataclasses import asdict, replace
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.errors import ClientError
from kbroker.drills.events.played import Played
from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.judge.proof import why_not_happened
from kbroker.drills.judge.verdict import is_fit_to_go_on
from kbroker.drills.plan.waiting import (
    WARNED_STUCK_S,
    Limits,
    is_consumed,
    last_end,
    round_end,
    timeout_of,
)
from kbroker.drills.results import DrillFinding, Moment
from kbroker.drills.seed.inputs import Portions, portions_of
from kbroker.drills.troubles.events import Remarked, StrictModeRefused
from kbroker.drills.troubles.moments import Phase, Site
from kbroker.drills.troubles.profile import TIMER_S
from kbroker.drills.troubles.trouble import Excuse
from kbroker.harness.check.troubles import EVICTION, NEW_START
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.reports import trouble_text
from kbroker.harness.control.triggers.timeline import Timeline
from kbroker.local.environment import BOOTSTRAP_VARIABLE

from .backlog import batch_s, leave_unfinished, records_per_second, wait_drained, write_backlog
from .counting import Counting
from .errors import errors_since
from .readiness import wait_ready_for_more
from .scene.feed import RoundFeed
from .scene.load import RoundLoad
from .scene.scene import RoundScene
from .streaming import streamed

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.events.played import End
    from kbroker.drills.judge.baseline import Harm
    from kbroker.drills.judge.ledger import Page
    from kbroker.drills.plan.waiting import State
    from kbroker.drills.troubles.cells import Cell
    from kbroker.harness.check.troubles import Trouble as Seen

    from .live_service import LiveService

POLLING_S: Final = 12.0  # longer than a stock client lets a fetch wait; kafka-go has 10 s
CUT_SHORT: Final = "the search had no more time for the backlog, which the service was working off"
_ONE_ADDRESS: Final = (
    "If it cannot take a cluster's list of addresses, give it {bootstrap.host}:{bootstrap.port}"
)


def begin_round(live: LiveService) -> None:
    live.round_count += 1
    if live.round_count > 1:  # the first round has the start too
        live.round_began_s = time.monotonic()
        live.known_groups |= live.summary.groups
        live.summary = RoundSummary(live.summary.topics)
        live.sandbox.drilling.timeline = Timeline()
        live.reading.has_skipped, live.instances.last_exit = False, None
    live.has_withheld = False
    live.interceptor.counts.clear()


async def play(live: LiveService, cell: Cell, cut_s: float = float("inf")) -> Played:
    """Play a round on a service that has started. Raises UserError or ClientError."""
    begin_round(live)
    live.known_groups |= live.summary.groups
    played = Played(number=live.round_count, cell=cell)
    # A backoff that doubles can last as long again as the outage.
    more_s = cell.lasts_s if cell.is_long else 0.0
    lost_s, stuck_s = (each + more_s for each in live.usual_limits)
    only_warns = cell.only_warns or cell.excuses(Excuse.ALL_BUT_LOSS)
    if only_warns and live.service.options.patience_s is None:
        stuck_s = max(stuck_s, WARNED_STUCK_S)
    live.limits = Limits(lost_s, stuck_s)
    live.summary.troubles = cell.troubles
    for each in (each for each in cell.troubles if each.broker_settings):
        live.log.add(Remarked(time.monotonic(), each.past or each.clause))
    live.progress.cut_s = cut_s if cell.backlog_copies else float("inf")
    played = await _put_through(live, played) if live.has_read else _never_read(live, played)
    live.progress.cut_s = float("inf")
    if live.progress.is_cut:
        leave_unfinished(live)
        played = replace(played, unreached=CUT_SHORT, is_consumed=True)
    if live.sandbox.hub.strict_refusals:
        live.log.add(StrictModeRefused(live.sandbox.began_s))
    live.summary.troubles = ()  # so that the service's final stop is no evidence of one
    return await describe(live, _checked_for_links(live, played))


async def conclude(live: LiveService, rounds: Sequence[Played]) -> list[Played]:
    """Check that the service still works, wait for missing results, and stop it. Return the rounds.

    A trouble can break a service in a way that only later input shows. For all rounds but the last,
    the next one brings that input. The last gets another copy, whose harm counts as its own.
    """
    lacks_results = bool(_harm_by_round(live)[rounds[-1].number].missing)
    if lacks_results:
        rounds = await _wait_for_results(live, rounds)
    if has_passed := _has_passed_so_far(live, rounds[-1]):
        rounds = [*rounds[:-1], await _with_another_copy(live, rounds[-1])]
    if has_passed or not lacks_results:
        rounds = await _wait_for_results(live, rounds)
    may_come = _awaits_results(live, rounds[-1]) and not _counting(live)().is_complete
    await live.stop(may_hurry=not may_come)
    return [*rounds[:-1], replace(rounds[-1], results_failure=live.watch.failure)]


def _has_passed_so_far(live: LiveService, last: Played) -> bool:
    """Return True if a round would be ok, and the results of another copy can be judged."""
    if not live.ledger.separates_copies or last.unreached or why_not_happened(last):
        return False
    harm = _harm_by_round(live)[last.number]
    return is_fit_to_go_on(last, harm) and not harm.missing


async def _with_another_copy(live: LiveService, last: Played) -> Played:
    """Extend a round by a copy that meets no trouble."""
    ended = _checked_for_links(live, await _put_through(live, Played(number=last.number)))
    last_exit = live.instances.last_exit
    return replace(
        standing(live, last, ended.end),
        unreached=ended.unreached if ended.is_void else None,
        is_void=ended.is_void,
        exit=last_exit and last_exit.text,
        has_skipped=live.reading.has_skipped,
        output=live.instances.supervisor.output,
        ended_s=time.monotonic(),
    )


async def _wait_for_results(live: LiveService, rounds: Sequence[Played]) -> Sequence[Played]:
    """Wait for the results that any round lacks. Return the rounds."""
    progress, last, counting = live.progress, rounds[-1], _counting(live)
    if not _awaits_results(live, last) or counting().is_complete:
        return rounds
    progress.begin(counting, live.limits.stuck_s, live.service.options.timeout_s)
    end = await progress.decide(partial(last_end, limits=live.limits))
    if progress.state.is_drained or progress.state.is_complete:
        return rounds
    # The missing results may still wait in a topic, such as one for retries.
    left = replace(standing(live, last, end), is_consumed=False)
    changes = {name: getattr(left, name) for name in ("end", "limit_s", "is_consumed", "behind")}
    harms = _harm_by_round(live)
    return [replace(each, **changes) if harms[each.number].missing else each for each in rounds]


def _awaits_results(live: LiveService, last: Played) -> bool:
    return last.end == "finished" and not live.ledger.is_closed


def _counting(live: LiveService) -> Counting:
    return Counting(live, [each for each in live.ledger.pages.values() if each.is_judged])


def _harm_by_round(live: LiveService) -> dict[int, Harm]:
    baseline, pages = live.service.baseline, list(live.ledger.pages.values())
    assert baseline is not None, "the calm run has succeeded"
    live.ledger.end_round(live.round_count)  # with the results that have come late
    return baseline.harm_by_round(pages, live.reading.read_topics)


async def describe(live: LiveService, played: Played) -> Played:
    """End a round, and add what the checker and the timeline have of it."""
    drilling, checking = live.sandbox.drilling, live.sandbox.checking
    began_s, ready_s = live.round_began_s, live.sandbox.began_s + live.start_s
    live.interceptor.forget_fault()
    live.ledger.end_round(live.round_count)
    outcome = await checking.outcome(is_final=True, clear=True)
    await checking.start_afresh()
    noted = drilling.timeline.moments()
    blows = [each for each in noted if each.kind == "process" and each.text.startswith("SIG")]
    seen = [_as_caused(each, played.cell) for each in outcome.troubles]
    summary = live.summary
    return replace(
        played,
        summary=summary,
        errors=await errors_since(live.sandbox.hub, max(began_s, ready_s)),
        findings=[DrillFinding(**asdict(each)) for each in outcome.findings],
        exit=live.instances.last_exit and live.instances.last_exit.text,
        has_skipped=live.reading.has_skipped,
        has_new_group=bool(live.known_groups) and not summary.groups <= live.known_groups,
        troubles=[
            *dict.fromkeys(f"{each.actor} got {each.text}" for each in blows),
            *(each.text for each in noted if each.kind == "trouble"),
            *(trouble_text(asdict(each)) for each in seen if each is not None),
        ],
        unchecked=outcome.unchecked,
        timeline=[
            Moment(time=max(at - began_s, 0.0), kind=kind, actor=actor, text=text, failure=failure)
            for at, kind, actor, text, failure in noted
        ],
        moments_left_out=drilling.timeline.count - len(noted),
        output=live.instances.supervisor.output,
        began_s=began_s,
        ended_s=time.monotonic(),
        seconds=time.monotonic() - began_s,
    )


def _never_read(live: LiveService, played: Played) -> Played:
    """Blame the service only if it hangs after a cold start, which is then the round's trouble."""
    end, last_exit = live.progress.end, live.instances.last_exit
    if played.cell.broker_settings and live.sandbox.hub.strict_refusals and end == "stuck":
        live.open_page()
        live.has_withheld = True
        return standing(live, played, end)
    how = f"It {last_exit.text}" if last_exit else "Raise --patience"
    is_list = "," in live.sandbox.environment[BOOTSTRAP_VARIABLE]
    if is_list and live.service.options.nodes is None:  # so its calm run had one address
        how = f"{_ONE_ADDRESS}. {how}"
    return _void(played, f"the service did not begin to read. {how}")


def _checked_for_links(live: LiveService, played: Played) -> Played:
    for link, relay in live.interceptor.relays.items():
        if relay.failure is not None:
            return _void(played, f"the server of the link {link} is gone: {relay.failure}")
    return played


def _void(played: Played, reason: str) -> Played:
    """Return a round in which nothing counts against the service."""
    return replace(played, unreached=reason, is_void=True, end="stuck")


async def _put_through(live: LiveService, played: Played) -> Played:
    cell, progress, rate = played.cell, live.progress, None
    if cell.begins_with_backlog:
        pages = [await write_backlog(live, cell)]
        feed = RoundFeed(live, pages[0], Portions([], [], [], []))
    else:
        pages, feed = await _lead_up(live, cell)
    page = pages[0]
    if progress.end is not None:
        reason, live.has_withheld = "the service had not recovered from the round before", True
        return replace(standing(live, played, progress.end), unreached=reason)
    scene = RoundScene(live, cell, feed)
    try:
        async with streamed(scene, pages):
            given_up = await scene.play()
    except (ClientError, ControlError) as error:
        return _void(played, f"a step of the drill failed: {error}")
    if not cell.begins_with_backlog:
        await wait_ready_for_more(live)
        await feed.load.write_last(page, feed.after)
    end = await (wait_drained(live, page) if cell.backlog_copies else _settle(live, cell, page))
    if end == "finished" and cell.begins_with_backlog and not cell.has_action:
        rate = records_per_second(live, page, cell.backlog_copies)
    # Otherwise missing results must still be awaited, which a closed ledger would prevent.
    may_probe = progress.state.is_complete or live.ledger.separates_copies or not page.is_judged
    if end == "finished" and may_probe and not live.summary.has_input_since_troubles:
        end = await _probe(live)
    return replace(
        standing(live, played, end),
        unreached=given_up,
        stopping=scene.processes.stopping,
        shares_no_group=scene.processes.shares_no_group,
        records_per_second=rate,
    )


async def _lead_up(live: LiveService, cell: Cell) -> tuple[list[Page], RoundFeed]:
    """Begin a round with one copy, and write its first portion.

    Returns the pages that are counted, to which a stream can add, and the rest of the copy.
    """
    page = live.open_page()
    counting = Counting(live, [page])
    stuck_s = live.limits.stuck_s + batch_s(live, cell)
    live.progress.begin(counting, stuck_s, timeout_of(live.service.options.timeout_s, cell))
    portions, load = portions_of(page.copy.inputs), RoundLoad(live, cell, counting.pages)
    if cell.moment.phase is Phase.FIRST:
        portions = portions._replace(before=[], during=portions.before + portions.during)
    else:
        await live.feed(page, await load.trickle(page, portions.before), insists=True)
        await live.wait_paused()
    return counting.pages, RoundFeed(live, page, portions, load)


async def _settle(live: LiveService, cell: Cell, page: Page) -> End:
    """Wait until the round has its results and its commits, or no more will come."""
    progress, pace = live.progress, live.service.profile.pace
    is_of_commits = cell.moment.callee in (Site.COMMIT, Site.END, Site.HEARTBEAT)
    has_other_action = any(each.action and not each.restarts for each in cell.troubles)
    disturbs_commits = has_other_action or (is_of_commits and not cell.has_action)
    # Waiting for a timer in every round would take most of the budget.
    needs_commit = pace.commits_promptly or (pace.commits_by_timer and disturbs_commits)
    decide = partial(round_end, pace=pace, limits=live.limits, needs_commit=needs_commit)
    end = await progress.decide(decide)
    can_push = live.ledger.separates_copies and live.feeder.is_idle
    is_over = end in ("finished", "uncommitted")
    if is_over and can_push and not await _stops_setting_aside(live, page):
        return "unrecovered"
    # Outside its group, a service is not waiting for a fuller batch, and input could hide a hang.
    may_gather = bool(live.reading.members) or not live.service.profile.has_group
    if end == "uncommitted" or (end == "stuck" and can_push and may_gather):
        return await _push(live, end)
    return end


async def _stops_setting_aside(live: LiveService, page: Page) -> bool:
    """Return False if the last record of a page is a dead letter, and so are all that follow.

    A stale connection or an open circuit breaker may cost some records after a trouble, so copies
    that are not judged keep coming for as long as the service may go without progress.
    """
    baseline, progress = live.service.baseline, live.progress
    assert baseline is not None, "the calm run has succeeded"
    deadline = trio.current_time() + live.limits.stuck_s
    while baseline.harm_in(page, page.outputs, live.reading.read_topics).sets_end_aside:
        if trio.current_time() >= deadline:
            return False
        page, progress.end = live.open_page(is_judged=False), None
        await live.feed(page, page.copy.inputs)
        await progress.allow(lambda state: state.quiet_s >= TIMER_S, live.limits.stuck_s)
        await progress.look()
    return True


async def _push(live: LiveService, end: End) -> End:
    """Write a copy that is not judged, and wait for the commits or results of the round again.

    A correct service may commit only with its next record, or store only full batches.
    """
    progress, reading = live.progress, live.reading
    ends = reading.input_ends
    await _feed_unjudged(live)

    def is_over(state: State) -> bool:
        return reading.has_committed(ends) if end == "uncommitted" else state.is_complete

    limit_s = live.limits.stuck_s if end == "uncommitted" else live.limits.lost_s
    if await progress.wait(is_over, limit_s) and await live.wait_paused():
        return "finished"
    return end


async def _probe(live: LiveService) -> End:
    """Show whether the service works, if all its input had come before the troubles."""
    await _feed_unjudged(live)
    is_taken = await live.progress.wait(lambda state: state.is_fetched, lines=False)
    return "finished" if is_taken and await live.wait_paused() else live.progress.end or "stuck"


async def _feed_unjudged(live: LiveService) -> None:
    live.progress.end = None
    live.ledger.is_closed = not live.ledger.separates_copies
    page = live.open_page(is_judged=False)
    await live.feed(page, page.copy.inputs, insists=True)


def standing(live: LiveService, played: Played, end: End) -> Played:
    """Note where the service stands before its stop, which may commit and leave the group."""
    progress, options = live.progress, live.service.options
    state, pace = progress.state, live.service.profile.pace
    timeout_s = timeout_of(options.timeout_s, played.cell) or 0.0
    # Then it takes records again and again, and finishes none.
    is_looping = end in ("exits", "evictions", "unrecovered")
    has_all = not (is_looping or live.has_withheld) and is_consumed(state, pace)
    return replace(
        played,
        end=end,
        limit_s=timeout_s if end == "timeout" else progress.stuck_s,
        is_consumed=end == "finished" or has_all,
        behind=live.reading.behind(),
        has_members=bool(live.reading.members),
        is_polling=time.monotonic() - live.log.polled_s < POLLING_S,
        feed_failure=None if live.feeder.is_idle else live.feeder.failure,
    )


def _as_caused(seen: Seen, cell: Cell) -> Seen | None:
    """Correct the checker, which takes the removal of a dead instance's member for an eviction."""
    if not cell.ends_instance:
        return seen
    if seen.kind == "evicted":
        return None
    return replace(seen, cause=NEW_START) if seen.cause == EVICTION else seen
