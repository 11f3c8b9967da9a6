"""Situations, and the level that the table of levels must give to each."""

from dataclasses import replace

import pytest

from kbroker.drills.judge.grade.facts import Fact
from kbroker.drills.judge.grade.levels import failing_warnings, level_of, new_warnings, regraded
from tests.kbroker.drills.samples import checked, options

# Under each sentence stand the rule of the finding, its facts, and the level that it must get.
# A sentence with "although" decides which of two rows of the table comes first. A few of those
# combine facts that no round has together today, and only fix the order for when one does.
LOST_OR_WRONG = """
A result is missing, and nothing excuses that.
    lost -> error
A result is missing after a fault that allows a stop and may cost some other records.
    lost MAY_STOP MAY_DROP -> error
The missing result is that of the very record which the fault has destroyed.
    lost HIT_BY_FAULT -> excused
The service has rejected a record of its share group that fails each time.
    lost MAY_GIVE_UP -> warning
Such a record is a plain warning, although the fault has hit it.
    lost MAY_GIVE_UP HIT_BY_FAULT -> warning
The service has written a record to a topic for dead letters.
    set-aside -> note
A total has changed after a crash.
    wrong MAY_DUPLICATE -> error
A total has changed after a fault that changes what the right results are.
    wrong MAY_CHANGE_RESULTS -> excused
The fault has added offsets, and the results depend on offsets.
    wrong MAY_SHIFT -> excused
A total is too low, and a service without commits may rightly have stopped on the way.
    wrong MAY_STOP_UNSEEN -> excused
"""
OUT_OF_ORDER = """
Results are out of order, and no order was promised.
    reordered -> unreported
Disorder without a promise stays unreported, although the fault would excuse it.
    reordered MAY_REORDER -> unreported
Results are out of order against a promise.
    reordered ORDERED -> error
Results are out of order against a promise, after a fault that reorders them.
    reordered ORDERED MAY_REORDER -> excused
"""
DUPLICATED = """
A service with at-least-once duplicates a result after a crash.
    duplicated MAY_DUPLICATE UNAVOIDABLE -> note
A service with at-least-once duplicates a result that it could have avoided.
    duplicated -> warning
A service with exactly-once duplicates a result.
    duplicated EXACTLY_ONCE -> error
Exactly-once forbids a duplicate, although a crash explains it.
    duplicated EXACTLY_ONCE MAY_DUPLICATE UNAVOIDABLE -> error
A service with exactly-once duplicates the very record that the fault has delivered twice.
    duplicated EXACTLY_ONCE HIT_BY_FAULT -> excused
A service with exactly-once duplicates a result in a topic for which it has promised nothing.
    duplicated EXACTLY_ONCE NO_PROMISE_THERE -> note
There is one further result, which may be that of the bad record.
    duplicated BAD_RECORD ADDITIONAL -> unreported
The bad record's own result stays unreported, although exactly-once was promised.
    duplicated BAD_RECORD ADDITIONAL EXACTLY_ONCE -> unreported
It also stays unreported, although a record that the fault has hit would be excused.
    duplicated BAD_RECORD ADDITIONAL EXACTLY_ONCE HIT_BY_FAULT -> unreported
A further result in a topic without a promise is listed, although it may be the bad record's.
    duplicated BAD_RECORD ADDITIONAL NO_PROMISE_THERE -> note
A duplicate in a topic without a promise is listed, although without ids it may be the bad record's.
    duplicated BAD_RECORD MAY_SHIFT NO_PROMISE_THERE -> note
Without ids, the bad record's result looks like a duplicate, but no input was fetched twice.
    duplicated BAD_RECORD MAY_SHIFT EXACTLY_ONCE -> unreported
Without ids, a service with exactly-once has fetched input twice because of a bad record.
    duplicated BAD_RECORD MAY_SHIFT EXACTLY_ONCE FETCHED_AGAIN -> excused
With ids, a service with exactly-once duplicates another record because of a bad one.
    duplicated BAD_RECORD EXACTLY_ONCE FETCHED_AGAIN -> error
A record of an aborted transaction has a result.
    duplicated OF_ABORTED_INPUT -> error
A service is not blamed for what an earlier one has passed on, although that input was aborted.
    duplicated OF_ABORTED_INPUT NO_PROMISE_THERE -> note
An aborted record must have no result, although a failed request would explain a duplicate.
    duplicated OF_ABORTED_INPUT UNAVOIDABLE -> error
What looks like the result of an aborted record may be a duplicate after a crash.
    duplicated OF_ABORTED_INPUT MAY_DUPLICATE UNAVOIDABLE -> warning
With exactly-once that result is an error, although it may be a duplicate after a crash.
    duplicated OF_ABORTED_INPUT MAY_DUPLICATE EXACTLY_ONCE -> error
"""
STUCK_OR_UNCOMMITTED = """
The service makes no progress.
    stuck -> error
The results have come, but their commits have not.
    uncommitted -> error
The service stops after a fault that needs an operator.
    stuck MAY_STOP -> excused
The service commits no more after a fault that needs an operator.
    uncommitted MAY_STOP -> excused
The service keeps exiting, and the fault makes each new start fail.
    stuck MAY_KEEP_EXITING KEEPS_EXITING -> excused
The service may keep exiting, but it hangs.
    stuck MAY_KEEP_EXITING -> error
The service waits as long as a stock client does.
    stuck MAY_STALL -> excused
The service may wait as long as a stock client does, but it keeps exiting.
    stuck MAY_STALL KEEPS_EXITING -> error
The service waits for a quiet topic, with which it may join its other input.
    stuck HELD_BACK -> note
Such a wait stays a note, although the fault would excuse a stop.
    stuck HELD_BACK MAY_STOP -> note
Such a wait stays a note, although the fault would excuse a stall.
    stuck HELD_BACK MAY_STALL -> note
Such a wait stays a note, although the fault would excuse the service's exits.
    stuck HELD_BACK MAY_KEEP_EXITING KEEPS_EXITING -> note
The service waits for a quiet topic, but no result joins records of two topics.
    uncommitted HELD_BACK SEPARATE_TOPICS -> excused
The service waits for a quiet topic, but later does the same work without it.
    stuck HELD_BACK DID_NOT_WAIT_LATER -> error
That needless wait is an error, although separate topics alone would be excused.
    uncommitted HELD_BACK DID_NOT_WAIT_LATER SEPARATE_TOPICS -> error
A stream processor waits for a quiet topic only after its start.
    stuck HELD_BACK DID_NOT_WAIT_LATER HAS_STATE -> excused
"""
OF_THE_CHECKER = """
The checker has found an error.
    commit-past-end -> error
The checker warns.
    risky-setting CHECKER_WARNS -> warning
The checker only notes something.
    producer-per-record CHECKER_NOTES -> note
The checker has found an error after a fault that allows the service to stop.
    commit-past-end MAY_STOP -> excused
The checker has found an error after a fault that may cost records.
    commit-before-output MAY_DROP -> excused
A warning of the checker stays a plain one, although the fault would excuse an error.
    risky-setting CHECKER_WARNS MAY_STOP MAY_DROP -> warning
A retry has overtaken another write, and no order was promised.
    retry-overtaken -> unreported
A key lies in two partitions, and no order was promised.
    key-in-two-partitions -> unreported
A retry has overtaken another write against a promise of order.
    retry-overtaken ORDERED -> error
A key lies in two partitions against a promise of order, after a fault that moves keys.
    key-in-two-partitions ORDERED MAY_REORDER -> excused
A warning on moved keys stays a plain one, although the fault would excuse an error.
    key-in-two-partitions ORDERED MAY_REORDER CHECKER_WARNS -> warning
A service with exactly-once has stored a batch twice.
    stored-twice EXACTLY_ONCE -> error
A service with exactly-once has stored a batch twice, and its producer is not idempotent.
    stored-twice EXACTLY_ONCE MAY_RESEND -> error
A batch was stored twice in a topic for which nothing was promised.
    stored-twice EXACTLY_ONCE NO_PROMISE_THERE -> unreported
With at-least-once, a producer without idempotence has stored a batch twice.
    stored-twice MAY_RESEND -> note
Without a promise for its topic that is unreported, although it would be a note elsewhere.
    stored-twice MAY_RESEND NO_PROMISE_THERE -> unreported
With at-least-once, a batch was stored twice in spite of idempotence.
    stored-twice -> warning
A note on a risk of duplicates stays a note, although an error would become a warning.
    stored-twice CHECKER_NOTES -> note
With at-least-once, input is committed outside the transaction.
    input-outside-transaction -> warning
With exactly-once, input is committed outside the transaction.
    input-outside-transaction EXACTLY_ONCE -> error
With at-least-once, a member commits a partition that is not its own.
    foreign-commit -> warning
With exactly-once, a member commits a partition that is not its own.
    foreign-commit EXACTLY_ONCE -> error
With at-least-once, the commits are one short.
    commit-one-short -> warning
With exactly-once, the commits are one short.
    commit-one-short EXACTLY_ONCE -> error
The commits seem one short, but the baseline run was committed to its end.
    commit-one-short COMMITS_ALL -> unreported
Those commits stay unreported, although the checker has a note on them.
    commit-one-short COMMITS_ALL CHECKER_NOTES -> unreported
The service restarts again and again.
    restart-loop FINISHED -> error
The service restarts until the fault is over, and then finishes.
    restart-loop MAY_RESTART FINISHED -> unreported
Those restarts stay unreported, although the checker has a note on them.
    restart-loop MAY_RESTART FINISHED CHECKER_NOTES -> unreported
The service may restart until the fault is over, but it never finishes.
    restart-loop MAY_RESTART KEEPS_EXITING -> error
The service restarts again and again, and the fault makes each new start fail.
    restart-loop MAY_KEEP_EXITING KEEPS_EXITING -> excused
A warning on such restarts stays a plain one, although the fault would excuse an error.
    restart-loop MAY_KEEP_EXITING KEEPS_EXITING CHECKER_WARNS -> warning
A failed write was not retried, and results are missing.
    write-abandoned CHECKER_WARNS -> warning
A failed write seems not to have been retried, but no result is missing.
    write-abandoned CHECKER_WARNS NOTHING_MISSING -> unreported
A failed write was not retried because the service hangs.
    write-abandoned CHECKER_WARNS STUCK -> unreported
A failed write was not retried because the service was killed.
    write-abandoned CHECKER_WARNS MAY_ABANDON_WRITES -> unreported
The checker is sure that a write was abandoned, and no result is missing.
    write-abandoned NOTHING_MISSING -> error
A commit goes back without a reason.
    commit-goes-back CHECKER_WARNS -> warning
A commit goes back after a request has failed.
    commit-goes-back CHECKER_WARNS REQUEST_FAILED -> unreported
A commit goes back after a fault that can swallow commits.
    commit-goes-back CHECKER_WARNS MAY_COMMIT_BACKWARDS -> unreported
"""
OUTSIDE_A_ROUND = """
A command has failed.
    command-failed -> error
A service has exited in the baseline run, but its next start has worked.
    command-failed WORKED_AFTER_RESTART -> warning
The team has accepted a loss.
    lost ACCEPTED -> note
The team has accepted an error of the checker.
    commit-past-end ACCEPTED -> note
An accepted loss is a note, although it needs no fault.
    lost ACCEPTED NEEDS_NO_FAULT -> note
A duplicate has also come in rounds without any fault.
    duplicated NEEDS_NO_FAULT -> error
"""


