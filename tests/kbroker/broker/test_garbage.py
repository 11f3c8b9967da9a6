"""Objects that a broker releases are freed by reference counting.

`kbroker serve` freezes its startup objects, so a reference cycle among them would leak.
"""

import gc
from collections import Counter
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.partitions.partition import Partition
from kbroker.broker.server.connection import Connection
from kbroker.client.admin.topics import delete_topic
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.controller.image.metadata_image import PartitionImage, TopicImage
from kbroker.storage.checkpoint.leader_epoch_cache import LeaderEpochCache
from kbroker.storage.log.unified_log import Log
from kbroker.storage.producer.state import ProducerState
from kbroker.storage.segment.log_segment import LogSegment
from kbroker.storage.segment.offset_index import OffsetIndex
from kbroker.wire.messages.delete_topics import (
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    DeleteTopicState,
)
from tests.sim.simulator.broker import Client, Machine
from tests.sim.simulator.cluster import simulate
from tests.storage.logs import batch_of

from .node.replicated import BROKERS, CONTROLLER, TOPIC, apart, create_on, produce_in_the_end

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.sim.simulator.cluster import SimCluster

PARTITIONS = 20
OF_PARTITIONS = (Partition, Log, LogSegment, OffsetIndex, LeaderEpochCache, ProducerState)


@pytest.fixture
def _no_collector() -> Iterator[None]:
    gc.collect()
    gc.disable()
    try:
        yield
    finally:
        gc.enable()


def alive() -> Counter[type]:
    return Counter(type(each) for each in gc.get_objects())


@pytest.mark.slow
@pytest.mark.usefixtures("_no_collector")
async def test_a_deleted_topics_objects_are_freed_without_the_garbage_collector(
    autojump_clock: trio.testing.MockClock,
) -> None:
    machine = Machine()
    async with machine.broker(TopicSpec("t", PARTITIONS)):
        pass
    gc.collect()  # frees the stopped broker
    async with machine.broker() as client:  # the topic exists from startup
        for index in range(PARTITIONS):
            await client.produce("t", bytes(batch_of(1)), index=index)
            await client.fetch("t", 0, index=index)
        before = alive()
        request = DeleteTopicsRequest(topics=[DeleteTopicState(name="t")], timeout_ms=1000)
        response = await client.call(request, DeleteTopicsResponse, 6)
        assert response.responses[0].error_code == 0
        await trio.sleep(120)  # until the files are gone too
        after = alive()
    for kind in OF_PARTITIONS:
        assert before[kind] - after[kind] == PARTITIONS, kind
    images = 2  # the controller's and the committed one
    assert before[TopicImage] - after[TopicImage] == images
    assert before[PartitionImage] - after[PartitionImage] == images * PARTITIONS


@pytest.mark.slow
@pytest.mark.usefixtures("_no_collector")
def test_a_deleted_topics_leader_and_followers_are_freed_without_the_garbage_collector() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [*BROKERS], name="kept")  # keeps the fetch sessions in use
        await create_on(cluster, [*BROKERS])
        await produce_in_the_end(cluster, 1, b"a")
        before = alive()
        async with cluster.client(1) as client:
            await delete_topic(client, TOPIC)
        await trio.sleep(120)  # until the files are gone too
        after = alive()
        for kind in OF_PARTITIONS:
            assert before[kind] - after[kind] == len(BROKERS), kind

    simulate(story, nodes=CONTROLLER, settings=apart, limit_s=300)


@pytest.mark.slow
@pytest.mark.usefixtures("_no_collector")
async def test_a_closed_connection_is_freed_without_the_garbage_collector(
    autojump_clock: trio.testing.MockClock,
) -> None:
    # Earlier tests may have left connections. Holding them keeps their number constant.
    earlier = [each for each in gc.get_objects() if type(each) is Connection]
    machine = Machine()
    async with machine.broker(TopicSpec("t", 1)) as client:
        await client.produce("t", bytes(batch_of(1)))
        before = alive()[Connection]
        assert before == len(earlier) + 1
        for _ in range(PARTITIONS):
            other = Client(await machine.network.connect(*client.stream.transport.peer_address))
            await other.produce("t", bytes(batch_of(1)))
            await other.fetch("t", 0)
            await other.stream.aclose()
        await trio.sleep(1)
        assert alive()[Connection] == before
