"""A wall clock that is wrong for a while, or is set back for good, postpones no deadline."""

import pytest
import trio

from kbroker.client.admin import topics
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.wire.errors import ErrorCode
from tests.kbroker.broker.transactional import Producer, read_committed
from tests.sim.simulator.cluster import DATA, simulate

from .replicated import TOPIC, produce
from .transacting import LIMIT_S, NAME, calling, coordinator

DAY_MS = 86_400_000
TIMEOUT_S = 20
SETTINGS = {
    "transaction.state.log.num.partitions": "1",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
    "log.segment.delete.delay.ms": "5000",
    "log.flush.scheduler.interval.ms": "1000",
}


def run(story, **configs):
    async def on_ready_node(cluster):
        await cluster.ready()
        await story(cluster, cluster.node(1))

    def prepare(node):
        node.topics = (TopicSpec(TOPIC, 1, {"retention.ms": "-1", **configs}),)

    simulate(on_ready_node, settings=SETTINGS, prepare=prepare, limit_s=LIMIT_S)


async def abandon_transaction(cluster):
    async with calling(cluster, await coordinator(cluster, 1)) as caller:
        producer = Producer(caller, NAME, timeout_ms=TIMEOUT_S * 1000)
        assert await producer.init() is ErrorCode.NONE
        assert (await producer.send(TOPIC, b"value", version=12)).error_code == 0


async def is_aborted(cluster):
    async with calling(cluster, 1) as caller:
        return bool((await read_committed(caller, TOPIC)).aborted_transactions)


@pytest.mark.parametrize("is_corrected", [True, False])
def test_a_transaction_is_aborted_although_the_clock_is_behind_at_its_timeout(is_corrected):
    async def story(cluster, node):
        await abandon_transaction(cluster)
        await trio.sleep(TIMEOUT_S - 4)
        node.clock.skew_ms = -DAY_MS
        await trio.sleep(2)
        assert not await is_aborted(cluster)
        await trio.sleep(6)
        if is_corrected:
            node.clock.skew_ms = 0
        await trio.sleep(2)
        assert await is_aborted(cluster)

    run(story)


def test_a_transaction_that_is_loaded_while_the_clock_is_behind_is_aborted_in_time():
    async def story(cluster, node):
        await abandon_transaction(cluster)
        await trio.sleep(TIMEOUT_S - 4)
        node.stop()
        await node.ended()
        node.clock.skew_ms = -DAY_MS
        node.start()
        await cluster.ready()
        await trio.sleep(8)
        node.clock.skew_ms = 0
        await trio.sleep(2)
        assert await is_aborted(cluster)

    run(story)


def test_a_transaction_is_not_aborted_early_after_the_clock_was_ahead():
    async def story(cluster, node):
        await abandon_transaction(cluster)
        node.clock.skew_ms = DAY_MS
        await trio.sleep(8)
        node.clock.skew_ms = 0
        await trio.sleep(TIMEOUT_S - 10)
        assert not await is_aborted(cluster)
        await trio.sleep(4)
        assert await is_aborted(cluster)

    run(story)


def test_a_topic_that_is_deleted_while_the_clock_is_ahead_frees_its_disk_space():
    def directories(node):
        return [name for name in node.disk.list_dir(DATA) if name.startswith(f"{TOPIC}-0")]

    async def story(cluster, node):
        node.clock.skew_ms = DAY_MS
        async with cluster.client() as client:
            await topics.delete_topic(client, TOPIC)
        await trio.sleep(2)
        node.clock.skew_ms = 0
        await trio.sleep(2)
        assert directories(node)
        await trio.sleep(4)
        assert not directories(node)

    run(story)


def test_flush_ms_applies_after_the_clock_was_set_back():
    async def story(cluster, node):
        (log,) = (each.log for each in node.partitions if each.topic == TOPIC)
        node.clock.skew_ms = -DAY_MS
        assert (await produce(cluster, 1, b"value")).error_code == 0
        await trio.sleep(4)
        assert not log.unflushed_records

    run(story, **{"flush.ms": "2000"})
