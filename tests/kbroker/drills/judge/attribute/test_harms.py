"""The facts that a round supplies on duplicates, disorder, waits and the checker's findings."""

from dataclasses import replace

import pytest

from kbroker.drills.events.observations import Waited
from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.faults.fault import Does, Exemption
from kbroker.drills.faults.moments import Phase, Site
from kbroker.drills.judge.attribute.tracing import Traces
from kbroker.drills.judge.compare.differences import Differences
from tests.kbroker.drills.judge.judged import BASELINE, ONCE, excusing, judged, outcome, summary
from tests.kbroker.drills.samples import (
    NEVER,
    STALLED,
    checked,
    observed,
    options,
    record,
    records,
    verdict_on,
)
from tests.kbroker.drills.traces import IN, trace

NO_IDS = {"separates_copies": False}


@pytest.mark.parametrize("extra", ["2", "new"])
@pytest.mark.parametrize(("asked", "level"), [({}, "note"), (ONCE, "error")])
def test_a_duplicate_after_a_crash_fails_only_exactly_once(extra, asked, level):
    (found,) = judged(outcome(BASELINE + records(extra)), **asked)
    assert (found.rule, found.level, found.results) == ("duplicated", level, [f"out: k = {extra}"])


@pytest.mark.parametrize(
    ("name", "facts", "level"),
    [
        ("db.1+lost-response", {}, "note"),
        ("commit+eviction", {}, "note"),
        ("write+sigterm", {"exit": "exited with status 1"}, "note"),
        ("write+sigterm", {"summary": RoundSummary((), has_failures=True)}, "note"),
        ("write+sigterm", {}, "warning"),
        ("fetch+short", {}, "warning"),
        ("idle+backlog", {}, "warning"),
        ("idle+sigkill", {"has_new_group": True}, "warning"),
        ("idle+second-instance", {"shares_no_group": True}, "warning"),
        ("idle+aborted-input", {}, "warning"),
    ],
)
def test_a_duplicate_is_a_note_if_the_fault_explains_it_and_otherwise_a_warning(name, facts, level):
    assert summary(judged(outcome(BASELINE + records("2"), name, **facts))) == [
        ("duplicated", level)
    ]


def test_a_crash_does_not_explain_that_a_service_without_commits_reads_everything_again():
    left = outcome(BASELINE * 2, summary=RoundSummary((), rewinds={("in", 0): 0}))
    (found,) = judged(left, pace=NEVER)
    assert (found.level, "from the beginning at each start" in found.cause) == ("warning", True)


@pytest.mark.parametrize(
    "seen",
    [
        {"calls": {(Phase.STOP, Site.COMMIT): 1, (Phase.STOP, Site.LEAVE): 1}},
        {"calls": {}},  # a member that has ended without closing its consumer
        {"has_slow_timer": True},
    ],
)
def test_a_service_that_may_commit_by_a_slow_timer_may_read_everything_again(seen):
    left = outcome(BASELINE * 2, summary=RoundSummary((), rewinds={("in", 0): 0}))
    assert summary(judged(left, pace=NEVER, seen=seen)) == [("duplicated", "note")]


@pytest.mark.parametrize("offset", [0, 4])
def test_a_service_that_keeps_its_own_offsets_is_not_said_to_read_everything_again(offset):
    left = outcome(BASELINE + records("1"), summary=RoundSummary((), rewinds={("in", 0): offset}))
    (found,) = judged(left, pace=NEVER, **ONCE)
    assert (found.rule, found.cause) == ("duplicated", "")
    assert summary(judged(left, pace=NEVER)) == [("duplicated", "note")]


def test_a_failed_call_explains_the_duplicates_of_a_service_that_has_read_nothing_again():
    left = outcome(BASELINE * 2, "start.db.5+reset")
    assert summary(judged(left, pace=NEVER)) == [("duplicated", "note")]


@pytest.mark.parametrize(
    ("words", "level"),
    [("fetch commit term fetch", "warning"), ("fetch term fetch commit", "note")],
)
def test_at_least_once_does_not_allow_starting_over_after_a_failed_offset_fetch(
    words, level, monkeypatch
):
    facts = {"errors": [("OffsetFetch", "X")], "summary": RoundSummary((), rewinds={IN: 0})}
    round_ = observed("start.offsets+old-coordinator", **facts)
    monkeypatch.setattr(Traces, "behind", lambda *_: trace(words))
    verdict = verdict_on(options(), round_, Differences(duplicated=BASELINE))
    assert summary(verdict.findings) == [("duplicated", level)]


def test_a_result_of_an_aborted_record_is_an_error_unless_it_may_be_a_duplicate():
    for exemptions, level in ((Exemption.NOTHING, "error"), (Exemption.DUPLICATES, "warning")):
        _, round_ = excusing(exemptions, BASELINE)
        fault = replace(round_.scenario.faults[0], does=Does.ABORT_INPUT)
        round_ = replace(round_, scenario=replace(round_.scenario, faults=(fault,)))
        verdict = verdict_on(options(), round_, Differences(additional=records("4")))
        assert summary(verdict.findings) == [("duplicated", level)]


