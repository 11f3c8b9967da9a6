"""Create topics that are compacted quickly, wait for the cleaning, and read what remains."""

from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.kit import request_for
from kbroker.compat.kit.waiting import WaitTimeout, until
from kbroker.compat.placing import placed
from kbroker.compat.served import NotServed, Prefer
from kbroker.storage.record.batch import BatchHeader, Record, records
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_topics import CreateTopicsResponse

from .topic_requests import (
    LATEST,
    TopicId,
    assert_none,
    await_leaders,
    describe,
    fetch,
    fetch_request,
    list_offset,
    now_ms,
    produce,
    whole_batches,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import Broker
    from kbroker.compat.raw import RawClient

REFUSED = (ErrorCode.INVALID_CONFIG, ErrorCode.INVALID_REQUEST, ErrorCode.POLICY_VIOLATION)
EAGER = {
    "cleanup.policy": "compact",
    "segment.ms": "100",
    "min.cleanable.dirty.ratio": "0.01",
    "min.compaction.lag.ms": "0",
}
ROLL = b"roll"  # the key of records that only make the segment roll
CLEANED_S = 50  # Apache Kafka compacts every 15 s, and removes a tombstone in a second pass

Stored = list[tuple[int, bytes | None, bytes | None]]  # offset, key, value


@dataclass(frozen=True)
class Topic:
    name: str
    topic_id: bytes
    written: list[NewRecord] = field(default_factory=list)


def compacted_topic(raw: RawClient, name: str, config: dict[str, str]) -> Topic:
    """Create a compacted topic. Raises NotServed if the broker refuses compaction."""
    request = request_for.create_topic(name, configs=config)
    placed(raw.connector, request.topics[0])
    (made,) = raw.ask(request, Prefer(7), CreateTopicsResponse).topics
    if made.error_code in REFUSED:
        raise NotServed(f"cleanup.policy=compact is refused: {made.error_message}")
    assert_none(made.error_code)
    await_leaders(raw, name, 1)
    return Topic(name, TopicId.of(describe(raw, name)))


def write(
    raw: RawClient, topic: str, *records: tuple[bytes, bytes | None], codec: Codec = Codec.NONE
) -> list[NewRecord]:
    """Produce a batch, in which each record has its own timestamp and headers."""
    written = [
        NewRecord(stamp, key, value, [("key", key), ("null", None), ("key", b"")])
        for stamp, (key, value) in enumerate(records, now_ms() - len(records))
    ]
    assert_none(produce(raw, topic, build_batch(written, codec=codec)).error_code)
    return written


def await_cleaning(raw: RawClient, is_done: Callable[[], object], *rolled: Topic) -> bool:
    """Return whether `is_done` comes true in time. Keep rolling the segments of these topics."""

    def look() -> object:
        for topic in rolled:
            write(raw, topic.name, (ROLL, b""))
        return is_done()

    with suppress(WaitTimeout):
        return bool(until(look, timeout_s=CLEANED_S, interval_s=0.5))
    return False


def require_cleaned(broker: Broker, is_cleaned: bool) -> None:
    """Skip a test if old records remain, since Kafka promises no time. Ours must be quick."""
    if not is_cleaned:
        give_up = pytest.fail if broker.controllable else pytest.skip
        give_up(f"the broker did not remove old records within {CLEANED_S} s")


def stored(raw: RawClient, topic: Topic) -> Stored:
    return [(one.offset, one.key, one.value) for one in stored_records(raw, topic)]


def stored_records(raw: RawClient, topic: Topic) -> list[Record]:
    """Return all records, including aborted ones, except those with the key ROLL."""
    end = list_offset(raw, topic.name, LATEST).offset
    found: list[Record] = []
    offset = 0
    while offset < end:
        got = fetch(raw, fetch_request(topic.topic_id, offset))
        assert_none(got.error_code)
        batches = [(BatchHeader(batch), batch) for batch in whole_batches(got)]
        assert batches, f"nothing at {offset}, though {end} is the end"
        for header, batch in batches:
            if not header.is_control:
                found += [r for r in records(batch) if r.offset >= offset and r.key != ROLL]
        offset = batches[-1][0].next_offset  # the last may have lost all its records
    return found
