from dataclasses import replace

import pytest

from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.judge.attribute.tracing import Trails
from kbroker.drills.judge.compare.differences import Differences
from kbroker.drills.run.rounds import is_fit_to_go_on
from kbroker.drills.troubles.moments import Phase, Site
from kbroker.drills.troubles.trouble import AFTER_FATAL, OTHER_RESULTS, Does, Excuse
from tests.kbroker.drills.samples import (
    NEVER,
    PROMPT,
    STALLED,
    baseline_of,
    checked,
    lines,
    options,
    page_with,
    played,
    profile,
    record,
    records,
    verdict_on,
)
from tests.kbroker.drills.trails import IN, trail

CALM = records("1", "2", "3")
ONCE = {"expect": "exactly-once"}
NO_IDS = {"separates_copies": False}


def outcome(outputs, name="work.45+sigkill", **facts):
    return page_with(outputs), played(name, **facts)


def judged(left, calm=CALM, pace=PROMPT, seen=(), **asked):
    page, round_ = left
    differences = baseline_of(calm).differences_in(page, page.outputs)
    seen = profile(pace=pace, **dict(seen))
    return list(verdict_on(options(**asked), round_, differences, seen).findings)


def summary(findings):
    return [(each.rule, each.level) for each in findings]


def test_the_results_of_the_calm_run_have_no_finding():
    assert judged(outcome(CALM), expect="exactly-once", is_ordered=True) == []


def test_missing_results_are_lost_and_are_listed():
    (lost,) = judged(outcome(records("2")))
    assert (lost.rule, lost.level, lost.count) == ("lost", "error", 2)
    assert lost.message == "2 results are missing: out: k = 1 and 1 more"
    assert lost.results == ["out: k = 1", "out: k = 3"]
    assert (lost.cause, lost.fix, lost.story) == ("", "", [])


def test_a_finding_lists_a_hundred_results_and_counts_all():
    (lost,) = judged(outcome([]), lines(*map(str, range(500))))
    assert (len(lost.results), lost.count) == (100, 500)


def test_missing_results_are_stuck_if_their_input_is_still_waiting():
    (stuck,) = judged(outcome(records("1"), **STALLED))
    assert (stuck.rule, stuck.level, stuck.group, stuck.offsets) == ("stuck", "error", "g", [7])
    assert stuck.message == (
        "The service made no progress for 60 s. Group g stays at offset 7 of in-2. "
        "2 results are missing."
    )


def test_missing_results_are_lost_if_the_input_was_consumed_whatever_ended_the_run():
    assert summary(judged(outcome(records("1"), end="stuck"))) == [("lost", "error")]


def test_a_service_with_all_results_is_not_stuck():
    assert judged(outcome(CALM, **STALLED)) == []


def test_results_that_cannot_be_read_are_not_taken_for_lost():
    (found,) = judged(outcome([], results_failures={"": "exited with status 1: locked"}))
    assert found.message == "The command of --results exited with status 1: locked"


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


def test_a_total_that_has_changed_is_wrong_and_neither_lost_nor_repeated():
    (wrong,) = judged(outcome(lines("bob|12")), lines("bob|10"), **ONCE)
    assert (wrong.rule, wrong.level) == ("wrong", "error")
    assert wrong.message == "1 result is wrong: bob|12, in place of bob|10"


@pytest.mark.parametrize(
    ("values", "facts", "rule"),
    [("12", {}, "stuck"), ("13", {}, "lost"), ("12", {"has_skipped": True}, "lost")],
)
def test_without_commits_a_missing_end_is_a_hang_unless_it_was_skipped(values, facts, rule):
    assert summary(judged(outcome(records(*values), **facts), pace=NEVER)) == [(rule, "error")]


def test_commits_that_do_not_catch_up_fail_a_round_with_all_results():
    (found,) = judged(outcome(CALM, "commit+move", **STALLED | {"end": "uncommitted"}))
    assert (found.rule, found.level, found.group, found.offsets) == (
        "uncommitted",
        "error",
        "g",
        [7],
    )


@pytest.mark.parametrize(
    ("facts", "text"),
    [
        ({"end": "exits", "exit": "exited with status 3"}, "It exited with status 3."),
        ({"end": "timeout"}, "had not finished after 60 s"),
        ({"end": "evictions"}, "evicted again and again"),
        ({"feed_failure": "exited with status 7"}, "--feed exited with status 7"),
    ],
)
def test_a_stuck_service_is_described_by_what_ended_its_round(facts, text):
    (stuck,) = judged(outcome([], **STALLED | facts))
    assert stuck.rule == "stuck"
    assert text in stuck.message


