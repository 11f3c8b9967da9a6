"""The base class of coordinators, which keep their state in an internal topic."""

import math
from typing import TYPE_CHECKING, Any

import trio

from kbroker.wire.errors import ErrorCode

from .driver import CoordinatorRuntime
from .finder import CoordinatorFinder
from .shard import Shard

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Coroutine, Iterable

    from kbroker.broker.partitions.commit_queue import CommitFuture
    from kbroker.common.clock import Clock
    from kbroker.controller.image.metadata_image import MetadataImage

    from .leadership_check import Proof
    from .partition import CoordinatedPartition, LeaderReplica
    from .shard import CoordinatedTopic


class Coordinator[ShardT: Shard]:
    """Serves the partitions of an internal topic that this broker leads.

    A subclass exposes its shards' decisions to handlers.
    """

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
        """Create a coordinator. `partition_count` applies if the topic has to be created.

        `ensure_topic(name)` must return once the topic is in `image`, or raise RequestError.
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
        )

    @property
    def runtime(self) -> CoordinatorRuntime[ShardT]:
        """The partitions, their syncs, and the timers for a test's clock."""
        return self._runtime

    def start(self, nursery: trio.Nursery) -> None:
        """Start the tasks that load partitions and fire timers."""
        self._runtime.start(nursery)

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run the coordinator's tasks until cancelled."""
        async with trio.open_nursery() as nursery:
            self.start(nursery)
            task_status.started()

    # --- partitions of the topic

    def on_elected(self, index: int, replica: LeaderReplica, leader_epoch: int) -> None:
        """Start coordinating a partition that this broker now leads."""
        self._runtime.on_elected(index, replica, leader_epoch)

    def on_resigned(self, index: int) -> None:
        """Stop coordinating a partition that has another leader or was deleted."""
        self._runtime.on_resigned(index)

    def on_topics_deleted(self, topics: Iterable[tuple[str, bytes]]) -> None:
        """Handle deleted topics, given as (name, id)."""
        for name, _ in topics:
            if name == self._topic.name:
                self._finder.on_topic_deleted()

    async def wait_loaded(self, bytes_max: int | None = None) -> None:
        """Wait for the smallest partitions that this broker now leads to load.

        `bytes_max` limits their total size. If it is None, wait for all.
        """
        await self._runtime.wait_loaded(bytes_max)

    def begin_large_loads(self) -> None:
        """Start loading large partitions in the background, now that clients are served."""
        self._runtime.begin_large_loads()

    def shutdown(self) -> None:
        """Resign from all partitions, so that waiting clients look for another coordinator."""
        for partition in self._runtime.partitions():
            self.on_resigned(partition.index)

    def partition_for(self, key: str) -> int:
        """Return the index of the partition that holds a key's state."""
        return self._finder.partition_for(key)

    async def find(self, key: str, deadline_s: float = math.inf) -> tuple[ErrorCode, int]:
        """Return an error code and the id of the broker that coordinates `key`.

        Creates the topic on first use. See `CoordinatorFinder.find` for waiting and timeouts.
        """
        return await self._finder.find(key, deadline_s)

    # --- for subclasses

    def _partition(self, key: str) -> CoordinatedPartition[ShardT] | ErrorCode:
        """Return a key's loaded partition, or an error code if it is not available."""
        return self._runtime.partition(self._finder.partition_for(key))

    def _when_committed[T](
        self,
        partition: CoordinatedPartition[ShardT],
        response: T,
        failed: Callable[[ErrorCode], T],
    ) -> T | Coroutine[Any, Any, T]:
        """Return `response`, or a coroutine that first waits for the shard's writes to commit."""
        if partition.is_all_committed:
            return response
        return self._wait_and_answer(
            partition, partition.last_written, self._runtime.commit_deadline_s(), response, failed
        )

    async def _wait_and_answer[T](
        self,
        partition: CoordinatedPartition[ShardT],
        last_written: CommitFuture | Proof,
        deadline_s: float,
        response: T,
        failed: Callable[[ErrorCode], T],
    ) -> T:
        error = await self._runtime.wait_committed(partition, last_written, deadline_s)
        return response if error is ErrorCode.NONE else failed(error)
