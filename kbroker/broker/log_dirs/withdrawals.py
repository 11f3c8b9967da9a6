"""Withdraws unwritable replicas from the ISR, so others lead and producers do not wait.

The controller removes a replica from the ISR when it is assigned to the lost directory. If the disk
is only full, the replica follows the new leader, and is reassigned to its directory when the disk
has space, or when no other replica can lead. Until then it can neither be elected nor rejoin the
ISR, which it would only leave again. Each such change would take space from the disk's reserve.

Each log on a full disk fails only when its own last page is full. A producer retries that, but a
coordinator's error can fail a client's transaction, even long after the disk has filled up. Kafka
gives up the whole directory at once. So do the coordinators here.
"""

import math
from functools import cache
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.jobs import keep_running
from kbroker.controller.features import DIRECTORY_ASSIGNMENT_SINCE
from kbroker.controller.image.parts import LOST_DIRECTORY, NO_LEADER
from kbroker.controller.topic_names import INTERNAL_TOPICS
from kbroker.storage.errors import DiskError

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.partitions.table import PartitionTable
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.storage.log_dir.log_dir import LogDir

    from .assignments import Assignments
    from .moves import Moves
    from .store import LogStore

# Minimum time between a leader's resignations, in case all replicas are on full disks.
AGAIN_S: Final = 10.0
FULL_BELOW_BYTES: Final = 64 * 1024
LOOK_AGAIN_S: Final = 0.5  # for space


class Withdrawals:
    """A broker's withdrawals. Those requested before `run` complete once it starts."""

    def __init__(
        self,
        assignments: Assignments,
        moves: Moves,
        image: MetadataImage,
        table: PartitionTable,
        store: LogStore,
    ) -> None:
        self._assignments = assignments
        self._moves = moves
        self._image = image
        self._table = table
        self._store = store
        self._examined_at: dict[LogDir, float] = {}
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
        self._withdraw_full(partition)
        directory, now = self._store.directory_of(partition.log), trio.current_time()
        if directory is None or now < self._examined_at.get(directory, -math.inf) + LOOK_AGAIN_S:
            return
        self._examined_at[directory] = now
        if _is_full(directory):
            for each in self._table:
                if self._coordinates_in(each, directory):
                    self._withdraw_full(each)

    def correct(self, partition: Partition, assigned: bytes) -> None:
        """Assign a working replica to its directory again, if the metadata name another.

        An earlier process may have reported it as lost, or a late request may have undone its
        return or its move. Source: ReplicaManager.maybeUpdateTopicAssignment.
        """
        if partition not in self._full and not partition.offline:
            directory_id = self._moves.directory_id_of(partition)
            if directory_id != assigned:
                self._assign(partition, directory_id)

    def _coordinates_in(self, partition: Partition, directory: LogDir) -> bool:
        return (
            partition.topic in INTERNAL_TOPICS
            and partition.is_leader
            and not partition.offline
            and self._store.directory_of(partition.log) is directory
        )

    def _withdraw_full(self, partition: Partition) -> None:
        isr = partition.isr
        if len(isr) == 1 or partition.node_id not in isr:
            return  # no other replica could lead or waits for this one
        if self._is_due(partition):
            return  # it is being withdrawn, or moves to a directory that may have space
        if partition.is_leader:
            if not self._has_successor(partition):
                return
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
        await keep_running("the return of withdrawn replicas", self._reassign)

    async def _reassign(self) -> None:
        while True:
            with trio.move_on_after(LOOK_AGAIN_S if self._full else math.inf):
                await self._is_wanted.wait()
            self._is_wanted = trio.Event()
            is_full = cache(_is_full)  # for this pass, which may be over thousands of replicas
            for partition, known in list(self._full.items()):
                await known.wait()
                if self._full[partition] is not known or self._stays_away(partition, is_full):
                    continue
                del self._full[partition]
                if not (partition.offline or partition.removed or self._is_due(partition)):
                    self._assign(partition, self._moves.directory_id_of(partition))

    def _has_successor(self, partition: Partition) -> bool:
        topic = self._image.topics_by_id.get(partition.topic_id)
        return topic is not None and any(
            topic.partitions[partition.index].directory_of(each) != LOST_DIRECTORY
            for each in partition.isr
            if each != partition.node_id
        )

    def _stays_away(self, partition: Partition, is_full: Callable[[LogDir], bool]) -> bool:
        """Return True while the replica's disk is full and another one leads."""
        if partition.offline or partition.removed:
            return False
        directory = self._store.directory_of(partition.log)
        return partition.leader_id != NO_LEADER and directory is not None and is_full(directory)

    def _is_due(self, partition: Partition) -> bool:
        return self._assignments.is_due(partition.topic_id, partition.index)

    def _assign(self, partition: Partition, directory_id: bytes) -> trio.Event:
        return self._assignments.assign(partition.topic_id, partition.index, directory_id)


def _is_full(directory: LogDir) -> bool:
    """Return False also if the directory has failed, which `failures.py` finds and handles."""
    try:
        return directory.space()[1] < FULL_BELOW_BYTES
    except DiskError:
        return False
