"""`stored-twice` and `retry-overtaken` for libraries that give a retry new timestamps."""

import pytest

from kbroker.harness.check.events import LOST, Place, ShareAcquired
from kbroker.harness.check.logs import LogBatch

from .story import ORDERS, OTHER, Story

INPUT = Place("in", 0, b"in")
JS = {"client": "kafkajs"}


@pytest.fixture
def story():
    story = Story("stored-twice")
    story.serve(0, 5, place=INPUT)
    story.serve(0, 5)
    return story


@pytest.mark.parametrize(
    ("client", "levels"),
    [
        ("kafkajs", ["error"]),
        ("sarama", ["error"]),
        ("segmentio/kafka-go", ["error"]),
        ("unknown", ["error"]),
        ("rdkafka", []),
        ("aiokafka", []),
    ],
)
def test_new_timestamps_count_unless_the_library_is_known_to_keep_them(story, client, levels):
    story.write("a@1 b@1", 0, LOST, client=client)
    story.write("a@2 b@2", 2, client=client, connection="b")
    assert story.levels() == levels


def test_a_duplicate_is_reported_after_a_delay_and_a_late_third_copy_does_not_undo_it(story):
    story.write("a@1", 0, LOST)
    story.write("a@2", 1)
    assert story.levels(is_final=False) == []
    story.wait(10)
    story.write("a@3", 2)
    assert [each.offsets for each in story.findings(is_final=False)] == [[0, 1]]


@pytest.mark.parametrize(("pause_s", "levels"), [(59, ["error"]), (61, [])])
def test_a_retry_with_new_timestamps_must_come_within_a_minute(story, pause_s, levels):
    story.write("a@1", 0, LOST)
    story.wait(pause_s)
    story.write("a@2", 1)
    assert story.levels() == levels


@pytest.mark.parametrize(
    ("has_hung_up", "is_reread", "again", "levels"),
    [
        (True, False, "a@2", []),  # the successor of a service without input
        (False, True, "a@2", []),  # a handler that has failed with the write
        (True, True, "a@1", []),  # a successor that copies the timestamps of its input
        (True, False, "a@1", ["error"]),  # a retry after the client's timeout
        (False, True, "a@1", ["error"]),  # a retry during a rebalance
    ],
)
def test_output_that_an_application_makes_anew_is_no_retry(
    story, has_hung_up, is_reread, again, levels
):
    story.write("a@1", 0, LOST, has_hung_up=has_hung_up)
    story.serve(0 if is_reread else 5, 6, place=INPUT)
    story.write(again, 1, connection="b")
    assert story.levels() == levels


@pytest.mark.parametrize(
    ("offset", "delivery_count", "levels"), [(5, 1, ["error"]), (5, 2, []), (0, 1, [])]
)
def test_a_redelivery_in_a_share_group_explains_repeated_output(
    story, offset, delivery_count, levels
):
    story.tell(ShareAcquired, "g", INPUT, 0, 5)
    story.write("a@1", 0, LOST)
    story.tell(ShareAcquired, "g", INPUT, offset, 6, delivery_count)
    story.write("a@2", 1)
    assert story.levels() == levels


@pytest.mark.parametrize("reread", [{"place": ORDERS}, {"place": INPUT, "client": "new"}])
def test_a_read_of_the_output_or_a_first_read_does_not_excuse_a_duplicate(story, reread):
    story.serve(0, 5, place=INPUT)  # too early to explain it
    story.write("a@1", 0, LOST)
    story.serve(0, 5, **reread)
    story.write("a@2", 1)
    assert story.levels() == ["error"]


@pytest.mark.parametrize(("others", "levels"), [(15, []), (16, ["error"])])
def test_a_record_that_was_acknowledged_shortly_before_is_sent_on_purpose(story, others, levels):
    story.write("ping@1", 0, place=OTHER)
    for number in range(others):
        story.write(str(number), number)
    story.write("ping@2", 20, LOST)
    story.write("ping@3", 21)
    assert story.levels() == levels


@pytest.mark.parametrize(
    ("third", "is_reread", "levels"),
    [("ping@3", False, []), ("pong@3", False, ["error"]), ("ping@3", True, ["error"])],
)
def test_a_record_that_comes_once_more_is_sent_on_purpose(story, third, is_reread, levels):
    story.write("ping@1", 0, LOST)
    story.write("ping@2", 1)
    story.serve(0 if is_reread else 5, 6, place=INPUT)
    story.write(third, 2)
    assert story.levels() == levels


