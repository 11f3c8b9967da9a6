"""Small keyed records, for which a broker's work on each record counts most."""

import shlex
import time
from contextlib import contextmanager
from statistics import mean, median
from threading import Timer
from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage.record.scanning import COMPILED
from kbroker.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
)
from tests.bench import admin, cleaning
from tests.bench.command_broker import CommandBroker
from tests.bench.findings import Findings
from tests.bench.frames import batch, check_produced, produce_frame
from tests.bench.process_stats import cpu_s, jit_cpu_s
from tests.bench.rows import OURS
from tests.bench.stalls import longest_ping
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from kbroker.compat.brokers import BrokerProcess, Kbroker
    from tests.bench.sizes import Sizes

WARM_UPS, MEASURED = 2, 3
KEYS = 100_000
RECORDS_A_MS = 500  # in timestamps that the benchmark sets
HOUR_MS = 3_600_000
LIST_OFFSETS = 5  # version
SEND_AFTER_S = 0.005
TINY_RECORDS = 48_000  # with a key of ten bytes and no value, they take 1 MB
# The cleaner's work is not to be measured.
COMPACTED = {"cleanup.policy": "compact", "min.compaction.lag.ms": "1000000000"}
UNCOMPILED = (
    f"import sys; sys.modules[{COMPILED!r}] = None; from kbroker.cli import main; sys.exit(main())"
)


class Work(NamedTuple):
    configs: dict[str, str]  # of the topic
    codec: str = "none"  # of the producer
    has_headers: bool = False
    age_ms: int | None = None  # of the first record; None leaves the timestamps to the producer
    batch_records: int = 10_000


OLD = Work({}, "lz4", age_ms=HOUR_MS)
WORKS = {
    "ordinary": Work({}),
    "compacted": Work(COMPACTED),
    "headers": Work(COMPACTED, "lz4", has_headers=True),
    "zstd": Work({"compression.type": "zstd"}),
    "old": OLD,
    "small.zstd": Work({}, "zstd", batch_records=100),
    "small.gzip": Work({}, "gzip", batch_records=100),
}


