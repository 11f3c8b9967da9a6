"""Brings about the moment of a cell, and makes its call fail.

The call is held while the trouble is set up, so that nothing depends on a millisecond. Only a
service that calls nothing while it works needs a timed moment.
"""

from __future__ import annotations

import signal
import time
from contextlib import ExitStack
from math import ceil
from typing import TYPE_CHECKING, Final

import trio

from kbroker.harness.control.drills.timeline import Noted
from kbroker.testing.drills.service.events.habits import TIMER_S
from kbroker.testing.drills.service.events.trace import Held, Troubled
from kbroker.testing.drills.service.plan.waiting import AUTO_COMMIT_S, GAPS, SUSPECT_LOST_S
from kbroker.testing.drills.service.seed.inputs import in_batches, visible
from kbroker.testing.drills.service.troubles.cells import (
    LONG_OUTAGE_S,
    OUTAGE_S,
    CallFault,
    Incident,
    Phase,
    Site,
)

from .instances import FIRST

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.client.cluster import TopicPartition
    from kbroker.testing.drills.service.judge.ledger import Page
    from kbroker.testing.drills.service.seed.inputs import Input, Portions
    from kbroker.testing.drills.service.troubles.cells import Cell

    from .calls import Call, Trap
    from .instances import Stopping
    from .session import Session

POLL_S: Final = 0.002  # no event says that a fetch was served before the checker has caught up
WORK_S_MIN: Final = 0.005  # for records to pass from a client's buffer to its handler
TIMER_MARGIN_S: Final = 0.3
TRICKLE_S: Final = 0.04  # between two records while a moment is awaited
DUE_AT: Final = 0.3  # the share of the work after which a pause or a stop begins


class Unreached(Exception):
    """The trouble of a cell could not be made. The message is a clause that says why."""


