"""A copy of a compacted log keeps nothing whose tombstone or marker its leader no longer has."""

from random import Random

import pytest
import trio

from kbroker.broker.replication import fetcher
from kbroker.storage.append_origin import Origin
from kbroker.storage.record.builder import NewRecord, build_batch, build_marker
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from tests.kit.messages import set_configs
from tests.kit.trio_waiting import until_async
from tests.sim.checks.model import Violation
from tests.sim.checks.replicas import Replicas
from tests.sim.simulator.cluster import DATA, simulate

from .compacting import compact_often, create_on, settings, values, write
from .replicated import CONTROLLER, TOPIC, ask, in_sync, led, log_of, reassign
from .several import start

RESTART = "is emptied and restarts"


def with_a_late_cleaner(node_id):
    """Node 1 does not compact, and followers fetch one batch at a time."""
    late = {"log.cleaner.backoff.ms": "3600000"} if node_id == 1 else {}
    return {
        **settings(node_id),
        "replica.fetch.max.bytes": "1",
        "producer.id.expiration.ms": "1000",
        "producer.id.expiration.check.interval.ms": "500",
        **late,
    }


def run(story):
    simulate(story, nodes=CONTROLLER, settings=with_a_late_cleaner, limit_s=180)


async def delete_a_key(cluster):
    await write(cluster, 1, b"key", b"gone")
    await write(cluster, 1, b"key", None)


async def end_a_transaction(cluster, is_commit):
    node = cluster.node(1)
    (partition,), now_ms = node.partitions, node.clock.wall_ms()
    record = NewRecord(now_ms, b"key", b"gone")
    batch = build_batch(
        [record], producer_id=7, producer_epoch=0, base_sequence=0, is_transactional=True
    )
    marker = build_marker(7, 0, is_commit=is_commit, coordinator_epoch=0, timestamp=now_ms)
    node.process.call(lambda: partition.append(memoryview(batch), now_ms, Origin.CLIENT))
    node.process.call(lambda: partition.append(memoryview(marker), now_ms, Origin.COORDINATOR))
    await trio.sleep(0.5)


async def abort_a_record(cluster):
    await end_a_transaction(cluster, is_commit=False)


async def overwrite_a_committed_record(cluster):
    await end_a_transaction(cluster, is_commit=True)
    await write(cluster, 1, b"key", b"kept")


async def copy_one_batch(cluster):
    """Let node 3 copy the first batch from node 1, and no more."""
    node = cluster.node(3)
    usual_s, node.disk.sync_s = node.disk.sync_s, (0.1, 0.1)
    await until_async(lambda: any(each.log_size for each in node.partitions))
    cluster.network.cut([1], [3])
    node.disk.sync_s = usual_s
    await trio.sleep(1)
    assert values(cluster, 3) == [[b"gone"]]


async def replace_the_leader(cluster):
    cluster.node(1).kill()
    await led(cluster, 2, by=2)
    await in_sync(cluster, 2, 2)
    await trio.sleep(1)


async def stop(node):
    node.stop()
    await node.ended()


def assert_copied(cluster):
    assert values(cluster, 3) == values(cluster, 2)
    (partition,) = cluster.node(3).partitions
    assert partition.last_stable_offset == partition.log_end_offset
    assert not [x for x in cluster.node(3).disk.list_dir(f"{DATA}/{TOPIC}-0") if "kbroker" in x]


@pytest.mark.parametrize("history", [delete_a_key, abort_a_record, overwrite_a_committed_record])
@pytest.mark.parametrize("replica", ["new", "rebuilt", "rebuilt, and loses power"])
def test_a_copy_starts_over_if_the_next_leader_has_compacted_further(history, replica):
    async def story(cluster):
        node = cluster.node(3)
        await create_on(cluster, [1, 2] if replica == "new" else [1, 2, 3])
        await history(cluster)
        for _ in range(2):
            await compact_often(cluster, 1)
        assert b"gone" not in log_of(cluster.node(2))
        if replica == "new":
            assert not await reassign(cluster, 1, [1, 2, 3])
            await copy_one_batch(cluster)
        else:
            await stop(node)
            node.disk.remove_tree(f"{DATA}/{TOPIC}-0")
            node.start()
            await copy_one_batch(cluster)
        if "power" in replica:
            node.lose_power(Random(1))
            await start(cluster, 3)
        await replace_the_leader(cluster)
        assert_copied(cluster)

    run(story)


