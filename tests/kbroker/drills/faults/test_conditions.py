"""The states of the brokers, as the requests of a service meet them."""

import pytest

from kbroker.drills.faults.conditions import Ongoing
from kbroker.drills.faults.definitions import FAULTS
from kbroker.harness.control.chaos.facts import Facts

MOVED = "NOT_LEADER_OR_FOLLOWER"
COMMIT = Facts("OffsetCommit", "app", ["in"], ["g"], places=(("in", 1), ("in", 2)))
HEARTBEAT, LOOKUP = (Facts(each, "app", [], ["g"]) for each in ("Heartbeat", "FindCoordinator"))


def request(api, *partitions, **fields):
    return Facts(api, "app", ["in"], [], places=tuple(("in", e) for e in partitions), **fields)


def write(sequences, **fields):
    batches = tuple(("in", index, 7, 0, each) for index, each in sequences.items())
    return request("Produce", *sequences, **{"acks": -1, "batches": batches} | fields)


def condition(name):
    return FAULTS[name].call_fault.condition


def errors(ongoing, *requests):
    return [ongoing.effect_on(each, 0.0).error for each in requests]


def test_a_former_coordinator_refuses_a_client_until_that_looks_for_the_new_one():
    ongoing, refused = Ongoing(condition("old-coordinator"), COMMIT), "NOT_COORDINATOR"
    ongoing.time_out()
    others = [each._replace(client_id="other") for each in (LOOKUP, COMMIT)]
    assert errors(ongoing, COMMIT, *others, HEARTBEAT) == [refused, None, None, refused]
    assert errors(ongoing, LOOKUP, COMMIT, HEARTBEAT) == [None, None, None]


@pytest.mark.parametrize(
    ("first", "is_of_group"), [("TxnOffsetCommit", True), ("AddOffsetsToTxn", False)]
)
def test_looking_up_another_kind_of_coordinator_does_not_end_the_refusals_of_a_former_one(
    first, is_of_group
):
    refused, asked = "NOT_COORDINATOR", COMMIT._replace(api=first, transactional_id="t")
    end = request("EndTxn", transactional_id="t")
    lookups = [request("FindCoordinator", transactional_id="t"), LOOKUP]
    wrong, right = lookups if is_of_group else reversed(lookups)
    ongoing = Ongoing(condition("old-coordinator"), asked)
    assert errors(ongoing, end if is_of_group else HEARTBEAT) == [None]
    assert errors(ongoing, wrong, asked, right, asked) == [None, refused, None, None]


def test_a_former_leader_refuses_a_client_that_asks_only_for_other_metadata():
    fetch, of_brokers = request("Fetch", 1), Facts("Metadata", "app", [], [])
    of_output = of_brokers._replace(topics=["out"], places=(("out", 1),))
    ongoing = Ongoing(condition("old-leader"), fetch)
    assert errors(ongoing, of_brokers, of_output, fetch) == [None, None, MOVED]
    assert errors(ongoing, request("Metadata", 0, 1), fetch) == [None, None]


def test_a_missing_end_offset_fails_only_the_partition_whose_latest_offset_is_requested():
    mixed = request("ListOffsets", 0, 1, asks_latest=(("in", 1),), version=5)
    ongoing = Ongoing(condition("no-end-offset"), mixed)
    opposite = mixed._replace(asks_latest=(("in", 0),))
    assert ongoing.place == ("in", 1)
    assert errors(ongoing, mixed, opposite) == ["OFFSET_NOT_AVAILABLE", None]


@pytest.mark.parametrize("name", ["no-leader", "unknown-topic"])
def test_the_stored_batches_of_another_topic_do_not_prolong_a_condition(name):
    def both(sequence):
        return write({1: 5})._replace(batches=(("in", 1, 7, 0, 5), ("other", 1, 7, 0, sequence)))

    ongoing = Ongoing(condition(name), both(0))
    assert errors(ongoing, both(0)) != [None]
    ongoing.time_out()
    assert errors(ongoing, both(1)) == [None]


def test_a_broker_that_does_not_know_a_topic_cannot_describe_it():
    ongoing = Ongoing(condition("unknown-topic"), request("DescribeConfigs"))
    other = request("DescribeConfigs")._replace(topics=["other"])
    found = errors(ongoing, request("DescribeConfigs"), other, request("ListOffsets", 0))
    assert found == ["UNKNOWN_TOPIC_OR_PARTITION", None, "UNKNOWN_TOPIC_OR_PARTITION"]


def test_a_partition_without_a_leader_refuses_all_apis_and_spares_the_others():
    ongoing = Ongoing(condition("no-leader"), request("Fetch", 1, 2))
    asked = [request("Metadata", 0, 1), request("ListOffsets", 1), request("Fetch", 0, 2), COMMIT]
    assert ongoing.place == ("in", 1)
    assert errors(ongoing, *asked) == ["LEADER_NOT_AVAILABLE", MOVED, None, None]
    ongoing.time_out()
    assert errors(ongoing, *asked) == [None] * 4


def test_no_batch_overtakes_a_refused_one_after_the_end():
    ongoing = Ongoing(condition("no-leader"), write({1: 5}))
    assert errors(ongoing, write({1: 5, 2: 0})) == [MOVED]
    ongoing.time_out()
    assert errors(ongoing, write({1: 6}), write({1: 5, 2: 1}), write({1: 6})) == [MOVED, None, None]


@pytest.mark.parametrize(
    ("name", "asked", "error"),
    [
        ("failed-disk", request("Fetch", 1, version=5), MOVED),
        ("failed-disk", request("Fetch", 1, version=6), "KAFKA_STORAGE_ERROR"),
        ("unknown-topic", request("Fetch", 1, version=12), "UNKNOWN_TOPIC_OR_PARTITION"),
        ("unknown-topic", request("Fetch", 1, version=13), "UNKNOWN_TOPIC_ID"),
        ("lagging-leader", request("Fetch", 1), MOVED),
        ("lagging-leader", request("Fetch", 1, has_leader_epoch=True), "UNKNOWN_LEADER_EPOCH"),
        ("loading-coordinator", HEARTBEAT, None),
        ("old-coordinator", request("InitProducerId"), None),
        ("server-error", write({1: 0}, acks=0), None),
    ],
)
def test_an_error_is_one_that_kafka_has_for_that_request_and_version(name, asked, error):
    assert condition(name).effect_on(asked).error == error


@pytest.mark.parametrize(
    ("name", "first", "can"),
    [
        ("no-leader", request("Metadata", 0), True),
        ("no-leader", request("Metadata"), False),
        ("no-leader", request("Metadata")._replace(places=(("__consumer_offsets", 0),)), False),
        ("evicted-session", request("Fetch", 0), False),
        ("evicted-session", request("Fetch", 0, has_session=True), True),
        ("server-error", request("Metadata"), False),
        ("full-group", LOOKUP, True),
    ],
)
def test_a_condition_begins_only_at_a_request_that_can_meet_it(name, first, can):
    assert condition(name).can_begin_at(first) == can
