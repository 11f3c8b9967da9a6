"""The records of a consumer group, and the indexes over them (Kafka's ConsumerGroup)."""

from enum import IntEnum
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.broker.coordinators.group.modern.group import Kinds, ModernGroup, count
from kbroker.broker.coordinators.group.records import RecordKind
from kbroker.wire.records.consumer_group_current_member_assignment_key import (
    ConsumerGroupCurrentMemberAssignmentKey,
)
from kbroker.wire.records.consumer_group_current_member_assignment_value import (
    ConsumerGroupCurrentMemberAssignmentValue,
    TopicPartitions,
)
from kbroker.wire.records.consumer_group_member_metadata_key import ConsumerGroupMemberMetadataKey
from kbroker.wire.records.consumer_group_member_metadata_value import (
    ConsumerGroupMemberMetadataValue,
)
from kbroker.wire.records.consumer_group_metadata_key import ConsumerGroupMetadataKey
from kbroker.wire.records.consumer_group_metadata_value import ConsumerGroupMetadataValue
from kbroker.wire.records.consumer_group_partition_metadata_key import (
    ConsumerGroupPartitionMetadataKey,
)
from kbroker.wire.records.consumer_group_partition_metadata_value import (
    ConsumerGroupPartitionMetadataValue,
)
from kbroker.wire.records.consumer_group_regular_expression_key import (
    ConsumerGroupRegularExpressionKey,
)
from kbroker.wire.records.consumer_group_regular_expression_value import (
    ConsumerGroupRegularExpressionValue,
)
from kbroker.wire.records.consumer_group_target_assignment_member_key import (
    ConsumerGroupTargetAssignmentMemberKey,
)
from kbroker.wire.records.consumer_group_target_assignment_member_value import (
    ConsumerGroupTargetAssignmentMemberValue,
    TopicPartition,
)
from kbroker.wire.records.consumer_group_target_assignment_metadata_key import (
    ConsumerGroupTargetAssignmentMetadataKey,
)
from kbroker.wire.records.consumer_group_target_assignment_metadata_value import (
    ConsumerGroupTargetAssignmentMetadataValue,
)

if TYPE_CHECKING:
    from kbroker.controller.image.metadata_image import MetadataImage

    from .assignors import Assignment

Member = ConsumerGroupMemberMetadataValue
Target = ConsumerGroupTargetAssignmentMemberValue
Current = ConsumerGroupCurrentMemberAssignmentValue

Partition = tuple[bytes, int]  # topic id and index
Epochs = dict[Partition, int]  # the member epoch in which each partition was assigned (KIP-1251)

EPOCH: Final = RecordKind(ConsumerGroupMetadataKey, ConsumerGroupMetadataValue)
MEMBER: Final = RecordKind(ConsumerGroupMemberMetadataKey, Member)
TARGET_EPOCH: Final = RecordKind(
    ConsumerGroupTargetAssignmentMetadataKey, ConsumerGroupTargetAssignmentMetadataValue
)
TARGET: Final = RecordKind(ConsumerGroupTargetAssignmentMemberKey, Target)
CURRENT: Final = RecordKind(ConsumerGroupCurrentMemberAssignmentKey, Current)
REGEX: Final = RecordKind(ConsumerGroupRegularExpressionKey, ConsumerGroupRegularExpressionValue)
# Kafka 4.0 wrote this instead of the metadata hash. It is only ever deleted.
LEGACY_TOPICS: Final = RecordKind(
    ConsumerGroupPartitionMetadataKey, ConsumerGroupPartitionMetadataValue
)

NEW_MEMBER: Final = Member(
    instance_id=None, rack_id=None, server_assignor=None, classic_member_metadata=None
)


class MemberState(IntEnum):
    """How far a member is on the way to its target assignment."""

    STABLE = 0
    UNREVOKED_PARTITIONS = 1  # it must give up partitions before it gets the next epoch
    UNRELEASED_PARTITIONS = 2  # it has the epoch, and waits for others to give up partitions


class Scan(NamedTuple):
    """The last time that a regular expression was matched against all topics."""

    timer_ms: int
    newest_topic_id: bytes | None


