"""Small Produce requests that decompress to many bytes: how long they hold up another client."""

from __future__ import annotations

import time
from statistics import median
from typing import TYPE_CHECKING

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

if TYPE_CHECKING:
    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

TOPIC = "bench-expansion"
PARTITIONS = 10
PRODUCE = 7  # the first version with zstd
WARM_UPS, MEASURED = 1, 3


def expansion(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Send large records of zeros, and one record with millions of headers."""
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
        {f"expansion.{name}": value for name, value in values.items()}
        | {f"expansion.uncompiled.{name}": value for name, value in uncompiled.items()}
    )


def _with_headers(timestamp: int, count: int) -> bytes:
    content = bytearray(2)  # an empty key and value, as in each header
    append_varint(content, count)
    builder = BatchBuilder()
    builder.append_copied(timestamp, content + bytes(2 * count))
    return builder.build(codec=Codec.ZSTD)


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
    if codes := error_codes(codec.decode(ProduceResponse, PRODUCE, frame, 4)):
        raise ValueError(f"the Produce has failed with the error codes {set(codes)}")
    return stall_ms, whole_ms
