"""Makes this broker match the metadata image: opens, leads, configures and deletes partitions.

`apply` runs when committed records are replayed, before the requests that wait for them are
answered. A delta may concern thousands of partitions, so other requests are served in between.
These may see metadata that are ahead of the logs, as clients of Apache Kafka may.

No partition is touched before the image has this process's own registration. Until then the image
may be any state of the past, and the logs on disk may be far newer. A node without the broker role
never registers. Nor may a restarted broker lead in its old epoch: a crash may have cost the log its
tail, and truncation by epoch could not detect new records at those offsets.

Source: BrokerMetadataPublisher.
"""

import logging
from dataclasses import replace
from functools import partial
from itertools import batched, chain, starmap
from typing import TYPE_CHECKING, Final, Protocol

import trio

from kbroker.broker.log_dirs.store import OfflineLogDir, StoredReplica
from kbroker.broker.partitions.partition import NO_LEADER_EPOCH, Partition
from kbroker.broker.replication.unfinished_copies import finish_copy
from kbroker.config import log_config
from kbroker.controller.features import DIRECTORY_ASSIGNMENT_SINCE
from kbroker.controller.image.parts import LOST_DIRECTORY, NO_LEADER
from kbroker.storage.errors import DiskError, DiskFull, StorageError
from kbroker.turns.driver import ORDINARY_LOGS, Turns
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode

from .leader_news import LeaderNews

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Mapping

    from kbroker.broker.log_dirs.assignments import Assignments, Replica
    from kbroker.broker.log_dirs.moves import Moves
    from kbroker.broker.log_dirs.store import LogStore
    from kbroker.broker.log_dirs.withdrawals import Withdrawals
    from kbroker.broker.partitions.interfaces import IsrKeeper
    from kbroker.broker.partitions.table import PartitionTable
    from kbroker.broker.replication.fetchers import Fetchers
    from kbroker.config import DynamicConfigs
    from kbroker.controller.image.delta import ImageDelta
    from kbroker.controller.image.metadata_image import MetadataImage, PartitionImage, TopicImage
    from kbroker.storage.log.unified_log import Log
    from kbroker.storage.log_dir.log_dir import LogDir

FAILED_AGAIN_MAX: Final = 16
RECOVERED_TOGETHER_MAX: Final = 64

log = logging.getLogger("kbroker.publisher")


class Coordinator(Protocol):
    """A coordinator for the partitions of an internal topic that this broker leads."""

    def on_elected(self, index: int, partition: Partition, leader_epoch: int) -> None: ...

    def on_resigned(self, index: int) -> None: ...

    def on_topics_deleted(self, topics: Iterable[tuple[str, bytes]]) -> None: ...


