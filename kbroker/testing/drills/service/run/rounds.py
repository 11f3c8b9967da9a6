"""Plays one round: a copy of the seed comes before, during and after the trouble of a cell."""

from __future__ import annotations

import time
from dataclasses import asdict, replace
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.errors import ClientError
from kbroker.harness.check.troubles import EVICTION, NEW_START
from kbroker.harness.control.drills.timeline import Timeline
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.reports import trouble_text
from kbroker.testing.drills.results import DrillFinding, Moment
from kbroker.testing.drills.service.events.habits import TIMER_S
from kbroker.testing.drills.service.events.played import Played
from kbroker.testing.drills.service.events.trace import Troubled
from kbroker.testing.drills.service.plan.waiting import (
    Limits,
    calm_end,
    is_consumed,
    last_end,
    round_end,
)
from kbroker.testing.drills.service.seed.inputs import portions_of
from kbroker.testing.drills.service.troubles.cells import (
    BACKLOG_COPIES,
    LONG_OUTAGE_S,
    Incident,
    Oddity,
    Phase,
    Site,
)

from . import incidents
from .moments import Trouble, Unreached
from .oddities import bad_partition, with_oddity, write_backlog
from .progress import Tally
from .streaming import streamed

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.harness.check.troubles import Trouble as Seen
    from kbroker.testing.drills.service.judge.ledger import Page
    from kbroker.testing.drills.service.plan.waiting import End, State
    from kbroker.testing.drills.service.troubles.cells import Cell

    from .session import Session

POLL_INTERVAL_S: Final = 300.0  # the default of max.poll.interval.ms: no batch takes longer
POLLING_S: Final = 12.0  # longer than a stock client lets a fetch wait; kafka-go has 10 s
EVICTIONS_MAX: Final = 3  # in a backlog, without a commit between them
_LEAVE_COMMITS_ALONE: Final = (Incident.NONE, Incident.SIGTERM, Incident.SIGKILL)


class Counting:
    """Counts the results of pages. It compares only those that have changed."""

    def __init__(self, session: Session, pages: list[Page]) -> None:
        self.pages = pages
        self._session = session
        self._counted: dict[Page, tuple[int, Tally]] = {}

    def __call__(self) -> Tally:
        for page in self.pages:
            if page not in self._counted or self._counted[page][0] != page.version:
                self._counted[page] = (page.version, self._tally(page))
        tallies = [tally for _, tally in self._counted.values()]
        return Tally(sum(each.score for each in tallies), all(each.is_complete for each in tallies))

    def _tally(self, page: Page) -> Tally:
        baseline = self._session.service.baseline
        assert baseline is not None, "the calm run has succeeded"
        if not page.is_judged:
            wanted = BACKLOG_COPIES * baseline.size
            return Tally(min(len(page.outputs), wanted), is_complete=False)
        harm = baseline.harm_in(page, page.outputs, self._session.reading.read_topics)
        # Other results are progress too, but an endless writer must be stuck in the end.
        others = min(len(harm.wrong) + len(harm.additional), baseline.size)
        return Tally(baseline.size - len(harm.missing) + others, not harm.missing)


def begin_round(session: Session) -> None:
    session.round_count += 1
    if session.round_count > 1:  # the first round has the start too
        session.round_began_s = time.monotonic()
        session.known_groups |= session.signs.groups
        session.signs = session.signs.successor()
        session.stage.drilling.timeline = Timeline()
        session.reading.has_skipped, session.instances.last_exit = False, None
    session.has_withheld = False
    session.board.counts.clear()


async def play(session: Session, cell: Cell) -> Played:
    """Play a round on a session that has begun. Raises UserError or ClientError."""
    begin_round(session)
    session.known_groups |= session.signs.groups
    played = Played(number=session.round_count, cell=cell)
    # A backoff that doubles can last as long again as the outage.
    more_s = LONG_OUTAGE_S if cell.is_long else 0.0
    session.limits = Limits(*(each + more_s for each in session.usual_limits))
    if cell.oddity in (Oddity.BACKLOG, Oddity.COLD):
        session.trace.add(Troubled(time.monotonic(), cell.oddity))
    if not session.has_read:
        played = _never_read(session, played)
    elif cell.oddity is Oddity.BACKLOG:
        played = await _drain_backlog(session, played)
    else:
        played = await _put_through(session, played)
    for link, relay in session.board.relays.items():
        if relay.failure is not None:
            reason = f"the server of the link {link} is gone: {relay.failure}"
            played = replace(played, unreached=reason, is_void=True, end="stuck")
    return await describe(session, played)


