"""A replica that was killed or has lost a segment comes back as one of Apache Kafka does."""

from collections import Counter

from kbroker.client.admin.acls import creation_request
from kbroker.common.security.acl import AclResource
from kbroker.compat.kit import request_for
from kbroker.storage import file_names
from kbroker.storage.record.any_format import batches
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_acls import CreateAclsResponse
from kbroker.wire.messages.produce import ProduceResponse
from tests.kbroker.security.authorization.authorizing_broker import AUTHORIZING, JAAS, acl
from tests.kit.reading import read_to_end
from tests.kit.trio_waiting import until_async

from .damaged import (
    BIG,
    COMPACTED,
    COUNT,
    FOLDER,
    OTHER,
    A,
    B,
    append,
    cleaner_off,
    configure,
    delete_segments,
    end,
    filled,
    run,
    start,
    state,
    stop,
    write,
)
from .replicated import TOPIC, ask, create_on, led, log_of, records_of, values_of

# Without a checkpoint of the recovery point, a start after a kill recovers all segments.
NO_CHECKPOINT = {"log.flush.offset.checkpoint.interval.ms": "3600000"}


async def created(cluster, replicas, configs):
    await cluster.ready()
    await create_on(cluster, replicas)
    await configure(cluster, configs)
    await led(cluster, A, by=A)


async def kill_and_start(cluster, node_id):
    cluster.node(node_id).kill()
    await until_async(lambda: state(cluster).leader != node_id)
    await until_async(lambda: node_id not in state(cluster).isr)
    await start(cluster, node_id)


async def rejoined(cluster, node_id):
    await until_async(
        lambda: node_id in state(cluster).isr, f"{node_id} stays out of the ISR", timeout_s=30
    )


async def committed(cluster, leader):
    """Wait until this node leads, and return the records that `read_committed` gets."""
    await led(cluster, leader, by=leader)
    async with cluster.client(leader) as client:
        return await read_to_end(client, TOPIC)


def test_a_follower_that_is_killed_after_compacting_an_aborted_transaction_serves_none_of_it():
    keys = [b"%03d" % index for index in range(300)]

    async def story(cluster):
        await cleaner_off(cluster, A)
        await created(cluster, [A, B], COMPACTED | {"internal.segment.bytes": "5000"})
        follower = cluster.node(B)

        async def compact():
            offset = max(records_of(follower)) + 1
            for _ in range(12):
                await write(cluster, b"filler", BIG)
            await until_async(lambda: offset + 1 not in records_of(follower))

        for key in keys:
            await write(cluster, key, b"committed")
        for sequence, key in enumerate(keys):
            await append(cluster, key, sequence, b"aborted")
        await end(cluster, is_commit=False)
        await compact()
        assert b"aborted" not in values_of(follower)
        assert values_of(cluster.node(A)).count(b"aborted") == len(keys)

        await kill_and_start(cluster, B)
        await rejoined(cluster, B)
        await compact()
        await stop(cluster, A)

        latest = {each.key: each.value for each in await committed(cluster, B)}
        assert Counter(latest.get(key) for key in keys) == {b"committed": len(keys)}

    run(story, **NO_CHECKPOINT)


def test_a_follower_with_only_cluster_action_that_is_killed_after_a_compaction_rejoins_the_isr():
    async def story(cluster):
        await cluster.ready()
        allowed = acl("CLUSTER_ACTION", "kafka-cluster", AclResource.CLUSTER)
        request = creation_request([allowed, acl("READ", principal="User:carol")])
        response = await ask(cluster, OTHER, request, CreateAclsResponse)
        assert [each.error_code for each in response.results] == [ErrorCode.NONE] * 2
        for node_id in (A, B):  # they log in as alice from now on
            cluster.node(node_id).settings |= {
                "listeners": f"PLAINTEXT://node{node_id}:9092,IN://node{node_id}:9094",
                "inter.broker.listener.name": "IN",
                "sasl.mechanism.inter.broker.protocol": "PLAIN",
                "listener.name.in.plain.sasl.jaas.config": JAAS.replace(
                    ";", ' username="alice" password="secret";'
                ),
            }
            await stop(cluster, node_id)
            await start(cluster, node_id)
        await filled(cluster, COMPACTED, keys=7)
        await until_async(lambda: len(records_of(cluster.node(B))) < COUNT / 2)

        await kill_and_start(cluster, B)

        await rejoined(cluster, B)
        for _ in range(10):
            await write(cluster, b"later")

    run(story, **NO_CHECKPOINT, **AUTHORIZING)


