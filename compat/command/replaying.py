"""Replays the recorded scenarios on the broker, and offers them as jobs."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from compat.differential.peer import WITHHELD
from compat.differential.playing import askable, play_all
from compat.differential.recording import read, recorded
from compat.differential.run import numbered
from compat.differential.scenarios import all_scenarios

from .assumptions import DISPOSABLE, Doubts
from .plan import DONE, STARTED
from .results import Outcome
from .scenario_checks import planned_checks, scenario_checks

if TYPE_CHECKING:
    from compat.differential.playing import Played
    from compat.differential.scenarios import Scenario
    from kbroker.releases.release import Release

    from .plan import Plan
    from .results import Check
    from .worker import Job


class Replays:
    """The scenarios that have a selected check."""

    def __init__(self, plan: Plan, release: Release) -> None:
        self._plan = plan
        self._recording = read(recorded(release))
        self._doubts = Doubts(plan)
        self._chosen: list[tuple[Scenario, list[Check]]] = []
        for scenario in all_scenarios():
            if (found := self._recording.scenarios.get(scenario.name)) and (
                checks := list(filter(plan.wants, planned_checks(scenario.name, found)))
            ):
                self._chosen.append((scenario, checks))

    @property
    def planned(self) -> list[Check]:
        return [check for _, checks in self._chosen for check in checks]

    def jobs(self) -> tuple[list[Job], list[Job]]:
        """Return the jobs that may run side by side, longest first, and those that run last."""

        def length(chosen: tuple[Scenario, list[Check]]) -> tuple[int, int]:
            steps = self._recording.scenarios[chosen[0].name].transcript
            return sum(one.api == "JoinGroup" for one in steps) > 8, len(steps)

        together = sorted((c for c in self._chosen if not c[0].alone), key=length, reverse=True)
        alone = [chosen for chosen in self._chosen if chosen[0].alone]
        return [partial(self._run, *c) for c in together], [partial(self._run, *c) for c in alone]

    def _run(self, scenario: Scenario, planned: list[Check]) -> None:
        self._plan.emit(STARTED, planned[:1])
        self._plan.emit(DONE, list(filter(self._plan.wants, self._judge(scenario))))

    def _judge(self, scenario: Scenario) -> list[Check]:
        plan, target = self._plan, self._plan.target
        assert target is not None
        versions = askable(self._recording.served, target.served)
        reason = self._doubts.about(scenario.name)
        if scenario.alone and not plan.is_disposable:
            reason = f"{DISPOSABLE}: it changes the cluster"
        if not scenario.is_playable(versions):
            reason = "the scenario needs an API or version that is not advertised"
        if reason:
            return scenario_checks(scenario, self._recording, target.served, None, reason=reason)
        (played,) = play_all([scenario], {"r": target.side}, versions, plan.seed, at_once=1)
        return self._compare(scenario, played["r"])

    def _compare(self, scenario: Scenario, played: Played) -> list[Check]:
        """Judge the steps that were sent, and that the broker's settings do not decide."""
        assert self._plan.target is not None
        theirs = self._recording.scenarios[scenario.name]
        recorded_steps, steps = numbered(theirs.transcript), numbered(played.transcript)
        is_cut_short = played.end.startswith("Unsafe")
        reasons: dict[tuple[str, int], str] = {}  # by API and version
        left_out = set()
        for key, entry in recorded_steps.items():
            ours = steps.get(key)
            if is_cut_short if ours is None else ours.answer == WITHHELD:
                reason = DISPOSABLE
            elif ours is None or not (reason := self._doubts.about_step(scenario.name, ours)):
                continue
            reasons[entry.api, entry.version] = reason
            left_out.add(key[:3])
        # Steps that share a name are matched by their order, so they stay or go together.
        kept = [entry for key, entry in steps.items() if key[:3] not in left_out]
        theirs, played = self._doubts.without_settings(theirs, replace(played, transcript=kept))
        checks = scenario_checks(
            scenario,
            replace(self._recording, scenarios={scenario.name: theirs}),
            self._plan.target.served,
            played,
            withheld=lambda entry: (entry.step, entry.api, entry.version) in left_out,
        )
        for check in checks:
            if check.outcome is Outcome.NOT_JUDGED and check.reason == DISPOSABLE:
                _, api, *version = check.id.split("/")
                found = reasons.get((api, int(version[0][1:]) if version else 0))
                check.reason = found or check.reason
        return checks
