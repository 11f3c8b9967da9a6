"""`kbroker.sizes`: the end offset and the segment sizes of each log at a clean stop.

A start that finds the same sizes can trust the checkpoints without opening a segment. The file
names the broker epoch of its stop, so it does not count once Apache Kafka or an earlier release,
which ignore it, has used the directory. Without it, a start reads the end of each log.

The file also names the logs that a start has found damaged, until the broker has registered and so
told the controller of them.
"""

import logging
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.storage import file_names
from kbroker.storage.errors import CorruptFile, DiskError, DiskFull

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.log.unified_log import Log

logger = logging.getLogger("kbroker.storage.closed_logs")

SIZES_FILE: Final = "kbroker.sizes"


class ClosedLog(NamedTuple):
    """A log as a clean stop left it."""

    end_offset: int
    sizes: dict[int, int]  # of the segments, by ascending base offset
    changed: dict[int, int | None]  # the present size of those that differ, or None if missing
    topic_id: bytes | None  # release 0.15 does not record it

    @property
    def shortened(self) -> set[int]:
        """The base offsets of the segments that have shrunk or are missing."""
        return {base for base, size in self.changed.items() if (size or 0) < self.sizes[base]}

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
        self._epoch: int | None = None  # of the stop that was loaded
        self.by_path: dict[str, ClosedLog] = {}
        # The topic ids and partitions of the logs that have lost records since that stop.
        self.damaged: list[tuple[bytes, int]] = []

    def load(self, broker_epoch: int, found: Collection[str]) -> bool:
        """Compare the files with that stop's record. Return False if `damaged` is incomplete.

        `found` has the paths of the logs. Raises DiskError on failure.
        """
        self._epoch = broker_epoch
        is_complete = True
        for path, closed in self._read(broker_epoch).items():
            is_damaged = False
            if path in found:
                # An unreadable segment fails only its own log, once that is opened or read.
                with suppress(DiskError):
                    closed.changed.update(self._changed(path, closed.sizes))
                    self.by_path[path] = closed
                    is_damaged = bool(closed.changed) and closed.is_damaged
            elif any(closed.sizes.values()):
                logger.warning(
                    "%s was deleted or moved since the last stop. Its end offset was %d",
                    *(path, closed.end_offset),
                )
                is_damaged = True
            parsed = file_names.parse_partition_dir(path.rpartition("/")[2]) if is_damaged else None
            if parsed is None or parsed.mark:  # a future log is copied again
                continue
            if closed.topic_id is None:
                is_complete = False
            elif (closed.topic_id, parsed.partition) not in self.damaged:
                self.damaged.append((closed.topic_id, parsed.partition))
        return is_complete

    def _read(self, broker_epoch: int) -> dict[str, ClosedLog]:
        try:
            text = self._disk.read_file(self._path)
        except FileNotFoundError:
            return {}
        import json  # a first start does without it

        try:
            content = json.loads(text)
            if content["brokerEpoch"] != broker_epoch:
                return {}
            self.damaged = [(_topic_id(x), int(index)) for x, index in content.get("damaged", ())]
            ids = {name: _topic_id(text) for name, text in content.get("topicIds", {}).items()}
            return {
                f"{self._log_dir}/{name}": ClosedLog(
                    int(end), {int(base): int(n) for base, n in sizes}, {}, ids.get(name)
                )
                for name, (end, sizes) in content["logs"].items()
            }
        except (ValueError, TypeError, KeyError, AttributeError) as error:
            logger.warning(
                "%s is damaged, so end offsets are read from the segments: %r", self._path, error
            )
            return {}

    def _changed(self, directory: str, sizes: dict[int, int]) -> dict[int, int | None]:
        changed: dict[int, int | None] = {}
        for base_offset, size in sizes.items():
            if not size:
                continue  # it had nothing to lose
            try:
                present = self._disk.size(
                    f"{directory}/{file_names.file_name(base_offset, file_names.LOG)}"
                )
            except FileNotFoundError:
                present = None
            if present != size:
                changed[base_offset] = present
        return changed

    def write(self, broker_epoch: int, logs: Iterable[Log], unopened: Iterable[str]) -> None:
        """Record the closed `logs`, and again those at the `unopened` paths.

        Raises DiskError on failure. A full disk is one only if damage would be forgotten.
        """
        import json

        closed = {path: self.by_path[path] for path in unopened if path in self.by_path}
        for log in logs:
            # After a failure, the next start reads the log's end.
            with suppress(FileNotFoundError, CorruptFile, DiskError):
                sizes = {segment.base_offset: segment.size for segment in log.segments}
                topic_id = log.directory.topic_id
                closed[log.directory.path] = ClosedLog(log.log_end_offset, sizes, {}, topic_id)
        by_name = {path.rpartition("/")[2]: each for path, each in closed.items()}
        by_name.pop(file_names.METADATA_LOG, None)  # every start reads it
        damaged = self.damaged if broker_epoch == self._epoch else []
        content = {
            "brokerEpoch": broker_epoch,
            "logs": {name: (x.end_offset, list(x.sizes.items())) for name, x in by_name.items()},
            "topicIds": {name: x.topic_id.hex() for name, x in by_name.items() if x.topic_id},
            "damaged": [(topic_id.hex(), index) for topic_id, index in damaged],
        }
        try:
            self._disk.write_file_atomic(self._path, json.dumps(content).encode())
        except DiskFull:
            if damaged:
                raise
            self._disk.unlink(self._path)  # the last stop may have had the same epoch


def _topic_id(text: str) -> bytes:
    """Parse a topic id in hexadecimal. Raises ValueError if it is malformed."""
    if len(topic_id := bytes.fromhex(text)) != 16:
        raise ValueError(f"{text} is no topic id")
    return topic_id
