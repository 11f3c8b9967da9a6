"""The broker's CPU for work that spans many topics, partitions or keys."""

import time
from contextlib import ExitStack, closing, contextmanager
from itertools import count
from typing import TYPE_CHECKING

from confluent_kafka import Consumer, TopicPartition

from kbroker.wire.codes import ResourceType
from kbroker.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from tests.bench import admin, cleaning, load
from tests.bench.clusters import turns
from tests.bench.findings import Findings
from tests.bench.frames import batch, produce_frame
from tests.bench.probe import produce_first, send_all
from tests.bench.process_stats import cpu_s, jit_cpu_s
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from contextlib import AbstractContextManager
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.columns import Column
    from tests.bench.findings import Results
    from tests.bench.sizes import Sizes

    Run = Callable[[], float]  # returns the row's figure

TOPIC = "bench-wide"
DESCRIBE_CONFIGS = 4  # version
DESCRIPTIONS, RECORDS = 20, 200  # of a run
PAUSE_S = 0.02  # so that the consumer's next fetch waits for the record
KEYS_A_BATCH, RECORD_BYTES = 500, 170


def compare(columns: list[Column], folder: Path, sizes: Sizes) -> Results:
    """Give each row fresh brokers, which warm up and then take turns."""
    for row, prepare in ROWS.items():
        with ExitStack() as stack:
            sides = []
            for column in columns:
                broker = column.new(folder / f"{row}-{column.name}".replace(" ", "-"))
                broker.start()
                stack.callback(broker.kill)
                run = stack.enter_context(prepare(broker, sizes))
                for _ in range(sizes.wide_warm_ups):
                    run()
                sides.append((column.name, run))
            for name, run in turns(sides, sizes.wide_pairs):
                yield name, Findings({row: run()})


@contextmanager
def _configs(broker: BrokerProcess, sizes: Sizes) -> Iterator[Run]:
    """Describe all topics. Every other one has a retention of its own."""
    topics = {f"{TOPIC}-{number}": 1 for number in range(sizes.wide_topics)}
    for number, name in enumerate(topics):
        configs = {"retention.ms": str(3_600_000 * number)} if number % 2 else {}
        admin.create_topics(broker, {name: 1}, a_request=1, configs=configs)
    admin.await_leaders(broker, topics)
    resources = [DescribeConfigsResource(ResourceType.TOPIC, name, None) for name in topics]
    request = DescribeConfigsRequest(resources=resources, include_synonyms=True)
    with connect_unguarded(broker.host, broker.port, admin.TIMEOUT_S) as client:

        def describe(_number: int) -> None:
            results = client.ask(request, DESCRIBE_CONFIGS, DescribeConfigsResponse).results
            if sum(bool(each.configs) for each in results) != len(topics):
                raise ValueError(f"not all topics were described: {results[0]}")

        yield lambda: _mean_cpu_ms(broker, describe, DESCRIPTIONS)


@contextmanager
def _fetch(broker: BrokerProcess, sizes: Sizes) -> Iterator[Run]:
    """Write single records to the partitions in turn, and wait until the consumer has each."""
    topics = admin.add_partitions(broker, TOPIC, sizes.wide_partitions)
    places = [(name, index) for name, size in topics.items() for index in range(size)]
    records = batch(1, RECORD_BYTES)
    with (
        closing(Consumer({"bootstrap.servers": broker.bootstrap, "group.id": TOPIC})) as consumer,
        connect_unguarded(broker.host, broker.port, admin.TIMEOUT_S) as client,
    ):
        consumer.assign([TopicPartition(*place, 0) for place in places])

        def deliver(number: int) -> None:
            name, index = places[number * 7 % len(places)]
            produce_first(client, name, produce_frame(name, index, records))
            record = consumer.poll(admin.TIMEOUT_S)
            if record is None or (record.topic(), record.partition()) != (name, index):
                raise ValueError(f"the consumer has not got the record of {name}-{index}")
            time.sleep(PAUSE_S)

        yield lambda: _mean_cpu_ms(broker, deliver, RECORDS)


@contextmanager
def _keys(broker: BrokerProcess, sizes: Sizes) -> Iterator[Run]:
    """Compact a new topic whose keys are different."""
    batches = [
        batch(KEYS_A_BATCH, RECORD_BYTES, first_key=key)
        for key in range(0, sizes.wide_keys, KEYS_A_BATCH)
    ]
    segment_bytes = max(sum(map(len, batches)) // cleaning.SEGMENTS, 1 << 20)
    configs = cleaning.CONFIGS | {"segment.bytes": str(segment_bytes)}
    names = (f"{TOPIC}-{number}" for number in count())

    def run() -> float:
        name = next(names)
        admin.create_topics(broker, {name: 1}, a_request=1, configs=configs)
        admin.await_leaders(broker, {name: 1})
        # One batch comes twice, so that the files show that they were compacted.
        frames = (produce_frame(name, 0, each) for each in (batches[0], *batches))
        with connect_unguarded(broker.host, broker.port, admin.TIMEOUT_S) as client:
            send_all(client, name, frames)
        compiling_s = jit_cpu_s(broker.pid)
        # It sends no requests while it waits, so that the CPU is that of the compaction alone.
        _, used_s = cleaning.compact(broker, name, lambda: time.sleep(cleaning.SLICE_S))
        return used_s - (jit_cpu_s(broker.pid) - compiling_s)

    yield run


@contextmanager
def _read(broker: BrokerProcess, sizes: Sizes) -> Iterator[Run]:
    """Read a compacted topic with one record in each batch, which has the most headers."""
    admin.create_topics(broker, {TOPIC: 1}, a_request=1, configs=cleaning.CONFIGS)
    admin.await_leaders(broker, {TOPIC: 1})
    keys = range(sizes.wide_batches)
    frames = (produce_frame(TOPIC, 0, batch(1, RECORD_BYTES, first_key=key)) for key in keys)
    with connect_unguarded(broker.host, broker.port, admin.TIMEOUT_S) as client:
        send_all(client, TOPIC, frames)
    yield lambda: _mean_cpu_ms(broker, lambda _: load.consume(broker, TOPIC, 1, len(keys)), 1)


def _mean_cpu_ms(broker: BrokerProcess, work: Callable[[int], object], times: int) -> float:
    before_s = cpu_s(broker.pid) - jit_cpu_s(broker.pid)
    for number in range(times):
        work(number)
    return (cpu_s(broker.pid) - jit_cpu_s(broker.pid) - before_s) / times * 1000


ROWS: dict[str, Callable[[BrokerProcess, Sizes], AbstractContextManager[Run]]] = {
    "wide.configs": _configs,
    "wide.fetch": _fetch,
    "wide.keys": _keys,
    "wide.read": _read,
}
