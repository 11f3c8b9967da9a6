"""Keeps the event loop free when producers make many partitions roll at once, as by `segment.ms`.

A roll creates several files, so a broker makes one in each turn of the loop. New leader epochs
must be durable before it (`Log.needs_epoch_save`), and are written in worker threads.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

import trio

from kbroker.common.containment import contained
from kbroker.storage.errors import DiskError

from .flusher import FLUSH_THREADS_MAX

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from .partition import Partition


class Rolls:
    """The queue of a broker's appends that have raised RollDue."""

    def __init__(self) -> None:
        self._threads = trio.CapacityLimiter(FLUSH_THREADS_MAX)
        self._turn = trio.StrictFIFOLock()

    async def save_epochs(self, partitions: Sequence[Partition]) -> None:
        """Sync the leader epochs that these partitions need to roll.

        A partition whose disk fails goes offline. A full disk or a bug postpones its roll.
        """
        left = iter(partitions)
        async with trio.open_nursery() as nursery:
            for _ in partitions[:FLUSH_THREADS_MAX]:
                nursery.start_soon(self._save_each, left)

    async def next_turn(self) -> None:
        """Wait for a turn of the event loop in which no other append of this queue rolls."""
        async with self._turn:
            await trio.lowlevel.checkpoint()

    async def _save_each(self, partitions: Iterator[Partition]) -> None:
        for partition in partitions:
            if partition.log.needs_epoch_save:
                async with self._threads:
                    with contained(f"saving the leader epochs of {partition}"):
                        await _save(partition)


async def _save(partition: Partition) -> None:
    log = partition.log
    if partition.removed or partition.offline:
        return
    if (write := log.epochs.begin_flush(log.log_end_offset)) is None:
        return
    try:
        # The directory is gone if the replica is deleted or moved meanwhile.
        with log.offline_after_error(but_disk_full=True), suppress(FileNotFoundError):
            await trio.to_thread.run_sync(write)
    except DiskError as error:
        if log is partition.log and not partition.removed:
            partition.note_failure(error)