class Trouble:
    """The trouble of one round, as the steps from which `incidents.py` puts it together."""

    def __init__(self, session: Session, cell: Cell, page: Page, portions: Portions) -> None:
        self.session, self.cell = session, cell
        self.call: Call | None = None
        self.is_reached = False
        self.stopping: Stopping | None = None
        self.shares_no_group = False  # a second instance has read the input without a group
        self.during, self.meanwhile = portions.during, portions.meanwhile
        self.traps = ExitStack()
        self._page = page
        self._pace = session.service.habits.pace
        self._began_s = 0.0
        self._exit_count = session.instances.exit_count
        self._share = 0.0  # of the copy, that began the work
        self._ends: dict[TopicPartition, int] = {}  # of the input, before the last portion

    def keep_back(self, count: int) -> None:
        """Let only `count` inputs begin the work, and the others come while the trouble lasts."""
        self.during, self.meanwhile = self.during[:count], self.during[count:] + self.meanwhile

    async def feed_meanwhile(self, share: float = 1.0) -> None:
        """Write a share of the input that is left for the time of the trouble, in batches."""
        count = ceil(share * len(self.meanwhile))
        inputs, self.meanwhile = self.meanwhile[:count], self.meanwhile[count:]
        for each in in_batches(inputs):
            await self.session.feed(self._page, each)

    async def feed_and_wait_served(self, inputs: list[Input], limit_s: float) -> bool:
        """Write inputs, and return True as soon as the service was sent some of them."""
        await self._note_ends()
        await self.session.feed(self._page, inputs)
        return await self._wait_served(limit_s)

    def note(self, text: str) -> None:
        """Note what was done to the group or the cluster."""
        self.session.trace.add(Troubled(time.monotonic(), text))
        self._add_to_timeline(text)

    def _add_to_timeline(self, text: str) -> None:
        self.is_reached = True
        self.session.stage.drilling.timeline.add(
            Noted(time.monotonic(), "trouble", "kbroker", text)
        )

    async def reach(self, *, needs_fetch: bool = True) -> None:
        """Return at the moment, with its call held or its outage begun. Raises Unreached."""
        moment, fault = self.cell.moment, self.cell.fault
        if moment.callee in (Site.IDLE, Site.BUSY):
            self.keep_back(0)
        elif moment.phase is Phase.START:
            await self._reach_in_start()
        elif moment.phase is Phase.STOP:
            await self._reach_in_stop()
        elif moment.callee is Site.WORK:
            await self._reach_by_time(moment.number / 100, needs_fetch=needs_fetch)
        else:
            await self._reach_call()
        self._began_s = trio.current_time()
        if self.call is None:
            return
        if (self.cell.incident and not fault.is_outage) or fault is CallFault.DELAYED:
            offered = (self.call.request and self.call.request.offered) or {}
            is_trouble = fault is CallFault.DELAYED
            held = Held(time.monotonic(), self.call.callee, self.call.ids, offered, is_trouble)
            self.session.trace.add(held)
        if self.cell.incident is Incident.REJECTION:
            # It precedes a link's outage, so that it also hits the dead letters of that.
            self.traps.enter_context(self.session.board.rejecting())
            self.note("Kafka began to reject writes")
        if not fault:
            return
        self._add_to_timeline(f"{fault}: {moment.call_text}")
        if fault.is_outage:
            self.session.board.begin_spell(self.call, fault)
            self.call.release(fault)
        if self.cell.incident and (fault.is_outage or fault is CallFault.DELAYED):
            await self._linger()

    async def release(self) -> None:
        """Let the call go on with its fault, and wait until that is over."""
        session, call, fault = self.session, self.call, self.cell.fault
        if call is None:
            return
        is_dead = self.cell.incident is Incident.SIGKILL
        if (fault.is_outage or fault is CallFault.DELAYED) and not is_dead:
            await trio.sleep_until(self._began_s + OUTAGE_S)
        if fault is CallFault.LONG_DOWN:
            # A service that exits has given up in a safe way, and would only do so again.
            rest_s = self._began_s + LONG_OUTAGE_S - trio.current_time()
            exit_count = self._exit_count
            await session.progress.allow(
                lambda _: session.instances.exit_count > exit_count, rest_s
            )
        if fault in (CallFault.SHORT, CallFault.SPLIT):
            session.board.begin_spell(call, fault)
            call.release(fault)
            await session.progress.allow(lambda state: state.is_committed, TIMER_S)
        # A call that hangs until its process is killed has never arrived.
        call.release(CallFault.RESET if is_dead and fault is CallFault.DELAYED else fault)
        session.board.end_spell()
        session.progress.renew()

    async def finish_stop(self, number: int) -> None:
        """Wait for an instance that has got SIGTERM, and clear away what it has left."""
        instances = self.session.instances
        stopping = await instances.wait_terminated(number, self.session.grace_s)
        self.stopping = self.stopping or stopping
        await instances.clear_away(number)

    async def _linger(self) -> None:
        """Give a service the time to go on as if the call had succeeded, as a faulty one does."""
        pace = self._pace
        await self.feed_meanwhile(0.5)
        is_kill = self.cell.incident is Incident.SIGKILL
        await trio.sleep(TIMER_S + (pace.work_s + pace.commit_lag_s if is_kill else 0.0))

    async def _reach_call(self) -> None:
        session, callee = self.session, self.cell.moment.callee
        if callee is Site.FETCH:
            self.keep_back(1)  # which ends the fetch that waits already
        await self._note_ends()
        trap = self._arm(self._is_of_work)
        await session.feed(self._page, self._take_during())
        limit_s = SUSPECT_LOST_S + GAPS * self._pace.work_s + 2 * self._pace.commit_lag_s
        if callee is Site.DUE_COMMIT and await self._wait_served(limit_s):
            await self._pause_until_timer(trap)
        spare = len(self.meanwhile) // 2
        with trio.move_on_after(limit_s + (AUTO_COMMIT_S if callee is Site.HEARTBEAT else 0)):
            while trap.call is None:
                with trio.move_on_after(TRICKLE_S):
                    await trap.sprung.wait()
                # A client with one connection, such as sarama, queues its commit behind a fetch
                # that waits for records. In production, new records end that wait.
                if trap.call is None and len(self.meanwhile) > spare:
                    with trio.CancelScope(shield=True):
                        await self.feed_meanwhile(1 / len(self.meanwhile))
        self._take(trap)

    async def _pause_until_timer(self, trap: Trap) -> None:
        """Stop the service within its work, so that its timer for commits falls due there.

        In production, a slow record or the garbage collector does that some day.
        """
        instances = self.session.instances
        await self._work_until(DUE_AT, trap)
        if trap.call is None:
            await instances.send(FIRST, signal.SIGSTOP)
            await trio.sleep(min(self._pace.commit_lag_s, AUTO_COMMIT_S) + TIMER_MARGIN_S)
            await instances.send(FIRST, signal.SIGCONT)

    async def _reach_by_time(self, share: float, *, needs_fetch: bool = True) -> None:
        """Return after a share of the work, or at the commit that would finish it."""
        await self._note_ends()
        left = dict(self._ends)  # the offsets that commits have yet to reach
        for each in self.during:
            for record in visible([each.entry]):
                where = (each.topic, record.partition or 0)
                left[where] = left.get(where, 0) + 1
        left = {at: end for at, end in left.items() if end > self._ends.get(at, 0)}

        def finishes(call: Call) -> bool:
            offered = call.request.offered if call.request else None
            for at, offset in (offered or {}).items():
                if offset >= left.get(at, offset + 1):
                    del left[at]
            return offered is not None and not left

        trap = self.traps.enter_context(self.session.board.trap(finishes))
        await self.session.feed(self._page, self._take_during())
        limit_s = SUSPECT_LOST_S + GAPS * self._pace.work_s if needs_fetch else TIMER_S / 4
        if not await self._wait_served(limit_s) and needs_fetch:
            raise Unreached("the service did not fetch its input")
        await self._work_until(share, trap)
        self.call = trap.call
        if trap.call is None:
            self.traps.close()

    async def _work_until(self, share: float, trap: Trap) -> None:
        with trio.move_on_after(max(share * self._share * self._pace.busy_s, WORK_S_MIN)):
            await trap.sprung.wait()

    async def _reach_in_start(self) -> None:
        session = self.session
        self.keep_back(0)
        await session.instances.terminate(FIRST)
        await self.finish_stop(FIRST)
        trap = self._arm()
        await session.instances.start(FIRST)
        with trio.move_on_after(SUSPECT_LOST_S + GAPS * self._pace.start_s):
            await trap.sprung.wait()
        self._take(trap)

    async def _reach_in_stop(self) -> None:
        session, instances = self.session, self.session.instances
        await self.feed_and_wait_served(self._take_during(), SUSPECT_LOST_S)
        trap = self._arm()
        await instances.terminate(FIRST)
        await session.progress.allow(
            lambda _: trap.call is not None or instances.supervisor.has_ended(FIRST),
            session.grace_s,
        )
        self._take(trap)

    def _take_during(self) -> list[Input]:
        inputs, self.during = self.during, []
        self._share = len(inputs) / len(self._page.copy.inputs)
        return inputs

    def _arm(self, is_wanted: Callable[[Call], bool] = lambda _: True) -> Trap:
        board, moment = self.session.board, self.cell.moment
        callee = Site.COMMIT if moment.callee is Site.DUE_COMMIT else moment.callee

        def wants(call: Call) -> bool:
            return call.callee == callee and is_wanted(call) and board.is_fit(call, self.cell)

        return self.traps.enter_context(board.trap(wants, moment.number))

    def _take(self, trap: Trap) -> None:
        if trap.call is None:
            raise Unreached(f"{self.cell.moment.call_text} did not come at that time")
        self.call = trap.call

    def _is_of_work(self, call: Call) -> bool:
        """Return False for a commit that covers none of the round's latest records."""
        inputs = self.session.reading.inputs
        if call.request is None or call.request.offered is None or not inputs:
            return True
        return any(call.request.offered.get(at, 0) > self._ends.get(at, 0) for at in inputs)

    async def _note_ends(self) -> None:
        await self.session.watch.look_at_brokers()
        self._ends = self.session.reading.input_ends

    async def _wait_served(self, limit_s: float) -> bool:
        reading, deadline = self.session.reading, trio.current_time() + limit_s
        while reading.inputs and trio.current_time() < deadline:
            await self.session.stage.catch_up()
            if any(reading.served.get(at, 0) > self._ends.get(at, 0) for at in reading.inputs):
                return True
            await trio.sleep(POLL_S)
        return not reading.inputs
