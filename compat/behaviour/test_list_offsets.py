"""ListOffsets: timestamps inside compressed batches, special values, epochs, isolation."""

import time
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.release import served_versions, serves, versions
from kbroker.compat.behaviour.topic_requests import (
    EARLIEST,
    LATEST,
    assert_error,
    assert_none,
    fetch,
    fetch_request,
    list_offset,
    make_topic,
    now_ms,
    produce,
    records_of,
)
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.served import Prefer
from kbroker.storage.record.compression import Codec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_records import DeleteRecordsResponse
from kbroker.wire.messages.list_offsets import ListOffsetsRequest

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.raw import RawClient

pytestmark = pytest.mark.item(13)

MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING = -3, -4, -5, -6


def found(
    raw: RawClient,
    topic: str,
    timestamp: int,
    version: int | Prefer = Prefer(9),
    **options: int,
) -> tuple[int, int, int, int]:
    """Send ListOffsets and return (error code, timestamp, offset, leader epoch)."""
    answer = list_offset(raw, topic, timestamp, version=version, **options)
    has_epochs = serves(raw, ListOffsetsRequest, 4)
    if isinstance(version, Prefer) and not has_epochs and answer.offset >= 0:
        answer.leader_epoch = 0  # as these tests expect, so that the other fields are judged
    return answer.error_code, answer.timestamp, answer.offset, answer.leader_epoch


@pytest.mark.parametrize("codec", list(Codec))
def test_a_timestamp_lookup_finds_the_record_inside_a_batch(
    raw: RawClient, unique: Callable[[str], str], codec: Codec
) -> None:
    topic, start = unique("times"), now_ms() - 100_000
    make_topic(raw, topic)
    for i in range(5):
        stamps = [start + 1000 * i + 100 * j for j in range(4)]
        produce(raw, topic, batch(b"a", b"b", b"c", b"d", timestamps=stamps, codec=codec))
    assert found(raw, topic, start - 1) == (0, start, 0, 0)
    assert found(raw, topic, start) == (0, start, 0, 0)
    assert found(raw, topic, start + 1) == (0, start + 100, 1, 0)
    assert found(raw, topic, start + 2250) == (0, start + 2300, 11, 0)
    assert found(raw, topic, start + 2301) == (0, start + 3000, 12, 0)
    assert found(raw, topic, start + 4300) == (0, start + 4300, 19, 0)
    assert found(raw, topic, start + 4301) == (0, -1, -1, -1)


def test_a_lookup_among_unordered_timestamps_finds_the_first_at_or_after_the_target(
    raw: RawClient, unique: Callable[[str], str]
) -> None:
    topic, start = unique("times"), now_ms() - 100_000
    make_topic(raw, topic)
    for stamps in ([5, 3, 9], [1, 2, 2], [7, 20, 11]):
        produce(raw, topic, batch(b"a", b"b", b"c", timestamps=[start + s for s in stamps]))
    for asked, at, offset in ((1, 5, 0), (4, 5, 0), (6, 9, 2), (9, 9, 2), (10, 20, 7), (20, 20, 7)):
        assert found(raw, topic, start + asked) == (0, start + at, offset, 0)
    assert found(raw, topic, start + 21) == (0, -1, -1, -1)
    if serves(raw, ListOffsetsRequest, 7):
        assert found(raw, topic, MAX_TIMESTAMP) == (0, start + 20, 7, 0)


def test_a_lookup_of_a_fetched_timestamp_finds_the_first_record_that_has_reached_it(
    raw: RawClient, unique: Callable[[str], str]
) -> None:
    """This also holds for a broker that replaces the timestamps with its own."""
    topic = unique("times")
    topic_id = make_topic(raw, topic)
    for _ in range(3):
        assert_none(produce(raw, topic, batch(b"v", key=b"k", timestamps=[now_ms()])).error_code)
        time.sleep(0.02)  # so that the records get different timestamps from either clock
    stamps = [records_of(fetch(raw, fetch_request(topic_id, at)))[0].timestamp for at in range(3)]
    for stamp in stamps:
        first = next(offset for offset, each in enumerate(stamps) if each >= stamp)
        assert list_offset(raw, topic, stamp).offset == first


