"""A follower's side of an incremental fetch session (KIP-227).

The first Fetch of a session lists all partitions. Later ones list only those whose offsets have
changed, and those that the leader must forget. Source: FetchSessionHandler.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kbroker.wire.messages.fetch import FetchPartition, FetchTopic, ForgottenTopic

if TYPE_CHECKING:
    from kbroker.broker.partitions.partition import Partition

    from .following import Following, Key

NO_SESSION: Final = 0
EPOCH_INITIAL: Final = 0


class Session:
    """A session's id and epoch, and the changes that the leader does not know yet."""

    def __init__(self) -> None:
        self.id = NO_SESSION
        self.epoch = EPOCH_INITIAL
        self._changed: dict[Key, Following] = {}
        self._forgotten: dict[Key, None] = {}

    def include(self, following: Following) -> None:
        """List the partition with its offsets in the next request."""
        self._changed[following.key] = following
        self._forgotten.pop(following.key, None)

    def exclude(self, following: Following) -> None:
        """Tell the leader in the next request to forget the partition."""
        self._changed.pop(following.key, None)
        self._forgotten[following.key] = None

    def remove(self, following: Following) -> None:
        """Exclude the partition, unless the leader has not heard of it."""
        if self._changed.pop(following.key, None) is None or following.is_asked:
            self._forgotten[following.key] = None

    def include_only(self, wanted: dict[Key, Following]) -> None:
        """List exactly these partitions in the next request, which begins a session."""
        self._changed, self._forgotten = wanted, {}

    def advance(self, session_id: int) -> None:
        """Move to the next epoch of the session that a response names, or to a full Fetch."""
        self.id = session_id
        if session_id == NO_SESSION:
            self.epoch = EPOCH_INITIAL
        else:
            self.epoch = max(1, (self.epoch + 1) & 0x7FFF_FFFF)

    def take_changed(self, bytes_max: int) -> list[FetchTopic]:
        """Return the next request's `topics`, with `bytes_max` for each partition."""
        topics: dict[bytes, FetchTopic] = {}
        for (topic_id, _), following in self._changed.items():
            following.is_asked = True
            topic = topics.get(topic_id)
            if topic is None:
                topic = topics[topic_id] = FetchTopic("", topic_id, [])
            topic.partitions.append(position(following.partition, bytes_max))
        self._changed = {}
        return list(topics.values())

    def take_forgotten(self) -> list[ForgottenTopic]:
        """Return the next request's `forgotten_topics_data`."""
        if not self._forgotten:
            return []
        gone: dict[bytes, ForgottenTopic] = {}
        for topic_id, index in self._forgotten:
            gone.setdefault(topic_id, ForgottenTopic(topic_id=topic_id)).partitions.append(index)
        self._forgotten = {}
        return list(gone.values())


def position(partition: Partition, bytes_max: int) -> FetchPartition:
    """Build a fetch entry with the offset and last epoch that the leader checks for divergence."""
    log = partition.log
    end_offset = log.log_end_offset
    is_empty = end_offset <= log.log_start_offset
    epoch = None if is_empty else log.epochs.epoch_for_offset(end_offset - 1)
    return FetchPartition(
        partition.index,
        partition.leader_epoch,
        end_offset,
        -1 if epoch is None else epoch,
        log.log_start_offset,
        bytes_max,
    )
