"""Turn a scenario's recorded and replayed transcripts into checks, one for each API version."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from compat.differential.compare import unequal
from compat.differential.normal import normalised
from compat.differential.peer import FRAMES, NOTE
from compat.differential.run import numbered
from kbroker.wire.api_keys import API_TABLE

from .areas import area_of_api
from .results import Check, Difference, Field, Outcome

if TYPE_CHECKING:
    from collections.abc import Callable

    from compat.differential.peer import Entry
    from compat.differential.playing import Played, Served
    from compat.differential.recording import Recording
    from compat.differential.scenarios import Scenario

KEYS = {api.name: key for key, api in API_TABLE.items()}


def planned_checks(name: str, recorded: Played) -> list[Check]:
    """Return the checks of a recorded scenario, not yet judged, to list or select them."""
    apis = Counter(entry.api for entry in recorded.transcript if entry.api != NOTE)
    main = apis.most_common(1)[0][0] if apis else FRAMES
    checks: dict[str, Check] = {}
    for entry in recorded.transcript:
        api = FRAMES if name.startswith("frames.") else main if entry.api == NOTE else entry.api
        check_id = _id(name, entry)
        checks.setdefault(check_id, Check(check_id, area_of_api(api), steps=0)).steps += 1
    return list(checks.values())


def scenario_checks(
    scenario: Scenario,
    recording: Recording,
    served: Served,
    played: Played | None,
    *,
    reason: str = "",
    withheld: Callable[[Entry], bool] = lambda _: False,
) -> list[Check]:
    """Judge every check of a scenario. `served` has the versions that the broker advertises.

    `played` is None if the scenario did not run, and `reason` then says why, unless the broker
    lacks one of its APIs. With `played`, a `reason` says that the run cut the scenario short.
    `withheld` tells the recorded steps that were not sent because they need --disposable.
    """
    recorded = recording.scenarios[scenario.name]
    checks = {check.id: check for check in planned_checks(scenario.name, recorded)}
    theirs, ours = numbered(recorded.transcript), numbered(played.transcript if played else [])
    common = [key for key in ours if key in theirs]
    if played:
        expected = normalised([theirs[key] for key in common], recorded.names)
        actual = normalised([ours[key] for key in common], played.names)
        for key, one, other in zip(common, expected, actual, strict=True):
            entry = ours[key]
            if fields := tuple(Field(*found) for found in unequal(one, other)):
                checks[_id(scenario.name, entry)].differences.append(
                    Difference(
                        step=entry.step,
                        api=entry.api,
                        version=entry.version,
                        request=entry.request,
                        expected=one,
                        actual=other,
                        fields=fields,
                    )
                )
        reason = reason or played.end or "the scenario took another course"
    for key, entry in theirs.items():
        check = checks[_id(scenario.name, entry)]
        if entry.api in KEYS and entry.version not in served.get(KEYS[entry.api], ()):
            check.outcome = Outcome.NOT_SUPPORTED
            check.reason = f"{entry.api} v{entry.version} is not advertised"
            check.differences.clear()
        elif key not in ours:
            check.steps_not_compared += 1
            if not withheld(entry):
                check.reason = reason or "not run"
    for check in checks.values():
        if check.differences:
            check.outcome = Outcome.DIFFERENT
        elif not check.reason and check.steps_not_compared == check.steps:
            check.reason = "needs --disposable"
        elif not check.reason:
            check.outcome = Outcome.EQUAL
    return list(checks.values())


def _id(scenario: str, entry: Entry) -> str:
    return f"{scenario}/{entry.api}" + (f"/v{entry.version}" if entry.api in KEYS else "")