@pytest.mark.parametrize("extra", ["2", "new"])
@pytest.mark.parametrize(("asked", "level"), [({}, "note"), (ONCE, "error")])
def test_a_repeat_after_a_crash_fails_only_exactly_once(extra, asked, level):
    (found,) = judged(outcome(CALM + records(extra)), **asked)
    assert (found.rule, found.level, found.results) == ("repeated", level, [f"out: k = {extra}"])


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
def test_a_repeat_is_only_counted_if_the_trouble_explains_it(name, facts, level):
    assert summary(judged(outcome(CALM + records("2"), name, **facts))) == [("repeated", level)]


def test_a_crash_does_not_explain_that_a_service_without_commits_reads_everything_again():
    left = outcome(CALM * 2, summary=RoundSummary((), rewinds={("in", 0): 0}))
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
    left = outcome(CALM * 2, summary=RoundSummary((), rewinds={("in", 0): 0}))
    assert summary(judged(left, pace=NEVER, seen=seen)) == [("repeated", "note")]


@pytest.mark.parametrize("offset", [0, 4])
def test_a_service_that_keeps_its_own_offsets_is_not_said_to_read_everything_again(offset):
    left = outcome(CALM + records("1"), summary=RoundSummary((), rewinds={("in", 0): offset}))
    (found,) = judged(left, pace=NEVER, **ONCE)
    assert (found.rule, found.cause) == ("repeated", "")
    assert summary(judged(left, pace=NEVER)) == [("repeated", "note")]


def test_a_dead_letter_is_a_note_and_neither_a_loss_nor_a_repeat():
    left = outcome([*records("1", "3"), record("2", topic="dead")])
    assert summary(judged(left, **ONCE)) == [("set-aside", "note")]


@pytest.mark.parametrize(("is_ordered", "found"), [(False, []), (True, [("reordered", "error")])])
def test_a_wrong_order_is_mentioned_only_if_order_is_expected(is_ordered, found):
    assert summary(judged(outcome(records("2", "1", "3")), is_ordered=is_ordered)) == found


@pytest.mark.parametrize("rule", ["retry-overtaken", "key-in-two-partitions"])
def test_the_checkers_findings_on_order_are_mentioned_only_if_order_is_expected(rule):
    left = outcome(CALM, findings=[checked(rule)])
    assert (judged(left), summary(judged(left, is_ordered=True))) == ([], [(rule, "error")])


@pytest.mark.parametrize(
    "rule", ["stored-twice", "commit-one-short", "input-outside-transaction", "foreign-commit"]
)
def test_the_checkers_errors_about_allowed_repeats_become_warnings(rule):
    left = outcome(CALM, findings=[checked(rule)])
    pace = NEVER if rule == "commit-one-short" else PROMPT
    assert summary(judged(left, pace=pace)) == [(rule, "warning")]
    assert summary(judged(left, pace=pace, **ONCE)) == [(rule, "error")]


def test_a_service_that_committed_all_of_the_calm_run_is_not_said_to_commit_one_short():
    assert judged(outcome(CALM, findings=[checked("commit-one-short", "warning")])) == []


def test_a_write_that_is_stored_twice_without_idempotence_is_a_note():
    left = outcome(CALM, findings=[checked("stored-twice")])
    found = judged(left, seen={"has_refusable_writes": True})
    assert summary(found) == [("stored-twice", "note")]


def test_the_checkers_other_findings_keep_their_level():
    found = [checked("commit-past-end"), checked("stored-twice", "note")]
    assert judged(outcome(CALM, findings=found)) == found


def test_a_stuck_service_is_not_told_that_it_has_abandoned_a_write():
    warned = [checked("write-abandoned", "warning")]
    assert summary(judged(outcome([], "write+down", findings=warned, **STALLED))) == [
        ("stuck", "error")
    ]


def test_an_abandoned_write_is_mentioned_only_if_results_are_missing_without_a_crash():
    warned = {"findings": [checked("write-abandoned", "warning")]}
    assert summary(judged(outcome([], **warned))) == [("lost", "error")]
    assert judged(outcome(CALM, "write+down", **warned)) == []
    assert ("write-abandoned", "warning") in summary(judged(outcome([], "write+down", **warned)))
    assert judged(outcome(CALM, findings=[checked("write-abandoned")]))


@pytest.mark.parametrize("name", ["idle+tombstone", "fetch+denied", "idle+zstd"])
def test_a_stop_that_stock_frameworks_document_is_only_a_warning(name):
    found = judged(outcome([], name, findings=[checked("restart-loop")], **STALLED))
    assert summary(found) == [("stuck", "warning"), ("restart-loop", "warning")]


