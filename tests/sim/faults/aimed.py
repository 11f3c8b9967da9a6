"""Overlapping faults that begin while a marker, a commit or an ISR change is pending.

These moments last about a millisecond, so faults at random times almost never hit them. An aimed
fault waits for its moment. It then stalls the leader's peers, elects one of them for some of the
pending partitions, and lets that one return before the others. It may add an ordinary fault.
"""

from contextlib import contextmanager, suppress
from random import Random
from typing import TYPE_CHECKING, Any

import pytest
import trio

from kbroker.broker.partitions.partition import Partition
from kbroker.client.admin.cluster_state import ElectionType, elect_leaders
from kbroker.client.errors import ClientError
from kbroker.compat.kit import request_for
from kbroker.wire.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsResponse,
)

from .drawn import Fault, befall, syncs

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from tests.sim.simulator.cluster import SimCluster

CONTROLLER = 4  # the only voter, so that elections go on while the other nodes are stalled
# The method with which each moment begins.
MOMENTS = {
    "marker": (Partition, "append_marker"),
    "commit": (Partition, "append_local"),
    "ISR change": (Partition, "ask_for_isr"),
}
MOMENT_TIMEOUT_S = 4.0  # a fault whose moment does not come is dropped
MARKERS_SKIPPED_MAX = 3
ADDED_KINDS = ("kill", "stop", "pause", "reset", "slow disk")


def aimed_faults_of(seed: int) -> Iterator[Fault]:
    """Yield faults whose `kind` is the moment that they wait for, from `at_s` on."""
    rng = Random(f"{seed} aimed faults")
    at_s = 0.0
    for _ in range(rng.randint(1, 3)):
        for_s = round(rng.uniform(1.5, 4), 3)
        at_s = round(at_s + rng.uniform(0, 1), 3)
        yield Fault(at_s, rng.choice(("marker", "marker", "commit")), for_s)
        if rng.random() < 0.4:  # a stalled follower leaves the ISR, and joins it again
            yield Fault(round(at_s + rng.uniform(0, for_s), 3), "ISR change", for_s)
        at_s += for_s


class Moments:
    """Wakes the faults that wait for a moment."""

    def __init__(self, cluster: SimCluster) -> None:
        self._cluster = cluster
        self._waiting: dict[str, list[Callable[[Partition], None]]] = {}

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Observe the partitions of all nodes, without changing what they do."""
        with pytest.MonkeyPatch.context() as patch:
            for moment, (owner, name) in MOMENTS.items():
                observed = self._observed(moment, getattr(owner, name))
                patch.setattr(owner, name, observed)
            yield

    def _observed(self, moment: str, method: Callable[..., object]) -> Callable[..., object]:
        def observed(partition: Partition, subject: object, *rest: Any, **options: Any) -> object:
            result = method(partition, subject, *rest, **options)
            if subject is not None:  # `ask_for_isr` is also called without a change
                for notify in self._waiting.pop(moment, ()):
                    notify(partition)
            return result

        return observed

    async def next(self, moment: str) -> Partition | None:
        """Wait for the moment, and return the leader's replica. Return None if it does not come."""
        found: list[Partition] = []
        has_come = trio.Event()

        def notify(partition: Partition) -> None:
            found.append(partition)
            self._cluster.here.call(has_come.set)

        self._waiting.setdefault(moment, []).append(notify)
        with trio.move_on_after(MOMENT_TIMEOUT_S):
            await has_come.wait()
        return found[0] if found else None


async def strike(cluster: SimCluster, moments: Moments, fault: Fault) -> None:
    """Wait for the fault's moment, and return when all that it has begun is over."""
    await trio.sleep(fault.at_s)
    target = await moments.next(fault.kind)
    for _ in range(MARKERS_SKIPPED_MAX if fault.kind == "marker" else 0):
        if target is None or len(target.replicas) > 2 or _overtakers(cluster, target):
            break
        target = await moments.next(fault.kind)
    if target is None:
        return
    cluster.world.note(f"aimed at a pending {fault.kind} of {target}")
    rng = cluster.world.rng(repr(fault))
    leader = cluster.node(target.node_id)
    peers = [each for each in range(1, CONTROLLER) if each != leader.id]
    successor = rng.choice(_overtakers(cluster, target) or peers)
    async with trio.open_nursery() as nursery:
        for peer in cluster.nodes:
            is_awaited = (peer.id == CONTROLLER) == (fault.kind == "ISR change")
            if peer is not leader and rng.random() < (0.9 if is_awaited else 0.2):
                source, sink = rng.sample((leader.id, peer.id), 2)
                cluster.network.cut([source], [sink], one_way=rng.random() < 0.2)
                for_s = fault.for_s * (rng.random() / 3 if peer.id == successor else 1)
                nursery.start_soon(_reconnect, cluster, source, sink, for_s)
        for partition in leader.partitions:
            is_pending = partition is target or partition.high_watermark < partition.log_end_offset
            can_move = partition.is_leader and successor in partition.replicas
            if is_pending and can_move and rng.random() < 0.8:
                leaders = [successor, leader.id] if rng.random() < 0.3 else [successor]
                nursery.start_soon(_elect, cluster, partition, leaders, fault.for_s / 4, rng)
        if rng.random() < 0.4:
            kind = rng.choice((*ADDED_KINDS, "power") if syncs(cluster.world.seed) else ADDED_KINDS)
            at_s = rng.choice((0.0, rng.uniform(0, fault.for_s)))
            victim = rng.choice((leader, rng.choice(cluster.nodes)))
            added = Fault(at_s, kind, rng.uniform(0, fault.for_s), victim.id)
            nursery.start_soon(befall, cluster, added)


def _overtakers(cluster: SimCluster, target: Partition) -> list[int]:
    """Return the followers that can complete other pending writes while the target's stalls."""
    return [
        follower
        for partition in cluster.node(target.node_id).partitions
        if partition.is_leader and partition.high_watermark < partition.log_end_offset
        if partition.topic == target.topic
        for follower in partition.replicas
        if follower not in target.replicas
    ]


async def _reconnect(cluster: SimCluster, one: int, other: int, after_s: float) -> None:
    await trio.sleep(after_s)
    cluster.network.reconnect([one], [other])


async def _elect(
    cluster: SimCluster, partition: Partition, leaders: list[int], pause_s_max: float, rng: Random
) -> None:
    """Try to elect each of `leaders` in turn, as an operator does. Other faults may prevent it."""
    for leader in leaders:
        await trio.sleep(rng.uniform(0, pause_s_max))
        replicas = [leader, *(each for each in partition.replicas if each != leader)]
        request = request_for.reassign(partition.topic, {partition.index: replicas})
        with suppress(ClientError):
            async with cluster.client(CONTROLLER) as client:
                await client.ask_any(request, AlterPartitionReassignmentsResponse)
                await elect_leaders(
                    client, ElectionType.PREFERRED, [(partition.topic, partition.index)]
                )
