"""Decides which losses, duplicates or stalls even a correct service may show after a fault.

Results that contain no input record's id may depend on other records or on offsets. A wrong one is
then excused after a bad record, or after the faults `gaps`, `transactions`, `aborted-input` and
`compaction`. Totals may also differ if an input record went to a dead-letter topic, or --feed could
not deliver it.
"""

from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.events import Called, Joined, ProcessChanged, Skipped
from kbroker.drills.faults.fault import Concerns, Exemption
from kbroker.drills.judge.grade.facts import Fact

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.drills.judge.compare.outputs import Output

    from .part import Part

TRACED_MAX: Final = 100  # results of a round whose traces are followed
_FACTS: Final = {
    Exemption.DUPLICATES: Fact.MAY_DUPLICATE,
    Exemption.DISORDER: Fact.MAY_REORDER,
    Exemption.WRONG_RESULTS: Fact.MAY_CHANGE_RESULTS,
    Exemption.LOSS: Fact.MAY_DROP,
    Exemption.STOPS: Fact.MAY_STOP,
    Exemption.STALLS: Fact.MAY_STALL,
    Exemption.EXITS: Fact.MAY_KEEP_EXITING,
    Exemption.RESTARTS: Fact.MAY_RESTART,
    Exemption.ABANDONED_WRITES: Fact.MAY_ABANDON_WRITES,
    Exemption.COMMITS_GOING_BACK: Fact.MAY_COMMIT_BACKWARDS,
}


def exemptions_in(part: Part) -> Fact:
    """Return `MAY_*` flags for misbehaviour, such as duplicates, that injected faults excuse."""
    scenario, profile = part.observed.scenario, part.profile
    found = Fact.of({fact: scenario.exempts(exemption) for exemption, fact in _FACTS.items()})
    # A backlog can cause evictions without any bad record, and they are no orderly stop at one.
    stoppers = (each for each in scenario.faults if Exemption.STOPS in each.exemptions)
    if part.observed.is_evicted_in_backlog(part.service) and all(e.bad_record for e in stoppers):
        found &= ~Fact.MAY_STOP
    # The text may be a code, and a service may stop at an unknown one as at any bad record.
    found |= Fact.of({Fact.MAY_STOP: part.observed.has_failed_control})
    shows_progress = profile.commits_all or profile.is_fed or part.service.has_skipped
    return found | Fact.of(
        {
            # If two copies had the same results on one start, no result depends on an offset.
            Fact.MAY_SHIFT: scenario.exempts(Exemption.SHIFTS) and not profile.separates_copies,
            Fact.MAY_STOP_UNSEEN: Fact.MAY_STOP in found and not shows_progress,
        }
    )


def hit_by_fault(part: Part, exemption: Exemption, outputs: Sequence[Output]) -> set[Output]:
    """Return the `outputs` whose input records a fault may itself have lost or duplicated.

    Pass `Exemption.LOSS` to ask about lost records, or `Exemption.REPLAYS` about duplicated ones.
    """
    tests = [
        _test_of(part, exemption, each.concerns, outputs)
        for each in part.observed.scenario.faults
        if outputs and exemption in each.exemptions
    ]
    return {each for each in outputs if any(is_hit(each) for is_hit in tests)}


def _test_of(
    part: Part, exemption: Exemption, concerns: Concerns, outputs: Sequence[Output]
) -> Callable[[Output], bool]:
    """Return a predicate that is true for a result whose input an injected fault may have hit."""
    observed, traces = part.observed, part.traces
    if concerns is Concerns.UNREAD and exemption is Exemption.LOSS:
        dropped = {each for each in outputs[:TRACED_MAX] if _was_dropped(part, each)}
        return lambda output: output not in dropped
    if concerns in (Concerns.ALL, Concerns.UNREAD) or traces is None:
        return lambda _: True
    if concerns is Concerns.CALL and (hit := _of_hit_calls(part, outputs)):
        return hit.__contains__
    positions = observed.doubled if concerns is Concerns.DOUBLED else observed.given

    def is_hit(output: Output) -> bool:
        # A result that names no record, such as a total of all, may depend on any.
        records = traces.records_behind(output)
        return not records or any(at in positions.get(copy, ()) for copy, at in records)

    return is_hit


def _was_dropped(part: Part, output: Output) -> bool:
    """Return True if the service surely got a missing result's input, and then committed it.

    A client may discard what it has fetched at a restart, a rebalance or an offset reset, and may
    send a commit that was meant for a topic's deleted predecessor. So no restart, rebalance or
    reset may have affected the record, and the service must have gone on with its work.
    """
    evidence, observed = part.evidence([output]), part.observed
    trace, got_s = evidence.trace, evidence.trace.delivered_s
    if got_s is None or trace.release is None or not evidence.is_of_one_input:
        return False
    if part.profile.has_state or trace.is_in_share_group or trace.of(Skipped):
        return False
    if any((trace.of(ProcessChanged, got_s), trace.of(Joined, got_s))):
        return False
    return part.is_overtaken(output) or (observed.end == "finished" and part.service.is_polling)


def _of_hit_calls(part: Part, outputs: Sequence[Output]) -> set[Output]:
    """Return the results whose input record's id appeared in a call with an injected fault."""
    if outputs[TRACED_MAX:]:  # the call may be that of a large batch
        return set()
    traces = ((each, part.evidence([each]).trace) for each in outputs)
    return {
        output
        for output, trace in traces
        if any(each.fault and trace.is_own(each) for each in trace.of(Called))
    }
