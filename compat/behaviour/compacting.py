"""Create topics that are compacted quickly, and read what remains of them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.kit import request_for
from kbroker.compat.served import Prefer
from kbroker.storage.record.batch import BatchHeader, records
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_topics import (
    CreateTopicsResponse,
)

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
    from kbroker.compat.raw import RawClient
    from kbroker.storage.record.compression import Codec

REFUSED = (ErrorCode.INVALID_CONFIG, ErrorCode.INVALID_REQUEST, ErrorCode.POLICY_VIOLATION)
EAGER = {
    "cleanup.policy": "compact",
    "segment.ms": "100",
    "min.cleanable.dirty.ratio": "0.01",
    "min.compaction.lag.ms": "0",
}
ROLL = b"roll"  # the key of records that only make the segment roll

Stored = list[tuple[int, bytes | None, bytes | None]]  # offset, key, value


@dataclass(frozen=True)
class Topic:
    name: str
    topic_id: bytes


def compacted_topic(raw: RawClient, name: str, config: dict[str, str]) -> Topic:
    """Create a compacted topic. Skips the test if the broker refuses compaction."""
    (made,) = raw.ask(
        request_for.create_topic(name, configs=config), Prefer(7), CreateTopicsResponse
    ).topics
    if made.error_code in REFUSED:
        pytest.skip(f"cleanup.policy=compact is refused: {made.error_message}")
    assert_none(made.error_code)
    await_leaders(raw, name, 1)
    return Topic(name, TopicId.of(describe(raw, name)))


def write(raw: RawClient, topic: str, *records: tuple[bytes, bytes | None], codec: Codec) -> None:
    now = now_ms()
    batch = build_batch([NewRecord(now, key, value) for key, value in records], codec=codec)
    assert_none(produce(raw, topic, batch).error_code)


def stored(raw: RawClient, topic: Topic) -> Stored:
    """Return all records, including aborted ones, except those with the key ROLL."""
    end = list_offset(raw, topic.name, LATEST).offset
    found: Stored = []
    offset = 0
    while offset < end:
        got = fetch(raw, fetch_request(topic.topic_id, offset))
        assert_none(got.error_code)
        batches = [(BatchHeader(batch), batch) for batch in whole_batches(got)]
        assert batches, f"nothing at {offset}, though {end} is the end"
        for header, batch in batches:
            if not header.is_control:
                found += [
                    (one.offset, one.key, one.value)
                    for one in records(batch)
                    if one.offset >= offset and one.key != ROLL
                ]
        offset = batches[-1][0].next_offset  # the last may have lost all its records
    return found