def test_with_fail_on_warning_harm_that_would_be_a_warning_is_an_error():
    found = judged(outcome([], "fetch+denied", **STALLED), fail_on="warning")
    assert summary(found) == [("stuck", "error")]


def test_commits_that_lag_behind_a_bad_record_are_explained_by_that_record():
    (found,) = judged(outcome(CALM, "idle+tombstone", **STALLED | {"end": "uncommitted"}))
    assert (found.rule, "cannot handle a tombstone" in found.cause) == ("uncommitted", True)


@pytest.mark.parametrize("value", ["null", "2"])
def test_a_result_for_the_bad_record_itself_is_no_finding(value):
    assert judged(outcome(CALM + records(value), "idle+tombstone"), seen=NO_IDS, **ONCE) == []


def test_records_that_come_again_because_of_a_bad_one_are_repeated():
    left = outcome(
        CALM + records("2"), "idle+tombstone", summary=RoundSummary((), rewinds={("in", 0): 1})
    )
    assert summary(judged(left, seen=NO_IDS, **ONCE)) == [("repeated", "warning")]


def test_a_backlog_that_does_not_drain_is_stuck_even_if_no_result_is_known_to_be_missing():
    assert summary(judged(outcome(CALM, "idle+backlog", **STALLED))) == [("stuck", "error")]


def test_nothing_counts_against_a_service_if_a_step_of_the_drill_has_failed():
    assert judged(outcome([], is_void=True, **STALLED)) == []


def test_errors_come_before_notes():
    left = outcome(CALM * 2, findings=[checked("commit-past-end")])
    assert summary(judged(left)) == [("commit-past-end", "error"), ("repeated", "note")]


@pytest.mark.parametrize(
    ("facts", "differences", "is_fit"),
    [
        ({}, Differences(), True),
        ({}, Differences(missing=CALM[:1]), True),
        ({}, Differences(missing=CALM[2:], lacks_end=True), False),
        ({}, Differences(wrong=CALM), False),
        ({}, Differences(repeats_start=True), False),
        ({"summary": RoundSummary((), commits=1)}, Differences(repeats_start=True), True),
        ({"has_new_group": True}, Differences(), False),
        (STALLED, Differences(), False),
    ],
)
def test_a_service_is_reused_only_if_its_round_left_nothing_to_affect_the_next(
    facts, differences, is_fit
):
    assert is_fit_to_go_on(played(**facts), differences) is is_fit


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
    left = outcome(CALM, name, summary=RoundSummary((), has_failures=has_failures), **facts)
    assert [each.level for each in judged(left)] == levels


@pytest.mark.parametrize(
    ("wrong", "right", "text"),
    [
        (
            [record("8", "ada"), record("9", "bob")],
            [record("5", "bob"), record("6", "ada")],
            "2 results are wrong: out: ada = 8, in place of out: ada = 6, and 1 more",
        ),
        (
            lines("12|bob", "13|ada"),
            lines("12|ada", "10|bob"),
            "2 results are wrong: 12|bob, in place of 10|bob, and 1 more",
        ),
        (lines("12"), lines("10"), "1 result is wrong: 12, in place of 10"),
        (
            [record("8", "ada")],
            [record("8", "bob")],
            "1 result is wrong: out: ada = 8. 1 result is missing: out: bob = 8",
        ),
    ],
)
def test_a_wrong_result_is_paired_only_with_the_right_one_of_its_key(wrong, right, text):
    assert judged(outcome(wrong), right)[0].message == text


def test_a_failed_call_explains_the_repeats_of_a_service_that_has_read_nothing_again():
    left = outcome(CALM * 2, "start.db.5+reset")
    assert summary(judged(left, pace=NEVER)) == [("repeated", "note")]


@pytest.mark.parametrize(
    ("fields", "rule", "level"), [({}, "lost", "error"), (STALLED, "stuck", "warning")]
)
def test_rejected_writes_fail_a_service_only_if_it_loses_records(fields, rule, level):
    differences = Differences(missing=records("1"))
    verdict = verdict_on(options(), played("write+rejection", **fields), differences)
    assert [(each.rule, each.level) for each in verdict.findings] == [(rule, level)]


@pytest.mark.parametrize(
    ("name", "rules"),
    [("db.1+record-down", []), ("write+rejection", []), ("db.1+reset", ["restart-loop"])],
)
def test_a_service_may_restart_again_and_again_only_while_a_trouble_lasts(name, rules):
    looped = played(name, findings=[checked("restart-loop")])
    assert [e.rule for e in verdict_on(options(), looped).findings] == rules