class Publisher:
    """Applies metadata deltas to a broker. Nothing else adds or removes partitions."""

    def __init__(
        self,
        node_id: int,
        table: PartitionTable,
        store: LogStore,
        configs: DynamicConfigs,
        coordinators: Mapping[str, Coordinator],
        request_flush: Callable[[Partition], None],
        assignments: Assignments,
        withdrawals: Withdrawals,
        moves: Moves,
        fetchers: Fetchers,
        isr_keeper: IsrKeeper,
        is_registered: Callable[[], bool],
    ) -> None:
        """Create a publisher, with `coordinators` keyed by the name of their state topic.

        `is_registered` tells whether the image has this process's own registration.
        """
        self._node_id = node_id
        self._table = table
        self._store = store
        self._configs = configs
        self._coordinators = coordinators
        self._request_flush = request_flush
        self._assignments = assignments
        self._withdrawals = withdrawals
        self._moves = moves
        self._fetchers = fetchers
        self._isr_keeper = isr_keeper
        self._is_registered = is_registered
        self._news = LeaderNews()
        self._has_caught_up = False
        self.has_opened_logs = False  # all that the broker had when it registered
        self.created_at_start: set[Replica] = set()  # those of them that were not on disk
        # Held while partitions change, since opening and deleting a log both pause.
        self._changing = trio.Lock()
        # Partitions that could not be created for lack of disk space, oldest first.
        self._awaiting_space: dict[tuple[bytes, int], None] = {}
        # Topics whose configuration has changed. None stands for all topics.
        self._reconfigured: dict[str | None, None] = {}
        configs.on_topic_change(self._note_configuration)

    async def apply(self, delta: ImageDelta, image: MetadataImage) -> None:
        """Apply one delta. Calls must be sequential, and `image` must not change meanwhile.

        Shielded from cancellation, since nothing would remove the remains of deleted topics. After
        a crash, the next start completes the work from the metadata log.
        """
        with trio.CancelScope(shield=True):
            try:
                self._changing.acquire_nowait()  # without a pause between the image and the logs
            except trio.WouldBlock:
                await self._changing.acquire()
            try:
                await self._apply(delta, image)
            finally:
                self._changing.release()

    async def _apply(self, delta: ImageDelta, image: MetadataImage) -> None:
        changed: Mapping[bytes, Iterable[int]] = {}
        if self._has_caught_up:
            if delta.topics_deleted:
                await self._delete_topics(delta.topics_deleted.values())
            changed = delta.partitions_changed
        elif self._is_registered():
            self._has_caught_up = True
            changed = {key: topic.partitions for key, topic in image.topics_by_id.items()}
        await self._configure(delta)
        turns = Turns(ORDINARY_LOGS)
        partitions = (
            (image.topics_by_id[topic_id], index)
            for topic_id, indexes in changed.items()
            for index in sorted(indexes)
        )
        for some in batched(partitions, RECOVERED_TOGETHER_MAX, strict=False):
            if not self.has_opened_logs:
                ours = (each for each in some if self._is_unopened(*each))
                await self._store.recover_ahead(starmap(_stored, ours), self._configs)
            for topic, index in some:
                await turns.step()
                await self._store.forget_predecessor(topic.name, index)
                await self._follow(topic, index, image.metadata_version)
        if self._has_caught_up and not self.has_opened_logs:
            await self._store.set_strays_aside(partial(_has_replica, image, self._node_id))
            self.has_opened_logs = True
        self._news.tell(image)

    async def _configure(self, delta: ImageDelta) -> None:
        """Apply changed configs, including those that went with a deleted topic."""
        deleted = ((ResourceType.TOPIC, topic.name) for topic in delta.topics_deleted.values())
        turns = Turns()
        for resource in chain(deleted, delta.configs_changed):
            await turns.step()
            self._configs.apply([resource])
        if self._reconfigured:
            await self._reconfigure()

    async def open_awaiting_space(self, image: MetadataImage) -> None:
        """Retry opening the logs that hit a full disk, stopping after too many failures."""
        turns = Turns(ORDINARY_LOGS)
        failures = 0
        for topic_id, index in list(self._awaiting_space):
            if failures == FAILED_AGAIN_MAX:
                return
            await turns.step()
            async with self._changing:
                self._awaiting_space.pop((topic_id, index), None)
                topic = image.topics_by_id.get(topic_id)
                if topic is not None:
                    await self._follow(topic, index, image.metadata_version)
                    failures += (topic_id, index) in self._awaiting_space

    def _is_unopened(self, topic: TopicImage, index: int) -> bool:
        is_ours = self._node_id in topic.partitions[index].replicas
        return is_ours and self._table.get(topic.name, index) is None

    def _state_of(self, topic: TopicImage, index: int) -> PartitionImage:
        """Return the partition's state, without leadership if another process has taken this id."""
        state = topic.partitions[index]
        if state.leader == self._node_id and not self._is_registered():
            return replace(state, leader=NO_LEADER, leader_epoch=NO_LEADER_EPOCH)
        return state

    async def _follow(self, topic: TopicImage, index: int, metadata_version: int) -> None:
        state = self._state_of(topic, index)
        knows_directories = metadata_version >= DIRECTORY_ASSIGNMENT_SINCE
        partition = self._table.get(topic.name, index)
        if partition is None:
            if self._node_id not in state.replicas:
                return
            assigned = state.directory_of(self._node_id)
            try:
                opened = await self._open(topic, index, assigned)
            except OfflineLogDir as error:
                if self._store.error_log.is_news(str(error)):
                    log.warning(
                        "some partitions cannot be opened (first %s-%d): %s",
                        topic.name,
                        index,
                        error,
                    )
                self._table.mark_unopened(topic.name, index, ErrorCode.NOT_LEADER_OR_FOLLOWER)
                return
            except StorageError as error:
                # This partition is unavailable until an operator fixes it. The others still serve.
                if self._table.why_missing(topic.name, index) is not ErrorCode.KAFKA_STORAGE_ERROR:
                    self._store.report_trouble(f"{topic.name}-{index} cannot be opened", error)
                self._table.mark_unopened(topic.name, index, ErrorCode.KAFKA_STORAGE_ERROR)
                if isinstance(error, DiskFull):
                    self._awaiting_space[topic.topic_id, index] = None
                elif isinstance(error, DiskError):
                    self._store.report_failure(error.log_dir)
                if knows_directories and len(state.replicas) > 1 and assigned != LOST_DIRECTORY:
                    # Let other replicas lead, and stop them from waiting for this one.
                    self._assignments.assign(topic.topic_id, index, LOST_DIRECTORY)
                return
            partition = Partition(
                topic.name,
                index,
                topic.topic_id,
                opened,
                state,
                self._node_id,
                self._store.high_watermark(opened),
                self._request_flush,
                self._store,
                self._isr_keeper,
            )
            was_lost = self._table.why_missing(topic.name, index) is ErrorCode.KAFKA_STORAGE_ERROR
            self._table.add(partition)
            self._moves.resume(partition)
            directory_id = self._store.directory_id_of(opened)
            if knows_directories and (was_lost or directory_id != assigned):
                self._assignments.assign(topic.topic_id, index, directory_id)
            was_leader = False
        elif self._node_id not in state.replicas:
            await self._remove(partition, state)
            return
        else:
            was_leader = partition.is_leader
            if not self._fetchers.is_right(partition, state.leader, state.leader_epoch):
                await self._fetchers.release(partition)
            last_leader = partition.leader_id
            partition.apply(state)
            self._news.note(partition, last_leader, topic.partitions[index])
            if knows_directories:
                self._withdrawals.correct(partition, state.directory_of(self._node_id))
        finish_copy(partition)
        if not partition.is_leader and not self._fetchers.is_right(
            partition, state.leader, state.leader_epoch
        ):
            self._fetchers.follow(partition)
        coordinator = self._coordinators.get(topic.name)
        if coordinator is not None:
            if partition.is_leader:
                coordinator.on_elected(index, partition, state.leader_epoch)
            elif was_leader:
                coordinator.on_resigned(index)

    async def _open(self, topic: TopicImage, index: int, assigned: bytes) -> Log:
        replica = _stored(topic, index)
        recovered = await self._store.recover(replica, self._configs)
        if recovered is not None:
            return recovered
        if not self.has_opened_logs and self._store.holder(topic.name, index) is None:
            self.created_at_start.add((topic.topic_id, index))
        wanted = (topic.name, index, topic.topic_id, self._configs)
        return self._store.open(
            *wanted, assigned, is_copy=replica.is_copy, exists=self._table.exists
        )

    async def _remove(self, partition: Partition, state: PartitionImage) -> None:
        """Remove a replica that is no longer assigned to this broker."""
        self._resign(partition)
        partition.apply(state)  # tells waiters the new leader
        self._news.note_removed(partition)
        directories: dict[LogDir, None] = {}
        self._table.remove_one(partition)
        await self._delete(partition, directories)
        await self._sync_names(directories)

    async def _delete_topics(self, topics: Collection[TopicImage]) -> None:
        directories: dict[LogDir, None] = {}
        turns = Turns(ORDINARY_LOGS)
        for topic in topics:
            for index in topic.partitions:
                if self._table.why_missing(topic.name, index) is ErrorCode.KAFKA_STORAGE_ERROR:
                    await turns.step()
                    self._delete_unopened(topic, index, directories)
            for partition in self._table.remove(topic.name, topic.topic_id):
                await turns.step()
                await self._delete(partition, directories)
        # Sync before a topic of the same name can be created, once per directory since syncs are
        # slow.
        await self._sync_names(directories)
        for coordinator in self._coordinators.values():
            coordinator.on_topics_deleted((topic.name, topic.topic_id) for topic in topics)

    async def _sync_names(self, directories: Iterable[LogDir]) -> None:
        for directory in directories:
            try:
                await trio.to_thread.run_sync(directory.sync_names)
            except DiskError as error:
                log.error("deleted topics may reappear as stray partitions: %s", error)
                self._store.report_failure(directory.path)

    def _resign(self, partition: Partition) -> None:
        """Resign as coordinator of a partition that is about to be removed."""
        if partition.is_leader and partition.topic in self._coordinators:
            self._coordinators[partition.topic].on_resigned(partition.index)

    async def _delete(self, partition: Partition, directories: dict[LogDir, None]) -> None:
        """Delete a replica, and add its log directory to `directories` to be synced."""
        await self._fetchers.release(partition)
        self._resign(partition)
        partition.remove()
        self._moves.delete_copies(partition)
        directory = self._store.directory_of(partition.log)
        try:
            self._store.delete(partition)
        except DiskError as error:
            _report_remains(partition.topic, partition.index, error)
        if directory is not None:
            directories[directory] = None

    def _delete_unopened(
        self, topic: TopicImage, index: int, directories: dict[LogDir, None]
    ) -> None:
        """Delete a log that could not be opened, such as one whose recovery found the disk full."""
        try:
            directory = self._store.delete_unopened(
                topic.name, index, topic.topic_id, self._configs
            )
        except StorageError as error:
            _report_remains(topic.name, index, error)
            return
        if directory is not None:
            directories[directory] = None

    def _note_configuration(self, topic: str | None) -> None:
        self._reconfigured[topic] = None

    async def _reconfigure(self) -> None:
        """Apply changed topic configurations to the logs."""
        topics, self._reconfigured = self._reconfigured, {}
        turns = Turns()
        for partition in self._partitions_of(topics):
            await turns.step()
            partition.reconfigure(log_config(self._configs.topic(partition.topic)))
            self._moves.reconfigure(partition)

    def _partitions_of(self, topics: Collection[str | None]) -> Iterable[Partition]:
        if None in topics:
            return self._table
        return (each for name in topics if name is not None for each in self._table.of_topic(name))


def _stored(topic: TopicImage, index: int) -> StoredReplica:
    is_copy = len(topic.partitions[index].replicas) > 1
    return StoredReplica(topic.name, index, topic.topic_id, is_copy)


def _has_replica(image: MetadataImage, node_id: int, topic: str, index: int) -> bool:
    found = image.topics.get(topic)
    partition = None if found is None else found.partitions.get(index)
    return partition is not None and node_id in partition.replicas


def _report_remains(topic: str, index: int, error: StorageError) -> None:
    # The next start sets the deleted topic's directory aside.
    log.error("the directory of deleted partition %s-%d stays on disk: %s", topic, index, error)
