"""`kbroker.sizes`: the end offset and the segment sizes of each log at a clean stop.

A start that finds the same sizes can trust the checkpoints without opening a segment. The file
names the broker epoch of its stop, so it does not count once Apache Kafka or an earlier release,
which ignore it, has used the directory. Without it, a start reads the end of each log.
"""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from . import names
from .directory_contents import METADATA_LOG
from .errors import DiskError, DiskFull

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from .disk import Disk
    from .log import Log

logger = logging.getLogger(__name__)

SIZES_FILE: Final = "kbroker.sizes"


class ClosedLog(NamedTuple):
    """A log as a clean stop left it."""

    end_offset: int
    sizes: dict[int, int]  # of the segments, by ascending base offset
    changed: dict[int, int | None]  # the present size of those that differ, or None if missing

    @property
    def is_damaged(self) -> bool:
        """Whether segments have changed, other than by the deletion of the oldest ones."""
        kept = [base for base in self.sizes if self.changed.get(base, 0) is not None]
        return not kept or any(base >= kept[0] for base in self.changed)


class ClosedLogs:
    """The logs of a directory that have not been opened since its last clean stop, by path."""

    def __init__(self, disk: Disk, log_dir: str) -> None:
        self._disk = disk
        self._log_dir = log_dir
        self._path = f"{log_dir}/{SIZES_FILE}"
        self.by_path: dict[str, ClosedLog] = {}

    def load(self, broker_epoch: int, found: Collection[str]) -> bool:
        """Compare the files with that stop's record. Return False if a log is damaged or gone.

        `found` has the paths of the logs. Raises DiskError on failure.
        """
        is_whole = True
        for path, (end_offset, sizes) in self._read(broker_epoch).items():
            if path in found:
                # An unreadable segment fails only its own log, once that is opened or read.
                with suppress(DiskError):
                    closed = ClosedLog(end_offset, sizes, self._changed(path, sizes))
                    self.by_path[path] = closed
                    is_whole = is_whole and not (closed.changed and closed.is_damaged)
            elif any(sizes.values()):
                logger.warning(
                    "%s was deleted or moved since the last stop. Its end offset was %d",
                    *(path, end_offset),
                )
                is_whole = False
        return is_whole

    def _read(self, broker_epoch: int) -> dict[str, tuple[int, dict[int, int]]]:
        try:
            text = self._disk.read_file(self._path)
        except FileNotFoundError:
            return {}
        import json  # a first start does without it

        try:
            content = json.loads(text)
            if content["brokerEpoch"] != broker_epoch:
                return {}
            return {
                f"{self._log_dir}/{name}": (int(end), {int(base): int(n) for base, n in sizes})
                for name, (end, sizes) in content["logs"].items()
            }
        except (ValueError, TypeError, KeyError, AttributeError) as error:
            logger.warning("%s is damaged, so each log's end is read: %r", self._path, error)
            return {}

    def _changed(self, directory: str, sizes: dict[int, int]) -> dict[int, int | None]:
        changed: dict[int, int | None] = {}
        for base_offset, size in sizes.items():
            if not size:
                continue  # it had nothing to lose
            try:
                present = self._disk.size(f"{directory}/{names.file_name(base_offset, names.LOG)}")
            except FileNotFoundError:
                present = None
            if present != size:
                changed[base_offset] = present
        return changed

    def write(self, broker_epoch: int, logs: Iterable[Log], unopened: Iterable[str]) -> None:
        """Record the closed `logs`, and again those at the `unopened` paths.

        Raises DiskError on any failure but DiskFull.
        """
        import json

        closed = {path: self.by_path[path] for path in unopened if path in self.by_path}
        for log in logs:
            with suppress(FileNotFoundError, DiskError):  # the next start then reads the log's end
                sizes = {segment.base_offset: segment.size for segment in log.segments}
                closed[log.directory.path] = ClosedLog(log.log_end_offset, sizes, {})
        entries = {
            path.rpartition("/")[2]: (each.end_offset, list(each.sizes.items()))
            for path, each in closed.items()
        }
        entries.pop(METADATA_LOG, None)  # every start reads it
        content = json.dumps({"brokerEpoch": broker_epoch, "logs": entries}).encode()
        try:
            self._disk.write_file_atomic(self._path, content)
        except DiskFull:
            self._disk.unlink(self._path)  # the last stop may have had the same epoch
