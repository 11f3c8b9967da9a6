"""Names the mistake behind a duplicated result, or a total that is too high."""

from dataclasses import replace
from itertools import pairwise
from typing import TYPE_CHECKING, Final

from kbroker.drills.events.trace import EVER
from kbroker.drills.faults.events import (
    Committed,
    Fed,
    Fetched,
    Held,
    Joined,
    ProcessChange,
    Step,
)
from kbroker.drills.faults.moments import Site

from .libraries import unless_of_library
from .mistakes import (
    ENDS,
    STOPS,
    SYMPTOM,
    UNKNOWN,
    Mistake,
    failed_offset_fetch,
    fix_for,
    fix_of_no_commits,
    new_group,
    of_checker,
    result_kind,
)
from .shares import why_redelivered_in_share_group

if TYPE_CHECKING:
    from kbroker.drills.judge.attribute.evidence import Evidence

# The checker's rules that explain why a record is fetched again, the most specific first.
_EXPLAIN_REDELIVERY: Final = (
    *("commit-one-short", "commit-goes-back", "offsets-outside-transaction"),
    *("input-outside-transaction", "foreign-commit"),
)
_OF_TRANSACTIONS: Final = ("Produce", "TxnOffsetCommit", "EndTxn")
_SIGNALS: Final = (ProcessChange.SIGKILL, ProcessChange.SIGTERM, ProcessChange.SIGSTOP)
_UNIQUE: Final = (
    "give each result an id from its record and skip or overwrite one that exists (a unique key, "
    "an upsert)"
)
_IDEMPOTENT: Final = (
    f"{_UNIQUE}, or store the offset in the same database transaction as the result"
)
_OUTDATED: Final = Mistake(
    SYMPTOM,
    "A key is left with the value of an earlier record. That has overwritten the newer value, as "
    "when a frozen instance wakes, or the later record was lost.",
    "store the offset or a version with each value, and replace only an older one. Commit an "
    "offset only after its value is stored",
)
_OTHER_VALUE: Final = UNKNOWN._replace(
    fix="look for an update that was lost, duplicated or overwritten by an older one. Leave a "
    "field out of the comparison only if it does not depend on the input, like the name of a host"
)


def why_wrong(evidence: Evidence, *, is_too_high: bool, is_outdated: bool = False) -> Mistake:
    """Diagnose a wrong result, such as a total that is too high or a key's outdated value."""
    trace = evidence.trace
    if is_too_high and evidence.service.has_new_group and evidence.has_fetched_again:
        return new_group("counts", "so every restart and every instance counts the whole topic")
    came_twice = trace.upstream_duplicate or (evidence.duplicated_in and not trace.subject.name)
    if is_too_high and came_twice:
        return _handles_upstream_duplicate(evidence, "counts")
    has_come_again = (
        trace.until_redelivery() if trace.subject.name else evidence.service.summary.rewinds
    )
    if not (is_too_high and has_come_again):
        return _OUTDATED if is_outdated else _OTHER_VALUE
    fix = (
        "store state and offset in one transaction, and skip records up to that offset. Store the "
        "topic's id with the offset, since offsets begin anew if the topic is created again"
    )
    if evidence.profile.has_share_group:  # a share group has no order and no transactions
        fix = "store the id of each record together with the state, and skip a known one"
    elif evidence.topic is not None and _has_aborted(evidence):
        fix = "after an aborted transaction, restore the state to that of the last committed one"
    elif evidence.profile.is_fed and not trace.locations:  # its input has no offset
        fix = "store the id of each input together with the state, and skip a known one"
    elif evidence.topic is not None:
        fix = _transactional(evidence)
    return Mistake("counted-again", "A record that comes again is counted again.", fix)


def _has_aborted(evidence: Evidence) -> bool:
    """Return True if a transaction of the service has failed.

    If the result cannot be traced to a write, any error of a transactional request counts.
    """
    has_error = any(api in _OF_TRANSACTIONS for api, _ in evidence.service.errors)
    is_untraced = evidence.profile.has_transactional_offsets and not evidence.writes
    return any(each.is_void for each in evidence.writes) or (is_untraced and has_error)


