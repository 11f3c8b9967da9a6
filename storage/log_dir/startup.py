"""Opens a log directory: checks that it is this broker's, locks it, and finds the logs in it."""

from typing import TYPE_CHECKING

from kbroker.storage.checkpoint.checkpoint_files import (
    META_PROPERTIES,
    delete_clean_shutdown,
    has_clean_shutdown,
    read_clean_shutdown_epoch,
    read_meta_properties,
)
from kbroker.storage.errors import DiskError, StorageError
from kbroker.system.files import PRIVATE_DIRECTORY

from .directory_contents import ForeignLogDir, check_contents, check_owner, find_partition_dirs
from .hosted_logs import HostedLogs
from .log_dir import LogDir

if TYPE_CHECKING:
    from random import Random

    from kbroker.storage.disk.interface import Disk


def open_log_dir(
    disk: Disk,
    path: str,
    *,
    rng: Random,
    now_ms: int,
    node_id: int | None = None,
    cluster_id: str | None = None,
    deletion_delay_ms: int = 60_000,
) -> LogDir:
    """Open and lock a log directory, creating it if needed.

    An existing meta.properties must match `node_id` and `cluster_id`, where None matches any.
    Raises LogDirLocked if it is in use, ForeignLogDir if it is not ours, and CorruptFile or
    DiskError if it is unreadable. Nothing has changed then.
    """
    if not disk.is_dir(path):
        if disk.exists(path):
            raise DiskError(path, "it is not a directory")
        disk.make_dir(path, PRIVATE_DIRECTORY)
    check_contents(disk, path)
    lock = disk.lock(path)
    try:
        meta = read_meta_properties(disk, path)
        contents = disk.list_dir(path)
        if meta is not None:
            check_owner(path, meta, node_id, cluster_id)
        elif META_PROPERTIES in contents:
            raise ForeignLogDir(
                path, f"its {META_PROPERTIES} is a link to a file that does not exist"
            )
        found = find_partition_dirs(disk, path, contents)
        log_dir = LogDir(
            disk,
            path,
            lock,
            meta,
            rng,
            logs=HostedLogs(found.logs),
            futures=HostedLogs(found.futures),
            is_clean=has_clean_shutdown(disk, path),
            closed_epoch=read_clean_shutdown_epoch(disk, path),
        )
        if found.logs and not log_dir.checkpoints.has_log_starts:
            from .log_start_check import check_lost_log_starts  # a usual start does without it

            check_lost_log_starts(disk, path, found.logs.values(), is_clean=log_dir.is_clean)
        log_dir.mark_merged_directories()
        log_dir.compare_with_clean_stop()
        for leftover in found.leftovers:
            log_dir.deletions.add(leftover, now_ms + deletion_delay_ms, is_dir=True)
        if log_dir.is_clean:
            delete_clean_shutdown(disk, path)
        elif meta is not None:
            # A killed process leaves names of logs and checkpoints that may not be durable yet.
            disk.fsync_dir(path)
    except StorageError:
        lock.release()
        raise
    return log_dir
