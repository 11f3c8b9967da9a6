"""The calls that a log makes to the object that uses it.

A log has one owner at a time. A broker's `LogStore` opens it, and a `Partition` owns it for as long
as it is that partition's current log.
"""

from typing import Final, Protocol


class LogOwner(Protocol):
    """Called in the middle of a log's operations, so it must not append or truncate."""

    def fit_to_log(self) -> None:
        """Lower the owner's offsets if the log has become shorter (`Log.reconcile`)."""
        ...

    def release_descriptors(self) -> bool:
        """Have other logs close files, and return True if any did."""
        ...


class DefaultOwner:
    """An owner that has no offsets and no other logs."""

    def fit_to_log(self) -> None:
        pass

    def release_descriptors(self) -> bool:
        return False


DEFAULT_OWNER: Final = DefaultOwner()
