"""The long life of a cluster: dozens of restarts, and damage to the files of stopped nodes.

The seed chooses each topic's policy, replicas, min.insync.replicas, retention and throttles, and
some kinds of restarts and damage. Some faults wait for a replica that is rejoining after a loss,
truncating, or in the ELR. As in `aimed_storm`, a fourth node is the only voter, so that elections
go on while the others are down.
"""

from dataclasses import dataclass
from functools import partial
from random import Random
from typing import TYPE_CHECKING

import trio

from kbroker.client.admin.configs import ResourceType
from kbroker.common.releases.release import DEFAULT
from kbroker.config.keys.quotas import FOLLOWER_RATE, LEADER_RATE
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from tests.kit.messages import set_configs
from tests.sim.checks import audit
from tests.sim.checks.model import Violation
from tests.sim.checks.replicas import LOOK_S, Replicas
from tests.sim.checks.stored import segment_paths
from tests.sim.clients.common import WHOLE_S, Context, until_none
from tests.sim.clients.long_lived import Client
from tests.sim.clients.topics import create_on, move_replicas
from tests.sim.faults.age import high_offsets
from tests.sim.faults.aimed import CONTROLLER
from tests.sim.faults.damage import DAMAGES, Damages
from tests.sim.faults.drawn import BLACKOUT, SLOW_SYNC_S, Fault, befall, cut_power, end_process
from tests.sim.faults.features import (
    AGE,
    AUTHORIZER,
    COMPACTED_TRANSACTIONS,
    DEFAULT_SYNC,
    FULL_DISK,
    MISTAKES,
)
from tests.sim.faults.mistakes import KINDS as MISTAKE_KINDS
from tests.sim.faults.mistakes import Mistakes
from tests.sim.simulator.cluster import SYNC_S

from .aimed_storm import AimedStorm
from .feature_clients import FeatureClients
from .record_storm import CALM_S, OF_A_CLUSTER, check_settled

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.sim.checks.audit import Expected
    from tests.sim.checks.history import History
    from tests.sim.checks.losses import Replica
    from tests.sim.checks.model import Model
    from tests.sim.simulator.cluster import Node, SimCluster

LIFE_S = 75.0
WARM_UP_S = 5.0  # in which the logs get their first segments
FAULT_EVERY_S = 1.8  # on average
TOPICS = ("first", "second", "third")
BROKERS = range(1, CONTROLLER)
ROLL = "power loss in a roll"  # which takes records from the middle of a log that is not synced
RESTARTS = ("stop", "kill", "power", ROLL)
ROLL_TIMEOUT_S = 3.0
OTHER_KINDS = ("pause", "isolation", "isolation", "cut", "reset", "slow disk")
SESSION_S = 3
FULL_DISKS = (3, 8)  # in one life
FULL_S_MAX = 10.0
ROOM_BYTES_MAX = 2000  # that a full disk has left at first
# For how many seconds a fault waits for each moment. Truncations are rare.
MOMENTS = {"rejoining": 8.0, "truncating": 40.0, "in the ELR": 8.0}
SWAPPING = "swapping in a compacted segment"  # a further moment, of aged clusters
SWAP_WAIT_S = 8.0


def long_faults_of(seed: int) -> Iterator[Fault]:
    """Yield a life's faults. A kind may name a damage, or a moment that the fault waits for."""
    rng = Random(f"{seed} long faults")
    restarts = ["stop", *rng.choices(RESTARTS, k=2)]
    damages = rng.sample(DAMAGES, rng.choice((0, 1, 1, 2, 2, 3)))
    at_s = WARM_UP_S
    while (at_s := round(at_s + rng.expovariate(1 / FAULT_EVERY_S), 3)) < LIFE_S:
        for_s = round(rng.choice((0.0, rng.uniform(0, 1), rng.uniform(0, 5))), 3)
        node = CONTROLLER if rng.random() < 0.05 else rng.choice(BROKERS)
        kind = rng.choice(restarts if rng.random() < 0.75 else OTHER_KINDS)
        if kind in RESTARTS and damages and node != CONTROLLER and rng.random() < 0.4:
            kind += f" with {rng.choice(damages)}"
            if rng.random() < 0.5:
                yield Fault(round(at_s + for_s, 3), f"{rng.choice(restarts)} when rejoining", 0.0)
        elif rng.random() < 0.3:
            kind += f" when {rng.choice(list(MOMENTS))}"
        yield Fault(at_s, kind, for_s, node)


def full_disks_of(seed: int) -> Iterator[Fault]:
    """Yield the times at which a disk is full. They overlap the other faults at random."""
    rng = Random(f"{seed} full disks")
    for _ in range(rng.randint(*FULL_DISKS)):
        at_s, for_s = rng.uniform(WARM_UP_S, LIFE_S - FULL_S_MAX), rng.uniform(0, FULL_S_MAX)
        node = CONTROLLER if rng.random() < 0.1 else rng.choice(BROKERS)
        yield Fault(round(at_s, 3), "full disk", round(for_s, 3), node)


