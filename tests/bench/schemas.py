"""The CPU of records with a schema beside that of a script, and of a subject's new version."""

import json
import random
import resource
import subprocess
import sys
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING

from tests.bench import admin
from tests.bench.findings import Findings
from tests.bench.process_stats import cpu_clock
from tests.bench.web import beside
from tests.kbroker.services.registry.clients import Http, record

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.brokers import Kbroker
    from tests.bench.sizes import Sizes

PEER = Path(__file__).with_name("schema_peer.py")
FEW_VERSIONS = 10
CHANNELS = ["WEB", "APP", "PHONE", "STORE"]
AVRO = record(
    "shop.Order",
    id="long",
    channel={"type": "enum", "name": "Channel", "symbols": CHANNELS},
    paid="boolean",
    discount=(["null", "double"], None),
    address=record("Address", street="string", zip="string"),
    tags={"type": "array", "items": "string"},
    cents={"type": "map", "values": "int"},
)
JSON = {
    "$schema": "https://json-schema.org/draft/2020-12/schema",
    "type": "object",
    "properties": {
        "id": {"type": "integer"},
        "channel": {"enum": CHANNELS},
        "paid": {"type": "boolean"},
        "discount": {"type": ["null", "number"], "maximum": 1},
        "address": {"$ref": "#/$defs/address"},
        "tags": {"type": "array", "items": {"type": "string"}},
        "cents": {"type": "object", "additionalProperties": {"type": "integer"}},
    },
    "required": ["id", "channel", "paid", "address"],
    "$defs": {
        "address": {
            "type": "object",
            "properties": {
                "street": {"type": "string", "maxLength": 60},
                "zip": {"type": "string", "pattern": "^[0-9]{5}$"},
            },
            "required": ["street", "zip"],
        }
    },
}
PROTOBUF = """syntax = "proto3";
message Order {
  int64 id = 1; Channel channel = 2; bool paid = 3; optional double discount = 4;
  Address address = 5; repeated string tags = 6; map<string, int32> cents = 7;
}
message Address { string street = 1; string zip = 2; }
enum Channel { WEB = 0; APP = 1; PHONE = 2; STORE = 3; }
"""
SCHEMAS = {"avro": AVRO, "json": JSON, "protobuf": PROTOBUF}


def schemas(broker: Kbroker, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    orders = broker.folder / "orders.jsonl"
    orders.write_text("".join(f"{json.dumps(each)}\n" for each in _orders(sizes.schema_records)))
    found = {}
    with beside(broker, "--registry=0") as served:
        for kind in SCHEMAS:
            pairs = [_pair(served, kind, n, orders, sizes) for n in range(sizes.schema_pairs)]
            found |= {f"{kind}.{row}": median(each[row] for each in pairs) for row in pairs[0]}
        found |= _new_versions(served, sizes)
    return Findings({f"schemas.{row}": value for row, value in found.items()})


def _orders(count: int) -> Iterator[dict[str, object]]:
    rng = random.Random(5183)
    for _ in range(count):
        street = f"{rng.randint(1, 300)} {rng.choice(['Mill', 'Oak', 'High'])} Rd"
        charges = rng.sample(["net", "tax", "tip"], rng.randint(1, 2))
        yield {
            "id": rng.randrange(2**32),
            "channel": rng.choice(CHANNELS),
            "paid": rng.random() < 0.8,
            "discount": rng.choice([None, rng.randint(1, 50) / 100]),
            "address": {"street": street, "zip": f"{rng.randrange(100_000):05}"},
            "tags": rng.sample(["gift", "bulk", "new", "rush"], rng.randint(0, 2)),
            "cents": {each: rng.randrange(10_000) for each in charges},
        }


def _pair(broker: Kbroker, kind: str, number: int, orders: Path, sizes: Sizes) -> dict[str, float]:
    """Let each side write a topic, and read the other's. They take turns at going first."""
    url, count = broker.variables["SCHEMA_REGISTRY_URL"], sizes.schema_records
    ours, theirs = topics = [f"{kind}-{number}-{side}" for side in ("ours", "theirs")]
    admin.create_topics(broker, dict.fromkeys(topics, 1), a_request=2)
    admin.await_leaders(broker, dict.fromkeys(topics, 1))
    for topic in topics:
        Http(url).register(f"{topic}-value", SCHEMAS[kind], kind.upper())
    kbroker, peer = [sys.executable, "-m", "kbroker"], [sys.executable, PEER, broker.bootstrap, url]
    options = ["--bootstrap", broker.bootstrap, "--registry-url", url]
    commands = {
        "encode": ([*kbroker, "produce", ours, *options], [*peer, theirs]),
        "decode": (
            [*kbroker, "consume", theirs, "--until-end", *options],
            [*peer, ours, str(count)],
        ),
    }
    found = {}
    for row, (command, script) in commands.items():
        sides = [(row, command), (f"{row}.peer", script)]
        for name, words in reversed(sides) if number % 2 else sides:
            found[name] = _command_cpu_s(words, orders, count if row == "decode" else 0)
        found[f"{row}.ratio"] = found[row] / found[f"{row}.peer"]
    return found


def _command_cpu_s(command: list[str], orders: Path, printed_count: int) -> float:
    """Return a command's CPU seconds. Raises ValueError unless it prints that many orders."""
    with orders.open() as source, orders.with_name("printed").open("w+b") as output:
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        subprocess.run(command, stdin=source, stdout=output, check=True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        output.seek(0)
        if (count := sum(line.startswith(b'{"id"') for line in output)) != printed_count:
            raise ValueError(f"{command} printed {count} orders, not {printed_count}")
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def _new_versions(broker: Kbroker, sizes: Sizes) -> dict[str, float]:
    api, cpu_s = Http(broker.variables["SCHEMA_REGISTRY_URL"]), cpu_clock(broker.pid)

    def register_ms(subject: str, number: int) -> float:
        before_s = cpu_s()
        added = {"name": f"{subject}{number}", "type": "int", "default": 0}
        schema = AVRO | {"fields": [*AVRO["fields"], added]}
        if not isinstance(api(f"POST /subjects/{subject}/versions", schema=schema), dict):
            raise ValueError(api.message)
        return 1000 * (cpu_s() - before_s)

    counts = {"few": FEW_VERSIONS, "many": sizes.schema_versions}
    for subject, count in counts.items():
        for number in range(count):
            register_ms(subject, number)
    pairs = [
        {subject: register_ms(subject, count + number) for subject, count in counts.items()}
        for number in range(sizes.schema_pairs)
    ]
    return {
        "version": median(each["many"] for each in pairs),
        "version.ratio": median(each["many"] / each["few"] for each in pairs),
    }
