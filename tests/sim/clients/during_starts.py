"""A client that deletes, creates and extends topics whenever a node is starting.

A start takes a fraction of a second, so changes at random times almost never meet one.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

import trio

from kbroker.compat.kit import request_for
from kbroker.wire.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from tests.sim.simulator.cluster import CALL_S, PORT

from .common import ANSWER_S, MAY_PASS, call

if TYPE_CHECKING:
    from random import Random

    from tests.sim.checks.replicas import Replicas
    from tests.sim.simulator.cluster import Node

    from .common import Context

TOPICS = ("brief0", "brief1", "brief2")
PARTITIONS = 3
STEP_S = 0.01  # between two looks at a start, and at most between two changes
SLOW_CALL_S = (0.0001, 0.002)
TIMEOUT_MS = 1000


class DuringStarts:
    """Its topics have these `configs`, and a replica on every node."""

    def __init__(self, context: Context, replicas: Replicas, configs: dict[str, str]) -> None:
        self._context = context
        self._replicas = replicas
        self._configs = configs

    async def prepare(self) -> None:
        """Create the topics. Call it before the faults."""
        for topic in TOPICS:
            self._context.model.configs.request(topic, self._configs)
            async with self._context.any_node() as caller:
                await call(caller, self._creation(topic))

    async def run(self) -> None:
        """Work until the run finishes."""
        context = self._context
        rng = context.cluster.world.rng("changes during starts")
        async with trio.open_nursery() as nursery:
            self._replicas.on_start = lambda node: nursery.start_soon(self._meet_start, node, rng)
            try:
                await context.finish.wait()
            finally:
                self._replicas.on_start = None

    async def _meet_start(self, node: Node, rng: Random) -> None:
        """Slow a node's disk until it has started, as if it had many logs, and change topics."""
        node.disk.call_s = SLOW_CALL_S
        async with trio.open_nursery() as changes:
            try:
                await self._send_changes(node, changes, rng)
                await node.settled()
            finally:
                node.disk.call_s = CALL_S

    async def _send_changes(self, node: Node, nursery: trio.Nursery, rng: Random) -> None:
        """Change each topic once, most often just behind the node's registration."""
        if rng.random() < 0.8:
            earlier = self._broker_epoch(node)
            with trio.move_on_after(ANSWER_S):
                while self._broker_epoch(node) <= earlier:  # noqa: ASYNC110 - no node signals it
                    await trio.sleep(STEP_S)
        for topic in TOPICS:
            serving = [each for each in self._context.cluster.nodes if each.is_ready]
            if node.is_ready or not serving:
                return
            nursery.start_soon(self._change, topic, rng.choice(serving), rng)
            await trio.sleep(rng.uniform(0, STEP_S))

    def _broker_epoch(self, node: Node) -> int:
        images = filter(None, (each.image for each in self._context.cluster.nodes))
        return max((x.brokers[node.id].epoch for x in images if node.id in x.brokers), default=-1)

    async def _change(self, topic: str, asked: Node, rng: Random) -> None:
        exists = asked.image is not None and topic in asked.image.topics
        with suppress(*MAY_PASS):
            async with self._context.caller(asked.name, PORT) as caller:
                self._context.model.count("fault: a topic changes during a start")
                await call(caller, self._change_of(topic, rng) if exists else self._creation(topic))
                if exists and rng.random() < 0.7:
                    await call(caller, self._creation(topic))

    def _change_of(self, topic: str, rng: Random) -> object:
        if rng.random() < 0.2:
            more = CreatePartitionsTopic(name=topic, count=PARTITIONS + 1, assignments=None)
            return CreatePartitionsRequest(topics=[more], timeout_ms=TIMEOUT_MS)
        return DeleteTopicsRequest(topics=[DeleteTopicState(name=topic)], timeout_ms=TIMEOUT_MS)

    def _creation(self, topic: str) -> object:
        nodes = len(self._context.cluster.nodes)
        return request_for.create_topic(
            topic, PARTITIONS, nodes, configs=self._configs, timeout_ms=TIMEOUT_MS
        )
