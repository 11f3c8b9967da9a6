"""Random faults under producers, readers, groups, transactions and topic changes.

Most seeds take only some kinds of clients, which slow down between faults. Such a storm is cheaper,
and it has idle partitions and connections, which a crowd never leaves (Groce et al., "Swarm
Testing", 2012).
"""

from dataclasses import dataclass, replace
from random import Random
from typing import TYPE_CHECKING

import trio

from kbroker.client.admin.topics import create_topic
from kbroker.client.errors import ClientError
from kbroker.common.releases.release import RELEASES
from tests.sim.checks import audit
from tests.sim.checks.model import Violation
from tests.sim.checks.quorum import Quorum
from tests.sim.checks.replicas import Replicas
from tests.sim.clients import pipelines, table
from tests.sim.clients.common import (
    Context,
    ask_for_offset,
    commit_alone,
    consume,
    read,
    read_followers,
    until_none,
    write_carelessly,
)
from tests.sim.clients.lulls import Lulls
from tests.sim.clients.producer import Producer
from tests.sim.clients.topics import change_topics, look_at_topics, move_replicas, renew_topics
from tests.sim.clients.transactions import Transactor
from tests.sim.faults.age import KEEPS_RECORDS, clock_jumps_of
from tests.sim.faults.drawn import (
    BLACKOUT,
    STORM_S,
    Fault,
    befall,
    blackouts_of,
    cluster_stops_of,
    faults_of,
    heal,
    min_isr,
    overloads_of,
    started,
    syncs,
)
from tests.sim.faults.features import (
    AGE,
    AUTHORIZER,
    BUSY_STARTS,
    COMPACTED_TRANSACTIONS,
    DEFAULT_SYNC,
    MISTAKES,
    OPERATOR,
    PIPELINES,
)
from tests.sim.faults.mistakes import KINDS as MISTAKE_KINDS
from tests.sim.faults.mistakes import Mistakes, kinds_with, mistakes_of, settings_with_mistakes
from tests.sim.simulator.cluster import DATA, DAY_MS, LAPTOP_SYNC_S, MORE_DATA
from tests.sim.simulator.voters import initial_voters
from tests.sim.storm import Storm

from .feature_clients import FeatureClients

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.sim.checks.audit import Expected
    from tests.sim.checks.model import Model, Where
    from tests.sim.simulator.cluster import Node, SimCluster

TOPIC = "orders"
TRANSFERS = "transfers"  # of transactional producers
STATE = "state"  # compacted
PARTITIONS = 2
SMALL_SEGMENTS = {"internal.segment.bytes": "3000"}
REPLICAS = 3  # of each partition, where there are so many nodes
VOTERS = 3  # at most, of a dynamic quorum
CALM_S = 200.0  # in which all clients finish what they have begun: sessions end in 45 s
# One seed in this many checks idle traffic, which takes long. Half of those draw age and skip
# that, so a much higher number would leave some sets of AUDITED_SEEDS without the check.
SILENT_SEEDS = 7
SETTLE_S = 60.0
SILENCE_S = 60.0
IDLE_TURNS_A_S_MAX = 60
FOLLOWING_TURNS_A_S_MAX = 20  # more for each other node, whose partitions it follows
IDLE_BYTES_A_S_MAX = 2000  # to and from each node but one
# Beside one idempotent producer and one reader, which every storm has.
CROWD = (
    *("more producers", "acks=1", "readers of followers", "group", "lone commits"),
    *("transactions", "compaction", "topic changes", "moves"),
)
NODES_MIN = {"acks=1": 2, "readers of followers": 2, "moves": REPLICAS + 1}
CROWDED_SHARE = 0.02  # of all seeds
KINDS_AT_ONCE = (1, 4)  # for the other seeds
# The features of every kind with records or groups.
OF_A_CLUSTER = (AGE, OPERATOR, MISTAKES, BUSY_STARTS, DEFAULT_SYNC)
AFTERMATH_S = 0.5  # for which clients go on after the last fault


