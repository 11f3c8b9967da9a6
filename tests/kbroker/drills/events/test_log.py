import pytest

from kbroker.drills.events import log as module
from kbroker.drills.events.log import EventLog, mark_of
from kbroker.drills.faults.events import Aborted, Committed, Joined, Skipped, Truncated, Wrote
from kbroker.harness.check import events
from kbroker.harness.check.events import NO_OFFSET, Origin, Place
from kbroker.storage.record.builder import BatchBuilder

PLACE = Place("in", 2)


def written(time_s, *values, offset=4, **fields):
    builder = BatchBuilder()
    for each in values:
        builder.append(0, b"k", each)
    return events.Written(Origin(time_s), Place("out", 0), builder.build(), 0, offset, **fields)


def traced(*seen):
    log = EventLog(lambda content: [int(content)] if content.isdigit() else [])
    for each in seen:
        log.feed(each)
    return log.steps()


def in_transaction(is_committed):
    return traced(
        written(1, b"7", transactional_id="t"),
        events.Committed(Origin(2), "g", "m", PLACE, 18, transactional_id="t"),
        events.TransactionEnded(Origin(3), "t", is_committed),
    )


def test_a_write_keeps_the_ids_and_a_mark_of_each_record_but_no_content():
    (wrote,) = traced(written(1, b"secret", b"7", offset=NO_OFFSET, failure="REFUSED"))
    assert wrote.marks == {mark_of(b"k", b"secret"): 0, mark_of(b"k", b"7"): 1, 7: 1}
    assert (wrote.offset, wrote.failure, "secret" in repr(wrote)) == (None, "REFUSED", False)


def test_the_writes_and_offsets_of_a_transaction_count_from_its_commit():
    wrote, commit = in_transaction(is_committed=True)
    assert (wrote.is_void, type(commit), commit.time_s, commit.offset) == (False, Committed, 3, 18)


def test_an_aborted_transaction_commits_nothing():
    wrote, end = in_transaction(is_committed=False)
    assert (type(wrote), wrote.is_void, type(end), end.writes) == (Wrote, True, Aborted, [wrote])


def test_fetching_an_offset_that_is_used_again_after_a_truncation_is_not_a_repeat():
    log = EventLog()
    log.feed(events.Served(Origin(1), PLACE, 0, 10, next_offset=10))
    log.add(Truncated(2, PLACE[:2], 4))
    log.feed(events.Served(Origin(3), PLACE, 4, 5, next_offset=5))
    log.add(Truncated(4, PLACE[:2], 4))
    log.feed(events.Served(Origin(5), PLACE, 3, 5, next_offset=5))
    assert [each.is_repeat for each in log.steps()[::2]] == [False, False, True]


def told(offset):
    return events.Resumed(Origin(1), "g", PLACE, offset)


def committed(offset):
    return events.Committed(Origin(1), "g", "m", PLACE, offset)


@pytest.mark.parametrize(
    ("before", "expected"),
    [
        ([], "unasked"),
        ([told(NO_OFFSET)], "none"),
        ([committed(12)], "valid"),
        ([told(NO_OFFSET), committed(12)], "valid"),
        ([committed(12), told(NO_OFFSET)], "none"),  # it has expired
        ([told(9)], "out of range"),
        ([told(21)], "out of range"),
    ],
)
def test_a_skip_records_what_offset_the_group_had(before, expected):
    listed = events.Listed(Origin(2), PLACE, 20, is_latest=True, log_start_offset=10)
    assert traced(*before, listed, events.Fetching(Origin(3), PLACE, 20))[-1].committed == expected


def test_a_fetch_counts_as_a_skip_only_at_an_end_offset_that_the_client_has_just_listed():
    asked = events.Listed(Origin(1), PLACE, 20, is_latest=True)
    assert not traced(asked, events.Fetching(Origin(2), PLACE, 15))
    assert not traced(events.Fetching(Origin(2), PLACE, 20))
    assert [*map(type, traced(asked, events.Fetching(Origin(2), PLACE, 20)))] == [Skipped]


def test_the_newest_steps_are_kept_in_the_order_of_time(monkeypatch):
    monkeypatch.setattr(module, "STEPS_MAX", 2)
    log = EventLog()
    for time_s in (1, 3, 2):
        log.add(Joined(time_s, "g"))
    assert [each.time_s for each in log.steps()] == [2, 3]
