"""`stored-twice` for an idempotent producer that retries under a new epoch."""

import json
from functools import partial

import pytest
from confluent_kafka import Producer

from kbroker.compat.kit.waiting import until
from kbroker.harness.check.events import LOST
from kbroker.harness.check.logs import LogBatch
from tests.kbroker.harness.control.clients import TIMEOUT_S, Clients

from .story import OTHER, Story

MOVED = "NOT_LEADER_OR_FOLLOWER"
OUT_OF_ORDER = "OUT_OF_ORDER_SEQUENCE_NUMBER"
REFUSAL = {"error": "NOT_ENOUGH_REPLICAS"}
LATE = {"error": MOVED, "after": True}
LAST_SEQUENCE = 2**31 - 1


@pytest.fixture
def story():
    return Story("stored-twice")


def sent(epoch, sequence=0, **options):
    producer = {"producer_id": 7, "producer_epoch": epoch, "base_sequence": sequence}
    return producer | {"software": "librdkafka 2.16"} | options


def test_a_retry_under_a_new_epoch_is_reported_with_the_error_that_raised_it(story):
    story.write("x", failure=OUT_OF_ORDER, place=OTHER, **sent(0, 5))
    story.write("a b", 12, MOVED, **sent(0, 3))
    story.write("a b", 14, **sent(1))
    assert str(*story.findings()) == (
        "stored-twice: orders-0 has the same 2 records at offsets 12 and 14.\n"
        '  Client "app" (librdkafka 2.16) sent them again after NOT_LEADER_OR_FOLLOWER, under a '
        "new producer epoch that followed OUT_OF_ORDER_SEQUENCE_NUMBER in orders-1.\n"
        "  Fix: set max.in.flight.requests.per.connection=1, or write in transactions."
    )


@pytest.mark.parametrize("refused", [sent(0), sent(1, producer_id=8)], ids=["earlier", "foreign"])
def test_one_request_in_flight_is_not_advised_if_the_epoch_rose_for_another_reason(story, refused):
    story.write("x", failure=OUT_OF_ORDER, place=OTHER, **refused)
    story.write("a", 0, LOST, **sent(1))
    story.write("a", 1, **sent(2))
    (found,) = story.findings()
    assert found.cause.endswith("after a lost response, under a new producer epoch.")
    assert found.fix == "write in transactions, or let consumers drop duplicates."


def test_a_slow_request_that_ends_after_its_retry_is_reported(story):
    story.write("a", 1, connection="b", arrived_s=2, **sent(1))
    story.write("a", 0, LOST, arrived_s=1, **sent(0))
    assert [each.offsets for each in story.findings()] == [[0, 1]]


@pytest.mark.parametrize(
    "between",
    [
        sent(0, 3, records="a", failure=MOVED),
        sent(0, 2, records="earlier"),
        sent(0, 9, records="x", offset=0, place=OTHER),
        sent(0, 9, records="x", offset=1, producer_id=8),
        sent(1, records="a", failure=MOVED),
    ],
)
def test_a_batch_stays_in_doubt_until_its_producer_knows_that_it_is_stored(story, between):
    story.write("a", 0, MOVED, **sent(0, 3))
    story.write(**between)
    story.write("a", 2, **sent(1))
    assert [each.offsets for each in story.findings()] == [[0, 2]]


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ({"failure": None}, {}),
        ({"offset": -1}, {}),
        ({}, {"producer_epoch": 0, "base_sequence": 1}),  # the next record, which is equal
        ({}, {"producer_id": 8}),
        ({}, {"producer_id": -1}),
        ({"producer_id": -1}, {}),
        ({}, {"records": "a@2"}),
        ({"software": "sarama 1"}, {"software": "sarama 1", "records": "a@2"}),
        ({}, {"place": OTHER}),
        ({}, {"offset": -1, "failure": MOVED}),
        ({"transactional_id": "t"}, {"transactional_id": "t"}),  # the first copy is aborted
    ],
)
def test_equal_records_that_are_no_stored_retry_are_not_reported(story, first, second):
    story.write(**sent(0, records="a", offset=0, failure=MOVED) | first)
    story.write(**sent(1, records="a", offset=1) | second)
    assert story.levels() == []


