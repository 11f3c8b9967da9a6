"""The pipelined requests of one connection share the syncs of whole brokers with slow disks."""

import pytest
import trio

from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.config.parsers.authorizer import STANDARD_AUTHORIZER
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from kbroker.wire.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from kbroker.wire.messages.produce import ProduceResponse
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.cluster import BEGAN_MS, simulate

from .damaged import replica
from .replicated import CONTROLLER, TOPIC, apart, ask, create, create_on, values_of
from .retries import connect, results, send

SYNC_S = 0.1
COUNT = 100
VALUES = [b"%d" % i for i in range(COUNT)]
# These wrap the handlers.
ACLS = {"authorizer.class.name": STANDARD_AUTHORIZER, "allow.everyone.if.no.acl.found": "true"}
STRICT = {"kbroker.strict": "true"}


def writes(values):
    return [request_for.produce(TOPIC, batch(value, timestamps=[BEGAN_MS])) for value in values]


def slow_down(cluster):
    """Make all disks slow, and return the time."""
    for node in cluster.nodes:
        node.disk.sync_s = (SYNC_S, SYNC_S)
    return trio.current_time()


def syncs_since(since_s):
    return (trio.current_time() - since_s) / SYNC_S


async def write_first(cluster):
    await trio.sleep(1)
    (request,) = writes([b"first"])
    await ask(cluster, 1, request, ProduceResponse)
    await trio.sleep(1)


async def created(cluster, configs=None):
    await cluster.ready()
    await create(cluster, replicas=1, configs=configs)
    await write_first(cluster)


def test_a_hundred_pipelined_batches_reach_three_replicas_within_a_few_syncs():
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        await write_first(cluster)
        since_s = slow_down(cluster)
        caller = await send(await connect(cluster, 1), writes(VALUES))
        assert await results(caller, COUNT) == [(0, offset + 1) for offset in range(COUNT)]
        assert syncs_since(since_s) < 4
        assert values_of(cluster.node(3))[1:] == VALUES

    simulate(story, nodes=CONTROLLER, settings=apart)


@pytest.mark.parametrize("settings", [ACLS, STRICT], ids=["ACLs", "strict"])
def test_pipelined_batches_share_a_sync_behind_a_wrapped_handler(settings):
    async def story(cluster):
        await created(cluster)
        since_s = slow_down(cluster)
        caller = await send(await connect(cluster, 1), writes(VALUES))
        assert await results(caller, COUNT) == [(0, offset + 1) for offset in range(COUNT)]
        assert syncs_since(since_s) < 3

    simulate(story, settings=lambda _: settings)


@pytest.mark.parametrize(
    ("release", "flush", "more"),
    [
        *((release, flush, {}) for release in ("4.4", "3.9") for flush in (None, "1")),
        pytest.param("4.4", None, ACLS, id="ACLs"),
        pytest.param("4.4", None, STRICT, id="strict"),
    ],
)
def test_pipelined_commits_share_a_default_sync_and_the_last_one_counts(release, flush, more):
    async def story(cluster):
        await created(cluster)
        find = FindCoordinatorRequest(coordinator_keys=["g"])
        await ask(cluster, 1, find, FindCoordinatorResponse)
        await trio.sleep(1)
        caller = await connect(cluster, 1)
        for _ in range(2):  # a strict broker refuses the first
            await caller.call(request_for.commit("g", TOPIC, {0: 0}), OffsetCommitResponse, 8)
        since_s = slow_down(cluster)
        for offset in range(COUNT, 0, -1):
            await caller.send(request_for.commit("g", TOPIC, {0: offset}), 8)
        await caller.send(request_for.committed_offsets("g"), 8)
        for _ in range(COUNT):
            response = await caller.receive(OffsetCommitRequest.API_KEY, OffsetCommitResponse, 8)
            assert response.topics[0].partitions[0].error_code == 0
        fetched = await caller.receive(OffsetFetchRequest.API_KEY, OffsetFetchResponse, 8)
        assert fetched.groups[0].topics[0].partitions[0].committed_offset == 1
        assert syncs_since(since_s) >= COUNT if flush else syncs_since(since_s) < 3

    settings = {"offsets.topic.num.partitions": "1", "kbroker.release": release, **more}
    if flush:
        settings["log.flush.interval.messages"] = flush
    simulate(story, settings=lambda _: settings)


def test_pipelined_batches_keep_their_order_across_rolls():
    async def story(cluster):
        await created(cluster, {"internal.segment.bytes": "1024"})
        caller = await send(await connect(cluster, 1), writes(VALUES))
        assert await results(caller, COUNT) == [(0, offset + 1) for offset in range(COUNT)]
        assert replica(cluster, 1).log.segments.active.base_offset > COUNT // 2
        assert values_of(cluster.node(1))[1:] == VALUES

    simulate(story)


def test_a_clean_stop_acknowledges_every_batch_that_it_has_stored():
    async def story(cluster):
        await created(cluster)
        slow_down(cluster)
        caller = await send(await connect(cluster, 1), writes(VALUES))
        await until_async(lambda: replica(cluster, 1).log_end_offset == COUNT + 1)
        assert replica(cluster, 1).high_watermark < COUNT
        cluster.node(1).stop()
        assert await results(caller, COUNT) == [(0, offset + 1) for offset in range(COUNT)]
        await cluster.node(1).ended()

    simulate(story)
