"""A simulated cluster that compacts often, and whose tombstones expire after a second."""

import trio

from kbroker.compat.kit import request_for
from kbroker.storage.record.any_format import batches, records
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.messages.produce import ProduceResponse

from . import replicated
from .replicated import (
    TOPIC,
    apart,
    ask,
    log_of,
)


def settings(node_id):
    return {
        **apart(node_id),
        "log.cleanup.policy": "compact,delete",
        "log.roll.ms": "1000",
        "log.cleaner.backoff.ms": "500",
        "log.cleaner.min.cleanable.ratio": "0",
        "log.cleaner.delete.retention.ms": "1000",
        "replica.lag.time.max.ms": "3000",
    }


async def create_on(cluster, replicas):
    await cluster.ready()
    await replicated.create_on(cluster, replicas)
    await trio.sleep(0.5)


async def write(cluster, leader, key, value, acks=-1):
    batch = build_batch([NewRecord(cluster.node(leader).clock.wall_ms(), key, value)])
    request = request_for.produce(TOPIC, batch, acks=acks, timeout_ms=20_000)
    (topic,) = (await ask(cluster, leader, request, ProduceResponse)).responses
    assert not topic.partition_responses[0].error_code


async def compact_often(cluster, leader):
    """Have the log compacted often enough for a tombstone to expire."""
    for _ in range(5):
        await trio.sleep(1.5)
        await write(cluster, leader, b"filler", b"")
    await trio.sleep(1)


def values(cluster, *node_ids):
    """Return the values of `key` in each node's log."""
    return [
        [
            each.value
            for _, batch in batches(memoryview(log_of(cluster.node(node_id))))
            for each in records(batch)
            if each.key == b"key"
        ]
        for node_id in node_ids
    ]
