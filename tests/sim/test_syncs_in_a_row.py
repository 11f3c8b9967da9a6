"""Syncs that do not depend on each other run together. Virtual time counts those in a row."""

from contextlib import contextmanager

import pytest
import trio

from kbroker.client.admin.topics import create_topic
from kbroker.client.records.producer import Producer

from .simulator.cluster import simulate

SYNC_S = 0.2
PARTITIONS = 40


@contextmanager
def in_a_row(cluster, most):
    """Make the disks slow, and check that the block takes no longer than `most` syncs."""
    before = cluster.nodes[0].disk.sync_s
    for node in cluster.nodes:
        node.disk.sync_s = (SYNC_S, SYNC_S)
    began_s = cluster.world.now_s
    yield
    assert 0 < (cluster.world.now_s - began_s) // SYNC_S <= most
    for node in cluster.nodes:
        node.disk.sync_s = before


async def new_producer(cluster, client):
    await create_topic(client, "t", PARTITIONS, len(cluster.nodes), {})
    await trio.sleep(1)
    producer = Producer(client, "t", cluster.world.rng("producer"))
    await producer.start()
    return producer


async def write(producer, partitions=PARTITIONS):
    for index in range(partitions):
        producer.send(0, b"key", b"value", partition=index)
    await producer.flush()


@pytest.mark.parametrize("partitions", [1, PARTITIONS])
def test_the_first_write_waits_for_two_syncs_and_the_next_for_one(partitions):
    async def story(cluster):
        await cluster.ready()
        async with cluster.client() as client:
            producer = await new_producer(cluster, client)
            for most in (2, 1):
                with in_a_row(cluster, most):
                    await write(producer, partitions)

    simulate(story)


async def written_node(cluster):
    await cluster.ready()
    async with cluster.client() as client:
        await write(await new_producer(cluster, client))
    return cluster.node(1)


def test_a_stop_closes_its_logs_together():
    async def story(cluster):
        node = await written_node(cluster)
        with in_a_row(cluster, PARTITIONS // 2):  # most are for the directory's own files
            node.stop()
            await node.ended()
        assert not node.errors

    simulate(story)


def test_a_start_after_a_kill_syncs_its_logs_together():
    async def story(cluster):
        node = await written_node(cluster)
        node.kill()
        with in_a_row(cluster, PARTITIONS // 2):  # most are for the metadata log
            node.start()
            await cluster.ready()
        assert [each.log_end_offset for each in node.partitions] == [1] * PARTITIONS

    simulate(story)


def test_a_log_whose_sync_fails_after_a_kill_is_not_served():
    async def story(cluster):
        node = await written_node(cluster)
        node.kill()
        for _ in range(100):  # each change of its state is another attempt
            node.disk.fail_next("fsync", path_part="/t-3/")
        node.start()
        await cluster.ready()
        assert {each.index for each in node.partitions} == set(range(PARTITIONS)) - {3}

    simulate(story)