async def conclude(session: Session, rounds: Sequence[Played]) -> list[Played]:
    """Wait for the results that any round lacks, and stop the service. Return the rounds."""
    progress, last = session.progress, rounds[-1]
    counting = Counting(session, [e for e in session.ledger.pages.values() if e.is_judged])
    is_waiting = last.end == "finished" and not session.ledger.is_closed
    if is_waiting and not counting().is_complete:
        progress.begin(counting, session.limits.stuck_s, session.service.options.timeout_s)
        end = await progress.decide(partial(last_end, limits=session.limits))
        if not progress.state.is_drained and not progress.state.is_complete:
            # The missing results may still wait in a topic, such as one for retries.
            left = replace(standing(session, last, end), is_consumed=False)
            fields = ("end", "limit_s", "is_consumed", "behind")
            rounds = [replace(e, **{f: getattr(left, f) for f in fields}) for e in rounds]
    await session.stop(may_hurry=not is_waiting or counting().is_complete)
    return [*rounds[:-1], replace(rounds[-1], results_failure=session.watch.failure)]


async def describe(session: Session, played: Played) -> Played:
    """End a round, and add what the checker and the timeline have of it."""
    drilling, checking = session.stage.drilling, session.stage.checking
    began_s = session.round_began_s
    session.board.forget_spell()
    session.ledger.end_round(session.round_count)
    outcome = await checking.outcome(is_final=True, clear=True)
    await checking.start_afresh()
    noted = drilling.timeline.moments()
    blows = [each for each in noted if each.kind == "process" and each.text.startswith("SIG")]
    seen = [_as_caused(each, played.cell) for each in outcome.troubles]
    signs = session.signs
    return replace(
        played,
        signs=signs,
        findings=[DrillFinding(**asdict(each)) for each in outcome.findings],
        exit=session.instances.last_exit and session.instances.last_exit.text,
        has_skipped=session.reading.has_skipped,
        has_new_group=bool(session.known_groups) and not signs.groups <= session.known_groups,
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
        output=session.instances.supervisor.output,
        began_s=began_s,
        ended_s=time.monotonic(),
        seconds=time.monotonic() - began_s,
    )


def _never_read(session: Session, played: Played) -> Played:
    """Blame the service only if it hangs after a cold start, which is then the round's trouble."""
    end, last_exit = session.progress.end, session.instances.last_exit
    if played.cell.oddity is Oddity.COLD and session.stage.hub.strict_refusals and end == "stuck":
        session.open_page()
        session.has_withheld = True
        return standing(session, played, end)
    how = f"It {last_exit.text}" if last_exit else "Raise --patience"
    reason = f"the service did not begin to read. {how}"
    return replace(played, unreached=reason, is_void=True, end="stuck")


async def _put_through(session: Session, played: Played) -> Played:
    cell, progress, page = played.cell, session.progress, session.open_page()
    counting = Counting(session, [page])
    progress.begin(counting, session.limits.stuck_s, session.service.options.timeout_s)
    portions = portions_of(page.copy.inputs)
    if cell.moment.phase is not Phase.FIRST:
        await session.feed(page, portions.before, insists=True)
        await session.wait_paused()
    else:
        portions = portions._replace(before=[], during=portions.before + portions.during)
    if progress.end is not None:
        reason, session.has_withheld = "the service had not recovered from the round before", True
        return replace(standing(session, played, progress.end), unreached=reason)
    trouble = Trouble(session, cell, page, portions)
    try:
        async with streamed(trouble, counting.pages):
            try:
                if cell.oddity not in (Oddity.NONE, Oddity.COLD):
                    portions = await with_oddity(session, cell.oddity, page, portions)
                    where = bad_partition(cell.oddity, portions)
                    session.trace.add(Troubled(time.monotonic(), cell.oddity, where))
                    trouble.during, trouble.meanwhile = portions.during, portions.meanwhile
                with trouble.traps:
                    await incidents.make(trouble)
            except Unreached as error:
                played = replace(played, unreached=str(error))
                session.board.end_spell()
            await incidents.restore(trouble)
    except (ClientError, ControlError) as error:
        reason = f"a step of the drill failed: {error}"
        return replace(played, unreached=reason, is_void=True, end="stuck")
    await session.wait_reading()
    await session.feed(page, portions.after, insists=True)
    end = await _settle(session, cell, page)
    is_reached = trouble.is_reached or bool(cell.oddity)
    if cell.oddity is Oddity.COLD and not session.stage.hub.strict_refusals:
        played = replace(played, unreached="no request needed a new topic or a coordinator")
    elif not is_reached and played.unreached is None:
        played = replace(played, unreached="its moment had passed")
    return replace(
        standing(session, played, end),
        stopping=trouble.stopping,
        shares_no_group=trouble.shares_no_group,
    )


async def _settle(session: Session, cell: Cell, page: Page) -> End:
    """Wait until the round has its results and its commits, or no more will come."""
    progress, pace = session.progress, session.service.habits.pace
    is_of_commits = cell.moment.callee in (Site.COMMIT, Site.END, Site.HEARTBEAT)
    disturbs_commits = cell.incident not in _LEAVE_COMMITS_ALONE or (
        is_of_commits and not cell.incident
    )
    # Waiting for a timer in every round would take most of the budget.
    needs_commit = pace.commits_promptly or (pace.commits_by_timer and disturbs_commits)
    decide = partial(round_end, pace=pace, limits=session.limits, needs_commit=needs_commit)
    end = await progress.decide(decide)
    can_push = session.ledger.separates_copies and session.feeder.is_idle
    is_over = end in ("finished", "uncommitted")
    if is_over and can_push and not await _stops_setting_aside(session, page):
        return "unrecovered"
    if end == "uncommitted" or (end == "stuck" and can_push):
        return await _push(session, end)
    return end


