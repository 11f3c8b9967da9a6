"""What all coordinators have in common: a topic that they keep their state in, and the partitions
of it that this broker leads.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Any, Generic, TypeVar

import trio

from kbroker.wire.errors import ErrorCode

from .driver import CoordinatorRuntime
from .finder import CoordinatorFinder
from .shard import ShardT

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Coroutine, Iterable

    from kbroker.clock import Clock
    from kbroker.controller.image import MetadataImage
    from kbroker.partitions.commit_queue import Wait

    from .partition import CoordinatedPartition, LeaderReplica
    from .shard import CoordinatedTopic

T = TypeVar("T")


class Coordinator(Generic[ShardT]):
    """A subclass offers its shards' decisions to handlers."""

    def __init__(
        self,
        topic: CoordinatedTopic[ShardT],
        clock: Clock,
        *,
        partition_count: int,
        node_id: int,
        image: MetadataImage,
        ensure_topic: Callable[[str], Awaitable[object]],
    ) -> None:
        """`partition_count`: how many partitions the topic gets when it is created.
        `ensure_topic(name)` returns when it exists in `image`, and raises RequestError.
        """
        self._topic = topic
        self._runtime = CoordinatorRuntime(topic, clock)
        self._finder = CoordinatorFinder(
            topic.name,
            partition_count=partition_count,
            node_id=node_id,
            image=image,
            ensure_topic=ensure_topic,
            wait_elected=self._runtime.wait_elected,
            log=topic.log,
        )

    @property
    def runtime(self) -> CoordinatorRuntime[ShardT]:
        """The partitions and timers, for a test's clock."""
        return self._runtime

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Loading and deadlines, until cancelled."""
        await self._runtime.run(task_status=task_status)

    # --- partitions of the topic

    def on_elected(self, index: int, replica: LeaderReplica, leader_epoch: int) -> None:
        """This broker became the leader of a partition."""
        self._runtime.on_elected(index, replica, leader_epoch)

    def on_resigned(self, index: int) -> None:
        """This broker no longer leads it, or it is gone."""
        self._runtime.on_resigned(index)

    def on_topics_deleted(self, topics: Iterable[tuple[str, bytes]]) -> None:
        """(name, id) of topics that are no more."""
        for name, _ in topics:
            if name == self._topic.name:
                self._finder.on_topic_deleted()

    async def wait_loaded(self, bytes_max: int | None = None) -> None:
        """Wait until the smallest of the partitions that this broker was elected for by now are
        loaded and serve, up to `bytes_max` bytes together; all of them with None.
        """
        await self._runtime.wait_loaded(bytes_max)

    def begin_large_loads(self) -> None:
        """Clients are served from now on: load large partitions beside them."""
        self._runtime.begin_large_loads()

    def shutdown(self) -> None:
        """This broker stops: whoever waits must look for another coordinator."""
        for partition in self._runtime.partitions():
            self.on_resigned(partition.index)

    def partition_for(self, key: str) -> int:
        """The partition of the topic that a key belongs to."""
        return self._finder.partition_for(key)

    async def find(self, key: str, deadline_s: float = math.inf) -> tuple[ErrorCode, int]:
        """The broker that coordinates a key. If that is this one, it serves the key by now, or has
        much to load first.

        Creates the topic on first use. COORDINATOR_NOT_AVAILABLE if that takes too long; what need
        not be waited for is found after the deadline too.
        """
        return await self._finder.find(key, deadline_s)

    # --- for subclasses

    def _partition(self, key: str) -> CoordinatedPartition[ShardT] | ErrorCode:
        """The loaded partition of a key, or why there is none."""
        return self._runtime.partition(self._finder.partition_for(key))

    def _when_committed(
        self,
        partition: CoordinatedPartition[ShardT],
        response: T,
        failed: Callable[[ErrorCode], T],
    ) -> T | Coroutine[Any, Any, T]:
        """The response, once all that the partition's shard knows is committed."""
        if partition.is_all_committed:
            return response
        return self._wait_and_answer(
            partition, partition.last_written, self._runtime.commit_deadline_s(), response, failed
        )

    async def _wait_and_answer(
        self,
        partition: CoordinatedPartition[ShardT],
        last_written: Wait,
        deadline_s: float,
        response: T,
        failed: Callable[[ErrorCode], T],
    ) -> T:
        error = await self._runtime.wait_committed(partition, last_written, deadline_s)
        return response if error is ErrorCode.NONE else failed(error)