def test_a_third_copy_after_a_second_failure_is_another_retry(story):
    story.write("a@1", 0, LOST)
    story.write("a@2", 1, LOST)
    story.write("a@3", 2)
    assert [each.count for each in story.findings()] == [2]


def test_a_retry_of_kafkajs_is_found_in_another_partition(story):
    story.write("a@1", 7, LOST, **JS)
    story.write("a@2", 3, place=OTHER, **JS)
    (found,) = story.findings()
    assert found.message == "orders-0 at offset 7 and orders-1 at offset 3 have the same record."
    assert "give each message a key" in found.fix


def test_a_copy_in_another_partition_must_still_be_in_the_log(story):
    story.log = [LogBatch(3, 3)]
    story.write("a@1", 7, LOST, **JS)
    story.write("a@2", 3, place=OTHER, **JS)
    assert story.levels() == []


def test_a_topic_that_was_created_again_has_no_first_copy(story):
    story.write("a@1", 0, LOST, **JS)
    story.write("a@2", 0, place=Place("orders", 0, b"new"), **JS)
    assert story.levels() == []


@pytest.mark.parametrize(("client", "levels"), [("kafkajs", ["error"]), ("sarama", [])])
def test_kafkajs_repeats_the_acknowledged_part_of_a_failed_request(story, client, levels):
    story.write("a@1", 0, request_failure="NOT_LEADER_OR_FOLLOWER", client=client)
    story.write("a@2", 1, client=client)
    assert story.levels() == levels


@pytest.mark.parametrize(
    ("first", "between", "fixes"),
    [
        ({}, lambda _: None, ["await each send() before the next."]),
        ({"has_hung_up": True}, lambda _: None, []),
        ({}, lambda story: story.serve(0, 5, place=INPUT), []),
        ({}, lambda story: story.wait(61), []),
    ],
)
def test_a_retry_with_new_timestamps_is_overtaken_too(first, between, fixes):
    story = Story("retry-overtaken")
    story.serve(0, 5, place=INPUT)
    story.write("k:a@1", failure=LOST, **JS, **first)
    between(story)
    story.write("k:b@2", 0, **JS)
    story.write("k:a@3", 1, **JS)
    assert [each.fix for each in story.findings()] == fixes


def test_equal_records_after_a_failure_are_not_out_of_order():
    story = Story("retry-overtaken")
    story.write("k:on@1", 0, **JS)
    story.write("k:off@2", 1, **JS)
    story.write("k:on@3", failure="INVALID_RECORD", **JS)
    story.write("k:off@4", 2, **JS)
    story.write("k:on@5", 3, **JS)
    assert story.levels() == []


def test_a_state_that_was_given_up_and_comes_again_is_not_out_of_order():
    story = Story("retry-overtaken")
    story.write("k:on@1", 0, **JS)
    story.write("k:off@2", 1, **JS)
    story.write("k:on@3", failure="NOT_ENOUGH_REPLICAS", **JS)
    story.write("k:off@4", 2, **JS)
    story.write("k:on@5", 3, **JS)
    assert story.levels() == []


@pytest.mark.parametrize(
    ("client", "level"),
    [("kafkajs", "error"), ("sarama", "warning"), ("segmentio/kafka-go", "warning")],
)
def test_a_library_that_keeps_its_retries_in_order_draws_only_a_warning(client, level):
    story = Story("retry-overtaken")
    story.write("k:on@1", failure="NOT_ENOUGH_REPLICAS", client=client)
    story.write("k:off@2", 0, client=client)
    story.write("k:on@3", 1, client=client)
    assert story.levels() == [level]


@pytest.mark.parametrize(("place", "levels"), [(OTHER, []), (INPUT, ["warning"])])
def test_a_record_that_kafkajs_has_retried_in_another_partition_is_done(place, levels):
    story = Story("retry-overtaken")
    story.write("ping@1", failure="NOT_ENOUGH_REPLICAS", **JS)
    story.write("ping@2", 0, place=place, **JS)
    story.write("order@3", 0, **JS)
    story.write("ping@4", 1, **JS)
    assert story.levels() == levels
