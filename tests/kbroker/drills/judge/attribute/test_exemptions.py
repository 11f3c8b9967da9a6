"""A fault excuses harm only to the records that it concerns, and no harm hides another."""

import pytest

from kbroker.drills.events.summary import RoundSummary
from kbroker.drills.events.trace import Location
from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.events import (
    Called,
    Committed,
    Fetched,
    Joined,
    ProcessChange,
    ProcessChanged,
    Skipped,
)
from kbroker.drills.faults.fault import AFTER_FATAL, OTHER_RESULTS, Exemption
from kbroker.drills.judge.compare.differences import Differences
from tests.kbroker.drills.judge.judged import excusing, judged, outcome, summary
from tests.kbroker.drills.samples import (
    DB,
    NEVER,
    STALLED,
    Books,
    checked,
    invoice,
    observed,
    options,
    profile,
    record,
    records,
    verdict_on,
)

IN = ("in", 0)
FETCH = Fetched(1, IN, range(3))
LOST, STUCK = ("lost", "error"), ("stuck", "error")
MAY_LOSE, MAY_STOP = ("lost", "warning"), ("stuck", "warning")
BAD_RECORDS = [f"idle+{name}" for name, each in FAULTS.items() if each.bad_record]


def commit(offset, time_s=2):
    return Committed(time_s, IN, offset, group="g")


def found_in(name, done, steps=lambda _: (), seen=(), asked=(), more=(), **facts):
    """Judge a round of three orders. Those at the positions `done` have results.

    The first two were given until the fault was over, and the first is the one that it doubles.
    """
    books = Books()
    page, orders = books.open()
    page.locations |= {at: Location(IN, at) for at in range(3)}
    books.add(*(invoice(orders[at]) for at in done))
    books.add(*(invoice(orders[at], changed=True) for at in more))
    number = page.copy.number
    round_ = observed(name, given={number: range(2)}, doubled={number: {0}}, **facts)
    differences = books.expected_results.differences_in(page, page.outputs)
    asked, seen = options(**dict(asked)), profile(**dict(seen))
    verdict = verdict_on(asked, round_, differences, seen, books, [FETCH, *steps(orders)])
    return [(each.rule, each.level) for each in verdict.findings]


@pytest.mark.parametrize("name", BAD_RECORDS)
def test_a_bad_record_excuses_a_stop_unless_it_is_valid_and_no_loss_of_other_records(name):
    of_valid = {"idle+awkward-text": (STUCK, STUCK), "idle+largest-record": (STUCK, MAY_STOP)}
    stall, exits = of_valid.get(name, (MAY_STOP, MAY_STOP))
    assert found_in(name, [2], lambda _: [commit(3)]) == [LOST]
    assert found_in(name, [0], lambda _: [commit(1)], **STALLED) == [stall]
    assert found_in(name, [0], **STALLED | {"end": "exits"}) == [exits]


@pytest.mark.parametrize(
    ("name", "evictions", "exit_", "found"),
    [
        ("idle+unreadable+backlog", 2, None, STUCK),
        ("idle+unreadable+backlog", 0, None, MAY_STOP),  # it replaces its consumer by itself
        ("idle+unreadable+backlog", 2, "exited with status 1", MAY_STOP),
        ("idle+unreadable", 2, None, MAY_STOP),
    ],
)
def test_a_bad_record_excuses_no_evictions_that_a_backlog_may_have_caused(
    name, evictions, exit_, found
):
    facts = {"end": "evictions", "exit": exit_, "summary": RoundSummary((), evictions=evictions)}
    assert found_in(name, [0], **STALLED | facts) == [found]


@pytest.mark.parametrize(("has_ids", "level"), [(True, "error"), (False, "warning")])
def test_a_bad_record_may_change_other_results_only_if_they_may_depend_on_it(has_ids, level):
    seen = {"separates_copies": has_ids}
    assert found_in("idle+unreadable", [0, 2], more=[1], seen=seen) == [("wrong", level)]