def keyed(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Measure the broker's CPU for each kind of work, and the wait beside one large batch."""
    found = Findings()
    for name, work in WORKS.items():
        topic = _create(broker, name, work.configs)
        found.values[f"keyed.{name}"], _ = _warm(broker, _produce, topic, work, sizes.keyed_records)
    topic = _create(broker, "searched", OLD.configs)
    first_ms = _produce(broker, topic, OLD, sizes.keyed_records)
    costs = _warm(broker, _search, topic, first_ms, sizes)
    found.values["keyed.search"], found.values["keyed.search.time"] = costs
    found.values["keyed.ping"] = _ping_beside_a_batch(broker)
    found.values["keyed.cleaning"] = _compaction(broker, sizes)
    found.values["keyed.uncompiled"] = (
        _uncompiled(broker, sizes) if broker.name == OURS else found.values["keyed.ordinary"]
    )
    return found


def _compaction(broker: BrokerProcess, sizes: Sizes) -> float:
    """Return the mean CPU seconds for compacting the records of one pass."""
    costs_s = []
    for number in range(_warm_ups(broker) + MEASURED):
        configs = cleaning.CONFIGS | {"segment.bytes": str(max(sizes.keyed_records * 6, 1 << 20))}
        topic = _create(broker, f"cleaned-{number}", configs)
        _produce(broker, topic, Work(configs), max(sizes.keyed_records, 2 * KEYS))
        costs_s.append(cleaning.compact(broker, topic, lambda: time.sleep(cleaning.SLICE_S))[1])
    return mean(costs_s[-MEASURED:])


def _uncompiled(beside: Kbroker, sizes: Sizes) -> float:
    with without_compiled_scanner(beside) as broker:
        topic = _create(broker, "uncompiled", {})
        return _warm(broker, _produce, topic, WORKS["ordinary"], sizes.keyed_records)[0]


@contextmanager
def without_compiled_scanner(beside: Kbroker) -> Iterator[BrokerProcess]:
    """Run a second kbroker, which cannot import its compiled scanner."""
    command = shlex.join([beside.python, "-c", UNCOMPILED, "serve"])
    command += " --listen 127.0.0.1:{port} --data {data} --no-sync"
    broker = CommandBroker(beside.folder / "uncompiled", name=OURS, command=command)
    broker.start()
    try:
        yield broker
    finally:
        broker.wipe()


def _create(broker: BrokerProcess, name: str, configs: dict[str, str]) -> str:
    topic = f"bench-keyed-{name}"
    admin.create_topics(broker, {topic: 1}, a_request=1, configs=configs)
    admin.await_leaders(broker, {topic: 1})
    return topic


def _warm_ups(broker: BrokerProcess) -> int:
    """Return how many passes come before the measured ones. Only a JVM gains from them."""
    return WARM_UPS if jit_cpu_s(broker.pid) else 0


def _warm(
    broker: BrokerProcess, work: Callable[..., object], *arguments: object
) -> tuple[float, float]:
    """Return the mean CPU seconds and elapsed seconds of `work`, after it has warmed up."""
    for _ in range(_warm_ups(broker)):
        work(broker, *arguments)
    before_s, began_s = cpu_s(broker.pid), time.perf_counter()
    for _ in range(MEASURED):
        work(broker, *arguments)
    return (cpu_s(broker.pid) - before_s) / MEASURED, (time.perf_counter() - began_s) / MEASURED


def _produce(broker: BrokerProcess, topic: str, work: Work, count: int) -> int:
    """Write `count` records with librdkafka. Return the first timestamp, if `work` sets it."""
    from confluent_kafka import KafkaException, Producer

    failures = []
    producer = Producer(
        {
            "bootstrap.servers": f"{broker.host}:{broker.port}",
            "compression.type": work.codec,
            "linger.ms": 100,  # so that the size of a batch does not depend on the client's speed
            "batch.num.messages": work.batch_records,
            "queue.buffering.max.messages": count,
            "delivery.report.only.error": True,
            "on_delivery": lambda error, _: failures.append(error),
        }
    )
    first_ms = 0 if work.age_ms is None else time.time_ns() // 1_000_000 - work.age_ms
    for number in range(count):
        headers = [("source", b"bench"), ("trace", b"%016x" % number)] if work.has_headers else []
        producer.produce(
            topic,
            key=b"user-%d" % (number % KEYS),
            value=b'{"id": %d, "state": "paid", "n": 7}' % number,
            timestamp=first_ms and first_ms + number // RECORDS_A_MS,
            headers=headers,
        )
    if producer.flush(admin.TIMEOUT_S) or failures:
        raise KafkaException(f"{topic} did not take all records: {failures[:1]}")
    return first_ms


def _search(broker: BrokerProcess, topic: str, first_ms: int, sizes: Sizes) -> None:
    """Look up times that are spread over the topic. Raises ValueError for a wrong offset."""
    span_ms = sizes.keyed_records // RECORDS_A_MS
    with connect_unguarded(broker.host, broker.port, admin.TIMEOUT_S) as client:
        for number in range(sizes.searches):
            delta_ms = number * 7919 % span_ms
            wanted = ListOffsetsPartition(partition_index=0, timestamp=first_ms + delta_ms)
            topics = [ListOffsetsTopic(name=topic, partitions=[wanted])]
            request = ListOffsetsRequest(replica_id=-1, topics=topics)
            (result,) = client.ask(request, LIST_OFFSETS, ListOffsetsResponse).topics
            if result.partitions[0].offset != delta_ms * RECORDS_A_MS:
                raise ValueError(f"a search {delta_ms} ms into {topic} found {result}")


def _ping_beside_a_batch(broker: BrokerProcess) -> float:
    """Return another client's longest wait, in ms, while a compacted topic takes a batch."""
    topic = _create(broker, "tiny", COMPACTED)
    frame = produce_frame(topic, 0, batch(TINY_RECORDS, 0, first_key=0))
    pings_ms = []
    for _ in range(WARM_UPS + MEASURED):
        # The pings begin first, since the broker can be done before the sending returns.
        ping_ms, _, response = longest_ping(
            broker, lambda client: Timer(SEND_AFTER_S, client.send_frame, [frame]).start()
        )
        check_produced(topic, response)
        pings_ms.append(ping_ms)
    return median(pings_ms[WARM_UPS:])
