"""Drives a service to the point at which a scenario injects its faults, such as a commit.

That call of the service is held while the fault is set up, so there is no race. Only a service that
makes no calls while it works needs a point that is chosen by time.
"""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.faults import aims
from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.events import Remarked
from kbroker.drills.faults.moments import CallMoment, Phase, Site
from kbroker.drills.faults.profile import HEARTBEAT_S, TIMER_S
from kbroker.drills.plan.waiting import AUTO_COMMIT_S, GAPS, SUSPECT_LOST_S
from kbroker.drills.run.services import leftovers
from kbroker.drills.run.services.instances import FIRST
from kbroker.drills.seed.inputs import visible

from .brokers import RoundBrokers
from .feed import TRICKLE_S
from .slow_motion import work_slowly

if TYPE_CHECKING:
    from collections.abc import Callable
    from contextlib import ExitStack

    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.run.services.interceptor import Call, Trap
    from kbroker.drills.run.system.live_system import LiveSystem

    from .feed import RoundFeed
    from .processes import RoundProcesses

WORK_S_MIN: Final = 0.005  # for records to pass from a client's buffer to its handler


class MomentFinder:
    def __init__(
        self,
        live: LiveSystem,
        scenario: Scenario,
        feed: RoundFeed,
        processes: RoundProcesses,
        traps: ExitStack,
    ) -> None:
        """Prepare to drive the service to the point at which `scenario` injects its faults.

        A call that is caught there is held until it is released, or `traps` is closed.
        """
        self._live, self._scenario, self._feed = live, scenario, feed
        self._processes, self._traps = processes, traps
        self._moment, self._pace = scenario.moment, live.pace
        # It grows in a thorough start, since missing an essential fault fails the run.
        self._patience_s = max(SUSPECT_LOST_S, live.limits.lost_s - self._pace.start_s)

    async def reach(self, *, needs_fetch: bool) -> Call | None:
        """Drive the service to the scenario's injection point, and return the held call, if any.

        Raises Unreached if the service does not get there.
        """
        moment = self._moment
        if moment.callee in (Site.IDLE, Site.BUSY):
            self._feed.keep_back(0)
            await self._feed.load.flood()
            return None
        if self._feed.load.gap_s:
            self._feed.keep_back(1)
        if moment.callee is Site.WORK:
            return await self._by_time(moment.number / 100, needs_fetch=needs_fetch)
        ways = {Phase.START: self._in_start, Phase.STOP: self._in_stop}
        phase = Phase.START if moment.is_in_fresh_start else moment.phase
        if (call := (await ways.get(phase, self._at_work)()).call) is None:
            raise Unreached(f"{moment.call_text} did not come at that time")
        return call

    async def _at_work(self) -> Trap:
        feed, callee = self._feed, self._moment.callee
        if callee is Site.FETCH:
            feed.keep_back(1)  # which ends the fetch that waits already
        await feed.note_ends()
        trap = self._arm(self._is_of_work)
        if self._moment.is_in_rejoin:
            await self._evict()
            if callee is Site.OFFSETS:
                # If a commit rather than a heartbeat tells it, franz-go keeps its positions.
                await trap.wait(HEARTBEAT_S + TIMER_S)
        limit_s = self._patience_s + GAPS * self._pace.work_s + 2 * self._pace.commit_lag_s
        if callee is Site.DUE_COMMIT:
            self._processes.remark(f"instance {FIRST} was slowed down")
            is_last = self._scenario.kills and self._scenario.call_fault is None
            await work_slowly(self._live, feed, trap, limit_s, is_last=is_last)
        else:
            await feed.begin_work()
        spare = len(feed.meanwhile) // 2
        needs_heartbeat = callee is Site.HEARTBEAT or self._moment.is_in_rejoin
        # The pace has only the commits of the input, and another group may have a timer.
        needs_timer = needs_heartbeat or bool(self._moment.aim)
        deadline = trio.current_time() + limit_s + AUTO_COMMIT_S * needs_timer
        # A client with one connection, such as sarama, queues its commit behind a fetch that waits
        # for records. In production, new records end that wait.
        pause_s = feed.load.gap_s or TRICKLE_S
        deadline += feed.load.gap_s
        await trap.wait(pause_s)
        while trap.call is None and len(feed.meanwhile) > spare and trio.current_time() < deadline:
            await feed.write(1 / len(feed.meanwhile))
            await trap.wait(pause_s)
        if self._scenario.service or self._moment.aim:
            # Only some records of the seed may lead to that service, group or topic.
            await trap.wait(TIMER_S + self._pace.work_s + self._pace.commit_lag_s)
            if trap.call is None and callee is not Site.DUE_COMMIT and await feed.load.add_copy():
                deadline = trio.current_time() + limit_s
        await trap.wait(deadline - trio.current_time())
        return trap

    async def _evict(self) -> None:
        brokers = RoundBrokers(self._live)
        log = self._live.log
        await brokers.evict(
            brokers.groups, lambda text: log.add(Remarked(trio.current_time(), text))
        )

    async def _by_time(self, share: float, *, needs_fetch: bool) -> Call | None:
        """Write input, and wait for the fraction `share` of the usual processing time.

        If the commit that completes this input comes first, it is held and returned.
        """
        feed = self._feed
        await feed.note_ends()
        left = dict(feed.ends)  # the offsets that commits have yet to reach
        for each in feed.during:
            for record in visible([each.entry]):
                where = (each.topic, record.partition or 0)
                left[where] = left.get(where, 0) + 1
        left = {at: end for at, end in left.items() if end > feed.ends.get(at, 0)}

        def finishes(call: Call) -> bool:
            offered = call.request.offered if call.request else None
            for at, offset in (offered or {}).items():
                if offset >= left.get(at, offset + 1):
                    del left[at]
            return offered is not None and not left

        trap = self._traps.enter_context(self._live.interceptor.trap(finishes))
        await feed.begin_work()
        limit_s = self._patience_s + GAPS * self._pace.work_s if needs_fetch else TIMER_S / 4
        if not await feed.wait_served(limit_s) and needs_fetch:
            raise Unreached("the service did not fetch its input")
        await trap.wait(max(share * feed.work_share * self._pace.busy_s, WORK_S_MIN))
        if trap.call is None:
            self._traps.close()
        return trap.call

    async def _in_start(self) -> Trap:
        instances = self._live.instances
        self._feed.keep_back(0)
        await instances.terminate(FIRST)
        await self._processes.finish_stop(FIRST)
        if self._moment == CallMoment(Site.CREATE, self._moment.number, Phase.FIRST):
            await self._undo_first_start()
        await self._feed.load.flood()
        if self._moment.callee is Site.PRODUCER_ID:
            await self._feed.write(0.5)  # some producers ask only when they have a record
        trap = self._arm()
        await instances.start(FIRST)
        await trap.wait(self._patience_s + GAPS * self._pace.start_s)
        return trap

    async def _undo_first_start(self) -> None:
        """Delete the empty topics that the service has created, so that it creates them again."""
        live = self._live
        own = live.interceptor.created_topics - {*live.system.template.all_topics}
        await leftovers.delete_if_empty(live.sandbox.hub, own)
        self._feed.keep_back_all()  # a service that starts at the end would skip it

    async def _in_stop(self) -> Trap:
        live, instances = self._live, self._live.instances
        await self._feed.note_ends()
        await self._feed.begin_work()
        await self._feed.wait_served(self._patience_s)
        trap = self._arm()
        await instances.terminate(FIRST)
        await live.progress.allow(
            lambda _: trap.call is not None or instances.supervisor.has_ended(FIRST),
            live.grace_s(live.target),
        )
        return trap

    def _arm(self, is_wanted: Callable[[Call], bool] = lambda _: True) -> Trap:
        interceptor, scenario = self._live.interceptor, self._scenario
        callee = Site.COMMIT if self._moment.callee is Site.DUE_COMMIT else self._moment.callee

        def wants(call: Call) -> bool:
            is_aimed_at = call.callee == callee and self._is_aimed_at(call)
            return is_aimed_at and is_wanted(call) and interceptor.is_fit(call, scenario)

        return self._traps.enter_context(interceptor.trap(wants, self._moment.number))

    def _is_aimed_at(self, call: Call) -> bool:
        aim, site = self._moment.aim, call.callee
        if not aim or call.request is None or not isinstance(site, Site):
            return True
        profile, reading = self._live.profile, self._live.reading
        patterns, known = profile.aims.get(site, ()), set[str]()
        if site in aims.OF_GROUPS:
            patterns, known = profile.groups, reading.group_ids
        elif site in aims.OF_PRODUCERS:
            patterns, known = profile.producers, reading.transactional_ids
        return bool(aims.fitting(aim, aims.names_in(site, call.request), patterns, known))

    def _is_of_work(self, call: Call) -> bool:
        """Return False if `call` is a commit that covers none of the latest input records."""
        if call.request is None or (offered := call.request.offered) is None:
            return True
        inputs = list(offered) if self._moment.aim else self._live.reading.inputs
        return not inputs or any(offered.get(at, 0) > self._feed.ends.get(at, 0) for at in inputs)
