"""Transactions and offset commits under the faults of `faults/aimed.py`.

Most partitions begin on one leader with different followers. So one request often waits for several
partitions, of which some change leader while the others stall.
"""

from dataclasses import dataclass
from random import Random
from typing import TYPE_CHECKING

import trio

from kbroker.controller.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from tests.sim.checks import audit
from tests.sim.clients.common import Context
from tests.sim.clients.producer import Producer
from tests.sim.clients.topics import create_on
from tests.sim.faults.aimed import CONTROLLER, MOMENTS, Moments, aimed_faults_of, strike
from tests.sim.faults.drawn import STORM_S
from tests.sim.faults.features import AUTHORIZER

from .record_storm import OF_A_CLUSTER, PARTITIONS, TRANSFERS, RecordStorm, inject

if TYPE_CHECKING:
    from tests.sim.checks.audit import Expected
    from tests.sim.checks.model import Model
    from tests.sim.faults.drawn import Fault
    from tests.sim.simulator.cluster import SimCluster

PLAIN_PAUSE_S = 1.0


@dataclass(frozen=True)
class AimedStorm(RecordStorm):
    """Three brokers have the replicas, and a fourth is the controller."""

    nodes: int = CONTROLLER
    clients: tuple[str, ...] = ("transactions", "lone commits")

    def _own_faults(self) -> tuple[Fault, ...]:
        return (*aimed_faults_of(self.seed), *self.faults_of_features(STORM_S))

    @property
    def possible_features(self) -> tuple[str, ...]:
        return (
            AUTHORIZER,
            *OF_A_CLUSTER,
        )  # compaction needs keys, which plain records lack

    @property
    def comparisons(self) -> Expected:
        wanted = (
            audit.OF_RECORDS
            | audit.OF_TRANSACTIONS
            | audit.OF_AUTHORIZER
            | self.comparisons_of_features
        )
        return wanted | audit.of_replicas("ordinary", "internal")

    @property
    def voters(self) -> tuple[int, ...]:
        return (CONTROLLER,)

    async def happen(self, cluster: SimCluster, model: Model) -> None:
        await cluster.ready()
        context = Context(cluster, model, trio.Event())
        for topic in (CONSUMER_OFFSETS, TRANSACTION_STATE):
            await self.create(context, topic, PARTITIONS, {"cleanup.policy": "compact"})
        await super().happen(cluster, model)

    async def create(
        self, context: Context, topic: str, partitions: int, configs: dict[str, str]
    ) -> None:
        rng = Random(f"{self.seed} replicas of {topic}")
        count = rng.choice((2, 2, 3))
        assignments = []
        for index in range(partitions):
            brokers = [1, 2, 3] if index % 2 else [1, 3, 2]
            if rng.random() < (0.6 if topic == TRANSACTION_STATE else 0.2):
                rng.shuffle(brokers)
            assignments.append(brokers[:count])
        await create_on(context, topic, assignments, self.topic_configs(configs))

    async def disturb(self, context: Context, clients: trio.Nursery) -> None:
        cluster = context.cluster
        # Plain records take the offsets of the markers that a new leader lacks.
        for index in range(PARTITIONS):
            name = f"plain{index}"
            rng = cluster.world.rng(name)
            clients.start_soon(Producer(context, (TRANSFERS, index), name, rng, PLAIN_PAUSE_S).run)
        moments = Moments(cluster)
        with moments.watching():
            async with trio.open_nursery() as faults:
                for fault in self.all_faults:
                    if fault.kind in MOMENTS:
                        faults.start_soon(strike, cluster, moments, fault)
                    else:
                        faults.start_soon(inject, context, fault)
