"""The records of a share group, and the indexes over them."""

from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.coordinators.group.modern.group import Kinds, ModernGroup, count
from kbroker.broker.coordinators.group.records import WHOLE_GROUP, RecordKind
from kbroker.wire.records.share_group_current_member_assignment_key import (
    ShareGroupCurrentMemberAssignmentKey,
)
from kbroker.wire.records.share_group_current_member_assignment_value import (
    ShareGroupCurrentMemberAssignmentValue,
)
from kbroker.wire.records.share_group_member_metadata_key import ShareGroupMemberMetadataKey
from kbroker.wire.records.share_group_member_metadata_value import ShareGroupMemberMetadataValue
from kbroker.wire.records.share_group_metadata_key import ShareGroupMetadataKey
from kbroker.wire.records.share_group_metadata_value import ShareGroupMetadataValue
from kbroker.wire.records.share_group_state_partition_metadata_key import (
    ShareGroupStatePartitionMetadataKey,
)
from kbroker.wire.records.share_group_state_partition_metadata_value import (
    ShareGroupStatePartitionMetadataValue,
)
from kbroker.wire.records.share_group_target_assignment_member_key import (
    ShareGroupTargetAssignmentMemberKey,
)
from kbroker.wire.records.share_group_target_assignment_member_value import (
    ShareGroupTargetAssignmentMemberValue,
)
from kbroker.wire.records.share_group_target_assignment_metadata_key import (
    ShareGroupTargetAssignmentMetadataKey,
)
from kbroker.wire.records.share_group_target_assignment_metadata_value import (
    ShareGroupTargetAssignmentMetadataValue,
)

if TYPE_CHECKING:
    from collections.abc import Iterable

Member = ShareGroupMemberMetadataValue
Target = ShareGroupTargetAssignmentMemberValue
Current = ShareGroupCurrentMemberAssignmentValue
StateTopics = ShareGroupStatePartitionMetadataValue

PartitionId = tuple[bytes, int]  # topic id and index

EPOCH: Final = RecordKind(ShareGroupMetadataKey, ShareGroupMetadataValue)
MEMBER: Final = RecordKind(ShareGroupMemberMetadataKey, Member)
TARGET_EPOCH: Final = RecordKind(
    ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue
)
TARGET: Final = RecordKind(ShareGroupTargetAssignmentMemberKey, Target)
CURRENT: Final = RecordKind(ShareGroupCurrentMemberAssignmentKey, Current)
STATE_TOPICS: Final = RecordKind(ShareGroupStatePartitionMetadataKey, StateTopics)


class ShareGroup(ModernGroup[Member, Target, Current]):
    """A share group. Only partitions whose state is initialized can be assigned."""

    TYPE_NAME = "share"
    KINDS = Kinds(EPOCH, MEMBER, TARGET_EPOCH, TARGET, CURRENT, (STATE_TOPICS,))
    COMMITS_OFFSETS = False

    def __init__(self, group_id: str) -> None:
        super().__init__(group_id)
        self.initialized: dict[bytes, list[int]] = {}
        self.targeted: dict[bytes, dict[int, int]] = {}  # how many members share each partition

    def index(self, kind: RecordKind[Any], name: str, value: Any, step: int) -> None:
        super().index(kind, name, value, step)
        if kind is MEMBER:
            count(self.subscribed_topics, value.subscribed_topic_names, step)
        elif kind is TARGET:
            for topic in value.topic_partitions:
                count(self.targeted.setdefault(topic.topic_id, {}), topic.partitions, step)
                if not self.targeted[topic.topic_id]:
                    del self.targeted[topic.topic_id]
        elif kind is STATE_TOPICS:
            topics = value.initialized_topics if step > 0 else ()
            self.initialized = {topic.topic_id: topic.partitions for topic in topics}

    @property
    def state_name(self) -> str:
        return "Stable" if self.members else "Empty"

    @property
    def state_topics(self) -> StateTopics | None:
        return self.table(STATE_TOPICS).get(WHOLE_GROUP)

    def target(self, member_id: str) -> list[PartitionId]:
        target = self.targets.get(member_id)
        return [] if target is None else flattened(target.topic_partitions)


def flattened(topics: Iterable[Any]) -> list[PartitionId]:
    """Return the sorted partitions of structs that have a `topic_id` and `partitions`."""
    return sorted((topic.topic_id, index) for topic in topics for index in topic.partitions)


def by_topic(partitions: Iterable[PartitionId]) -> list[tuple[bytes, list[int]]]:
    """Return the sorted indexes of each topic."""
    topics: dict[bytes, list[int]] = {}
    for topic_id, index in sorted(partitions):
        topics.setdefault(topic_id, []).append(index)
    return list(topics.items())