@unless_of_library("duplicated")
def why_duplicated(evidence: Evidence) -> Mistake:
    observed, trace = evidence.observed, evidence.trace
    if evidence.service.has_new_group and evidence.has_fetched_again:
        return new_group("handles", "so every restart and every instance handles the whole topic")
    if evidence.service.shares_no_group and evidence.has_fetched_again:
        return Mistake(
            "no-shared-group",
            "The service takes all partitions with assign(), or has no group id, so every instance "
            "handles every record.",
            "subscribe with a group id, which divides the partitions, or never run two instances",
        )
    # A second delivery, or a retry after a fault, would explain the duplicate without the twin.
    is_undisturbed = len(trace.deliveries) == 1 and not trace.has_met_fault
    if trace.subject.is_aborted or (trace.subject.has_aborted_twin and is_undisturbed):
        return _why_aborted_is_handled(evidence)
    if trace.upstream_duplicate is not None:
        return _handles_upstream_duplicate(evidence, "handles")
    if evidence.never_commits and evidence.rereads_all:
        return Mistake(
            "rereads-without-commits",
            "Kafka gets no commits from the service, which reads its partitions from the beginning "
            "at each start.",
            f"turn on its framework's recovery, or {fix_of_no_commits(evidence)}",
        )
    if evidence.has_started_over:
        return failed_offset_fetch("beginning", "at the beginning")
    if not trace.subject.is_exact:
        return _why_come_again(evidence)
    # A retry in an earlier round does not explain a duplicate that was made in this round.
    attempts = evidence.stored if evidence.topic is not None else trace.own_calls()
    since_s = (
        observed.began_s if any(each.time_s > observed.began_s for each in attempts) else -EVER
    )
    return _why_made_again(evidence, since_s) or _why_late(evidence) or _why_come_again(evidence)


def _why_aborted_is_handled(evidence: Evidence) -> Mistake:
    if evidence.profile.lacks_read_committed:
        return Mistake(
            "aborted-records-read",
            "The consumer reads with read_uncommitted, so it handles records of aborted "
            "transactions, and then their retries.",
            fix_for(evidence, "read_committed"),
        )
    if evidence.profile.reads_committed:
        return Mistake(
            "aborted-records-delivered",
            "The client delivers records of aborted transactions, although it is told not to.",
            "upgrade the client, or use one that supports transactions",
        )
    return UNKNOWN


def _why_come_again(evidence: Evidence) -> Mistake:
    trace = evidence.trace
    if trace.is_in_share_group:
        return why_redelivered_in_share_group(_UNIQUE) if trace.deliveries[1:] else UNKNOWN
    if trace.locations and (shorter := trace.until_redelivery()):
        return _why_redelivered(replace(evidence, trace=shorter))
    return UNKNOWN


def _handles_upstream_duplicate(evidence: Evidence, verb: str) -> Mistake:
    """Blame a service for not skipping a duplicate that an upstream service was allowed to send."""
    duplicate = evidence.trace.upstream_duplicate
    topic = evidence.duplicated_in[0] if duplicate is None else duplicate.topic
    kind, what = f"record:{topic}", f"A record in {topic}"
    if duplicate and topic is None:
        kind, what = f"call:{duplicate.service}", f"A call of {duplicate.service}"
    return Mistake(
        f"{verb}-repeated-{kind}",
        f"{what} may come twice, and the service {verb} both.",
        "skip a record whose own id, such as that of the order, already has a result, and store "
        "both in one step. The id of a message will not do if its sender makes a new one",
    )


def _why_made_again(evidence: Evidence, since_s: float) -> Mistake | None:
    """Return a mistake if the service has retried a write or a call that had taken effect.

    A retry is a second attempt, after `since_s`, without a second delivery of the input record.
    """
    trace = evidence.trace

    def is_retry(first_s: float, second_s: float) -> bool:
        if second_s < since_s:
            return False
        return not any(isinstance(e, Fetched | Fed) for e in trace.of(Step, first_s, second_s))

    if any(a.failure and is_retry(a.sent_s, b.sent_s) for a, b in pairwise(evidence.stored)):
        fix = "leave retries to an idempotent producer"
        if evidence.is_idempotent:
            fix = "do not send a record again yourself, since the broker takes that for a new one"
        return of_checker(evidence, ["stored-twice"]) or Mistake(
            "write-sent-again",
            "The service sends a record again whose first write was stored after all.",
            f"{fix}, or let readers drop duplicates",
        )
    for lost in (each for each in trace.own_calls() if each.effect.loses_response):
        again = next((e for e in trace.own_calls(lost.time_s) if e.link == lost.link), None)
        if evidence.topic is None and again and is_retry(lost.time_s, again.time_s):
            return Mistake(
                f"call-made-again:{lost.link}",
                f"A call to {lost.link} is made again, although the first has taken effect. The "
                "handler is not idempotent.",
                _UNIQUE,  # a stored offset would not stop a retry
            )
    return None


