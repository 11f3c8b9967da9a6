"""Random faults under a quorum: one to five voters, which come and go, brokers on the same nodes or
on others, and snapshots that replace logs.

Clients create and delete topics, ask for producer ids and change who votes. Nothing is replicated
but the metadata, so a run takes little time.
"""

from dataclasses import dataclass
from functools import cached_property, partial
from random import Random
from typing import TYPE_CHECKING, Literal, NamedTuple

import trio

from kbroker.client.admin import cluster_state
from kbroker.client.errors import ClientError, error_code
from kbroker.common.releases.release import RELEASES
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_raft_voter import (
    AddRaftVoterResponse,
)
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from kbroker.wire.messages.remove_raft_voter import (
    RemoveRaftVoterRequest,
    RemoveRaftVoterResponse,
)
from tests.sim.checks import audit
from tests.sim.checks.model import Violation
from tests.sim.checks.quorum import Quorum
from tests.sim.clients.topics import create_at_once, delete_for_good, see_to
from tests.sim.faults.drawn import Fault, befall, faults_of, heal, started, syncs
from tests.sim.simulator.voters import LISTENER, PORT, add_voter, directory, initial_voters
from tests.sim.storm import Storm

if TYPE_CHECKING:
    from contextlib import AbstractAsyncContextManager

    from kbroker.client.cluster import Cluster
    from tests.sim.checks.audit import Expected
    from tests.sim.checks.model import Model
    from tests.sim.simulator.cluster import Node, SimCluster

STORM_S = 5.0
AGAIN_S = 0.1
STRANDED_S = 1.0  # between two looks for a removed controller that cannot follow
CALM_S = 90.0  # after the last fault, for clients to finish and all voters to return
SAME_S = 10.0  # after that, for all nodes to have the same metadata and serve clients

Role = Literal["broker,controller", "controller", "broker"]

# Expected results of a voter change, which may have been applied already.
CHANGES = (ErrorCode.NONE, ErrorCode.DUPLICATE_VOTER, ErrorCode.VOTER_NOT_FOUND)


class Layout(NamedTuple):
    """The roles of a cluster's nodes. Nodes 1 to `voters` are the initial voters."""

    voters: int
    roles: tuple[Role, ...]  # of each node
    is_dynamic: bool  # whether the voters may change (KIP-853)
    joins: bool  # whether controllers make themselves voters

    @classmethod
    def of(cls, seed: int) -> Layout:
        rng = Random(f"{seed} layout")
        voters = rng.choice((1, 3, 3, 3, 5))
        controller: Role = rng.choice(("broker,controller", "controller"))
        is_dynamic = rng.random() < 0.6
        spare = rng.randint(0, 1) if is_dynamic else 0
        brokers = rng.randint(0, 1) + (controller == "controller")
        roles: list[Role] = [controller] * (voters + spare) + ["broker"] * brokers
        return cls(voters, tuple(roles), is_dynamic, rng.random() < 0.5)

    def with_role(self, role: str) -> list[int]:
        return [i for i, each in enumerate(self.roles, 1) if role in each]


