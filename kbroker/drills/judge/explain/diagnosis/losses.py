"""Names the mistake behind a lost result."""

from typing import TYPE_CHECKING, Final

from kbroker.drills.events.trace import EVER, Trace
from kbroker.drills.faults.events import (
    Aborted,
    Called,
    Committed,
    Joined,
    ProcessChange,
    ProcessChanged,
    Wrote,
)
from kbroker.drills.faults.fault import Does
from kbroker.harness.check.libraries import LIBRARIES

from .libraries import unless_of_library
from .mistakes import (
    STOPS,
    UNKNOWN,
    Mistake,
    bad_record_name,
    fix_for,
    missing_topic,
    result_kind,
)
from .shares import why_lost_in_share_group
from .skips import why_skipped

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.judge.attribute.evidence import Evidence

_KEEP_ROW: Final = "mark its row as published only once the write is acknowledged"
_SKIPPED_AS_DONE: Final = Mistake(
    "skipped-as-done",
    "A record that comes again is skipped as done, although its first attempt had no result.",
    "mark a record as done only together with its result: in the same database transaction, or "
    "after its output is acknowledged",
)


@unless_of_library("lost")
def why_lost(evidence: Evidence) -> Mistake:
    mistake, trace = _why_lost(evidence), evidence.trace
    got_s = trace.delivered_s
    if got_s is None or trace.release is None or trace.skip or not evidence.is_of_one_input:
        return mistake
    if mistake == UNKNOWN and trace.unanswered_link and not trace.of(ProcessChanged, got_s):
        mistake = _unanswered(evidence, trace.unanswered_link)
    # After a signal, the stop may have lost the record, and not a bad record beside it.
    if trace.changes(ProcessChange.SIGKILL, ProcessChange.SIGTERM, after_s=got_s):
        return mistake
    has_other_cause = evidence.has_failure and (
        trace.has_met_fault or trace.failed_calls(got_s, EVER) or _is_given_up(trace, got_s)
    )
    if evidence.bad_value and not (
        has_other_cause or trace.is_in_share_group or _is_released_by_successor(trace, got_s)
    ):
        mistake = Mistake(
            f"bad-record-skips-others:{bad_record_name(evidence)}",
            f"After {evidence.bad_value}, the service skips other records too, and commits their "
            "offsets.",
            fix_for(evidence, "bad_record"),
        )
    advice = ". Also finish no record that has neither a result nor a copy in that topic"
    return missing_topic(evidence, advice) or mistake


def lost_on_the_way(service: str) -> Mistake:
    return Mistake(
        f"lost-on-the-way:{service}",
        f"The record was never seen to reach {service}. A caller may have ignored a failed call, "
        f"or {service} may have responded before its work was done.",
        f"to see which, let each caller reach {service} through a link",
    )


