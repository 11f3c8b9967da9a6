"""The interfaces through which partitions use their broker.

This module and `partition.py` import each other, for types only, because a partition holds these
interfaces and passes itself to them.
"""

from typing import TYPE_CHECKING, Protocol

from kbroker.storage.log.owner import LogOwner

from .followers import ReplicaRules

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.storage.errors import StorageError

    from .followers import IsrChange
    from .partition import Partition


class PartitionListener(Protocol):
    """Notified synchronously of bytes appended, or with None of a state change."""

    def progress(self, appended_bytes: int | None) -> None: ...


class IsrKeeper(ReplicaRules, Protocol):
    """Gives leaders the state of other brokers, and sends ISR changes to the controller."""

    def ask(self, partition: Partition, change: IsrChange) -> None:
        """Submit a change. The response goes to `isr_decided` or `isr_refused` in `isr_upkeep`."""
        ...


class PartitionStore(LogOwner, Protocol):
    """The part of `log_dirs.store.LogStore` that partitions use."""

    unsaved_high_watermarks: dict[Partition, None]
    """The partitions whose high watermark has changed. Each adds itself."""

    on_full: Callable[[Partition], None]
    """Called when a replica cannot go on because the disk is full."""

    def report_failure(self, path: str) -> None:
        """Report that a log in this directory has failed."""
        ...

    def report_trouble(self, what: str, error: StorageError) -> None:
        """Log a storage error with the prefix `what`."""
        ...
