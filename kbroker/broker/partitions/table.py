"""The partitions of this broker, found by name or by topic id."""

from typing import TYPE_CHECKING

from kbroker.wire.errors import ErrorCode, RequestError

from .rolls import Rolls

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kbroker.controller.image.metadata_image import MetadataImage

    from .counts import BrokerCounts
    from .partition import Partition

_NONE: Mapping[int, ErrorCode] = {}


class PartitionTable:
    """Look-ups on the hot path: two dict reads each."""

    def __init__(self, image: MetadataImage) -> None:
        self.rolls = Rolls()
        self._image = image
        self._by_name: dict[str, dict[int, Partition]] = {}
        self._by_id: dict[bytes, dict[int, Partition]] = {}
        self._unopened: dict[str, dict[int, ErrorCode]] = {}
        self._counts: BrokerCounts | None = None

    def __iter__(self) -> Iterator[Partition]:
        for partitions in list(self._by_name.values()):
            yield from list(partitions.values())

    def __len__(self) -> int:
        return sum(map(len, self._by_name.values()))

    def count_in(self, counts: BrokerCounts) -> None:
        """Make all present and future partitions count their traffic."""
        self._counts = counts
        for partition in self:
            partition.counts = counts.of(partition.topic, partition.topic_id)

    def add(self, partition: Partition) -> None:
        partition.on_new_epoch = self.rolls.save_epochs_soon
        if self._counts is not None:
            partition.counts = self._counts.of(partition.topic, partition.topic_id)
        partitions = self._by_name.setdefault(partition.topic, {})
        partitions[partition.index] = partition
        if partition.topic in self._unopened:
            self._unopened[partition.topic].pop(partition.index, None)
        self._by_id[partition.topic_id] = partitions

    def remove(self, topic: str, topic_id: bytes) -> list[Partition]:
        """Remove a topic and return its local partitions."""
        if self._counts is not None:
            self._counts.remove(topic, topic_id)
        self._unopened.pop(topic, None)
        partitions = self._by_name.pop(topic, {})
        self._by_id.pop(topic_id, None)
        return list(partitions.values())

    def remove_one(self, partition: Partition) -> None:
        """Remove a partition that no longer has a replica on this broker."""
        partitions = self._by_name[partition.topic]
        del partitions[partition.index]
        if not partitions:
            self.remove(partition.topic, partition.topic_id)

    def mark_unopened(self, topic: str, index: int, why: ErrorCode) -> None:
        """Record the error for a local replica whose log cannot or must not be opened."""
        self._unopened.setdefault(topic, {})[index] = why

    def why_missing(self, topic: str, index: int) -> ErrorCode:
        """Return the error code for a partition that is not in the table."""
        why = self._unopened.get(topic, _NONE).get(index)
        if why is not None:
            return why
        if self.exists(topic, index):
            return ErrorCode.NOT_LEADER_OR_FOLLOWER  # its replicas are on other brokers
        return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION

    def exists(self, topic: str, index: int) -> bool:
        """Return True if the metadata has the partition, on whichever brokers."""
        known = self._image.topics.get(topic)
        return known is not None and index in known.partitions

    def get(self, topic: str, index: int) -> Partition | None:
        partitions = self._by_name.get(topic)
        return None if partitions is None else partitions.get(index)

    def get_by_id(self, topic_id: bytes, index: int) -> Partition | None:
        partitions = self._by_id.get(topic_id)
        return None if partitions is None else partitions.get(index)

    def of_topic(self, topic: str) -> list[Partition]:
        return list(self._by_name.get(topic, {}).values())

    def leader(self, topic: str, index: int, current_leader_epoch: int = -1) -> Partition:
        """Return the partition. Raises RequestError unless this broker leads at that epoch."""
        partition = self._existing(topic, index)
        partition.check_leader(current_leader_epoch)
        return partition

    def replica(self, topic: str, index: int, current_leader_epoch: int = -1) -> Partition:
        """Return the local replica.

        Raises RequestError if it is unavailable or at another epoch.
        """
        partition = self._existing(topic, index)
        partition.check_epoch(current_leader_epoch)
        return partition

    def _existing(self, topic: str, index: int) -> Partition:
        partition = self.get(topic, index)
        if partition is None:
            raise RequestError(self.why_missing(topic, index))
        return partition