def _why_late(evidence: Evidence) -> Mistake | None:
    """Return a mistake if a slow call or write took effect after the service had given up on it."""
    trace = evidence.trace
    attempts = [(each.sent_s, each.time_s) for each in evidence.writes if each.offset is not None]
    for held in (each for each in trace.of(Held) if each.is_fault and trace.is_own(each)):
        if held.callee is Site.WRITE:
            ends = [end_s for sent_s, end_s in attempts if sent_s <= held.time_s <= end_s]
            again = [sent_s for sent_s, _ in attempts]
        else:
            calls = [e for e in trace.own_calls(held.time_s) if e.link == held.callee]
            is_result = evidence.topic is None
            ends = [e.time_s for e in calls if is_result and e.fault and not e.has_failed]
            again = [each.time_s for each in calls if each.fault is None]
        until_s = min(ends, default=held.time_s)
        again += [each.time_s for each in (*trace.deliveries, *trace.changes(ProcessChange.EXIT))]
        given_up_s = min((each for each in again if held.time_s < each < until_s), default=None)
        if given_up_s is None or trace.changes(*_SIGNALS, after_s=held.time_s, before_s=given_up_s):
            continue
        if not trace.of(Joined, held.time_s, given_up_s):  # a rebalance would explain the duplicate
            fix = _UNIQUE
            if evidence.topic is not None:
                fix = (
                    "wait for the producer's own verdict on a write, or let readers drop duplicates"
                )
            return Mistake(
                "slow-call-made-again",
                "The service stops waiting for a slow call and does the work again, but the first "
                "call takes effect too.",
                fix,
            )
    return None


def _why_redelivered(evidence: Evidence) -> Mistake:
    """Name the mistake behind a result that is duplicated because its input was fetched again."""
    trace, stopping = evidence.trace, evidence.service.stopping
    first_s, last_s = trace.deliveries[0].time_s, trace.deliveries[-1].time_s
    fix = _IDEMPOTENT if evidence.topic is None else _transactional(evidence)
    if not trace.has_reason_to_rewind(first_s, last_s):
        return UNKNOWN  # the library rewound by itself, so the service's commits are not the cause
    if found := of_checker(evidence, _EXPLAIN_REDELIVERY):
        return found
    if evidence.never_commits or trace.released_s < last_s:  # no commit was overdue
        return UNKNOWN
    # Without a restart, a rebalance has let two owners commit the record in two transactions.
    is_unfenced = evidence.profile.has_transactional_offsets and len(evidence.stored) > 1
    is_unfenced &= bool(trace.of(Joined, first_s, last_s))
    is_unfenced &= not trace.changes(*STOPS, after_s=first_s, before_s=last_s)
    if is_unfenced or trace.changes(ProcessChange.SIGSTOP, after_s=first_s, before_s=last_s):
        return Mistake(
            "former-owner-not-fenced",
            "A partition's former owner and its new one both handle a record, and both results "
            "are kept.",
            fix,
        )
    again = "The handler is not idempotent." if evidence.topic is None else "It is written again."
    uncommitted = Mistake(
        f"redelivery:{result_kind(evidence)}",
        f"A record comes again because its offset was not committed. {again}",
        fix,
    )
    stops = trace.changes(ProcessChange.SIGTERM, after_s=first_s, before_s=last_s)
    has_tried = any(trace.of(Committed, each.time_s, last_s) for each in stops[:1])
    if stops and not has_tried and stopping in ("unhandled", "unclosed"):
        return Mistake(
            "no-commit-at-stop",
            "At SIGTERM, the service ends without a last commit and without closing its consumer. "
            "So each deployment duplicates records.",
            f"{fix_for(evidence, 'orderly_stop')}. For the duplicates after a crash, {fix}",
        )
    if stops and not (has_tried or trace.changes(*ENDS, after_s=first_s, before_s=last_s)):
        at_stop = "commit the finished records at SIGTERM, before closing the consumer"
        return uncommitted._replace(fix=f"{at_stop}. For the duplicates after a crash, {fix}")
    return uncommitted


def _transactional(evidence: Evidence) -> str:
    """Return advice on what the service must change next to get exactly-once with transactions."""
    if evidence.profile.has_transactional_offsets:
        return fix_for(evidence, "fence_owner")
    has_transactions = evidence.profile.has_transactions
    return fix_for(evidence, "send_offsets" if has_transactions else "exactly_once")
