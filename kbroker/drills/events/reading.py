"""Tells from a service's `Offsets` and `Groups` how far it has fetched and committed its input."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.events import BegunAtEnd, CallArrived, Event, Fetched, Joined, Skipped
from kbroker.drills.faults.moments import Site
from kbroker.harness.check.events import Fetching, Listed, ShareStarts

from .groups import Groups
from .offsets import Offsets

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from kbroker.client.admin.groups import GroupDescription
    from kbroker.client.cluster import TopicPartition

IDLE_POLLS: Final = 3  # a client may fetch ahead once or twice
_OF_MEMBERS: Final = (Site.JOIN, Site.HEARTBEAT, Site.COMMIT)


@dataclass(slots=True)
class Skips:
    """The signs that a service starts at the latest offset, and so can skip records."""

    are_possible: bool
    asked_latest: set[str] = field(default_factory=set)  # topics, in ListOffsets
    begun_at_end: set[str] = field(default_factory=set)  # topics that it began to read at their end
    topics: set[str] = field(default_factory=set)  # those where that has skipped records
    has_hit_input: bool = False  # it has resumed at the end of the input, beyond any commit


class Reading:
    def __init__(
        self, inputs: Mapping[str, int], *, may_skip: bool = True, unread: Collection[str] = ()
    ) -> None:
        """Track a service's progress in its input topics and its groups' other topics.

        `inputs` maps each input topic to its partition count. `may_skip` is False for a service
        that is known not to start at the latest offset.
        """
        self.offsets, self.groups, self.skips = Offsets(), Groups(), Skips(may_skip)
        self.inputs = [(topic, index) for topic, count in inputs.items() for index in range(count)]
        self.topics = set(inputs)  # the input topics
        self._offered: set[str] = set()  # topics that are input as soon as it fetches them
        self.activity = 0  # counts the events that show that the service is not idle
        self.connections: set[str] = set()  # those that have ever fetched the input
        self.read_topics: set[str] = set()  # the topics that the service has ever fetched
        # Topics that a group has, although the service does not read them while it works.
        self.unread = set(unread)
        # The ids seen in this service's requests. In a system, any other id belongs to another
        # service.
        self.group_ids: set[str] = set()
        self.transactional_ids: set[str] = set()
        self.is_in_system = False
        self.commits = True  # False if a wait for its commits would only hold up its system
        self._was_owned = False

    def enter_system(self, *, commits: bool) -> None:
        """Treat the service as one of several: ignore other services' groups from now on.

        A topic that others write then counts as its input only once it fetches that topic.
        """
        self.is_in_system, self.commits = True, commits

    def offer(self, topic: str) -> None:
        """Count a topic that others write as this service's input, once the service fetches it."""
        if topic not in self._offered:
            self._offered.add(topic)
            for where in self.offsets.positions:
                self._adopt(where)

    def _adopt(self, where: TopicPartition) -> None:
        if where[0] in self._offered and where not in self.inputs:
            self.topics.add(where[0])
            self.inputs.append(where)

    def feed(self, event: Event) -> None:
        self.offsets.feed(event)
        self.groups.feed(event)
        match event:
            case CallArrived() if event.request is not None:
                if event.callee in _OF_MEMBERS:
                    self.group_ids.update(event.request.groups)
                if event.request.transactional_id:
                    self.transactional_ids.add(event.request.transactional_id)
            case Fetching():
                self._on_fetch(event.place[:2], event.by.connection)
            case ShareStarts():
                for where in event.offsets:
                    self._on_fetch(where, event.by.connection)
            case Skipped() | BegunAtEnd() if event.where not in self.offsets.served:
                self._on_begun_at_end(event.where, event.offset)
            case Listed() if event.is_latest:
                self.skips.asked_latest.add(event.place.topic)
            case Fetched() | Joined():
                self.activity += 1

    def _on_fetch(self, where: TopicPartition, connection: str) -> None:
        self._adopt(where)
        self.read_topics.add(where[0])
        if where[0] in self.topics:
            self.connections.add(connection)

    def _on_begun_at_end(self, where: TopicPartition, offset: int) -> None:
        commits = (each for (_, at), each in self.groups.committed.items() if at == where)
        self.skips.begun_at_end.add(where[0])
        # The input is empty when the service first starts, so only a later start can skip any.
        if max(commits, default=0) < offset:
            self.skips.topics.add(where[0])
            self.skips.has_hit_input |= self._is_input(where[0])

    def _is_input(self, topic: str) -> bool:
        """Return True for an input topic. With --feed, the input may go through any topic."""
        return topic in self.topics or not self.topics

    def set_groups(self, groups: list[GroupDescription]) -> None:
        """Replace the stored descriptions of the consumer groups with fresh ones."""
        own = [e for e in groups if not self.is_in_system or e.group_id in self.group_ids]
        was_rebalancing = self.is_rebalancing
        self.groups.update(own)
        self._was_owned = self._was_owned or self.is_owned
        self.activity += was_rebalancing != self.is_rebalancing

    def add_input(self, where: TopicPartition) -> None:
        if self.is_in_system and where[0] not in self.topics:
            self.offer(where[0])
        elif where not in self.inputs:
            self.inputs.append(where)

    def give_up_on_unread(self) -> None:
        """Stop waiting for subscribed topics that are not input and were never fetched.

        A member may keep such a topic paused, and read it only to restore its state.
        """
        left = {topic for _, (topic, _), _ in self.behind()}
        self.unread |= left - self.topics - {topic for topic, _ in self.offsets.served}

    @property
    def has_asked_latest(self) -> bool:
        """True if the service has sent ListOffsets for the latest offset of an input topic."""
        return not self.topics.isdisjoint(self.skips.asked_latest)

    @property
    def is_settled(self) -> bool:
        """True if the service is a member of a group, and none of its groups is rebalancing."""
        return bool(self.groups.members) and not self.is_rebalancing

    @property
    def has_share_group(self) -> bool:
        """True if a share group reads the input."""
        shared = self.groups.shared.values()
        return any(self._is_input(topic) for each in shared for topic in each.topics)

    @property
    def is_owned(self) -> bool:
        return any(
            self._is_input(topic) for each in self.groups.members for topic, _ in each.partitions
        )

    @property
    def is_rebalancing(self) -> bool:
        """True while a group is not stable, or an evicted member has yet to get its input back."""
        has_lost_input = self._was_owned and not self.is_owned
        return has_lost_input or not self.groups.are_stable

    @property
    def is_reading(self) -> bool:
        """True if the service will get every record that is written to the input from now on."""
        # A client may ask for one partition first, and for the others only when that fetch has
        # timed out. Waiting for that is needless unless it could start behind their records.
        may_start_behind = self.skips.are_possible or self.has_asked_latest
        enough = all if may_start_behind or not self.inputs else any
        has_positions = enough(where in self.offsets.positions for where in self.inputs)
        return has_positions and not self.is_rebalancing

    @property
    def has_all_positions(self) -> bool:
        owned = {where for each in self.groups.members for where in each.partitions}
        return owned <= self.offsets.positions.keys()

    def has_found(self, where: TopicPartition, usual_groups: Collection[str]) -> bool:
        """Return True if all consumers of a topic have discovered its new partition `where`."""
        lacks_fetch = where[0] in self.read_topics and where not in self.offsets.positions
        # A fetch names no group, so it does not show that each group knows the partition.
        return not lacks_fetch and self.groups.have_found(where, usual_groups)

    @property
    def is_fetched(self) -> bool:
        wanted = {*self.inputs, *(where for _, where in self._subscriptions())}
        return all(map(self.offsets.is_fetched, wanted))

    @property
    def is_drained(self) -> bool:
        """True if the service has fetched all records of its topics.

        Its groups that commit offsets must also have caught up in topics other than the input.
        """
        committing = {group for group, _ in self.groups.committed}
        left = (group for group, where, _ in self.behind() if where not in self.inputs)
        return committing.isdisjoint(left) and self.is_fetched

    @property
    def input_ends(self) -> dict[TopicPartition, int]:
        return {at: self.offsets.ends[at] for at in self.inputs if at in self.offsets.ends}

    def has_committed(self, ends: Mapping[TopicPartition, int]) -> bool:
        """Return True if groups read the input, and have committed it up to these offsets."""
        is_behind = any(offset < ends.get(where, 0) for _, where, offset in self.behind())
        read = {topic for _, (topic, _) in self._subscriptions()}
        # A topic that another service writes may be a table, which is read without a group.
        is_covered = self.topics <= read or (self.is_in_system and bool(read))
        return is_covered and not is_behind

    def behind(self) -> list[tuple[str, TopicPartition, int]]:
        """Return (group, partition, committed offset) for each partition with consumer lag."""
        committed, found = self.groups.committed, []
        for group, where in self._subscriptions():
            offset = committed.get((group, where))
            # With auto.offset.reset=latest, it may have skipped all there is, and never commit.
            has_skipped = offset is None and self.offsets.is_passed_over(where)
            if (offset or 0) < self.offsets.ends.get(where, 0) and not has_skipped:
                found.append((group, where, offset or 0))
        return found

    def idle_share_groups(self, polls: Mapping[str, int]) -> list[str]:
        """Return the share groups that have lag although all their members keep fetching.

        `polls` counts the fetches of each member. A member that is still processing records does
        not fetch, so repeated fetches show that it is idle.
        """
        behind = {name for name, _, _ in self.behind()}
        return [
            name
            for name, group in self.groups.shared.items()
            if name in behind and group.members
            if all(polls.get(each.member_id, 0) >= IDLE_POLLS for each in group.members)
        ]

    def _subscriptions(self) -> list[tuple[str, TopicPartition]]:
        """Return a (group, partition) pair for each partition of each active group's topics.

        A group without members is active only if it has offsets for the input and no other group's
        member reads the input, as when the service assigns partitions itself or is being restarted.
        """
        known, found = {*self.inputs, *self.offsets.ends}, []
        for group in self.groups.all:
            topics = set(group.all_topics) - self.unread
            has_unowned_input = not self.topics.isdisjoint(topics) and not self.is_owned
            if group.members or has_unowned_input:
                found += [(group.group_id, where) for where in sorted(known) if where[0] in topics]
        return found
