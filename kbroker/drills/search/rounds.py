"""Runs rounds on one start of the service, and judges them."""

import math
from dataclasses import replace
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.faults.fault import Exemption
from kbroker.drills.judge.attribute.blame import Blame
from kbroker.drills.judge.compare.additions import only_adds_fields, only_changes_constants
from kbroker.drills.judge.inputs import Start
from kbroker.drills.judge.rounds import judge_round, judge_start
from kbroker.drills.plan.waiting import PATIENCE_S, limits_of
from kbroker.drills.run.rounds import round_runner
from kbroker.drills.run.system.system_start import start_system
from kbroker.drills.seen_harm import Doubt, Reason, harms_in

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

    from kbroker.drills.events.observations import Observations
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.judge.compare.differences import Differences
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.judge.compare.outputs import Output
    from kbroker.drills.round_verdicts import Verdict
    from kbroker.drills.run.services.description import System
    from kbroker.drills.run.system.live_system import LiveSystem
    from kbroker.drills.seen_harm import SeenHarm

OF_MISSING: Final = ("lost", "wrong")  # the harms that a late result can undo
RECORDS_MAX: Final = 10_000  # backlog records on one start; their results slow later rounds


class Driver:
    """Starts live services, and runs rounds on them. Tests of the search pass scripted ones."""

    start_system = staticmethod(start_system)
    run_round = staticmethod(round_runner.run_round)
    conclude = staticmethod(round_runner.conclude)
    wait_out = staticmethod(round_runner.wait_out)
    stop_services = staticmethod(round_runner.stop_services)


