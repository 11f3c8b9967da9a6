"""A producer has five batches in flight to a silent leader, and sends a sixth to the next one."""

import pytest
import trio

from tests.sim.simulator.cluster import simulate

from .replicated import CONTROLLER, apart, create_on, led, values_of
from .retries import connect, numbered_requests, results, send

VALUES = [b"first", b"1", b"2", b"3", b"4", b"5", b"6"]


def settings(node_id):
    return {
        **apart(node_id),
        "broker.session.timeout.ms": "1000",
        "broker.heartbeat.interval.ms": "200",
    }


@pytest.mark.slow
@pytest.mark.parametrize("can_commit", [False, True], ids=["sixth waits", "sixth has a response"])
def test_all_six_batches_are_stored_once_and_their_retries_get_their_offsets(can_commit):
    """If the first retry is refused, Java's producer stores all six again, or stalls."""

    async def story(cluster):
        old_leader, new_leader, follower = cluster.nodes[:3]
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        first, *six = await numbered_requests(cluster, VALUES)
        to_old = await send(await connect(cluster, 1), [first])
        assert await results(to_old, 1) == [(0, 0)]

        follower.pause()  # so that the new leader has records that are not committed
        await send(to_old, six[:5])
        await trio.sleep(0.1)
        old_leader.pause()
        follower.resume()
        await led(cluster, 2, by=2)
        await trio.sleep(0.1)

        if not can_commit:
            follower.pause()
        await send(await connect(cluster, 2), six[5:])
        await trio.sleep(0.1)
        to_new = await send(await connect(cluster, 2), six)
        await trio.sleep(0.1)
        follower.resume()

        assert await results(to_new, 6) == [(0, offset) for offset in range(1, 7)]
        assert values_of(new_leader) == VALUES
        old_leader.resume()

    simulate(story, nodes=CONTROLLER, settings=settings, limit_s=60)