@dataclass(frozen=True)
class RecordStorm(Storm):
    """A simulation whose nodes are all brokers. Its `voters` are also controllers.

    `clients` lists the kinds of clients. With all of CROWD, they do not slow down between faults.
    """

    clients: tuple[str, ...] = CROWD

    @classmethod
    def of(cls, seed: int, nodes: int = 1) -> RecordStorm:
        """Create a simulation with the kinds of clients that the seed selects."""
        rng = Random(f"{seed} clients")
        if rng.random() < CROWDED_SHARE:
            return cls(seed, nodes=nodes)
        kinds = [kind for kind in CROWD if nodes >= NODES_MIN.get(kind, 1)]
        return cls(seed, nodes=nodes, clients=tuple(rng.sample(kinds, rng.randint(*KINDS_AT_ONCE))))

    def has(self, kind: str) -> bool:
        """Return whether clients of this kind take part."""
        assert kind in CROWD, kind
        return kind in self.clients and self.nodes >= NODES_MIN.get(kind, 1)

    def _own_faults(self) -> tuple[Fault, ...]:
        sources = (faults_of, cluster_stops_of, overloads_of)
        drawn = [fault for source in sources for fault in source(self.seed, self.nodes)]
        added = self.faults_of_features(STORM_S)
        if any(each.kind == "failed sync" for each in drawn):  # see `faults_of`
            added = (each for each in added if each.kind != BLACKOUT)
        return (*drawn, *added)

    def faults_of_features(self, last_s: float) -> Iterator[Fault]:
        """Yield the faults that the features add, which begin within `last_s`."""
        if AGE in self.features:
            yield from clock_jumps_of(self.seed, self.nodes, last_s)
        if MISTAKES in self.features:
            brokers = [each for each in range(1, self.nodes + 1) if each not in self.voters]
            yield from mistakes_of(self.seed, last_s, brokers, len(self.voters))
        if DEFAULT_SYNC in self.features:
            yield from blackouts_of(self.seed, last_s)

    @property
    def syncs(self) -> bool:
        """Return whether the brokers sync a record before it is committed."""
        return DEFAULT_SYNC in self.features or syncs(self.seed)

    @property
    def voters(self) -> tuple[int, ...]:
        """Return the ids of the controllers. Most mistakes need a node that is only a broker."""
        if MISTAKES not in self.features:
            return tuple(range(1, self.nodes + 1))
        return tuple(range(1, VOTERS + 1)) if self.nodes > VOTERS else (self.nodes,)

    @property
    def comparisons_of_features(self) -> Expected:
        wanted = audit.OF_FEATURES
        if "group.version" in RELEASES[self.release].features:
            wanted |= audit.expected("operator: converts a group's protocol")
        if self.release == "3.9":
            wanted |= audit.expected("an old client reads the record that it wrote")
        if self.nodes > 1:
            wanted |= audit.OF_REPLICATED_FEATURES
            voters = replace(self, features=(MISTAKES,)).voters
            wanted |= audit.expected(*(f"fault: {each}" for each in kinds_with(len(voters))))
        return wanted

    def prepare(self, node: Node) -> None:
        if PIPELINES in self.features:
            node.disk.sync_s = node.disk.usual_sync_s = LAPTOP_SYNC_S
        if MISTAKES in self.features:
            node.disk.ignores_case = Random(f"{self.seed} case").random() < 0.5
            node.format(initial_voters(node, self.voters))

    @property
    def possible_features(self) -> tuple[str, ...]:
        if self.nodes == 1:
            return COMPACTED_TRANSACTIONS, AGE, OPERATOR, DEFAULT_SYNC, PIPELINES
        return COMPACTED_TRANSACTIONS, AUTHORIZER, *OF_A_CLUSTER, PIPELINES

    @property
    def comparisons(self) -> Expected:
        kinds = ("ordinary", "compacted", "internal")
        wanted = audit.OF_RECORDS | audit.OF_TRANSACTIONS | audit.of_leaders(*kinds)
        wanted |= self.comparisons_of_features | audit.expected(
            "a committed record is removed only for a reason",
            "a table has its last values",
            "the ISR agrees on what read_committed sees",
            kinds=("compacted",),
        )
        wanted |= audit.expected(
            "a committed offset is stored",
            "a generation has one owner for each partition",
            "a group resumes at its committed offset",
            "a deleted topic is not listed",
            "a new topic is empty",
            "an idle cluster is quiet",
            "a roll follows the sync of all records",
            "removal: recovery truncates at an invalid batch",
        )
        if PIPELINES in self.possible_features:
            wanted |= pipelines.COMPARISONS
        if self.nodes > 1:
            wanted |= audit.of_replicas(*kinds) | audit.expected("the metadata logs agree")
            wanted |= audit.OF_AUTHORIZER | audit.expected(
                "no node returns a stale offset",
                "a copy of a compacted log knows where each epoch begins",
                "a tombstone or marker stays until every replica has it",
            )
        return wanted

    def settings_of(self, node_id: int) -> dict[str, str]:
        settings = {
            "group.initial.rebalance.delay.ms": "0",
            "offsets.topic.num.partitions": "2",
            "transaction.state.log.num.partitions": "2",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms": "500",
            "log.cleaner.backoff.ms": "500",
        }
        if not self.syncs:
            settings["kbroker.log.sync"] = "false"
        elif DEFAULT_SYNC not in self.features:
            settings["log.flush.interval.messages"] = "1"
        if OPERATOR in self.features or MISTAKES in self.features:
            settings["log.dirs"] = f"{DATA},{MORE_DATA}"
        if MISTAKES in self.features:
            settings |= settings_with_mistakes(self.all_faults)
        if OPERATOR in self.features:
            settings["log.initial.task.delay.ms"] = "0"
            settings["log.retention.check.interval.ms"] = "2000"
        if self.nodes > 1:
            settings |= self._roles_of(node_id)
            settings["default.replication.factor"] = str(REPLICAS)
            settings["log.retention.ms"] = "-1"  # the readers begin at offset 0
            settings["min.insync.replicas"] = str(min_isr(self.seed))
            rng = Random(f"{self.seed} settings")
            settings["replica.lag.time.max.ms"] = rng.choice(("1000", "30000"))
            settings["broker.session.timeout.ms"] = rng.choice(("3000", "9000"))
        return settings

    def _roles_of(self, node_id: int) -> dict[str, str]:
        name, ids = f"node{node_id}", self.voters
        if node_id in ids:
            settings = {"listeners": f"PLAINTEXT://{name}:9092,CONTROLLER://{name}:9093"}
        else:
            settings = {"listeners": f"PLAINTEXT://{name}:9092", "process.roles": "broker"}
        if MISTAKES in self.features:
            settings["controller.quorum.bootstrap.servers"] = ",".join(f"node{i}:9093" for i in ids)
        else:
            settings["controller.quorum.voters"] = ",".join(f"{i}@node{i}:9093" for i in ids)
        return settings

    async def create(
        self, context: Context, topic: str, partitions: int, configs: dict[str, str]
    ) -> None:
        """Create a topic and tell the model."""
        configs = self.topic_configs(configs)
        context.model.configs.request(topic, configs)
        async with context.client() as client:
            await create_topic(client, topic, partitions, None, configs)
        context.model.topic_is(topic, True)

    @property
    def _compacted(self) -> dict[str, str]:
        """Return the configs of a compacted topic, whose tombstones and markers soon expire.

        They stay if a power loss can take them from a replica that has fetched them.
        """
        if self.syncs or all(each.kind != "power" for each in self.all_faults):
            return table.CONFIG
        return table.CONFIG | {"delete.retention.ms": str(DAY_MS)}

    def topic_configs(self, configs: dict[str, str]) -> dict[str, str]:
        """Return a topic's configs as the features need them, with the release's names."""
        if AGE in self.features:
            configs = KEEPS_RECORDS | configs
        if RELEASES[self.release].has_key("TOPIC", "internal.segment.bytes"):
            return configs
        return {key.removeprefix("internal."): value for key, value in configs.items()}

    async def disturb(self, context: Context, clients: trio.Nursery) -> None:
        """Run all faults to their end. A subclass may add `clients` that its faults need."""
        async with trio.open_nursery() as faults:
            if self.clients == CROWD:
                faults.start_soon(trio.sleep, STORM_S)
            else:
                context.lulls = Lulls(self.all_faults)
            for fault in self.all_faults:
                faults.start_soon(inject, context, fault)

    async def happen(self, cluster: SimCluster, model: Model) -> None:
        replicas = Replicas(cluster, model)
        try:
            async with trio.open_nursery() as watchers:
                watchers.start_soon(replicas.watch)
                await self._serve_clients(cluster, model, replicas, watchers)
                watchers.cancel_scope.cancel()
        except* Violation, ClientError:
            replicas.look()
            if not (replicas.has_lost or any(x.rewinds for x in replicas.histories.values())):
                raise
            # These clients cannot go on after a loss, or after the high watermark has gone back.
            # Those of `long_storm` do.
            model.count("limit: a loss within the limits ends the run")

    async def _serve_clients(
        self, cluster: SimCluster, model: Model, replicas: Replicas, watchers: trio.Nursery
    ) -> None:
        rng = cluster.world.rng("storm")
        pause_s = rng.choice((0.1, 0.5, 1.0))
        finish = trio.Event()
        context = Context(cluster, model, finish, self.features)
        await cluster.ready()
        if MISTAKES in self.features:
            context.mistakes = Mistakes(context, replicas, self.voters, started)
            await context.mistakes.prepare(self.topic_configs)
            watchers.start_soon(context.mistakes.watch)
        await self.create(context, TOPIC, PARTITIONS, SMALL_SEGMENTS)
        wheres = [(TOPIC, i) for i in range(PARTITIONS if self.has("more producers") else 1)]
        others: list[Transactor | table.Table] = []
        if self.has("transactions"):
            is_compacted = COMPACTED_TRANSACTIONS in self.features
            configs = self._compacted if is_compacted else SMALL_SEGMENTS
            await self.create(context, TRANSFERS, PARTITIONS, configs)
            others += [
                Transactor(context, TRANSFERS, PARTITIONS, name, has_keys=is_compacted)
                for name in ("t0", "t1")
            ]
        if self.has("compaction"):
            await self.create(context, STATE, 1, self._compacted)
            others.append(table.Table(context, STATE, cluster.world.rng(STATE)))
        features = FeatureClients(self, context, replicas)
        await features.prepare()
        await _act(context, self, replicas, wheres, pause_s, others, features)
        for where in wheres:
            await read(context, where, rng, to_end=True)
        for each in others:
            await each.check()
        if self.seed % SILENT_SEEDS == 0 and AGE not in self.features:  # whose timers are short
            await _silence(cluster)
            model.count("an idle cluster is quiet")
        await look_at_topics(context)
        await check_settled(replicas)
        if await features.check():
            await check_settled(replicas)
        await compare_metadata_logs(cluster)
        model.count("the metadata logs agree", times=self.nodes > 1)


