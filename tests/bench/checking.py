"""The cost of --check. Apache Kafka has nothing to compare with."""

import time
from statistics import median
from typing import TYPE_CHECKING

from confluent_kafka import Producer

from kbroker.harness.check.rules.key_in_two_partitions import RECORDS_IN_FULL
from tests.bench import admin, load
from tests.bench.findings import Findings
from tests.bench.process_stats import cpu_s
from tests.bench.web import beside

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.brokers import BrokerProcess, Kbroker
    from tests.bench.sizes import Sizes

PAIRS = 3
CATCH_UP_S = 0.2  # the checker works after the response
PARTITIONS = 3
RECORD_BYTES = 1000
KEYS_A_FLUSH = 10_000
KEYED_RECORDS_MAX = 4 * RECORDS_IN_FULL  # more would dilute the records that are all decoded
RUNS_A_GB = 5


def checker(broker: Kbroker, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    with beside(broker, "--check") as checked:
        _warm_up, *pairs = zip(_rates(broker, sizes), _rates(checked, sizes), strict=True)
        keyed = median(
            _keyed_cpu_s(checked, f"keyed-{n}", sizes) / _keyed_cpu_s(broker, f"keyed-{n}", sizes)
            for n in range(PAIRS)
        )
    produce, fetch = (median(off[i] / on[i] for off, on in pairs) for i in (0, 1))
    figures = {"produce": produce, "consume": fetch, "keyed": keyed}
    return Findings({f"check.{name}": value for name, value in figures.items()})


def _rates(broker: BrokerProcess, sizes: Sizes) -> Iterator[tuple[float, float]]:
    """Yield the MB/s of producing and of consuming, for a warm-up and then for each pair."""
    records = sizes.gb // RUNS_A_GB // RECORD_BYTES
    with load.producer(broker) as produce:
        for number in range(1 + PAIRS):
            topic = f"check-{number}"
            admin.create_topics(broker, {topic: PARTITIONS}, a_request=1)
            admin.await_leaders(broker, {topic: PARTITIONS})
            written = produce(topic, records, RECORD_BYTES)
            yield written.mb_per_s, load.consume(broker, topic, PARTITIONS, records).mb_per_s


def _keyed_cpu_s(broker: BrokerProcess, topic: str, sizes: Sizes) -> float:
    """Return the broker's CPU time for records with distinct keys."""
    admin.create_topics(broker, {topic: PARTITIONS}, a_request=1)
    admin.await_leaders(broker, {topic: PARTITIONS})
    keys = range(min(KEYED_RECORDS_MAX, sizes.gb // RUNS_A_GB // RECORD_BYTES))
    before_s = cpu_s(broker.pid)
    producer, value = Producer({"bootstrap.servers": broker.bootstrap}), bytes(RECORD_BYTES)
    for key in keys:
        producer.produce(topic, value, str(key))
        if key % KEYS_A_FLUSH == 0:
            producer.flush()
    producer.flush()
    time.sleep(CATCH_UP_S)
    return cpu_s(broker.pid) - before_s
