"""The markers that end a transaction: one in each of its partitions, and an offset each."""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.topic_requests import (
    assert_none,
    fetch,
    fetch_request,
    headers_of,
    make_topic,
    now_ms,
    produce,
    records_of,
    whole_batches,
)
from kbroker.compat.behaviour.transactions import ends
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import comes_to, read_until
from kbroker.storage.record.batch import BatchHeader, ControlType, control_type, records, verify_crc
from kbroker.wire.messages.describe_producers import (
    DescribeProducersRequest,
    DescribeProducersResponse,
    TopicRequest,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.behaviour.conftest import NewProducer
    from kbroker.compat.raw import RawClient

pytestmark = pytest.mark.item(18)


@pytest.fixture
def topic(raw: RawClient, unique: Callable[[str], str]) -> tuple[str, bytes]:
    """Create a topic with three partitions, and return its name and id."""
    name = unique("marked")
    return name, make_topic(raw, name, 3)


@pytest.mark.parametrize("committed", [True, False], ids=["commit", "abort"])
@pytest.mark.parametrize("count", [1, 5])
def test_a_transaction_marker_takes_one_offset(
    raw: RawClient,
    new_producer: NewProducer,
    topic: tuple[str, bytes],
    count: int,
    committed: bool,
) -> None:
    name, topic_id = topic
    producer = new_producer()
    values = [b"%d" % i for i in range(count)]
    for start in (0, count + 1, 2 * (count + 1)):
        # The next transaction's base offset shows that the previous one wrote a single marker.
        assert producer.send(name, *values).base_offset == start
        assert producer.end(committed=committed).error_code == 0
        comes_to(lambda end=start + count + 1: ends(raw, name), (start + count + 1,) * 2)
    assert produce(raw, name, batch(b"plain")).base_offset == 3 * (count + 1)
    found = fetch(raw, fetch_request(topic_id, 0))
    assert [r.offset for r in records_of(found)] == list(range(3 * (count + 1) + 1))
    markers = [header for header in headers_of(found) if header.is_control]
    assert [header.base_offset for header in markers] == [count, 2 * count + 1, 3 * count + 2]
    assert {(one.producer_id, one.is_transactional, one.record_count) for one in markers} == {
        (producer.id, True, 1)
    }
    types = [control_type(r.key) for r in records_of(found) if r.offset in (count, 2 * count + 1)]
    assert types == [ControlType.COMMIT if committed else ControlType.ABORT] * 2


@pytest.mark.parametrize("committed", [True, False], ids=["commit", "abort"])
def test_a_transaction_marker_has_kafkas_key_value_and_header(
    raw: RawClient,
    new_producer: NewProducer,
    topic: tuple[str, bytes],
    clock_skew_ms: int,
    committed: bool,
) -> None:
    name, topic_id = topic
    producer, began_ms = new_producer(), now_ms()
    assert_none(producer.send(name, b"v").error_code)
    assert_none(producer.end(committed=committed).error_code)
    read_until(lambda: ends(raw, name), lambda offsets: min(offsets) > 1)
    batches = whole_batches(fetch(raw, fetch_request(topic_id, 0)))
    markers = [one for one in batches if BatchHeader(one).is_control]
    assert markers, "the fetch returns no marker"
    verify_crc(markers[-1])
    header, (marker,) = BatchHeader(markers[-1]), records(markers[-1])
    assert marker.key == bytes([0, 0, 0, committed]), "an int16 version and an int16 type"
    value = marker.value or b""
    assert (value[:2], len(value)) == (bytes(2), 6), "an int16 version, an int32 coordinator epoch"
    assert (header.producer_id, header.producer_epoch) == (producer.id, producer.epoch)
    assert (header.is_transactional, header.is_compressed) == (True, False)
    assert began_ms - clock_skew_ms <= marker.timestamp <= now_ms() + clock_skew_ms


def test_a_transaction_writes_a_marker_to_each_of_its_partitions(
    raw: RawClient, new_producer: NewProducer, topic: tuple[str, bytes]
) -> None:
    name, _ = topic
    one, other = new_producer(), new_producer()
    for partition, count in ((0, 1), (1, 3)):
        one.send(name, *[b"v"] * count, partition=partition)
    other.send(name, b"v", partition=1)
    assert [ends(raw, name, partition) for partition in range(3)] == [(0, 1), (0, 4), (0, 0)]
    one.abort()
    comes_to(lambda: [ends(raw, name, p) for p in range(3)], [(2, 2), (3, 5), (0, 0)])
    other.commit()
    comes_to(lambda: [ends(raw, name, p) for p in range(3)], [(2, 2), (6, 6), (0, 0)])
    for partition, start in ((0, 2), (1, 6), (2, 0)):
        assert one.send(name, b"v", partition=partition).base_offset == start
    one.commit()
    comes_to(lambda: [ends(raw, name, p) for p in range(3)], [(4, 4), (8, 8), (2, 2)])


def test_an_added_partition_gets_a_marker_even_without_records(
    raw: RawClient, new_producer: NewProducer, topic: tuple[str, bytes]
) -> None:
    """A partition that was not added gets none."""
    name, _ = topic
    producer = new_producer()
    assert producer.add(name, 0, 2) == 0
    assert [ends(raw, name, partition) for partition in range(3)] == [(0, 0)] * 3
    producer.commit()
    comes_to(lambda: [ends(raw, name, p) for p in range(3)], [(1, 1), (0, 0), (1, 1)])
    assert producer.send(name, b"v", partition=1).base_offset == 0
    producer.abort()
    comes_to(lambda: [ends(raw, name, p) for p in range(3)], [(1, 1), (2, 2), (1, 1)])


def test_a_transaction_across_two_topics_writes_a_marker_to_both(
    raw: RawClient,
    new_producer: NewProducer,
    topic: tuple[str, bytes],
    unique: Callable[[str], str],
) -> None:
    names = [topic[0], unique("marked")]
    make_topic(raw, names[1])
    producer = new_producer()
    for name in names:
        assert producer.send(name, b"1", b"2").base_offset == 0
    producer.commit()
    comes_to(lambda: [ends(raw, name) for name in names], [(3, 3), (3, 3)])


def test_describe_producers_shows_the_start_offset_of_an_open_transaction(
    raw: RawClient, new_producer: NewProducer, topic: tuple[str, bytes]
) -> None:
    name, _ = topic

    def began() -> list[tuple[int, int]]:
        wanted = [TopicRequest(name=name, partition_indexes=[0])]
        answer = raw.ask(DescribeProducersRequest(topics=wanted), 0, DescribeProducersResponse)
        found = answer.topics[0].partitions[0].active_producers
        return [(one.producer_id, one.current_txn_start_offset) for one in found]

    producer = new_producer()
    produce(raw, name, batch(b"a", b"b"))
    producer.send(name, b"1")
    assert began() == [(producer.id, 2)]
    producer.commit()
    comes_to(began, [(producer.id, -1)])