class ConsumerGroup(ModernGroup[Member, Target, Current]):
    """A consumer group. All indexes are reference counts."""

    TYPE_NAME = "consumer"
    KINDS = Kinds(EPOCH, MEMBER, TARGET_EPOCH, TARGET, CURRENT, (REGEX, LEGACY_TOPICS))

    def __init__(self, group_id: str) -> None:
        super().__init__(group_id)
        self.resolved_regexes = self.table(REGEX)
        self.subscribed_regexes: dict[str, int] = {}
        self.assignor_votes: dict[str, int] = {}
        self.classic_protocols: dict[str, int] = {}
        self.classic_member_count = 0
        self._owned: dict[bytes, dict[int, int]] = {}
        self.regex_scans: dict[str, Scan] = {}  # not in the log

    def put(self, kind: RecordKind[Any], name: str, value: Any) -> Any:
        previous = self._currents.get(name) if kind is CURRENT and value is not None else None
        if (
            previous is None
            or previous.assigned_partitions is not value.assigned_partitions
            or previous.partitions_pending_revocation != value.partitions_pending_revocation
        ):
            return super().put(kind, name, value)
        self._currents[name] = value  # only the epoch or the state changes, so no index does
        return previous

    def index(self, kind: RecordKind[Any], name: str, value: Any, step: int) -> None:
        super().index(kind, name, value, step)
        if kind is CURRENT:
            for topic in (*value.assigned_partitions, *value.partitions_pending_revocation):
                owned = self._owned.setdefault(topic.topic_id, {})
                count(owned, topic.partitions, step)
                if not owned:
                    del self._owned[topic.topic_id]
        elif kind is MEMBER:
            self._index_member(value, step)
        elif kind is REGEX:
            count(self.subscribed_topics, value.topics, step)
            self.regex_scans.pop(name, None)

    def _index_member(self, member: Member, step: int) -> None:
        count(self.subscribed_topics, member.subscribed_topic_names, step)
        if member.subscribed_topic_regex:
            count(self.subscribed_regexes, [member.subscribed_topic_regex], step)
        if member.server_assignor is not None:
            count(self.assignor_votes, [member.server_assignor], step)
        if (classic := member.classic_member_metadata) is not None:
            self.classic_member_count += step
            names = dict.fromkeys(each.name for each in classic.supported_protocols)
            count(self.classic_protocols, names, step)

    def is_owned(self, partition: Partition) -> bool:
        """Return True if a member has the partition, or has not yet confirmed its revocation."""
        return partition[1] in self._owned.get(partition[0], ())

    def is_classic(self, member_id: str) -> bool:
        return self.members[member_id].classic_member_metadata is not None

    @property
    def has_only_classic_members(self) -> bool:
        return 0 < self.classic_member_count == len(self.members)

    def topic_ids_of(self, member: Member, image: MetadataImage) -> frozenset[bytes]:
        """Return the ids of the existing topics that a member subscribes to in either way."""
        names = member.subscribed_topic_names
        resolved = self.resolved_regexes.get(member.subscribed_topic_regex or "")
        if resolved is not None:
            names = names + resolved.topics
        return frozenset([image.topics[name].topic_id for name in names if name in image.topics])

    def target(self, member_id: str) -> Assignment:
        target = self.targets.get(member_id)
        return {} if target is None else {t.topic_id: t.partitions for t in target.topic_partitions}


def target_value(assignment: Assignment) -> Target:
    topics = [TopicPartition(topic_id=key, partitions=value) for key, value in assignment.items()]
    return Target(topic_partitions=topics)


def partitions_of(assignment: Assignment) -> list[Partition]:
    return [(topic_id, index) for topic_id, indexes in assignment.items() for index in indexes]


def read_epochs(topics: list[TopicPartitions], member_epoch: int) -> Epochs:
    """Read the partitions of a record. Older records have no epochs, and get the member's."""
    epochs: Epochs = {}
    for topic in topics:
        stored = topic.assignment_epochs
        if stored is None or len(stored) != len(topic.partitions):
            stored = [max(member_epoch, 0)] * len(topic.partitions)
        for index, epoch in zip(topic.partitions, stored, strict=True):
            epochs[topic.topic_id, index] = epoch
    return epochs


def held_epochs(current: Current) -> Epochs:
    """Return the partitions that a member may still be reading, including those to revoke."""
    topics = current.assigned_partitions + current.partitions_pending_revocation
    return read_epochs(topics, current.member_epoch)


def by_topic(epochs: Epochs) -> Assignment:
    assignment: Assignment = {}
    for topic_id, index in sorted(epochs):
        assignment.setdefault(topic_id, []).append(index)
    return assignment


def stored_epochs(epochs: Epochs) -> list[TopicPartitions]:
    """Return the partitions in the form that a record has."""
    return [
        TopicPartitions(
            topic_id=topic_id,
            partitions=indexes,
            assignment_epochs=[epochs[topic_id, index] for index in indexes],
        )
        for topic_id, indexes in by_topic(epochs).items()
    ]
