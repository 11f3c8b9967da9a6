"""The state that a fetcher and its truncator keep for each replica."""

import math
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from kbroker.broker.partitions.partition import Partition

    from .divergence import Cut

# The first backoff after an error, long enough for metadata to reach both brokers. It doubles up to
# replica.fetch.backoff.ms.
RETRY_S: Final = 0.01


class Following:
    """One replica, for as long as it follows one leader in one epoch."""

    __slots__ = (
        "cut",
        "is_asked",
        "is_saving",
        "is_verified",
        "partition",
        "pause_s",
        "retry_at",
        "saved_start_offset",
    )

    def __init__(self, partition: Partition) -> None:
        self.partition = partition
        self.is_asked = False  # included in a request to the leader
        self.is_saving = False  # its leader epochs, for a roll
        self.is_verified = False  # known to have nothing but a prefix of this leader's log
        self.pause_s = RETRY_S
        self.retry_at = -math.inf  # on Trio's clock
        # Known to be in the checkpoint. The start may have moved just before the leader changed.
        self.saved_start_offset = 0
        self.cut: Cut | None = None  # while its log is truncated

    @property
    def is_busy(self) -> bool:
        """Whether its log is being synced or truncated, so that it must not fetch."""
        return bool(self.partition.flushing or self.is_saving or self.cut)
