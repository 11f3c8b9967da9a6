"""The CPU that commands, seeds and test operations need for many records, beside librdkafka."""

import json
import os
import random
import sys
import time
from functools import partial
from statistics import median
from typing import TYPE_CHECKING

from confluent_kafka import Consumer, Producer, TopicPartition

from kbroker import testing
from kbroker.compat.kit.waiting import TIMEOUT_S
from tests.bench import admin
from tests.bench.findings import Findings
from tests.bench.process_stats import cpu_s
from tests.bench.reading import command_cpu_s

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from pathlib import Path

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

    Side = Callable[[], float]  # does the work once, and returns its CPU seconds
    Pairs = Iterator[tuple[str, Side, Side]]  # a row, with our side and the peer's

TOPIC = "orders"
RECORDS_A_FLUSH = 50_000


def moving(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    found = Findings()
    for pairs in (_commands(broker, sizes.command_records), _fixtures(broker.folder, sizes)):
        for row, *sides in pairs:
            times: list[list[float]] = [[], []]
            for number in range(sizes.moving_pairs):
                for index in (1, 0) if number % 2 else (0, 1):
                    times[index].append(sides[index]())
            found.values[f"moving.{row}"] = median(times[0])
            found.values[f"moving.{row}.ratio"] = median(a / b for a, b in zip(*times, strict=True))
    return found


def _orders(count: int) -> Iterator[tuple[str, dict[str, object]]]:
    """Yield keys, and orders of about 170 bytes in JSON."""
    rng = random.Random(2718)
    for number in range(count):
        reference = f"{rng.randrange(1 << 40):010x}/{number % 365}"
        order: dict[str, object] = {
            "ref": reference,
            "state": rng.choice(("open", "packed", "shipped", "returned")),
            "placed": 1_790_000_000_000 + rng.randrange(10**9),
            "to": {"name": rng.choice(("Ana Peña", "Li Wei", 'Tom "TJ" Hill')), "floor": None},
            "counts": [rng.randrange(1, 200) for _ in range(rng.randrange(1, 6))],
            "kg": round(rng.uniform(0.1, 30), 3),
            "note": "leave at the door"[: rng.randrange(18)],
            "gift": rng.random() < 0.1,
        }
        yield reference, order


def _text(content: object) -> str:
    return json.dumps(content, ensure_ascii=False, separators=(",", ":"))


def _file(path: Path, lines: Iterable[str]) -> str:
    with path.open("w", encoding="utf-8") as file:
        file.writelines(f"{each}\n" for each in lines)
    return str(path)


def _commands(broker: BrokerProcess, count: int) -> Pairs:
    def ours(verb: str, topic: str, *options: str) -> Side:
        command = [sys.executable, "-m", "kbroker", verb, topic, "--bootstrap", broker.bootstrap]
        return partial(command_cpu_s, broker, [*command, *options], count * (verb == "consume"))

    def kcat(mode: str, topic: str, *options: str) -> Side:
        command = ["kcat", mode, "-b", broker.bootstrap, "-t", topic, *options]
        return partial(command_cpu_s, broker, command, count * (mode == "-C"))

    topics = {TOPIC: 1, "copy": 1}
    admin.create_topics(broker, topics, a_request=2)
    admin.await_leaders(broker, topics)
    orders = [(key, _text(order)) for key, order in _orders(count)]
    values = _file(broker.folder / "values", (value for _, value in orders))
    keyed = _file(broker.folder / "keyed", map("|".join, orders))
    kcat("-P", TOPIC, "-K", "|", "-l", keyed)()
    consume = partial(ours, "consume", TOPIC, "--until-end")
    read = partial(kcat, "-C", TOPIC, "-e", "-q")
    yield "consume", consume(), read()
    yield "consume.json", consume("--json"), read("-J")
    consume("--json")()
    export = str((broker.folder / "printed").rename(broker.folder / "export"))
    produce, write = partial(ours, "produce", "copy", "--file"), partial(kcat, "-P", "copy", "-l")
    yield "produce", produce(values), write(values)
    yield "produce.keyed", produce(keyed, "--key-separator", "|"), write("-K", "|", keyed)
    yield "produce.json", produce(export, "--json"), write(values)
    yield from _transfers(broker, count, read(), write(values))


def _transfers(broker: BrokerProcess, count: int, read: Side, write: Side) -> Pairs:
    def ours(lines: int, *words: str) -> Side:
        command = [sys.executable, "-m", "kbroker", "topics", *words]
        return partial(command_cpu_s, broker, [*command, "--bootstrap", broker.bootstrap], lines)

    export = ours(count + 3, "export", TOPIC)  # also its first and last line, and the topic
    yield "export", export, read
    export()
    seed = str((broker.folder / "printed").rename(broker.folder / "exported"))
    into_copy = f"--rename={TOPIC}=copy", "--append"
    yield "load", ours(1, "load", seed, *into_copy), write
    kcat = f"kcat -b {broker.bootstrap} -K '|'"
    pipe = ["bash", "-c", f"set -o pipefail; {kcat} -C -t {TOPIC} -e -q | {kcat} -P -t copy"]
    yield "copy", ours(1, "copy", TOPIC, *into_copy), partial(command_cpu_s, broker, pipe, 0)


def _fixtures(folder: Path, sizes: Sizes) -> Pairs:
    count, orders = sizes.fixture_records, list(_orders(sizes.fixture_records))
    objects = [{"key": key, "value": order} for key, order in orders]
    texts = [_text(order) for _, order in orders]
    seed = _file(folder / "seed", (_text({"topic": TOPIC, **each}) for each in objects))

    def written(work: Callable[[testing.Kafka], object], *, with_start=False, **options) -> float:
        before = _family_cpu_s()
        with testing.broker(topics={TOPIC: 1}, **options) as kafka:
            before = before if with_start else _family_cpu_s()
            work(kafka)
            used_s = _family_cpu_s() - before
            if (stored := len(kafka.records(TOPIC))) != count:
                raise ValueError(f"{stored} of {count} records were stored")
        return used_s

    def from_objects(kafka: testing.Kafka, records: Iterable[dict] = objects) -> None:
        _produce(kafka, ((each["key"], _text(each["value"])) for each in records))

    def from_file(kafka: testing.Kafka) -> None:
        with open(seed, encoding="utf-8") as lines:
            from_objects(kafka, map(json.loads, lines))

    started = partial(written, with_start=True)
    yield "seed", partial(started, lambda _: None, seed=seed), partial(started, from_file)
    yield (
        "texts",
        partial(written, lambda kafka: kafka.produce(TOPIC, texts)),
        partial(written, lambda kafka: _produce(kafka, ((None, each) for each in texts))),
    )
    ours = partial(written, lambda kafka: kafka.produce(TOPIC, objects))
    yield "objects", ours, partial(written, from_objects)

    def read(work: Callable[[], list[object]]) -> float:
        before = _family_cpu_s()
        if (found := len(work())) != count:
            raise ValueError(f"{found} of {count} records were read")
        return _family_cpu_s() - before

    with testing.broker(seed=seed) as kafka:
        ours = partial(read, partial(kafka.records, TOPIC))
        yield "records", ours, partial(read, partial(_consume, kafka, count))


def _family_cpu_s() -> float:
    """Return the CPU of this process and its brokers, since an operation works in both."""
    return cpu_s(os.getpid())


def _produce(kafka: testing.Kafka, records: Iterable[tuple[str | None, str]]) -> None:
    producer = Producer({"bootstrap.servers": kafka.bootstrap})
    for number, (key, value) in enumerate(records, 1):
        producer.produce(TOPIC, value, key)
        if number % RECORDS_A_FLUSH == 0:
            producer.flush(TIMEOUT_S)
    producer.flush(TIMEOUT_S)


def _consume(kafka: testing.Kafka, count: int) -> list[object]:
    consumer = Consumer({"bootstrap.servers": kafka.bootstrap, "group.id": "unused"})
    consumer.assign([TopicPartition(TOPIC, 0, 0)])
    found: list[object] = []
    deadline = time.monotonic() + TIMEOUT_S
    while len(found) < count and time.monotonic() < deadline:
        for each in consumer.consume(min(count - len(found), 10_000), 1):
            found.append(
                (each.offset(), each.timestamp(), each.key(), each.value(), each.headers())
            )
    consumer.close()
    return found
