"""All log directories of a broker, and which of them holds each log.

A log stays in its directory. A new one goes to the directory that AlterReplicaLogDirs asked for, or
that the metadata names, or that has the fewest logs. Only the path of a failed directory is kept
until the next start. Source: LogManager.
"""

import logging
import os
from contextlib import suppress
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.common import descriptors
from kbroker.config import log_config
from kbroker.controller.image.parts import MIGRATING_DIRECTORY, UNASSIGNED_DIRECTORY
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.storage.errors import (
    CaseCollision,
    DiskError,
    DiskFull,
    OutOfDescriptors,
    StorageError,
)
from kbroker.storage.file_names import STRAY_DIR
from kbroker.storage.log.lifecycle import release_descriptors
from kbroker.storage.log.owner import DefaultOwner
from kbroker.turns.driver import Turns

from .error_log import ErrorLog
from .failure_reports import FailureReports

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from kbroker.broker.partitions.partition import Partition
    from kbroker.common.clock import Clock
    from kbroker.config import DynamicConfigs
    from kbroker.storage.log.unified_log import Log
    from kbroker.storage.log_dir.log_dir import LogDir

RELEASED_LOGS_MAX: Final = 100  # each holds up to three descriptors
# Preferred directories kept for partitions that do not exist yet. The oldest is dropped.
PREFERENCES_MAX: Final = 10_000
EVERY_DIRECTORY: Final = "*"  # of cordoned.log.dirs

logger = logging.getLogger("kbroker.logs")


class UnknownLogDir(Exception):
    """The path is not in `log.dirs`."""


class OfflineLogDir(Exception):
    """The requested log directory, or one that may hold the log, has failed."""


class StoredReplica(NamedTuple):
    """A replica whose log may be on disk. `is_copy` means that other brokers have replicas too."""

    topic: str
    partition: int
    topic_id: bytes
    is_copy: bool


