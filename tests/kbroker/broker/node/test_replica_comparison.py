"""The simulations' comparison of replicas reports differing records and transactions."""

from contextlib import aclosing

import pytest

from kbroker.storage.batch import BatchHeader
from kbroker.storage.truncation import increment_log_start_offset, truncate_fully_and_start_at
from tests.sim.cluster import simulate
from tests.sim.model import Violation
from tests.sim.replicas import Replicas, segments_of
from tests.storage.logs import batch_of

from .replicated import create, create_on, whole
from .retries import connect, numbered_requests, results, send
from .several import settings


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

        increment_log_start_offset(partition.log, 2)
        with pytest.raises(Violation, match="node2 has another batch at 1"):
            Replicas(cluster).look()

    simulate(story, nodes=3, settings=settings, limit_s=60)


def test_a_restart_at_an_earlier_offset_is_reported_unless_the_replica_was_empty():
    async def story(cluster):
        await cluster.ready()
        await create(cluster, replicas=1)
        (partition,) = cluster.node(1).partitions
        replicas = Replicas(cluster)

        def restart_at(offset):
            truncate_fully_and_start_at(partition.log, offset, 0)
            replicas.look()

        restart_at(7)
        restart_at(5)
        await write(cluster, b"first")
        replicas.look()
        with pytest.raises(Violation, match="to 3, and had committed 6"):
            restart_at(3)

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
            partition.log.producers.update(BatchHeader(batch))
        else:
            partition.high_watermark = 1
        assert f"node2 has the {what}" in Replicas(cluster).differing_transactions

    simulate(story, nodes=3, settings=settings, limit_s=60)
