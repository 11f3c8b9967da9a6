"""The faults of a randomized simulation, drawn from a seed. Each fault ends after a while."""

import re
from dataclasses import dataclass
from random import Random
from typing import TYPE_CHECKING

import trio

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.sim.simulator.cluster import Node, SimCluster

STORM_S = 10.0
# Matches a value or a topic record that a client wrote. A checksum detects a flipped bit in it.
VALUE = re.compile(rb"[pc]\d:\d|\x01\x02\x00.t\d+")
SLOW_SYNC_S = (0.01, 1.0)
# Two nodes then differ by less than the day for which producers and tombstones are kept.
JUMP_MS = 5 * 3_600_000


@dataclass(frozen=True)
class Fault:
    """A fault of one node, with its start (seconds into the run) and its duration."""

    at_s: float
    kind: str
    for_s: float
    node: int = 1


def syncs(seed: int) -> bool:
    """Return whether this seed's brokers sync each record, even without DEFAULT_SYNC."""
    return seed % 2 == 0


def min_isr(seed: int) -> int:
    """Return this seed's min.insync.replicas, for clusters of several nodes."""
    return 1 + seed // 2 % 2


KINDS = ("stop", "unheard stop", "pause", "cut", "cut from", "cut to", "reset", "slow", "skew")
DISK_KINDS = ("full disk", "slow disk")
SHARED_KINDS = ("flipped byte",)  # of nodes that fetch from each other
CLUSTER_STOP_SHARE = 0.3  # of the seeds with several nodes
OVERLOAD_SHARE = 0.4  # likewise
BLACKOUT = "power loss of all nodes"


def faults_of(seed: int, nodes: int = 1, last_s: float = STORM_S) -> Iterator[Fault]:
    """Yield a seed's faults. They are of few kinds, and half begin soon after another, to overlap.

    They begin within `last_s`, and each ends not much later.
    """
    rng = Random(f"{seed} faults")
    has_power_losses = syncs(seed) or (nodes > 1 and min_isr(seed) > 1)
    kinds = ["power" if has_power_losses else "kill"]
    # After a failed sync, a power loss would lose records that were acknowledged later.
    others = (*KINDS, *DISK_KINDS, "kill" if has_power_losses else "failed sync")
    kinds += rng.sample(others if nodes == 1 else (*others, *SHARED_KINDS), 3)
    at_s = 0.0
    for _ in range(rng.randint(1, 8)):
        at_s = at_s + rng.uniform(0, 0.5) if rng.random() < 0.5 else rng.uniform(0, last_s)
        yield Fault(
            round(at_s, 3),
            rng.choice(kinds),
            round(rng.choice((0.0, rng.uniform(0, 1), rng.uniform(0, 0.8 * last_s))), 3),
            rng.randint(1, nodes),
        )


def cluster_stops_of(seed: int, nodes: int) -> Iterator[Fault]:
    """Yield a stop of all nodes for some seeds. It may meet any of the seed's other faults."""
    rng = Random(f"{seed} cluster stops")
    if nodes > 1 and rng.random() < CLUSTER_STOP_SHARE:
        yield Fault(round(rng.uniform(0, STORM_S), 3), "stop all", round(rng.uniform(0, 1), 3))


def blackouts_of(seed: int, last_s: float) -> Iterator[Fault]:
    """Yield the times, within `last_s`, at which all nodes lose power at once."""
    rng = Random(f"{seed} blackouts")
    for _ in range(rng.randint(0, 2)):
        yield Fault(round(rng.uniform(0, last_s), 3), BLACKOUT, round(rng.uniform(0, 1), 3))


def overloads_of(seed: int, nodes: int) -> Iterator[Fault]:
    """Yield, for some seeds, the faults of a node that freezes while the cluster is overloaded.

    Other faults seldom outlast a broker's session, so a silent leader would rarely be replaced.
    Either this node is slow until it freezes, or another is slow both before and meanwhile.
    """
    rng = Random(f"{seed} overloads")
    if nodes > 1 and rng.random() < OVERLOAD_SHARE:
        node, at_s = rng.randint(1, nodes), round(rng.uniform(0, STORM_S / 2), 3)
        slow_s = round(rng.uniform(0, STORM_S / 2), 3)
        frozen_s = round(rng.uniform(0.5, 1.2) * STORM_S, 3)
        slow_node = rng.randint(1, nodes)
        if slow_node == node:
            yield Fault(at_s, "slow", slow_s, node)
        else:
            yield Fault(at_s, "slow", round(slow_s + frozen_s, 3), slow_node)
        yield Fault(round(at_s + slow_s, 3), "pause", frozen_s, node)


