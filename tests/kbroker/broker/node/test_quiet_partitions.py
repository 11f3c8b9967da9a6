"""When a follower leaves the ISR of a partition that was idle, and so unread in its session."""

import pytest
import trio

from tests.sim.simulator.cluster import simulate

from .replicated import apart, create_on, in_sync, partition, produce

LAG_S = 2.0


def play(story):
    async def after_setup(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        await produce(cluster, 1, b"a")
        await trio.sleep(0.6)
        await story(cluster)

    lag = {"replica.lag.time.max.ms": str(int(LAG_S * 1000))}
    simulate(after_setup, nodes=4, settings=lambda node_id: apart(node_id) | lag, limit_s=30)


def test_a_follower_that_has_long_been_silent_leaves_at_the_first_check_after_a_write():
    async def story(cluster):
        cluster.network.cut([1], [3])
        await trio.sleep(2 * LAG_S)
        assert len((await partition(cluster, 1)).isr) == 3
        await produce(cluster, 1, b"b", acks=1)
        await trio.sleep(LAG_S / 2 + 0.2)
        assert sorted((await partition(cluster, 1)).isr) == [1, 2]

    play(story)


@pytest.mark.slow
def test_a_follower_that_fetched_until_a_write_has_the_lag_time_from_its_last_fetch():
    async def story(cluster):
        await trio.sleep(2 * LAG_S)
        cluster.network.cut([1], [3])
        await produce(cluster, 1, b"b", acks=1)
        await trio.sleep(LAG_S - 0.7)
        assert len((await partition(cluster, 1)).isr) == 3
        await in_sync(cluster, 1, 2)

    play(story)