def test_a_wrong_result_that_is_excused_hides_no_loss():
    found = found_in("idle+unreadable", [2], more=[1], seen={"separates_copies": False})
    assert found == [LOST, ("wrong", "warning")]


@pytest.mark.parametrize(
    ("name", "done", "found"),
    [
        ("write+size-limit", [2], [MAY_LOSE]),
        ("write+size-limit", [0], [LOST, MAY_LOSE]),
        ("idle+old-timestamps", [0, 1], [LOST]),
        ("idle+future-timestamps", [0], [MAY_LOSE]),
        ("idle+deleted-group", [0, 2], [MAY_LOSE]),
        *((each, [0, 2], [LOST]) for each in ("write+revoked-write", "fetch+denied", "idle+gaps")),
        ("idle+rewound-offsets", [0, 2], [LOST]),
    ],
)
def test_a_loss_only_warns_for_the_records_that_the_fault_concerns(name, done, found):
    assert found_in(name, done) == found


@pytest.mark.parametrize(
    ("steps", "seen", "found"),
    [
        ([commit(3)], {}, LOST),
        ([], {}, MAY_LOSE),
        ([commit(3, time_s=0.5)], {}, MAY_LOSE),  # a commit for the old topic
        ([Joined(1.5, "g"), commit(3)], {}, MAY_LOSE),
        ([Skipped(1.5, IN, 3), commit(3)], {}, MAY_LOSE),
        ([commit(3), ProcessChanged(3, 1, ProcessChange.EXIT)], {}, MAY_LOSE),
        ([commit(3)], {"has_state": True}, MAY_LOSE),
    ],
)
def test_a_recreated_input_excuses_any_loss_but_that_of_a_record_which_was_surely_read(
    steps, seen, found
):
    assert found_in("idle+recreated-input", [0, 2], lambda _: steps, seen) == [found]


def test_with_fail_on_warning_an_excused_loss_is_an_error():
    assert found_in("write+size-limit", [0], asked={"fail_on": "warning"}) == [LOST]


@pytest.mark.parametrize(("shows_id", "found"), [(True, [LOST, MAY_LOSE]), (False, [MAY_LOSE])])
def test_an_http_status_excuses_the_loss_only_of_the_records_in_the_call_that_got_it(
    shows_id, found
):
    def steps(orders):
        return [Called(1.5, DB, {orders[0]} if shows_id else (), fault=FAULTS["status-409"])]

    assert found_in("db.1+status-409", [2], steps) == found


@pytest.mark.parametrize(
    ("name", "again", "level"),
    [
        ("idle+upstream-duplicates", 0, "warning"),
        ("idle+upstream-duplicates", 1, "error"),
        ("idle+expired-offsets", 1, "warning"),
        ("idle+expired-offsets", 2, "error"),
        ("idle+tombstone", 0, "error"),
    ],
)
def test_exactly_once_allows_duplicates_only_of_the_records_that_a_fault_brings_again(
    name, again, level
):
    asked = {"expect": "exactly-once"}
    assert found_in(name, [0, 1, 2, again], asked=asked) == [("duplicated", level)]


@pytest.mark.parametrize(
    ("name", "found"), [("commit+eviction", [LOST, STUCK]), ("idle+tombstone", [LOST, MAY_STOP])]
)
def test_a_round_with_a_hang_and_a_loss_reports_both_with_the_loss_first(name, found):
    assert found_in(name, [0], lambda _: [commit(2)], **STALLED) == found


@pytest.mark.parametrize(
    ("steps", "facts"),
    [
        (lambda orders: [Called(1.5, DB, {orders[1]}), commit(2)], {}),  # an outbox
        (lambda _: [commit(2)], {"behind": [("g", ("repartition", 0), 0)]}),
        (lambda _: [commit(2)], {"end": "timeout"}),
        (lambda _: [commit(2, time_s=9)], {"ended_s": 5}),
    ],
)
def test_a_committed_record_that_may_still_get_its_result_is_only_stuck(steps, facts):
    assert found_in("commit+eviction", [0], steps, **STALLED | facts) == [STUCK]


