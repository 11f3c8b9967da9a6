"""Append and fetch latency as the log, the partition count or the connection count grows.

The probe is always the same: one batch of 64 KB at a time, on a partition of its own. A row is the
latency at the end divided by that at the beginning.
"""

import os
import time
from contextlib import ExitStack
from typing import TYPE_CHECKING

from kbroker.compat.brokers import API_VERSIONS_V0
from kbroker.system.processes import raise_descriptor_limit
from tests.bench import admin, load
from tests.bench.findings import Findings, at, percentile
from tests.bench.probe import Probe
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

TOPIC = "bench-growth"
SETTLE_S = 2.0
DECILES = 10


def log(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Fill one log decile by decile."""
    found = _Growth("growth-log", sizes.probes)
    time.sleep(SETTLE_S)
    load.create_topic(broker, TOPIC)
    with Probe(broker, TOPIC) as probe:
        for decile in range(1, DECILES + 1):
            size_bytes = sizes.log_bytes * decile // DECILES
            probe.fill(size_bytes)
            found.measure(probe, size_bytes / 1e9)
    return found.findings()


def partitions(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Probe one partition among more and more empty ones."""
    found = _Growth("growth-partitions", sizes.probes)
    time.sleep(SETTLE_S)
    load.create_topic(broker, TOPIC)
    with Probe(broker, TOPIC) as probe:
        probe.fill(probe.batch_bytes * sizes.probes)
        count = 1
        while True:
            found.measure(probe, count)
            if count == sizes.many_partitions:
                return found.findings()
            wanted = min(count * 10 if count > 1 else 100, sizes.many_partitions)
            admin.add_partitions(broker, f"{TOPIC}-to-{wanted}", wanted - count)
            count = wanted
            time.sleep(SETTLE_S)


def connections(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Probe one connection among more and more idle ones, which have each sent one request."""
    raise_descriptor_limit()
    found = _Growth("growth-connections", sizes.probes)
    time.sleep(SETTLE_S)
    load.create_topic(broker, TOPIC)
    idle = 0
    with ExitStack() as stack:
        probe = stack.enter_context(Probe(broker, TOPIC))
        probe.fill(probe.batch_bytes * sizes.probes)
        for wanted in (1, sizes.connections // 10, sizes.connections):
            while idle + 1 < wanted:
                client = stack.enter_context(connect_unguarded(broker.host, broker.port))
                client.exchange(API_VERSIONS_V0)
                idle += 1
            found.measure(probe, wanted)
    return found.findings()


class _Growth:
    """Collects the median append and fetch latency at each step of a growth."""

    def __init__(self, group: str, probes: int) -> None:
        self._group = group
        self._probes = probes
        self._series: dict[str, list[tuple[float, float]]] = {"append": [], "fetch": []}

    def measure(self, probe: Probe, x: float) -> None:
        os.sync()  # pending writes of the growth must not count as the broker's time
        if not self._series["append"]:
            probe.appends(self._probes)  # warm
        self._series["append"].append((x, percentile(probe.appends(self._probes), 50)))
        self._series["fetch"].append((x, percentile(probe.fetches(self._probes), 50)))

    def findings(self) -> Findings:
        found = Findings()
        for what, points in self._series.items():
            name = f"{self._group}.{what}"
            first, last = points[0][0], points[-1][0]
            found.values[f"{name}.ms"] = at(points, last)
            found.values[name] = at(points, last) / at(points, first)
            found.series[name] = points
        return found