def crashes_in_swaps_of(seed: int) -> Iterator[Fault]:
    """Yield crashes at the end of a compaction, which an aged cluster has every few seconds."""
    rng = Random(f"{seed} swaps")
    for _ in range(2):
        kind = f"{rng.choice(('kill', 'power'))} when {SWAPPING}"
        yield Fault(round(rng.uniform(WARM_UP_S, LIFE_S), 3), kind, 0.0)


@dataclass(frozen=True)
class LongStorm(AimedStorm):
    clients: tuple[str, ...] = ()

    def _own_faults(self) -> tuple[Fault, ...]:
        full_disks = full_disks_of(self.seed) if FULL_DISK in self.features else ()
        swaps = crashes_in_swaps_of(self.seed) if AGE in self.features else ()
        return (*long_faults_of(self.seed), *full_disks, *swaps, *self.faults_of_features(LIFE_S))

    @property
    def possible_features(self) -> tuple[str, ...]:
        return COMPACTED_TRANSACTIONS, AUTHORIZER, FULL_DISK, *OF_A_CLUSTER

    @property
    def syncs(self) -> bool:
        return DEFAULT_SYNC in self.features or self.seed % 4 == 0

    @property
    def comparisons(self) -> Expected:
        kinds = ("ordinary", "retention", "compacted")
        wanted = audit.of_replicas(*kinds) | audit.expected(
            "a committed record is removed only for a reason",
            "a reader gets the committed records",
            "an acknowledged record is committed",
            "a replica warns of the records that it lost while it was stopped",
            "a replica that has lost its end leads only as the last resort",
            kinds=kinds,
        )
        wanted |= self.comparisons_of_features
        wanted |= audit.OF_AUTHORIZER | audit.expected(
            "the ISR agrees on what read_committed sees",
            "a read_committed fetch gets no aborted record, and skips no other",
            "fault: a power loss leaves a gap",
            kinds=("ordinary", "compacted"),
        )
        wanted |= audit.expected(
            "transaction indexes list the aborted transactions", kinds=("ordinary",)
        )
        wanted |= audit.expected(
            "the log start moves only for a reason",
            "a refused start names the file",
            "a replica warns of the gap of a roll",
            "a broker stops only for an injected error",
            "fault: a full disk refuses a write",
            *(f"fault: {damage}" for damage in DAMAGES),
            *(f"fault: aimed at a replica that is {moment}" for moment in MOMENTS),
        )
        if self.release == DEFAULT.name:
            wanted |= audit.expected(
                "the ELR has all committed records",
                "a damaged replica loses its eligibility",
                "damage costs no other partition its eligibility",
                kinds=kinds,
            )
        return wanted

    def settings_of(self, node_id: int) -> dict[str, str]:
        return super().settings_of(node_id) | {
            "broker.session.timeout.ms": str(SESSION_S * 1000),
            "broker.heartbeat.interval.ms": "1000",
            "log.cleaner.backoff.ms": "2000",
            "log.initial.task.delay.ms": "0",
            "log.retention.check.interval.ms": "2000",
            "log.segment.delete.delay.ms": "10000",
            "replica.fetch.wait.max.ms": "1000",
            "transaction.partition.verification.enable": "false",
            "replica.lag.time.max.ms": Random(f"{self.seed} lag").choice(("2000", "30000")),
        }

    async def happen(self, cluster: SimCluster, model: Model) -> None:
        context = Context(cluster, model, trio.Event(), self.features)
        replicas = Replicas(cluster, model)
        life = _Life(cluster, replicas, model)
        mistakes = Mistakes(context, replicas, self.voters, life.start, life.damages.forget)
        context.mistakes = mistakes
        rng = cluster.world.rng("topics")
        await cluster.ready()
        async with trio.open_nursery() as watchers:
            watchers.start_soon(replicas.watch)
            if MISTAKES in self.features:
                await mistakes.prepare(self.topic_configs)
                watchers.start_soon(mistakes.watch)
            features = FeatureClients(self, context, replicas)
            await features.prepare()
            with high_offsets(cluster, [(TOPICS[0], 0)] if AGE in self.features else []):
                policies = {each: await self._create_topic(context, each, rng) for each in TOPICS}
                await _throttle(context, rng.choice((500, 5000, 1 << 30)))
                await until_none(lambda: replicas.missing or replicas.unopened)
            clients = [Client(context, replicas, *each) for each in policies.items()]
            async with trio.open_nursery() as work:
                for client in clients:
                    work.start_soon(client.write)
                    work.start_soon(client.read)
                features.start(work)
                if rng.random() < 0.2:
                    moved = cluster.world.rng("moves")
                    work.start_soon(move_replicas, context, (TOPICS[0], 0), 2, moved, 15.0)
                async with trio.open_nursery() as faults:
                    for fault in self.all_faults:
                        is_mistake = fault.kind in MISTAKE_KINDS
                        faults.start_soon(mistakes.make if is_mistake else life.undergo, fault)
                with trio.move_on_after(CALM_S) as calm:
                    await life.recover()
                    await _throttle(context, 1 << 30)
                    context.finish.set()
                    await until_none(lambda: replicas.missing)
                work.cancel_scope.cancel()
            with trio.move_on_after(WHOLE_S) as reading:
                for client in clients:
                    await client.read_whole()
            if calm.cancelled_caught or reading.cancelled_caught:
                raise Violation("after the last fault, a node does not start or serve its records")
            await check_settled(replicas)
            for client in clients:
                await client.read_committed()
            if await features.check():
                await check_settled(replicas)
            watchers.cancel_scope.cancel()

    async def _create_topic(self, context: Context, topic: str, rng: Random) -> str:
        """Create a topic with one partition, and return its cleanup policy."""
        policy = rng.choice(("delete", "delete", "delete", "compact", "compact", "compact,delete"))
        config = {
            "cleanup.policy": policy,
            "internal.segment.bytes": rng.choice(("700", "1500")),
            "min.cleanable.dirty.ratio": rng.choice(("0.2", "0.5")),
            "min.insync.replicas": rng.choice("1223"),
        }
        if "delete" in policy and rng.random() < 0.4:
            key, value = rng.choice((("retention.bytes", "4000"), ("retention.ms", "20000")))
            config[key] = value
        for side in ("leader", "follower"):
            if rng.random() < 0.4:
                config[f"{side}.replication.throttled.replicas"] = "*"
        brokers = rng.sample(BROKERS, rng.choice((1, 2, 2, 2, 3, 3)))
        context.model.remark(f"{topic} is on {brokers} with {config}")
        await create_on(context, topic, [brokers], self.topic_configs(config))
        return policy


