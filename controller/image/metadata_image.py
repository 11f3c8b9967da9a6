"""MetadataImage: the state of the cluster according to its metadata records.

Only `replay` changes it, in place, and in a time that does not depend on the size of the cluster.
The active controller has an image that includes uncommitted records. Each node has one of the
committed records. Records of features that are not built are kept, so that our snapshots have them.

Source: org.apache.kafka.image.*, ReplicationControlManager.replay, PartitionRegistration.merge.
"""

from copy import copy
from typing import TYPE_CHECKING, Final

from kbroker.common.releases.release import DEFAULT
from kbroker.controller.features import ELIGIBLE_LEADER_REPLICAS, METADATA_VERSION, levels_of

from .delta import ImageDelta
from .parts import (
    NO_LEADER,
    BrokerImage,
    ControllerImage,
    EndpointImage,
    PartitionImage,
    TopicImage,
)
from .plain_records import KeptRecords
from .replay import ABORT_TRANSACTION, BEGIN_TRANSACTION, END_TRANSACTION, REPLAY

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.controller.features import FeatureLevels
    from kbroker.wire.message import Message

__all__ = [
    "NO_LEADER",
    "BrokerImage",
    "ControllerImage",
    "EndpointImage",
    "ImageDelta",
    "MetadataImage",
    "PartitionImage",
    "TopicImage",
]

# Keeps a runaway metadata transaction from filling memory.
TRANSACTION_RECORDS_MAX: Final = 1_000_000


