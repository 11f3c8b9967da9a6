"""A follower rolls at the same batch as its leader, also after an election."""

import trio

from kbroker.client.admin.cluster_state import ElectionType
from kbroker.compat.kit import request_for
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.messages.delete_records import DeleteRecordsResponse
from kbroker.wire.messages.produce import ProduceResponse
from tests.sim.checks.stored import segments_of
from tests.sim.simulator.cluster import simulate

from .replicated import (
    CONTROLLER,
    TOPIC,
    apart,
    ask,
    create,
    elect,
    fetch,
    led,
    reassign,
    records_in,
)

COMPACTED = {"cleanup.policy": "compact", "segment.ms": "5000", "max.compaction.lag.ms": "5000"}


def settings(node_id):
    return {**apart(node_id), "log.cleaner.backoff.ms": "500"}


async def write(cluster, leader, key, value):
    records = build_batch([NewRecord(cluster.node(leader).clock.wall_ms(), key, value)])
    request = request_for.produce(TOPIC, records, acks=-1)
    (topic,) = (await ask(cluster, leader, request, ProduceResponse)).responses
    assert not topic.partition_responses[0].error_code


async def create_on_two(cluster, configs):
    """Create the topic, and return its leader and its follower."""
    await cluster.ready()
    await create(cluster, replicas=2, configs=configs)
    await trio.sleep(0.5)
    return (await led(cluster)).replicas


async def hand_over(cluster, old, new):
    assert not await reassign(cluster, old, [new, old])
    assert not await elect(cluster, old, ElectionType.PREFERRED)
    await led(cluster, new, by=new)


def test_a_deleted_value_does_not_come_back_when_the_follower_leads():
    async def story(cluster):
        first, second = await create_on_two(cluster, COMPACTED)
        await write(cluster, first, b"key", b"deleted")
        await hand_over(cluster, first, second)
        await write(cluster, second, b"key", None)
        await trio.sleep(6)
        await write(cluster, second, b"other", b"later")
        await trio.sleep(3)
        assert records_in((await fetch(cluster, second)).records) == {1: b""}
        await hand_over(cluster, second, first)
        assert records_in((await fetch(cluster, first)).records) == {1: b""}

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=60)


def test_a_follower_has_its_leaders_segments_although_records_are_deleted_between_appends():
    async def story(cluster):
        first, second = await create_on_two(cluster, {"internal.segment.bytes": "1000"})
        for _ in range(7):
            await write(cluster, first, None, b"small")
        await hand_over(cluster, first, second)
        for offset in range(1, 7):
            await write(cluster, second, None, bytes(800))
            await trio.sleep(0.1)
            request = request_for.delete_records(TOPIC, offset)
            await ask(cluster, second, request, DeleteRecordsResponse)
        for node in map(cluster.node, (second, first)):
            assert list(map(len, segments_of(node, *node.partitions))) == [511] + 6 * [870]

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=60)
