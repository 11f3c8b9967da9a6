"""Keeps the event loop free when many partitions roll at once, as by `segment.ms`.

A roll creates several files, so producers make one in each turn of the loop. New leader epochs must
be durable before it (`Log.needs_epoch_save`). Worker threads save an epoch as soon as it has a
record, so a producer or a follower seldom waits for that. A roll also waits for the flush that
`flush.messages` demands.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

import trio

from kbroker.common.containment import contained
from kbroker.storage.errors import DiskError, OutOfDescriptors, RollDue
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from .partition import Partition

SAVE_THREADS_MAX = 8
# A batch tries so often to roll. A save may fail, or another epoch may begin during it.
ATTEMPTS_MAX = 3
FLUSHED_WITHIN_S = 30.0  # after which a batch that waits for a flush may time out


class Rolls:
    """Saves a broker's leader epochs, and queues its producers' appends that raised RollDue."""

    def __init__(self) -> None:
        self._threads = trio.CapacityLimiter(SAVE_THREADS_MAX)
        self._turn = trio.StrictFIFOLock()
        self._unsaved: dict[Partition, None] = {}
        self._has_unsaved = trio.Event()

    async def run(self) -> None:
        """Serve `save_epochs_soon` until cancelled."""
        while True:
            await self._has_unsaved.wait()
            partitions, self._unsaved = list(self._unsaved), {}
            self._has_unsaved = trio.Event()
            await self.save_epochs(partitions)

    def save_epochs_soon(self, partition: Partition) -> None:
        """Have `save_epochs` called in the background."""
        if partition.log.needs_epoch_save:
            self._unsaved[partition] = None
            self._has_unsaved.set()

    async def append(
        self,
        partition: Partition,
        append: Callable[[], None],
        request_flush: Callable[[Partition], None],
    ) -> None:
        """Call `Partition.with_roll` in a turn of its own, and save the epochs if it needs that.

        Raises the errors of `with_roll`, and RequestError if the epochs cannot be saved or a
        pending flush does not end.
        """
        saves, deadline_s = 0, trio.current_time() + FLUSHED_WITHIN_S
        while saves < ATTEMPTS_MAX:
            await self.next_turn()
            with suppress(RollDue):
                return partition.with_roll(append, request_flush, may_sync=False)
            if partition.flushing is None or partition.log.needs_epoch_save:
                saves += 1
                await self.save_epochs([partition])
                continue
            # Smaller batches may still fit, and each would begin another flush to wait for.
            partition.log.full_segment = partition.log.segments.active.base_offset
            flushed = partition.flushing.add_write(partition.log_end_offset - 1)
            if code := await flushed.result(deadline_s):
                raise RequestError(code)
        raise RequestError(ErrorCode.KAFKA_STORAGE_ERROR)

    async def save_epochs(self, partitions: Sequence[Partition]) -> None:
        """Sync the leader epochs that these partitions need to roll.

        A partition whose disk fails goes offline. A full disk or a bug leaves its epochs unsaved.
        """
        left = iter(partitions)
        async with trio.open_nursery() as nursery:
            for _ in partitions[:SAVE_THREADS_MAX]:
                nursery.start_soon(self._save_each, left)

    async def next_turn(self) -> None:
        """Wait for a turn of the event loop in which no other Produce of this queue goes on."""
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
        if isinstance(error, OutOfDescriptors):
            partition.release_descriptors()
        if log is partition.log and not partition.removed:
            partition.note_failure(error)
