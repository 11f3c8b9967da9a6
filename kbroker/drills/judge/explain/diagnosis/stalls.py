"""Names the mistake behind a service that makes no progress, or no longer commits."""

from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.events import Committed, ProcessChange
from kbroker.drills.faults.fault import Target

from .libraries import unless_of_library
from .mistakes import SYMPTOM, UNKNOWN, Mistake, bad_record_name, fix_for, missing_topic, of_checker

if TYPE_CHECKING:
    from kbroker.drills.events.observations import Waited
    from kbroker.drills.judge.attribute.evidence import Evidence

_EXPLAIN_STUCK: Final = ("eviction-loop", "partition-without-owner", "producers-fence-each-other")


def why_held_back(waited: Waited) -> Mistake:
    fix = "handle and commit the records of each topic without waiting for a record of another"
    if waited.is_avoidable:
        return Mistake(
            "waits-for-quiet-topic-at-start",
            "After a start or a rebalance, one input topic waits for another that has nothing new.",
            fix,
        )
    return Mistake(
        "waits-for-quiet-topic", "One input topic waits for another that has nothing new.", fix
    )


@unless_of_library("uncommitted")
def why_uncommitted(evidence: Evidence) -> Mistake:
    if evidence.bad_value is not None:
        return why_stuck(evidence)
    commits = evidence.trace.of(Committed)
    if commits[1:] and all(each.failure for each in commits):
        return Mistake(SYMPTOM, "After the fault, the service's commits keep failing.", "")
    return Mistake(
        SYMPTOM,
        "After the fault, the service handles its records but no longer commits them. Its lag "
        "grows, and the next start redoes all that work.",
        "",
    )


@unless_of_library("stuck")
def why_stuck(evidence: Evidence) -> Mistake:
    observed, trace = evidence.observed, evidence.trace
    if found := missing_topic(evidence) or of_checker(evidence, _EXPLAIN_STUCK):
        return found
    if evidence.bad_value is not None:
        return _why_stuck_amid_bad_input(evidence)
    faults = observed.scenario.faults
    of_start = (each.hints.why_never_reads for each in faults if each.hints.why_never_reads)
    if not trace.deliveries and (known := next(of_start, None)) is not None:
        return UNKNOWN if trace.has_joined_since_start else Mistake(*known)
    if observed.end in ("exits", "unrecovered"):  # the trace shows no cause for these
        return UNKNOWN
    if observed.end == "evictions":  # which only says that the group keeps getting new members
        return _slow_batch(evidence) if evidence.service.summary.evictions > 1 else UNKNOWN
    # A service that waits for more input keeps fetching, and has seen no failure.
    awaits_input = evidence.service.is_polling and not trace.has_met_fault
    hints = (each.hints for each in faults if awaits_input or each.target is not Target.INPUT)
    if trace.deliveries and (known := next((e.why_stuck for e in hints if e.why_stuck), None)):
        return Mistake(*known)
    # Most fenced producers send nothing after the first refusal, so the only sign of another try
    # is that the record is fetched again.
    tries_again = evidence.service.is_polling and trace.until_redelivery() is not None
    if evidence.service.summary.refusals > 1 or (evidence.service.summary.refusals and tries_again):
        return Mistake(
            "fenced-producer-kept",
            "The service keeps using a producer that was fenced.",
            "make a new producer after a fatal error, or exit and be restarted",
        )
    if trace.changes(ProcessChange.EXIT)[1:]:  # it keeps exiting, although slowly
        return UNKNOWN
    if evidence.profile.has_group and not evidence.service.has_members:
        return Mistake(
            SYMPTOM,
            "The consumer has stopped taking part in its group, but the process lives on, so "
            "nothing restarts it.",
            fix_for(evidence, "exit_with_consumer"),
        )
    if evidence.has_failed_offset_fetch and not (evidence.service.is_polling or trace.deliveries):
        return Mistake(
            "no-fetch-after-offset-fetch",
            "After OffsetFetch has failed, the consumer keeps its partitions but never fetches "
            "them. The process lives on, so nothing restarts it.",
            "exit or subscribe again when a poll returns that error, even if it is not fatal",
        )
    if not (evidence.service.is_polling or evidence.profile.is_fed):
        return Mistake(
            SYMPTOM,
            "The service has stopped fetching, but the process lives on, so nothing restarts it.",
            "give each wait a timeout, and exit the process if the consumer cannot go on",
        )
    if trace.is_passed_over and trace.has_met_fault and evidence.service.is_polling:
        return Mistake(
            "partition-left-out",
            "After a record has failed, the service fetches only the other partitions. That of the "
            "record was paused and not resumed, or its worker hangs.",
            "if you pause a partition after a failure, resume it by a timer; give each wait a "
            "timeout",
        )
    return UNKNOWN


def _why_stuck_amid_bad_input(evidence: Evidence) -> Mistake:
    observed, trace, bad = evidence.observed, evidence.trace, evidence.bad_value
    if observed.is_evicted_in_backlog(evidence.service):
        return _slow_batch(evidence)
    has_exited = observed.end == "exits"
    does = "exits at every start" if has_exited else "does not get past it"
    cause = f"The service cannot handle {bad}, and {does}."
    if evidence.has_failure:
        # The other fault may have stopped the service before it came to the bad record.
        is_unread = trace.locations and not trace.deliveries
        if is_unread and not (has_exited and evidence.has_fetched_again):
            return UNKNOWN
        if trace.has_met_fault and not trace.is_beside_bad_record:
            return UNKNOWN
        cause = f"The service may be unable to handle {bad}, or the scenario's other fault."
    elif observed.scenario.backlog_copies and not has_exited:
        cause = f"The service may be unable to handle {bad}, or the backlog."
    return Mistake(
        f"bad-record-{'exits' if has_exited else 'blocks'}:{bad_record_name(evidence)}",
        cause,
        fix_for(evidence, "bad_record"),
    )


def _slow_batch(evidence: Evidence) -> Mistake:
    # Amid bad records, those may be what makes a batch slow.
    is_of_load = evidence.observed.scenario.backlog_copies and evidence.bad_value is None
    return Mistake(
        "slow-batch",
        f"{'With many records at once' if is_of_load else 'Each time'}, a batch takes longer than "
        "the group waits for a poll or a heartbeat.",
        f"handle fewer records for each poll, or {fix_for(evidence, 'poll_time')}",
    )