def _why_lost(evidence: Evidence) -> Mistake:
    trace = evidence.trace
    if trace.skip and (found := why_skipped(evidence, trace.skip)):
        return found
    if not evidence.is_of_one_input:
        return UNKNOWN
    if trace.is_in_share_group:
        return why_lost_in_share_group(evidence)
    if (got_s := trace.delivered_s) is None or _is_released_by_successor(trace, got_s):
        return UNKNOWN
    if writes := [each for each in evidence.writes if each.sent_s > got_s]:
        return _why_unwritten(evidence, writes[-1], got_s)
    is_running = not trace.changes(*STOPS, after_s=got_s)
    if evidence.topic is not None and evidence.profile.acks == {0} and is_running:
        # A write to a broker that has just stopped leaves no trace.
        may_be_dropped = evidence.has_failure and not trace.failed_calls(got_s, EVER)
        return _unacknowledged(evidence) if may_be_dropped else UNKNOWN
    released_s = trace.released_s
    failed = trace.failed_calls(got_s, released_s)
    is_disturbed = failed or not is_running
    had_begun = evidence.writes or trace.own_calls(before_s=got_s)
    has_failed_late = any(each.has_failed for each in trace.own_calls(released_s))
    if had_begun and len(trace.deliveries) > 1 and not (is_disturbed or has_failed_late):
        return UNKNOWN if _is_given_up(trace, got_s) else _SKIPPED_AS_DONE
    if trace.release is None:
        return UNKNOWN
    if trace.changes(ProcessChange.SIGKILL, after_s=got_s):
        return _released_early(evidence, got_s)
    if trace.changes(ProcessChange.SIGTERM, after_s=got_s, before_s=released_s) and trace.locations:
        # If the record's last call has failed, it was not the stop that kept it from its work.
        calls = trace.own_calls(got_s, released_s)
        if calls and calls[-1].has_failed:
            return _failure_ignored(evidence, [each for each in calls if each.has_failed])
        return Mistake(
            "commit-unfinished-at-stop",
            "When it stops, the service commits offsets of records that it has polled but not "
            "finished.",
            fix_for(evidence, "orderly_stop"),
        )
    if failed:
        is_retried = any(not e.has_failed for e in trace.own_calls(failed[-1].time_s, released_s))
        if is_retried:
            return UNKNOWN
        dead_letters = trace.of(Wrote, got_s, released_s)
        if dead_letters and all(each.failure and each.offset is None for each in dead_letters):
            return _failed_for_good(evidence, dead_letters[-1])
        # If the record had no call of its own, a rebalance or a second fault may have lost it.
        had_call = trace.has_blind_calls or trace.own_calls(got_s)
        has_rebalanced = trace.of(Joined, trace.deliveries[0].time_s, released_s)
        if not had_call and (has_rebalanced or evidence.observed.scenario.parts):
            return UNKNOWN
        return _failure_ignored(evidence, failed)
    if trace.changes(*STOPS, after_s=released_s) or trace.failed_calls(released_s, EVER):
        return _released_early(evidence, got_s)
    if _is_given_up(trace, got_s):
        return Mistake(
            "commit-unfinished-at-rebalance",
            "In a rebalance, the service gives up records that it has polled, but their offsets "
            "are committed.",
            fix_for(evidence, "commit_after_work"),
        )
    return UNKNOWN


def _is_released_by_successor(trace: Trace, got_s: float) -> bool:
    """Return True if the service was restarted between a record's last delivery and its commit."""
    if trace.release is None:
        return False
    ended = set()
    for each in trace.changes(
        *STOPS, ProcessChange.START, after_s=got_s, before_s=trace.released_s
    ):
        if each.change is not ProcessChange.START:
            ended.add(each.instance)
        elif each.instance in ended:
            return True
    return False


def _is_given_up(trace: Trace, got_s: float) -> bool:
    """Return True if the group has rebalanced after a record's delivery, and no call followed."""
    return bool(trace.of(Joined, got_s, trace.released_s)) and not trace.own_calls(got_s)


