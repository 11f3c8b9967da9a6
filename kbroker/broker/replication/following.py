"""The state that a fetcher, its truncator and its repairs keep for each replica."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    import trio

    from kbroker.broker.partitions.partition import Partition

    from .truncation import Cut

# The first backoff after an error, long enough for metadata to reach both brokers. It doubles up to
# replica.fetch.backoff.ms.
RETRY_S: Final = 0.01
TURN_S: Final = 0.002  # of work between two checkpoints


class Following:
    """One replica, for as long as it follows one leader in one epoch."""

    __slots__ = (
        *("cut", "is_asked", "is_repair_due", "is_verified", "partition", "pause_s", "repairing"),
        "retry_at",
    )

    def __init__(self, partition: Partition) -> None:
        self.partition = partition
        self.is_asked = False  # included in a request to the leader
        self.is_verified = False  # known to have nothing but a prefix of this leader's log
        self.pause_s = RETRY_S
        self.retry_at = -math.inf  # on Trio's clock
        self.cut: Cut | None = None  # while its log is truncated
        self.is_repair_due = bool(partition.log.gaps)
        self.repairing: Repairing | None = None  # while its gaps are filled

    @property
    def is_busy(self) -> bool:
        """Whether its log is being flushed, truncated or repaired, so that it must not fetch."""
        return bool(self.partition.flushing or self.cut or self.repairing)


class Repairing(NamedTuple):
    """The task that fills a replica's gaps."""

    scope: trio.CancelScope
    ended: trio.Event
