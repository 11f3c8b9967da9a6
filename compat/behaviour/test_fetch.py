"""Fetch: whole batches, byte limits, waits, ranges and epochs (KIP-74, KIP-320)."""

import threading
import time
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.release import require, versions
from kbroker.compat.behaviour.topic_requests import (
    assert_error,
    assert_none,
    bytes_of,
    fetch,
    fetch_request,
    headers_of,
    make_topic,
    produce,
    records_of,
)
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.marks import Needs
from kbroker.compat.served import Prefer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_topics import (
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    DeleteTopicState,
)
from kbroker.wire.messages.fetch import FetchPartition, FetchRequest, FetchResponse

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import Broker
    from kbroker.compat.raw import RawClient

pytestmark = [pytest.mark.item(9)]

LONG_MS = 100_000
SOON_S = 50.0  # on the busiest machine, and still far from LONG_MS


@pytest.fixture
def five(raw: RawClient, unique: Callable[[str], str]) -> tuple[str, bytes]:
    """Create a topic with five batches of four records, and return its name and id."""
    name = unique("fetch")
    topic_id = make_topic(raw, name)
    for i in range(5):
        produce(raw, name, batch(*(b"%d-%d" % (i, j) * 10 for j in range(4))))
    return name, topic_id


@pytest.mark.parametrize("offset", [0, 1, 3, 4, 6, 19])
@pytest.mark.shows("Fetch.records")
def test_an_offset_inside_a_batch_gives_the_whole_batch(
    raw: RawClient, five: tuple[str, bytes], offset: int
) -> None:
    found = fetch(raw, fetch_request(five[1], offset))
    assert headers_of(found)[0].base_offset == offset // 4 * 4
    assert records_of(found)[-1].offset == 19
    assert (found.high_watermark, found.last_stable_offset, found.log_start_offset) == (20, 20, 0)


@pytest.mark.item(12)
@pytest.mark.shows("Fetch.max_bytes")
def test_the_first_batch_is_returned_even_if_it_exceeds_the_byte_limits(
    raw: RawClient, five: tuple[str, bytes]
) -> None:
    for request in (
        fetch_request(five[1], 5, max_bytes=1),
        fetch_request(five[1], 5, max_bytes=0),
        fetch_request(five[1], 5, partition_max_bytes=1),
    ):
        found = fetch(raw, request)
        (header,) = headers_of(found)
        assert header.base_offset == 4
        assert len(bytes_of(found)) == header.size_bytes


@pytest.mark.item(12)
@pytest.mark.shows("Fetch.max_bytes")
def test_partition_max_bytes_limits_the_batches_returned(
    raw: RawClient, five: tuple[str, bytes]
) -> None:
    size = headers_of(fetch(raw, fetch_request(five[1], 0)))[0].size_bytes
    found = fetch(raw, fetch_request(five[1], 0, partition_max_bytes=2 * size + 10))
    assert [header.base_offset for header in headers_of(found)] == [0, 4]


@pytest.mark.item(12)
@pytest.mark.shows("Fetch.max_bytes")
def test_only_the_first_partition_of_a_fetch_may_exceed_max_bytes(
    raw: RawClient, unique: Callable[[str], str]
) -> None:
    name = unique("two")
    topic_id = make_topic(raw, name, 2)
    for partition in range(2):
        produce(raw, name, batch(bytes(5_000)), partition=partition)
    request = fetch_request(topic_id, 0, max_bytes=100)
    request.topics[0].partitions.append(
        FetchPartition(partition=1, fetch_offset=0, partition_max_bytes=1 << 20)
    )
    response = raw.ask(request, Prefer(17), FetchResponse)
    sizes = [len(bytes_of(p)) for p in response.responses[0].partitions]
    assert sizes[0] > 5_000
    assert sizes[1] == 0


@pytest.mark.item(12)
def test_a_fetch_waits_for_min_bytes_but_not_longer_than_max_wait(
    raw: RawClient, five: tuple[str, bytes]
) -> None:
    started = time.monotonic()
    found = fetch(raw, fetch_request(five[1], 0, min_bytes=1 << 20, max_wait_ms=400))
    assert 0.35 <= time.monotonic() - started < SOON_S
    assert len(records_of(found)) == 20


@pytest.mark.item(12)
def test_a_produced_record_completes_a_waiting_fetch(
    broker: Broker, raw: RawClient, five: tuple[str, bytes]
) -> None:
    name, topic_id = five

    def produce_soon() -> None:
        time.sleep(0.3)
        with broker.connect() as other:
            produce(other, name, batch(b"awake"))

    thread = threading.Thread(target=produce_soon)
    thread.start()
    started = time.monotonic()
    found = fetch(raw, fetch_request(topic_id, 20, max_wait_ms=LONG_MS))
    assert time.monotonic() - started < SOON_S
    thread.join()
    assert [bytes(one.value or b"") for one in records_of(found)] == [b"awake"]