def excusing(excuses, outputs, **facts):
    page, round_ = outcome(outputs, "write+down", **facts)
    trouble = replace(round_.cell.troubles[0], excuses=excuses)
    return page, replace(round_, cell=replace(round_.cell, troubles=(trouble,)))


@pytest.mark.parametrize(
    ("excuses", "outputs", "facts", "found"),
    [
        (AFTER_FATAL, records("1", "2", "3"), {"exit": "exited with status 1"}, []),
        (AFTER_FATAL, records("2", "1", "3"), {}, [("reordered", "warning")]),
        (AFTER_FATAL, [*records("1", "3"), record("2", topic="dlq")], {}, [("set-aside", "note")]),
        (AFTER_FATAL, records("1", "3"), {}, [("lost", "error")]),
        (AFTER_FATAL, records("1"), STALLED, [("stuck", "error")]),
        (AFTER_FATAL, records("1"), STALLED | {"end": "exits"}, [("stuck", "error")]),
        (Excuse.EXITS, records("1"), STALLED | {"end": "exits"}, [("stuck", "warning")]),
        (Excuse.EXITS, records("1"), STALLED, [("stuck", "error")]),
        (OTHER_RESULTS, records("1", "2", "4"), {}, [("wrong", "warning")]),
        (OTHER_RESULTS, records("1", "4"), {}, [("lost", "error"), ("wrong", "warning")]),
    ],
)
def test_an_excuse_never_covers_a_loss_or_a_service_that_hangs(excuses, outputs, facts, found):
    assert summary(judged(excusing(excuses, outputs, **facts), is_ordered=True)) == found


@pytest.mark.parametrize(
    ("cell", "outputs", "facts", "found"),
    [
        ("start.get-metadata+server-error", records("1"), STALLED, ("stuck", "warning")),
        ("start.get-metadata+server-error", records("1", "3"), {}, ("lost", "error")),
        ("write+server-error", records("1"), STALLED, ("stuck", "error")),
    ],
)
def test_a_stall_only_warns_at_a_call_that_clients_repeat_after_minutes(
    cell, outputs, facts, found
):
    assert summary(judged(outcome(outputs, cell, **facts))) == [found]


def test_a_service_that_may_stall_may_not_keep_exiting():
    exiting = excusing(Excuse.STALLS, records("1"), **STALLED | {"end": "exits"})
    assert summary(judged(exiting)) == [("stuck", "error")]


def test_a_service_that_may_keep_exiting_may_not_commit_a_record_without_its_result(monkeypatch):
    page, round_ = excusing(Excuse.EXITS, records("1", "2"), **STALLED | {"end": "exits"})
    monkeypatch.setattr(Trails, "behind", lambda *_: trail("fetch commit exit"))
    differences = baseline_of(CALM).differences_in(page, page.outputs)
    found = verdict_on(options(), round_, differences).findings
    assert summary(found) == [("lost", "error"), ("stuck", "warning")]


def test_a_stuck_service_without_a_story_is_told_the_errors_that_it_got():
    errors = [("SyncGroup", "UNKNOWN_SERVER_ERROR")]
    (stuck,) = judged(outcome(records("1"), **STALLED, errors=errors))
    assert stuck.message.endswith(" Kafka returned UNKNOWN_SERVER_ERROR to SyncGroup.")


def test_a_result_of_an_aborted_record_is_an_error_unless_it_may_be_a_repeat():
    for excuses, level in ((Excuse.NOTHING, "error"), (Excuse.REPEATS, "warning")):
        _, round_ = excusing(excuses, CALM)
        trouble = replace(round_.cell.troubles[0], does=Does.ABORT_INPUT)
        round_ = replace(round_, cell=replace(round_.cell, troubles=(trouble,)))
        verdict = verdict_on(options(), round_, Differences(additional=records("4")))
        assert summary(verdict.findings) == [("repeated", level)]


@pytest.mark.parametrize(
    ("words", "level"),
    [("fetch commit term fetch", "warning"), ("fetch term fetch commit", "note")],
)
def test_at_least_once_does_not_allow_starting_over_after_a_failed_offset_fetch(
    words, level, monkeypatch
):
    facts = {"errors": [("OffsetFetch", "X")], "summary": RoundSummary((), rewinds={IN: 0})}
    round_ = played("start.offsets+old-coordinator", **facts)
    monkeypatch.setattr(Trails, "behind", lambda *_: trail(words))
    verdict = verdict_on(options(), round_, Differences(repeated=CALM))
    assert summary(verdict.findings) == [("repeated", level)]
