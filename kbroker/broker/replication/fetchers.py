"""Assigns the partitions that this broker follows to fetchers, one or more per leader.

Source: ReplicaFetcherManager.
"""

from typing import TYPE_CHECKING

import trio

from kbroker.common.java_order import string_hash

if TYPE_CHECKING:
    from collections.abc import Container

    from kbroker.broker.partitions.partition import Partition

    from .dependencies import FetcherDependencies
    from .fetcher import Fetcher


class Fetchers:
    """A broker's fetchers. Those created before `run` start when it does."""

    def __init__(self, around: FetcherDependencies) -> None:
        self._around = around
        self._fetchers: dict[tuple[int, int], Fetcher] = {}  # by leader and number
        self._of: dict[Partition, tuple[Fetcher, int]] = {}  # and the leader epoch
        self._nursery: trio.Nursery | None = None
        self._is_resized = trio.Event()
        self._spreading = trio.Lock()  # held while a partition changes its fetcher

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run the fetchers until cancelled."""
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            for fetcher in self._fetchers.values():
                nursery.start_soon(fetcher.run)
            task_status.started()
            try:
                while True:
                    await self._is_resized.wait()
                    self._is_resized = trio.Event()
                    await self._spread()
            finally:
                self._nursery = None  # during a stop, the publisher may still call `follow`

    def resize(self, changed: Container[str]) -> None:
        """Redistribute the partitions if num.replica.fetchers is among the `changed` keys."""
        if "num.replica.fetchers" in changed:
            self._is_resized.set()

    async def _spread(self) -> None:
        """Redistribute the partitions over the configured number of fetchers."""
        for partition in list(self._of):
            async with self._spreading:
                if partition in self._of:  # else it is being released
                    await self._release(partition)
                    if not (partition.is_leader or partition.removed):
                        self.follow(partition)

    async def release(self, partition: Partition) -> None:
        """Stop fetching the partition. Its log is writable when this returns."""
        if self._spreading.locked():
            async with self._spreading:
                pass
        await self._release(partition)

    async def _release(self, partition: Partition) -> None:
        found = self._of.pop(partition, None)
        if found is not None:
            following = found[0].remove(partition)
            if following is not None:
                await found[0].truncator.settle(following)

    def follow(self, partition: Partition) -> None:
        """Follow the leader that the partition has now."""
        if partition.leader_id < 0 or partition.offline:
            return
        fetcher = self._fetcher(partition)
        self._of[partition] = (fetcher, partition.leader_epoch)
        partition.on_offline = self._drop
        partition.on_start_moved = self._note_start
        fetcher.add(partition)

    def _drop(self, partition: Partition) -> None:
        """Stop fetching for a failed log, or the leader would still count it as a replica."""
        found = self._of.pop(partition, None)
        if found is not None:
            found[0].remove(partition)

    def _note_start(self, partition: Partition) -> None:
        """Tell the fetcher that the log start offset has moved independently of the leader's."""
        found = self._of.get(partition)
        if found is not None:
            found[0].note_start(partition)

    def is_right(self, partition: Partition, leader_id: int, leader_epoch: int) -> bool:
        """Return True if the partition already follows that leader in that epoch."""
        found = self._of.get(partition)
        return found is not None and (found[0].leader_id, found[1]) == (leader_id, leader_epoch)

    def _fetcher(self, partition: Partition) -> Fetcher:
        number = (31 * string_hash(partition.topic) + partition.index) % (
            self._around.config.num_replica_fetchers
        )
        key = (partition.leader_id, number)
        fetcher = self._fetchers.get(key)
        if fetcher is None:
            from .fetcher import Fetcher  # a broker without others starts without it

            fetcher = self._fetchers[key] = Fetcher(partition.leader_id, self._around)
            if self._nursery is not None:
                self._nursery.start_soon(fetcher.run)
        return fetcher
