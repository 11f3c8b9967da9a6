"""The fsyncs of one flush, which may run in a thread. They do not depend on each other."""

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from kbroker.storage.errors import DiskError, DiskFull

from .interface import raise_worst, syncing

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
        """Run the syncs together. Raises DiskError on failure.

        After DiskFull, including OutOfDescriptors, no sync has failed: call `flush.abandon_flush`
        and retry later. After any other error, call `Log.fail`.
        """
        calls: list[Callable[[], None]] = [partial(_sync, file.fsync) for file in self.files]
        calls += (partial(_sync, partial(self._sync_path, each)) for each in self.paths)
        calls += (partial(_sync, partial(self._sync_names, each)) for each in self.directories)
        if self.write_epochs is not None:
            calls.insert(0, self._write_epochs)  # first, since only it has two syncs in a row
        try:
            if len(calls) == 1:
                calls[0]()
            else:
                raise_worst(self._disk.run_together(calls))
        except DiskFull:
            raise
        except DiskError as error:
            self.error = error
            raise
        self.is_done = True

    def _write_epochs(self) -> None:
        assert self.write_epochs is not None
        with suppress(FileNotFoundError):
            self.write_epochs()

    def _sync_path(self, path: str) -> None:
        with suppress(FileNotFoundError):
            self._disk.open(path).fsync()

    def _sync_names(self, directory: str) -> None:
        with suppress(FileNotFoundError):
            self._disk.fsync_dir(directory)


def _sync(sync: Callable[[], None]) -> None:
    with syncing():
        sync()