def situations(*tables):
    lines = [line for each in tables for line in each.strip().splitlines()]
    for sentence, line in zip(lines[::2], lines[1::2], strict=True):
        rule, *names, _, level = line.split()
        facts = Fact.of({Fact[each]: True for each in names})
        yield pytest.param(rule, facts, level, id=sentence)


SITUATIONS = [
    *situations(LOST_OR_WRONG, OUT_OF_ORDER, DUPLICATED, STUCK_OR_UNCOMMITTED),
    *situations(OF_THE_CHECKER, OUTSIDE_A_ROUND),
]
# What a finding gets by default, and with --fail-on warning.
REPORTED_AS = {
    "error": ("error", "error"),
    "excused": ("warning", "error"),
    "warning": ("warning", "warning"),
    "note": ("note", "note"),
    "unreported": (None, None),
}


@pytest.mark.parametrize(("rule", "facts", "level"), SITUATIONS)
def test_each_situation_gets_its_level(rule, facts, level):
    found = (level_of(rule, facts, options(fail_on=each)) for each in ("error", "warning"))
    assert tuple(found) == REPORTED_AS[level]


def test_a_fact_that_is_learnt_later_changes_only_the_level_of_a_finding():
    lost = checked("lost")
    assert regraded(lost, Fact.ACCEPTED) == replace(lost, level="note")


def test_a_warning_that_the_baseline_run_had_too_is_not_new_unless_it_is_a_loss():
    risky, lost, stuck = (checked(each, "warning") for each in ("risky-setting", "lost", "stuck"))
    findings = [checked("wrong"), risky, lost, stuck, checked("duplicated", "note")]
    assert new_warnings(findings, baseline=[risky, lost]) == [lost, stuck]


@pytest.mark.parametrize(("fail_on", "errors"), [("error", []), ("warning", [checked("stuck")])])
def test_new_warnings_become_errors_only_with_fail_on_warning(fail_on, errors):
    risky, stuck = checked("risky-setting", "warning"), checked("stuck", "warning")
    assert failing_warnings(options(fail_on=fail_on), [risky, stuck], baseline=[risky]) == errors
