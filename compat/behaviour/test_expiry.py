"""Expiry of segments by size and time, and of the offsets of unused groups."""

import time
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.compacting import CLEANED_S, await_cleaning, require_cleaned
from kbroker.compat.behaviour.groups import (
    commit,
    coordinate,
    fetch_offsets,
    heartbeat,
    join,
    sync,
)
from kbroker.compat.behaviour.release import serves
from kbroker.compat.behaviour.topic_requests import (
    EARLIEST,
    LATEST,
    assert_error,
    assert_none,
    broker_setting,
    fetch,
    fetch_request,
    list_offset,
    make_topic,
    name_of,
    now_ms,
    produce,
    records_of,
)
from kbroker.compat.kit import group_requests
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.group_requests import assignment
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.produce import ProduceRequest

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.compat.brokers import Broker
    from kbroker.compat.fixtures import NewBroker
    from kbroker.compat.raw import RawClient

pytestmark = pytest.mark.item(30)

HOUR_MS = 3_600_000
INTERVAL = "log.retention.check.interval.ms"
SETTLE_S = 0.5  # for a broker that deletes too much, or moves the start a moment later


@pytest.fixture
def topic(cleaning: RawClient, unique: Callable[[str], str]) -> str:
    """Provide a topic's name, unless the broker says that it deletes too rarely for a test."""
    if int(broker_setting(cleaning, INTERVAL) or 0) >= CLEANED_S * 1000:
        pytest.skip(f"needs {INTERVAL} below {CLEANED_S * 1000}")
    return unique("expiring")


def earliest_after_expiry(broker: Broker, raw: RawClient, topic_id: bytes, last: int) -> int:
    """Wait until Fetch or ListOffsets shows that the record at `last` is gone."""

    def earliest() -> int:
        return list_offset(raw, name_of(topic_id), EARLIEST).offset

    def is_gone() -> bool:
        got = fetch(raw, fetch_request(topic_id, last))
        if last in [one.offset for one in records_of(got)]:
            return earliest() > last
        return earliest() > 0 or got.error_code == ErrorCode.OFFSET_OUT_OF_RANGE

    require_cleaned(broker, await_cleaning(raw, is_gone))
    time.sleep(SETTLE_S)
    return earliest()


def test_segments_older_than_retention_ms_are_deleted(
    cleaning_broker: Broker, cleaning: RawClient, topic: str
) -> None:
    topic_id = make_topic(cleaning, topic, retention_ms=str(HOUR_MS), segment_bytes=str(1 << 20))
    now = now_ms()
    for stamp in (now - 3 * HOUR_MS, now - 3 * HOUR_MS, now):  # a segment each
        assert_none(produce(cleaning, topic, batch(bytes(900_000), timestamps=[stamp])).error_code)
    assert earliest_after_expiry(cleaning_broker, cleaning, topic_id, 1) == 2
    assert list_offset(cleaning, topic, LATEST).offset == 3
    found = list_offset(cleaning, topic, now - 4 * HOUR_MS)
    assert (found.timestamp, found.offset) == (now, 2)
    gone = fetch(cleaning, fetch_request(topic_id, 1))
    assert_error(gone.error_code, ErrorCode.OFFSET_OUT_OF_RANGE)
    kept = fetch(cleaning, fetch_request(topic_id, 2))
    assert [one.offset for one in records_of(kept)] == [2]
    answer = produce(cleaning, topic, batch(b"v"))
    assert answer.base_offset == 3
    if serves(cleaning, ProduceRequest, 5):  # after Fetch v5, which has this field too
        assert (kept.log_start_offset, answer.log_start_offset) == (2, 2)


def test_retention_bytes_deletes_old_segments_but_not_the_active_one(
    cleaning_broker: Broker, cleaning: RawClient, topic: str
) -> None:
    topic_id = make_topic(cleaning, topic, retention_bytes="1500000", segment_bytes=str(1 << 20))
    for _ in range(4):
        assert_none(produce(cleaning, topic, batch(bytes(900_000))).error_code)
    assert earliest_after_expiry(cleaning_broker, cleaning, topic_id, 1) == 2


def test_a_fully_expired_log_is_emptied_and_keeps_its_end_offset(
    cleaning_broker: Broker, cleaning: RawClient, topic: str
) -> None:
    """The active segment is rolled first, so that it can be deleted too."""
    topic_id = make_topic(cleaning, topic, retention_ms="1000")
    assert_none(produce(cleaning, topic, batch(b"a", b"b")).error_code)
    assert earliest_after_expiry(cleaning_broker, cleaning, topic_id, 1) == 2
    assert produce(cleaning, topic, batch(b"c")).base_offset == 2


@pytest.fixture
def hasty(new_broker: NewBroker) -> Iterator[RawClient]:
    """Connect to a new broker that keeps unused offsets for a minute."""
    settings = {"offsets.retention.check.interval.ms": "500", "offsets.retention.minutes": "1"}
    broker = new_broker(settings)
    with broker.connect() as raw:
        yield raw


@pytest.mark.full
def test_committed_offsets_expire_only_for_an_inactive_group(hasty: RawClient) -> None:
    make_topic(hasty, "committed")
    for group in ("idle", "alive"):
        coordinate(hasty, group)
    assert_none(commit(hasty, "idle", "committed", 5))
    joined = join(hasty, group_requests.join("alive", session_ms=30_000, topic="committed"))
    sync(hasty, "alive", joined, {joined.member_id: assignment()})
    member_id, generation = joined.member_id, joined.generation_id
    assert_none(commit(hasty, "alive", "committed", 6, generation=generation, member_id=member_id))
    started = time.monotonic()

    def offset(group: str) -> int:
        found = fetch_offsets(hasty, group, {"committed": [0]})
        return found.topics[0].partitions[0].committed_offset

    while offset("idle") == 5:
        assert time.monotonic() - started < 90
        assert_none(heartbeat(hasty, "alive", member_id, generation))
        time.sleep(1)
    assert time.monotonic() - started > 55
    assert offset("alive") == 6