async def inject(context: Context, fault: Fault) -> None:
    """Inject a fault or make a mistake at its time, and end it."""
    if fault.kind in MISTAKE_KINDS:
        await context.mistakes.make(fault)
    else:
        await befall(context.cluster, fault)
        context.model.count(f"fault: {BLACKOUT}", times=fault.kind == BLACKOUT)


async def check_settled(replicas: Replicas) -> None:
    """Wait until all replicas are in sync, and compare them. Call it after the last write."""
    # What was sent over a slow link may still be on its way.
    await until_none(lambda: replicas.missing or replicas.behind or replicas.differing_transactions)
    replicas.check_equal()


async def _act(
    context: Context,
    storm: RecordStorm,
    replicas: Replicas,
    wheres: list[Where],
    pause_s: float,
    others: list[Transactor | table.Table],
    features: FeatureClients,
) -> None:
    """Run clients and faults, until the faults are over and the clients have finished."""
    cluster, finish = context.cluster, context.finish
    async with trio.open_nursery() as clients:
        for each in others:
            clients.start_soon(each.run)
        _start_clients(clients, context, storm, wheres, pause_s)
        features.start(clients)
        await storm.disturb(context, clients)
        await _calm(cluster)
        await trio.sleep(AFTERMATH_S)
        finish.set()
        clients.cancel_scope.deadline = trio.current_time() + CALM_S
        await until_none(lambda: replicas.missing)
    if clients.cancel_scope.cancelled_caught:
        raise Violation(f"clients are not done {CALM_S:g} s after the last fault")


