"""The simulations' comparison of replicas reports differing records and transactions."""

from contextlib import aclosing
from random import Random

import pytest
import trio

from kbroker.broker.log_dirs import cleaner
from kbroker.storage.append_origin import Origin
from kbroker.storage.log.truncation import increment_log_start_offset, truncate_to
from kbroker.storage.record.batch import BatchHeader
from kbroker.storage.record.builder import NewRecord, build_batch, build_marker
from tests.sim.checks.losses import Cause
from tests.sim.checks.model import Model, Violation
from tests.sim.checks.replicas import Replicas
from tests.sim.checks.stored import segments_of
from tests.sim.clients.common import Context
from tests.sim.clients.table import Table
from tests.sim.clients.topics import create_on as create_on_brokers
from tests.sim.simulator.cluster import BEGAN_MS, DATA, simulate
from tests.storage.logs import batch_of

from .replicated import create, create_on, in_sync, led, reassign, whole
from .retries import connect, numbered_requests, results, send
from .several import brokers_of, settings, start


async def write(cluster, *values):
    caller = await send(await connect(cluster, 1), await numbered_requests(cluster, values))
    async with aclosing(caller.stream):
        assert [code for code, _ in await results(caller, len(values))] == [0] * len(values)


def test_a_differing_batch_is_reported_even_below_the_log_start():
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        await write(cluster, b"first", b"second", b"third", b"fourth")
        await whole(cluster, 1)
        (partition,) = cluster.node(2).partitions
        (content,) = segments_of(cluster.node(2), partition)
        content[content.index(b"second")] ^= 1

        model = Model(str)
        model.may_delete((partition.topic, 0), 2)
        increment_log_start_offset(partition.log, 2)
        with pytest.raises(Violation, match="node2 has another batch at 1"):
            Replicas(cluster, model).look()

    simulate(story, nodes=3, settings=settings, limit_s=60)


@pytest.mark.parametrize("policy", ["delete", "compact"])
def test_a_follower_that_removes_committed_records_is_reported_even_if_it_fetches_them_again(
    policy,
):
    async def story(cluster):
        await cluster.ready()
        context = Context(cluster, Model(str), trio.Event())
        await create_on_brokers(context, "t", [[1, 2]], {"cleanup.policy": policy})
        replicas = Replicas(cluster)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(replicas.watch)
            nursery.start_soon(Table(context, "t", Random(1)).run)
            await trio.sleep(2)
            (partition,) = cluster.node(2).partitions
            truncate_to(partition.log, 1, 0)
            await trio.sleep(2)
            nursery.cancel_scope.cancel()

    with pytest.RaisesGroup(pytest.RaisesExc(Violation, match="node2 has removed .* committed")):
        simulate(story, nodes=3, settings=settings, limit_s=60)


def test_a_log_start_that_passes_committed_records_is_reported_unless_a_client_asked_for_it():
    async def story(cluster):
        await cluster.ready()
        await create(cluster, replicas=1)
        await write(cluster, b"first", b"second", b"third")
        (partition,) = cluster.node(1).partitions
        model = Model(str)
        replicas = Replicas(cluster, model)
        model.may_delete((partition.topic, 0), 1)
        increment_log_start_offset(partition.log, 1)
        replicas.look()
        increment_log_start_offset(partition.log, 2)
        with pytest.raises(Violation, match="behind 1 records from 1 to 1"):
            replicas.look()

    simulate(story, limit_s=60)


@pytest.mark.parametrize("what", ["open transactions", "last stable offset"])
def test_equal_logs_with_differing_transactions_are_reported(what):
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        await write(cluster, b"first", b"second")
        await whole(cluster, 1)
        assert not Replicas(cluster).differing_transactions
        (partition,) = cluster.node(2).partitions
        if what == "open transactions":
            batch = batch_of(producer_id=99, sequence=0, base_offset=1, is_transactional=True)
            partition.log.producers.update(BatchHeader(batch), None, 0)
        else:
            partition.high_watermark = 1
        assert f"node2 has the {what}" in Replicas(cluster).differing_transactions

    simulate(story, nodes=3, settings=settings, limit_s=60)


def observe(cluster):
    """Return a `Replicas` that learns of the nodes' events, and makes no periodic checks."""
    replicas = Replicas(cluster)
    for node in cluster.nodes:
        node.observe(replicas)
    replicas.look()
    return replicas


async def stop(node):
    node.stop()
    await node.ended()


def test_a_leader_that_is_replaced_between_two_periodic_checks_accounts_for_its_lost_end():
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1])
        await write(cluster, b"lost")
        replicas, node = observe(cluster), cluster.node(1)
        await stop(node)
        with replicas.fault(node, Cause.UNNOTICED, f"{DATA}/t-0"):
            node.disk.put(f"{DATA}/t-0/{0:020}.log", b"")
        await start(cluster, 1)
        await reassign(cluster, 2, [2])
        await led(cluster, 2, by=2)
        assert replicas.history_of(("t", 0)).has_lost

    simulate(story, nodes=3, settings=brokers_of(3), limit_s=60)


async def leave_marker_unreplicated(cluster, is_commit):
    """End a transaction that fills a compacted segment, while the only follower is stopped."""
    records = [NewRecord(BEGAN_MS, b"key", bytes(200))] * 2
    batch = build_batch(
        records, producer_id=7, producer_epoch=0, base_sequence=0, is_transactional=True
    )
    marker = build_marker(7, 0, is_commit=is_commit, coordinator_epoch=0, timestamp=BEGAN_MS)
    configs = {
        "cleanup.policy": "compact",
        "internal.segment.bytes": str(len(batch)),
        "min.insync.replicas": "2",
    }
    await cluster.ready()
    await create_on_brokers(Context(cluster, Model(str), trio.Event()), "t", [[1, 2]], configs)
    await led(cluster, 1, by=1)
    replicas, node = observe(cluster), cluster.node(1)
    (partition,) = node.partitions
    node.process.call(lambda: partition.append(memoryview(batch), BEGAN_MS, Origin.CLIENT))
    await trio.sleep(2)
    await stop(cluster.node(2))
    await in_sync(cluster, 1, 1)
    node.process.call(lambda: partition.append(memoryview(marker), BEGAN_MS, Origin.COORDINATOR))
    return replicas


@pytest.mark.parametrize("is_commit", [False, True])
def test_compaction_by_an_unreplicated_marker_is_reported(is_commit, monkeypatch):
    async def story(cluster):
        replicas = await leave_marker_unreplicated(cluster, is_commit)
        monkeypatch.setattr(cleaner, "_stable_end", lambda each, _: each.high_watermark)
        await trio.sleep(20)
        with pytest.raises(Violation, match="node1 has removed"):
            replicas.history_of(("t", 0))

    simulate(story, nodes=3, settings=settings, limit_s=60)


@pytest.mark.parametrize("is_commit", [False, True])
def test_after_a_restart_compaction_waits_until_the_marker_is_replicated(is_commit):
    async def story(cluster):
        replicas = await leave_marker_unreplicated(cluster, is_commit)
        await stop(cluster.node(1))
        await start(cluster, 1)
        await trio.sleep(20)
        (partition,) = cluster.node(1).partitions
        assert (partition.high_watermark, partition.log.cleaned_to) == (2, None)
        await start(cluster, 2)
        await trio.sleep(30)
        assert (partition.high_watermark, partition.log.cleaned_to) == (3, 2)
        replicas.history_of(("t", 0))

    simulate(story, nodes=3, settings=settings, limit_s=120)
