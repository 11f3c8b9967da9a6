"""Decides whether missing results are lost, were replaced by wrong ones, or may still come."""

from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.fault import Exemption
from kbroker.drills.judge.compare.counting import replaced_by, without
from kbroker.drills.judge.grade.cases import Case, Kind
from kbroker.drills.judge.grade.facts import Fact

from .exemptions import TRACED_MAX, exemptions_in, hit_by_fault

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.judge.compare.differences import Differences
    from kbroker.drills.judge.compare.outputs import Output

    from .part import Part

UNFINISHED: Final = (Kind.LOST, Kind.WRONG, Kind.STUCK, Kind.UNRECOVERED, Kind.UNCOMMITTED)


def unfinished_work(part: Part) -> list[Case]:
    """Return a `Case` for each kind of work left undone, such as missing results or commits."""
    observed, differences, missing = part.observed, part.differences, part.differences.missing
    if observed.end == "uncommitted":
        return [Case(Kind.UNCOMMITTED)]
    if observed.end == "unrecovered":
        return [Case(Kind.UNRECOVERED, differences.set_aside)]
    is_waiting = observed.end != "finished" and not observed.is_consumed
    if not missing:
        # The results of a backlog or of a failed --feed are not counted, so none is missing even if
        # the service hangs.
        is_uncounted = observed.scenario.backlog_copies or observed.feed_failure is not None
        return [Case(Kind.STUCK)] if is_waiting and is_uncounted else []
    # Without commits, only the results of the last records show that the service is not hanging.
    may_hang = differences.lacks_end and not (part.profile.commits_all or part.service.has_skipped)
    if is_waiting or (may_hang and not differences.wrong):
        return _stuck_or_lost(part, is_waiting=is_waiting)
    if differences.wrong:
        return [Case(Kind.WRONG, differences.wrong), *_lost(part, _behind_wrong_results(part))]
    # A single partition may have stopped, unless a later record of that partition has its result.
    if Fact.MAY_STOP_UNSEEN in exemptions_in(part) and not any(map(part.is_overtaken, missing)):
        return [Case(Kind.STUCK, missing)]
    return _lost(part, missing)


def _lost(part: Part, missing: Sequence[Output]) -> list[Case]:
    """Return up to two "lost" cases, split by whether the input was seen to reach the service."""
    hit = hit_by_fault(part, Exemption.LOSS, missing)
    own = [each for each in missing if each not in part.unseen]
    unseen = [each for each in missing if each in part.unseen]
    return [Case(Kind.LOST, each, hit=hit.intersection(each)) for each in (own, unseen) if each]


def _behind_wrong_results(part: Part) -> list[Output]:
    """Return the missing results to report as lost although a fault excuses wrong values.

    Otherwise excusing the wrong values would also hide a real loss.
    """
    exemptions = exemptions_in(part)
    if Fact.MAY_STOP_UNSEEN in exemptions:
        return [each for each in _unreplaced(part.differences) if _is_passed(part, each)]
    is_excused = exemptions & (Fact.MAY_CHANGE_RESULTS | Fact.MAY_SHIFT)
    return _unreplaced(part.differences) if is_excused else []


def _stuck_or_lost(part: Part, *, is_waiting: bool) -> list[Case]:
    """Split the missing results into "stuck", whose input still waits, and "lost"."""
    # If the round ended in another way, the service may still have been processing committed input.
    has_stopped = part.observed.end in ("stuck", "exits", "finished")
    missing = _unreplaced(part.differences) if has_stopped else []
    # A backlog has too many missing results to trace. Sample them evenly, since the first ones may
    # all be in the partition that is stuck.
    step = len(missing) // TRACED_MAX + 1
    gone = [each for each in missing[::step] if _is_passed(part, each)]
    left = without(part.differences.missing, gone)
    is_stuck = is_waiting or (left and not (gone and step > 1))
    return [*_lost(part, gone), *([Case(Kind.STUCK, left)] if is_stuck else [])]


def _is_passed(part: Part, output: Output) -> bool:
    """Return True if a missing result can no longer come, as the service is past its input.

    Returns False if the input may still wait somewhere, such as in a state store or an outbox.
    """
    observed, profile, trace = part.observed, part.profile, part.evidence([output]).trace
    if not (trace.subject.is_exact and trace.locations) or trace.is_shared:
        return False
    if profile.has_state:  # the input may wait in a store, as for the end of its window
        return False
    # It may wait in a topic to which it cannot be followed, such as one for repartitioning.
    if any(topic != trace.locations[-1].where[0] for _, (topic, _), _ in part.service.behind):
        return False
    if any(not each.has_failed for each in trace.own_calls()) or trace.has_blind_calls:
        return False  # it may wait in an outbox
    if trace.release is not None and trace.release.time_s <= observed.ended_s:
        return True
    is_in_order = observed.end == "finished" and not profile.is_parallel
    return is_in_order and not profile.commits_all and part.is_overtaken(output)


def _unreplaced(differences: Differences) -> list[Output]:
    """Return the missing results that no wrong result has replaced."""
    left = list(differences.missing)
    for each in differences.wrong[: len(left)]:
        left.remove(replaced_by(each, left) or left[0])
    # A wrong total that happens to equal another right one is taken for a duplicate.
    is_coincidence = bool(differences.wrong) and len(left) <= len(differences.duplicated)
    return [] if is_coincidence else left
