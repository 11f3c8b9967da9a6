"""Truncates the logs that one fetcher follows, and checkpoints their recovery points afterwards.

A truncated log must not be appended to before both are done: the fetcher waits for
`save_until_done`, and any other writer for `settle`.
"""

import logging
from contextlib import ExitStack
from typing import TYPE_CHECKING

import trio

from kbroker.common.containment import contain, contained
from kbroker.storage.errors import DiskError, DiskFull, is_out_of_space

from .divergence import start_over, sync_names, truncate

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from .dependencies import FetcherDependencies
    from .divergence import Cut
    from .followed_replica import Following

log = logging.getLogger("kbroker.replication")


class Truncator:
    """Runs the truncations of the replicas that follow one leader."""

    def __init__(
        self,
        leader_id: int,
        around: FetcherDependencies,
        followed: Callable[[], Iterable[Following]],
    ) -> None:
        """Create the truncator of a fetcher. `followed` lists all of that fetcher's replicas."""
        self._followed = followed
        self._leader_id = leader_id
        self._around = around
        # Logs whose checkpoints are behind: a recovery point may lie past a truncated log's end,
        # or a log start offset has moved.
        self.unsaved: dict[Following, None] = {}
        self._nursery: trio.Nursery | None = None

    def start(self, nursery: trio.Nursery) -> None:
        """Allow truncations. Those that must wait for disk space finish in `nursery`."""
        self._nursery = nursery

    async def truncate(self, following: Following, offset: int, leader_start: int) -> None:
        """Truncate the log to `offset`. If nothing is left, restart it at `leader_start`."""
        partition = following.partition
        now_ms = self._around.clock.wall_ms()
        leader_start = max(leader_start, 0)
        keeps_some = offset >= max(partition.log_start_offset, leader_start)
        log.info(
            "%s %s offset %d to match its leader, broker %d. Its log end offset was %d",
            *(partition, "is truncated to" if keeps_some else "is emptied and restarts at"),
            *(offset if keeps_some else leader_start, self._leader_id, partition.log_end_offset),
        )
        if keeps_some:
            await self._carry_out(following, truncate(partition, offset, now_ms))
        else:
            await self.start_over(following, leader_start, now_ms)

    async def start_over(self, following: Following, offset: int, now_ms: int) -> None:
        """Empty the log, and restart it at `offset`."""
        await self._carry_out(following, start_over(following.partition, offset, now_ms))

    async def start_over_unverified(self, following: Following, leader_start: int) -> None:
        """Empty a log that the leader cannot check for divergence (`may_hide_divergence`)."""
        partition = following.partition
        log.info(
            "%s is emptied and restarts at offset %d: its leader, broker %d, has deleted the "
            "earlier records, so the two logs cannot be compared",
            *(partition, leader_start, self._leader_id),
        )
        now_ms = self._around.clock.wall_ms()
        await self.start_over(following, leader_start, now_ms)

    async def drop_copy(self, following: Following, leader_start: int) -> None:
        """Empty an unfinished copy that its leader cannot complete (`may_miss_deletion`)."""
        partition = following.partition
        log.info(
            "%s is emptied and restarts at offset %d: its copy began before this leader epoch, and "
            "broker %d may have removed tombstones or transaction markers that it needs",
            *(partition, leader_start, self._leader_id),
        )
        await self.start_over(following, max(leader_start, 0), self._around.clock.wall_ms())

    async def begin_copy(self, following: Following) -> None:
        """Store the leader epoch in which an empty log begins its copy (`begins_copy`)."""
        partition = following.partition
        try:
            with partition.log.offline_after_error(but_disk_full=True):
                partition.log.directory.set_copy_epoch(partition.leader_epoch)
        except DiskError as error:
            partition.note_failure(error)
            raise
        await self._carry_out(following, sync_names(partition))

    async def settle(self, following: Following) -> None:
        """Wait until any truncation has ended and the replica's recovery point is checkpointed.

        The partition goes offline if that cannot be written.
        """
        if following.cut is not None:
            await following.cut.hurry()
        if following in self.unsaved:
            try:
                await self._save([following])
            except DiskError as error:
                log.error("%s is offline: %s", following.partition, error)
                following.partition.go_offline()

    async def save_until_done(self, replicas: Iterable[Following] | None = None) -> None:
        """Checkpoint the recovery points, and retry until that succeeds.

        While other truncations may be running, name the `replicas`, or those would count as saved.
        """
        store = self._around.store
        while True:
            try:
                await self._save(self.unsaved if replicas is None else replicas)
                return
            except DiskError as error:
                store.report_trouble("the recovery points cannot be written", error)
                store.report_failure(error.log_dir)
                self._withdraw_if_full(error, self._followed())  # the fetcher waits for this
            except Exception as error:
                contain(error, "the offset checkpoint", log)
            await trio.sleep(self._around.config.replica_fetch_backoff_ms / 1000)

    async def _carry_out(self, following: Following, cut: Cut) -> None:
        """Run a truncation, while `settle` keeps other writers away. Raises DiskError on failure.

        After DiskFull it finishes in the background when there is space, without delaying other
        partitions.
        """
        partition = following.partition
        following.cut = cut
        self.unsaved[following] = None
        with ExitStack() as suspended:
            suspended.enter_context(self._around.moves.suspended(partition))
            try:
                await cut.go_on()
            except DiskFull as error:
                if not partition.offline:
                    self._withdraw_if_full(error, [following])
                    assert self._nursery is not None
                    # Polling faster is pointless until then.
                    following.pause_s = self._around.config.replica_fetch_backoff_ms / 1000
                    rest = suspended.pop_all()
                    self._nursery.start_soon(self._finish, following, cut, error, rest)
                raise
        following.cut = None

    def _withdraw_if_full(self, error: DiskError, halted: Iterable[Following]) -> None:
        """Take replicas that must wait for disk space out of their ISRs, so that no write waits."""
        if is_out_of_space(error):
            for each in halted:
                self._around.store.on_full(each.partition)

    async def _finish(
        self, following: Following, cut: Cut, error: DiskFull, suspended: ExitStack
    ) -> None:
        with contained(f"the truncation of {following.partition}"), suspended:
            await cut.finish(error, self._around.config.replica_fetch_backoff_ms / 1000)
        self.unsaved[following] = None
        await self.save_until_done([following])
        following.cut = None

    async def _save(self, replicas: Iterable[Following]) -> None:
        """Checkpoint the recovery points of these replicas. Raises DiskError on failure.

        No recovery point may lie past a truncated log's end when appends resume. Other log
        directories are left alone, since they may be full.
        """
        store = self._around.store
        saved = {each: each.partition.log_start_offset for each in replicas}
        paths = {each.partition.log.directory.log_dir for each in saved}
        for directory in store.directories:
            if directory.path in paths:
                await store.write_offset_checkpoints(directory)
        for following, start_offset in saved.items():
            following.saved_start_offset = start_offset
            self.unsaved.pop(following, None)