@pytest.mark.parametrize("is_slow", [False, True], ids=["in order", "the first ends last"])
@pytest.mark.parametrize(
    "acknowledged",
    [sent(0, LAST_SEQUENCE, records="a"), sent(0, 0, records="next", offset=1)],
    ids=["its retry", "the next batch"],
)
def test_an_equal_record_after_an_acknowledgement_is_the_applications_own(
    story, acknowledged, is_slow
):
    writes = [
        sent(0, LAST_SEQUENCE, records="a", offset=0, failure=LOST, arrived_s=0),
        acknowledged | {"connection": "b"},
    ]
    for each in reversed(writes) if is_slow else writes:
        story.write(**each)
    story.write("a", 2, connection="b", **sent(1))
    assert story.levels() == []


def test_records_that_the_application_repeats_anyway_are_not_reported(story):
    story.write("a", 0, **sent(0))
    story.write("a", 1, MOVED, **sent(0, 1))
    story.write("a", 2, **sent(1))
    assert story.levels() == []


@pytest.mark.parametrize(("epoch", "levels"), [(0, ["error"]), (1, [])])
def test_after_an_election_the_first_copy_must_still_be_in_the_log(story, epoch, levels):
    story.log = [LogBatch(0, 0, epoch), LogBatch(1, 1, 1)]
    story.write("a", 0, MOVED, **sent(0))
    story.write("a", 1, connection="b", leader_epoch=1, **sent(1))
    assert story.levels() == levels


def refuse_the_first_batch_in_flight(kafka, in_flight, refusal, late_error, meanwhile=lambda: None):
    """Let librdkafka write through these faults, and return the values of both partitions."""
    config = Clients(kafka).config(
        enable_idempotence=True,
        max_in_flight_requests_per_connection=in_flight,
        batch_num_messages=1,
        statistics_interval_ms=10,
    )
    reports = []
    producer = Producer(config, stats_cb=reports.append)
    for partition in range(2):  # a partition accepts any sequence from an unknown producer
        producer.produce("orders", "first", partition=partition)
    assert producer.flush(TIMEOUT_S) == 0
    add = partial(kafka.faults.add, api="Produce", topic="orders", count=1)
    held = add(partition=0, hold=True, **refusal)
    if late_error:
        add(partition=1, **late_error)

    def has_sent(records):
        producer.poll(0.01)
        brokers = json.loads(reports[-1])["brokers"].values() if reports else ()
        return sum(each["waitresp_msg_cnt"] for each in brokers) == min(in_flight, records)

    producer.produce("orders", "refused", partition=0)
    kafka.wait.hits(held)
    reports.clear()
    producer.produce("orders", "next", partition=0)
    # If "tea" overtook "next", it could be retried before the error that raises the epoch.
    until(partial(has_sent, 2))
    producer.produce("orders", "tea", partition=1)
    until(partial(has_sent, 3))
    meanwhile()
    held.release()
    assert producer.flush(TIMEOUT_S) == 0
    return [[each.value for each in kafka.records("orders", partition=at)] for at in range(2)]


@pytest.mark.slow
@pytest.mark.kafka(topics={"orders": 2}, check=True)
@pytest.mark.parametrize(
    ("in_flight", "refusal", "late_error", "copies"),
    [(5, REFUSAL, LATE, 2), (1, REFUSAL, LATE, 1), (5, REFUSAL, {}, 1), (5, {}, LATE, 1)],
    ids=["both rules", "one request in flight", "only the refusal", "only the late error"],
)
def test_librdkafka_stores_a_record_twice_only_with_both_rules_and_several_requests_in_flight(
    kafka, in_flight, refusal, late_error, copies
):
    stored = refuse_the_first_batch_in_flight(kafka, in_flight, refusal, late_error)
    assert stored == [[b"first", b"refused", b"next"], [b"first", *[b"tea"] * copies]]
    found = [(each.rule, each.partition, each.offsets) for each in kafka.findings(clear=True)]
    assert found == [("stored-twice", 1, [1, 2])] * (copies - 1)


@pytest.mark.slow
@pytest.mark.kafka(topics={"orders": 2})
def test_librdkafka_stores_no_record_twice_if_a_batch_overtakes_another_at_a_new_leader(
    kafka_cluster,
):
    def elect_again():
        for node in (2, 1):
            kafka_cluster.move_leader("orders", 0, to=node)

    for partition in range(2):
        kafka_cluster.move_leader("orders", partition, to=1)
    stored = refuse_the_first_batch_in_flight(kafka_cluster, 5, {"error": MOVED}, LATE, elect_again)
    assert stored == [[b"first", b"refused", b"next"], [b"first", b"tea"]]
