"""Ends the use of a log, or of its files: closes, deletes, replaces and renames it.

A deleted log is renamed at once, and removed after `file.delete.delay.ms`. The new names are
durable once the log directory is synced. The caller does that, once for all logs that it renames.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.storage import file_names
from kbroker.storage.errors import DiskError

from .flush import begin_flush, finish_flush

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from .unified_log import Log


def close(log: Log, *, sync_log_dir: bool = True) -> None:
    """Flush and close the log, so that it needs no recovery. Raises DiskError on failure.

    An untouched log costs nothing. A caller that closes many logs can pass `sync_log_dir=False` and
    sync the log directory once.
    """
    if log.is_offline:
        return
    with log.offline_after_error():
        active = log.segments.active
        _finish_writing(log)
        plan = begin_flush(log)
        if active.is_written:
            plan.paths += active.indexes.paths()
        if not sync_log_dir:
            log_dir = log.directory.log_dir
            plan.directories = [path for path in plan.directories if path != log_dir]
        plan.run()
        finish_flush(log, plan)
    _note_closed(log)


def has_unsynced_writes(log: Log) -> bool:
    """Return True if `close` can be expected to wait for the disk."""
    return not log.is_offline and (
        log.segments.active.is_written or log.durability.has_unsynced_names
    )


def close_together(logs: Sequence[Log], sync: Callable[[], None]) -> None:
    """Close logs like `close`, with at most two calls of `sync`, which syncs their file system.

    Raises DiskError at the first failure. `close` can then still save the other logs' records.
    """
    staged = []
    for log in logs:
        with log.offline_after_error():
            _finish_writing(log)
            # The next log may need the descriptors of these mappings.
            log.segments.active.indexes.release()
            if log.epochs.stage(log.log_end_offset):
                staged.append(log)
    sync()
    # Recovery trusts an epoch checkpoint, so its content must be durable before its name.
    for log in staged:
        with log.offline_after_error():
            log.epochs.install_staged(log.log_end_offset)
    if staged:
        sync()
    for log in logs:
        _note_closed(log)


def _finish_writing(log: Log) -> None:
    """Trim the active segment and write a producer snapshot, without syncing either."""
    if log.segments.active.is_written:
        log.segments.active.deactivate()
    if log.loaded_producers is not None:
        snapshot = log.loaded_producers.take_snapshot(sync=False)
        if snapshot is not None:
            log.directory.note_unsynced(snapshot)


def _note_closed(log: Log) -> None:
    """Record that the whole log is durable, and release its files."""
    log.durability.closed(log.log_end_offset)
    log.checkpoint_queue[log] = None
    log.segments.active.is_written = False
    for segment in log.segments:
        segment.release()


def release_descriptors(log: Log) -> bool:
    """Close the log's files until next use. Return True if any was open.

    Raises DiskError on failure.
    """
    opened = [segment for segment in log.segments if segment.is_open]
    for segment in opened:
        segment.release_descriptors()
    return bool(opened)


def delete(log: Log, now_ms: int, unique: bytes) -> None:
    """Take the log offline and schedule its directory for deletion.

    `unique` is 16 random bytes. Raises DiskError on failure.
    """
    for segment in log.segments:
        segment.release()
    with suppress(FileNotFoundError):  # already removed
        log.directory.discard(_deleted_name(log, unique), now_ms + log.config.file_delete_delay_ms)
    log.epochs.discard()
    log.offline_error = DiskError(log.directory.log_dir, f"{log.topic}-{log.partition} was deleted")


def set_aside(log: Log, now_ms: int, unique: bytes) -> None:
    """Delete a replaced log like `delete`, but let current readers continue."""
    with suppress(FileNotFoundError):  # already removed
        rename_directory(log, _deleted_name(log, unique))
        log.directory.discard_renamed(now_ms + log.config.file_delete_delay_ms)


def rename_directory(log: Log, name: str) -> None:
    """Rename the log's directory, keeping its files open.

    Raises FileNotFoundError if it is missing, and DiskError on other failures.
    """
    log.directory.rename(name)
    path = log.directory.path
    for segment in log.segments:
        segment.update_directory(path)
    log.epochs.update_directory(path)
    if log.loaded_producers is not None:
        log.loaded_producers.snapshots.update_directory(path)
    log.checkpoint_queue[log] = None


def _deleted_name(log: Log, unique: bytes) -> str:
    return file_names.marked_dir(log.topic, log.partition, unique, file_names.DELETE_DIR)
