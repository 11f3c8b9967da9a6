"""Broken records have the same fate as in Apache Kafka."""

import time
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.kit import request_for
from kbroker.compat.marks import Unsent
from kbroker.compat.served import Prefer
from kbroker.storage.record.builder import encode_batch
from kbroker.storage.record.compression import Codec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.produce import ProduceResponse

if TYPE_CHECKING:
    from kbroker.compat.brokers import Broker


def record(offset_delta: int, value: bytes = b"\2v", headers: bytes = b"\0") -> bytes:
    """Encode a record with an empty key. All varints here are one byte: twice the number."""
    body = bytes([0, 0, 2 * offset_delta, 0]) + value + headers
    return bytes([2 * len(body)]) + body


# The second record of a batch of two.
BROKEN = {
    "cut off": record(1)[:-1],
    "a byte behind it": record(1) + b"\0",
    "one too many": record(1) + record(2),
    "value too long": record(1, value=b"\x20v"),
    "negative header count": record(1, headers=b"\1"),
    "header without a key": record(1, headers=b"\2\1\1"),
}


def produce(broker: Broker, topic: str, second: bytes, codec: Codec) -> str:
    now_ms = int(time.time() * 1000)
    batch = encode_batch(
        record(0) + second,
        base_offset=0,
        leader_epoch=-1,
        attributes=0,
        codec=codec,
        level=None,
        last_offset_delta=1,
        base_timestamp=now_ms,
        max_timestamp=now_ms,
        producer_id=-1,
        producer_epoch=-1,
        base_sequence=-1,
        record_count=2,
    )
    with broker.connect() as client:
        request = request_for.produce(topic, bytes(batch), timeout_ms=30_000)
        response = client.ask(request, Prefer(9), ProduceResponse)
    return ErrorCode(response.responses[0].partition_responses[0].error_code).name


@pytest.mark.parametrize("codec", [Codec.NONE, Codec.GZIP])
@pytest.mark.marked(Unsent.BATCH)
def test_a_batch_with_a_broken_record_is_refused(broker: Broker, topic: str, codec: Codec) -> None:
    assert produce(broker, topic, record(1), codec) == "NONE"
    errors = {name: produce(broker, topic, second, codec) for name, second in BROKEN.items()}
    assert errors == dict.fromkeys(BROKEN, "INVALID_RECORD")


@pytest.mark.marked(Unsent.BATCH)
def test_a_compressed_batch_with_wrong_offset_deltas_is_refused(broker: Broker, topic: str) -> None:
    # Apache Kafka fails on it; see docs/differences.md.
    assert produce(broker, topic, record(7), Codec.GZIP) in (
        "INVALID_RECORD",
        "UNKNOWN_SERVER_ERROR",
    )
    assert produce(broker, topic, record(7), Codec.NONE) == "NONE"