@pytest.mark.parametrize("absence", ["stopped", "cut off", "stopped while it copies"])
def test_a_replica_that_was_removed_and_added_in_its_absence_starts_over(absence):
    async def story(cluster):
        await create_on(cluster, [2] if "copies" in absence else [2, 3])
        await write(cluster, 2, b"key", b"gone")
        if "copies" in absence:
            for _ in range(20):
                await write(cluster, 2, b"filler", b"")
            cluster.node(3).disk.sync_s = (0.1, 0.1)
            assert not await reassign(cluster, 2, [2, 3])
            await until_async(lambda: any(each.log_size for each in cluster.node(3).partitions))
            cluster.network.cut([2], [3])
        if absence == "cut off":
            cluster.network.cut([3], [2, CONTROLLER])
        else:
            await stop(cluster.node(3))
        assert not await reassign(cluster, 2, [2])
        await write(cluster, 2, b"key", None)
        await compact_often(cluster, 2)
        assert values(cluster, 2, 3) == [[], [b"gone"]]

        assert not await reassign(cluster, 2, [2, 3])
        cluster.network.heal()
        if absence != "cut off":
            await start(cluster, 3)
        await in_sync(cluster, 2, 2)
        await trio.sleep(3)
        assert_copied(cluster)

    run(story)


def test_a_copy_starts_over_only_once_although_compaction_is_turned_off_meanwhile(caplog):
    async def story(cluster):
        await create_on(cluster, [1, 2])
        await delete_a_key(cluster)
        await write(cluster, 1, b"other", b"kept")
        await compact_often(cluster, 1)
        assert not await reassign(cluster, 1, [1, 2, 3])
        await copy_one_batch(cluster)
        request = set_configs(ResourceType.TOPIC, TOPIC, {"cleanup.policy": "delete"})
        await ask(cluster, 2, request, IncrementalAlterConfigsResponse)
        await trio.sleep(1)
        await replace_the_leader(cluster)
        assert_copied(cluster)

    caplog.set_level("INFO", "kbroker.replication")
    run(story)
    assert caplog.text.count(RESTART) == 1


def test_the_simulation_reports_a_copy_that_keeps_a_deleted_key(monkeypatch):
    async def story(cluster):
        await create_on(cluster, [1, 2])
        replicas = Replicas(cluster)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(replicas.watch)
            await delete_a_key(cluster)
            await compact_often(cluster, 1)
            assert not await reassign(cluster, 1, [1, 2, 3])
            await copy_one_batch(cluster)
            await replace_the_leader(cluster)
            nursery.cancel_scope.cancel()
        replicas.check_equal()

    run(story)
    monkeypatch.setattr(fetcher, "may_miss_deletion", lambda *_: False)
    with pytest.raises(Violation, match="node3 keeps what"):
        run(story)


def test_a_copy_goes_on_if_the_next_leader_has_all_later_records(caplog):
    async def story(cluster):
        await create_on(cluster, [1, 2])
        await delete_a_key(cluster)
        assert not await reassign(cluster, 1, [1, 2, 3])
        await copy_one_batch(cluster)
        await replace_the_leader(cluster)
        assert_copied(cluster)

    caplog.set_level("INFO", "kbroker.replication")
    run(story)
    assert RESTART not in caplog.text


def test_a_copy_goes_on_after_its_broker_restarts_under_the_same_leader(caplog):
    async def story(cluster):
        await create_on(cluster, [2])
        for key in (b"first", b"filler", b"filler"):
            await write(cluster, 2, key, b"")
        await compact_often(cluster, 2)
        cluster.node(3).disk.sync_s = (0.1, 0.1)
        assert not await reassign(cluster, 2, [2, 3])
        await until_async(lambda: any(each.log_size for each in cluster.node(3).partitions))
        cluster.node(3).kill()
        await start(cluster, 3)
        await in_sync(cluster, 2, 2)

    caplog.set_level("INFO", "kbroker.replication")
    run(story)
    assert RESTART not in caplog.text


def test_a_finished_copy_keeps_its_log_through_an_outage_and_a_leader_change(caplog):
    async def story(cluster):
        await create_on(cluster, [1, 2])
        await write(cluster, 1, b"key", b"kept")
        assert not await reassign(cluster, 1, [1, 2, 3])
        await in_sync(cluster, 3, 3)
        await stop(cluster.node(3))
        await compact_often(cluster, 1)
        await stop(cluster.node(1))
        await start(cluster, 3)
        await in_sync(cluster, 2, 2)
        assert values(cluster, 3) == [[b"kept"]]

    caplog.set_level("INFO", "kbroker.replication")
    run(story)
    assert RESTART not in caplog.text
