"""Apache Kafka and kbroker take turns compacting one topic, each resuming the other's work."""

import time
from collections import Counter
from typing import TYPE_CHECKING

import pytest
from confluent_kafka import Producer

from kbroker.compat.behaviour.compacting import EAGER, ROLL, Topic, compacted_topic, stored, write
from kbroker.compat.behaviour.topic_requests import await_leaders
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.kit.waiting import TIMEOUT_S, comes_to
from kbroker.storage.checkpoint.checkpoint_files import CLEANER_OFFSET_CHECKPOINT, read_offsets
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.record.compression import Codec
from tests.interop.files.dumping import dump
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from kbroker.compat.raw import RawClient

pytestmark = pytest.mark.full

TURNS = 4
KEYS = 20
KINDS: tuple[type[BrokerProcess], ...] = (Kbroker, ApacheKafka)
SETTINGS = {"log.cleaner.backoff.ms": "200", "log.initial.task.delay.ms": "200"}
# The second compaction after this time removes tombstones, on either broker.
CONFIG = {**EAGER, "delete.retention.ms": "500"}

Values = dict[bytes, bytes]


@pytest.mark.parametrize("first", KINDS, ids=lambda kind: kind.name)
def test_kbroker_and_apache_kafka_each_continue_the_others_compaction(
    tmp_path: Path, first: type[BrokerProcess]
) -> None:
    """Aborted records are removed too, and their producer continues on either broker."""
    second = KINDS[1 - KINDS.index(first)]
    expected: Values = {}
    topic: Topic | None = None
    cleaned_to = 0
    for turn in range(TURNS):
        broker = (first, second)[turn % 2](tmp_path, SETTINGS)
        try:
            broker.start()
            with connect_unguarded(broker.host, broker.port) as raw:
                if topic is None:
                    topic = compacted_topic(raw, "t", CONFIG)
                await_leaders(raw, "t", 1)
                assert latest(raw, topic) == expected, f"turn {turn} of {broker.name}"
                change(broker, raw, expected, turn)
                await_compacted(raw, topic, expected)
            broker.stop()
        finally:
            broker.kill()
        segments = sorted((tmp_path / "data" / "t-0").glob("*.log"))
        dump(segments, "--deep-iteration", gaps=True)
        before, cleaned_to = cleaned_to, cleaned_offset(broker.data)
        assert cleaned_to > before, f"turn {turn} of {broker.name}"


def change(broker: BrokerProcess, raw: RawClient, expected: Values, turn: int) -> None:
    """Write new values for most keys, a tombstone, and a committed and an aborted transaction."""
    gone = b"k%d" % turn
    for i in range(KEYS):
        key, value = b"k%d" % i, b"%d in turn %d" % (i, turn)
        if i % TURNS != turn:
            write(raw, "t", (key, value), codec=Codec.NONE)
            expected[key] = value
    write(raw, "t", (gone, None), codec=Codec.NONE)
    expected.pop(gone, None)
    producer = Producer(
        {"bootstrap.servers": broker.bootstrap, "transactional.id": "copier", "linger.ms": 0}
    )
    producer.init_transactions(TIMEOUT_S)
    for value, ends in (
        (b"committed in turn %d" % turn, producer.commit_transaction),
        (b"aborted", producer.abort_transaction),
    ):
        producer.begin_transaction()
        producer.produce("t", value, b"transaction", partition=0)
        producer.flush(TIMEOUT_S)
        ends(TIMEOUT_S)
    expected[b"transaction"] = b"committed in turn %d" % turn


def await_compacted(raw: RawClient, topic: Topic, expected: Values) -> None:
    """Wait until each key has exactly one record."""

    def roll_and_read() -> Counter:
        write(raw, "t", (ROLL, b""), codec=Codec.NONE)
        time.sleep(0.5)
        return Counter((key, value) for _, key, value in stored(raw, topic))

    comes_to(roll_and_read, Counter(expected.items()))


def latest(raw: RawClient, topic: Topic) -> Values:
    found = {key: value for _, key, value in stored(raw, topic)}
    return {key: value for key, value in found.items() if key and value is not None}


def cleaned_offset(data: Path) -> int:
    """Return the offset up to which the log is checkpointed as compacted."""
    return read_offsets(OsDisk(), str(data / CLEANER_OFFSET_CHECKPOINT))["t", 0]