class LogStore(DefaultOwner):
    """Opens, checkpoints and deletes the logs of one broker's partitions."""

    def __init__(
        self,
        directories: Sequence[LogDir],
        clock: Clock,
        *,
        quorum: LogDir | None = None,
        offline: Sequence[str] = (),
        cordoned: Callable[[], Sequence[str]] = tuple,
    ) -> None:
        """Create a store over `directories`, given in the order of `log.dirs`.

        `quorum` holds the metadata log, and may be one of them. `offline` lists the paths that
        could not be opened.
        """
        self._online = {os.path.abspath(each.path): each for each in directories}
        self._by_path = {each.path: each for each in directories}  # keyed as their logs spell it
        self._offline = [os.path.abspath(path) for path in offline]
        self._quorum = quorum
        self._clock = clock
        self.error_log = ErrorLog(clock, [each.path for each in self._all()])
        self._cordoned = cordoned
        self._preferred: dict[tuple[str, int], str] = {}
        self._released_to = 0
        # The results of `recover_ahead`. None stands for a log that needs no recovery.
        self._recovered: dict[tuple[str, int], tuple[LogDir, Log] | StorageError | None] = {}
        # A topic's partitions are opened in a row, and topics without overrides share one config.
        self._log_config = lru_cache(maxsize=1)(log_config)
        # Checkpoints are written in threads, in the order in which they were made.
        self.checkpoint_limiter = trio.CapacityLimiter(1)
        # Partitions whose high watermark is not checkpointed yet. They add themselves, so that a
        # checkpoint need not ask all of them.
        self.unsaved_high_watermarks: dict[Partition, None] = {}
        self.failures = FailureReports()
        # Called with a partition that ran out of disk space.
        self.on_full: Callable[[Partition], None] = lambda partition: None

    # The directories.

    @property
    def directories(self) -> list[LogDir]:
        """The online directories, in the order of `log.dirs`."""
        return list(self._online.values())

    @property
    def offline_paths(self) -> list[str]:
        """The paths of the failed directories."""
        return list(self._offline)

    @property
    def directory_ids(self) -> list[bytes]:
        """The ids of the online directories."""
        return [_id(each) for each in self._online.values()]

    @property
    def cordoned_ids(self) -> list[bytes]:
        """The ids of the directories that accept no new logs (KIP-1066)."""
        return [_id(each) for each in self._online.values() if self.is_cordoned(each)]

    @property
    def damaged_replicas(self) -> dict[tuple[bytes, int], bytes]:
        """The directory ids of the logs that lost records while the broker was stopped."""
        return {
            replica: _id(each)
            for each in self._online.values()
            for replica in each.closed_logs.damaged
        }

    def directory(self, path: str) -> LogDir:
        """Look up a directory by absolute path.

        Raises UnknownLogDir if it is not in `log.dirs`, and OfflineLogDir if it has failed.
        """
        found = self._online.get(path)
        if found is not None:
            return found
        if path in self._offline:
            raise OfflineLogDir(f"log directory {path} is offline")
        raise UnknownLogDir(f"log directory {path} is not in log.dirs")

    def directory_of(self, log: Log) -> LogDir | None:
        """Return the log's directory, or None if that has failed."""
        return self._by_path.get(log.directory.log_dir)

    def directory_id_of(self, log: Log) -> bytes:
        """Return the id of the log's directory, which must be online."""
        directory = self.directory_of(log)
        assert directory is not None, f"{log} lies in a directory that has failed"
        return _id(directory)

    def report_failure(self, path: str) -> None:
        """Report a failed call on `path`, so that its log directory is probed."""
        self.failures.report(path)

    def report_trouble(self, what: str, error: StorageError) -> None:
        """Log a storage error through `ErrorLog.tell`."""
        self.error_log.tell(what, error)

    def holds_quorum(self, directory: LogDir) -> bool:
        """Return True if the directory holds the metadata log, which the broker needs to run."""
        return directory is self._quorum

    def fail(self, directory: LogDir, error: DiskError) -> None:
        """Take the directory offline and release everything in it."""
        path = os.path.abspath(directory.path)
        del self._online[path], self._by_path[directory.path]
        self._offline.append(path)
        directory.fail(error)

    def is_cordoned(self, directory: LogDir) -> bool:
        """Return True if the directory accepts no new logs."""
        path = os.path.abspath(directory.path)
        return any(
            each == EVERY_DIRECTORY or os.path.abspath(each) == path for each in self._cordoned()
        )

    # The logs.

    def holder(self, topic: str, index: int) -> LogDir | None:
        """Return the directory that holds the partition's log, whether open or not."""
        for directory in self._online.values():
            if directory.logs.holds(topic, index):
                return directory
        return None

    def prefer(self, topic: str, index: int, directory: LogDir) -> None:
        """Remember the directory to use if the partition is created."""
        self._preferred.pop((topic, index), None)
        if len(self._preferred) == PREFERENCES_MAX:
            del self._preferred[next(iter(self._preferred))]
        self._preferred[topic, index] = os.path.abspath(directory.path)

    def open(
        self,
        topic: str,
        index: int,
        topic_id: bytes,
        configs: DynamicConfigs,
        assigned: bytes,
        *,
        is_copy: bool = False,
        exists: Callable[[str, int], bool] = lambda topic, index: True,
    ) -> Log:
        """Open or create a partition's log. `assigned` is its directory id in the metadata.

        `is_copy` means that other brokers have replicas too. `exists` tells whether the metadata
        has a partition. Raises OfflineLogDir if the log may be in a failed directory, and
        DiskError, CorruptFile or CaseCollision if it cannot be opened.
        """
        holder = self.holder(topic, index)
        places = [holder] if holder is not None else self._places(topic, index, assigned)
        self._preferred.pop((topic, index), None)
        config = self._log_config(configs.topic(topic))
        while True:
            directory = places.pop(0)
            open_log = partial(
                directory.open_log,
                topic,
                index,
                config,
                now_ms=self._clock.wall_ms(),
                topic_id=topic_id,
                is_copy=is_copy,
                owner=self,
            )
            try:
                return self._with_descriptors(open_log)
            except CaseCollision as error:
                # A topic that was deleted while this broker was down still has its directory.
                other, now_ms = error.holder, self._clock.wall_ms()
                if not other or exists(*other) or not directory.set_namesake_aside(other, now_ms):
                    raise
                places.insert(0, directory)
            except DiskError as error:
                if not places or directory.logs.holds(topic, index):
                    raise
                # An undetected disk failure. As in Kafka, try the next directory.
                self.report_trouble(f"{topic}-{index} cannot be created", error)
                if not isinstance(error, DiskFull):
                    self.report_failure(error.log_dir)

    async def recover_ahead(
        self, replicas: Iterable[StoredReplica], configs: DynamicConfigs
    ) -> None:
        """Do the work of `recover` for several logs, so that their syncs run together.

        `recover` must then be called for each. The logs are read in turn, since more threads would
        starve the event loop, on which the node votes and sends heartbeats meanwhile.
        """
        unsynced: dict[LogDir, list[Log]] = {}
        for topic, index, topic_id, is_copy in replicas:
            directory = self.holder(topic, index)
            if directory is None:
                continue
            if descriptors.is_short():
                self.release_descriptors()
            config, now_ms = self._log_config(configs.topic(topic)), self._clock.wall_ms()
            self._recovered[topic, index] = None
            try:
                recovery = directory.plan_recovery(
                    (topic, index), config, now_ms=now_ms, topic_id=topic_id, is_copy=is_copy
                )
                if recovery is not None:
                    log = await trio.to_thread.run_sync(recovery)
                    self._recovered[topic, index] = directory, log
                    unsynced.setdefault(directory, []).append(log)
            except StorageError as error:
                self._recovered[topic, index] = error
        for directory, logs in unsynced.items():
            failed = await trio.to_thread.run_sync(directory.sync_recovered, logs)
            self._recovered |= {(log.topic, log.partition): failed[log] for log in failed}

    async def recover(self, replica: StoredReplica, configs: DynamicConfigs) -> Log | None:
        """Open a stored log in a thread if it may need a recovery, and else return None.

        Raises like `open`.
        """
        key = replica.topic, replica.partition
        if key not in self._recovered:
            await self.recover_ahead([replica], configs)
        recovered = self._recovered.pop(key, None)
        if recovered is None or isinstance(recovered, OutOfDescriptors):
            return None  # `open` closes other files, which a thread must not do
        if isinstance(recovered, StorageError):
            raise recovered
        directory, log = recovered
        log.owner = self
        if self.directory_of(log) is not None:
            with directory.adding(log, directory.logs) as is_checkpoint_due:
                if is_checkpoint_due:
                    await self.write_offset_checkpoints(directory)
        if self.directory_of(log) is None:
            log.fail(DiskError(directory.path, "the log directory has failed"))
            raise OfflineLogDir(f"log directory {directory.path} is offline")
        return log

    async def forget_predecessor(self, topic: str, index: int) -> None:
        """Drop a deleted log of this name from the checkpoints, so that `open` need not block."""
        for directory in self.directories:
            with suppress(DiskError):  # `open` tries again, and raises it
                for write in directory.checkpoints.writes_without((topic, index)):
                    await trio.to_thread.run_sync(write, limiter=self.checkpoint_limiter)

    def open_future(self, partition: Partition, directory: LogDir) -> Log:
        """Open or create the partition's future log in `directory`.

        Raises DiskError or CorruptFile if that fails.
        """
        log = partition.log
        return self._with_descriptors(
            partial(
                directory.open_future,
                partition.topic,
                partition.index,
                log.config,
                now_ms=self._clock.wall_ms(),
                topic_id=partition.topic_id,
                start_offset=log.log_start_offset,
                owner=self,
            )
        )

    def is_moving(self, partition: Partition) -> bool:
        """Return True if the partition has a future log in some directory."""
        key = (partition.topic, partition.index)
        return any(directory.futures.holds(*key) for directory in self._online.values())

    def _places(self, topic: str, index: int, assigned: bytes) -> list[LogDir]:
        """Return candidate directories, best first, for a log that no online directory holds."""
        by_id = {_id(each): each for each in self._online.values()}
        target = by_id.get(assigned)
        if assigned == MIGRATING_DIRECTORY:
            # This metadata.version has no directories, so the controller has no assignment.
            target = next((x for x in self.directories if x.futures.holds(topic, index)), None)
        has_copy = target is not None and target.futures.holds(topic, index)
        if self._offline and (has_copy or (target is None and assigned != UNASSIGNED_DIRECTORY)):
            raise OfflineLogDir(f"the log may be in {' or '.join(self._offline)}, which has failed")
        if target is not None and has_copy:
            # A crash interrupted the swap. Only the copy is left, and the controller has its
            # directory if it supports that.
            target.promote_found_future(topic, index)
            return [target]
        wanted = self._online.get(self._preferred.get((topic, index), "")) or target
        if wanted is not None:
            return [wanted]
        usable = [each for each in self._online.values() if not self.is_cordoned(each)]
        return sorted(usable or self._online.values(), key=_count)

    def _with_descriptors(self, open_log: Callable[[], Log]) -> Log:
        if descriptors.is_short():
            self.release_descriptors()
        try:
            return open_log()
        except OutOfDescriptors:
            if not self.release_descriptors():
                raise
            return open_log()

    def release_descriptors(self) -> bool:
        """Close the file descriptors of some logs. Return True if any were open.

        Logs reopen their files on demand. Each call continues where the last one stopped.
        """
        logs = [
            log
            for directory in self._online.values()
            for key, log in directory.logs.opened.items()
            if key[0] != CLUSTER_METADATA
        ]
        start = self._released_to % max(len(logs), 1)
        released = 0
        for log in logs[start:] + logs[:start]:
            self._released_to += 1
            try:
                released += release_descriptors(log)
            except DiskError as error:
                what = f"{log.topic}-{log.partition} cannot close its files"
                self.error_log.tell(what, error)
            if released == RELEASED_LOGS_MAX:
                break
        return released > 0

    def high_watermark(self, log: Log) -> int:
        """Return the log's checkpointed high watermark, or 0 if it is unknown."""
        directory = self.directory_of(log)
        return (
            0
            if directory is None
            else directory.checkpoints.high_watermark(log.topic, log.partition)
        )

    def delete(self, partition: Partition) -> None:
        """Rename the partition's directory for deletion after file.delete.delay.ms.

        The caller must call `sync_names` on the log directory. Raises DiskError on failure.
        """
        self.unsaved_high_watermarks.pop(partition, None)
        directory = self.directory_of(partition.log)
        # A move that failed in its last step has set the log aside already.
        if directory is not None and directory.logs.has_open(partition.log):
            directory.delete_log(partition.topic, partition.index, self._clock.wall_ms())

    def delete_unopened(
        self, topic: str, index: int, topic_id: bytes, configs: DynamicConfigs
    ) -> LogDir | None:
        """Delete a log that could not be opened, like `delete`. Return its directory, if any.

        Raises DiskError on failure, and CorruptFile if the log may be another topic's.
        """
        directory = self.holder(topic, index)
        if directory is None or directory.stored_topic_id(topic, index) not in (None, topic_id):
            return None
        delay_ms = self._log_config(configs.topic(topic)).file_delete_delay_ms
        directory.delete_unopened(topic, index, self._clock.wall_ms() + delay_ms)
        return directory

    def exchange(self, partition: Partition, future: Log) -> None:
        """Replace the partition's log with its caught-up future log.

        The old log is set aside first, so a crash never leaves two. If DiskError is raised before
        that, nothing has changed. If it is raised later, the copy becomes the log at the next
        start.
        """
        topic, index = partition.topic, partition.index
        source, target = self.directory_of(partition.log), self.directory_of(future)
        assert source is not None, f"{partition.log} has failed"
        assert target is not None, f"{future} has failed"
        source.set_log_aside(topic, index, self._clock.wall_ms())
        target.promote_future(topic, index)

    def drop_future(self, topic: str, index: int, directory: LogDir, delay_ms: int) -> None:
        """Delete the partition's future log. Raises DiskError on failure.

        The caller must call `sync_names` on the log directory.
        """
        if directory in self._online.values() and directory.futures.holds(topic, index):
            directory.drop_future(topic, index, self._clock.wall_ms(), delay_ms)

    async def set_strays_aside(self, is_ours: Callable[[str, int], bool]) -> None:
        """Rename logs that belong to no replica of this broker. Raises DiskError on failure.

        Our own logs that could not be opened stay in place for an operator to fix. No log may be
        opened or deleted meanwhile.
        """
        turns = Turns(0)
        for directory in self.directories:
            for topic, index in directory.logs.partitions():
                if topic != CLUSTER_METADATA and not is_ours(topic, index):
                    directory.set_aside(topic, index, STRAY_DIR)
                    await turns.step()
            for topic, index in directory.futures.partitions():
                if not is_ours(topic, index):
                    self.drop_future(topic, index, directory, 0)
                    await turns.step()

    # Background work.

    def take_expired_deletions(self, now_ms: int) -> list[Callable[[], None]]:
        """Return the removals that are due.

        Each blocks, may run in a thread and may raise DiskError.
        """
        return [
            removal
            for directory in self._all()
            for removal in directory.take_expired_deletions(now_ms)
        ]

    def reserve_fills(self) -> list[Callable[[], None]]:
        """Return the calls that fill the reserves. Each blocks and may raise DiskError."""
        return [each.reserve.fill for each in self._all() if each.reserve.needs_fill]

    def spend_reserve_on(self, write: Callable[[], object]) -> None:
        """Call `write`, with the metadata directory's reserve if the disk is full."""
        (self._quorum or self._all()[0]).reserve.spend_on(write)

    def note_offsets(self, most: int) -> int:
        """Record the offsets of up to `most` changed logs for checkpointing. Return the count."""
        count = 0
        for directory in self._all():
            count += directory.checkpoints.note_offsets(most - count)
        return count

    def note_high_watermarks(self, most: int) -> int:
        """Record up to `most` changed high watermarks for checkpointing. Return the count."""
        count = min(most, len(self.unsaved_high_watermarks))
        for _ in range(count):
            partition, _ = self.unsaved_high_watermarks.popitem()
            directory = self.directory_of(partition.log)
            if directory is not None and not partition.removed:
                directory.checkpoints.note_high_watermark(
                    partition.topic, partition.index, partition.high_watermark
                )
        return count

    def offset_checkpoints(self) -> list[Callable[[], None]]:
        """Return calls that write changed recovery points and log start offsets, or raise
        DiskError.
        """
        return [
            write for directory in self._all() for write in directory.checkpoints.offset_writes()
        ]

    async def write_offset_checkpoints(self, directory: LogDir) -> None:
        """Write the offset checkpoints of a directory, in a thread. Raises DiskError.

        They may use the reserve, since records must be deletable on a full disk.
        """
        for write in directory.checkpoints.offset_writes():
            await trio.to_thread.run_sync(
                directory.reserve.spend_on, write, limiter=self.checkpoint_limiter
            )

    def high_watermark_checkpoints(self) -> list[Callable[[], None]]:
        """Return calls that write changed high watermarks, or raise DiskError."""
        self.note_high_watermarks(len(self.unsaved_high_watermarks))
        return [
            write
            for directory in self._all()
            for write in directory.checkpoints.high_watermark_writes()
        ]

    async def close(self, broker_epoch: int) -> None:
        """Flush and close every log, and write the clean-shutdown markers.

        If a log fails, its directory gets no marker, and DiskError is raised after all logs were
        tried.
        """
        failures: list[DiskError] = []

        async def close(directory: LogDir) -> None:
            try:
                await trio.to_thread.run_sync(partial(directory.close, broker_epoch=broker_epoch))
            except DiskError as error:
                failures.append(error)

        self.note_high_watermarks(len(self.unsaved_high_watermarks))
        async with trio.open_nursery() as nursery:
            for directory in self._all():
                nursery.start_soon(close, directory)
        if failures:
            raise failures[0]

    def release_files(self) -> None:
        """Close the files of all logs without writing, for a process that outlives its broker."""
        for directory in self._all():
            directory.release_files()

    def discard(self) -> None:
        """Close all files and locks without writing, so that Windows too can remove them."""
        self.release_files()
        for directory in self._all():
            directory.unlock()

    def _all(self) -> list[LogDir]:
        """Return the online directories, including that of the metadata log."""
        directories = self.directories
        if self._quorum is not None and self._quorum not in directories:
            directories.append(self._quorum)
        return directories


def _id(directory: LogDir) -> bytes:
    assert directory.meta is not None, f"{directory.path} is not formatted"
    assert directory.meta.directory_id is not None, f"{directory.path} has no directory id"
    return directory.meta.directory_id


def _count(directory: LogDir) -> int:
    """Count the directory's logs, including future logs but not the metadata log."""
    return directory.log_count - directory.logs.holds(CLUSTER_METADATA, 0)
