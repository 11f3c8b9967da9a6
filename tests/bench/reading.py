"""The CPU that kbroker's own tools need to read a topic, beside kcat."""

import json
import random
import resource
import subprocess
import sys
from statistics import median
from typing import TYPE_CHECKING

from confluent_kafka import Producer

from kbroker import testing
from tests.bench import admin
from tests.bench.findings import Findings
from tests.bench.process_stats import cpu_s
from tests.kbroker.services.web.serving import fetch

if TYPE_CHECKING:
    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

TOPIC = "bench-reading"
ROUNDS = 3
VALUE_BYTES = 150
RECORDS_A_FLUSH = 50_000


def reading(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    _produce(broker, sizes.read_records)
    rounds = [_round(broker, sizes.read_records) for _ in range(ROUNDS)]
    return Findings({f"reading.{row}": median(each[row] for each in rounds) for row in rounds[0]})


def _round(broker: BrokerProcess, count: int) -> dict[str, float]:
    kcat = ["kcat", "-C", "-b", broker.bootstrap, "-t", TOPIC, "-e", "-q"]
    consume = [sys.executable, "-m", "kbroker", "consume", TOPIC, "--bootstrap", broker.bootstrap]
    consume += ["--from-beginning", "--until-end"]
    commands = {
        "kcat": kcat,
        "consume": consume,
        "kcat.json": [*kcat, "-J"],
        "consume.json": [*consume, "--json"],
    }
    found = {row: command_cpu_s(broker, command, count) for row, command in commands.items()}
    found["consume.ratio"] = found["consume"] / found["kcat"]
    found["search"] = _search_cpu_s(broker)
    found["search.ratio"] = found["search"] / found["kcat"]
    with testing.broker(registry=True) as other:
        with_registry = _search_cpu_s(broker, "--registry-url", other.registry_url)
    found["search.registry.ratio"] = with_registry / found["kcat"]
    return found


def _search_cpu_s(broker: BrokerProcess, *options: str) -> float:
    """Return the CPU seconds that a new console needs to search back to the oldest record."""
    command = [sys.executable, "-m", "kbroker", "console", "--bootstrap", broker.bootstrap]
    with subprocess.Popen([*command, *options], stdout=subprocess.PIPE, text=True) as console:
        try:
            url, _, token = console.stdout.readline().split()[-1].partition("#token=")
            before, offsets, rest = cpu_s(console.pid), [], None
            while rest != []:
                body = json.dumps({"topic": TOPIC, "search": "order-0000000", "rest": rest})
                page = json.loads(
                    fetch(url, "/api/records", body, Authorization=f"Bearer {token}")[1]
                )
                offsets += [each["offset"] for each in page["rows"]]
                rest = page["rest"]
            if offsets != [0]:
                raise ValueError(f"the console found the offsets {offsets}, not only the first")
            return cpu_s(console.pid) - before
        finally:
            console.terminate()


def _produce(broker: BrokerProcess, count: int) -> None:
    """Write orders as JSON. The ids count from `order-0000000`."""
    admin.create_topics(broker, {TOPIC: 1}, a_request=1)
    admin.await_leaders(broker, {TOPIC: 1})
    settings = {"compression.type": "lz4", "linger.ms": 1000, "batch.num.messages": 1000}
    producer, rng = Producer({"bootstrap.servers": broker.bootstrap, **settings}), random.Random(1)
    for number in range(count):
        key = f"customer-{rng.randrange(100_000)}"
        order = {"id": f"order-{number:07}", "customer": key, "cents": rng.randrange(100_000)}
        start = json.dumps(order | {"trace": rng.randbytes(16).hex(), "note": ""})[:-2]
        producer.produce(TOPIC, start.ljust(VALUE_BYTES - 2, "x") + '"}', key)
        if number % RECORDS_A_FLUSH == 0:
            producer.flush()
    producer.flush()


def command_cpu_s(broker: BrokerProcess, command: list[str], count: int) -> float:
    """Return a command's CPU seconds. Raises ValueError unless it prints `count` lines."""
    with (broker.folder / "printed").open("w+b") as output:
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        subprocess.run(command, stdout=output, check=True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        output.seek(0)
        if (lines := sum(1 for _ in output)) != count:
            raise ValueError(f"{' '.join(command)} printed {lines} lines for {count} records")
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