class Rounds:
    """Runs and judges one scenario after another on a service, without restarting it.

    Output may arrive late, so each scenario is judged twice: at once, to choose what to do next,
    and finally when the service has stopped.
    """

    def __init__(
        self,
        system: System,
        driver: Driver,
        live: LiveSystem,
        detailed: Collection[Scenario],
        *,
        learns: bool = False,
    ) -> None:
        """With `learns`, the rounds have no fault, and show which fields vary by themselves."""
        self._learns = learns
        self._system, self._reference, self._driver = system, system.reference, driver
        self.live, self._detailed = live, detailed
        self._observations: list[Observations] = []
        self._lacking: set[int] = set()  # the rounds that ended without all their results
        self._stopped_s = math.inf  # when the service was stopped
        self.can_go_on = True
        self._first_harms: list[SeenHarm] = []  # as they were at the end of each round
        self.verdicts: list[Verdict] = []  # the final ones, once the start has ended

    @property
    def scenarios(self) -> list[Scenario]:
        return [each.scenario for each in self._observations]

    @property
    def longest_wait_s(self) -> float:
        return self.live.progress.longest_wait_s

    @property
    def is_full(self) -> bool:
        copies = sum(each.backlog_copies for each in self.scenarios)
        return copies * self._system.profile.seed_records > RECORDS_MAX

    def would_hide_results(self, scenario: Scenario) -> bool:
        """Return True if a scenario may stop the service, although results may still come late."""
        stops = (Exemption.STOPS, Exemption.STALLS, Exemption.EXITS)
        return bool(self._lacking) and any(map(scenario.exempts, stops))

    async def run_round(self, scenario: Scenario, cut_s: float = math.inf) -> Verdict:
        """Run a scenario, and return a provisional verdict that is based on the results so far.

        `cut_s` is the deadline for the service to process an input backlog. Raises UserError or
        ClientError.
        """
        options, live = self._system.options, self.live
        observed = await self._driver.run_round(live, scenario, cut_s)
        observed = replace(observed, earlier=self.scenarios)
        self._learn(live.ledger.last_changed)
        differences = self._differences(live.ledger.last_changed)[observed.number]
        blame = Blame(options, self._reference, self._observed([*self._observations, observed]))
        verdict = self._slimmed(judge_round(options, observed, differences, blame))
        verdict = self._with_harms(verdict, differences, Doubt.CUT_SHORT)
        self._observations.append(verdict.observed)
        self._first_harms += verdict.harms
        if differences.missing:
            self._lacking.add(observed.number)
        is_fit = round_runner.is_fit_to_go_on(observed, differences)
        self.can_go_on = is_fit and self._system.can_share_start and not scenario.is_last
        return verdict

    async def conclude(self) -> None:
        """Check that the service still works, and wait briefly for any output that is missing."""
        self._observations = await self._driver.conclude(self.live, self._observations)
        self._learn(self.live.ledger.pages.values())

    async def wait_out(self) -> None:
        """Wait as long as a rerun would, and for a result that nothing replaces even longer."""
        pace, patience_s = self._system.profile.pace, self._system.options.patience_s
        if any(each.missing[len(each.wrong) :] for each in self._all_differences().values()):
            patience_s = patience_s or PATIENCE_S
        limits = limits_of(pace, patience_s, is_thorough=True)
        self._observations = await self._driver.wait_out(self.live, self._observations, limits)

    async def stop(self) -> None:
        self._observations = await self._driver.stop_services(self.live, self._observations)
        self._stopped_s = trio.current_time()
        self._learn(self.live.ledger.pages.values())

    def lacks_anything(self) -> bool:
        """Return True if a result is missing, or the user's --invariant command has failed."""
        has_missing = any(each.missing for each in self._all_differences().values())
        return has_missing or self._observations[-1].violation is not None

    def has_late_results(self) -> bool:
        """Return True if a round's missing results have all come after its end."""
        differences = self._all_differences()
        return any(not differences[each].missing for each in self._lacking)

    def has_wrong_results(self) -> bool:
        """Return True if a field of any output differs from the baseline run's.

        This includes differences that the user's --invariant command allows.
        """
        return any(each.wrong or each.other_extra for each in self._all_differences().values())

    def may_be_chance(self) -> bool:
        """Return True if results are wrong, but only in fields that do not depend on the input."""
        expected = self._reference.expected_results.expected
        wrong = [each for each in self._all_differences().values() if each.wrong]
        return bool(wrong) and all(only_changes_constants(expected, each) for each in wrong)

    def judged(self, doubt: Doubt | None) -> list[Verdict]:
        """Judge each scenario again, now with its late output. `doubt` holds for all its harm."""
        differences, last = self._all_differences(), self._observations[-1]
        is_cut_short, start = last.is_void or last.results_failures, self._observations
        verdicts = []
        for each in judge_start(self._system.options, self._reference, self._observed(start)):
            own = differences[each.observed.number]
            own_doubt = Doubt.CUT_SHORT if is_cut_short and own.missing else doubt
            verdicts.append(self._with_harms(each, own, own_doubt))
        return verdicts

    def former_harms(self) -> list[SeenHarm]:
        """Return the harm that a round had at its end, and that its final verdict lacks.

        Its results have come late, unless a failed step has left the round without a judgment.
        """
        final, differences = {e.observed.number: e for e in self.verdicts}, self._all_differences()
        found = []
        for harm in self._first_harms:
            verdict, rule = final[harm.observed.number], harm.finding.rule
            if any(each.rule == rule for each in verdict.findings):
                continue
            observed = verdict.observed
            is_undone = rule in OF_MISSING and not (
                differences[observed.number].missing or observed.violation
            )
            is_open = (observed.is_void or observed.results_failures) and not is_undone
            found.append(harm if is_open else replace(harm, reason=harm.reason or Reason.LATE))
        return found

    def _learn(self, pages: Iterable[Page]) -> None:
        """Stop comparing the fields that have changed without any fault, if these rounds learn."""
        results = self._reference.expected_results
        for page in pages if self._learns else ():
            own = results.differences_in(page, page.outputs)
            if own.wrong or own.other_extra:
                results.learn(page)

    def _with_harms(self, verdict: Verdict, own: Differences, doubt: Doubt | None) -> Verdict:
        """Add a verdict's harms. What a service only adds to its right results is not among them.

        Correct services have rare fields, and results that a timer writes. So those must recur.
        """
        observed, expected = verdict.observed, self._reference.expected_results.expected
        has_reread = any(each.summary.rewinds for each in observed.services.values())
        may_be_twice = own.duplicated or has_reread or observed.scenario.aborts_input
        options, topology = self._system.options, self._reference.topology
        breaks_promise = len(own.wrong) > len(own.missing) and any(
            topology.is_once(options, each.source, name)
            for each in own.wrong
            for name in observed.services
        )
        is_addition = {
            "wrong": own.wrong
            and not (observed.violation or breaks_promise)
            and only_adds_fields(expected, own),
            "duplicated": own.additional
            and not (may_be_twice or any(map(self._names_record, own.additional))),
        }
        findings = (each for each in verdict.findings if not is_addition.get(each.rule))
        return replace(verdict, harms=harms_in(observed, findings, doubt))

    def _names_record(self, output: Output) -> bool:
        page, expected_results = self.live.ledger.page_of(output), self._reference.expected_results
        return page is not None and expected_results.owner_in(page, output) is not None

    def _all_differences(self) -> dict[int, Differences]:
        return self._differences(self.live.ledger.pages.values())

    def _differences(self, pages: Iterable[Page]) -> dict[int, Differences]:
        return self._reference.expected_results.differences_by_round(
            pages, self.live.readings.read_topics
        )

    def _observed(self, rounds: Sequence[Observations]) -> Start:
        """Bundle the rounds, output and logged events since the service started, for judging."""
        live = self.live
        return Start(
            rounds=rounds,
            ledger=live.ledger,
            steps={each.name: each.log.kept() for each in live.services},
            outside=live.outside.kept(),
            read_topics=live.readings.read_topics,
            observed_s=min(self._stopped_s, trio.current_time()),
        )

    def _slimmed(self, verdict: Verdict) -> Verdict:
        """Return a verdict without its timeline and service logs, unless the report will show them.

        Otherwise a long search would keep them in memory for thousands of scenarios.
        """
        observed = verdict.observed
        has_finding = any(each.level != "note" for each in verdict.findings)
        if observed.scenario in self._detailed or has_finding or observed.is_void:
            return verdict
        told = observed.transcript
        left_out = told.moments_left_out + len(told.timeline)
        transcript = replace(told, timeline=(), moments_left_out=left_out)
        services = {name: replace(each, output="") for name, each in observed.services.items()}
        return replace(
            verdict, observed=replace(observed, services=services, transcript=transcript)
        )