async def befall(cluster: SimCluster, fault: Fault) -> None:
    """Inject a fault at its time, and end it."""
    await trio.sleep(fault.at_s)
    rng = cluster.world.rng(repr(fault))
    node, network = cluster.node(fault.node), cluster.network
    there = [fault.node]
    clients: list[int | str] = ["client"]
    others: list[int | str] = [each.id for each in cluster.nodes if each is not node]
    here = rng.choice((clients, others or clients, clients + others))  # the other side of a cut
    earlier_errors = len(node.errors)
    match fault.kind:
        case "kill" | "power" | "stop":
            await end_process(cluster, fault, rng)
        case "power loss of all nodes":
            await cut_power(cluster.nodes, rng)
        case "stop all":
            if rng.random() < 0.5:  # their last responses are lost
                network.cut(there + others, clients, one_way=True)
                await trio.sleep(rng.uniform(0, 1))
                for each in cluster.nodes:
                    network.reset(each.id)
            async with trio.open_nursery() as stops:
                for each in cluster.nodes:
                    stops.start_soon(_stop, each, rng.choice((0.0, 0.0, rng.uniform(0, 0.3))))
            network.heal()
        case "unheard stop":  # its last responses are lost
            network.cut(there, clients, one_way=True)
            await trio.sleep(rng.uniform(0, 1))
            network.reset(fault.node)
            node.stop()
            await node.ended()
            network.heal()
        case "pause":
            node.pause()
        case "cut":
            network.cut(there, here)
        case "cut from":
            network.cut(there, here, one_way=True)
        case "cut to":
            network.cut(here, there, one_way=True)
        case "reset":
            network.reset(fault.node)
        case "slow":
            network.slow(there, here, rng.uniform(0.01, 2))
        case "skew":
            node.clock.skew_ms += rng.randint(-600_000, 600_000)
        case "clock jump":
            jump_ms = rng.choice((-JUMP_MS, JUMP_MS))
            node.clock.jump(jump_ms)
        case "full disk":
            node.disk.capacity = node.disk.used() + rng.randrange(5000)
        case "slow disk":
            node.disk.sync_s = SLOW_SYNC_S
        case "failed sync":
            node.disk.fail_next("fsync")
        case "flipped byte":  # of a record that another node fetches next
            network.flip_next(fault.node, others, VALUE)
        case _:
            raise ValueError(fault.kind)
    await trio.sleep(fault.for_s)
    match fault.kind:
        case "kill" | "power" | "stop" | "unheard stop":
            await started(node)
        case "stop all" | "power loss of all nodes":
            async with trio.open_nursery() as starts:  # each waits for a quorum
                for each in cluster.nodes:
                    starts.start_soon(started, each)
        case "pause":
            node.resume()
        case "cut" | "cut from" | "cut to" | "slow":
            network.heal()
        case "clock jump":
            node.clock.jump(-jump_ms)
        case "full disk":
            node.disk.capacity = None
            # Other faults wait for the starts of their nodes, which may need this one's vote.
            if len(node.errors) > earlier_errors:
                await started(node)
        case "slow disk":
            node.disk.sync_s = node.disk.usual_sync_s
        case "failed sync":
            node.disk.forget_failures()
            node.kill()  # a log that has failed stays offline until a restart
            await started(node)


async def end_process(cluster: SimCluster, fault: Fault, rng: Random) -> None:
    """End a node's process with a `kill`, a `power` loss or a clean `stop`."""
    node = cluster.node(fault.node)
    if fault.kind == "kill":
        node.kill()
    elif fault.kind == "stop":
        node.stop()
        await node.ended()
    else:
        await cut_power([node], rng)


async def cut_power(nodes: list[Node], rng: Random) -> None:
    """Let these nodes lose power at the same moment."""
    if rng.random() < 0.5:  # with many unsynced writes
        # A write that is acknowledged too early shows only if some disks are faster than others.
        slow = nodes if len(nodes) == 1 else rng.sample(nodes, rng.randint(1, len(nodes)))
        for node in slow:
            node.disk.sync_s = SLOW_SYNC_S
        await trio.sleep(rng.uniform(0, 2))
        for node in slow:
            node.disk.sync_s = node.disk.usual_sync_s
    for node in nodes:
        node.lose_power(rng)


async def _stop(node: Node, delay_s: float) -> None:
    """Stop the node after a delay, unless it is starting, which may need the other nodes."""
    await trio.sleep(delay_s)
    if node.is_ready:
        node.stop()
        await node.ended()


async def started(node: Node) -> None:
    """Start the node unless it is running."""
    await node.settled()
    if not node.is_ready:
        node.start()


async def heal(cluster: SimCluster) -> None:
    """Heal the network, and resume or start every node."""
    cluster.network.heal()
    for node in cluster.nodes:
        node.resume()
        await started(node)
