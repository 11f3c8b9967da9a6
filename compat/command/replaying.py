"""Replays the recorded scenarios on the broker, and offers them as jobs."""

import time
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from kbroker.compat.differential.peer import WITHHELD
from kbroker.compat.differential.recording import read, recorded
from kbroker.compat.differential.run import by_name
from kbroker.compat.differential.scenario_runner import askable, run_all
from kbroker.compat.differential.scenarios import all_scenarios, secured_scenarios
from kbroker.compat.reports.results import Outcome
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest

from .assumptions import DISPOSABLE, Doubts
from .plan import DONE, UNANSWERED
from .predating import as_recorded, earlier_releases, without_predated
from .scenario_checks import INDEPENDENT, SECURED, first_unanswered, planned_checks, scenario_checks
from .secured_checks import only_of_rights, secured_recordings, why_not_runnable
from .slowness import outlasting_sessions

if TYPE_CHECKING:
    from kbroker.common.releases.release import Release
    from kbroker.compat.differential.scenario_runner import Observations
    from kbroker.compat.differential.scenarios import Scenario
    from kbroker.compat.raw import Connector
    from kbroker.compat.reports.results import Check

    from .plan import Job, RunPlan


class Replays:
    """The scenarios that have a selected check."""

    def __init__(self, plan: RunPlan, connector: Connector, release: Release) -> None:
        self._plan = plan
        self._connector = connector
        self._recording = read(recorded(release))
        self._recording.scenarios |= secured_recordings(release)
        self.doubts = Doubts(plan, self._recording)
        earlier = earlier_releases(release, plan.target.served if plan.target else {})
        self._earlier = [read(recorded(one)) for one in earlier]
        self._chosen: list[tuple[Scenario, list[Check]]] = []
        for scenario in (*all_scenarios(), *secured_scenarios()):
            if (found := self._recording.scenarios.get(scenario.name)) and (
                checks := list(filter(plan.wants, planned_checks(scenario.name, found)))
            ):
                self._chosen.append((scenario, checks))

    @property
    def planned(self) -> list[Check]:
        return [check for _, checks in self._chosen for check in checks]

    def jobs(self) -> tuple[list[Job], list[Job], list[Job]]:
        """Return the jobs that delete no topic, those that do, and those that run alone."""

        def length(chosen: tuple[Scenario, list[Check]]) -> tuple[int, int]:
            steps = self._recording.scenarios[chosen[0].name].transcript
            return sum(one.api == "JoinGroup" for one in steps) > 8, len(steps)

        together = sorted((c for c in self._chosen if not c[0].alone), key=length, reverse=True)
        alone = [chosen for chosen in self._chosen if chosen[0].alone]
        keeping = [chosen for chosen in together if DeleteTopicsRequest not in chosen[0].requests]
        deleting = [chosen for chosen in together if DeleteTopicsRequest in chosen[0].requests]
        return self._jobs(keeping), self._jobs(deleting), self._jobs(alone)

    def _jobs(self, chosen: list[tuple[Scenario, list[Check]]]) -> list[Job]:
        return [partial(self._run, *one) for one in chosen]

    def _run(self, scenario: Scenario, planned: list[Check]) -> None:
        # Steps build on each other, so a scenario is skipped as a whole.
        every = planned_checks(scenario.name, self._recording.scenarios[scenario.name])
        if reason := self._plan.why_skipped([check.id for check in every]):
            self._plan.emit(DONE, [replace(check, reason=reason) for check in planned])
            return
        self._plan.begin(planned[0])
        self._plan.emit(DONE, list(filter(self._plan.wants, self._judge(scenario))))

    def _judge(self, scenario: Scenario) -> list[Check]:
        plan, target = self._plan, self._plan.target
        assert target is not None
        versions = askable(self._recording.served, target.served)
        reason = self.doubts.against(scenario.marks)
        if scenario.name.startswith(SECURED):
            reason = why_not_runnable(scenario, target, self._connector)
        if scenario.alone and not plan.is_disposable:
            reason = f"{DISPOSABLE}: it changes the cluster"
        if reason or not scenario.is_runnable(versions):
            return scenario_checks(scenario, self._recording, target.served, None, reason=reason)
        if not INDEPENDENT.match(scenario.name):  # those build frames for the shared versions
            versions = askable(self._recording.served, self._recording.served)
        began = time.monotonic()
        sides = {"r": target.side(self._connector)}
        (observed,) = run_all([scenario], sides, versions, plan.seed, at_once=1)
        seconds = time.monotonic() - began
        if plan.is_stepwise:
            theirs = self._recording.scenarios[scenario.name]
            plan.emit(UNANSWERED, first_unanswered(scenario.name, theirs, observed["r"]))
        return outlasting_sessions(self._compare(scenario, observed["r"]), seconds)

    def _compare(self, scenario: Scenario, observed: Observations) -> list[Check]:
        """Judge the steps that were sent, and that the broker's settings do not decide."""
        assert self._plan.target is not None
        theirs = self._recording.scenarios[scenario.name]
        recorded_steps, steps = by_name(theirs.transcript), by_name(observed.transcript)
        is_cut_short = observed.end.startswith("Unsafe")
        reasons: dict[tuple[str, int], str] = {}  # by API and version
        left_out = set()
        for key, entry in recorded_steps.items():
            ours = steps.get(key)
            if is_cut_short if ours is None else ours.answer == WITHHELD:
                reason = DISPOSABLE
            elif ours is None or not (reason := self.doubts.against({*ours.marks, ours.api})):
                continue
            reasons[entry.api, entry.version] = reason
            left_out.add(key)
        kept = [entry for key, entry in steps.items() if key not in left_out]
        theirs, observed = map(
            self.doubts.without_settings, (theirs, replace(observed, transcript=kept))
        )
        checks = scenario_checks(
            scenario,
            replace(self._recording, scenarios={scenario.name: theirs}),
            self._plan.target.served,
            observed,
            withheld=lambda entry: (entry.step, entry.api, entry.version) in left_out,
        )
        for check in checks:
            if check.outcome is Outcome.NOT_JUDGED and check.reason == DISPOSABLE:
                _, api, *version = check.id.split("/")
                found = reasons.get((api, int(version[0][1:]) if version else 0))
                check.reason = found or check.reason
        if scenario.name.startswith(SECURED):
            checks = [only_of_rights(check, self._plan.target) for check in checks]
            if not observed.end:
                return checks  # the doubts would excuse every refusal, which is the subject here
        for recording in self._earlier:
            earlier = recording.scenarios.get(scenario.name)
            if earlier and any(check.differences for check in checks):
                earlier = self.doubts.without_settings(earlier)
                why = as_recorded(recording.software, earlier, observed)
                checks = [without_predated(check, why) for check in checks]
        return [self.doubts.reconsidered(check, scenario.marks) for check in checks]
