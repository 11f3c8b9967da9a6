"""Which partition of an internal topic holds a key's state, and which broker coordinates it."""

import math
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.java_order import string_hash
from kbroker.controller.image.parts import NO_LEADER
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.controller.image.metadata_image import MetadataImage

FIND_TIMEOUT_S: Final = 10.0  # then the client retries
LOOK_AGAIN_S: Final = 0.1  # how often to recheck the leader while waiting for the local load
PARTITIONS_CACHED_MAX: Final = 10_000

_INT_MIN: Final = -(1 << 31)


class CoordinatorFinder:
    """Finds the coordinators that keep their state in one internal topic."""

    def __init__(
        self,
        topic: str,
        *,
        partition_count: int,
        node_id: int,
        image: MetadataImage,
        ensure_topic: Callable[[str], Awaitable[object]],
        wait_elected: Callable[[int], Awaitable[None]],
    ) -> None:
        """Create a finder. `partition_count` applies if the topic has to be created.

        `ensure_topic(name)` must return once the topic is in `image`, or raise RequestError.
        `wait_elected(index)` must return once this broker serves that partition, or has a large
        load ahead.
        """
        self._topic = topic
        self._new_partition_count = partition_count
        self._node_id = node_id
        self._image = image
        self._ensure_topic = ensure_topic
        self._wait_elected = wait_elected
        self._partition_count = 0  # 0: not known yet
        self._partitions: dict[str, int] = {}  # cache, by key

    def partition_for(self, key: str) -> int:
        """Return the index of the partition that holds a key's state."""
        index = self._partitions.get(key)
        if index is None:
            topic = self._image.topics.get(self._topic)
            if topic is None:
                return partition_for(key, self._new_partition_count)
            if self._partition_count == 0:
                # Once: adding partitions must not move keys away from their records.
                self._partition_count = len(topic.partitions)
            if len(self._partitions) >= PARTITIONS_CACHED_MAX:
                self._partitions.clear()
            index = self._partitions[key] = partition_for(key, self._partition_count)
        return index

    def on_topic_deleted(self) -> None:
        """Clear the cache, since the topic may be recreated with another partition count."""
        self._partition_count = 0
        self._partitions.clear()

    async def find(self, key: str, deadline_s: float = math.inf) -> tuple[ErrorCode, int]:
        """Return an error code and the id of the broker that coordinates `key`.

        Creates the topic on first use. If this broker is the coordinator, waits until it serves the
        key, unless the load is large. Returns COORDINATOR_NOT_AVAILABLE on a timeout. A lookup that
        needs no waiting succeeds even after the deadline.
        """
        await trio.lowlevel.checkpoint()
        with trio.move_on_at(min(deadline_s, trio.current_time() + FIND_TIMEOUT_S)):
            if self._topic not in self._image.topics:
                try:
                    await self._ensure_topic(self._topic)
                except RequestError:  # the creation logs its failure, which may come later
                    return ErrorCode.COORDINATOR_NOT_AVAILABLE, NO_LEADER
            index = self.partition_for(key)
            while (leader := self.leader_of(index)) == self._node_id:
                with trio.move_on_after(LOOK_AGAIN_S) as waiting:
                    await self._wait_elected(index)
                if not waiting.cancelled_caught:
                    break
            if leader != NO_LEADER:
                return ErrorCode.NONE, leader
        return ErrorCode.COORDINATOR_NOT_AVAILABLE, NO_LEADER

    def leader_of(self, index: int) -> int:
        """Return the leader of one of the topic's partitions, or NO_LEADER."""
        topic = self._image.topics.get(self._topic)
        partition = None if topic is None else topic.partitions.get(index)
        return NO_LEADER if partition is None else partition.leader


def partition_for(key: str, partition_count: int) -> int:
    """Hash a key to its partition, like GroupCoordinatorService.partitionFor."""
    value = string_hash(key)
    # Kafka's Utils.abs maps Integer.MIN_VALUE to 0.
    return 0 if value == _INT_MIN else abs(value) % partition_count
