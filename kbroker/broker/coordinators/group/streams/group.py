"""The records of a streams group, the indexes over them, and its state outside the log."""

from dataclasses import dataclass, field
from enum import IntEnum
from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.coordinators.group.modern.group import Kinds, ModernGroup, count, topics_hash
from kbroker.broker.coordinators.group.records import WHOLE_GROUP, RecordKind
from kbroker.wire.records.streams_group_current_member_assignment_key import (
    StreamsGroupCurrentMemberAssignmentKey,
)
from kbroker.wire.records.streams_group_current_member_assignment_value import (
    StreamsGroupCurrentMemberAssignmentValue,
)
from kbroker.wire.records.streams_group_member_metadata_key import StreamsGroupMemberMetadataKey
from kbroker.wire.records.streams_group_member_metadata_value import StreamsGroupMemberMetadataValue
from kbroker.wire.records.streams_group_metadata_key import StreamsGroupMetadataKey
from kbroker.wire.records.streams_group_metadata_value import StreamsGroupMetadataValue
from kbroker.wire.records.streams_group_target_assignment_member_key import (
    StreamsGroupTargetAssignmentMemberKey,
)
from kbroker.wire.records.streams_group_target_assignment_member_value import (
    StreamsGroupTargetAssignmentMemberValue,
)
from kbroker.wire.records.streams_group_target_assignment_metadata_key import (
    StreamsGroupTargetAssignmentMetadataKey,
)
from kbroker.wire.records.streams_group_target_assignment_metadata_value import (
    StreamsGroupTargetAssignmentMetadataValue,
)
from kbroker.wire.records.streams_group_topology_key import StreamsGroupTopologyKey

from .layout import plan_layout
from .tasks import Tasks, flatten
from .topology import Topology, input_topics

if TYPE_CHECKING:
    from kbroker.controller.image.metadata_image import MetadataImage

    from .layout import Layout
    from .tasks import Task

Member = StreamsGroupMemberMetadataValue
Target = StreamsGroupTargetAssignmentMemberValue
Current = StreamsGroupCurrentMemberAssignmentValue

EPOCH: Final = RecordKind(StreamsGroupMetadataKey, StreamsGroupMetadataValue)
MEMBER: Final = RecordKind(StreamsGroupMemberMetadataKey, Member)
TARGET_EPOCH: Final = RecordKind(
    StreamsGroupTargetAssignmentMetadataKey, StreamsGroupTargetAssignmentMetadataValue
)
TARGET: Final = RecordKind(StreamsGroupTargetAssignmentMemberKey, Target)
CURRENT: Final = RecordKind(StreamsGroupCurrentMemberAssignmentKey, Current)
TOPOLOGY: Final = RecordKind(StreamsGroupTopologyKey, Topology)

NO_TOPOLOGY_EPOCH: Final = -1


class MemberState(IntEnum):
    """How far a member is on the way to its target assignment."""

    STABLE = 1
    UNREVOKED_TASKS = 2  # it must give up tasks before it gets the next epoch
    UNRELEASED_TASKS = 3  # it has the epoch, and waits for others to give up tasks


@dataclass(frozen=True, slots=True)
class Progress:
    """The sums of changelog offsets that a member has last reported for its tasks."""

    offsets: dict[Task, int] = field(default_factory=dict)
    end_offsets: dict[Task, int] = field(default_factory=dict)


NO_PROGRESS: Final = Progress()


class StreamsGroup(ModernGroup[Member, Target, Current]):
    """A streams group. `subscribed_topics` has its input topics and its changelogs."""

    TYPE_NAME = "streams"
    KINDS = Kinds(EPOCH, MEMBER, TARGET_EPOCH, TARGET, CURRENT, (TOPOLOGY,))
    STABLE = MemberState.STABLE

    def __init__(self, group_id: str) -> None:
        super().__init__(group_id)
        self.readers: dict[str, str] = {}  # input topic -> subtopology id
        # Both count a task until its revocation is confirmed.
        self.active_tasks: dict[Task, int] = {}
        self._holders: dict[Task, dict[str, int]] = {}  # member ids, in any role
        # As in Kafka, the rest is not in the log and starts afresh on a new coordinator.
        self.layout: Layout | None = None
        self.layout_hash = 0  # of the topics that `layout` was derived from
        self.progress: dict[str, Progress] = {}
        self.shutdown_requester: str | None = None
        self.endpoints_epoch = 0

    def index(self, kind: RecordKind[Any], name: str, value: Any, step: int) -> None:
        super().index(kind, name, value, step)
        if kind is CURRENT:
            active = flatten(value.active_tasks + value.active_tasks_pending_revocation)
            standby = flatten(value.standby_tasks + value.standby_tasks_pending_revocation)
            count(self.active_tasks, active, step)
            for task in active + standby:
                count(self._holders.setdefault(task, {}), [name], step)
                if not self._holders[task]:
                    del self._holders[task]
        elif kind is TOPOLOGY:
            parts = value.subtopologies if step > 0 else ()
            changelogs = [topic.name for each in parts for topic in each.state_changelog_topics]
            self.readers = {t: each.subtopology_id for each in parts for t in input_topics(each)}
            self.subscribed_topics = dict.fromkeys([*self.readers, *changelogs], 1)
            self.layout = None

    @property
    def topology(self) -> Topology:
        return self.table(TOPOLOGY).get(WHOLE_GROUP) or Topology()

    @property
    def metadata(self) -> StreamsGroupMetadataValue:
        return self.table(EPOCH).get(WHOLE_GROUP) or StreamsGroupMetadataValue()

    @property
    def state_name(self) -> str:
        if self.members and self.metadata.validated_topology_epoch != self.topology.epoch:
            return "NotReady"
        return super().state_name

    def is_subscribed_to(self, topic: str) -> bool:
        return not self.is_empty and topic in self.readers

    def refresh_layout(self, image: MetadataImage) -> Layout:
        """Return the layout for the present topics. Raises RequestError for a broken topology."""
        if self.layout is None or self.checked_offset != image.offset:
            names, topics = self.subscribed_topics, image.topics
            latest_hash = topics_hash(names, image)
            if self.layout is None or self.layout_hash != latest_hash:
                existing = {name: len(topics[name].partitions) for name in names if name in topics}
                self.layout = plan_layout(self.topology, existing)
            self.layout_hash, self.checked_offset = latest_hash, image.offset
        return self.layout

    def target(self, member_id: str) -> Tasks:
        target = self.targets.get(member_id)
        return Tasks() if target is None else Tasks.of(target)

    def is_in_process(self, task: Task, process_id: str) -> bool:
        """Return True if a member of the process has the task in any role."""
        holders = self._holders.get(task, ())
        return any(self.members[name].process_id == process_id for name in holders)
