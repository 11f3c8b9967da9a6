"""Tracks how far a service has fetched and committed its input."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.client.admin.groups import SHARE_TYPE
from kbroker.common.patterns import Pattern
from kbroker.drills.faults.events import (
    AllInstancesEnded,
    BegunAtEnd,
    CallArrived,
    Fetched,
    Joined,
    Skipped,
    StartMoved,
)
from kbroker.drills.faults.moments import Site
from kbroker.harness.check.events import (
    Fetching,
    Left,
    Listed,
    Resumed,
    ShareMemberChanged,
    ShareStarts,
)

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from kbroker.client.admin.groups import GroupDescription, GroupMember
    from kbroker.client.cluster import TopicPartition
    from kbroker.drills.faults.events import Event
    from kbroker.harness.control.chaos.facts import Facts

IDLE_POLLS: Final = 3  # a client may fetch ahead once or twice
_OF_MEMBERS: Final = (Site.JOIN, Site.HEARTBEAT, Site.COMMIT)


class Reading:
    def __init__(
        self, inputs: Mapping[str, int], *, may_skip: bool = True, unread: Collection[str] = ()
    ) -> None:
        """Track a service's progress in its input topics and its groups' other topics.

        `inputs` maps each input topic to its partition count. `may_skip` is False for a service
        that is known not to start at the latest offset.
        """
        self.inputs = [(topic, index) for topic, count in inputs.items() for index in range(count)]
        # The offset after each partition's last committed record. Transaction markers and aborted
        # records beyond it need no commit.
        self.ends: dict[TopicPartition, int] = {}
        # The offset after the last record that kbroker has written. The service may write to the
        # same partition.
        self.seeded_ends: dict[TopicPartition, int] = {}
        self.groups: list[GroupDescription] = []
        self.positions: dict[TopicPartition, int] = {}  # the next offset that it will fetch
        self.served: dict[TopicPartition, int] = {}  # the end of its present owner's last fetch
        # By share group and partition, the offset below which all is finished.
        self.share_starts: dict[tuple[str, TopicPartition], int] = {}
        self.activity = 0  # counts the events that show that the service is not idle
        self.leaves = 0
        self.connections: set[str] = set()  # those that have ever fetched the input
        self.read_topics: set[str] = set()  # the topics that the service has ever fetched
        self.has_skipped = False  # it has resumed at the end of the input, beyond any commit
        # The topics that it has begun to read at their end, and those where that skipped records.
        self.begun_at_end: set[str] = set()
        self.skipped_topics: set[str] = set()
        # Topics that a group has, although the service does not read them while it works.
        self.unread = set(unread)
        self.topics = set(inputs)  # the input topics
        # The ids seen in this service's requests. In a system, any other id belongs to another
        # service.
        self.group_ids: set[str] = set()
        self.transactional_ids: set[str] = set()
        self.is_in_system = False
        self.commits = True  # False if a wait for its commits would only hold up its system
        self._offered: set[str] = set()  # topics that are input as soon as it fetches them
        self._asked_latest: set[str] = set()
        self._may_skip = may_skip
        self._was_owned = False
        self._restarting: set[TopicPartition] = set()  # no commit, and no new position yet

    def enter_system(self, *, commits: bool) -> None:
        """Treat the service as one of several: ignore other services' groups from now on.

        A topic that others write then counts as its input only once it fetches that topic.
        """
        self.is_in_system, self.commits = True, commits

    def offer(self, topic: str) -> None:
        """Count a topic that others write as this service's input, once the service fetches it."""
        if topic not in self._offered:
            self._offered.add(topic)
            for where in self.positions:
                self._adopt(where)

    def _adopt(self, where: TopicPartition) -> None:
        if where[0] in self._offered and where not in self.inputs:
            self.topics.add(where[0])
            self.inputs.append(where)

    def feed(self, event: Event) -> None:
        match event:
            case CallArrived() if event.request is not None:
                self._note_names(event, event.request)
            case Fetching():
                self._adopt(event.place[:2])
                self.positions[event.place[:2]] = event.offset
                self._restarting.discard(event.place[:2])
                self.read_topics.add(event.place.topic)
                if event.place.topic in self.topics:
                    self.connections.add(event.by.connection)
            case Skipped() | BegunAtEnd() if event.where not in self.served:
                self._on_begun_at_end(event.where, event.offset)
            case Listed() if event.is_latest:
                self._asked_latest.add(event.place.topic)
                if event.place[:2] in self._restarting:
                    # The former owner's last fetch may have got its response only now.
                    self.served.pop(event.place[:2], None)
                    self._restarting.remove(event.place[:2])
            case ShareStarts():
                self._on_share_starts(event)
            case StartMoved():
                self.share_starts[event.group, event.where] = event.offset
            case Fetched() if event.delivery_count:  # a share group delivers in no order
                for offsets in (self.positions, self.served):
                    offsets[event.where] = max(offsets.get(event.where, 0), event.offsets.stop)
                self.activity += 1
            case Fetched():
                self.positions[event.where] = self.served[event.where] = event.offsets.stop
                self.activity += 1
            case Resumed() if event.offset < 0:
                self.served.pop(event.place[:2], None)
                self._restarting.add(event.place[:2])
            case Joined():
                self.activity += 1
            case Left() | ShareMemberChanged(has_left=True):
                self.leaves += 1
            case AllInstancesEnded():
                self.positions.clear()
                self.served.clear()

    def _note_names(self, call: CallArrived, request: Facts) -> None:
        if call.callee in _OF_MEMBERS:
            self.group_ids.update(request.groups)
        if request.transactional_id:
            self.transactional_ids.add(request.transactional_id)

    def _on_share_starts(self, event: ShareStarts) -> None:
        for where, offset in event.offsets.items():
            self._adopt(where)
            self.positions[where] = max(self.positions.get(where, 0), offset)
            self.read_topics.add(where[0])
            if where[0] in self.topics:
                self.connections.add(event.by.connection)

    def _on_begun_at_end(self, where: TopicPartition, offset: int) -> None:
        commits = (each for (_, at), each in self.committed.items() if at == where)
        self.begun_at_end.add(where[0])
        # The input is empty when the service first starts, so only a later start can skip any.
        if max(commits, default=0) < offset:
            self.skipped_topics.add(where[0])
            self.has_skipped |= self._is_input(where[0])

    def _is_input(self, topic: str) -> bool:
        """Return True for an input topic. With --feed, the input may go through any topic."""
        return topic in self.topics or not self.topics

    def set_groups(self, groups: list[GroupDescription]) -> None:
        """Replace the stored descriptions of the consumer groups with fresh ones."""
        own = [e for e in groups if not self.is_in_system or e.group_id in self.group_ids]
        was_rebalancing, self.groups = self.is_rebalancing, [*map(self._with_share_starts, own)]
        self._was_owned = self._was_owned or self.is_owned
        self.activity += was_rebalancing != self.is_rebalancing

    def add_input(self, where: TopicPartition) -> None:
        if self.is_in_system and where[0] not in self.topics:
            self.offer(where[0])
        elif where not in self.inputs:
            self.inputs.append(where)

    def note_end(self, where: TopicPartition, end_offset: int) -> None:
        self.ends[where] = end_offset

    def note_seeded_end(self, where: TopicPartition, end_offset: int) -> None:
        self.seeded_ends[where] = end_offset

    def truncate(self, ends: Mapping[TopicPartition, int]) -> None:
        """Lower the tracked offsets to the new `ends` of partitions that were truncated."""
        for offsets in (self.ends, self.seeded_ends, self.served, self.positions):
            offsets.update({at: min(offsets[at], ends[at]) for at in ends.keys() & offsets.keys()})

    def forget_skipped_input(self) -> None:
        self.has_skipped = False

    def forget_skipped_topics(self) -> None:
        self.skipped_topics.clear()

    def _with_share_starts(self, group: GroupDescription) -> GroupDescription:
        """Fill in a share group's current start offsets, since the stored offsets lag behind."""
        if group.type != SHARE_TYPE:
            return group
        starts, name = self.share_starts, group.group_id
        partitions = [
            replace(
                each, committed=starts.get((name, (each.topic, each.partition)), each.committed)
            )
            for each in group.partitions
        ]
        return replace(group, partitions=partitions)

    def give_up_on_unread(self) -> None:
        """Stop waiting for subscribed topics that are not input and were never fetched.

        A member may keep such a topic paused, and read it only to restore its state.
        """
        left = {topic for _, (topic, _), _ in self.behind()}
        self.unread |= left - self.topics - {topic for topic, _ in self.served}

    @property
    def has_asked_latest(self) -> bool:
        """True if the service has sent ListOffsets for the latest offset of an input topic."""
        return not self.topics.isdisjoint(self._asked_latest)

    @property
    def is_settled(self) -> bool:
        """True if the service is a member of a group, and none of its groups is rebalancing."""
        return bool(self.members) and not self.is_rebalancing

    @property
    def members(self) -> list[GroupMember]:
        return [member for group in self.groups for member in group.members]

    @property
    def share_groups(self) -> list[str]:
        return [each.group_id for each in self.groups if each.type == SHARE_TYPE]

    @property
    def has_share_group(self) -> bool:
        """True if a share group reads the input."""
        shared = (each for each in self.groups if each.type == SHARE_TYPE)
        return any(self._is_input(topic) for each in shared for topic in each.topics)

    @property
    def is_owned(self) -> bool:
        return any(self._is_input(topic) for each in self.members for topic, _ in each.partitions)

    @property
    def is_rebalancing(self) -> bool:
        """True while a group is not stable, or an evicted member has yet to get its input back."""
        is_unstable = any(each.members and each.state != "Stable" for each in self.groups)
        # A share group is called stable even while its members have yet to get their partitions.
        is_unstable |= any(e.type == SHARE_TYPE and not e.is_reconciled for e in self.groups)
        return is_unstable or (self._was_owned and not self.is_owned)

    @property
    def is_reading(self) -> bool:
        """True if the service will get every record that is written to the input from now on."""
        # A client may ask for one partition first, and for the others only when that fetch has
        # timed out. Waiting for that is needless unless it could start behind their records.
        enough = all if self._may_skip or self.has_asked_latest or not self.inputs else any
        return enough(where in self.positions for where in self.inputs) and not self.is_rebalancing

    @property
    def has_all_positions(self) -> bool:
        return all(where in self.positions for each in self.members for where in each.partitions)

    def has_found(self, where: TopicPartition, usual_groups: Collection[str]) -> bool:
        """Return True if all consumers of a topic have discovered its new partition `where`.

        A fetch names no group, so each group must have the partition assigned. A group without
        members must have committed there instead, unless it is not in `usual_groups` and so may be
        out of use.
        """
        for group in (each for each in self.groups if _reads(each, where[0])):
            if group.members and not any(where in each.partitions for each in group.members):
                return False
            only_commits = not group.members and group.group_id in usual_groups
            if only_commits and (group.group_id, where) not in self.committed:
                return False
        return where in self.positions or where[0] not in self.read_topics

    @property
    def is_fetched(self) -> bool:
        wanted = {*self.inputs, *(where for _, where in self._subscriptions())}
        return all(map(self._is_fetched, wanted))

    @property
    def is_drained(self) -> bool:
        """True if the service has fetched all records of its topics.

        Its groups that commit offsets must also have caught up in topics other than the input.
        """
        committing = {group for group, _ in self.committed}
        left = (group for group, where, _ in self.behind() if where not in self.inputs)
        return committing.isdisjoint(left) and self.is_fetched

    @property
    def input_ends(self) -> dict[TopicPartition, int]:
        return {where: self.ends[where] for where in self.inputs if where in self.ends}

    def has_committed(self, ends: Mapping[TopicPartition, int]) -> bool:
        """Return True if groups read the input, and have committed it up to these offsets."""
        is_behind = any(offset < ends.get(where, 0) for _, where, offset in self.behind())
        read = {topic for _, (topic, _) in self._subscriptions()}
        # A topic that another service writes may be a table, which is read without a group.
        is_covered = self.topics <= read or (self.is_in_system and bool(read))
        return is_covered and not is_behind

    @property
    def committed(self) -> dict[tuple[str, TopicPartition], int]:
        return {
            (group.group_id, (each.topic, each.partition)): each.committed
            for group in self.groups
            for each in group.partitions
            if each.committed is not None
        }

    def behind(self) -> list[tuple[str, TopicPartition, int]]:
        """Return (group, partition, committed offset) for each partition with consumer lag."""
        committed, found = self.committed, []
        for group, where in self._subscriptions():
            offset = committed.get((group.group_id, where))
            # With auto.offset.reset=latest, it may have skipped all there is, and never commit.
            is_unread = where not in self.served and where not in self._restarting
            has_skipped = offset is None and is_unread and self._is_fetched(where)
            if (offset or 0) < self.ends.get(where, 0) and not has_skipped:
                found.append((group.group_id, where, offset or 0))
        return found

    def idle_share_groups(self, polls: Mapping[str, int]) -> list[str]:
        """Return the share groups that have lag although all their members keep fetching.

        `polls` counts the fetches of each member. A member that is still processing records does
        not fetch, so repeated fetches show that it is idle.
        """
        behind = {name for name, _, _ in self.behind()}
        return [
            group.group_id
            for group in self.groups
            if group.type == SHARE_TYPE and group.group_id in behind and group.members
            if all(polls.get(each.member_id, 0) >= IDLE_POLLS for each in group.members)
        ]

    def _is_fetched(self, where: TopicPartition) -> bool:
        return self.positions.get(where, 0) >= self.ends.get(where, 0)

    def _subscriptions(self) -> list[tuple[GroupDescription, TopicPartition]]:
        """Return a (group, partition) pair for each partition of each active group's topics.

        A group without members is active only if it has offsets for the input and no other group's
        member reads the input, as when the service assigns partitions itself or is being restarted.
        """
        known, found = {*self.inputs, *self.ends}, []
        for group in self.groups:
            topics = {*group.topics, *(each.topic for each in group.partitions)} - self.unread
            if group.members or (not self.topics.isdisjoint(topics) and not self.is_owned):
                found += [(group, where) for where in sorted(known) if where[0] in topics]
        return found


def _reads(group: GroupDescription, topic: str) -> bool:
    is_known = topic in group.topics or any(each.topic == topic for each in group.partitions)
    return is_known or any(Pattern(each).matches(topic) for each in group.patterns)
