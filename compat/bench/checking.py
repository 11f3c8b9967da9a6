"""The cost of --check. Apache Kafka has nothing to compare with."""

from __future__ import annotations

from statistics import median
from typing import TYPE_CHECKING

from confluent_kafka import Producer

from compat.bench import admin
from compat.bench.findings import Findings
from compat.bench.load import consume, producer_perf
from compat.bench.process_stats import rss_bytes
from compat.bench.web import beside
from compat.brokers import Kbroker

if TYPE_CHECKING:
    from compat.bench.sizes import Sizes
    from compat.brokers import BrokerProcess

PAIRS = 3
PARTITIONS = 3
RECORD_BYTES = 1000
KEYS_A_FLUSH = 10_000


def checker(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    if not isinstance(broker, Kbroker):
        return Findings()
    with beside(broker, "--check") as checked:
        pairs = [
            (_rates(broker, f"check-{n}", sizes), _rates(checked, f"check-{n}", sizes))
            for n in range(PAIRS)
        ]
    produce, fetch = (median(on[i] / off[i] for off, on in pairs) for i in (0, 1))
    with beside(broker, "--check", "--topic=keys:3", name="keys") as checked:
        first = _rss_after(checked, range(2 * sizes.keys))
        growth = _rss_after(checked, range(2 * sizes.keys, 20 * sizes.keys)) / first
    return Findings({"check.produce": produce, "check.consume": fetch, "check.memory": growth})


def _rates(broker: BrokerProcess, topic: str, sizes: Sizes) -> tuple[float, float]:
    records = sizes.gb // RECORD_BYTES
    admin.create_topics(broker, {topic: PARTITIONS}, a_request=1)
    admin.await_leaders(broker, {topic: PARTITIONS})
    written = producer_perf(broker, topic, records, RECORD_BYTES)
    return written.mb_per_s, consume(broker, topic, PARTITIONS, records).mb_per_s


def _rss_after(broker: BrokerProcess, keys: range) -> int:
    """Write a record for each key in small batches, which soon fill the journal of requests."""
    producer = Producer({"bootstrap.servers": broker.bootstrap, "batch.num.messages": 20})
    for key in keys:
        producer.produce("keys", bytes(100), str(key))
        if key % KEYS_A_FLUSH == 0:
            producer.flush()
    producer.flush()
    return rss_bytes(broker.pid)
