"""A topic on two replicas with small segments, for tests that damage one of them."""

import trio

from kbroker.compat.kit import request_for
from kbroker.storage import file_names
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from kbroker.wire.messages.produce import ProduceResponse
from kbroker.wire.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from tests.kit.messages import set_configs
from tests.sim.simulator.cluster import DATA, simulate

from .replicated import (
    CONTROLLER,
    TOPIC,
    apart,
    ask,
    create_on,
    led,
    log_of,
    records_of,
)

A, B, OTHER = 1, 2, 3
FOLDER = f"{DATA}/{TOPIC}-0"
COUNT = 40
BIG = b"v" * 900  # one such record fills a segment
TOPIC_CONFIGS = {"min.insync.replicas": "2", "internal.segment.bytes": "1024"}
COMPACTED = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"}


def run(story, **settings):
    settings["log.cleaner.backoff.ms"] = "500"
    settings["transaction.partition.verification.enable"] = "false"  # there is no coordinator
    simulate(
        story, nodes=CONTROLLER, settings=lambda node_id: apart(node_id) | settings, limit_s=600
    )


def replica(cluster, node_id, topic=TOPIC):
    return next(each for each in cluster.node(node_id).partitions if each.topic == topic)


def state(cluster, topic=TOPIC):
    return cluster.node(CONTROLLER).image.topics[topic].partitions[0]


async def until(condition):
    while not condition():  # noqa: ASYNC110 (nobody tells)
        await trio.sleep(0.001)


async def configure(cluster, values, name=TOPIC, kind=ResourceType.TOPIC):
    request = set_configs(kind, name, values)
    response = await ask(cluster, OTHER, request, IncrementalAlterConfigsResponse)
    assert [each.error_code for each in response.responses] == [0]
    await trio.sleep(0.1)  # for the brokers to apply it


async def write(cluster, key, value=b"v" * 130, *, leader=A):
    batch = build_batch([NewRecord(cluster.node(leader).clock.wall_ms(), key, value)])
    response = await ask(cluster, leader, request_for.produce(TOPIC, batch), ProduceResponse)
    assert response.responses[0].partition_responses[0].error_code == 0


async def filled(cluster, values=None, *, keys=COUNT):
    """Create the topic on A and B, and write eight segments of five records."""
    await cluster.ready()
    await create_on(cluster, [A, B])
    await configure(cluster, TOPIC_CONFIGS | (values or {}))
    await led(cluster, A, by=A)
    for index in range(COUNT):
        await write(cluster, b"%02d" % (index % keys))


async def stop(cluster, *node_ids):
    for node_id in node_ids:
        cluster.node(node_id).stop()
        await cluster.node(node_id).ended()


async def start(cluster, *node_ids):
    for node_id in node_ids:
        cluster.node(node_id).start()
        await cluster.ready(node_id)


def delete_segments(cluster, node_id, *base_offsets):
    for base_offset in base_offsets:
        cluster.node(node_id).disk.unlink(
            f"{FOLDER}/{file_names.file_name(base_offset, file_names.LOG)}"
        )


def assert_whole(cluster, count=COUNT):
    assert list(records_of(cluster.node(A))) == list(range(count))
    assert log_of(cluster.node(A)) == log_of(cluster.node(B))


async def append(cluster, key, sequence, value=BIG):
    record = NewRecord(cluster.node(A).clock.wall_ms(), key, value)
    batch = build_batch(
        [record], producer_id=7, producer_epoch=0, base_sequence=sequence, is_transactional=True
    )
    request = request_for.produce(TOPIC, batch, transactional_id="id")
    response = await ask(cluster, A, request, ProduceResponse)
    assert response.responses[0].partition_responses[0].error_code == 0


async def end(cluster, *, is_commit):
    topic = WritableTxnMarkerTopic(name=TOPIC, partition_indexes=[0])
    marker = WritableTxnMarker(
        producer_id=7, producer_epoch=0, transaction_result=is_commit, topics=[topic]
    )
    request = WriteTxnMarkersRequest(markers=[marker])
    response = await ask(cluster, A, request, WriteTxnMarkersResponse)
    assert response.markers[0].topics[0].partitions[0].error_code == 0


async def cleaner_off(cluster, *node_ids):
    await cluster.ready()
    for node_id in node_ids:
        cluster.node(node_id).settings["log.cleaner.enable"] = "false"
        await stop(cluster, node_id)
        await start(cluster, node_id)
