"""Creates a coordinator at its first use, so that a broker can start without importing it.

The first use is a request, or a replica of the coordinator's topic on this broker.
"""

from typing import TYPE_CHECKING, Any

import trio

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from .coordinator import Coordinator
    from .partition import LeaderReplica


class LazyCoordinator[CoordinatorT: Coordinator[Any]]:
    """The life cycle of a `Coordinator` that may not exist yet."""

    def __init__(self, create: Callable[[], CoordinatorT]) -> None:
        self._create = create
        self._created: CoordinatorT | None = None
        self._nursery: trio.Nursery | None = None
        self._may_load_large = False

    def get(self) -> CoordinatorT:
        """Return the coordinator. The first call creates it, and starts it if `run` is running."""
        if self._created is None:
            self._created = self._create()
            if self._nursery is not None:
                self._created.start(self._nursery)
            if self._may_load_large:
                self._created.begin_large_loads()
        return self._created

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run the coordinator's tasks, from its creation until cancelled."""
        async with trio.open_nursery() as self._nursery:
            if self._created is not None:
                self._created.start(self._nursery)
            task_status.started()
            try:
                await trio.sleep_forever()
            finally:
                self._nursery = None

    def on_elected(self, index: int, replica: LeaderReplica, leader_epoch: int) -> None:
        self.get().on_elected(index, replica, leader_epoch)

    def on_resigned(self, index: int) -> None:
        # A follower creates it too, so that the import does not delay a failover.
        self.get().on_resigned(index)

    def on_topics_deleted(self, topics: Iterable[tuple[str, bytes]]) -> None:
        if self._created is not None:
            self._created.on_topics_deleted(topics)

    async def wait_loaded(self, bytes_max: int | None = None) -> None:
        if self._created is not None:
            await self._created.wait_loaded(bytes_max)

    def begin_large_loads(self) -> None:
        self._may_load_large = True
        if self._created is not None:
            self._created.begin_large_loads()

    def shutdown(self) -> None:
        if self._created is not None:
            self._created.shutdown()
