"""Runs the essential cells, which every run must try, and then others until time runs out.

Each job takes a cell from the `Agenda`, has the `CellRunner` start the service, and runs further
cells without a restart for as long as it can. Rounds with an error then go to the `Confirmer`,
which occupies one job.
"""

from __future__ import annotations

import math
from collections import Counter, deque
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.accepting.matching import spoils
from kbroker.drills.accepting.rechecking import cells_to_recheck
from kbroker.drills.round_verdicts import FinalVerdicts
from kbroker.harness.control.link import plain_nursery

from .agenda import Agenda
from .budget import Budget
from .cell_runner import CellRunner
from .confirmer import Confirmer
from .reproducing import unconfirmed
from .suspicions import Suspicions
from .worklog import Worklog

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from kbroker.drills.plan.schedule import Schedule
    from kbroker.drills.round_verdicts import Verdict
    from kbroker.drills.run.services.description import System
    from kbroker.drills.troubles.cells import Cell

    from .cell_runner import Rounds

ESSENTIAL_RETRIES: Final = 2  # a busy machine must not fail a service by making it miss a moment
GIVING_WAY_S: Final = 15.0  # that a job gets to stop its service when another must run alone
START_RECORDS_MAX: Final = 10_000  # backlog records on one start; their results slow later rounds