def _why_unwritten(evidence: Evidence, last: Wrote, got_s: float) -> Mistake:
    """Name the mistake behind a result that was sent to Kafka but is missing there.

    `last` is the result's last write, and `got_s` is when its input record was delivered.
    """
    trace, is_fed = evidence.trace, evidence.is_acknowledged
    if trace.release is None:
        return UNKNOWN
    if last.offset is not None and not last.is_void:
        is_unreplicated = (
            last.acks == 1 and not last.failure and evidence.observed.scenario.wants_cluster
        )
        return _unreplicated(evidence) if is_unreplicated else UNKNOWN
    if last.is_void and trace.locations:
        if isinstance(trace.release, Committed) and not trace.release.is_transactional:
            return Mistake(
                "commit-outside-transaction",
                "The offset is committed outside the transaction that has the record's output.",
                fix_for(evidence, "send_offsets"),
            )
        if not trace.of(Aborted, last.time_s):
            return UNKNOWN
        return Mistake(
            "continues-after-abort",
            "After an aborted transaction, the service goes on without handling its records again.",
            f"after an abort, {fix_for(evidence, 'rewind')}, or exit and be restarted",
        )
    if last.acks == 0:
        return _unacknowledged(evidence)
    if evidence.has_noticed(last) and trace.released_s < last.time_s:
        return _released_early(evidence, got_s)
    if last.failure and evidence.observed.scenario.does(Does.FAIL_WRITES_FOR_GOOD):
        found = _failed_for_good(evidence, last)
        return _for_outbox(found, evidence, last) if _may_have_kept(evidence, got_s) else found
    if evidence.has_noticed(last):
        return _released_after_failure(evidence)
    is_stopped = trace.changes(*STOPS, after_s=got_s)
    if not last.failure:  # it was stored, but its transaction was not committed
        return _released_early(evidence, got_s) if is_stopped else UNKNOWN
    if _may_have_kept(evidence, got_s):
        unsent = Mistake(
            "done-before-write",
            "A record counts as done before its output is acknowledged, so a write that has "
            "failed is not made again.",
            f"{'respond' if is_fed else 'commit'}, or remove a row from an outbox, only once the "
            "output is acknowledged",
        )
        if len(evidence.writes) == 1:
            return unsent
        cause = "A record counts as done before its output is acknowledged, and each try fails."
        return unsent._replace(cause=cause)
    if is_stopped:
        return _released_early(evidence, got_s)
    released = "its input is acknowledged" if is_fed else "its offset is committed"
    fix = _at_failed_write(evidence, may_retry=len(evidence.writes) == 1)
    return Mistake(
        f"failed-write-skipped:{'response' if is_fed else 'commit'}",
        f"A failed write is skipped, and {released}.",
        fix,
    )


def _at_failed_write(evidence: Evidence, *, may_retry: bool = False) -> str:
    """Return the advice on what the service should do when a write fails.

    It includes waiting for the write only if the service was seen not to wait.
    """
    stop = "respond with an error" if evidence.is_acknowledged else "stop without a commit"
    fix = f"when a write has failed for good, {stop}"
    if may_retry:
        fix = f"when a write has failed, retry it or {stop}"
    return f"{fix_for(evidence, 'delivery')}; {fix}" if _has_gone_on(evidence) else fix


def _failed_for_good(evidence: Evidence, write: Wrote) -> Mistake:
    if evidence.has_noticed(write):
        return _released_after_failure(evidence)
    return Mistake(
        "failed-write-done",
        "A write has failed for good, but the record counts as done.",
        _at_failed_write(evidence),
    )


def _for_outbox(mistake: Mistake, evidence: Evidence, write: Wrote) -> Mistake:
    """Adapt the advice on a failed write to a service that may have taken it from an outbox."""
    if evidence.trace.released_s < write.sent_s:  # it is too late to hold back the commit
        return mistake._replace(fix=f"if the record comes from an outbox, {_KEEP_ROW}")
    return mistake._replace(fix=f"{mistake.fix}. With an outbox, {_KEEP_ROW}")


def _released_after_failure(evidence: Evidence) -> Mistake:
    release = "respond with an error" if evidence.is_acknowledged else "commit nothing more"
    return Mistake(
        "failed-write-done-at-exit",
        "A write has failed for good, but the record counts as done before the service exits.",
        f"after a failed write, {release}, also while the service closes",
    )


def _unacknowledged(evidence: Evidence) -> Mistake:
    return Mistake(
        "acks-0",
        "The service writes with acks=0, so it never learns that its output has not arrived.",
        f"{fix_for(evidence, 'acks')}, and retry or stop when a write fails",
    )


def _unreplicated(evidence: Evidence) -> Mistake:
    return Mistake(
        "acks-1",
        "The service writes with acks=1, so it relies on a leader whose successor may lack the "
        "record.",
        fix_for(evidence, "acks"),
    )


