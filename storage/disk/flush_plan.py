"""The fsyncs of one flush, which may run in a thread."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.storage.errors import DiskError, DiskFull

from .interface import syncing

if TYPE_CHECKING:
    from collections.abc import Callable

    from .interface import Disk, File


class FlushPlan:
    """The syncs that make all offsets below `end_offset` durable."""

    __slots__ = (
        "_disk",
        "active_base_offset",
        "directories",
        "end_offset",
        "error",
        "files",
        "is_done",
        "paths",
        "truncations",
        "write_epochs",
    )

    def __init__(
        self, disk: Disk, end_offset: int, active_base_offset: int, truncations: int
    ) -> None:
        """Create an empty plan. `truncations` is the log's current truncation count."""
        self._disk = disk
        self.end_offset = end_offset
        self.active_base_offset = active_base_offset
        self.truncations = truncations
        self.files: list[File] = []  # open ones
        self.paths: list[str] = []  # files to open and sync, if they still exist
        self.directories: list[str] = []
        self.write_epochs: Callable[[], None] | None = None  # set if the epoch file is stale
        self.error: DiskError | None = None
        self.is_done = False

    def run(self) -> None:
        """Run the syncs. Raises DiskError on failure.

        After DiskFull, including OutOfDescriptors, no sync has failed: call `flush.abandon_flush`
        and retry later. After any other error, call `Log.fail`.
        """
        try:
            if self.write_epochs is not None:
                with suppress(FileNotFoundError):
                    self.write_epochs()
            self._sync()
        except DiskFull:
            raise  # the epoch file is unchanged
        except DiskError as error:
            self.error = error
            raise
        self.is_done = True

    def _sync(self) -> None:
        with syncing():
            for file in self.files:
                file.fsync()
            for path in self.paths:
                with suppress(FileNotFoundError):
                    self._disk.open(path).fsync()
            for path in self.directories:
                with suppress(FileNotFoundError):
                    self._disk.fsync_dir(path)
