"""Many partitions roll in one Produce: how long another client waits meanwhile."""

import time
from typing import TYPE_CHECKING

from kbroker.compat.kit.batches import batch
from kbroker.wire import codec
from kbroker.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from kbroker.wire.response_errors import error_codes
from tests.bench import admin
from tests.bench.findings import Findings
from tests.bench.stalls import longest_ping

if TYPE_CHECKING:
    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

TOPIC = "bench-rolls"
SEGMENT_MS = 600_000  # measured between the records' timestamps, so nobody waits for it
SETTLE_S = 3.0  # for the work that a start or a roll leaves to the background


def rolls(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Write to all partitions in two leader epochs, and then make them roll twice."""
    count = sizes.rolled_partitions
    topics = {TOPIC: count}
    admin.create_topics(broker, topics, a_request=1, configs={"segment.ms": str(SEGMENT_MS)})
    admin.produce_to_all(broker, topics)
    broker.restart()
    admin.produce_to_all(broker, topics)
    found = Findings()
    for number, name in enumerate(("rolls.first", "rolls.later"), 1):
        time.sleep(SETTLE_S)
        timestamp = int(time.time() * 1000) + number * SEGMENT_MS
        found.values[name], found.values[f"{name}.response"] = _roll(broker, count, timestamp)
        segments = len(list(broker.data.rglob(f"{TOPIC}-*/*.log")))
        if segments != (1 + number) * count:
            raise ValueError(f"{count} partitions have {segments} segments after roll {number}")
    return found


def _roll(broker: BrokerProcess, count: int, timestamp: int) -> tuple[float, float]:
    """Write to each partition. Return the longest ping and the time until the response, in ms."""
    records = batch(b"v", timestamps=[timestamp])
    entries = [PartitionProduceData(index=index, records=records) for index in range(count)]
    topic = TopicProduceData(name=TOPIC, partition_data=entries)
    request = ProduceRequest(acks=1, timeout_ms=30_000, topic_data=[topic])
    ping_ms, whole_ms, frame = longest_ping(broker, lambda each: each.send(request, admin.PRODUCE))
    if codes := error_codes(codec.decode(ProduceResponse, admin.PRODUCE, frame, 4)):
        raise ValueError(f"the Produce has failed with the error codes {set(codes)}")
    return ping_ms, whole_ms