def _may_have_kept(evidence: Evidence, got_s: float) -> bool:
    """Return True if the service may have stored a record to finish it later, as in an outbox."""
    trace = evidence.trace
    calls = trace.own_calls(got_s, trace.released_s)
    return trace.has_blind_calls or any(not each.has_failed for each in calls)


def _released_early(evidence: Evidence, got_s: float) -> Mistake:
    """Name the mistake of committing or acknowledging a record before its work is done."""
    if _may_have_kept(evidence, got_s):
        return UNKNOWN
    done = "its result is stored" if evidence.topic is None else "its output is acknowledged"
    if evidence.is_acknowledged:
        return Mistake(
            f"response-before-work:{result_kind(evidence)}",
            f"The service acknowledges an input before {done}.",
            f"respond only once {done}, and with an error otherwise",
        )
    fix = fix_for(evidence, "commit_after_work")
    if _has_gone_on(evidence):
        fix = f"{fix}; first {fix_for(evidence, 'flush')}"
    elif evidence.topic is not None:
        fix = f"{fix}; the output must be acknowledged, so any flush belongs before the commit"
    elif evidence.profile.is_parallel:
        return Mistake(
            "commit-past-parallel-work",
            f"The offset of a record is committed before {done}. The order of results varies, as "
            "when records are handled in parallel.",
            "commit only below the oldest unfinished record of each partition",
        )
    if evidence.is_stored:
        fix = f"if the record comes from an outbox, {_KEEP_ROW}. Otherwise, {fix}"
    return Mistake(
        f"commit-before-work:{result_kind(evidence)}",
        f"The offset of a record is committed before {done}.",
        fix,
    )


def _has_gone_on(evidence: Evidence) -> bool:
    """Return True if the service committed an input without waiting for its output's write.

    A write that is sent after the commit, or never, does not show whether the service waits. But if
    the checker saw other commits overtake their writes, this write was probably queued in the
    producer.
    """
    if LIBRARIES[evidence.profile.reader].commits_during_waits and not evidence.is_acknowledged:
        return False
    # The checker advises this only if it has seen a record that was sent before the commit.
    has_passed_others = any(
        each.rule == "commit-before-output" and fix_for(evidence, "flush") in each.fix
        for each in evidence.service.findings
    )
    if has_passed_others and evidence.topic and not any(map(evidence.has_noticed, evidence.writes)):
        return True
    released_s = evidence.trace.released_s
    return any(e.sent_s < released_s and not evidence.has_noticed(e) for e in evidence.writes)


def _failure_ignored(evidence: Evidence, failed: Sequence[Called]) -> Mistake:
    call, trace = failed[-1], evidence.trace
    # The service may have retried unseen: in a call without the record's id, or during an outage,
    # in which only the first call is recorded.
    is_single = len(failed) == 1 and trace.is_own(call) and not call.effect.is_down
    return _after_failed_call(evidence, call.link.name, is_single=is_single)


def _unanswered(evidence: Evidence, link: str) -> Mistake:
    """Name the mistake behind a record for which no call on a link to a service has succeeded."""
    mistake = _after_failed_call(evidence, link, is_single=False)
    if any(each.link.name == link for each in evidence.trace.own_calls()):
        return mistake
    cause = f"A record counts as done although no call to {link} has succeeded for it."
    return mistake._replace(cause=cause)


def _after_failed_call(evidence: Evidence, link: str, *, is_single: bool) -> Mistake:
    if evidence.is_acknowledged:
        return Mistake(
            f"failed-call-acknowledged:{link}",
            f"The service acknowledges an input although a call to {link} has failed.",
            f"{'retry the call, or' if is_single else 'when you give up on a call,'} respond with "
            "an error",
        )
    return Mistake(
        f"failed-call-committed:{link}",
        f"After a failed call to {link}, the service commits the offset of a record whose "
        "work is not done.",
        fix_for(evidence, "retry_work" if is_single else "keep_failed"),
    )
