"""Plays the essential cells, and then others until the budget is spent, and confirms failures.

Until a failure has been confirmed, each suspicion is repeated at once, whatever
the time. Afterwards the run's result is known, and repeats take their time from the budget.
"""

from __future__ import annotations

import math
import time
from collections import deque
from contextlib import nullcontext
from dataclasses import replace
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.judge.accepting import spoils
from kbroker.drills.judge.subjects import Trails
from kbroker.drills.judge.verdict import Round, Verdict, is_fit_to_go_on, judge_round
from kbroker.drills.judge.verdicts import Verdicts
from kbroker.drills.plan.planning import why_impossible
from kbroker.drills.plan.ranking import is_long_wait
from kbroker.drills.plan.waiting import Limits, limits_of
from kbroker.drills.run.live_service import start_service
from kbroker.drills.run.rounds import conclude, play
from kbroker.drills.troubles.cells import why_illegal
from kbroker.harness.control.link import plain_nursery
from kbroker.harness.control.triggers.steps import CLUSTER_NODES_MIN

from .agenda import Agenda
from .budget import Budget
from .calm import control_run
from .confirming import Repeated, confirm, confirm_history, repeats_of, unconfirmed
from .reducing import smallest
from .worklog import Worklog

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Sequence

    from kbroker.drills.events.played import Played
    from kbroker.drills.judge.baseline import Harm
    from kbroker.drills.judge.ledger import Page
    from kbroker.drills.judge.service import Service
    from kbroker.drills.plan.schedule import Schedule
    from kbroker.drills.run.live_service import LiveService
    from kbroker.drills.troubles.cells import Cell

CONFIRMATIONS_MAX: Final = (
    8  # further suspicions stay warnings, unless the run's result depends on them
)
CONTROLS_MAX: Final = 3  # calm rounds that show whether a wrong field is only a time
REDUCTION_S: Final = 60.0  # for the sizes of the first failure, if the budget has less left
START_RECORDS_MAX: Final = 10_000  # of backlogs, since later rounds slow down with their results
SLOW_MARGIN: Final = 1.5  # beyond the longest silence after which a service has gone on


