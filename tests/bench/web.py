"""The cost of --metrics, the console and the registry. Apache Kafka has none of them."""

from __future__ import annotations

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
from tests.bench import admin
from tests.bench.exchanges import cpu_ratios
from tests.bench.findings import Findings
from tests.bench.process_stats import rss_bytes

if TYPE_CHECKING:
    from collections.abc import Iterator

    from playwright.sync_api import Page

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

ROUNDS = 21
RECORD = bytes(10_000)
LOADS = 3


def counting(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    if not isinstance(broker, Kbroker):
        return Findings()
    with beside(broker, "--metrics=0") as metered:
        return cpu_ratios(broker, metered, sizes, "metrics")


def console(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Tail a topic while it grows to 10 GB, and time pages until Chromium has their rows."""
    if not isinstance(broker, Kbroker):
        return Findings()
    from tests.interop.web.browser import chromium

    fifth = sizes.log_bytes // len(RECORD) // 5
    wide = {"wide": sizes.many_partitions - 3}  # "large" has the other three
    with beside(broker, "--console") as served, chromium() as browser:
        admin.create_topics(served, {"large": 3}, a_request=1)
        page = browser.new_page()
        page.goto(served.variables["KBROKER_CONSOLE_URL"])
        _write(served, 1)
        _load_ms(page, "records?topic=large&live=true")
        _write(served, fifth)
        before, middle_ms = rss_bytes(served.pid), int(time.time() * 1000)
        _write(served, 4 * fifth)
        values = {"console.tail": (rss_bytes(served.pid) - before) / 1e6}
        starts = ("newest", "oldest", f"time&at={middle_ms}")
        values["console.large"] = _slowest_ms(
            page, [f"records?topic=large&start={s}" for s in starts]
        )

        admin.create_topics(served, wide, a_request=1)
        admin.await_leaders(served, wide)
        admin.produce_to_all(served, wide)
        routes = ["cluster", "topics", "partitions?topic=wide", "records?topic=wide"]
        return Findings(values | {"console.wide": _slowest_ms(page, routes)})


def registry(broker: BrokerProcess, _sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Compare starts with and without the registry, and lookups in a small and a large one."""
    if not isinstance(broker, Kbroker):
        return Findings()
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
    other = Kbroker(broker.folder / name, broker.settings, options=list(options))
    other.start()
    try:
        yield other
    finally:
        other.kill()


def _write(broker: Kbroker, count: int) -> None:
    producer = Producer({"bootstrap.servers": f"{broker.host}:{broker.port}"})
    for number in range(count):
        producer.produce("large", RECORD)
        if number % 5000 == 0:
            producer.flush()
    producer.flush()


def _slowest_ms(page: Page, routes: list[str]) -> float:
    return max(median(_load_ms(page, each) for _ in range(LOADS)) for each in routes)


def _load_ms(page: Page, route: str) -> float:
    return float(page.evaluate(_LOAD, route))


# Timed inside the page, since Playwright looks for an element at growing intervals.
_LOAD = """async (route) => {
  const until = async (selector) => {
    while (!document.querySelector(selector)) await new Promise(requestAnimationFrame);
  };
  location.hash = "#/none";
  await until("main > .empty");
  const began = performance.now();
  location.hash = `#/${route}`;
  await until("tbody tr, .notice.bad");
  const notice = document.querySelector(".notice.bad");
  if (notice) throw new Error(notice.textContent);
  return performance.now() - began;
}"""