@dataclass(frozen=True)
class QuorumStorm(Storm):
    """A simulation of the quorum. `of` derives the number of nodes from the seed."""

    @classmethod
    def of(cls, seed: int, faults: tuple[Fault, ...] | None = None) -> QuorumStorm:
        return cls(seed, faults, len(Layout.of(seed).roles))

    @cached_property
    def layout(self) -> Layout:
        layout = Layout.of(self.seed)
        can_join = "controller.quorum.auto.join.enable" in RELEASES[self.release].keys("BROKER")
        return layout._replace(joins=layout.joins and can_join)

    def _own_faults(self) -> tuple[Fault, ...]:
        faults = list(faults_of(self.seed, self.nodes, STORM_S))
        rng = Random(f"{self.seed} disks")
        if self.layout.is_dynamic and rng.random() < 0.5:
            at_s = round(rng.uniform(0, STORM_S), 3)
            faults.append(
                Fault(at_s, "new disk", 0.0, rng.choice(self.layout.with_role("controller")))
            )
        return tuple(faults)

    @property
    def comparisons(self) -> Expected:
        return audit.expected(
            "a quorum has one leader in each epoch",
            "nodes have the same committed metadata",
            "producer ids are unique",
            "a created topic is listed",
            "a deleted topic is not listed",
        )

    def settings_of(self, node_id: int) -> dict[str, str]:
        role, name = self.layout.roles[node_id - 1], f"node{node_id}"
        listeners = {
            "broker": f"PLAINTEXT://{name}:9092",
            "controller": f"{LISTENER}://{name}:{PORT}",
        }
        settings = {
            "process.roles": role,
            "listeners": ",".join(listeners[each] for each in role.split(",")),
            "offsets.topic.num.partitions": "1",
        }
        addresses = [f"node{i}:{PORT}" for i in self.layout.with_role("controller")]
        if self.layout.is_dynamic:
            settings["controller.quorum.bootstrap.servers"] = ",".join(addresses)
            settings["controller.quorum.auto.join.enable"] = str(
                self.layout.joins and "controller" in role
            ).lower()
        else:
            voters = (f"{i}@{address}" for i, address in enumerate(addresses, 1))
            settings["controller.quorum.voters"] = ",".join(voters)
        rng = Random(f"{self.seed} settings")
        settings["broker.session.timeout.ms"] = rng.choice(("3000", "9000"))
        settings["internal.metadata.log.segment.bytes"] = rng.choice(("2000", "1000000"))
        settings["metadata.log.max.record.bytes.between.snapshots"] = rng.choice(
            ("1000", "5000", "20000000")
        )
        settings["metadata.max.retention.bytes"] = rng.choice(("1000", "100000000"))
        settings["controller.quorum.fetch.snapshot.max.bytes"] = "500"
        return settings

    def prepare(self, node: Node) -> None:
        if self.layout.is_dynamic:
            self.format(node)

    def format(self, node: Node) -> None:
        """Format a new disk. Only the initial voters are given the voter set."""
        node.format(initial_voters(node, () if node.lives else range(1, self.layout.voters + 1)))

    async def happen(self, cluster: SimCluster, model: Model) -> None:
        await cluster.ready()
        quorum = Quorum(cluster, model)
        clients = Clients(cluster, model, self.layout)
        async with trio.open_nursery() as watchers:
            watchers.start_soon(quorum.watch)
            await self._act(cluster, clients, quorum)
            await _settle(cluster, quorum)
            watchers.cancel_scope.cancel()
        await clients.look_at_topics()
        if self.seed // 2 % 4 == 0:
            await self._begin_again(cluster)
            await _settle(cluster, quorum)
            quorum.look()
            await clients.look_at_topics()

    async def _begin_again(self, cluster: SimCluster) -> None:
        """Crash and restart all nodes. Cut the power only for seeds without failed syncs."""
        rng = cluster.world.rng("end")
        for node in cluster.nodes:
            if syncs(self.seed):
                node.lose_power(rng)
            else:
                node.kill()
        for node in rng.sample(cluster.nodes, len(cluster.nodes)):
            node.start()
        await cluster.ready()

    async def _act(self, cluster: SimCluster, clients: Clients, quorum: Quorum) -> None:
        async with trio.open_nursery() as nursery:
            for i in range(2):
                nursery.start_soon(clients.renew_topics, f"t{i}")
            nursery.start_soon(clients.take_producer_ids)
            if self.layout.is_dynamic:
                nursery.start_soon(clients.change_voters)
            async with trio.open_nursery() as faults:
                faults.start_soon(trio.sleep, STORM_S)
                for fault in self.all_faults:
                    if fault.kind == "new disk":
                        faults.start_soon(self._replace_disk, cluster, fault, clients, quorum)
                    else:
                        faults.start_soon(befall, cluster, fault)
            nursery.cancel_scope.deadline = trio.current_time() + CALM_S
            await heal(cluster)
            clients.finish.set()
            if self.layout.is_dynamic:
                await self._format_stranded(cluster, clients, quorum)
        if nursery.cancel_scope.cancelled_caught:
            raise Violation(f"clients are not done {CALM_S:g} s after the last fault")

    async def _replace_disk(
        self, cluster: SimCluster, fault: Fault, clients: Clients, quorum: Quorum
    ) -> None:
        await trio.sleep(fault.at_s)
        node = cluster.node(fault.node)
        if not quorum.may_lose(node, clients.directories, clients.leaving):
            return
        await self._start_empty(node, clients)

    async def _format_stranded(self, cluster: SimCluster, clients: Clients, quorum: Quorum) -> None:
        """Format each removed controller whose epoch is above the leader's, until all are voters.

        As on Apache Kafka, such a node can never follow that leader.
        """
        while not clients.has_all_voters:
            await trio.sleep(STRANDED_S)
            for node in map(cluster.node, clients.directories):
                leader, raft = quorum.leader, node.raft
                if leader is None or raft is None or not leader.may_change_voters:
                    continue
                if raft.epoch > leader.epoch and node.id not in leader.voters.ids:
                    await self._start_empty(node, clients)

    async def _start_empty(self, node: Node, clients: Clients) -> None:
        node.kill()
        node.replace_disk()
        self.format(node)
        clients.directories[node.id] = directory(node.id, node.lives)
        await started(node)


async def _settle(cluster: SimCluster, quorum: Quorum) -> None:
    """Wait until all nodes serve clients and have the same metadata."""
    # A broker that lost its power may have to wait for the end of its last session.
    with trio.fail_after(CALM_S):
        await cluster.ready()
    deadline = trio.current_time() + SAME_S
    while what := _unsettled(cluster, quorum):
        if trio.current_time() > deadline:
            raise Violation(f"{SAME_S:g} s after all clients {what}")
        await trio.sleep(AGAIN_S)


