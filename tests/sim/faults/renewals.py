"""An operator deletes a topic and creates it again at a bad moment, which may cost nothing.

The topic's name may change its case, which matters on a file system that ignores case.
"""

from typing import TYPE_CHECKING

import trio

from kbroker.compat.kit import request_for
from kbroker.wire.messages import alter_replica_log_dirs as log_dirs
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from tests.sim.clients.common import call
from tests.sim.clients.operator.facts import demand
from tests.sim.simulator.cluster import MORE_DATA, PORT
from tests.sim.simulator.disk import reported_path

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from random import Random

    from tests.sim.clients.common import Context
    from tests.sim.simulator.cluster import Node

WHILE_DOWN = "a topic is created again while a broker is down"
WHILE_FULL = "a topic is created again while a log directory is full"
NAMES = ("recreated", "Recreated")
APPLIED_S = 0.3  # in which a working broker applies a change


class Renewals:
    """Renews a topic that is on all nodes. `start` starts a node unless it runs."""

    def __init__(
        self, context: Context, start: Callable[[Node], Awaitable[None]], configs: dict[str, str]
    ) -> None:
        self._context = context
        self._start = start
        self._configs = configs
        for name in NAMES:
            context.model.configs.request(name, configs)

    async def while_down(self, node: Node, for_s: float, rng: Random) -> None:
        """Kill a broker that has begun to move the topic's log, and renew the topic without it."""
        name = await self._renew(rng)
        for log_dir in node.log_dirs:
            if not node.disk.is_dir(f"{log_dir}/{name}-0"):
                await self._move(node, name, log_dir)
        node.kill()
        try:
            await self._renew(rng)
        finally:
            await self._start(node)

    async def while_full(self, node: Node, for_s: float, rng: Random) -> None:
        """Renew the topic twice, while the directory in which a broker creates its log is full."""
        node.disk.limit(MORE_DATA, node.disk.used(MORE_DATA))
        try:
            for name in NAMES:
                await self._move(node, name, MORE_DATA)  # also of a log that is yet to be created
            for _ in range(2):
                await self._renew(rng)
        finally:
            node.disk.limit(MORE_DATA, None)
            await self._start(node)

    async def _move(self, node: Node, name: str, log_dir: str) -> None:
        moved = log_dirs.AlterReplicaLogDirTopic(name=name, partitions=[0])
        target = log_dirs.AlterReplicaLogDir(path=reported_path(log_dir), topics=[moved])
        async with self._context.caller(node.name, PORT) as caller:
            await call(caller, log_dirs.AlterReplicaLogDirsRequest(dirs=[target]))

    async def _renew(self, rng: Random) -> str:
        """Delete the topic, create it again, and return its new name."""
        context, name = self._context, rng.choice(NAMES)
        topics = [DeleteTopicState(name=each) for each in NAMES]
        nodes = context.cluster.nodes
        request = request_for.create_topic(
            name, 1, len(nodes), configs=self._configs, timeout_ms=5000
        )
        node = rng.choice([x for x in nodes if x.is_ready] or nodes)
        async with context.caller(node.name, PORT) as caller:
            await call(caller, DeleteTopicsRequest(topics=topics, timeout_ms=5000))
            await demand(caller, request)
        await trio.sleep(APPLIED_S)
        return name
