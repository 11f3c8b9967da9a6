"""Transfers record and snapshot bytes, which RaftNode does not handle, to followers.

The leader's driver adds them to responses. A follower's driver validates them, and keeps a snapshot
aside until it is complete.
"""

import logging
from typing import TYPE_CHECKING, NamedTuple

import trio

from .loader import load_snapshot
from .raft.control import read_quorum_records
from .raft.effects import Answered, SnapshotStored, Unanswered
from .raft.log import LostMetadata, NoRoom
from .raft.messages import FetchedBatch, FetchReply, FetchSnapshotReply, Refusal

if TYPE_CHECKING:
    from collections.abc import Callable

    from .features import FeatureLevels
    from .image.metadata_image import MetadataImage
    from .raft.effects import Asked, Effects, SnapshotChunk
    from .raft.log import ArrivingSnapshot, LogBatch, ReplicatedLog
    from .raft.messages import Reply
    from .transport import Transport

logger = logging.getLogger(__name__)


class _Arrived(NamedTuple):
    """A complete, durable snapshot and the image loaded from it."""

    snapshot: ArrivingSnapshot
    image: MetadataImage


class Replication:
    """Sends and receives log and snapshot bytes for one node."""

    def __init__(
        self,
        log: ReplicatedLog,
        transport: Transport,
        levels: FeatureLevels,
        wall_ms: Callable[[], int],
        committed_image: Callable[[], MetadataImage],
    ) -> None:
        self._committed_image = committed_image
        self._log = log
        self._transport = transport
        self._levels = levels
        self._wall_ms = wall_ms
        self._arriving: ArrivingSnapshot | None = None
        self._arrived: _Arrived | None = None

    # Sending

    def send(self, effects: Effects) -> None:
        for answer in effects.answer:
            self._transport.answer(answer._replace(message=self._filled(answer.message)))
        for ask in effects.ask:
            self._transport.ask(ask)

    def _filled(self, reply: Reply) -> Reply:
        if isinstance(reply, FetchReply) and reply.read_from is not None:
            return reply._replace(records=self._log.read_raw(reply.read_from, reply.max_bytes))
        if isinstance(reply, FetchSnapshotReply) and reply.refusal is Refusal.NONE:
            found = self._log.read_snapshot_raw(reply.snapshot, reply.position, reply.max_bytes)
            if found is None:
                return reply._replace(refusal=Refusal.SNAPSHOT_NOT_FOUND)
            size, data = found
            if not data:
                return reply._replace(refusal=Refusal.POSITION_OUT_OF_RANGE)
            return reply._replace(size=size, data=data)
        return reply

    # Receiving

    def checked(self, event: Asked | Answered | Unanswered) -> Asked | Answered | Unanswered:
        """Return the event, with a summary of any fetched batches added.

        A response whose records are unreadable becomes Unanswered.
        """
        if not isinstance(event, Answered) or not isinstance(event.message, FetchReply):
            return event
        records = event.message.records
        found, size = self._log.outline(records)
        if records and not found:
            return Unanswered(event.token)
        batches = tuple(
            FetchedBatch(
                each.epoch,
                each.base_offset,
                each.end_offset,
                read_quorum_records(each.control_types, each.values),
            )
            for each in found
        )
        conflicts = bool(found) and self._conflicts(found[0], records)
        message = event.message._replace(
            records=records[:size], batches=batches, conflicts=conflicts
        )
        return event._replace(message=message)

    def _conflicts(self, first: LogBatch, records: bytes) -> bool:
        """Return True if the log has another batch with the offset and the epoch of `first`."""
        if first.base_offset >= self._log.end_offset:
            return False
        own = self._log.read_raw(first.base_offset, 1)
        outlines, _ = self._log.outline(own)
        return bool(outlines) and outlines[0].epoch == first.epoch and not records.startswith(own)

    async def store(self, chunk: SnapshotChunk) -> SnapshotStored | None:
        """Write a snapshot chunk. Return the outcome after the last chunk or a failure.

        Raises LostMetadata if the snapshot cannot have come from this node's committed metadata.
        """
        try:
            if chunk.position == 0 or self._arriving is None:
                self._abandon()
                self._arriving = self._log.receive_snapshot(chunk.snapshot)
            self._arriving.append(chunk.data)
            if not chunk.is_last:
                return None
            if not await trio.to_thread.run_sync(self._arriving.finish):
                self._abandon()
                return SnapshotStored(chunk.snapshot, None)
            loaded = await trio.to_thread.run_sync(
                load_snapshot, chunk.snapshot, self._arriving.read(), self._levels
            )
        except NoRoom as error:
            logger.error("the leader's metadata snapshot cannot be stored now: %s", error)
            self._abandon()
            return SnapshotStored(chunk.snapshot, None)
        if older := _older_part(loaded.image, self._committed_image()):
            self._abandon()
            raise LostMetadata(f"its snapshot has an older state of {older}")
        self._arrived = _Arrived(self._arriving, loaded.image)
        self._arriving = None
        return SnapshotStored(chunk.snapshot, loaded.quorum)

    def _abandon(self) -> None:
        if self._arriving is not None:
            self._arriving.abandon()
            self._arriving = None

    def start_over(self) -> MetadataImage:
        """Restart the log after the fetched snapshot, and return the snapshot's image."""
        assert self._arrived is not None
        self._log.start_over_at(self._arrived.snapshot, self._wall_ms())
        image, self._arrived = self._arrived.image, None
        return image

    def forget_arrived(self) -> None:
        """Discard the fetched snapshot if the node did not use it."""
        if self._arrived is not None:
            self._arrived.snapshot.abandon()
            self._arrived = None


def _older_part(later: MetadataImage, earlier: MetadataImage) -> str | None:
    """Name something whose counter has fallen between the images, which no record can cause."""
    if later.next_producer_id < earlier.next_producer_id:
        return "the producer ids"
    for broker_id, broker in earlier.brokers.items():
        if later.brokers.get(broker_id, broker).epoch < broker.epoch:
            return f"broker {broker_id}"
    for topic_id, topic in earlier.topics_by_id.items():
        partitions = later.topics_by_id.get(topic_id, topic).partitions
        for index, partition in topic.partitions.items():
            if index not in partitions or (
                partitions[index].partition_epoch < partition.partition_epoch
            ):
                return f"{topic.name}-{index}"
    return None
