"""Small Produce requests that decompress to many bytes: how long they hold up another client."""

import json
import time
from contextlib import ExitStack
from statistics import median
from typing import TYPE_CHECKING

from kbroker.compat.kit import request_for
from kbroker.storage.record.builder import BatchBuilder, NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from kbroker.storage.record.varint import append_varint
from kbroker.wire import codec
from kbroker.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from kbroker.wire.response_errors import error_codes
from tests.bench import admin
from tests.bench.columns import OURS
from tests.bench.findings import Findings
from tests.bench.keyed import without_compiled_scanner
from tests.bench.process_stats import cpu_clock
from tests.bench.stalls import longest_ping
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

TOPIC = "bench-expansion"
PARTITIONS = 10
PRODUCE = 7  # the first version with zstd
WARM_UPS, MEASURED = 1, 3
PRODUCERS = 12
JSON_RECORDS = 25_000  # of 100 bytes


def expansion(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Send large records of zeros, one record with millions of headers, and batches of JSON."""
    now_ms = int(time.time() * 1000)
    zeros = [NewRecord(now_ms, None, bytes(900_000))] * sizes.expanded_records
    cases = {
        "zeros": [build_batch(zeros, codec=Codec.ZSTD)] * PARTITIONS,
        "headers": [_with_headers(now_ms, sizes.expanded_headers)],
    }
    values = uncompiled = _measure(broker, cases)
    if broker.name == OURS:
        with without_compiled_scanner(broker) as other:
            uncompiled = _measure(other, cases)
    return Findings(
        {"expansion.json.cpu": _cpu_of_producers(broker, _with_json(now_ms))}
        | {f"expansion.{name}": value for name, value in values.items()}
        | {f"expansion.uncompiled.{name}": value for name, value in uncompiled.items()}
    )


def _with_headers(timestamp: int, count: int) -> bytes:
    content = bytearray(2)  # an empty key and value, as in each header
    append_varint(content, count)
    builder = BatchBuilder()
    builder.append_copied(timestamp, content + bytes(2 * count))
    return builder.build(codec=Codec.ZSTD)


def _with_json(timestamp: int) -> bytes:
    orders = (
        {"id": number, "customer": number * 7919 % 10_007, "status": "accepted", "note": "x" * 28}
        for number in range(JSON_RECORDS)
    )
    records = [NewRecord(timestamp, None, json.dumps(each).encode()) for each in orders]
    return build_batch(records, codec=Codec.ZSTD)


def _cpu_of_producers(broker: BrokerProcess, batch: bytes) -> float:
    """Return the broker's CPU time in ms for a batch from each of PRODUCERS, sent together."""
    request, cpu_s, runs = request_for.produce(TOPIC, batch, acks=1), cpu_clock(broker.pid), []
    with ExitStack() as stack:
        clients = [
            stack.enter_context(connect_unguarded(broker.host, broker.port, admin.TIMEOUT_S))
            for _ in range(PRODUCERS)
        ]
        for _ in range(WARM_UPS + MEASURED):
            before_s = cpu_s()
            for client, sent in [(each, each.send(request, PRODUCE)) for each in clients]:
                _check(client.receive(sent, PRODUCE, ProduceResponse))
            runs.append((cpu_s() - before_s) * 1000)
    return median(runs[WARM_UPS:])


def _measure(broker: BrokerProcess, cases: dict[str, list[bytes]]) -> dict[str, float]:
    admin.create_topics(broker, {TOPIC: PARTITIONS}, a_request=1)
    admin.produce_to_all(broker, {TOPIC: PARTITIONS})
    values = {}
    for name, batches in cases.items():
        runs = [_produce(broker, batches) for _ in range(WARM_UPS + MEASURED)][WARM_UPS:]
        values[name], values[f"{name}.cpu"] = map(median, zip(*runs, strict=True))
    return values


def _produce(broker: BrokerProcess, batches: list[bytes]) -> tuple[float, float]:
    """Return the broker's largest CPU time during a ping, and that of the whole request, in ms."""
    entries = [PartitionProduceData(*each) for each in enumerate(batches)]
    topic = TopicProduceData(name=TOPIC, partition_data=entries)
    request = ProduceRequest(acks=1, timeout_ms=30_000, topic_data=[topic])
    stall_ms, whole_ms, frame = longest_ping(
        broker, lambda client: client.send(request, PRODUCE), cpu_clock(broker.pid)
    )
    _check(codec.decode(ProduceResponse, PRODUCE, frame, 4))
    return stall_ms, whole_ms


def _check(response: ProduceResponse) -> None:
    if codes := error_codes(response):
        raise ValueError(f"the Produce has failed with the error codes {set(codes)}")