def _unsettled(cluster: SimCluster, quorum: Quorum) -> str:
    """Describe a node that has not recovered yet, or return "" if all have."""
    if name := quorum.differing():
        return f"{name} has other metadata"
    # A broker whose disk was full catches up first, and is unfenced only by a later heartbeat.
    for node in cluster.nodes:
        if node.is_suspended:
            return f"{node.name} turns clients away"
    return ""


class Clients:
    """The simulation's clients, which retry through all faults until they are told to finish."""

    def __init__(self, cluster: SimCluster, model: Model, layout: Layout) -> None:
        self.finish = trio.Event()
        controllers = layout.with_role("controller")
        self.directories = {i: directory(i, 0) for i in controllers}  # of their disks now
        self.has_all_voters = False  # at the end
        self.leaving: list[int] = []  # the voter of each removal that may still be applied
        self._cluster = cluster
        self._model = model
        self._brokers = layout.with_role("broker")
        self._rng = cluster.world.rng("clients")
        self._producer_ids: set[int] = set()

    def _client(self) -> AbstractAsyncContextManager[Cluster]:
        """Connect to the brokers in a random order. Raises ClientError."""
        return self._cluster.client(*self._rng.sample(self._brokers, len(self._brokers)))

    async def renew_topics(self, name: str) -> None:
        """Create topics, each of another name, and delete some of them."""
        number = 0
        while not self.finish.is_set():
            each, number = f"{name}{number}", number + 1
            self._model.topic_is(each, None)
            create = partial(create_at_once, name=each, rng=self._rng)
            is_certain = await see_to(self._client, each, True, create)
            is_kept = not is_certain or self._rng.random() < 0.5
            if not is_kept:
                await delete_for_good(self._cluster, self._client, each)
            self._model.topic_is(each, is_kept)
            await trio.sleep(self._rng.uniform(0, 0.5))

    async def look_at_topics(self) -> None:
        """Check that each broker lists exactly the topics that should exist."""
        for broker in self._brokers:
            async with self._cluster.client(broker) as client:
                response = await client.refresh(None)
            names = [topic.name or "" for topic in response.topics]
            self._model.listed(names, self._model.topics)

    async def take_producer_ids(self) -> None:
        """Request producer ids, and check that none is given out twice."""
        while not self.finish.is_set():
            try:
                async with self._client() as client:
                    given = await client.ask_any(
                        InitProducerIdRequest(transactional_id=None), InitProducerIdResponse
                    )
                if not given.error_code:
                    self._model.count("producer ids are unique", times=bool(self._producer_ids))
                    if given.producer_id in self._producer_ids:
                        raise Violation(f"two producers have the id {given.producer_id}")
                    self._producer_ids.add(given.producer_id)
            except ClientError:
                pass
            await trio.sleep(self._rng.uniform(0, 1))

    async def change_voters(self) -> None:
        """Add and remove voters at random. At the end, make every controller a voter."""
        while True:
            is_last = self.finish.is_set()
            try:
                async with self._client() as client:
                    quorum = await cluster_state.describe_quorum(client)
                    voters = {
                        each.replica_id: each.replica_directory_id for each in quorum.current_voters
                    }
                    if is_last and voters == self.directories:
                        self.has_all_voters = True
                        return
                    await self._change(client, voters, is_last=is_last)
            except ClientError:
                pass
            await trio.sleep(AGAIN_S if is_last else self._rng.uniform(0, 2))

    async def _change(self, client: Cluster, voters: dict[int, bytes], *, is_last: bool) -> None:
        outdated = [i for i in voters if voters[i] != self.directories[i]]
        absent = [i for i in self.directories if i not in voters]
        removes = bool(outdated) if is_last else self._rng.random() < 0.5
        response: AddRaftVoterResponse | RemoveRaftVoterResponse
        if removes:
            voter = self._rng.choice(outdated or sorted(voters))
            self.leaving.append(voter)
            response = await client.ask_any(
                RemoveRaftVoterRequest(
                    cluster_id=None, voter_id=voter, voter_directory_id=voters[voter]
                ),
                RemoveRaftVoterResponse,
            )
            if response.error_code != ErrorCode.REQUEST_TIMED_OUT:
                self.leaving.remove(voter)
        elif absent:
            voter = self._rng.choice(absent)
            response = await client.ask_any(
                add_voter(voter, self.directories[voter]),
                AddRaftVoterResponse,
            )
        else:
            return
        code = error_code(response.error_code)
        if not (code in CHANGES or code.retriable):
            raise Violation(f"the voters cannot change: {code.name}, {response.error_message}")
