"""Withdraws unwritable replicas from the ISR, so others lead and producers do not wait.

The controller removes a replica from the ISR when it is assigned to the lost directory. If the disk
is only full, the replica is reassigned to its directory at once. It follows the new leader and
rejoins the ISR when it has caught up.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import trio

from kbroker.controller.features import DIRECTORY_ASSIGNMENT_SINCE
from kbroker.controller.model import LOST_DIRECTORY

if TYPE_CHECKING:
    from kbroker.broker.partitions.partition import Partition
    from kbroker.controller.image import MetadataImage

    from .assignments import Assignments
    from .moves import Moves

# Minimum time between a leader's resignations, in case all replicas are on full disks.
AGAIN_S: Final = 10.0


class Withdrawals:
    """A broker's withdrawals. Those requested before `run` complete once it starts."""

    def __init__(self, assignments: Assignments, moves: Moves, image: MetadataImage) -> None:
        self._assignments = assignments
        self._moves = moves
        self._image = image
        self._full: dict[Partition, trio.Event] = {}  # set once the controller knows
        self._resigned_at: dict[Partition, float] = {}
        self._is_wanted = trio.Event()

    def withdraw(self, partition: Partition) -> None:
        """Withdraw a replica whose log has failed or whose disk is full."""
        if self._image.metadata_version < DIRECTORY_ASSIGNMENT_SINCE:
            return
        if partition.offline:
            if len(partition.replicas) > 1:
                self._assign(partition, LOST_DIRECTORY)
            return
        isr = partition.isr
        if len(isr) == 1 or partition.node_id not in isr or partition in self._full:
            return  # no other replica could lead or waits for this one
        if self._is_due(partition):
            return  # it is moving to a directory that may have space
        if partition.is_leader:
            now = trio.current_time()
            while self._resigned_at:
                oldest = next(iter(self._resigned_at))
                if now - self._resigned_at[oldest] < AGAIN_S:
                    break
                del self._resigned_at[oldest]
            if partition in self._resigned_at:
                return
            self._resigned_at[partition] = now
        self._full[partition] = self._assign(partition, LOST_DIRECTORY)
        self._is_wanted.set()

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Reassign replicas withdrawn for a full disk to their directories, until cancelled."""
        task_status.started()
        while True:
            await self._is_wanted.wait()
            self._is_wanted = trio.Event()
            for partition, known in list(self._full.items()):
                await known.wait()
                del self._full[partition]
                if not (partition.offline or partition.removed or self._is_due(partition)):
                    self._assign(partition, self._moves.directory_id_of(partition))

    def _is_due(self, partition: Partition) -> bool:
        return self._assignments.is_due(partition.topic_id, partition.index)

    def _assign(self, partition: Partition, directory_id: bytes) -> trio.Event:
        return self._assignments.assign(partition.topic_id, partition.index, directory_id)