async def _throttle(context: Context, bytes_a_s: int) -> None:
    rates = dict.fromkeys((LEADER_RATE, FOLLOWER_RATE), str(bytes_a_s))
    request = set_configs(ResourceType.BROKER, "", rates)
    async with context.cluster.client(CONTROLLER) as client:
        response = await client.ask(CONTROLLER, request, IncrementalAlterConfigsResponse)
    assert not response.responses[0].error_code, response


class _Life:
    """Injects the faults of one life, and starts the nodes again as an operator would."""

    def __init__(self, cluster: SimCluster, replicas: Replicas, model: Model) -> None:
        self._cluster = cluster
        self._replicas = replicas
        self._model = model
        self.damages = Damages(replicas, model)
        # Some moments are too short to poll for.
        self._last_at: dict[str, list[tuple[History, Replica]]] = {}
        self._has_come = {"truncating": trio.Event(), SWAPPING: trio.Event()}
        replicas.on_truncation = partial(self._note_moment, "truncating")
        replicas.on_swap = partial(self._note_moment, SWAPPING)

    def _note_moment(self, moment: str, history: History, replica: Replica) -> None:
        self._last_at[moment] = [(history, replica)]
        self._cluster.here.call(self._has_come[moment].set)

    async def undergo(self, fault: Fault) -> None:
        """Inject a fault at its time or moment, and return when it is over."""
        await trio.sleep(fault.at_s)
        rng = self._cluster.world.rng(repr(fault))
        kind, _, moment = fault.kind.partition(" when ")
        kind, _, damage = kind.partition(" with ")
        node = self._cluster.node(fault.node)
        if moment:
            wait_s = SWAP_WAIT_S if moment == SWAPPING else MOMENTS[moment]
            with trio.move_on_after(max(0, min(wait_s, LIFE_S - fault.at_s))) as waiting:
                history, replica = rng.choice(await self._next(moment))
            if waiting.cancelled_caught:
                return
            self._model.count(f"fault: aimed at a replica that is {moment}", history.where[0])
            leader = -1 if history.state is None else history.state.leader
            node = self._cluster.node(leader) if leader > 0 and rng.random() < 0.3 else replica.node
        if kind in RESTARTS:
            await self._restart(node, Fault(0.0, kind, fault.for_s, node.id), damage, rng)
        elif kind == BLACKOUT:
            await cut_power(self._cluster.nodes, rng)
            self._model.count(f"fault: {BLACKOUT}")
            await trio.sleep(fault.for_s)
            async with trio.open_nursery() as starts:
                for each in self._cluster.nodes:
                    starts.start_soon(self.start, each)
        elif kind == "isolation":  # of a leader, which takes records until it is replaced
            others = [each.id for each in self._cluster.nodes if each is not node]
            self._cluster.network.cut([node.id], others)
            await trio.sleep(SESSION_S + 1 + fault.for_s)
            self._cluster.network.reconnect([node.id], others)
        elif kind == "full disk":
            await self._fill_disk(node, fault.for_s, rng)
        else:
            self.damages.keep_copy(node)
            await befall(self._cluster, Fault(0.0, kind, fault.for_s, node.id))

    async def _fill_disk(self, node: Node, for_s: float, rng: Random) -> None:
        """Fill a node's disk for a while. Then start the node if that has ended it."""
        disk, earlier_errors = node.disk, len(node.errors)
        disk.refused.clear()
        disk.capacity = disk.used() + rng.randrange(ROOM_BYTES_MAX)
        await trio.sleep(for_s)
        disk.capacity = None
        self._model.count("fault: a full disk refuses a write", times=bool(disk.refused))
        await node.settled()
        if len(node.errors) > earlier_errors:
            await self.start(node)

    async def _next(self, moment: str) -> list[tuple[History, Replica]]:
        """Wait until some replicas are in this state, and return them."""
        if moment in self._has_come:
            if self._has_come[moment].is_set():
                self._has_come[moment] = trio.Event()
            await self._has_come[moment].wait()
            return self._last_at[moment]
        while True:
            found = [
                (history, replica)
                for history in self._replicas.histories.values()
                for replica in history.replicas.values()
                if replica.node.is_ready and _is_at(moment, history, replica)
            ]
            if found:
                return found
            await trio.sleep(LOOK_S)

    async def _restart(self, node: Node, fault: Fault, damage: str, rng: Random) -> None:
        if fault.kind == ROLL:
            await self._doom_finished_segment(node, rng)
            node.lose_power(rng)
        else:
            await end_process(self._cluster, fault, rng)
        if node.is_running:
            return  # another fault has started it meanwhile
        self._model.count("fault: restart")
        others = [each for each in BROKERS if each != node.id]
        is_isolated = bool(damage) and rng.random() < 0.5  # which delays its return to the ISR
        if damage:
            self.damages.inflict(node, damage, rng)
        elif fault.kind == "stop" and rng.random() < 0.3:
            self.damages.keep_copy(node)
        await trio.sleep(fault.for_s)
        if is_isolated:
            self._cluster.network.cut([node.id], others)
        await self.start(node)
        if is_isolated:
            await trio.sleep(rng.uniform(0, 3))
            self._cluster.network.reconnect([node.id], others)

    async def _doom_finished_segment(self, node: Node, rng: Random) -> None:
        """Slow the syncs down until a segment other than a log's last is unsynced, and doom it."""
        disk = node.disk
        disk.sync_s = SLOW_SYNC_S
        with trio.move_on_after(ROLL_TIMEOUT_S):
            while True:
                if unsynced := list(filter(disk.has_unsynced_bytes, _finished_segments(node))):
                    disk.doom(rng.choice(unsynced))
                    break
                await trio.sleep(LOOK_S)
        disk.sync_s = SYNC_S

    async def start(self, node: Node) -> None:
        """Start a node unless it runs. If it refuses damaged side files, restore them."""
        if node.is_running:
            return
        node.start()
        life = node.lives
        await node.settled()
        if node.lives != life:
            return
        if node.is_ready and self._replicas.unopened_on(node) and self.damages.may_refuse(node):
            node.stop()
            await node.ended()
        if node.is_ready:
            self.damages.accept(node)
        elif not node.is_running and node.lives == life and self.damages.restore(node):
            await self.start(node)

    async def recover(self) -> None:
        """End all faults. Delete the replicas whose invalid bytes no start has found."""
        cluster = self._cluster
        cluster.network.heal()
        for node in reversed(cluster.nodes):
            node.resume()
            await self.start(node)
        await cluster.ready()
        await trio.sleep(WARM_UP_S)
        for history in list(self._replicas.histories.values()):
            for replica in history.replicas.values():
                if self.damages.has_left_invalid(replica):
                    replica.node.stop()
                    await replica.node.ended()
                    self.damages.remove_invalid(replica.node, replica.files.directory)
                    await self.start(replica.node)
        await cluster.ready()


def _finished_segments(node: Node) -> list[str]:
    """Return the paths of all segments but each log's last."""
    return [path for each in node.partitions for path in segment_paths(node, each)[:-1]]


def _is_at(moment: str, history: History, replica: Replica) -> bool:
    state = history.state
    if state is None:
        return False
    if moment == "rejoining":
        return replica.node.id not in state.isr and not history.needed.isdisjoint(replica.destroyed)
    return replica.node.id in state.elr
