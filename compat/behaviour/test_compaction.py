"""Compaction keeps the last record of each key at its offset, and leaves gaps.

No API says whether a broker compacts. The tests are skipped for a broker that refuses
`cleanup.policy=compact`. Compaction can take a while (Apache Kafka checks every 15 s), so all
topics are written first and share one wait.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

from kbroker.compat import login
from kbroker.compat.behaviour.compacting import (
    EAGER,
    ROLL,
    Stored,
    Topic,
    compacted_topic,
    stored,
    write,
)
from kbroker.compat.behaviour.topic_requests import (
    EARLIEST,
    LATEST,
    assert_none,
    fetch,
    fetch_request,
    list_offset,
    records_of,
)
from kbroker.compat.kit.waiting import WaitTimeout, attempts
from kbroker.compat.raw import RawClient
from kbroker.storage.record.compression import Codec

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import Broker

pytestmark = [pytest.mark.full, pytest.mark.item(30)]

COMPACTED_S = 120
DAY_MS = 86_400_000
YOUNG = "too young"

Written = list[list[tuple[bytes, bytes | None]]]  # batches of keys and values

BATCHES: Written = [
    [(b"a", b"a0"), (b"b", b"b1"), (b"c", b"c2")],
    [(b"a", b"a3"), (b"a", b"a4")],
    [(b"b", b"b5"), (b"d", b"d6")],
    [(b"d", None)],
]
LAST: Stored = [(2, b"c", b"c2"), (4, b"a", b"a4"), (5, b"b", b"b5"), (7, b"d", None)]


@dataclass(frozen=True)
class Case:
    """A topic's config and codec, and the records that must remain after compaction."""

    config: dict[str, str]
    stays: Stored
    codec: Codec = Codec.NONE


CASES = {
    "last": Case({"delete.retention.ms": str(DAY_MS)}, LAST),
    "gzip": Case({"delete.retention.ms": str(DAY_MS)}, LAST, Codec.GZIP),
    "both policies": Case(
        {"delete.retention.ms": str(DAY_MS), "cleanup.policy": "compact,delete"}, LAST
    ),
    "tombstones gone": Case({"delete.retention.ms": "500"}, LAST[:-1]),
    YOUNG: Case(
        {"min.compaction.lag.ms": str(DAY_MS)},
        [(at, *one) for at, one in enumerate(one for batch in BATCHES for one in batch)],
    ),
}


@pytest.fixture(scope="module")
def cleaned(broker: Broker, unique: Callable[[str], str]) -> dict[str, Topic]:
    """Write the topics of all cases, and wait until they are compacted or the time is up."""
    with RawClient(broker.host, broker.port) as raw:
        topics = {
            case: compacted_topic(raw, unique("compacted"), {**EAGER, **one.config})
            for case, one in CASES.items()
        }
        for case, topic in topics.items():
            for batch in BATCHES:
                write(raw, topic.name, *batch, codec=CASES[case].codec)
        with suppress(WaitTimeout):  # the tests say which topic was not compacted
            for _ in attempts("not compacted", timeout_s=COMPACTED_S, interval_s=1):
                if all(stored(raw, topics[case]) == CASES[case].stays for case in topics):
                    break
                for topic in topics.values():
                    write(raw, topic.name, (ROLL, b""), codec=Codec.NONE)
    return topics


@pytest.mark.parametrize("case", [case for case in CASES if case != YOUNG])
def test_compaction_keeps_the_expected_records(
    broker: Broker, cleaned: dict[str, Topic], case: str
) -> None:
    with RawClient(broker.host, broker.port) as raw:
        assert stored(raw, cleaned[case]) == CASES[case].stays


def test_records_younger_than_min_compaction_lag_are_not_compacted(
    broker: Broker, cleaned: dict[str, Topic]
) -> None:
    """The other topics were compacted in the same time."""
    with RawClient(broker.host, broker.port) as raw:
        assert stored(raw, cleaned[YOUNG]) == CASES[YOUNG].stays


def test_a_fetch_at_a_compacted_offset_returns_the_next_record(
    broker: Broker, cleaned: dict[str, Topic]
) -> None:
    """The log start offset does not move."""
    topic = cleaned["last"]
    with RawClient(broker.host, broker.port) as raw:
        assert list_offset(raw, topic.name, EARLIEST).offset == 0
        for offset, following in ((0, 2), (1, 2), (3, 4), (6, 7)):
            got = fetch(raw, fetch_request(topic.topic_id, offset))
            assert_none(got.error_code)
            assert next(r.offset for r in records_of(got) if r.offset >= offset) == following


def test_a_stock_consumer_reads_across_compaction_gaps(
    broker: Broker, cleaned: dict[str, Topic], unique: Callable[[str], str]
) -> None:
    topic = cleaned["gzip"]
    with RawClient(broker.host, broker.port) as raw:
        end = list_offset(raw, topic.name, LATEST).offset
    consumer = Consumer(
        {
            **login.for_librdkafka(broker.bootstrap),
            "group.id": unique("gaps"),
            "enable.auto.commit": False,
        }
    )
    consumer.assign([TopicPartition(topic.name, 0, OFFSET_BEGINNING)])
    seen: Stored = []
    try:
        at = 0
        for _ in attempts(lambda: seen, interval_s=0):
            if at >= end:
                break
            message = consumer.poll(1)
            if message is None:
                continue
            assert message.error() is None
            offset = message.offset()
            assert offset is not None
            at = offset + 1
            if message.key() != ROLL:
                seen.append((offset, message.key(), message.value()))
    finally:
        consumer.close()
    assert seen == CASES["gzip"].stays
