"""Kafka Streams restores its state from a compacted changelog on replicas that were killed."""

import re
from contextlib import closing

import pytest
from confluent_kafka import Producer

from kbroker.client.records.reading import END, Isolation, offsets_for
from kbroker.compat.kit.waiting import TIMEOUT_S, until
from tests.interop.committed import read_committed
from tests.interop.replication import cluster_admin
from tests.kit.reading import read_to_end

from .application import Application

pytestmark = pytest.mark.full

CHANGELOG = "counting-counts-changelog"
KEYS = [b"%d" % digit for digit in range(10)]
STEP = 20  # input records for each key; each instance commits one step, and stalls in the next
SETTINGS = {
    "log.cleaner.backoff.ms": "200",
    # Without a checkpoint, a start after a kill recovers all segments.
    "log.initial.task.delay.ms": "3600000",
    "auto.leader.rebalance.enable": "false",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
}
STREAMS = {
    "consumer.session.timeout.ms": 6000,
    "statestore.cache.max.bytes": 0,  # so that each count is written
    # A transaction spans several segments, and the marker of a late abort begins a new one.
    "commit.interval.ms": 1000,
    "producer.batch.size": 200,
    "topic.internal.segment.bytes": 1024,
    "topic.segment.ms": 1000,
    "topic.min.cleanable.dirty.ratio": 0,
}


def test_exactly_once_counts_are_restored_from_each_of_three_nodes_after_it_was_killed(tmp_path):
    """Each instance starts without local state, and the changelog ends with aborted counts."""
    with cluster_admin.running(tmp_path, ours=frozenset({1, 2, 3}), settings=SETTINGS) as cluster:
        bootstrap = cluster_admin.bootstrap(cluster)
        # This node compacts last, so it leads with records that its followers no longer have.
        late = cluster[-1]
        late.add_settings({"log.cleaner.enable": "false"})
        late.restart()
        late.add_settings({"log.cleaner.enable": "true"})
        application = Application(
            bootstrap,
            tmp_path,
            STREAMS,
            create=lambda _, name, __: cluster_admin.create(cluster, name, 1),
        )
        with closing(application):
            for turn, node in enumerate(cluster, 1):
                aborted_offset = commit_and_abort(application, cluster, (2 * turn - 1) * STEP)
                lead_by(cluster, late)
                if node is not late:
                    await_compacted(node, aborted_offset)
                node.kill()
                node.start()
                await_compacted(node, aborted_offset)
                lead_by(cluster, node)

            counts = list(range(1, len(cluster) * 2 * STEP + 1))
            changelog = cluster_admin.ask(cluster, lambda client: read_to_end(client, CHANGELOG))
            assert sorted(each.key for each in changelog) == KEYS
            application.start("last")
            counted = read_committed(bootstrap, "counted", 1, 3, expected=len(KEYS) * len(counts))

    found = {key: [int(count) for each, count in counted if each == key] for key in KEYS}
    assert found == dict.fromkeys(KEYS, counts)


def write_input(bootstrap):
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    for value in KEYS * STEP:
        producer.produce("in", value)
    assert producer.flush(TIMEOUT_S) == 0


def commit_and_abort(application, cluster, count):
    """Let a new instance commit this count for all keys, and kill it in a later transaction.

    Return the offset of an aborted count.
    """
    stall_at, offsets = count + STEP, []

    async def uncommitted(client):
        found = {
            each.key: int.from_bytes(each.value) for each in await read_to_end(client, CHANGELOG)
        }
        return "" if found == dict.fromkeys(KEYS, count) else f"the committed counts are {found}"

    async def unwritten(client):
        found = await read_to_end(client, CHANGELOG, Isolation.READ_UNCOMMITTED)
        offsets.extend(each.offset for each in found if int.from_bytes(each.value) == stall_at)
        return "" if offsets else f"the changelog lacks the count {stall_at}"

    async def still_open(client):
        await client.topic(CHANGELOG)
        stable = await offsets_for(client, {(CHANGELOG, 0): END}, Isolation.READ_COMMITTED)
        return "" if stable[CHANGELOG, 0] > offsets[0] else "the transaction is open"

    instance = application.start(f"up-to-{count}", f"stall.at.count={stall_at}")
    write_input(cluster_admin.bootstrap(cluster))
    cluster_admin.await_state(cluster, uncommitted)
    write_input(cluster_admin.bootstrap(cluster))
    cluster_admin.await_state(cluster, unwritten)
    instance.kill()
    cluster_admin.await_state(cluster, still_open)
    return offsets[0]


def await_compacted(node, offset):
    line = re.compile(rf"{CHANGELOG}-0 is compacted up to offset (\d+)")
    until(lambda: any(int(each) > offset for each in line.findall(node.log.read_text())))


def lead_by(cluster, node):
    """Wait until all replicas are in sync, and make this node the leader of the changelog."""
    replicas = sorted((each.id for each in cluster), key=lambda each: each != node.id)
    cluster_admin.reassign(cluster, CHANGELOG, 0, replicas)

    def leads():
        cluster_admin.elect_preferred(cluster)
        return cluster_admin.partitions([node], CHANGELOG)[0].leader == node.id

    cluster_admin.in_sync(cluster)
    until(leads, interval_s=0.2)
