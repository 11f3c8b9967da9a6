"""The benchmark's scenarios. Each measures some rows on a fresh broker."""

import time
from contextlib import nullcontext
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from kbroker.compat.brokers import API_VERSIONS_V0
from tests.bench import (
    acls,
    checking,
    cleaning,
    clusters,
    cold,
    control,
    expansion,
    growth,
    keyed,
    libraries,
    load,
    many,
    moving,
    reading,
    rolls,
    schemas,
    slow_disk,
    stalls,
    syncing,
    tls,
    transactions,
    web,
    wide,
)
from tests.bench.consumer_group import idle_members
from tests.bench.exchanges import small_requests
from tests.bench.findings import Findings, at
from tests.bench.frames import batch, produce_frame
from tests.bench.probe import produce_first
from tests.bench.process_stats import RssOverTime, rss_bytes
from tests.bench.producers import cells
from tests.bench.rows import OURS
from tests.bench.series import fresh_test, series
from tests.bench.share_group import share_consumers
from tests.bench.sizes import HEADLINE_ROUNDS
from tests.bench.workloads import WORKLOADS
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.columns import Column
    from tests.bench.findings import Results
    from tests.bench.sizes import Sizes

SETTLE_S = 2.0  # after the start, before anything is measured: a JVM still has things to do
IMAGE_ROUNDS = 3


