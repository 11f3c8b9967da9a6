"""Holds what share groups need of a broker, and runs their background tasks."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import trio

from kbroker.common.jobs import run_contained
from kbroker.controller.image.parts import NO_LEADER

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.broker.coordinators.group.coordinator import GroupCoordinator
    from kbroker.broker.coordinators.runtime.lazy import LazyCoordinator
    from kbroker.broker.coordinators.runtime.peers import Peers
    from kbroker.broker.partitions.table import PartitionTable
    from kbroker.common.clock import Clock
    from kbroker.config import BrokerConfig, DynamicConfigs
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.wire.messages.create_topics import CreatableTopic


@dataclass(kw_only=True, eq=False, repr=False)
class ShareContext:
    """The parts of one broker that serve its share groups."""

    config: BrokerConfig
    configs: DynamicConfigs
    image: MetadataImage
    clock: Clock
    table: PartitionTable
    groups: LazyCoordinator[GroupCoordinator]
    peers: Peers
    create_topic: Callable[[CreatableTopic], Awaitable[None]]
    ensure_topic: Callable[[str], Awaitable[object]]  # as for a Coordinator
    _nursery: trio.Nursery | None = field(default=None, init=False)

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run the tasks that `spawn` starts, until cancelled."""
        async with trio.open_nursery() as self._nursery:
            task_status.started()
            try:
                await trio.sleep_forever()
            finally:
                self._nursery = None

    def spawn(self, task: Callable[..., Awaitable[object]], *arguments: object) -> None:
        """Start a background task, unless the broker has stopped."""
        if self._nursery is not None:
            self._nursery.start_soon(run_contained, "a task of share groups", task, *arguments)

    def leader_of(self, place: tuple[bytes, int]) -> int:
        """Return the leader of a partition, given by topic id and index, or NO_LEADER."""
        topic = self.image.topics_by_id.get(place[0])
        state = None if topic is None else topic.partitions.get(place[1])
        return NO_LEADER if state is None else state.leader