def test_a_committed_record_that_may_wait_in_a_state_store_is_not_lost_by_a_stop():
    seen = {"has_state": True}
    assert found_in("idle+tombstone", [0], lambda _: [commit(2)], seen, **STALLED) == [MAY_STOP]
    assert found_in("idle+tombstone", [2], lambda _: [commit(3)], seen) == [LOST]


def test_without_commits_only_a_later_result_tells_a_loss_from_a_stop():
    assert found_in("idle+unreadable", [0], seen={"pace": NEVER}) == [MAY_STOP]
    assert found_in("idle+unreadable", [2], seen={"pace": NEVER}) == [LOST]


def test_without_commits_a_total_that_is_too_low_after_an_excused_stop_is_a_warning():
    books = Books(lambda orders: [record({"round": orders[0], "total": 3})])
    page, orders = books.open()
    books.add(record({"round": orders[0], "total": 1}))
    differences = books.expected_results.differences_in(page, page.outputs)
    verdict = verdict_on(
        options(), observed("idle+tombstone"), differences, profile(pace=NEVER), books
    )
    assert [(each.rule, each.level) for each in verdict.findings] == [("wrong", "warning")]


@pytest.mark.parametrize("name", ["idle+tombstone", "fetch+denied", "idle+zstd"])
def test_a_stop_after_a_fault_at_which_stock_frameworks_also_stop_is_a_warning(name):
    found = judged(outcome([], name, findings=[checked("restart-loop")], **STALLED))
    assert summary(found) == [("stuck", "warning"), ("restart-loop", "warning")]


@pytest.mark.parametrize(
    ("fields", "rule", "level"), [({}, "lost", "error"), (STALLED, "stuck", "warning")]
)
def test_rejected_writes_fail_a_service_only_if_it_loses_records(fields, rule, level):
    differences = Differences(missing=records("1"))
    verdict = verdict_on(options(), observed("write+rejection", **fields), differences)
    assert [(each.rule, each.level) for each in verdict.findings] == [(rule, level)]


@pytest.mark.parametrize(
    ("exemptions", "outputs", "facts", "found"),
    [
        (AFTER_FATAL, records("1", "2", "3"), {"exit": "exited with status 1"}, []),
        (AFTER_FATAL, records("2", "1", "3"), {}, [("reordered", "warning")]),
        (AFTER_FATAL, [*records("1", "3"), record("2", topic="dlq")], {}, [("set-aside", "note")]),
        (AFTER_FATAL, records("1", "3"), {}, [("lost", "error")]),
        (AFTER_FATAL, records("1"), STALLED, [("stuck", "error")]),
        (AFTER_FATAL, records("1"), STALLED | {"end": "exits"}, [("stuck", "error")]),
        (Exemption.EXITS, records("1"), STALLED | {"end": "exits"}, [("stuck", "warning")]),
        (Exemption.EXITS, records("1"), STALLED, [("stuck", "error")]),
        (OTHER_RESULTS, records("1", "2", "4"), {}, [("wrong", "warning")]),
        (OTHER_RESULTS, records("1", "4"), {}, [("lost", "error"), ("wrong", "warning")]),
    ],
)
def test_an_exemption_never_covers_a_loss_or_a_service_that_hangs(
    exemptions, outputs, facts, found
):
    assert summary(judged(excusing(exemptions, outputs, **facts), is_ordered=True)) == found


@pytest.mark.parametrize(
    ("scenario", "outputs", "facts", "found"),
    [
        ("start.get-metadata+server-error", records("1"), STALLED, ("stuck", "warning")),
        ("start.get-metadata+server-error", records("1", "3"), {}, ("lost", "error")),
        ("write+server-error", records("1"), STALLED, ("stuck", "error")),
    ],
)
def test_a_stall_is_a_warning_only_at_a_call_that_stock_clients_retry_after_minutes(
    scenario, outputs, facts, found
):
    assert summary(judged(outcome(outputs, scenario, **facts))) == [found]