def _start_clients(
    clients: trio.Nursery, context: Context, storm: RecordStorm, wheres: list[Where], pause_s: float
) -> None:
    """Start the clients that report their observations to the model."""
    rng = context.cluster.world.rng
    for i, where in enumerate([*wheres, wheres[0]] if storm.has("more producers") else wheres):
        clients.start_soon(Producer(context, where, f"p{i}", rng(f"p{i}"), pause_s).run)
    for i, where in enumerate(wheres):
        clients.start_soon(read, context, where, rng(f"reader of {where}"))
        if storm.has("acks=1"):
            clients.start_soon(write_carelessly, context, where, f"c{i}", rng(f"c{i}"))
        if storm.has("readers of followers"):
            clients.start_soon(read_followers, context, where, rng(f"followers of {where}"))
    if storm.has("group"):
        for name in ("m0", "m1"):
            clients.start_soon(consume, context, "readers", TOPIC, name, rng(name))
    if storm.has("lone commits"):
        clients.start_soon(commit_alone, context, "alone", wheres[0])
        for node in context.cluster.nodes if context.has_others else ():
            clients.start_soon(ask_for_offset, context, "alone", node.name)
    if storm.has("topic changes"):
        change = renew_topics if context.has_others else change_topics
        clients.start_soon(change, context, "passing", rng("topics"))
    if storm.has("moves"):
        clients.start_soon(move_replicas, context, wheres[0], REPLICAS, rng("moves"))