def test_a_timestamp_lookup_finds_no_offset_below_the_log_start(raw: RawClient, topic: str) -> None:
    start = now_ms() - 100_000
    for first in (start, start + 2):
        produce(raw, topic, batch(b"a", b"b", timestamps=[first, first + 1]))
    assert found(raw, topic, start) == (0, start, 0, 0)
    for offset in (2, 3):  # between two batches, and inside one
        request = request_for.delete_records(topic, offset)
        deleted = raw.ask(request, Prefer(2), DeleteRecordsResponse)
        assert_none(deleted.topics[0].partitions[0].error_code)
        assert found(raw, topic, start) == (0, start + offset, offset, 0)


def test_earliest_latest_and_the_other_special_timestamps_return_kafkas_offsets(
    raw: RawClient, unique: Callable[[str], str]
) -> None:
    topic = unique("special")
    make_topic(raw, topic)
    assert found(raw, topic, EARLIEST) == (0, -1, 0, 0)
    assert found(raw, topic, LATEST) == (0, -1, 0, 0)
    if serves(raw, ListOffsetsRequest, 7):
        assert found(raw, topic, MAX_TIMESTAMP) == (0, -1, -1, -1)
    produce(raw, topic, batch(b"a", b"b"))
    assert found(raw, topic, EARLIEST) == (0, -1, 0, 0)
    assert found(raw, topic, LATEST) == (0, -1, 2, 0)
    assert found(raw, topic, LATEST, isolation_level=1) == (0, -1, 2, 0)
    if serves(raw, ListOffsetsRequest, 8):
        assert found(raw, topic, EARLIEST_LOCAL) == (0, -1, 0, 0)
    if serves(raw, ListOffsetsRequest, 9):
        assert found(raw, topic, LATEST_TIERED) == (0, -1, -1, -1)
    for version in served_versions(raw, ListOffsetsRequest, 11):
        assert found(raw, topic, EARLIEST_PENDING, version=version) == (0, -1, -1, -1)


@pytest.mark.parametrize("version", versions(ListOffsetsRequest, first=1))
def test_every_list_offsets_version_finds_earliest_latest_and_a_timestamp(
    raw: RawClient, unique: Callable[[str], str], version: int
) -> None:
    topic, stamp = unique("versions"), now_ms()
    make_topic(raw, topic)
    produce(raw, topic, batch(b"a", b"b", timestamps=[stamp, stamp + 1]))
    epoch = 0 if version >= 4 else -1
    assert found(raw, topic, LATEST, version=version) == (0, -1, 2, epoch)
    assert found(raw, topic, EARLIEST, version=version) == (0, -1, 0, epoch)
    assert found(raw, topic, stamp + 1, version=version) == (0, stamp + 1, 1, epoch)


@pytest.mark.item(3)
@pytest.mark.parametrize(
    ("timestamp", "version"),
    [
        (MAX_TIMESTAMP, 6),
        (EARLIEST_LOCAL, 7),
        (LATEST_TIERED, 8),
        (EARLIEST_PENDING, versions(ListOffsetsRequest, last=10)[-1]),
        (-7, versions(ListOffsetsRequest)[-1]),
    ],
)
def test_a_special_timestamp_is_refused_by_versions_that_predate_it(
    raw: RawClient, unique: Callable[[str], str], timestamp: int, version: int
) -> None:
    topic = unique("special")
    make_topic(raw, topic)
    answer = list_offset(raw, topic, timestamp, version=version)
    assert_error(answer.error_code, ErrorCode.UNSUPPORTED_VERSION)
    assert (answer.timestamp, answer.offset) == (-1, -1)


def test_list_offsets_refuses_future_leader_epochs_and_unknown_partitions(
    raw: RawClient, unique: Callable[[str], str]
) -> None:
    topic = unique("epochs")
    make_topic(raw, topic)
    answer = list_offset(raw, topic, LATEST, leader_epoch=3)
    assert_error(answer.error_code, ErrorCode.UNKNOWN_LEADER_EPOCH)
    answer = list_offset(raw, topic, LATEST, partition=1)
    assert_error(answer.error_code, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    answer = list_offset(raw, unique("absent"), LATEST)
    assert_error(answer.error_code, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
