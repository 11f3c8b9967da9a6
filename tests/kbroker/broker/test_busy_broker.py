"""Nothing expires because the broker itself was stalled, and dead clients still expire."""

import pytest
import trio

from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.heartbeat import HeartbeatRequest
from kbroker.wire.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from kbroker.wire.messages.sync_group import SyncGroupResponse
from tests.sim.clients.share_session import ACCEPT
from tests.sim.simulator.cluster import simulate

from .coordinators.group.streams import streams_group
from .coordinators.shards import join_request, sync_request
from .node import replicated
from .share_delivery.share_group import running
from .transactional import Producer

STALL_S = 100
CLASSIC = {"group_id": "h", "instance_id": "i"}


async def stall(clock, duration_s=STALL_S):
    """Let time pass in which no task runs. Timers then come before the next request."""
    clock.jump(duration_s)
    await trio.sleep(0.01)


async def join(rig, kind):
    """Join a new group, and return the member's heartbeat."""
    if kind == "classic":
        joined = await rig.call(join_request(**CLASSIC))
        await rig.client.call(
            sync_request(joined.member_id, joined.generation_id, **CLASSIC), SyncGroupResponse, 4
        )
        return HeartbeatRequest("h", joined.generation_id, joined.member_id)
    member = {"group_id": "h", "member_id": "m"}
    request = {
        "consumer": ConsumerGroupHeartbeatRequest(
            **member, subscribed_topic_names=["u"], rebalance_timeout_ms=1000, topic_partitions=[]
        ),
        "share": ShareGroupHeartbeatRequest(**member, subscribed_topic_names=["u"]),
        "streams": streams_group.join_request(**member),
    }[kind]
    return type(request)(**member, member_epoch=(await rig.call(request)).member_epoch)


@pytest.mark.parametrize("kind", ["classic", "consumer", "share", "streams"])
async def test_stalls_evict_only_a_member_that_sends_no_heartbeats(autojump_clock, kind):
    settings = {"connections.max.idle.ms": "-1", "group.streams.initial.rebalance.delay.ms": "0"}
    async with running(settings) as rig:
        heartbeat = await join(rig, kind)
        for _ in range(5):
            await stall(autojump_clock)
            assert (await rig.call(heartbeat)).error_code == ErrorCode.NONE
        for _ in range(150):
            await stall(autojump_clock, 5)
        assert (await rig.call(heartbeat)).error_code == ErrorCode.UNKNOWN_MEMBER_ID


async def test_a_stall_does_not_use_up_the_rebalance_timeout(autojump_clock):
    async with running() as rig:
        joined = await rig.call(join_request(**CLASSIC, session_timeout_ms=300_000))
        await stall(autojump_clock)
        synced = await rig.client.call(
            sync_request(joined.member_id, joined.generation_id, **CLASSIC), SyncGroupResponse, 4
        )
        assert synced.error_code == ErrorCode.NONE


async def test_a_record_lock_outlasts_a_stall_and_expires_later(autojump_clock):
    async with running() as rig:
        await rig.produce(2)
        session = await rig.session()
        assert await session.fetch() == [(0, 1, 1)]
        await stall(autojump_clock)
        await session.acknowledge((0, 0, ACCEPT))
        await trio.sleep(30)
        assert await session.fetch() == [(1, 1, 2)]


async def test_a_transaction_goes_on_after_a_stall_and_times_out_later(autojump_clock):
    async with running({"transaction.state.log.num.partitions": "1"}) as rig:
        producer = Producer(rig.client, "p", timeout_ms=60_000)
        await producer.init()
        await producer.add("t", 0)
        await stall(autojump_clock)
        assert await producer.add("t", 1) == [ErrorCode.NONE]
        await trio.sleep(20)
        assert (await producer.state()).transaction_state == "Ongoing"
        await trio.sleep(51)
        assert (await producer.state()).transaction_state == "CompleteAbort"


async def test_a_stall_does_not_make_a_connection_idle(autojump_clock):
    async with running({"connections.max.idle.ms": "10000"}) as rig:
        await stall(autojump_clock)
        await rig.produce(1)


def test_a_follower_stays_in_the_isr_of_a_leader_that_was_stalled():
    async def story(cluster):
        await cluster.ready()
        await replicated.create_on(cluster, [1, 2])
        await replicated.produce(cluster, 1, b"a")
        leader, follower = cluster.node(1), cluster.node(2)
        follower.pause()
        await replicated.produce(cluster, 1, b"b", acks=1)
        leader.pause()
        await trio.sleep(5)
        leader.resume()
        await trio.sleep(0.2)
        assert len((await replicated.partition(cluster, 1)).isr) == 2
        await trio.sleep(3)
        assert len((await replicated.partition(cluster, 1)).isr) == 1

    timeouts = {"replica.lag.time.max.ms": "2000", "broker.session.timeout.ms": "60000"}
    simulate(
        story, nodes=replicated.CONTROLLER, settings=lambda n: {**replicated.apart(n), **timeouts}
    )