def idle(broker: BrokerProcess, _sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Measure the resident memory of a broker that has had no client."""
    time.sleep(SETTLE_S)
    return Findings({"idle": rss_bytes(broker.pid) / 1e6})


def start(broker: BrokerProcess, _sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Time one start until the broker is ready, and until it has acknowledged a record."""
    topic = "bench-first"
    frame = produce_frame(topic, 0, batch(1, 100), acks=-1)
    broker.start()
    ready = time.monotonic()
    with connect_unguarded(broker.host, broker.port) as client:
        client.exchange(API_VERSIONS_V0)
        load.create_topic(broker, topic)
        produce_first(client, topic, frame)
    acknowledged_s = broker.start_s + time.monotonic() - ready
    return Findings({"start": broker.start_s, "start.first-record": acknowledged_s})


def produce_and_consume(broker: BrokerProcess, sizes: Sizes, groups: frozenset[str]) -> Findings:
    """Produce 4 GB in records of 1 KB, and consume the first GB."""
    time.sleep(SETTLE_S)
    load.create_topic(broker, "bench-1k")
    with RssOverTime(broker.pid) as memory:
        found = _produce_and_consume(broker, sizes, groups)
    found.series["memory"] = memory.points
    return found


def _produce_and_consume(broker: BrokerProcess, sizes: Sizes, groups: frozenset[str]) -> Findings:
    found = Findings()
    records = sizes.gb // 1000
    with load.producer(broker) as produce:
        gigabyte = partial(produce, "bench-1k", records, 1000)
        first = gigabyte()
        if "produce" in groups:
            found.add(first.findings("produce.fresh"))
        if groups & {"produce", "rss"}:
            gigabyte()
        if "rss" in groups:
            found.values["rss"] = rss_bytes(broker.pid) / 1e6
        if "produce" in groups:
            gigabyte()
            found.add(gigabyte().findings("produce.warm"))
    if "consume" in groups:
        work = load.consume(broker, "bench-1k", sizes.partitions, records)
        found.add(work.findings("consume"))
    return found


def small_records(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Produce 100-byte records with default batching, after as many to warm up."""
    time.sleep(SETTLE_S)
    load.create_topic(broker, "bench-100")
    records = sizes.small_bytes // 100
    with load.producer(broker) as produce:
        produce("bench-100", records, 100)
        return produce("bench-100", records, 100).findings("small")


def single(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Produce one record at a time, first on a fresh broker and then on a warm one."""
    time.sleep(SETTLE_S)
    load.create_topic(broker, "bench-single")
    counts = (sizes.single_first, sizes.single_warm_up, sizes.single_measured)
    first_ms, times = load.single(broker, "bench-single", *counts)
    return Findings(
        {"single.first": first_ms, "single.p50": at(times, 50), "single.p99": at(times, 99)},
        {"latency": times},
    )


def image(columns: list[Column], _folder: Path, _sizes: Sizes) -> Results:
    """Measure the image, and Apache Kafka without a container."""
    from tests.interop.image import bench, engine  # only this needs Docker's client

    engine.build()
    with engine.running_engine() as running:
        for name in [each.name for each in columns] * IMAGE_ROUNDS:
            with running.network() if name == OURS else nullcontext():
                found = bench.measure_image(running) if name == OURS else bench.measure_apache()
            yield name, Findings({f"image.{row}": value for row, value in found.items()})


class Scenario(NamedTuple):
    """A measurement on one fresh broker, which gives the rows of these groups."""

    groups: frozenset[str]
    run: Callable[[BrokerProcess, Sizes, frozenset[str]], Findings]
    rounds: int = 1  # long ones, and those that take a median themselves, run once
    starts_broker: bool = False  # if not, `run` gets a running one


SCENARIOS = (
    Scenario(frozenset({"start"}), start, rounds=HEADLINE_ROUNDS, starts_broker=True),
    Scenario(frozenset({"idle"}), idle, rounds=HEADLINE_ROUNDS),
    Scenario(frozenset({"rss", "produce", "consume"}), produce_and_consume, rounds=HEADLINE_ROUNDS),
    Scenario(frozenset({"small"}), small_records),
    Scenario(frozenset({"single"}), single, rounds=2),
    Scenario(frozenset({"growth-log"}), growth.log),
    Scenario(frozenset({"growth-partitions"}), growth.partitions),
    Scenario(frozenset({"growth-connections"}), growth.connections),
    Scenario(frozenset({"start-10k"}), many.start),
    Scenario(frozenset({"create-1000"}), many.create),
    Scenario(frozenset({"consumer-group"}), idle_members),
    Scenario(frozenset({"share"}), share_consumers),
    Scenario(frozenset({"cold"}), cold.cold),
    Scenario(frozenset(each.name for each in WORKLOADS), small_requests, rounds=HEADLINE_ROUNDS),
    Scenario(frozenset({"transactions"}), transactions.transactions),
    Scenario(frozenset({"cleaning"}), cleaning.clean),
    Scenario(frozenset({"keyed"}), keyed.keyed),
    Scenario(frozenset({"stalls"}), stalls.stalls),
    Scenario(frozenset({"expansion"}), expansion.expansion),
    Scenario(frozenset({"rolls"}), rolls.rolls, rounds=2),
    Scenario(frozenset({"deletion"}), acls.deletion, starts_broker=True),
    Scenario(frozenset({"acls"}), acls.request_cost),
    Scenario(frozenset({"tls"}), tls.records),
    Scenario(frozenset({"handshakes"}), tls.handshakes),
    Scenario(frozenset({"journal"}), web.journaling),
    Scenario(frozenset({"metrics"}), web.counting),
    Scenario(frozenset({"registry"}), web.registry),
    Scenario(frozenset({"control"}), control.operations),
    Scenario(frozenset({"check"}), checking.checker),
    Scenario(frozenset({"reading"}), reading.reading),
    Scenario(frozenset({"moving"}), moving.moving),
    Scenario(frozenset({"schemas"}), schemas.schemas, starts_broker=True),
    Scenario(frozenset({"series"}), series, starts_broker=True),
    Scenario(frozenset({"fresh-test"}), fresh_test, starts_broker=True),
)
# These groups start their own brokers, of the given columns, and make their own rounds.
COMPARISONS: dict[str, Callable[[list[Column], Path, Sizes], Results]] = {
    "producers": cells.compare,
    "syncing": syncing.compare,
    "slow-disk": slow_disk.compare,
    "wide": wide.compare,
    "image": image,
    "libraries": libraries.starts,
    "failover": clusters.pauses,
    "replication": clusters.replication,
}