def test_a_follower_whose_disk_has_no_space_for_a_deleted_segment_rejoins_the_isr_without_it():
    async def story(cluster):
        configs = {"min.insync.replicas": "2", "internal.segment.bytes": "100000"}
        await created(cluster, [A, B], configs)
        for _ in range(35):
            await write(cluster, b"k", bytes(9900))  # ten fill a segment
        disk = cluster.node(B).disk
        disk.limit(FOLDER, disk.used(FOLDER) - 50_000)
        await stop(cluster, B)
        delete_segments(cluster, B, 10)

        await start(cluster, B)

        await rejoined(cluster, B)
        await write(cluster, b"later")
        assert list(records_of(cluster.node(B))) == [*range(10), *range(20, 36)]

    run(story)


def test_an_old_leader_truncates_although_its_killed_successor_has_compacted_the_epochs_start():
    keys = [b"%02d" % index for index in range(20)]

    async def story(cluster):
        await created(cluster, [A, B], COMPACTED | {"internal.segment.bytes": "4096"})
        for key in keys:
            await write(cluster, key, b"acknowledged")
        cluster.network.cut([A], [B])
        now_ms = cluster.node(A).clock.wall_ms()
        failing = build_batch([NewRecord(now_ms, key, b"failed") for key in keys])
        request = request_for.produce(TOPIC, failing, timeout_ms=100)
        (topic,) = (await ask(cluster, A, request, ProduceResponse)).responses
        assert topic.partition_responses[0].error_code == ErrorCode.REQUEST_TIMED_OUT
        cluster.node(A).kill()
        await led(cluster, B, by=B)
        cluster.network.heal()
        for _ in range(len(keys) + 1):
            await write(cluster, b"overwritten", b"v", leader=B)
        await write(cluster, b"next segment", bytes(3000), leader=B)
        await until_async(lambda: values_of(cluster.node(B)).count(b"v") == 1)
        assert b"failed" not in values_of(cluster.node(B))

        await kill_and_start(cluster, B)
        await led(cluster, B, by=B)
        await start(cluster, A)
        await rejoined(cluster, A)
        await stop(cluster, B)

        latest = {each.key: each.value for each in await committed(cluster, A)}
        assert Counter(latest.get(key) for key in keys) == {b"acknowledged": len(keys)}

    run(story, **NO_CHECKPOINT)


def test_a_kill_keeps_the_records_behind_a_restored_segment_that_has_a_higher_epoch():
    async def story(cluster):
        await created(cluster, [A], {"flush.messages": "1"})
        await stop(cluster, A)
        node = cluster.node(A)
        backup = build_batch([NewRecord(node.clock.wall_ms(), b"k", b"restored")], leader_epoch=4)
        node.disk.put(f"{FOLDER}/{file_names.file_name(0, file_names.LOG)}", backup)
        await start(cluster, A)
        await led(cluster, A, by=A)
        for _ in range(100):
            await write(cluster, b"k", b"new")
        assert {header.leader_epoch for header, _ in batches(memoryview(log_of(node)))} == {4, 2}

        await kill_and_start(cluster, A)

        assert [each.value for each in await committed(cluster, A)] == [b"restored"] + [
            b"new"
        ] * 100

    run(story, **NO_CHECKPOINT)