class Search:
    def __init__(
        self,
        service: Service,
        schedule: Schedule,
        detailed: Collection[Cell],
        on_verdict: Callable[[Cell], None],
    ) -> None:
        """Prepare to try the cells of a schedule in order.

        Rounds without a finding keep their timeline only if their cell is among the `detailed`.
        """
        self.verdicts = Verdicts()  # an error in them is confirmed
        # The kept ones that have not happened, with a clause on why once they have been tried.
        self.missed_histories: dict[Sequence[Cell], str] = {
            tuple(each): "" for each in schedule.histories
        }
        self._service = service
        self._essential = schedule.essential
        self._histories = deque(schedule.histories)
        in_histories = {cell for each in schedule.histories for cell in each}
        self._budget = Budget(schedule, service.profile, service.options.jobs, service.slowdown)
        cells = [each for each in schedule.cells if each not in in_histories]
        self._agenda = Agenda(service, cells, self._essential, self._budget, self._is_foreseeable)
        # The rounds that await their final verdict, by their cell and those before it.
        self._unsettled: dict[tuple[Cell, ...], Verdict] = {}
        self._has_failed = False  # a failure is confirmed
        self._is_overdue = False  # repeats have outlasted the search, and confirmed nothing
        self._detailed = detailed
        self._on_verdict = on_verdict
        options, pace = service.options, service.profile.pace
        self._limits = limits_of(pace, options.patience_s, is_thorough=False)
        self._thorough = limits_of(pace, options.patience_s, is_thorough=True)
        self._causes: dict[object, Cell] = {}  # with the cell in which each was confirmed
        self._suspects: set[Cell] = set()
        self._retried: set[Cell] = set()  # after a round that has shown nothing
        self._confirmations = self._controls = 0
        self._has_late_results = self._is_blocked_by_bad_record = False
        self._confirming = trio.Lock()
        self._worklog = Worklog()

    async def run(self) -> None:
        """Try the cells. If it is cancelled, `verdicts` has what is known. Raises UserError."""
        tell = self._service.options.on_long_work
        if forecast := self._budget.forecast():
            tell(forecast)
        try:
            async with self._worklog.telling(tell, self._progress), plain_nursery() as nursery:
                for _ in range(self._service.options.jobs):
                    nursery.start_soon(self._work)
        finally:
            for (cell, *earlier), verdict in list(self._unsettled.items()):
                self._settle(cell, earlier, unconfirmed(verdict))

    def _progress(self) -> str:
        tried = {*self.verdicts, *(each[0] for each in self._unsettled)}
        return self._budget.progress(tried, self._worklog.seconds)

    async def _work(self) -> None:
        while True:
            if self._histories:
                await self._try_history(tuple(self._histories.popleft()))
            elif (cell := self._agenda.take_long()) is not None:
                await self._try_long(cell)
            elif (cell := self._agenda.take(lambda _: True)) is not None:
                await self._try(cell, None)
            elif (cell := self._agenda.take_long()) is not None:
                await self._try_long(cell)
            else:
                return
            await self._service.turns.wait_free()

    async def _try_history(self, cells: Sequence[Cell]) -> None:
        """Play a kept history on one start. Cells that it does not get to are tried singly."""
        verdicts = await self._try(cells[0], iter(cells[1:]))
        reasons = [each.played.unreached for each in verdicts if not each.errors]
        if left := cells[len(verdicts) :]:
            reasons.append(f"the service needed a new start after {verdicts[-1].played.cell}")
            self._agenda.put_first(*left)
        if reason := next(filter(None, reasons), None):
            self.missed_histories[cells] = reason
        else:
            self.missed_histories.pop(cells, None)

    async def _try_long(self, cell: Cell) -> None:
        """Play a long wait on a start of its own, and begin it again if it has had to give way."""
        self._worklog.begin(cell, f"trying {cell}")
        with self._agenda.waiting(), self._service.turns.giving_way() as scope:
            verdicts, _ = await self._play_start(cell, self._limits, iter(()), is_repeat=False)
        self._worklog.end()
        if scope.cancelled_caught:
            self._unsettled.pop((cell,), None)
            self._agenda.put_first(cell)
        else:
            await self._settle_all(verdicts)

    async def _try(self, first: Cell, following: Iterator[Cell] | None) -> list[Verdict]:
        """Play the rounds of one start, and settle them. Return their first verdicts."""
        self._worklog.begin(first, f"trying {first}")
        is_alone = following is None and self._needs_to_be_alone(first)
        async with self._service.turns.alone() if is_alone else nullcontext():
            rest = iter(()) if is_alone else following
            verdicts, _ = await self._play_start(first, self._limits, rest, is_repeat=False)
        self._worklog.end()
        await self._settle_all(verdicts)
        return verdicts

    async def _settle_all(self, verdicts: Sequence[Verdict]) -> None:
        history = [each.played.cell for each in verdicts]
        self._unsettled |= {(history[at], *history[:at]): e for at, e in enumerate(verdicts)}
        # Of the cells with one cause, that with the fewest troubles is confirmed.
        for at, each in sorted(enumerate(verdicts), key=lambda e: len(history[e[0]].troubles)):
            cell = each.played.cell
            self._settle(cell, history[:at], await self._confirmed(each, history[:at]))
            is_missed = cell in self._essential and each.played.unreached and not each.errors
            if (each.played.is_void or is_missed) and cell not in self._retried:
                self._retried.add(cell)
                self._agenda.put_first(cell)

    def _needs_to_be_alone(self, cell: Cell) -> bool:
        """Return True for an essential cell's last chance, which no other job may spoil."""
        return self._service.options.jobs > 1 and cell in self._retried and cell in self._essential

    def _is_foreseeable(self, cell: Cell) -> bool:
        """Return True if a trouble like that of a cell has done harm, so that others tell more."""
        if cell.bad_record is not None:
            return self._is_blocked_by_bad_record
        if any(each != cell and cell.includes(each) for each in self._suspects):
            return True
        return any(each.is_accepted for each in self._verdicts_on_parts(cell))

    def _verdicts_on_parts(self, cell: Cell) -> list[Verdict]:
        """Return those on the cells that have fewer of a cell's troubles, or smaller sizes."""
        return [self.verdicts[e] for e in self.verdicts if e != cell and cell.includes(e)]

    async def _play_start(
        self, first: Cell, limits: Limits, following: Iterator[Cell] | None, *, is_repeat: bool
    ) -> tuple[list[Verdict], float]:
        """Play rounds on one start. Return their verdicts, and the service's longest silence.

        The first cell is followed by waiting ones, unless `following` says by which.
        """
        options = self._service.options
        nodes = CLUSTER_NODES_MIN if first.wants_cluster and options.allows_cluster else None
        settings = first.broker_settings

        def fits(cell: Cell) -> bool:
            if spoils(options.accepted, [each.cell for each in rounds], cell):
                return False
            if self._needs_to_be_alone(cell):
                return False
            is_alike = cell.wants_cluster == first.wants_cluster
            has_choice = options.nodes is None and options.allows_cluster
            # The essential cells get their final verdicts before the search begins.
            is_past = first in self._essential and cell not in self._essential
            if is_past and self._budget.left_s < math.inf:
                return False
            return not cell.needs_new_broker and (is_alike or not has_choice)

        rounds: list[Played] = []
        lacking: set[int] = set()  # the rounds that ended without all their results
        async with start_service(self._service, limits, nodes=nodes, settings=settings) as live:
            cell: Cell | None = first
            while cell is not None:
                began_s = trio.current_time()
                cut_s = math.inf if is_repeat else self._budget.cut_s(cell)
                played = replace(await play(live, cell, cut_s), earlier=[e.cell for e in rounds])
                harm = self._harm(live, live.ledger.last_changed)[played.number]
                verdict = self._judge(played, harm, self._trails(live))
                rounds.append(self._slimmed(verdict))
                if not is_repeat:
                    self._unsettled[cell, *played.earlier] = verdict
                    # A failure's waits say nothing about the machine.
                    if not (verdict.errors or verdict.is_accepted):
                        self._budget.note_round(cell, trio.current_time() - began_s)
                is_blocked = cell.bad_record is not None and played.end != "finished"
                self._is_blocked_by_bad_record |= is_blocked
                lacking |= {played.number} if harm.missing else set()
                can_go_on = self._service.is_continuing and is_fit_to_go_on(played, harm)
                if cell.is_last or not can_go_on:
                    break
                copies = sum(each.cell.backlog_copies for each in rounds)
                is_full = copies * self._service.profile.seed_records > START_RECORDS_MAX
                if following is not None:
                    cell = next(following, None)
                elif not self._can_wait(verdict) or self._service.turns.should_leave or is_full:
                    break
                elif (cell := self._agenda.take(fits)) is not None:
                    self._worklog.begin(cell, f"trying {cell}")
                    if not verdict.errors:
                        slim = replace(verdict, played=rounds[-1])
                        self._settle(played.cell, played.earlier, slim)
            if not is_repeat:
                last = rounds[-1].cell
                self._worklog.begin(last, f"waiting for the last results of {last}")
            rounds = await conclude(live, rounds)
        trails, harms = self._trails(live), await self._last_harm(live)
        self._has_late_results |= any(not harms[each].missing for each in lacking)
        verdicts = [self._judge(each, harms[each.number], trails) for each in rounds]
        return verdicts, live.progress.longest_wait_s

    def _can_wait(self, verdict: Verdict) -> bool:
        """Note a round's verdict. Return False if it should be confirmed before any other round."""
        if verdict.errors:
            self._suspects.add(verdict.played.cell)
        is_new = bool(verdict.errors) and verdict.cause not in self._causes
        return not is_new or self._has_late_results or not self._time_to_confirm_s(verdict)

    def _time_to_confirm_s(self, verdict: Verdict) -> float:
        """Return how long the repeats of a suspicion may take, or 0 if it must stay a warning."""
        cell, left_s = verdict.played.cell, self._budget.left_s
        if cell in self._essential and not self._has_failed:
            return math.inf
        if self._confirmations >= CONFIRMATIONS_MAX:
            return 0.0
        if not self._has_failed and not self._is_overdue:
            return math.inf
        return left_s if repeats_of(cell) * self._repeat_s(cell) <= left_s else 0.0

    def _repeat_s(self, cell: Cell) -> float:
        return self._service.profile.pace.start_s + self._budget.round_s(cell)

    async def _last_harm(self, live: LiveService) -> dict[int, Harm]:
        pages = list(live.ledger.pages.values())
        harms = self._harm(live, pages)
        if any(each.wrong for each in harms.values()) and self._controls < CONTROLS_MAX:
            self._controls += 1
            await control_run(self._service)
            return self._harm(live, pages)
        return harms

    def _harm(self, live: LiveService, pages: Sequence[Page]) -> dict[int, Harm]:
        assert self._service.baseline is not None, "the calm run has succeeded"
        return self._service.baseline.harm_by_round(pages, live.reading.read_topics)

    def _trails(self, live: LiveService) -> Trails:
        baseline, now_s = self._service.baseline, time.monotonic()
        assert baseline is not None, "the calm run has succeeded"
        return Trails(live.log, live.ledger, baseline, live.round_count, now_s)

    def _judge(self, played: Played, harm: Harm, trails: Trails) -> Verdict:
        return judge_round(
            self._service.options, Round(played, self._service.profile, harm, trails)
        )

    def _slimmed(self, verdict: Verdict) -> Played:
        """Drop what no report will show, so that memory follows only the results."""
        played = verdict.played
        has_finding = any(each.level != "note" for each in verdict.findings)
        if played.cell in self._detailed or has_finding or played.is_void:
            return played
        left_out = played.moments_left_out + len(played.timeline)
        return replace(played, timeline=(), moments_left_out=left_out, output="")

    async def _confirmed(self, verdict: Verdict, earlier: Sequence[Cell]) -> Verdict:
        """Return the final verdict on a round, which followed `earlier` ones on its start."""
        cell = verdict.played.cell
        if not verdict.errors:
            self._suspects.discard(cell)
            return verdict
        self._suspects.add(cell)
        async with self._confirming:
            if known := self._causes.get(verdict.cause) or self._harmful_part(verdict):
                return replace(verdict, same_as=str(known))
            found, began_s = unconfirmed(verdict), trio.current_time()
            if limit_s := self._time_to_confirm_s(verdict):
                with trio.move_on_after(limit_s):
                    found = await self._confirm(verdict, earlier)
                self._worklog.end()
                if limit_s < math.inf:
                    self._budget.charge(trio.current_time() - began_s)
                self._is_overdue |= cell not in self._essential and self._budget.left_s <= 0
            return found

    async def _confirm(self, verdict: Verdict, earlier: Sequence[Cell]) -> Verdict:
        cell = verdict.played.cell
        self._confirmations += 1
        before_s = self._worklog.seconds(cell)
        self._worklog.begin(cell, f"confirming the failure in {cell}")
        async with self._service.turns.alone():
            found, slow_s = await self._confirm_smallest(verdict)
            blamed = None
            if earlier and not found.errors and slow_s is None:
                blamed = await confirm_history(verdict, earlier, self._repeat)
            if blamed is not None and not blamed.history:
                found, blamed = blamed, None
        if not found.errors and blamed is None and slow_s is None:
            self._service.turns.note_false_alarm()
        self._worklog.end()
        self._has_failed |= bool(found.errors) or blamed is not None
        if blamed is not None:
            culprit = blamed.played.cell
            self._worklog.hand_over(self._worklog.seconds(cell) - before_s, cell, culprit)
            self._suspects.add(culprit)
            self._causes.setdefault(blamed.cause, culprit)
            self._settle(culprit, blamed.history, blamed)
            # Alone, the later cell has passed all its repeats.
            found = replace(found, findings=found.findings[len(verdict.errors) :])
        if slow_s is not None:
            limits = zip(self._limits, self._thorough, strict=True)
            self._limits = Limits(*(min(max(a, SLOW_MARGIN * slow_s), b) for a, b in limits))
        if not found.errors:
            self._suspects.discard(cell)
            return found
        known = self._causes.get(found.cause)
        for cause in (verdict.cause, found.cause):
            self._causes.setdefault(cause, known or found.played.cell)
        found = replace(found, same_as=None if known is None else str(known))
        if not cell.is_drawn or (reduced := found.played.cell) == cell:
            return found
        # The failure is reported under the name that has its smallest sizes.
        self._suspects.add(reduced)
        self._agenda.discard(reduced)
        self._settle(reduced, (), found)
        return replace(verdict, same_as=str(known or reduced))

    async def _confirm_smallest(self, verdict: Verdict) -> Repeated:
        """Confirm a failure with the smallest sizes that showed it in time, or else as it is."""
        cell, least = verdict.played.cell, verdict
        spare_s = self._budget.left_s - repeats_of(cell) * self._repeat_s(cell)
        deadline = trio.current_time() + max(spare_s, 0.0 if self._has_failed else REDUCTION_S)
        passed: set[Cell] = set()

        async def fails(other: Cell) -> bool:
            nonlocal least
            if self._has_passed(other) or not self._is_possible(other):
                return False
            if trio.current_time() + self._repeat_s(other) > deadline:
                return False
            again = (await self._repeat(other, is_thorough=False)).verdict
            if again.errors and again.errors[0].rule == verdict.errors[0].rule:
                least = again
                return True
            passed.add(other)
            return False

        # A kept failure has been reduced by the run that found it.
        if cell.is_drawn and cell not in self._essential:
            with trio.move_on_at(deadline):
                await smallest(cell, fails)
        for each in [least, verdict] if least is not verdict else [verdict]:
            parts = (e for e in each.played.cell.parts if e not in {*self.verdicts, *passed})
            cheap = [e for e in parts if self._is_possible(e) and not is_long_wait(e)]
            if (found := await confirm(each, cheap, self._repeat)).verdict.errors:
                break
        return found

    def _has_passed(self, cell: Cell) -> bool:
        verdict = self.verdicts.get(cell)
        return verdict is not None and not (verdict.errors or verdict.played.unreached)

    def _harmful_part(self, verdict: Verdict) -> Cell | None:
        """Return the cell that explains a pair, if one of its troubles does that harm alone."""
        alone = self._verdicts_on_parts(verdict.played.cell)
        alike = (e for e in alone if e.errors and e.errors[0].rule == verdict.errors[0].rule)
        return next((self._causes.get(each.cause) for each in alike), None)

    def _is_possible(self, cell: Cell) -> bool:
        profile, has_cluster = self._service.profile, self._service.options.allows_cluster
        return not (why_illegal(cell) or why_impossible(cell, profile, has_cluster))

    async def _repeat(self, *cells: Cell, is_thorough: bool) -> Repeated:
        limits = self._thorough if is_thorough else self._limits
        verdicts, wait_s = await self._play_start(cells[0], limits, iter(cells[1:]), is_repeat=True)
        # If an earlier round has ended the start, the last cell has shown nothing.
        verdict = verdicts[-1] if len(verdicts) == len(cells) else Verdict(verdicts[-1].played)
        return Repeated(verdict, wait_s if wait_s >= min(self._limits) else None)

    def _settle(self, cell: Cell, others: Sequence[Cell], verdict: Verdict) -> None:
        """Note the final verdict on a round, which has shared its start with `others`."""
        self._unsettled.pop((cell, *others), None)
        self.verdicts.add(cell, others, verdict, self._worklog.seconds(cell))
        self._on_verdict(cell)