@pytest.mark.parametrize("value", ["null", "2"])
def test_a_result_for_the_bad_record_itself_is_no_finding(value):
    assert judged(outcome(BASELINE + records(value), "idle+tombstone"), seen=NO_IDS, **ONCE) == []


def test_records_that_come_again_because_of_a_bad_one_are_duplicated():
    left = outcome(
        BASELINE + records("2"), "idle+tombstone", summary=RoundSummary((), rewinds={("in", 0): 1})
    )
    assert summary(judged(left, seen=NO_IDS, **ONCE)) == [("duplicated", "warning")]


def test_a_dead_letter_is_a_note_and_neither_a_loss_nor_a_duplicate():
    left = outcome([*records("1", "3"), record("2", topic="dead")])
    assert summary(judged(left, **ONCE)) == [("set-aside", "note")]


@pytest.mark.parametrize(("is_ordered", "found"), [(False, []), (True, [("reordered", "error")])])
def test_a_wrong_order_is_mentioned_only_if_order_is_expected(is_ordered, found):
    assert summary(judged(outcome(records("2", "1", "3")), is_ordered=is_ordered)) == found


def keyless(*partitions):
    orders = [{"id": n, "customer": "k"} for n in range(len(partitions))]
    return [record(each, None, partition=at) for each, at in zip(orders, partitions, strict=True)]


def test_results_without_a_key_in_several_partitions_have_no_order():
    results = keyless(0, 1, 0)
    (found,) = judged(outcome(results), results, is_ordered=True)
    assert (found.rule, found.level, found.count) == ("reordered", "error", 3)
    assert "without a key" in found.cause
    assert judged(outcome(results), results) == []


def test_results_without_a_key_in_one_partition_are_in_order():
    assert judged(outcome(keyless(1, 1)), keyless(1, 1), is_ordered=True) == []


def test_a_service_that_committed_all_of_the_baseline_run_is_not_said_to_commit_one_short():
    assert judged(outcome(BASELINE, findings=[checked("commit-one-short", "warning")])) == []


def test_a_write_that_is_stored_twice_without_idempotence_is_a_note():
    left = outcome(BASELINE, findings=[checked("stored-twice")])
    found = judged(left, seen={"has_refusable_writes": True})
    assert summary(found) == [("stored-twice", "note")]


def test_the_checkers_other_findings_keep_their_level():
    found = [checked("commit-past-end"), checked("stored-twice", "note")]
    assert judged(outcome(BASELINE, findings=found)) == found


def test_a_stuck_service_is_not_told_that_it_has_abandoned_a_write():
    warned = [checked("write-abandoned", "warning")]
    assert summary(judged(outcome([], "write+down", findings=warned, **STALLED))) == [
        ("stuck", "error")
    ]


def test_an_abandoned_write_is_mentioned_only_if_results_are_missing_without_a_crash():
    warned = {"findings": [checked("write-abandoned", "warning")]}
    assert summary(judged(outcome([], **warned))) == [("lost", "error")]
    assert judged(outcome(BASELINE, "write+down", **warned)) == []
    assert ("write-abandoned", "warning") in summary(judged(outcome([], "write+down", **warned)))
    assert judged(outcome(BASELINE, findings=[checked("write-abandoned")]))


@pytest.mark.parametrize(
    ("name", "has_failures", "levels"),
    [
        ("commit+reset", True, []),
        ("commit+node-crash", False, []),
        ("commit+sigterm", False, ["warning"]),
    ],
)
def test_a_commit_that_goes_back_is_no_warning_if_commits_have_failed(name, has_failures, levels):
    facts = {"findings": [checked("commit-goes-back", "warning")]}
    left = outcome(BASELINE, name, summary=RoundSummary((), has_failures=has_failures), **facts)
    assert [each.level for each in judged(left)] == levels


@pytest.mark.parametrize(
    ("name", "rules"),
    [("db.1+record-down", []), ("write+rejection", []), ("db.1+reset", ["restart-loop"])],
)
def test_a_service_may_restart_again_and_again_only_while_a_fault_lasts(name, rules):
    looped = observed(name, findings=[checked("restart-loop")])
    assert [e.rule for e in verdict_on(options(), looped).findings] == rules


@pytest.mark.parametrize(("results", "rule"), [(["out: 1"], "stuck"), ([], "uncommitted")])
@pytest.mark.parametrize(
    ("is_separate", "is_avoidable", "has_state", "fail_on", "level"),
    [
        (False, True, False, "error", "error"),
        (False, True, True, "error", "warning"),
        (True, False, False, "error", "warning"),
        (True, False, False, "warning", "error"),
        (False, False, False, "warning", "note"),
    ],
)
def test_waiting_for_a_quiet_topic_fails_only_if_the_service_later_works_without_it(
    results, rule, is_separate, is_avoidable, has_state, fail_on, level
):
    waited = Waited("payments", results, 60, is_separate, has_state, is_avoidable)
    ended = observed("idle+sigterm+quiet-topic", waits=[waited])
    (found,) = verdict_on(options(fail_on=fail_on), ended).findings
    assert (found.rule, found.level) == (rule, level)
