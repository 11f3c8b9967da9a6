"""A log directory, one of `log.dirs`: its owner, its logs, and whether it was closed cleanly.

Kafka's LogManager, for one directory. To open a directory takes its lock, checks `meta.properties`
and removes the clean-shutdown marker. Logs are opened when they are asked for. `close` writes the
marker last, when everything that it vouches for is synced.
"""

import logging
import os
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.storage import file_names
from kbroker.storage.checkpoint.checkpoint_files import (
    META_PROPERTIES,
    PARTITION_METADATA,
    MetaProperties,
    read_partition_metadata,
    write_clean_shutdown,
    write_meta_properties,
)
from kbroker.storage.disk.delayed_deletion import Deletions
from kbroker.storage.disk.interface import raise_worst
from kbroker.storage.disk.reserved_space import Reserve
from kbroker.storage.errors import CaseCollision, CorruptFile, DiskError, DiskFull, StorageError
from kbroker.storage.loader.clean_shutdown_sizes import ClosedLogs
from kbroker.storage.loader.log_loader import finish_recovery, open_log
from kbroker.storage.log import lifecycle
from kbroker.storage.log.owner import DEFAULT_OWNER

from .offset_checkpoints import OffsetCheckpoints

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from random import Random

    from kbroker.storage.checkpoint.checkpoint_files import Partition
    from kbroker.storage.cleaner.cleanable_offsets import DirtyPart
    from kbroker.storage.cleaner.cleaner import Cleaning
    from kbroker.storage.disk.interface import DirectoryLock, Disk
    from kbroker.storage.log.owner import LogOwner
    from kbroker.storage.log.unified_log import Log
    from kbroker.storage.log_config import LogConfig

    from .hosted_logs import HostedLogs

logger = logging.getLogger("kbroker.storage.log_dir")

# Written to see whether the directory still works.
PROBE_FILE: Final = ".probe"
PROBE: Final = b"kbroker\n"
# A sync of the file system also waits for other programs' writes, so it takes this many unsynced
# logs to be worth it.
CLOSE_TOGETHER_LOGS_MIN: Final = 500


