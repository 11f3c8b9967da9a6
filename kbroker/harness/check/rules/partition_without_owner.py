"""A group's leader assigns a partition to nobody, or to a member that did not subscribe to it."""

from typing import TYPE_CHECKING, NamedTuple

from kbroker.common.text import count_text
from kbroker.harness.check.client_fixes import client_text
from kbroker.harness.check.events import Place
from kbroker.harness.check.libraries import LIBRARIES
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from kbroker.harness.check.events import Assigned, ClientKey, Described, Origin
    from kbroker.harness.check.findings import Level
    from kbroker.harness.check.rule import Table


class _Told(NamedTuple):
    """A topic's partition counts in the Metadata responses to one, possibly shared, client id."""

    # The lowest count while the topic existed. The group's leader may still use it.
    fewest: int = 0
    latest: int = 0
    was_missing: bool = False


class PartitionWithoutOwner(CheckRule):
    NAME = "partition-without-owner"
    KEEPS_TABLES = True

    def __init__(self) -> None:
        super().__init__()
        self._told: Table[tuple[ClientKey, str], _Told] = self.table("topics of clients")
        self._has_listed_all: Table[ClientKey, None] = self.table("clients")
        self._owned: Table[str, set[tuple[str, int]]] = self.table("groups")
        self._orphans: Table[str, tuple[str, int]] = self.table("groups")
        # How many members a group had when one got a partition that it had not subscribed to.
        self._members: Table[str, int] = self.table("groups")

    def on_described(self, described: Described) -> None:
        client = described.by.client
        # A topic that a list of all topics lacked was created later.
        unlisted = _Told(was_missing=client in self._has_listed_all)
        for topic, count in described.counts.items():
            before = self._told.get((client, topic), unlisted)
            fewest = min(count, before.fewest) or max(count, before.fewest)
            self._told.put((client, topic), _Told(fewest, count, before.was_missing or not count))
        if described.is_every_topic:
            self._has_listed_all.put(client, None)

    def on_assigned(self, assigned: Assigned) -> None:
        group, shares = assigned.group, assigned.shares
        everything = {each for _, _, _, partitions in shares for each in partitions}
        owned = {each for _, topics, _, got in shares for each in got if each[0] in topics}
        # A cooperative assignor first takes a partition away, and gives it out in the next round.
        waiting = {each for _, _, had, _ in shares for each in had}
        if "cooperative" in assigned.assignor:
            waiting |= self._owned.get(group, set())
        self._owned.put(group, everything)
        # Members that leave one by one at the end of a test have put nothing right.
        if self._orphans.get(group) in owned and len(shares) >= self._members.get(group, 0):
            self.dismiss(group)
        between = waiting - everything
        given = {topic for _, _, _, partitions in shares for topic, _ in partitions}
        orphans: dict[bool, list[tuple[str, int]]] = {True: [], False: []}  # by certainty
        for topic, count in assigned.counts.items():
            known, is_certain = self._known(assigned.by, topic, count, given)
            orphans[is_certain] += [
                (topic, index)
                for index in range(min(count, known))
                if (topic, index) not in owned and (topic, index) not in between
            ]
        if found := orphans[True] or orphans[False]:
            self._orphans.put(group, found[0])
            self._members.put(group, len(shares) if found[0] in everything else 0)
            level: Level = "error" if orphans[True] else "warning"
            self._suspect(level, assigned, found, is_misassigned=found[0] in everything)

    def _known(self, by: Origin, topic: str, count: int, given: set[str]) -> tuple[int, bool]:
        """Return the partition count that the group leader knew, and whether that is certain."""
        if self._told.has_overflowed or self._has_listed_all.has_overflowed:
            return 0, True
        told = self._told.get((by.client, topic))
        # If it assigns nothing at all, it may have been an earlier process that was told.
        if LIBRARIES[by.library].assigns_before_metadata and not (told and given):
            return 0, True
        if told is None:
            return 0 if by.client in self._has_listed_all else count, True
        # A leader that assigns a partition of the topic must know that the topic exists.
        if not told.was_missing or topic in given:
            return told.fewest, True
        return min(told.fewest, told.latest), False

    def _suspect(
        self,
        level: Level,
        assigned: Assigned,
        orphans: list[tuple[str, int]],
        *,
        is_misassigned: bool,
    ) -> None:
        place = Place(*orphans[0])
        others = f" and {count_text(len(orphans) - 1, 'other partition')}" if orphans[1:] else ""
        whom = "a member that did not subscribe to the topic" if is_misassigned else "nobody"
        finding = self.finding(
            level,
            assigned.by,
            place,
            f"No member of group {assigned.group} reads {place}{others}.",
            f"Client {client_text(assigned.by)} led the group, and its assignor "
            f'"{assigned.assignor}" gave the partition to {whom}.',
            "subscribe all members of a group to the same topics, or correct the assignor",
            group=assigned.group,
        )
        self.suspect(assigned.group, assigned.by.time_s, finding)
