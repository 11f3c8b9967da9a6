"""The marker that ends a transaction in each of its partitions."""

from typing import TYPE_CHECKING, NamedTuple

from kbroker.storage.record.builder import build_marker

if TYPE_CHECKING:
    from kbroker.broker.partitions.commit_queue import CommitFuture

    from .partition import LeaderReplica


class Marker(NamedTuple):
    """A commit or abort marker, which can be appended to any partition."""

    producer_id: int
    producer_epoch: int
    is_commit: bool
    coordinator_epoch: int  # the leader epoch of the coordinator's partition
    transaction_version: int  # the one that the producer uses (KIP-890)

    def append_to(self, replica: LeaderReplica, now_ms: int) -> CommitFuture:
        """Append the marker and return the wait for its commit.

        Raises RequestError or StorageError if nothing was written.
        """
        batch = build_marker(
            self.producer_id,
            self.producer_epoch,
            is_commit=self.is_commit,
            coordinator_epoch=self.coordinator_epoch,
            timestamp=now_ms,
        )
        return replica.append_marker(batch, now_ms, self.transaction_version)
