"""Creates the files of a new log only when the log first uses its disk.

Most partitions of a coordinator's topic stay empty in a test, and their files would cost a quarter
of its broker's time. A clean stop creates them, since it syncs them. A crash leaves none, as a
power loss may before a log's first flush, and the next start creates the log again.

This is only for temporary data: on a full or failed disk, the error would come too late.
"""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, cast

from .checkpoints import PARTITION_METADATA, write_partition_metadata
from .segment import LogSegment

if TYPE_CHECKING:
    from collections.abc import Callable

    from .disk import Disk
    from .log_config import LogConfig


def defer_files(
    disk: Disk, directory: str, config: LogConfig, base_offset: int, topic_id: bytes | None
) -> Disk:
    """Return a view of `disk` that creates an empty log before its first use, in any thread.

    If the creation raises DiskError, that use fails, and the next one tries again.
    """

    def create() -> None:
        disk.make_dir(directory)
        LogSegment(disk, directory, base_offset, config, created_ms=0).create(in_new_directory=True)
        if topic_id is not None:
            path = f"{directory}/{PARTITION_METADATA}"
            write_partition_metadata(disk, path, topic_id, sync=False)

    return cast("Disk", _CreatingDisk(disk, create))


class _CreatingDisk:
    """Has no methods of its own, so that none of `Disk`'s can miss the creation."""

    __slots__ = ("_create", "_creating", "_disk")

    def __init__(self, disk: Disk, create: Callable[[], None]) -> None:
        self._disk = disk
        self._create: Callable[[], None] | None = create
        self._creating = threading.Lock()

    def __getattr__(self, name: str) -> object:
        with self._creating:
            if self._create is not None:
                self._create()
                self._create = None
        return getattr(self._disk, name)
