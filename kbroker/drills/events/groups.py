"""Tracks a service's consumer groups and share groups: their members and committed offsets."""

from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.client.admin.groups import SHARE_TYPE, GroupDescription, GroupMember
from kbroker.common.patterns import Pattern
from kbroker.drills.faults.events import Event, StartMoved
from kbroker.harness.check.events import Left, ShareMemberChanged

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from kbroker.client.cluster import TopicPartition


class Groups:
    def __init__(self) -> None:
        self.all: list[GroupDescription] = []
        self.leaves = 0
        # By share group and partition, the offset below which all is finished.
        self._share_starts: dict[tuple[str, TopicPartition], int] = {}

    def feed(self, event: Event) -> None:
        match event:
            case StartMoved():
                self._share_starts[event.group, event.where] = event.offset
            case Left() | ShareMemberChanged(has_left=True):
                self.leaves += 1

    def update(self, groups: Iterable[GroupDescription]) -> None:
        self.all = [self._with_starts(e) if e.type == SHARE_TYPE else e for e in groups]

    def _with_starts(self, group: GroupDescription) -> GroupDescription:
        """Fill in a share group's current start offsets, since the stored offsets lag behind."""
        partitions = []
        for each in group.partitions:
            key = group.group_id, (each.topic, each.partition)
            partitions.append(replace(each, committed=self._share_starts.get(key, each.committed)))
        return replace(group, partitions=partitions)

    @property
    def shared(self) -> dict[str, GroupDescription]:
        """The share groups, by their ids."""
        return {each.group_id: each for each in self.all if each.type == SHARE_TYPE}

    @property
    def members(self) -> list[GroupMember]:
        return [member for group in self.all for member in group.members]

    @property
    def committed(self) -> dict[tuple[str, TopicPartition], int]:
        return {
            (group.group_id, (each.topic, each.partition)): each.committed
            for group in self.all
            for each in group.partitions
            if each.committed is not None
        }

    @property
    def are_stable(self) -> bool:
        are_called_stable = all(each.state == "Stable" for each in self.all if each.members)
        # A share group is called stable even while its members have yet to get their partitions.
        return are_called_stable and all(each.is_reconciled for each in self.shared.values())

    def have_found(self, where: TopicPartition, usual_groups: Collection[str]) -> bool:
        """Return True if each group that reads a topic has its new partition `where` assigned.

        A group without members must have committed there instead, unless it is not in
        `usual_groups` and so may be out of use.
        """

        def has_found(group: GroupDescription) -> bool:
            if group.members:
                return any(where in each.partitions for each in group.members)
            return group.group_id not in usual_groups or (group.group_id, where) in self.committed

        return all(has_found(each) for each in self.all if _reads(each, where[0]))


def _reads(group: GroupDescription, topic: str) -> bool:
    return topic in group.all_topics or any(Pattern(each).matches(topic) for each in group.patterns)