async def _stops_setting_aside(session: Session, page: Page) -> bool:
    """Return False if the last record of a page is a dead letter, and so are all that follow.

    A stale connection or an open circuit breaker may cost some records after a trouble, so copies
    that are not judged keep coming for as long as the service may go without progress.
    """
    baseline, progress = session.service.baseline, session.progress
    assert baseline is not None, "the calm run has succeeded"
    deadline = trio.current_time() + session.limits.stuck_s
    while baseline.harm_in(page, page.outputs, session.reading.read_topics).sets_end_aside:
        if trio.current_time() >= deadline:
            return False
        page, progress.end = session.open_page(is_judged=False), None
        await session.feed(page, page.copy.inputs)
        await progress.allow(lambda state: state.quiet_s >= TIMER_S, session.limits.stuck_s)
        await progress.look()
    return True


async def _push(session: Session, end: End) -> End:
    """Write a copy that is not judged, and wait for the commits or results of the round again.

    A correct service may commit only with its next record, or store only full batches.
    """
    progress, reading = session.progress, session.reading
    ends, progress.end = reading.input_ends, None
    session.ledger.is_closed = not session.ledger.separates_copies
    page = session.open_page(is_judged=False)
    await session.feed(page, page.copy.inputs)

    def is_over(state: State) -> bool:
        return reading.has_committed(ends) if end == "uncommitted" else state.is_complete

    limit_s = session.limits.stuck_s if end == "uncommitted" else session.limits.lost_s
    if await progress.wait(is_over, limit_s) and await session.wait_paused():
        return "finished"
    return end


async def _drain_backlog(session: Session, played: Played) -> Played:
    progress, pace = session.progress, session.service.habits.pace
    counting = Counting(session, [])
    # A service that commits each batch and skips known ids shows nothing for a whole batch.
    stuck_s = session.limits.stuck_s + min(2 * BACKLOG_COPIES * pace.busy_s, POLL_INTERVAL_S)
    progress.begin(counting, stuck_s, session.service.options.timeout_s)
    pages = await write_backlog(session)
    is_judged = pages[0].is_judged
    counting.pages += pages if is_judged else pages[:1]
    limits, is_looping = session.limits._replace(stuck_s=stuck_s), _eviction_loop(session)

    def decide(state: State) -> End | None:
        if is_looping():
            return "evictions"
        if is_judged:
            return round_end(state, pace, limits, needs_commit=False)
        if state.is_committed or pace.commit_s is None:
            return "finished" if state.is_committed else calm_end(state, pace, stuck_s, TIMER_S)
        return round_end(state, pace, limits, needs_commit=True)

    end = await progress.decide(decide)
    measured, count = progress.measure(), BACKLOG_COPIES * session.service.template.record_count
    baseline = session.service.baseline
    assert baseline is not None
    # The results of an idempotent service end with the first copy, so only its commit tells.
    has_all = is_judged or len(pages[0].outputs) >= BACKLOG_COPIES * baseline.size
    seconds = measured.work_s if has_all else measured.commit_s
    rate = count / seconds if seconds and end == "finished" else None
    return replace(standing(session, played, end), records_per_second=rate)


def _eviction_loop(session: Session) -> Callable[[], bool]:
    """Return a function that says whether members keep being replaced without any commit."""
    reading, members = session.reading, set[str]()
    usual_count, committed = len(reading.members), reading.committed

    def is_looping() -> bool:
        nonlocal committed
        if committed != reading.committed:
            committed = reading.committed
            members.clear()
        # A member that was evicted comes back with a new id.
        members.update(each.member_id for each in reading.members)
        return len(members) >= usual_count + EVICTIONS_MAX

    return is_looping


def standing(session: Session, played: Played, end: End) -> Played:
    """Note where the service stands before its stop, which may commit and leave the group."""
    progress, options = session.progress, session.service.options
    state, pace = progress.state, session.service.habits.pace
    # Then it takes records again and again, and finishes none.
    is_looping = end in ("exits", "evictions", "unrecovered")
    has_all = not (is_looping or session.has_withheld) and is_consumed(state, pace)
    return replace(
        played,
        end=end,
        limit_s=(options.timeout_s or 0.0) if end == "timeout" else progress.stuck_s,
        is_consumed=end == "finished" or has_all,
        behind=session.reading.behind(),
        has_members=bool(session.reading.members),
        is_polling=time.monotonic() - session.trace.polled_s < POLLING_S,
        feed_failure=None if session.feeder.is_idle else session.feeder.failure,
    )


def _as_caused(seen: Seen, cell: Cell) -> Seen | None:
    """Correct the checker, which takes the removal of a dead instance's member for an eviction."""
    if not cell.is_graceful and cell.incident is not Incident.SIGKILL:
        return seen
    if seen.kind == "evicted":
        return None
    return replace(seen, cause=NEW_START) if seen.cause == EVICTION else seen
