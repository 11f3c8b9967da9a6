"""Injects a scenario's faults into a running service, going by their properties, not names."""

from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial
from typing import TYPE_CHECKING

import trio

from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.events import Held, IdleConnectionsClosed, Remarked
from kbroker.drills.faults.fault import OUTAGE_S, Timing
from kbroker.drills.faults.moments import Site
from kbroker.drills.faults.profile import TIMER_S
from kbroker.drills.plan.waiting import has_paused
from kbroker.drills.seed.inputs import portions_of
from kbroker.drills.timeline import Noted
from kbroker.harness.control.entries import Transaction

from .brokers import RoundBrokers
from .feed import RoundFeed
from .moment import MomentFinder
from .processes import RoundProcesses

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.drills.faults.context import Context
    from kbroker.drills.faults.fault import Action
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.faults.sizes import Size
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.run.services.interceptor import Call, Trap
    from kbroker.drills.run.system.live_system import LiveSystem
    from kbroker.drills.seed.inputs import Input
    from kbroker.harness.control.chaos.facts import Facts


class RoundContext:
    """Implements `Context`, the interface through which a fault acts on the running system.

    `faults/context.py` documents its methods, and those of `feed`, `processes` and `brokers`.
    """

    def __init__(self, live: LiveSystem, scenario: Scenario, feed: RoundFeed) -> None:
        self.live, self.scenario, self.feed = live, scenario, feed
        self.moment, self.profile = scenario.moment, live.profile
        self.processes = RoundProcesses(live, feed, self.remark)
        self.brokers = RoundBrokers(live)
        self.call: Call | None = None
        self._timing = scenario.call_fault and scenario.call_fault.timing
        self._traps = ExitStack()
        self._began_s = 0.0
        self._exit_count = live.instances.exit_count

    @property
    def request(self) -> Facts | None:
        return None if self.call is None else self.call.request

    def size(self, which: Size) -> float:
        return self.scenario.size(which)

    async def run_round(self) -> str | None:
        """Inject the scenario's faults, and leave the service running.

        Returns the reason if they could not be injected, or None. Raises ClientError or
        ControlError.
        """
        reason, faults = None, self.scenario.faults
        try:
            for each in faults:
                if each.prepare is not None:
                    with self.feed.changed_by(each):
                        await each.prepare(self)
                    self.feed.load.change_copies(partial(self._prepared, each.prepare))
            with self._traps:
                await next((e.action for e in faults if e.action), self._only_the_call)(self)
        except Unreached as error:
            reason = str(error)
            self.live.interceptor.end_fault()
        self.feed.keep_back(0)  # if the moment never came, its input must still be written
        await self.processes.restore()
        await self.feed.write_rest()
        unusual = self.scenario.unusual_input
        if self.scenario.has_action and unusual and unusual.lasts_s:
            await self.sleep(unusual.lasts_s)  # its input has come only now
        return reason

    async def _prepared(self, prepare: Action, page: Page) -> list[Input]:
        """Return one copy of the sample input, as changed by a fault's `prepare` function."""
        portions = portions_of(page.copy.inputs)
        feed = RoundFeed(self.live, page, portions)
        await prepare(RoundContext(self.live, self.scenario, feed))
        self.feed.doubled |= feed.doubled
        inputs = [*portions.before, *feed.during, *feed.meanwhile, *feed.after]
        return [_with_own_transaction(each, page) for each in inputs]

    async def _only_the_call(self, _: Context) -> None:
        """Hold and release the targeted call, for faults that need no steps of their own."""
        await self.reach()
        await self.feed.write()
        await self.release()
        if self.scenario.call_fault is None and self.moment.callee is not Site.BUSY:
            await self.sleep(self.scenario.lasts_s, since_moment=True)

    async def reach(self, *, needs_fetch: bool = True) -> None:
        live, scenario, timing = self.live, self.scenario, self._timing
        finder = MomentFinder(live, scenario, self.feed, self.processes, self._traps)
        self.call = call = await finder.reach(needs_fetch=needs_fetch)
        self._began_s = trio.current_time()
        if call and (
            timing is Timing.HANG or (scenario.has_action and timing is not Timing.OUTAGE)
        ):
            offered = (call.request and call.request.offered) or {}
            fault = scenario.faulty if timing is Timing.HANG else None
            live.log.add(Held(trio.current_time(), call.callee, call.ids, offered, fault))
        if self.moment.callee is not Site.BUSY:  # there, `streamed` begins the filters
            # Filters begin before a link's outage, to also hit the dead letters that it causes.
            self._traps.enter_context(self.filtering())
        if call is None or scenario.faulty is None:
            return
        self._add_to_timeline(f"{scenario.faulty}: {self.moment.call_text}")
        if timing is Timing.OUTAGE:
            condition = scenario.call_fault and scenario.call_fault.condition
            if condition and condition.pauses_sessions:
                await self.brokers.perform("extend_sessions", seconds=scenario.faulty.lasts_s)
            live.interceptor.begin_fault(call, scenario.faulty)
            call.release(scenario.faulty)
        if scenario.has_action and timing in (Timing.OUTAGE, Timing.HANG):
            await self._linger()

    async def release(self) -> None:
        live, call, timing = self.live, self.call, self._timing
        fault, is_dead = self.scenario.faulty, self.scenario.kills
        if call is None:
            return
        if fault is not None and timing in (Timing.OUTAGE, Timing.HANG):
            async with self.feed.trickling():
                await self._wait_out(fault.lasts_s)
        if fault is not None and timing is Timing.UNTIL_COMMIT:
            live.interceptor.begin_fault(call, fault)
            call.release(fault)
            await live.progress.allow(lambda state: state.is_committed, TIMER_S)
        if is_dead:
            await live.sandbox.catch_up()
        commits = live.round.summary.commits
        # A call that hangs until its process is killed has never arrived.
        call.release(fault, is_dropped=is_dead and timing is Timing.HANG)
        live.interceptor.end_fault()
        if is_dead and call.callee in (Site.COMMIT, Site.END) and call.is_carried_out:
            # The commit is in the broker, and must be stored before its member is removed.
            await live.progress.expect(lambda: live.round.summary.commits > commits, TIMER_S)
        live.progress.renew()

    @contextmanager
    def filtering(self) -> Iterator[None]:
        """Apply each fault's `request_filter` to the service's Kafka requests during the block."""
        try:
            for each in self.scenario.faults:
                if each.request_filter is not None:
                    self.live.interceptor.begin_filter(each)
                    self.remark(each.story_clause)
            yield
        finally:
            self.live.interceptor.end_filters()

    def holding(self, site: Site | None) -> AbstractContextManager[Trap]:
        return self.live.interceptor.trap(lambda call: call.callee is site)

    def close_idle_links(self) -> None:
        for link, relay in self.live.interceptor.relays.items():
            if relay.close_idle():
                self.live.log.add(IdleConnectionsClosed(trio.current_time()))
                self.remark(f"{link} closed its idle connections")

    def remark(self, text: str) -> None:
        self.live.log.add(Remarked(trio.current_time(), text))
        self._add_to_timeline(text)

    async def sleep(self, seconds: float, *, since_moment: bool = False) -> None:
        await trio.sleep_until((self._began_s if since_moment else trio.current_time()) + seconds)
        self.live.progress.renew()

    async def wait_paused(self, limit_s: float) -> None:
        pace = self.live.pace
        await self.live.progress.allow(lambda state: has_paused(state, pace), limit_s)

    async def wait_settled(self) -> None:
        await self.live.progress.wait(lambda state: not state.is_rebalancing, lines=False)
        await self.live.wait_paused()

    async def _wait_out(self, lasts_s: float) -> None:
        if not self.scenario.kills:
            await self.sleep(min(lasts_s, OUTAGE_S), since_moment=True)
        if lasts_s > OUTAGE_S:
            # A service that exits has given up in a safe way, and would only do so again.
            await self.live.progress.allow(
                lambda _: self.live.instances.exit_count > self._exit_count,
                self._began_s + lasts_s - trio.current_time(),
            )

    async def _linger(self) -> None:
        """Write input and wait, so that a buggy service can go on as if its call had succeeded."""
        pace = self.live.pace
        await self.feed.write(0.5)
        await trio.sleep(
            TIMER_S + (pace.work_s + pace.commit_lag_s if self.scenario.kills else 0.0)
        )

    def _add_to_timeline(self, text: str) -> None:
        noted = Noted(trio.current_time(), "fault", "kbroker", text)
        self.live.sandbox.monitor.timeline.add(noted)


def _with_own_transaction(given: Input, page: Page) -> Input:
    """Make a transaction's name unique to one copy of the sample input, so it ends no other."""
    if not (isinstance(entry := given.entry, Transaction) and entry.name):
        return given
    return given._replace(entry=entry._replace(name=f"{entry.name}-{page.copy.number}"))
