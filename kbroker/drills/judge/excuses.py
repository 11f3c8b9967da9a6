"""Decides which harm the troubles of a round excuse. It does no I/O.

A trouble excuses harm only to the records that it concerns. Excused harm is a warning.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kbroker.drills.troubles.events import Called
from kbroker.drills.troubles.trouble import Concerns, Excuse
from kbroker.drills.wording import OWN_RULES

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.drills.results import DrillFinding

    from .outputs import Output
    from .round import Round

OF_ORDER: Final = ("retry-overtaken", "key-in-two-partitions")  # the checker's rules
TRACED_MAX: Final = 100  # results of a round whose trails are followed


def only_warns(judged: Round, finding: DrillFinding) -> bool:
    """Return True if the troubles excuse a finding, whichever records it is about."""
    cell, rule = judged.played.cell, finding.rule
    if rule == "wrong":
        return excuses_wrong_results(judged) or may_wait_unseen(judged)
    keeps_exiting = judged.played.end == "exits"
    # The checker's rules show a risk, and do not tell to which records. The results show the harm.
    is_risk = rule not in OWN_RULES
    excusing = {
        Excuse.DISORDER: rule in ("reordered", *OF_ORDER),
        Excuse.EXITS: keeps_exiting and rule in ("stuck", "restart-loop"),
        Excuse.STALLS: not keeps_exiting and rule == "stuck",
        Excuse.STOPS: rule in ("stuck", "uncommitted") or is_risk,
        Excuse.LOSS: is_risk,
    }
    return any(applies and cell.excuses(each) for each, applies in excusing.items())


def excuses_wrong_results(judged: Round) -> bool:
    return judged.played.cell.excuses(Excuse.WRONG_RESULTS) or may_be_shifted(judged)


def may_be_shifted(judged: Round) -> bool:
    """Return True if records or offsets were added, and the results of others may depend on that.

    They do not if two copies of the seed had the same results on one start of the calm run.
    """
    return judged.played.cell.excuses(Excuse.SHIFTS) and not judged.profile.separates_copies


def may_wait_unseen(judged: Round) -> bool:
    """Return True if the service may rightly have stopped, and no commit would show where."""
    played, profile = judged.played, judged.profile
    is_unseen = profile.pace.commit_s is None and not (profile.is_fed or played.has_skipped)
    return is_unseen and played.cell.excuses(Excuse.STOPS)


def divided(
    judged: Round, harm: Excuse, outputs: Sequence[Output]
) -> tuple[list[Output], list[Output]]:
    """Return the results to which no trouble excuses a harm, and those to which one does."""
    tests = [
        _test_of(judged, each.concerns, outputs)
        for each in judged.played.cell.troubles
        if harm in each.excuses
    ]
    unexcused: list[Output] = []
    excused: list[Output] = []
    for output in outputs:
        is_excused = any(is_concerned(output) for is_concerned in tests)
        (excused if is_excused else unexcused).append(output)
    return unexcused, excused


def _test_of(
    judged: Round, concerns: Concerns, outputs: Sequence[Output]
) -> Callable[[Output], bool]:
    """Return a test of whether a result may be that of a record which a trouble concerns."""
    played, trails = judged.played, judged.trails
    if concerns is Concerns.ALL or trails is None:
        return lambda _: True
    if concerns is Concerns.CALL and (hit := _of_hit_calls(judged, outputs)):
        return hit.__contains__
    positions = played.doubled if concerns is Concerns.DOUBLED else played.given

    def is_concerned(output: Output) -> bool:
        # A result that names no record, such as a total of all, may depend on any.
        records = trails.records_behind(output)
        return not records or any(at in positions.get(copy, ()) for copy, at in records)

    return is_concerned


def _of_hit_calls(judged: Round, outputs: Sequence[Output]) -> set[Output]:
    """Return the results of the records whose ids a call with a trouble has shown."""
    if outputs[TRACED_MAX:]:  # the call may be that of a large batch
        return set()
    trails = ((each, judged.evidence([each]).trail) for each in outputs)
    return {
        output
        for output, trail in trails
        if any(each.trouble and trail.is_own(each) for each in trail.of(Called))
    }
