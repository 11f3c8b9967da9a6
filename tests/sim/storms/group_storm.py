"""The disturbances that all simulations of consumer, share and streams groups have in common.

Beside the random faults, an operator moves replicas and deletes records, and retention runs. When
the faults are over, one node falls silent. The groups must work again soon after it is replaced,
which is well before a request to it times out.
"""

from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, ClassVar, Protocol

import trio

from kbroker.client.errors import Disconnected
from kbroker.compat.kit import request_for
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.wire.messages import elect_leaders
from tests.sim.checks import audit
from tests.sim.checks.model import Violation
from tests.sim.checks.replicas import Replicas
from tests.sim.clients.common import AGAIN_S, ASKING_S, MAY_PASS, WHOLE_S, Context, call
from tests.sim.faults.drawn import heal
from tests.sim.simulator.broker import ConnectionEnded

from .record_storm import OF_A_CLUSTER, REPLICAS, RecordStorm

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Iterator, Sequence

    from kbroker.broker.partitions.partition import Partition
    from tests.sim.checks.audit import Expected
    from tests.sim.checks.model import Where
    from tests.sim.simulator.broker import Caller
    from tests.sim.simulator.cluster import Node

RETENTION = {"internal.segment.bytes": "2000", "retention.bytes": "3000"}
OPERATOR_PAUSE_S = 3.0  # at most, between two moves or two deletions
FENCED_S = 30.0  # within which a silent node must be fenced, even if it was the controller
PROMPT_S = 15.0  # within which the groups must work after that


class GroupContext(Context):
    """A context whose clients leave a silent node when it is fenced, so that only brokers wait."""

    def __init__(self, context: Context) -> None:
        super().__init__(context.cluster, context.model, context.finish, context.features)
        self.is_calm = False  # the random faults are over
        self._shunned: Node | None = None
        self._waiting: dict[trio.CancelScope, str | None] = {}  # with the host, if it is known

    def shun(self, node: Node | None) -> None:
        self._shunned = node
        for scope, host in self._waiting.items():
            if node is not None and host in (node.name, None):
                scope.cancel()

    def replicas_of(self, where: Where) -> list[Partition]:
        nodes = self.cluster.nodes
        return [
            each for node in nodes for each in node.partitions if (each.topic, each.index) == where
        ]

    def _node_ids(self) -> list[int]:
        return [
            each for each in super()._node_ids() if self.cluster.node(each) is not self._shunned
        ]

    @contextmanager
    def _until_shunned(self, host: str | None, error: Exception) -> Iterator[None]:
        if self._shunned is None or host != self._shunned.name:
            with trio.CancelScope() as scope:
                self._waiting[scope] = host
                try:
                    yield
                    return
                finally:
                    del self._waiting[scope]
        raise error

    @asynccontextmanager
    async def caller(self, host: str, port: int) -> AsyncIterator[Caller]:
        with self._until_shunned(host, ConnectionEnded()):
            async with super().caller(host, port) as caller:
                yield caller

    @asynccontextmanager
    async def client(self) -> AsyncIterator[Any]:
        with self._until_shunned(None, Disconnected("A node is silent.")):
            async with super().client() as client:
                yield client


class Work(Protocol):
    """Clients of a group."""

    name: str
    progress_s: float  # when they last got a commit or an acknowledgement confirmed

    async def run(self) -> None: ...