class LogDir:
    """One log directory, opened and locked for this broker by `open_log_dir`."""

    def __init__(
        self,
        disk: Disk,
        path: str,
        lock: DirectoryLock,
        meta: MetaProperties | None,
        rng: Random,
        *,
        logs: HostedLogs,
        futures: HostedLogs,
        is_clean: bool,
        closed_epoch: int | None,
    ) -> None:
        self.path = path
        self.meta = meta  # None until `format`
        self.is_clean = is_clean  # whether it was closed cleanly
        # The broker epoch of the clean shutdown, or None if unknown (KIP-966).
        self.closed_epoch = closed_epoch
        self.logs = logs
        self.futures = futures  # copies of logs that are moving here
        self.checkpoints = OffsetCheckpoints(disk, path, logs, futures)
        self.closed_logs = ClosedLogs(disk, path)
        self.deletions = Deletions()
        self.reserve = Reserve(disk, path)
        self._disk = disk
        self._lock = lock
        self._rng = rng
        self._may_have_merged = False
        self._marker_epoch = -1 if closed_epoch is None else closed_epoch

    def format(self, meta: MetaProperties) -> None:
        """Write meta.properties to a fresh directory."""
        assert self.meta is None, f"{self.path} is formatted already"
        # The directory may be new. Sync its name first, because later starts do not.
        parent = os.path.dirname(os.path.abspath(self.path))
        try:
            self._disk.fsync_dir(parent)
        except DiskError as error:  # the parent is not ours, and may be unreadable
            logger.warning(
                "cannot sync the parent of %s, so a power loss in the near future can lose it: %s",
                self.path,
                error,
            )
        else:
            self._sync_ancestors(parent)
        write_meta_properties(self._disk, self.path, meta)
        self.meta = meta

    def _sync_ancestors(self, path: str) -> None:
        """Sync the names that lead to `path` in its file system, since any of them may be new."""
        try:
            device = self._disk.device(path)
            while (parent := os.path.dirname(path)) != path and self._disk.device(parent) == device:
                self._disk.fsync_dir(parent)
                path = parent
        except DiskError as error:
            # Such as an unreadable /home, in which this user has hardly created anything.
            logger.info("%s, so the name of %s is not synced", error, path)

    def assign_directory_id(self, directory_id: bytes) -> None:
        """Assign an id to a directory from Kafka 3.3 to 3.6. Raises DiskError on failure."""
        assert self.meta is not None, f"{self.path} is not formatted"
        meta = self.meta._replace(directory_id=directory_id)
        write_meta_properties(self._disk, self.path, meta)
        self.meta = meta

    @property
    def ignores_case(self) -> bool:
        """Whether the file system ignores the case of names. The directory must be formatted."""
        return self._disk.exists(f"{self.path}/{META_PROPERTIES.upper()}")

    def mark_merged_directories(self) -> None:
        """Keep the partitions whose directories a copy has merged from opening.

        Call it before any checkpoint is written. Raises DiskError on failure.
        """
        if self.logs.found and self.ignores_case:
            from .case_collisions import mark_merged  # a start on Linux does without it

            mark_merged(self._disk, self.path, self.checkpoints.partitions())
            self._may_have_merged = True

    def compare_with_clean_stop(self) -> None:
        """Find the segments that have changed since a clean stop. Raises DiskError on failure."""
        paths = {*self.logs.found.values(), *self.futures.found.values()}
        if self.closed_epoch is not None and not self.closed_logs.load(self.closed_epoch, paths):
            # The controller cannot be told which replicas to distrust, so it distrusts all.
            self.closed_epoch = None

    def distrust_clean_stop(self) -> None:
        """Let each log be recovered when it is opened, again if it is open. None may be in use."""
        self.is_clean, self.closed_epoch = False, None
        self.closed_logs.by_path.clear()
        for log in list(self.logs.opened.values()):
            lifecycle.release_descriptors(log)
            self.checkpoints.queue.pop(log, None)
            self.logs.put_back(log)

    # Partitions.

    @property
    def log_count(self) -> int:
        """The number of logs here, open or not, including future logs."""
        return len(self.logs) + len(self.futures)

    def all_logs(self) -> list[Log]:
        """Return the open logs, including future logs."""
        return [*self.logs.opened.values(), *self.futures.opened.values()]

    def topic_id(self, topic: str, partition: int) -> bytes | None:
        """Return the partition's stored topic id. Raises CorruptFile if it is damaged."""
        opened = self.logs.opened.get((topic, partition))
        if opened is not None:
            return opened.directory.topic_id
        name = file_names.partition_dir(topic, partition)
        return read_partition_metadata(self._disk, f"{self.path}/{name}/{PARTITION_METADATA}")

    def open_log(
        self,
        topic: str,
        partition: int,
        config: LogConfig,
        *,
        now_ms: int,
        topic_id: bytes | None = None,
        keeps_synced: bool = False,
        is_copy: bool = False,
        owner: LogOwner = DEFAULT_OWNER,
    ) -> Log:
        """Open or create the partition's log. See `log_loader.open_log` for most options.

        `is_copy` means that other brokers have replicas too, from which this one may have diverged.
        A directory of the same name that belongs to another topic id is set aside, not deleted.
        Raises DiskError, CorruptFile, CaseCollision or UnsafeName.
        """
        key = (topic, partition)
        assert key not in self.logs.opened, f"{key} is open already"
        path = f"{self.path}/{file_names.partition_dir(topic, partition)}"
        self._check_not_merged(path)
        if key not in self.logs.found:
            self._check_case(topic, partition, self.futures)
            if self._disk.is_dir(path):
                self._check_case(topic, partition, self.logs)
                if topic_id is not None and self._topic_id_in(path) not in (None, topic_id):
                    self.logs.found[key] = path  # to be set aside below
        is_identified = False
        if topic_id is not None and key in self.logs.found:
            stored = self.stored_topic_id(topic, partition)
            is_identified = stored == topic_id
            if stored not in (None, topic_id):
                self.set_aside(topic, partition, file_names.STRAY_DIR)
        self.checkpoints.write_without(key)
        try:
            log = self._open(
                path,
                key,
                config,
                now_ms=now_ms,
                topic_id=topic_id,
                is_identified=is_identified,
                keeps_synced=keeps_synced,
                is_copy=is_copy,
                owner=owner,
            )
        except StorageError:
            if self._disk.is_dir(path):
                self.logs.found[key] = path  # so that no other directory creates it
            raise
        with self.adding(log, self.logs) as is_checkpoint_due:
            if is_checkpoint_due:
                self.checkpoints.write_offsets()
        return log

    def plan_recovery(
        self, key: Partition, config: LogConfig, *, now_ms: int, topic_id: bytes, is_copy: bool
    ) -> Callable[[], Log] | None:
        """Return a call that opens a stored log which may need a recovery. Else use `open_log`.

        The call blocks, and may run in a thread while the other logs are in use. Pass its result
        to `sync_recovered`, and then to `adding`. It raises like `open_log`.
        """
        path = self.logs.found.get(key)
        closed = None if path is None else self.closed_logs.by_path.get(path)
        if path is None or (self.is_clean and closed is not None and not closed.changed):
            return None
        self._check_not_merged(path)
        stored = self._topic_id_in(path)
        if stored not in (None, topic_id):
            return None
        return partial(
            self._open,
            path,
            key,
            config,
            now_ms=now_ms,
            topic_id=topic_id,
            is_identified=stored == topic_id,
            is_copy=is_copy,
            finishes_recovery=False,
        )

    def sync_recovered(self, logs: Sequence[Log]) -> dict[Log, DiskError]:
        """Sync logs from `plan_recovery` together. Return those that failed, which are closed.

        Blocks, and may run in a thread.
        """
        failed = {}

        def finish(log: Log) -> None:
            try:
                finish_recovery(log)
            except DiskError as error:
                failed[log] = error
                log.fail(error)

        raise_worst(self._disk.run_together([partial(finish, log) for log in logs]))
        return failed

    @contextmanager
    def adding(self, log: Log, hosted: HostedLogs) -> Iterator[bool]:
        """Add a log that was just opened. Yield True if the block must checkpoint the offsets.

        That is so if the log ends before its recovery point, since a recovery would then trust
        unsynced appends. After a DiskError, the log is closed, and can be opened again later.
        """
        key = (log.topic, log.partition)
        recovery_point = self.checkpoints.recovery_point(key) or 0
        hosted.add(log)
        self.checkpoints.queue[log] = None  # a checkpoint skips a log that is still being opened
        try:
            yield recovery_point > log.log_end_offset
        except DiskError as error:
            log.fail(error)
            if hosted.has_open(log):  # else the whole directory has failed meanwhile
                hosted.put_back(log)
                # The file may still have the old recovery point, so the next attempt must write.
                self.checkpoints.note_recovery_point(key, recovery_point)
            raise
        self.closed_logs.by_path.pop(log.directory.path, None)

    def _check_not_merged(self, path: str) -> None:
        if self._may_have_merged:
            from .case_collisions import check_not_merged

            check_not_merged(self._disk, path)

    def _check_case(self, topic: str, partition: int, hosted: HostedLogs) -> None:
        """Raise CaseCollision if one of `hosted` needs the same directory as this partition."""
        if not hosted or not self.ignores_case:
            return
        for other, index in (*hosted.opened, *hosted.found):
            if index == partition and other != topic and other.lower() == topic.lower():
                raise CaseCollision(
                    f"{topic}-{partition} would share its directory with {other}-{index}, because "
                    f"the file system of {self.path} ignores case",
                    (other, index),
                )

    def set_namesake_aside(self, key: Partition, now_ms: int) -> bool:
        """Free the name of a stray log or future log. Return False if it is open or not here.

        Raises DiskError on failure.
        """
        if key in self.logs.found:
            self.set_aside(*key, file_names.STRAY_DIR)
        elif key in self.futures.found:
            self.drop_future(*key, now_ms, 0)
        else:
            return False
        return True

    # Future logs.

    def open_future(
        self,
        topic: str,
        partition: int,
        config: LogConfig,
        *,
        now_ms: int,
        topic_id: bytes,
        start_offset: int = 0,
        owner: LogOwner = DEFAULT_OWNER,
    ) -> Log:
        """Open the partition's future log, or create one at `start_offset`.

        One with another topic id is deleted. The caller must write the offset checkpoints before
        appending to a new one, since they may describe an earlier log. Raises DiskError or
        CorruptFile on failure.
        """
        key = (topic, partition)
        assert not self.logs.holds(topic, partition), f"{key} is in {self.path} itself"
        assert key not in self.futures.opened, f"{key} is open already"
        self._check_case(topic, partition, self.logs)
        self._check_case(topic, partition, self.futures)
        path = self.futures.found.get(key)
        if path is not None and self._topic_id_in(path) not in (None, topic_id):
            self.drop_future(topic, partition, now_ms, 0)
            path = None
        is_new = path is None
        if path is None:
            name = file_names.marked_dir(
                topic, partition, self._rng.randbytes(16), file_names.FUTURE_DIR
            )
            path = f"{self.path}/{name}"
            self.checkpoints.forget_gone()
        try:
            log = self._open(
                path,
                key,
                config,
                now_ms=now_ms,
                topic_id=topic_id,
                start_offset=start_offset,
                is_copy=True,
                owner=owner,
            )
        except StorageError:
            if is_new:
                self.deletions.add(path, now_ms, is_dir=True)  # partly created
            raise
        with self.adding(log, self.futures) as is_checkpoint_due:
            if is_checkpoint_due:
                self.checkpoints.write_offsets()
        return log

    def _open(
        self,
        path: str,
        key: Partition,
        config: LogConfig,
        *,
        now_ms: int,
        topic_id: bytes | None,
        start_offset: int = 0,
        is_identified: bool = False,
        keeps_synced: bool = False,
        is_copy: bool = False,
        owner: LogOwner = DEFAULT_OWNER,
        finishes_recovery: bool = True,
    ) -> Log:
        """Open a log with its checkpointed offsets. `start_offset` is the default log start."""
        checkpoints = self.checkpoints
        log_start_offset = checkpoints.log_start_offset(key)
        log = open_log(
            self._disk,
            path,
            config,
            now_ms=now_ms,
            rng=self._rng,
            clean=self.is_clean,
            recovery_point=checkpoints.recovery_point(key),
            log_start_offset=start_offset if log_start_offset is None else log_start_offset,
            high_watermark=checkpoints.high_watermark(*key),
            cleaned_to=checkpoints.cleaned_to(key),
            closed=self.closed_logs.by_path.get(path),
            topic_id=topic_id,
            is_identified=is_identified,
            deletions=self.deletions,
            checkpoint_queue=checkpoints.queue,
            keeps_synced=keeps_synced,
            is_copy=is_copy,
            owner=owner,
            spend_reserve_on=self.reserve.spend_on,
            finishes_recovery=finishes_recovery,
        )
        is_committed = checkpoints.high_watermark(*key) >= log.log_end_offset
        if is_copy and not is_committed and not log.is_tail_known:
            log.verify_tail()  # it may have diverged, and only the right epochs can show that
            lifecycle.release_descriptors(log)
        return log

    def clean(
        self,
        log: Log,
        part: DirtyPart,
        now_ms: int,
        *,
        high_watermark: int,
        may_expire: bool,
        keys_bytes_max: int,
        step_bytes: int,
        goes_on: Callable[[int], bool],
    ) -> Cleaning:
        """Create a Cleaning for the dirty `part`. The caller runs its steps."""
        from kbroker.storage.cleaner.cleaner import Cleaning  # a start does without it

        return Cleaning(
            self._disk,
            log,
            start_offset=part.start_offset,
            end_offset=part.end_offset,
            high_watermark=high_watermark,
            now_ms=now_ms,
            may_expire=may_expire,
            keys_bytes_max=keys_bytes_max,
            step_bytes=step_bytes,
            goes_on=goes_on,
        )

    def promote_future(self, topic: str, partition: int) -> Log:
        """Make the future log the partition's log. All others must already be set aside.

        Raises DiskError on failure.
        """
        key = (topic, partition)
        log = self.futures.opened[key]
        lifecycle.rename_directory(log, file_names.partition_dir(topic, partition))
        self._disk.fsync_dir(self.path)
        self.logs.opened[key] = self.futures.opened.pop(key)
        return log

    def promote_found_future(self, topic: str, partition: int) -> None:
        """Promote an unopened future log whose swap a crash interrupted."""
        key = (topic, partition)
        new = f"{self.path}/{file_names.partition_dir(topic, partition)}"
        old = self.futures.found[key]
        logger.warning(
            "finishing an interrupted move: %s replaces the log that it was copied from", old
        )
        self._disk.rename(old, new)
        self._disk.fsync_dir(self.path)
        self.logs.found[key] = new
        del self.futures.found[key]

    def drop_future(self, topic: str, partition: int, now_ms: int, delay_ms: int) -> None:
        """Schedule the future log, open or not, for deletion after a delay.

        This is durable only after `sync_names`. Raises DiskError on failure.
        """
        key = (topic, partition)
        self.checkpoints.note_directory_removed(key)
        log = self.futures.opened.pop(key, None)
        if log is not None:
            lifecycle.delete(log, now_ms, self._rng.randbytes(16))
            self.checkpoints.queue.pop(log, None)
            return
        self._discard(self.futures.found.pop(key), key, now_ms + delay_ms)

    def delete_unopened(self, topic: str, partition: int, due_ms: int) -> None:
        """Delete a log that is not open like `delete_log`. Its files are removed at `due_ms`."""
        key = (topic, partition)
        self.checkpoints.note_log_removed(key)
        self._discard(self.logs.found.pop(key), key, due_ms)

    def _discard(self, old: str, key: Partition, due_ms: int) -> None:
        name = file_names.marked_dir(*key, self._rng.randbytes(16), file_names.DELETE_DIR)
        new = f"{self.path}/{name}"
        self.reserve.spend_on(partial(self._disk.rename, old, new))
        self.deletions.add(new, due_ms, is_dir=True)

    def set_log_aside(self, topic: str, partition: int, now_ms: int) -> None:
        """Retire a log that another directory's copy replaces. Raises DiskError on failure."""
        log = self.logs.opened.pop((topic, partition))
        self.checkpoints.note_log_removed((topic, partition))
        lifecycle.set_aside(log, now_ms, self._rng.randbytes(16))
        self.checkpoints.queue.pop(log, None)

    def delete_log(self, topic: str, partition: int, now_ms: int) -> None:
        """Rename the partition's directory, and remove it after `file.delete.delay.ms`.

        This is durable only after `sync_names`. Raises DiskError on failure.
        """
        log = self.logs.opened.pop((topic, partition))
        self.checkpoints.note_log_removed((topic, partition))
        self.checkpoints.queue.pop(log, None)
        # The longer name may need disk space.
        self.reserve.spend_on(partial(lifecycle.delete, log, now_ms, self._rng.randbytes(16)))

    def sync_names(self) -> None:
        """Make renames in this directory durable. Raises DiskError on failure.

        Blocks, and may run in a thread.
        """
        self._disk.fsync_dir(self.path)

    def set_aside(self, topic: str, partition: int, mark: str) -> str:
        """Rename the directory of an unopened partition, and return its new path."""
        old = self.logs.found.pop((topic, partition))
        self.checkpoints.note_log_removed((topic, partition))
        name = file_names.marked_dir(topic, partition, self._rng.randbytes(16), mark)
        new = f"{self.path}/{name}"
        logger.warning("%s belongs to no partition of this broker, moving it to %s", old, new)
        self._disk.rename(old, new)
        self._disk.fsync_dir(self.path)
        return new

    def stored_topic_id(self, topic: str, partition: int) -> bytes | None:
        """Read the topic id of an unopened log.

        If the file is damaged, this returns None after an unclean stop, and otherwise raises
        CorruptFile.
        """
        return self._topic_id_in(self.logs.found[topic, partition])

    def _topic_id_in(self, path: str) -> bytes | None:
        try:
            return read_partition_metadata(self._disk, f"{path}/{PARTITION_METADATA}")
        except CorruptFile:
            if self.is_clean:
                raise
            return None  # recovery handles it

    def probe(self) -> None:
        """Write a file and read it back. Raises DiskError on any failure but DiskFull.

        Blocks, and may run in a thread.
        """
        path = f"{self.path}/{PROBE_FILE}"
        with suppress(DiskFull):
            self._disk.write_file_atomic(path, PROBE)
            if self._disk.read_file(path) != PROBE:
                raise DiskError(
                    self.path, "the data that was read back differs from what was written"
                )
            self._disk.unlink(path)
        # A directory made anew under the same name is not the one that was locked and checked.
        if self.meta is not None and not self._disk.exists(f"{self.path}/{META_PROPERTIES}"):
            raise DiskError(self.path, "its files are missing")

    def fail(self, error: DiskError) -> None:
        """Release all files and the lock of a failed directory, until the next start."""
        for log in self.all_logs():
            log.fail(error)
        self.logs.clear()
        self.futures.clear()
        self.deletions = Deletions()
        self._lock.release()

    def space(self) -> tuple[int, int]:
        """Return the file system's total and usable bytes. Raises DiskError on failure."""
        return self._disk.space(self.path)

    # Deletions.

    def take_expired_deletions(self, now_ms: int) -> list[Callable[[], None]]:
        """Return the removals that are due.

        Each blocks, may run in a thread, and may raise DiskError.
        """
        expired = self.deletions.take_expired(now_ms)
        return [partial(deletion.run, self._disk) for deletion in expired]

    # Shutdown.

    def _close_by_file_system(self) -> None:
        """Close many logs by syncing the file system, if that pays. Raises DiskError on failure."""
        disk, logs = self._disk, self.all_logs()
        unsynced = [log for log in logs if lifecycle.has_unsynced_writes(log)]
        if len(unsynced) < CLOSE_TOGETHER_LOGS_MIN or not disk.can_sync_file_system(self.path):
            return
        # A partition's directory may be a link to another file system.
        device = disk.device(self.path)
        here = [log for log in unsynced if disk.device(log.directory.path) == device]
        lifecycle.close_together(here, self._lock.sync_file_system)

    def _close_logs(self) -> None:
        """Close every log, with their syncs together. Raises DiskError after all were tried."""
        errors: list[Exception] = []
        try:
            self._close_by_file_system()
        except DiskError as error:
            errors.append(error)
        closings = [partial(lifecycle.close, log, sync_log_dir=False) for log in self.all_logs()]
        errors += self._disk.run_together(closings)
        raise_worst(errors)

    def close(self, *, broker_epoch: int = -1) -> None:
        """Close every log, write the checkpoints and the marker, and release the lock.

        Blocks on fsyncs, and may run in a thread. If a log fails, no marker is written, and a
        DiskError is raised after all logs were tried.
        """
        try:
            self._close_logs()
            logs = self.all_logs()
            # Logs that were not opened since a crash still need recovery.
            is_whole = self.is_clean or not (self.logs.found or self.futures.found)
            if is_whole and not any(log.is_offline for log in logs):
                self._disk.fsync_dir(self.path)
                self.checkpoints.write_offsets()
                for write in self.checkpoints.high_watermark_writes():
                    write()
                if self.meta is not None:
                    unopened = [*self.logs.found.values(), *self.futures.found.values()]
                    self.closed_logs.write(broker_epoch, logs, unopened)
                    write_clean_shutdown(self._disk, self.path, broker_epoch)
        finally:
            self._lock.release()

    def release_files(self) -> None:
        """Close the files of all logs without writing."""
        for log in self.all_logs():
            for segment in log.segments:
                segment.release()

    def unlock(self) -> None:
        """Release the directory without writing, before it is removed."""
        self._lock.release()

    def abandon(self) -> None:
        """Release the directory as it was found. Nothing may have been appended to its logs.

        Raises DiskError on failure.
        """
        try:
            self.release_files()
            if self.is_clean:
                # Also after a loss of records: the next start finds that only with this epoch.
                write_clean_shutdown(self._disk, self.path, self._marker_epoch)
        finally:
            self._lock.release()
