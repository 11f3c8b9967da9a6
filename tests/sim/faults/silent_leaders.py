"""A leader that goes silent while a producer's batches are replicated but not acknowledged.

That state lasts about a millisecond, so faults at random times seldom hit it. This one holds it by
stalling a follower. Clients then hear nothing more from the leader, not even that it has ended, and
send their next batches to its successor.
"""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING

import trio

from .drawn import Fault, befall

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.broker.partitions.partition import Partition
    from tests.sim.clients.common import Context
    from tests.sim.simulator.cluster import SimCluster

SILENT_LEADER = "silent leader"
# A frozen node is replaced when its session expires, and one that has ended much sooner.
ENDINGS = ("kill", "kill", "pause", "stop")
BATCHES_WAIT_S = 3.0  # a fault that meets no batch in this time is dropped
LOOK_S = 0.05


def silent_leaders_of(seed: int, last_s: float) -> Iterator[Fault]:
    """Yield faults that begin within `last_s`. They find their node when they begin."""
    rng = Random(f"{seed} times of silent leaders")
    at_s = rng.uniform(0, last_s / 2)
    while at_s < last_s:
        for_s = rng.uniform(2, 6)
        yield Fault(round(at_s, 3), SILENT_LEADER, round(for_s, 3))
        at_s += for_s + rng.uniform(1, 3)


async def silence_leader(context: Context, topic: str, fault: Fault) -> None:
    """Silence the leader of the topic's first partition at the fault's time, and bring it back."""
    await trio.sleep(fault.at_s)
    cluster, network = context.cluster, context.cluster.network
    rng = cluster.world.rng(repr(fault))
    leader = _leader_of(cluster, topic)
    if leader is None:
        return
    there = [leader.node_id]
    followers = [each for each in leader.replicas if each != leader.node_id]
    # Elections prefer the first follower, which is meant to have the batches.
    stalled = [followers[-1] if rng.random() < 0.8 else rng.choice(followers)]
    network.cut(there, stalled)
    with trio.move_on_after(BATCHES_WAIT_S) as waiting:
        while leader.high_watermark == leader.log_end_offset:  # noqa: ASYNC110 (another process)
            await trio.sleep(LOOK_S)
    if waiting.cancelled_caught or _leader_of(cluster, topic) is not leader:
        network.reconnect(there, stalled)
        return
    await trio.sleep(rng.choice((0.0, rng.uniform(0, 1))))
    context.model.count(f"fault: {SILENT_LEADER}")
    network.cut(there, ["client"])
    async with trio.open_nursery() as nursery:
        ending = Fault(0.0, rng.choice(ENDINGS), fault.for_s, leader.node_id)
        nursery.start_soon(befall, cluster, ending)
        await trio.sleep(LOOK_S)
        network.reconnect(there, stalled)
        await trio.sleep(fault.for_s)
        network.reconnect(there, ["client"])


def _leader_of(cluster: SimCluster, topic: str) -> Partition | None:
    """Return the latest leader's replica of the first partition, if it runs and has followers."""
    leaders = [
        each
        for node in cluster.nodes
        for each in node.partitions
        if (each.topic, each.index) == (topic, 0) and each.is_leader and len(each.replicas) > 1
    ]
    return max(leaders, key=lambda each: each.leader_epoch, default=None)
