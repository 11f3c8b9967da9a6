"""A node's samples are read in turns, and stay valid while its topics come and go."""

import sys
from collections import Counter
from contextlib import asynccontextmanager
from itertools import chain, pairwise

import pytest
import trio
import trio.testing

from kbroker.broker.metrics import families
from kbroker.broker.metrics.node import NodeMetrics
from kbroker.broker.metrics.pages import PAGE_ITEMS, pages_of, samples_in
from kbroker.broker.metrics.process import process_bundles
from kbroker.broker.node.broker import Broker
from kbroker.broker.node.settings import BrokerSettings
from kbroker.compat.kit import batches
from kbroker.config import BrokerConfig
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.wire.messages.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsResponse,
    CreatePartitionsTopic,
)
from kbroker.wire.messages.create_topics import (
    CreatableTopic,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from tests.kbroker.broker.turn_probe import at_each_turn
from tests.sim.simulator.broker import DATA, Client, Machine
from tests.turns import VIRTUAL_TURN_STEPS


@asynccontextmanager
async def metered(*topics):
    """Start a broker, and yield its metrics and a client."""
    machine, metrics = Machine(), []
    config = BrokerConfig({"listeners": "PLAINTEXT://broker:0", "log.index.size.max.bytes": "4096"})
    async with Broker(
        BrokerSettings(config=config, data_dir=DATA, topics=topics),
        disk=machine.disk,
        network=machine.network,
        rng=machine.rng,
        on_assembled=lambda parts: metrics.append(NodeMetrics(parts)),
    ) as broker:
        yield metrics[0], Client(await machine.network.connect(*broker.addresses[0]))


def values(samples, family):
    return {
        tuple(labels.values()): value for name, _, labels, value in samples if name == family.name
    }


async def test_samples_are_packed_in_order_into_pages_and_a_few_pages_make_a_turn(mock_clock):
    samples = [families.LEADERS.sample(each) for each in range(PAGE_ITEMS * VIRTUAL_TURN_STEPS + 1)]
    read, pages = [], []

    async def pack():
        pages.extend(await pages_of(read.append(each) or [each] for each in samples))

    counts = await at_each_turn(pack(), read.__len__)
    assert [b - a for a, b in pairwise(counts)] == [len(samples) // 2] * 2 + [1]
    assert list(chain(*map(samples_in, pages))) == samples
    assert {len(samples_in(each)) for each in pages[:-1]} == {PAGE_ITEMS // 2}


async def test_a_source_that_only_counts_takes_turns_and_fills_no_page(mock_clock):
    with trio.testing.assert_checkpoints():
        assert await pages_of([()] * PAGE_ITEMS * VIRTUAL_TURN_STEPS) == []


async def test_each_partition_is_a_step_of_each_walk(autojump_clock):
    async with metered(TopicSpec("t", 40)) as (metrics, _):
        bundles = list(metrics.bundles())
    samples = list(chain(*bundles))
    assert max(map(len, bundles)) < 20
    counted = [families.PARTITIONS.name in [each[0] for each in bundle] for bundle in bundles]
    assert bundles[: counted.index(True)][-40:] == [()] * 40
    for family in (families.PARTITIONS, families.REPLICAS, families.LEADERS):
        assert values(samples, family) == {(): 40}


async def test_topics_that_change_at_any_step_repeat_no_series_and_keep_the_totals(autojump_clock):
    async def change():
        """Replace "a", add a partition to "b", and add a topic, in a request of a new version."""
        step = len(bundles)
        await client.call(
            DeleteTopicsRequest(topic_names=["a"], timeout_ms=9000), DeleteTopicsResponse, 5
        )
        new = [
            CreatableTopic(name=n, num_partitions=1, replication_factor=1)
            for n in ("a", f"n{step}")
        ]
        await client.call(
            CreateTopicsRequest(topics=new, timeout_ms=9000), CreateTopicsResponse, 2 + step % 5
        )
        more = CreatePartitionsTopic(name="b", count=3 + step, assignments=None)
        await client.call(
            CreatePartitionsRequest(topics=[more], timeout_ms=9000), CreatePartitionsResponse
        )
        await trio.sleep(1)  # until the logs are opened and removed

    async with metered(TopicSpec("b", 2), TopicSpec("a", 1)) as (metrics, client):
        for topic in "ab":
            await client.produce(topic, batches.batch(b"v"))
        bundles, begun = [], set()
        for bundle in metrics.bundles():
            bundles.append(bundle)
            # Each walk begins with a new metric, or with an empty bundle after one.
            last_metric = next(each[0][0] for each in reversed(bundles) if each)
            if (walk := (last_metric, bool(bundle))) not in begun:
                begun.add(walk)
                await change()
    samples = list(chain(*bundles))
    series = Counter((name, suffix, *labels.items()) for name, suffix, labels, _ in samples)
    assert set(series.values()) == {1}
    assert values(samples, families.RECORDS_IN)[()] == 2
    logs = values(samples, families.LOG_END)
    assert values(samples, families.REPLICAS) == {(): len(logs)}
    assert ("b", "0") in logs
    assert ("a", "0") not in logs  # deleted before its step
    leaders = values(samples, families.LEADER)
    assert sum(values(samples, families.TOPIC_PARTITIONS).values()) == len(leaders)


async def test_a_node_reads_its_samples_for_one_scrape_at_a_time(autojump_clock):
    order = []

    def bundles():
        order.append("begin")
        yield from [()] * PAGE_ITEMS * VIRTUAL_TURN_STEPS * 3
        order.append("end")

    async with metered() as (metrics, _), trio.open_nursery() as nursery:
        metrics.bundles = bundles
        for _ in range(2):
            nursery.start_soon(metrics.pages)
    assert order == ["begin", "end"] * 2


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
def test_each_open_descriptor_is_a_step():
    bundles = list(process_bundles())
    assert values(chain(*bundles), families.DESCRIPTORS) == {(): bundles.count(())}