def test_a_fetch_with_max_wait_ms_0_returns_the_records(
    raw: RawClient, five: tuple[str, bytes]
) -> None:
    assert len(records_of(fetch(raw, fetch_request(five[1], 0, max_wait_ms=0)))) == 20


def test_a_fetch_with_min_bytes_0_returns_the_records(
    raw: RawClient, five: tuple[str, bytes]
) -> None:
    assert len(records_of(fetch(raw, fetch_request(five[1], 0, min_bytes=0)))) == 20


def test_a_fetch_at_the_log_end_succeeds_without_records(
    raw: RawClient, five: tuple[str, bytes]
) -> None:
    found = fetch(raw, fetch_request(five[1], 20))
    assert_none(found.error_code)
    assert records_of(found) == []
    assert found.high_watermark == 20


@pytest.mark.parametrize("offset", [-1, 21, 1 << 60])
def test_an_offset_out_of_range_fails_without_waiting(
    raw: RawClient, five: tuple[str, bytes], offset: int
) -> None:
    started = time.monotonic()
    found = fetch(raw, fetch_request(five[1], offset, max_wait_ms=LONG_MS))
    assert time.monotonic() - started < SOON_S
    assert_error(found.error_code, ErrorCode.OFFSET_OUT_OF_RANGE)
    assert not found.records


def test_a_fetch_with_a_future_leader_epoch_fails_with_unknown_leader_epoch(
    raw: RawClient, five: tuple[str, bytes]
) -> None:
    found = fetch(raw, fetch_request(five[1], 0, leader_epoch=99, max_wait_ms=LONG_MS))
    assert_error(found.error_code, ErrorCode.UNKNOWN_LEADER_EPOCH)
    assert_none(fetch(raw, fetch_request(five[1], 0, leader_epoch=0)).error_code)


@pytest.mark.item(11)
def test_a_fetch_of_an_unknown_topic_id_fails_without_waiting(raw: RawClient) -> None:
    started = time.monotonic()
    found = fetch(raw, fetch_request(b"\x07" * 16, 0, max_wait_ms=LONG_MS))
    assert time.monotonic() - started < SOON_S
    assert_error(found.error_code, ErrorCode.UNKNOWN_TOPIC_ID)


@pytest.mark.item(11)
def test_a_fetch_of_an_unknown_topic_or_partition_fails_without_waiting(
    raw: RawClient, five: tuple[str, bytes], unique: Callable[[str], str]
) -> None:
    started = time.monotonic()
    request = request_for.fetch(
        unique("absent"), 0, partition_max_bytes=1000, max_wait_ms=LONG_MS, min_bytes=1
    )
    response = raw.ask(request, Prefer(12), FetchResponse)
    code = response.responses[0].partitions[0].error_code
    assert_error(code, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    found = fetch(raw, fetch_request(five[1], 0, partition=9, max_wait_ms=LONG_MS))
    assert_error(found.error_code, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    assert time.monotonic() - started < SOON_S


@pytest.mark.item(11)
@pytest.mark.marked(Needs.DELETION)
def test_the_id_of_a_deleted_topic_is_unknown_after_its_name_is_reused(
    raw: RawClient, unique: Callable[[str], str]
) -> None:
    require(raw, FetchRequest, 13)
    name = unique("again")
    old_id = make_topic(raw, name)
    request = DeleteTopicsRequest(topics=[DeleteTopicState(name=name)], timeout_ms=10_000)
    assert_none(raw.ask(request, Prefer(6), DeleteTopicsResponse).responses[0].error_code)
    new_id = make_topic(raw, name)
    assert new_id != old_id
    found = fetch(raw, fetch_request(old_id, 0, max_wait_ms=LONG_MS))
    assert_error(found.error_code, ErrorCode.UNKNOWN_TOPIC_ID)
    assert_none(fetch(raw, fetch_request(new_id, 0)).error_code)


@pytest.mark.parametrize("version", versions(FetchRequest, first=4))
def test_every_fetch_version_returns_the_records(
    raw: RawClient, five: tuple[str, bytes], version: int
) -> None:
    name, topic_id = five
    request = fetch_request(topic_id, 0)
    request.topics[0].topic = name
    response = raw.ask(request, version, FetchResponse)
    (topic,) = response.responses
    assert (topic.topic, topic.topic_id)[version >= 13] == (name, topic_id)[version >= 13]
    assert len(records_of(topic.partitions[0])) == 20
    assert topic.partitions[0].high_watermark == 20