class MetadataImage:
    """The cluster's metadata. `offset` and `epoch` are the last replayed record's, or -1."""

    __slots__ = (
        "_open_transaction",
        "brokers",
        "collisions",
        "configs",
        "controllers",
        "epoch",
        "features",
        "imbalanced",
        "kept",
        "leader_counts",
        "leaderless",
        "levels",
        "next_producer_id",
        "offset",
        "replica_counts",
        "topics",
        "topics_by_id",
    )

    def __init__(self, levels: FeatureLevels | None = None) -> None:
        """Create an empty image that accepts `levels`, by default the `DEFAULT` release's."""
        self.levels = levels or levels_of(DEFAULT)
        self.offset = -1
        self.epoch = -1
        self.topics: dict[str, TopicImage] = {}
        self.topics_by_id: dict[bytes, TopicImage] = {}
        self.brokers: dict[int, BrokerImage] = {}
        self.controllers: dict[int, ControllerImage] = {}
        self.configs: dict[tuple[int, str], dict[str, str]] = {}
        self.features: dict[str, int] = {}
        self.next_producer_id = 0
        self.kept = KeptRecords()
        # Derived from the fields above, and updated with them:
        self.collisions: dict[str, set[str]] = {}
        self.replica_counts: dict[int, int] = {}
        self.leader_counts: dict[int, int] = {}
        self.leaderless: set[tuple[bytes, int]] = set()
        self.imbalanced: set[tuple[bytes, int]] = set()  # not led by the preferred replica
        self._open_transaction: list[Message] | None = None

    @property
    def metadata_version(self) -> int:
        """The level of metadata.version; 0 before the first record."""
        return self.features.get(METADATA_VERSION, 0)

    @property
    def elr_enabled(self) -> bool:
        """Whether partitions keep eligible leader replicas (KIP-966)."""
        return self.features.get(ELIGIBLE_LEADER_REPLICAS, 0) > 0

    @property
    def in_transaction(self) -> bool:
        """True while a metadata transaction is open. Its records are not applied yet."""
        return self._open_transaction is not None

    def apply(
        self,
        records: Iterable[Message],
        base_offset: int,
        epoch: int,
        delta: ImageDelta | None = None,
    ) -> ImageDelta:
        """Replay a batch that starts at `base_offset`. Returns what changed, added to `delta`."""
        delta = ImageDelta() if delta is None else delta
        for offset, record in enumerate(records, base_offset):
            self.replay(record, offset, delta)
        self.epoch = epoch
        return delta

    def replay(self, record: Message, offset: int, delta: ImageDelta | None = None) -> None:
        """Apply one record to the image.

        Records of a metadata transaction are held until it ends, and discarded if it is aborted
        (KIP-868). Raises AssertionError or KeyError if the record is inconsistent with earlier
        ones, UnsupportedLevel if it sets an unsupported feature level, and InvalidStoredName if it
        creates an invalid topic or partition.
        """
        if delta is None:
            delta = ImageDelta()
        key = record.API_KEY
        pending = self._open_transaction
        if key == BEGIN_TRANSACTION:
            assert pending is None, f"a transaction within a transaction at {offset}"
            self._open_transaction = []
        elif key in (END_TRANSACTION, ABORT_TRANSACTION):
            assert pending is not None, f"the end of no transaction at {offset}"
            self._open_transaction = None
            if key == END_TRANSACTION:
                for each in pending:
                    self._take_up(each, offset, delta)
        elif pending is not None:
            assert len(pending) < TRANSACTION_RECORDS_MAX, f"transaction too long at {offset}"
            pending.append(record)
        else:
            self._take_up(record, offset, delta)
        self.offset = offset

    def _take_up(self, record: Message, offset: int, delta: ImageDelta) -> None:
        key = record.API_KEY
        assert key is not None, f"{record} at {offset} is no metadata record"
        REPLAY[key](self, record, delta)

    def copy(self) -> MetadataImage:
        """Return an independent copy of the image.

        The cost grows with the cluster, so this is for rare events such as elections.
        """
        other = MetadataImage(self.levels)
        if self._open_transaction is not None:
            other._open_transaction = list(self._open_transaction)
        other.offset, other.epoch = self.offset, self.epoch
        for topic in self.topics.values():
            twin = TopicImage(topic.name, topic.topic_id)
            twin.partitions = {i: copy(partition) for i, partition in topic.partitions.items()}
            other.topics[twin.name] = other.topics_by_id[twin.topic_id] = twin
        other.brokers = {i: copy(broker) for i, broker in self.brokers.items()}
        other.controllers = {i: copy(controller) for i, controller in self.controllers.items()}
        other.configs = {resource: dict(values) for resource, values in self.configs.items()}
        other.features = dict(self.features)
        other.next_producer_id = self.next_producer_id
        other.kept = self.kept.copy()
        other.collisions = {key: set(names) for key, names in self.collisions.items()}
        other.replica_counts = dict(self.replica_counts)
        other.leader_counts = dict(self.leader_counts)
        other.leaderless = set(self.leaderless)
        other.imbalanced = set(self.imbalanced)
        return other

    def become(self, other: MetadataImage) -> None:
        """Take over the contents of `other`, which must not be used afterwards.

        This replaces every container, so nothing outside the image may keep one. New topics come
        last in `topics_by_id`, as after a replay, although Kafka's snapshots have another order.
        """
        known = {key: old for key, old in self.topics_by_id.items() if key in other.topics_by_id}
        for name in self.__slots__:
            setattr(self, name, getattr(other, name))
        self.topics_by_id = known | other.topics_by_id

    def __eq__(self, other: object) -> bool:
        """Compare metadata and offset. A count of zero equals a missing count."""
        if not isinstance(other, MetadataImage):
            return NotImplemented
        derived = ("replica_counts", "leader_counts")
        return all(
            getattr(self, name) == getattr(other, name)
            for name in self.__slots__
            if name not in derived
        ) and all(
            {k: n for k, n in getattr(self, name).items() if n}
            == {k: n for k, n in getattr(other, name).items() if n}
            for name in derived
        )

    __hash__ = None  # type: ignore[assignment]

    def is_active(self, broker_id: int) -> bool:
        """Return True if the broker may lead partitions and be in an ISR."""
        broker = self.brokers.get(broker_id)
        return broker is not None and broker.is_active
