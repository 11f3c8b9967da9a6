"""The benchmark's scenarios. Each measures some rows on a fresh broker."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, NamedTuple

from kbroker.compat.brokers import API_VERSIONS_V0
from kbroker.compat.raw import RawClient
from tests.bench import (
    acls,
    checking,
    cleaning,
    cold,
    control,
    group,
    growth,
    load,
    many,
    scripts,
    stalls,
    tls,
    transactions,
    web,
)
from tests.bench.consumer_group import consumer_groups
from tests.bench.exchanges import small_requests
from tests.bench.findings import Findings, at
from tests.bench.frames import batch, produce_frame
from tests.bench.probe import produce_first
from tests.bench.process_stats import RssOverTime, rss_bytes
from tests.bench.series import fresh_test, series
from tests.bench.share_group import share_consumers
from tests.bench.workloads import WORKLOADS

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

SETTLE_S = 2.0  # after the start, before anything is measured: a JVM still has things to do


def idle(broker: BrokerProcess, _sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Measure the start time and the resident memory of an idle broker."""
    start_s = broker.start_s
    time.sleep(SETTLE_S)
    return Findings({"start": start_s, "rss.idle": rss_bytes(broker.pid) / 1e6})


def first_record(broker: BrokerProcess, _sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Time a start until a record in an automatically created topic is acknowledged."""
    topic = "bench-first"
    frame = produce_frame(topic, 0, batch(1, 100), acks=-1)
    broker.start()
    ready = time.monotonic()
    with RawClient(broker.host, broker.port) as client:
        client.exchange(API_VERSIONS_V0)
        load.create_topic(broker, topic)
        produce_first(client, topic, frame)
    return Findings({"first-record": broker.start_s + time.monotonic() - ready})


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

    def gigabyte() -> load.Work:
        return load.producer_perf(broker, "bench-1k", records, 1000)

    first = gigabyte()
    if "produce" in groups:
        found.add(_rate_and_cpu("produce.fresh", first))
    if groups & {"produce", "rss"}:
        gigabyte()
    if "rss" in groups:
        found.values["rss.used"] = rss_bytes(broker.pid) / 1e6
    if "produce" in groups:
        gigabyte()
        found.add(_rate_and_cpu("produce.warm", gigabyte()))
    if "consume" in groups:
        work = load.consume(broker, "bench-1k", sizes.partitions, records)
        found.add(_rate_and_cpu("consume", work))
    return found


def small_records(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Produce 100-byte records with default batching, on a fresh broker and once more."""
    time.sleep(SETTLE_S)
    load.create_topic(broker, "bench-100")
    found = Findings()
    for name in ("small.fresh", "small.again"):
        work = load.producer_perf(broker, "bench-100", sizes.small_bytes // 100, 100)
        found.add(_rate_and_cpu(name, work))
    return found


def batches(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Measure the broker's CPU per record, with 100-byte records in batches of 64 KB."""
    time.sleep(SETTLE_S)
    load.create_topic(broker, "bench-batches")
    work = load.producer_perf(
        broker, "bench-batches", sizes.batch_records, 100, batch_size="65536", linger_ms="50"
    )
    return Findings({"batches": work.records_per_cpu_s / 1e3})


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


def _rate_and_cpu(name: str, work: load.Work) -> Findings:
    return Findings({f"{name}.rate": work.mb_per_s, f"{name}.cpu": work.cpu_s_per_gb})


class Scenario(NamedTuple):
    """A measurement on one fresh broker, which gives the rows of these groups."""

    groups: frozenset[str]
    run: Callable[[BrokerProcess, Sizes, frozenset[str]], Findings]
    is_long: bool = False  # a minute or more
    starts_broker: bool = False  # if not, `run` gets a running one


SCENARIOS = (
    Scenario(frozenset({"start"}), idle),
    Scenario(frozenset({"first-record"}), first_record, starts_broker=True),
    Scenario(frozenset({"scripts"}), scripts.list_topics),
    Scenario(frozenset({"rss", "produce", "consume"}), produce_and_consume),
    Scenario(frozenset({"small"}), small_records),
    Scenario(frozenset({"batches"}), batches),
    Scenario(frozenset({"single"}), single),
    Scenario(frozenset({"growth-log"}), growth.log, is_long=True),
    Scenario(frozenset({"growth-partitions"}), growth.partitions, is_long=True),
    Scenario(frozenset({"growth-connections"}), growth.connections),
    Scenario(frozenset({"start-10k"}), many.start, is_long=True),
    Scenario(frozenset({"create-1000"}), many.create),
    Scenario(frozenset({"group-100"}), group.rebalance),
    Scenario(frozenset({"consumer-group"}), consumer_groups, is_long=True),
    Scenario(frozenset({"share"}), share_consumers, is_long=True),
    Scenario(frozenset({"cold"}), cold.cold, is_long=True),
    Scenario(frozenset(each.group for each in WORKLOADS), small_requests, is_long=True),
    Scenario(frozenset({"transactions"}), transactions.transactions, is_long=True),
    Scenario(frozenset({"cleaning"}), cleaning.clean, is_long=True),
    Scenario(frozenset({"stalls"}), stalls.stalls, is_long=True),
    Scenario(frozenset({"acls"}), acls.request_cost, is_long=True),
    Scenario(frozenset({"tls"}), tls.records, is_long=True),
    Scenario(frozenset({"handshakes"}), tls.handshakes),
    Scenario(frozenset({"metrics"}), web.counting, is_long=True),
    Scenario(frozenset({"console"}), web.console, is_long=True),
    Scenario(frozenset({"registry"}), web.registry, is_long=True),
    Scenario(frozenset({"control"}), control.operations, is_long=True),
    Scenario(frozenset({"check"}), checking.checker, is_long=True),
    Scenario(frozenset({"series"}), series, starts_broker=True, is_long=True),
    Scenario(frozenset({"fresh-test"}), fresh_test, starts_broker=True),
    Scenario(frozenset({"secure-fixture"}), tls.secure_fixture),
)