async def _calm(cluster: SimCluster) -> None:
    await heal(cluster)
    await cluster.ready()


async def compare_metadata_logs(cluster: SimCluster) -> None:
    """Check that the metadata logs of all nodes agree. Call it after the last fault.

    What a slow link still holds back can cause an election, after which the old leader discards
    its uncommitted records. So those are compared only once all logs end in the same epoch.
    A record that any node has applied by now must reach all others unchanged.
    """
    quorum = Quorum(cluster)
    applied = max(node.image.offset for node in cluster.nodes if node.image)

    def unsettled() -> str:
        quorum.look()
        epochs = {node.raft.log.last_epoch if node.raft else None for node in cluster.nodes}
        if len(epochs) > 1:
            return f"the metadata logs end in the epochs {epochs}"
        behind = [x.name for x in cluster.nodes if x.image is None or x.image.offset < applied]
        if behind:
            return f"{behind[0]} has not applied the metadata up to {applied}"
        return f"{name} has other metadata" if (name := quorum.differing()) else ""

    await until_none(unsettled)
    quorum.compare_to_the_end()


async def _silence(cluster: SimCluster) -> None:
    """Check that an idle cluster sends few bytes and takes few turns."""
    await trio.sleep(SETTLE_S)
    cluster.world.pausing_share = 0.0  # each injected pause would count as a turn of the node
    sent = cluster.network.sent_bytes
    turns = [node.process.turns for node in cluster.nodes if node.process is not None]
    await trio.sleep(SILENCE_S)
    sent = cluster.network.sent_bytes - sent
    if sent > (len(cluster.nodes) - 1) * IDLE_BYTES_A_S_MAX * SILENCE_S:
        raise Violation(f"{sent} bytes were sent in {SILENCE_S:g} s with no client there")
    turns_a_s_max = IDLE_TURNS_A_S_MAX + FOLLOWING_TURNS_A_S_MAX * (len(cluster.nodes) - 1)
    for node, before in zip(cluster.nodes, turns, strict=True):
        assert node.process is not None
        if node.process.turns - before > turns_a_s_max * SILENCE_S:
            raise Violation(f"{node.name} took {node.process.turns - before} turns while idle")