class Search:
    def __init__(
        self,
        system: System,
        schedule: Schedule,
        detailed: Collection[Cell],
        on_verdict: Callable[[Cell], None],
    ) -> None:
        """Prepare to try the cells of a schedule in order.

        Rounds of `detailed` cells keep their timeline even if they pass. `on_verdict` is called
        with a cell whenever its final verdict is added or changed.
        """
        self.verdicts = FinalVerdicts()  # each error in them has been confirmed
        # The user's kept sequences of cells that have not been run in full, each with the
        # reason once it has been tried.
        self.missed_histories = {tuple(each): "" for each in schedule.histories}
        self._system, self._on_verdict = system, on_verdict
        self._essential = schedule.essential
        self._histories = deque(self.missed_histories)
        self._suspected: deque[Verdict] = deque()  # the first is being confirmed
        self._retried: Counter[Cell] = Counter()  # how often each cell was put back after a miss
        # The rounds that await their final verdict, by their cell and those before it. An
        # interrupted run reports them without reruns.
        self._unsettled: dict[tuple[Cell, ...], Verdict] = {}

        in_histories = {cell for each in schedule.histories for cell in each}
        cells = [each for each in schedule.cells if each not in in_histories]
        self._budget = Budget(schedule, system.profile, system.options.jobs, system.slowdown)
        self._suspicions = Suspicions(self._essential, self.verdicts)
        self._agenda = Agenda(
            system, cells, self._essential, self._budget, self._suspicions.is_foreseeable
        )
        self._cell_runner, self._worklog = CellRunner(system, detailed), Worklog()
        self._confirmer = Confirmer(
            system,
            self._cell_runner,
            self._suspicions,
            self.verdicts,
            self._budget,
            self._worklog,
            [*self._histories],
        )

    @property
    def left_s(self) -> float:
        """The seconds that are left of the search's time budget."""
        return self._budget.left_s

    async def run(self) -> None:
        """Try the cells, and collect their final verdicts in `verdicts`. Raises UserError.

        If it is cancelled, `verdicts` has the rounds that were run until then.
        """
        options, tell = self._system.options, self._system.options.on_long_work
        if forecast := self._budget.forecast():
            tell(forecast)
        try:
            async with self._worklog.telling(tell, self._progress):
                async with plain_nursery() as jobs:
                    for _ in range(options.jobs):
                        jobs.start_soon(self._work)
                await self._recheck_accepted()
        finally:
            for (cell, *earlier), verdict in list(self._unsettled.items()):
                self._settle(cell, earlier, self._confirmer.without_reruns(verdict))

    async def _recheck_accepted(self) -> None:
        """Rerun the cells of accepted failures that have passed, since one pass may be luck."""
        options, worklog = self._system.options, self._worklog
        for number in range(1, len(options.accepted) + 1):
            for cells in cells_to_recheck(options, number, self.verdicts):
                last = cells[-1]
                worklog.begin(last, f"checking that the accepted failure in {last} is gone")
                verdict = (await self._cell_runner.rerun(*cells, is_thorough=False)).verdict
                worklog.end()
                if verdict.observed.cell != last:  # an earlier round has ended the start
                    break
                self.verdicts.add_repeat(last, unconfirmed(verdict), worklog.seconds(last))
                self._on_verdict(last)

    def _progress(self) -> str:
        tried = {*self.verdicts, *(each[0] for each in self._unsettled)}
        return self._budget.progress(tried, self._worklog.seconds)

    async def _work(self) -> None:
        """Run one job: take cells from the agenda and run them, until none is left."""
        while True:
            if self._histories:
                await self._try_history(self._histories.popleft())
            elif (cell := self._agenda.take_long()) is not None:
                await self._try_long(cell)
            elif (cell := self._agenda.take(lambda _: True)) is not None:
                await self._try(cell)
            elif (cell := self._agenda.take_long()) is not None:  # the short ones have run out
                await self._try_long(cell)
            else:
                return
            await self._system.turns.wait_free()

    async def _try(self, first: Cell) -> None:
        """Start the service, run a cell, and go on with other cells that need no restart."""
        self._worklog.begin(first, f"trying {first}")
        if self._needs_to_be_alone(first):
            async with self._system.turns.alone():
                verdicts = await self._run_start([first])
        else:
            limit_s = math.inf if first in self._essential else GIVING_WAY_S
            verdicts = await self._run_giving_way(first, limit_s, takes_more=True)
        await self._settle_all(verdicts)

    async def _try_history(self, cells: tuple[Cell, ...]) -> None:
        """Run a sequence of cells that the user has kept, without restarting the service.

        If the service needs a restart midway, the remaining cells go back to the agenda, and the
        sequence is noted in `missed_histories`.
        """
        self._worklog.begin(cells[0], f"trying {cells[0]}")
        verdicts = await self._run_start(cells)
        await self._settle_all(verdicts)
        reasons = [e.observed.unreached for e in verdicts if not (e.errors or e.is_reached)]
        if left := cells[len(verdicts) :]:
            reasons.append(f"the service needed a new start after {verdicts[-1].observed.cell}")
            self._agenda.put_first(*left)
        if reason := next(filter(None, reasons), None):
            self.missed_histories[cells] = reason
        else:
            self.missed_histories.pop(cells, None)

    async def _try_long(self, cell: Cell) -> None:
        """Run a cell that waits for minutes, on a start of the service that has no other cell.

        If another job must run alone meanwhile, the cell is cancelled and goes back to the agenda.
        """
        self._worklog.begin(cell, f"trying {cell}")
        with self._agenda.waiting():
            verdicts = await self._run_giving_way(cell, 0.0, takes_more=False)
        await self._settle_all(verdicts)

    async def _run_giving_way(
        self, first: Cell, limit_s: float, *, takes_more: bool
    ) -> list[Verdict]:
        """Run cells on one start, which is cancelled `limit_s` after a job asks to run alone.

        Returns the verdicts. After a cancellation, it returns only those with an error or a loss,
        and puts the last two cells back on the agenda.
        """
        begun = [first]
        with self._system.turns.giving_way(limit_s):
            return await self._run_start([first], begun if takes_more else None)
        self._worklog.end()
        left = (self._unsettled.pop((cell, *begun[:at]), None) for at, cell in enumerate(begun))
        harmed = {e.observed.cell: e for e in left if e is not None and (e.errors or e.has_loss)}
        # The last cell but one is run again too, since its harm may show only a round later.
        self._agenda.put_first(*(each for each in begun[-2:] if each not in harmed))
        return list(harmed.values())

    async def _run_start(
        self, cells: Sequence[Cell], taken: list[Cell] | None = None
    ) -> list[Verdict]:
        """Start the service, run cells until it needs a restart, and return their verdicts.

        If `taken` is a list, further cells are taken from the agenda, and are appended to it.
        """
        is_thorough = self._is_last_chance(cells[0])
        async with self._cell_runner.start(cells[0], is_thorough=is_thorough) as rounds:
            for cell in cells:
                if rounds.can_go_on:
                    verdict = await self._run_round(rounds, cell)
            while taken is not None and (more := self._take_next(rounds, verdict)) is not None:
                taken.append(more)
                self._worklog.begin(more, f"trying {more}")
                # The user need not wait for the end of the start, unless a result may still come.
                if not (verdict.errors or verdict.has_loss):
                    self._settle(verdict.observed.cell, verdict.observed.earlier, verdict)
                verdict = await self._run_round(rounds, more)
            last = rounds.cells[-1]
            self._worklog.begin(last, f"waiting for the last results of {last}")
        self._worklog.end()
        return rounds.verdicts

    async def _run_round(self, rounds: Rounds, cell: Cell) -> Verdict:
        """Run one cell, keep its provisional verdict, and tell the budget how long it took."""
        began_s = trio.current_time()
        verdict = await rounds.run_round(cell, self._budget.cut_s(cell))
        self._note(verdict)
        # A missing result may still come, and a start that ends now gets its final verdicts soon.
        if rounds.can_go_on and not verdict.has_loss:
            self._confirmer.announce(verdict)
        # A failed round waits until its time limit, which says nothing about the machine's speed.
        if not (verdict.errors or verdict.is_accepted):
            self._budget.note_round(cell, trio.current_time() - began_s)
        return verdict

    def _take_next(self, rounds: Rounds, last: Verdict) -> Cell | None:
        """Take the next cell for the running service, or return None if it should be stopped."""
        copies = sum(each.backlog_copies for each in rounds.cells)
        is_full = copies * self._system.profile.seed_records > START_RECORDS_MAX
        if is_full or not rounds.can_go_on or self._system.turns.should_leave:
            return None
        # A new error is confirmed at once, so that later rounds with that bug need no reruns.
        can_wait = self._suspected or self._cell_runner.has_late_results
        if not can_wait and self._suspicions.is_new(last) and self._confirmer.time_s(last):
            return None
        return self._agenda.take(partial(self._can_follow, rounds.cells))

    def _can_follow(self, earlier: Sequence[Cell], cell: Cell) -> bool:
        """Return True if a cell can be run after the `earlier` ones without a restart."""
        options, first = self._system.options, earlier[0]
        if cell.needs_new_broker or self._needs_to_be_alone(cell):
            return False
        if spoils(options.accepted, earlier, cell):
            return False
        # The essential cells get their final verdicts before the budget begins.
        is_past = first in self._essential and cell not in self._essential
        if is_past and self._budget.left_s < math.inf:
            return False
        has_choice = options.nodes is None and options.allows_cluster
        return cell.wants_cluster == first.wants_cluster or not has_choice

    def _needs_to_be_alone(self, cell: Cell) -> bool:
        """Return True if other jobs must pause while an essential cell gets another try."""
        is_retry = cell in self._retried and cell in self._essential
        return (is_retry and self._system.options.jobs > 1) or self._is_last_chance(cell)

    def _retries(self, cell: Cell) -> int:
        return ESSENTIAL_RETRIES if cell in self._essential else 1

    def _is_last_chance(self, cell: Cell) -> bool:
        """Return True if this is the last try to make an essential cell's trouble happen.

        Another miss would fail the run, so this try waits as long as the user allows.
        """
        return self._retried[cell] == ESSENTIAL_RETRIES

    async def _settle_all(self, verdicts: Sequence[Verdict]) -> None:
        """Give the rounds of a start their final verdicts, after rerunning those with an error.

        A cell whose trouble did not happen may go back to the agenda.
        """
        for each in verdicts:
            self._note(each)
        # Jobs often meet the same bug at once. Only one of them confirms, and the others search on.
        is_left_to_another = bool(self._suspected)
        # Of the cells with one bug, that with the fewest troubles is confirmed.
        for each in sorted(verdicts, key=lambda each: len(each.observed.cell.troubles)):
            observed, cell = each.observed, each.observed.cell
            if each.errors:
                self._confirmer.announce(each)
                self._suspected.append(each)
                continue
            self._suspicions.note_cleared(cell)
            self._settle(cell, observed.earlier, each)
            self._retry_if_missed(each)
        while self._suspected and not is_left_to_another:
            was_serial = self._system.turns.is_serial
            await self._confirm(self._suspected[0])
            self._suspected.popleft()
            if self._system.turns.is_serial and not was_serial:
                self._rerun_suspected()

    def _retry_if_missed(self, verdict: Verdict) -> None:
        """Put a cell back on the agenda if its round has shown nothing and it has retries left."""
        observed, cell = verdict.observed, verdict.observed.cell
        is_missed = cell in self._essential and not (verdict.is_reached or verdict.errors)
        if (observed.is_void or is_missed) and self._retried[cell] < self._retries(cell):
            self._retried[cell] += 1
            self._agenda.put_first(cell)

    def _rerun_suspected(self) -> None:
        """Put the cells with unconfirmed errors back on the agenda, once jobs run one at a time.

        The jobs may have caused those errors by disturbing each other, and rerunning them all would
        use up the limited number of confirmations.
        """
        for each in reversed(list(self._suspected)):
            observed = each.observed
            if observed.cell not in self._essential:  # those always get their reruns
                self._suspected.remove(each)
                self._unsettled.pop((observed.cell, *observed.earlier), None)
                self._suspicions.note_cleared(observed.cell)
                self._agenda.put_first(observed.cell)

    async def _confirm(self, suspect: Verdict) -> None:
        """Have the confirmer rerun a round with an error, and record the final verdicts."""
        verdict, elsewhere = await self._confirmer.rule(suspect)
        if elsewhere is not None:
            if not elsewhere.history:
                self._agenda.discard(elsewhere.observed.cell)
            self._settle(elsewhere.observed.cell, elsewhere.history, elsewhere)
        self._settle(suspect.observed.cell, suspect.observed.earlier, verdict)
        self._retry_if_missed(verdict)

    def _note(self, verdict: Verdict) -> None:
        """Keep a provisional verdict, which is reported if the run is interrupted."""
        self._unsettled[verdict.observed.cell, *verdict.observed.earlier] = verdict
        self._suspicions.note_round(verdict)

    def _settle(self, cell: Cell, others: Sequence[Cell], verdict: Verdict) -> None:
        """Record the final verdict on a cell. `others` are the cells run before it."""
        self._unsettled.pop((cell, *others), None)
        self._confirmer.announcer.close(cell, has_failed=bool(verdict.errors))
        self.verdicts.add(cell, others, verdict, self._worklog.seconds(cell))
        self._on_verdict(cell)
