"""Compaction keeps the last record of each key at its offset, and leaves gaps.

No API says whether or when a broker compacts. So a test is not judged while superseded records
remain, unless one that must stay is missing. All topics are written first and share one wait.
"""

from contextlib import closing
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
    await_cleaning,
    compacted_topic,
    require_cleaned,
    stored,
    stored_records,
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
from kbroker.compat.behaviour.transactions import TransactionalProducer, ends
from kbroker.compat.kit.waiting import attempts, comes_to
from kbroker.storage.record.compression import Codec

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import Broker
    from kbroker.compat.raw import RawClient

    Compacted = Callable[[str], Topic]

pytestmark = pytest.mark.item(30)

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
def cleaned(cleaning_broker: Broker, unique: Callable[[str], str]) -> Compacted:
    """Write the topics of all cases, and wait. Provide a function that returns a compacted one."""
    with cleaning_broker.connect() as raw:
        topics: dict[str, Topic] = {}
        for case, one in CASES.items():
            topics[case] = topic = compacted_topic(raw, unique("compacted"), EAGER | one.config)
            for batch in BATCHES:
                topic.written.extend(write(raw, topic.name, *batch, codec=one.codec))

        def is_done(case: str) -> bool:
            left = [offset for offset, _, _ in stored(raw, topics[case])]
            stays = [offset for offset, _, _ in CASES[case].stays]
            return not set(left) > set(stays)

        await_cleaning(raw, lambda: all(map(is_done, CASES)), *topics.values())
        done = set(filter(is_done, CASES))

    def compacted(case: str) -> Topic:
        require_cleaned(cleaning_broker, case in done)
        return topics[case]

    return compacted


def consumed(broker: Broker, raw: RawClient, topic: Topic, group: str) -> Stored:
    """Return the records that librdkafka delivers with read_committed, which is its default."""
    end = list_offset(raw, topic.name, LATEST).offset
    config = {**login.for_librdkafka(broker.bootstrap), "enable.auto.commit": False}
    seen: Stored = []
    with closing(Consumer({**config, "group.id": group})) as consumer:
        consumer.assign([TopicPartition(topic.name, 0, OFFSET_BEGINNING)])
        for _ in attempts(lambda: seen, interval_s=0):
            if (message := consumer.poll(1)) is None:
                continue
            assert message.error() is None
            offset = message.offset()
            assert offset is not None
            if message.key() != ROLL:
                seen.append((offset, message.key(), message.value()))
            if offset + 1 >= end:
                break
    return seen


@pytest.mark.parametrize("case", [case for case in CASES if case != YOUNG])
def test_compaction_keeps_the_expected_records(
    cleaning: RawClient, cleaned: Compacted, case: str
) -> None:
    assert stored(cleaning, cleaned(case)) == CASES[case].stays


@pytest.mark.parametrize("case", ["last", "gzip"])
def test_compaction_keeps_the_headers_and_timestamps_of_the_remaining_records(
    cleaning: RawClient, cleaned: Compacted, case: str
) -> None:
    topic = cleaned(case)
    found = stored_records(cleaning, topic)
    assert found, "no record remains"
    written = [topic.written[one.offset] for one in found]
    assert [list(one.headers) for one in found] == [one.headers for one in written]
    assert [one.timestamp for one in found] == [one.timestamp for one in written]


def test_records_younger_than_min_compaction_lag_are_not_compacted(
    cleaning: RawClient, cleaned: Compacted
) -> None:
    cleaned("last")  # so the broker has had the time
    assert stored(cleaning, cleaned(YOUNG)) == CASES[YOUNG].stays


@pytest.mark.shows("Fetch.records")
def test_a_fetch_at_a_compacted_offset_returns_the_next_record(
    cleaning: RawClient, cleaned: Compacted
) -> None:
    """The log start offset does not move."""
    topic = cleaned("last")
    assert list_offset(cleaning, topic.name, EARLIEST).offset == 0
    for offset, following in ((0, 2), (1, 2), (3, 4), (6, 7)):
        got = fetch(cleaning, fetch_request(topic.topic_id, offset))
        assert_none(got.error_code)
        assert next(r.offset for r in records_of(got) if r.offset >= offset) == following


def test_a_stock_consumer_reads_across_compaction_gaps(
    cleaning_broker: Broker, cleaning: RawClient, cleaned: Compacted, unique: Callable[[str], str]
) -> None:
    seen = consumed(cleaning_broker, cleaning, cleaned("gzip"), unique("gaps"))
    assert seen == CASES["gzip"].stays


@pytest.mark.shows("Fetch.aborted_transactions")
def test_after_compaction_an_aborted_record_is_hidden_and_has_replaced_no_other(
    cleaning_broker: Broker, cleaning: RawClient, transactions: int, unique: Callable[[str], str]
) -> None:
    """One producer commits and aborts by turns. All its records have the key k."""
    topic = compacted_topic(cleaning, unique("compacted"), EAGER)
    producer = TransactionalProducer(cleaning, unique("transactional"), transactions)
    for end, value in enumerate((b"old", b"aborted", b"committed", b"aborted"), 1):
        assert_none(producer.send(topic.name, value).error_code)
        assert_none(producer.end(committed=value != b"aborted").error_code)
        comes_to(lambda: ends(cleaning, topic.name), (2 * end, 2 * end))
    # Once the first of these is gone, compaction has passed all the transactions.
    write(cleaning, topic.name, (b"z", b"old"), (b"z", b"new"))

    def is_done() -> bool:
        return b"old" not in [value for _, _, value in stored(cleaning, topic)]

    require_cleaned(cleaning_broker, await_cleaning(cleaning, is_done, topic))
    seen = consumed(cleaning_broker, cleaning, topic, unique("aborted"))
    assert seen == [(4, b"k", b"committed"), (9, b"z", b"new")]
