"""The clients that a seed's features add to any simulation with records or groups."""

from functools import partial
from typing import TYPE_CHECKING

from kbroker.controller.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from tests.sim.clients import idlers, pipelines
from tests.sim.clients.common import GROUP_KEY, TRANSACTION_KEY, until_none
from tests.sim.clients.during_starts import DuringStarts
from tests.sim.clients.operator.operator import Operator
from tests.sim.faults.age import high_offsets
from tests.sim.faults.features import AGE, BUSY_STARTS, OPERATOR, PIPELINES

if TYPE_CHECKING:
    import trio

    from tests.sim.checks.replicas import Replicas
    from tests.sim.clients.common import Context

    from .record_storm import RecordStorm


class FeatureClients:
    """Without those features, it does nothing and takes no turn."""

    def __init__(self, storm: RecordStorm, context: Context, replicas: Replicas) -> None:
        self._storm = storm
        self._context = context
        self._replicas = replicas
        self._is_aged = AGE in storm.features
        self._operator = self._during_starts = None
        self._pipelines = pipelines.Pipelines(context) if PIPELINES in storm.features else None
        if BUSY_STARTS in storm.features:
            self._during_starts = DuringStarts(context, replicas, storm.topic_configs({}))
        if OPERATOR in storm.features:
            self._operator = Operator(context, replicas, storm.topic_configs)

    async def prepare(self) -> None:
        """Create the clients' topics. Call it before the faults."""
        context = self._context
        if self._is_aged:
            wheres = [idlers.WHERE, (CONSUMER_OFFSETS, 0), (TRANSACTION_STATE, 0)]
            new = [each for each in wheres if each[0] not in context.model.topics]
            with high_offsets(context.cluster, new):
                await self._storm.create(context, idlers.TOPIC, 1, {"retention.ms": "5000"})
                async with context.client() as client:  # this creates the internal topics
                    for key_type in (GROUP_KEY, TRANSACTION_KEY):
                        await client.retry(partial(client.coordinator, idlers.PREFIX, key_type))
                await until_none(lambda: self._replicas.unopened)
        if self._operator:
            await self._operator.prepare()
        if self._during_starts:
            await self._during_starts.prepare()
        if self._pipelines:
            configs = {"internal.segment.bytes": "3000"}
            await self._storm.create(context, pipelines.TOPIC, len(pipelines.WHERES), configs)

    def start(self, clients: trio.Nursery) -> None:
        if self._is_aged:
            clients.start_soon(idlers.come_and_go, self._context)
        if self._operator:
            clients.start_soon(self._operator.run)
        if self._during_starts:
            clients.start_soon(self._during_starts.run)
        if self._pipelines:
            self._pipelines.start(clients)

    async def check(self) -> bool:
        """Make the last checks, when all replicas are in sync. Return whether that has written."""
        if self._pipelines:
            await self._pipelines.check()
        if self._operator:
            await self._operator.check()
        if self._is_aged:
            await idlers.let_a_week_pass(self._context)
        return self._is_aged
