"""The logs in one log directory: the open ones, and those that were found and are not open yet.

A log directory has two of these: one for its logs, one for the future logs. A future log is a copy
that is on its way here from another log directory.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kbroker.storage.checkpoint.checkpoint_files import Partition
    from kbroker.storage.log.unified_log import Log


class HostedLogs:
    """`opened` has the open logs, `found` the paths of the directories of all others."""

    __slots__ = ("found", "opened")

    def __init__(self, found: dict[Partition, str]) -> None:
        self.opened: dict[Partition, Log] = {}
        self.found = found

    def __len__(self) -> int:
        return len(self.opened) + len(self.found)

    def holds(self, topic: str, partition: int) -> bool:
        """Return True if the partition has a directory here."""
        return (topic, partition) in self.opened or (topic, partition) in self.found

    def partitions(self) -> list[Partition]:
        """Return all partitions that have a directory here, sorted."""
        return sorted(self.found.keys() | self.opened.keys())

    def add(self, log: Log) -> None:
        """Register a log that was opened or created."""
        key = (log.topic, log.partition)
        self.opened[key] = log
        self.found.pop(key, None)

    def put_back(self, log: Log) -> None:
        """Undo `add`, so that the log can be opened again."""
        key = (log.topic, log.partition)
        del self.opened[key]
        self.found[key] = log.directory.path

    def has_open(self, log: Log) -> bool:
        """Return True if this object is its partition's open log."""
        return self.opened.get((log.topic, log.partition)) is log

    def clear(self) -> None:
        self.opened.clear()
        self.found.clear()