@dataclass(frozen=True)
class GroupStorm(RecordStorm):
    OF_GROUPS: ClassVar[tuple[str, ...]]  # the invariants of this kind of group

    nodes: int = REPLICAS + 1
    clients: tuple[str, ...] = ()

    @property
    def possible_features(self) -> tuple[str, ...]:
        return OF_A_CLUSTER  # share groups need more rights than ClusterAction

    @property
    def comparisons(self) -> Expected:
        return (
            audit.OF_RECORDS
            | self.comparisons_of_features
            | audit.of_replicas("ordinary", "retention", "internal")
            | audit.expected("the log start moves only for a reason", kinds=("retention",))
            | audit.expected("groups go on without a silent node", *self.OF_GROUPS)
        )

    def settings_of(self, node_id: int) -> dict[str, str]:
        return super().settings_of(node_id) | {
            "log.initial.task.delay.ms": "0",
            "log.retention.check.interval.ms": "2000",
        }

    async def disturb_groups(
        self,
        context: Context,
        clients: trio.Nursery,
        *,
        own: GroupContext,
        work: Sequence[Work],
        read: Sequence[Where],
        state: Sequence[Where] = (),
    ) -> None:
        """Run `work`, which reads the partitions `read`, through all disturbances."""
        for each in work:
            clients.start_soon(each.run)
        coordinators = [(CONSUMER_OFFSETS, 0), (CONSUMER_OFFSETS, 1), *state]
        clients.start_soon(_move_replicas, own, read, coordinators)
        clients.start_soon(_delete_records, own, read)
        await super().disturb(context, clients)
        cluster = context.cluster
        await heal(cluster)
        if any(fault.kind == "slow" for fault in self.all_faults):
            # Late heartbeats can still end sessions. The silent node would not be the only one out,
            # and could be the last member of an ISR.
            await trio.sleep(int(self.settings_of(1)["broker.session.timeout.ms"]) / 1000)
        replicas = Replicas(cluster)
        await _require(lambda: replicas.missing, WHOLE_S, "the last fault")
        own.is_calm = True
        node = cluster.world.rng("silent node").choice(cluster.nodes)
        node.pause()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.during_silence, own)
            await _require(lambda: _unfenced(own, node), FENCED_S, f"{node.name} fell silent")
            own.shun(node)
            fenced_s = trio.current_time()
            await _require(
                lambda: ", ".join(f"{e.name} is stuck" for e in work if e.progress_s < fenced_s),
                PROMPT_S,
                f"{node.name} was replaced",
            )
        context.model.count("groups go on without a silent node")
        await trio.sleep(ASKING_S)  # a request that follows the new commits then waits at the node
        own.shun(None)
        node.resume()

    async def during_silence(self, context: GroupContext) -> None:
        """Run further clients, from the moment at which a node falls silent."""


async def _require(lacking: Callable[[], str], within_s: float, since: str) -> None:
    deadline_s = trio.current_time() + within_s
    while what := lacking():
        if trio.current_time() > deadline_s:
            raise Violation(f"{within_s:g} s after {since}, {what}")
        await trio.sleep(AGAIN_S)


def _unfenced(context: Context, silent: Node) -> str:
    for node in context.cluster.nodes:
        if node is not silent and node.image and not node.image.brokers[silent.id].fenced:
            return f"{node.name} does not know that it is fenced"
    return ""


async def _move_replicas(context: Context, *kinds: Sequence[Where]) -> None:
    """Give partitions other replicas, and sometimes elect the first. Both steps may be refused."""
    rng = context.cluster.world.rng("moves under groups")
    node_ids = [node.id for node in context.cluster.nodes]
    while not context.finish.is_set():
        await trio.sleep(rng.uniform(0, OPERATOR_PAUSE_S))
        name, index = rng.choice(rng.choice(kinds))
        with suppress(*MAY_PASS):
            async with context.any_node() as node:
                await call(
                    node, request_for.reassign(name, {index: rng.sample(node_ids, REPLICAS)})
                )
                if rng.random() < 0.6:
                    wanted = [elect_leaders.TopicPartitions(topic=name, partitions=[index])]
                    await call(node, elect_leaders.ElectLeadersRequest(topic_partitions=wanted))


async def _delete_records(context: GroupContext, read: Sequence[Where]) -> None:
    """Delete some of the oldest records, whether or not the groups have read them."""
    rng = context.cluster.world.rng("deletions under groups")
    while not context.finish.is_set():
        await trio.sleep(rng.uniform(0, OPERATOR_PAUSE_S))
        where = rng.choice(read)
        for replica in context.replicas_of(where)[:1]:
            start, end = replica.log_start_offset, replica.high_watermark
            offset = rng.randint(start, max(start, (start + end) // 2))
            request = request_for.delete_records(where[0], offset, partition=where[1], timeout_ms=0)
            context.model.may_delete(where, offset)
            with suppress(*MAY_PASS):
                async with context.leader(where) as leader:
                    await call(leader, request)
