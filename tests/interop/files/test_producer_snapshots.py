"""Apache Kafka reads kbroker's producer snapshots, which have several entries for a producer."""

import pytest

from kbroker.compat.behaviour.idempotent_producer import Producer
from kbroker.compat.behaviour.topic_requests import await_leaders, make_topic, produce
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.kit.batches import batch
from kbroker.wire.errors import ErrorCode
from tests.kit.unguarded import connect_unguarded

pytestmark = pytest.mark.full


def test_apache_kafka_restores_the_last_batch_from_a_snapshot_of_kbroker(tmp_path):
    """If that batch has an old timestamp, Kafka finds it in the entry for the time of the write."""
    ours, theirs = Kbroker(tmp_path, {}), ApacheKafka(tmp_path, {})
    try:
        ours.start()
        with connect_unguarded(ours.host, ours.port) as raw:
            make_topic(raw, "t")
            producer = Producer(raw, "t")
            assert [producer.send(i).base_offset for i in range(5)] == list(range(5))
            make_topic(raw, "old", retention_ms="-1")
            old = batch(b"v", timestamps=[1], producer=(producer.id, 0, 0))
            assert produce(raw, "old", old).base_offset == 0
        assert ours.stop() == 0

        theirs.start()
        with connect_unguarded(theirs.host, theirs.port) as producer.raw:
            await_leaders(producer.raw, "t", 1)
            # Had it rejected the snapshot, it would know this batch from the log.
            assert producer.send(3).error_code == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
            assert producer.send(4).base_offset == 4
            assert producer.send(5).base_offset == 5
            await_leaders(producer.raw, "old", 1)
            assert produce(producer.raw, "old", old).base_offset == 0
    finally:
        ours.kill()
        theirs.kill()
