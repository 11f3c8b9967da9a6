"""Idempotent producers: the five-batch window, sequences and epochs."""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.idempotent_producer import Producer, new_producer
from kbroker.compat.behaviour.release import served_versions
from kbroker.compat.behaviour.topic_requests import (
    EARLIEST,
    assert_error,
    assert_none,
    list_offset,
    make_topic,
    produce,
)
from kbroker.compat.differential.scenarios.produce import with_field
from kbroker.compat.kit.batches import batch
from kbroker.storage.record.batch import MAX_TIMESTAMP_AT
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.fixtures import NewBroker
    from kbroker.compat.raw import RawClient

pytestmark = [pytest.mark.item(5), pytest.mark.shows("Produce.base_offset")]


@pytest.fixture
def producer(raw: RawClient, unique: Callable[[str], str]) -> Producer:
    topic = unique("idempotent")
    make_topic(raw, topic)
    return Producer(raw, topic)


@pytest.mark.item(6)
def test_every_init_producer_id_returns_a_new_id(raw: RawClient) -> None:
    ids = [new_producer(raw)]
    ids += [new_producer(raw, v) for v in served_versions(raw, InitProducerIdRequest) * 3]
    assert len(set(ids)) == len(ids)


def test_a_duplicate_of_one_of_the_last_five_batches_returns_its_original_offset(
    producer: Producer,
) -> None:
    offsets = [producer.send(i * 3, 3).base_offset for i in range(7)]
    assert offsets == [0, 3, 6, 9, 12, 15, 18]
    for i in range(2, 7):
        again = producer.send(i * 3, 3)
        assert_none(again.error_code)
        assert again.base_offset == i * 3
    assert producer.end() == 21


def test_a_duplicate_is_detected_if_the_batches_have_no_max_timestamp(producer: Producer) -> None:
    """Sarama has long sent -1, which makes the producer look expired to a broker that trusts it."""
    for sequence in (0, 1, 1, 0):
        records = with_field(producer.batch(b"v", sequence=sequence), MAX_TIMESTAMP_AT, ">q", -1)
        answer = produce(producer.raw, producer.topic, records)
        assert_none(answer.error_code)
        assert answer.base_offset == sequence


def test_a_duplicate_older_than_the_last_five_batches_is_out_of_order(producer: Producer) -> None:
    for i in range(7):
        producer.send(i)
    assert_error(producer.send(0).error_code, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
    assert_error(producer.send(1).error_code, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
    assert producer.send(2).base_offset == 2
    assert producer.end() == 7


def test_a_gap_in_the_sequence_is_an_error(producer: Producer) -> None:
    assert_none(producer.send(0, 5).error_code)
    for sequence in (6, 4, 1, 1_000):
        answer = producer.send(sequence, 2)
        assert_error(answer.error_code, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
        assert answer.base_offset == -1
    assert producer.send(5).base_offset == 5


@pytest.mark.item(6)
@pytest.mark.parametrize("sequence", [0, 7, 2_000_000])
def test_an_unknown_producer_may_start_at_any_sequence(producer: Producer, sequence: int) -> None:
    assert_none(producer.send(sequence).error_code)
    assert_none(producer.send(sequence + 1).error_code)


@pytest.mark.item(6)
def test_a_new_producer_epoch_must_start_at_sequence_zero(producer: Producer) -> None:
    assert_none(producer.send(0, 3).error_code)
    wrong = producer.send(3, epoch=1)
    assert_error(wrong.error_code, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
    assert_none(producer.send(0, epoch=1).error_code)
    old = producer.send(3, epoch=0)
    assert_error(old.error_code, ErrorCode.INVALID_PRODUCER_EPOCH)
    assert producer.end() == 4


def test_sequences_wrap_to_zero_after_int32_max(producer: Producer) -> None:
    largest = 2**31 - 1
    assert producer.send(largest - 2, 2).base_offset == 0
    # Sequences largest, 0, 1: the batch itself wraps.
    records = batch(b"a", b"b", b"c", producer=(producer.id, 0, largest))
    assert produce(producer.raw, producer.topic, records).base_offset == 2
    assert producer.send(2).base_offset == 5


def test_sequences_are_tracked_separately_for_each_partition(
    raw: RawClient, unique: Callable[[str], str]
) -> None:
    topic = unique("idempotent")
    make_topic(raw, topic, 2)
    producer_id = new_producer(raw)
    for partition in (0, 1):
        records = batch(b"v", producer=(producer_id, 0, 0))
        assert produce(raw, topic, records, partition=partition).base_offset == 0


def test_a_different_batch_with_the_same_sequence_is_treated_as_a_duplicate(
    producer: Producer,
) -> None:
    first = producer.send(0, 2)
    records = batch(b"other", b"bytes", producer=(producer.id, 0, 0))
    again = produce(producer.raw, producer.topic, records)
    assert (again.error_code, again.base_offset) == (0, first.base_offset)
    assert again.log_start_offset == list_offset(producer.raw, producer.topic, EARLIEST).offset


@pytest.mark.item(5, 6)
@pytest.mark.parametrize("ending", ["clean", "killed"])
def test_the_last_batch_and_sequence_survive_a_restart(new_broker: NewBroker, ending: str) -> None:

    broker = new_broker()
    with broker.connect() as raw:
        make_topic(raw, "window")
        before = Producer(raw, "window")
        for i in range(6):
            before.send(i)
    if ending == "clean":
        broker.stop()
    else:
        broker.kill()
    broker.start()
    with broker.connect() as raw:
        from kbroker.compat.behaviour.topic_requests import await_leaders

        await_leaders(raw, "window", 1)
        before.raw = raw
        # A snapshot of the producer state has the last batch alone.
        assert before.send(5).base_offset == 5
        assert_error(before.send(9).error_code, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
        assert before.send(6).base_offset == 6
        assert new_producer(raw) > before.id
