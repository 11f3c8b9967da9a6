"""The cost of --control, --metrics and --registry. Apache Kafka has none of them."""

import json
import time
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from statistics import median
from typing import TYPE_CHECKING

from confluent_kafka import Producer

from kbroker.compat.brokers import Kbroker
from kbroker.services.registry.schema import AVRO, Schema
from kbroker.services.registry.state import Version
from tests.bench.exchanges import cpu_ratios
from tests.bench.findings import Findings
from tests.bench.process_stats import rss_bytes
from tests.bench.workloads import BATCHES

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.bench.sizes import Sizes

ROUNDS = 21


def journaling(broker: Kbroker, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Measure the path that requests take in fixtures, with the journal and without a rule."""
    with beside(broker, "--control=0") as controlled:
        return cpu_ratios(broker, controlled, sizes, "journal", BATCHES)


def counting(broker: Kbroker, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    with beside(broker, "--metrics=0") as metered:
        return cpu_ratios(broker, metered, sizes, "metrics")


def registry(broker: Kbroker, _sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Compare starts with and without the registry, and lookups in a small and a large one."""
    starts = [(_start_cost(broker), _start_cost(broker, "--registry=0")) for _ in range(5)]
    start_s, memory = (median(on[i] - off[i] for off, on in starts) for i in (0, 1))
    with _registry(broker, 100) as small, _registry(broker, 10_000) as large:
        ratio = median(_lookups_s(large, 10_000) / _lookups_s(small, 100) for _ in range(ROUNDS))
    values = {"start": start_s, "memory": memory / 1e6, "lookup": ratio}
    return Findings({f"registry.{name}": value for name, value in values.items()})


def _start_cost(broker: Kbroker, *options: str) -> tuple[float, int]:
    began = time.perf_counter()
    with beside(broker, *options) as started:
        return time.perf_counter() - began, rss_bytes(started.pid)


@contextmanager
def _registry(broker: Kbroker, count: int) -> Iterator[HTTPConnection]:
    """Start a registry that loads `count` schemas from its topic."""
    topic = "--topic=_schemas:1:cleanup.policy=compact"
    with beside(broker, "--registry=0", topic, name=f"registry{count}") as served:
        producer = Producer({"bootstrap.servers": f"{served.host}:{served.port}"})
        for number in range(1, count + 1):
            schema = Schema(AVRO, json.dumps({"type": "fixed", "name": "F", "size": number}))
            key, value = Version(f"s{number}", 1, number, schema).record()
            producer.produce("_schemas", json.dumps(value), json.dumps(key))
        producer.flush()
        address = served.variables["SCHEMA_REGISTRY_URL"].removeprefix("http://")
        with closing(HTTPConnection(address)) as connection:
            yield connection


def _lookups_s(connection: HTTPConnection, count: int) -> float:
    began = time.perf_counter()
    for number in range(1, count + 1, count // 100):
        connection.request("GET", f"/schemas/ids/{number}")
        assert "schema" in json.load(connection.getresponse())
    return time.perf_counter() - began


@contextmanager
def beside(broker: Kbroker, *options: str, name: str = "web") -> Iterator[Kbroker]:
    other = Kbroker(
        broker.folder / name, broker.settings, options=list(options), environment=broker.environment
    )
    other.start()
    try:
        yield other
    finally:
        other.kill()
