"""A group's leader assigns a partition to nobody, or to a member that did not subscribe to it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.check.clients import client_text
from kbroker.check.events import Place
from kbroker.check.rule import Rule
from kbroker.text import count_text

if TYPE_CHECKING:
    from kbroker.check.events import Assigned, Described
    from kbroker.check.rule import Table


class PartitionWithoutOwner(Rule):
    NAME = "partition-without-owner"
    KEEPS_TABLES = True

    def __init__(self) -> None:
        super().__init__()
        # The fewest partitions that a client id was told of: a leader may still believe in those.
        self._told: Table[tuple[str, str], int] = self.table("topics of clients")
        self._has_listed_all: Table[str, None] = self.table("clients")
        self._owned: Table[str, set[tuple[str, int]]] = self.table("groups")
        self._orphans: Table[str, tuple[str, int]] = self.table("groups")

    def on_described(self, described: Described) -> None:
        client_id = described.by.client_id
        # A topic that a list of all topics lacked was created later.
        unlisted = 0 if client_id in self._has_listed_all else None
        for topic, count in described.counts.items():
            before = self._told.get((client_id, topic), unlisted)
            self._told.put((client_id, topic), count if before is None else min(count, before))
        if described.is_every_topic:
            self._has_listed_all.put(client_id, None)

    def on_assigned(self, assigned: Assigned) -> None:
        group, shares = assigned.group, assigned.shares
        everything = {each for _, _, _, partitions in shares for each in partitions}
        owned = {each for _, topics, _, got in shares for each in got if each[0] in topics}
        # A cooperative assignor first takes a partition away, and gives it out in the next round.
        waiting = {each for _, _, had, _ in shares for each in had}
        if "cooperative" in assigned.assignor:
            waiting |= self._owned.get(group, set())
        self._owned.put(group, everything)
        if self._orphans.get(group) in owned:
            self.dismiss(group)
        orphans = [
            (topic, index)
            for topic, count in assigned.counts.items()
            for index in range(min(count, self._known_count(assigned.by.client_id, topic, count)))
            if (topic, index) not in owned and (topic, index) not in waiting - everything
        ]
        if orphans:
            self._orphans.put(group, orphans[0])
            self._suspect(assigned, orphans, is_misassigned=orphans[0] in everything)

    def _known_count(self, client_id: str, topic: str, count: int) -> int:
        """Return how many partitions of the topic the leader must have known of."""
        if self._told.has_overflowed or self._has_listed_all.has_overflowed:
            return 0
        return self._told.get((client_id, topic), 0 if client_id in self._has_listed_all else count)

    def _suspect(
        self, assigned: Assigned, orphans: list[tuple[str, int]], *, is_misassigned: bool
    ) -> None:
        place = Place(*orphans[0])
        others = f" and {count_text(len(orphans) - 1, 'other partition')}" if orphans[1:] else ""
        whom = "a member that did not subscribe to the topic" if is_misassigned else "nobody"
        finding = self.finding(
            "error",
            assigned.by,
            place,
            f"No member of group {assigned.group} reads {place}{others}.",
            f"Client {client_text(assigned.by)} led the group, and its assignor "
            f'"{assigned.assignor}" gave the partition to {whom}.',
            "subscribe all members of a group to the same topics, or correct the assignor",
            group=assigned.group,
        )
        self.suspect(assigned.group, assigned.by.time_s, finding)
