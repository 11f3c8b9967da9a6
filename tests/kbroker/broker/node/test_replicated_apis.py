"""Client APIs on replicated partitions."""

from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.client.admin import configs
from kbroker.client.admin.cluster_state import ElectionType
from kbroker.compat.kit import request_for
from kbroker.config.keys.quotas import LEADER_RATE
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.codes import ConfigOperation, ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_records import (
    DeleteRecordsPartitionResult,
    DeleteRecordsResponse,
)
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from kbroker.wire.messages.fetch import (
    FetchResponse,
    PartitionData,
)
from kbroker.wire.messages.metadata import (
    MetadataRequest,
    MetadataResponse,
)
from kbroker.wire.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from tests.kit.seeds import full_after_first
from tests.sim.simulator.cluster import simulate

from .replicated import (
    TOPIC,
    another,
    ask,
    create,
    create_on,
    elect,
    in_sync,
    latest,
    led,
    produce,
    produce_in_the_end,
    produce_response,
    reassign,
)
from .several import NODES, brokers_of, settings

if TYPE_CHECKING:
    from kbroker.wire.messages.produce import ProduceResponse
    from tests.sim.simulator.cluster import SimCluster

SEEDS = range(1, 3)
LIMIT_S = 100.0
SELECTOR = "org.apache.kafka.common.replica.RackAwareReplicaSelector"


async def end_of(cluster: SimCluster, node_id: int) -> tuple[int, int]:
    """Return the error code and the latest offset that this node reports."""
    answer = await latest(cluster, node_id)
    return answer.error_code, answer.offset


