"""Runs the scenarios in which one input topic at a time gets no records, while the others do.

A join may rightly wait for the quiet topic, and another order of the topics may rightly change the
results. So this input is not judged against the baseline run in the usual way. The service is
compared with itself instead: if it waits after the fault, it gets the same input again without the
fault.

- If it then does not wait, it fails. With a changelog, as in Kafka Streams, it gets a warning.
- If it waits again, that is a warning when each topic has results of its own and none combines two
  records. Otherwise it may be a join, and passes.
- If it ends with other results than in the baseline run, the scenario is not reached.

A compacted topic gets its records before it goes quiet, so that a table is complete when it is
needed.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.events.observations import Waited
from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.events import Remarked, UnusualInputWritten
from kbroker.drills.faults.moments import Phase
from kbroker.drills.faults.profile import TIMER_S
from kbroker.drills.plan.waiting import given_up, has_paused, round_end
from kbroker.drills.run.context.feed import RoundFeed
from kbroker.drills.run.context.round_context import RoundContext
from kbroker.drills.run.system.counting import follow_results
from kbroker.drills.seed.inputs import Portions

from .observation import with_stop
from .readiness import wait_ready_for_more

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.drills.events.observations import End, Observations
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.plan.waiting import State
    from kbroker.drills.run.system.live_system import LiveSystem

OTHER_RESULTS: Final = "the results depend on the order of the input topics, as those of a join may"
UNFINISHED: Final = "the service did not finish input whose topics came in another order"


class QuietTurns:
    """For each input topic in turn, injects a scenario's faults and then withholds its records."""

    def __init__(self, live: LiveSystem, observed: Observations) -> None:
        self._live, self._observations, self._scenario = live, observed, observed.scenario
        self._topics = live.system.template.topics

    async def run_round(self) -> Observations:
        """Withhold each input topic's records in turn, and return what the service then delayed.

        The service has caught up when this returns. Raises Unreached if its later results cannot be
        judged, and ClientError or ControlError if one of the drill's own operations fails.
        """
        if self._scenario.moment.phase is not Phase.FIRST:  # gives each topic a committed offset
            await self._write(page := self._open_page(), self._topics)
            await self._settle(page)
        waits: list[Waited] = []
        for topic in self._topics[self._scenario.load.skipped_topics :]:
            if (waited := await self._turn(topic, has_faults=True)) is None:
                continue
            is_avoidable = await self._turn(topic, has_faults=False) is None
            waits.append(waited._replace(is_avoidable=is_avoidable))
            if is_avoidable:
                break
        return replace(self._observations, waits=waits)

    async def _turn(self, topic: str, *, has_faults: bool) -> Waited | None:
        """Write the sample input once, with a period in which only `topic` gets no records.

        Returns the results and commits that the service held back meanwhile, or None.
        """
        live, page = self._live, self._open_page()
        others = [each for each in self._topics if each != topic]
        # A compacted topic must be loaded before other records refer to it, so it is written first
        # and is quiet afterwards.
        is_table = topic in live.system.template.compacted
        if is_table:
            await self._write(page, [topic])
            await live.progress.allow(self._has_paused, live.round.limits.lost_s)
        if has_faults:
            await self._make_faults(page)
        began_s = trio.current_time()
        live.log.add(Remarked(began_s, f"{topic} got no records, while the other topics went on"))
        await self._write(page, others)
        waited = await self._wait(page, topic, others, is_patient=has_faults)
        if not is_table:
            await self._write(page, [topic])
        await self._settle(page)
        live.log.add(UnusualInputWritten(began_s, self._scenario.faults[-1]))
        return waited

    def _open_page(self) -> Page:
        page = self._live.open_page(is_judged=False)
        follow_results(self._live, self._scenario, [page])
        return page

    async def _write(self, page: Page, topics: Collection[str]) -> None:
        inputs = [each for each in page.copy.inputs if each.topic in topics]
        # With the whole copy, the feeder would first write the records that these overtake.
        await self._live.feed(replace(page, copy=page.copy._replace(inputs=inputs)), inputs)

    async def _make_faults(self, page: Page) -> None:
        """Inject the scenario's faults before any input is written.

        Otherwise, a service that rightly waits for the quiet topic would be taken to hang.
        """
        live = self._live
        context = RoundContext(
            live, self._scenario, RoundFeed(live, page, Portions([], [], [], []))
        )
        reason = await context.run_round()
        observed = with_stop(self._observations, context.processes)
        self._observations = replace(observed, unreached=observed.unreached or reason)
        await wait_ready_for_more(live)

    async def _wait(
        self, page: Page, quiet: str, others: Collection[str], *, is_patient: bool
    ) -> Waited | None:
        """Wait for the results of the records in the `others` topics, and for their commit.

        Returns None if they come, and otherwise what is missing at the time limit.
        """
        live, progress, limits = self._live, self._live.progress, self._live.round.limits
        topics = {at: each.topic for each in page.copy.inputs for at in each.positions}
        sources = {
            each: None if (at := live.expected_results.owner_in(page, each)) is None else topics[at]
            for each in live.expected_results.differences_in(page, []).missing
        }
        has_state = any(live.profile_of(each).has_state for each in live.services)
        is_separate = {*sources.values()} == {*self._topics} and not has_state
        # A join keeps its offsets back for as long as it needs their records.
        needs_commit = is_separate and live.pace.commit_s is not None
        limit_s = limits.stuck_s if is_patient else limits.lost_s + live.pace.commit_lag_s

        def lacking() -> list[str]:
            return [
                str(each)
                for each in live.differences_in(page).missing
                if sources.get(each) in others
            ]

        def is_done(state: State) -> bool:
            return not lacking() and (state.is_committed or not needs_commit)

        def is_over(state: State) -> bool:
            # If there is no result to wait for, wait for a commit or a silence, so that the service
            # has had time to notice the quiet topic.
            has_met = state.is_committed or state.quiet_s >= TIMER_S
            return (is_done(state) and has_met) or given_up(state, limit_s) is not None

        await progress.allow(is_over, float("inf"), lines=True)
        if is_done(progress.state):
            return None
        return Waited(quiet, lacking(), limit_s, is_separate, has_state)

    async def _settle(self, page: Page) -> None:
        """Wait for all results of one copy of the sample input.

        Raises Unreached if the service does not finish, or the results differ from those of the run
        without faults.
        """
        live, pace, limits = self._live, self._live.pace, self._live.round.limits

        def decide(state: State) -> End | None:
            if not live.differences_in(page).missing and self._has_paused(state):
                return "finished"
            return round_end(state, pace, limits, needs_commit=False)

        if await live.progress.decide(decide) != "finished":
            raise Unreached(UNFINISHED)
        live.progress.resume()
        await live.progress.allow(
            lambda _: not live.differences_in(page).missing, limits.lost_s, lines=True
        )
        if (differences := live.differences_in(page)).missing or differences.additional:
            raise Unreached(OTHER_RESULTS)  # its state may differ too, and so may later results

    def _has_paused(self, state: State) -> bool:
        return has_paused(state, self._live.pace)