async def delete_records(
    cluster: SimCluster, node_id: int, offset: int, timeout_ms: int = 5000
) -> DeleteRecordsPartitionResult:
    request = request_for.delete_records(TOPIC, offset, timeout_ms=timeout_ms)
    return (await ask(cluster, node_id, request, DeleteRecordsResponse)).topics[0].partitions[0]


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_a_new_leader_never_returns_a_lower_latest_offset_than_the_old_one(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        old = (await led(cluster, 1)).leader
        told = []
        for number in range(10):
            await produce(cluster, old, b"%d" % number)
            told.append(await end_of(cluster, old))
        assert told == [(ErrorCode.NONE, number + 1) for number in range(10)]
        cluster.node(old).kill()
        other = another(cluster, old).id
        new = (await led(cluster, other, not_by=old)).leader
        # With the other follower paused, the new leader cannot know what is committed.
        last = another(cluster, old, new)
        last.pause()
        for _ in range(20):
            code, offset = await end_of(cluster, new)
            assert (code, offset) in [(ErrorCode.NONE, 10), (ErrorCode.OFFSET_NOT_AVAILABLE, -1)]
            await trio.sleep(0.05)
        last.resume()
        await produce_in_the_end(cluster, new, b"a")
        assert (await latest(cluster, (await led(cluster, new)).leader)).offset >= 11

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_delete_records_reaches_all_replicas_and_survives_a_failover(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        leader = (await led(cluster, 1)).leader
        for number in range(4):
            await produce(cluster, leader, b"%d" % number)
        began_s = cluster.world.now_s
        answer = await delete_records(cluster, leader, 2)
        assert (answer.error_code, answer.low_watermark) == (ErrorCode.NONE, 2)
        assert cluster.world.now_s - began_s < 0.1
        # The next leader starts there too.
        cluster.node(leader).kill()
        other = another(cluster, leader).id
        successor = (await led(cluster, other, not_by=leader)).leader
        answer = await delete_records(cluster, successor, 0)
        assert (answer.error_code, answer.low_watermark) == (ErrorCode.NONE, 2)

    simulate(story, nodes=NODES, settings=settings, seed=seed, limit_s=LIMIT_S)


def test_delete_records_times_out_for_a_paused_replica_until_it_is_fenced() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        leader = (await led(cluster, 1)).leader
        await produce(cluster, leader, b"a")
        slow = another(cluster, leader)
        slow.pause()
        answer = await delete_records(cluster, leader, 1, timeout_ms=1000)
        assert (answer.error_code, answer.low_watermark) == (ErrorCode.REQUEST_TIMED_OUT, 0)
        # Once its session has expired, it is no longer waited for.
        answer = await delete_records(cluster, leader, 1, timeout_ms=30_000)
        assert (answer.error_code, answer.low_watermark) == (ErrorCode.NONE, 1)
        slow.resume()
        await in_sync(cluster, leader, NODES)
        answer = await delete_records(cluster, leader, -1)
        assert (answer.error_code, answer.low_watermark) == (ErrorCode.NONE, 1)

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def in_racks(node_id: int) -> dict[str, str]:
    return {
        **settings(node_id),
        "broker.rack": f"r{node_id}",
        "replica.selector.class": SELECTOR,
    }


@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_a_consumer_reads_from_the_replica_in_its_rack(seed: int) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create(cluster)
        found = await led(cluster, 1)
        near = another(cluster, found.leader)
        topic_id = await id_of_topic(cluster)

        async def fetch(node_id: int, offset: int, *, wait_ms: int = 0) -> PartitionData:
            request = request_for.fetch(
                TOPIC,
                offset,
                topic_id=topic_id,
                max_wait_ms=wait_ms,
                min_bytes=1,
                rack_id=f"r{near.id}",
            )
            response = await ask(cluster, node_id, request, FetchResponse)
            return response.responses[0].partitions[0]

        await produce(cluster, found.leader, b"a")
        # The leader redirects at once instead of waiting for records.
        answer = await fetch(found.leader, 1, wait_ms=60_000)
        assert (answer.preferred_read_replica, answer.records) == (near.id, b"")
        arrived: list[float] = []

        async def consume() -> None:
            answer = await fetch(near.id, 1, wait_ms=10_000)
            assert answer.error_code == ErrorCode.NONE
            assert answer.preferred_read_replica == -1
            assert answer.records
            arrived.append(cluster.world.now_s)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(consume)
            await trio.sleep(0.5)
            assert not arrived
            produced_s = cluster.world.now_s
            await produce(cluster, found.leader, b"b")
        # The follower learns that it is committed with its next fetch.
        assert arrived[0] - produced_s < 0.6
        assert (await fetch(near.id, 9)).error_code == ErrorCode.OFFSET_OUT_OF_RANGE
        # A dead replica is no longer preferred.
        near.kill()
        await in_sync(cluster, found.leader, NODES - 1)
        assert (await fetch(found.leader, 0)).preferred_read_replica == -1

    async def id_of_topic(cluster: SimCluster) -> bytes:
        async with cluster.client(1) as client:
            return (await client.topic(TOPIC)).topic_id

    simulate(story, nodes=NODES, settings=in_racks, seed=seed, limit_s=LIMIT_S)


def test_only_the_leader_accepts_a_transaction_marker() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [2, 3])
        topic = WritableTxnMarkerTopic(name=TOPIC, partition_indexes=[0])
        marker = WritableTxnMarker(producer_id=7, producer_epoch=0, topics=[topic])
        codes = {}
        for node in cluster.nodes:
            request = WriteTxnMarkersRequest(markers=[marker])
            response = await ask(cluster, node.id, request, WriteTxnMarkersResponse)
            codes[node.id] = response.markers[0].topics[0].partitions[0].error_code
        assert codes == {
            1: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
            2: ErrorCode.NONE,
            3: ErrorCode.NOT_LEADER_OR_FOLLOWER,
        }

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_a_forwarded_request_keeps_the_clients_api_version() -> None:
    """Up to v5, DeleteTopics has its names in a field that v6 lacks."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        for node in cluster.nodes:
            await create(cluster)
            request = DeleteTopicsRequest(topic_names=[TOPIC], timeout_ms=5000)
            response = await ask(cluster, node.id, request, DeleteTopicsResponse)
            assert [(e.name, e.error_code) for e in response.responses] == [(TOPIC, ErrorCode.NONE)]

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


@pytest.mark.slow
@pytest.mark.parametrize("version", range(MetadataRequest.MAX_VERSION + 1))
def test_auto_creation_works_through_any_broker_at_every_metadata_request_version(
    version: int,
) -> None:
    """The controller gets a CreateTopics, which lacks some of these version numbers."""

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        for node in cluster.nodes:
            name = f"auto-{node.id}"
            request = request_for.metadata(name, allow_auto_topic_creation=True)
            spoken = {int(ApiKey.METADATA): (version, version)}
            response = await ask(cluster, node.id, request, MetadataResponse, spoken)
            assert [(e.name, e.error_code) for e in response.topics] == [(name, ErrorCode.NONE)]

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


def test_per_broker_configs_can_be_altered_on_every_node() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        async with cluster.client(1) as client:
            for node in cluster.nodes:
                change = configs.Change(ConfigOperation.SET, LEADER_RATE, f"{node.id}000")
                broker = configs.Resource(ResourceType.BROKER, str(node.id))
                await configs.alter_configs(client, broker, [change], validate_only=False)
                found = await configs.describe_configs(client, [broker])
                values = [each.value for each in found[broker] if each.name == LEADER_RATE]
                assert values == [f"{node.id}000"]

    simulate(story, nodes=NODES, settings=settings, limit_s=LIMIT_S)


@pytest.mark.parametrize("replicas", [[3, 2, 4], [3, 4]], ids=["follows", "is gone"])
@pytest.mark.parametrize("seed", full_after_first(SEEDS))
def test_a_produce_waiting_for_replicas_gets_the_new_leader_after_a_reassignment(
    seed: int, replicas: list[int]
) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        await create_on(cluster, [2, 3, 4])
        cluster.network.cut([2], [3, 4])  # no follower can fetch, and all hear the controller
        answers: list[ProduceResponse] = []

        async def wait_in_vain() -> None:
            answers.append(await produce_response(cluster, 2, b"a", timeout_ms=20_000))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(wait_in_vain)
            await trio.sleep(0.5)
            assert await reassign(cluster, 3, replicas) == ErrorCode.NONE
            await elect(cluster, 3, ElectionType.PREFERRED)
        (response,) = answers
        answer = response.responses[0].partition_responses[0]
        assert answer.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
        assert answer.current_leader.leader_id == 3
        assert [(each.node_id, each.host) for each in response.node_endpoints] == [(3, "node3")]
        # A later request gets the same response.
        answer = await produce(cluster, 2, b"a")
        assert answer.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
        assert answer.current_leader.leader_id == 3

    simulate(story, nodes=4, settings=brokers_of(1), seed=seed, limit_s=LIMIT_S)
