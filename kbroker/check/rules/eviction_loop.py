"""A group loses a member again and again, and is served the same records each time."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from kbroker.check.clients import advice, client_text
from kbroker.check.rule import Rule

if TYPE_CHECKING:
    from kbroker.check.events import (
        Committed,
        Disturbed,
        Dropped,
        Joined,
        Left,
        Place,
        Resumed,
        Served,
    )
    from kbroker.check.rule import Table

ROUNDS: Final = 3
GROUPS_MAX: Final = 1000


@dataclass(slots=True)
class _Group:
    """A group since its last progress."""

    losses: int = 0
    # The offset at which each partition was resumed, the losses up to then, and the repeats.
    starts: dict[Place, tuple[int, int, int]] = field(default_factory=dict)


class EvictionLoop(Rule):
    NAME = "eviction-loop"

    def __init__(self) -> None:
        super().__init__()
        self._groups: Table[str, _Group] = self.table("groups", GROUPS_MAX)
        # By group and connection: when a member that stops polling would leave at the earliest.
        self._due: Table[tuple[str, str], float] = self.table("members")
        self._late: Table[tuple[str, str], None] = self.table("members")
        self._dropped: Table[tuple[str, str], None] = self.table("members")
        self._resuming: Table[tuple[Place, str], str] = self.table("partitions")

    def on_joined(self, joined: Joined) -> None:
        key = (joined.group, joined.by.connection)
        # A client that was closed does not come back on its connection.
        if key in self._late:
            del self._late[key]
            self._lose(joined.group)
        self._due.put(key, joined.by.time_s + joined.rebalance_timeout_s)

    def on_left(self, left: Left) -> None:
        key = (left.group, left.by.connection)
        if "poll" in left.reason:
            self._lose(left.group)
        elif not left.reason.strip() and key in self._due and left.by.time_s >= self._due[key]:
            self._late.put(key, None)

    def on_dropped(self, dropped: Dropped) -> None:
        # A member can be refused many times before it notices that it must join again.
        key = (dropped.group, dropped.membership)
        if key not in self._dropped:
            self._dropped.put(key, None)
            self._lose(dropped.group)

    def on_disturbed(self, disturbed: Disturbed) -> None:
        if disturbed.group is None:
            self._groups.clear()
        else:
            self._groups.pop(disturbed.group, None)

    def on_committed(self, commit: Committed) -> None:
        if commit.offset != commit.previous:
            self._groups.pop(commit.group, None)

    def on_resumed(self, resumed: Resumed) -> None:
        self._resuming.put((resumed.place, resumed.by.client_id), resumed.group)

    def on_served(self, served: Served) -> None:
        name = self._resuming.pop((served.place, served.by.client_id), None)
        if name is None:
            return
        group = self._groups.get(name) or self._groups.put(name, _Group())
        offset, losses, repeats = group.starts.get(served.place, (None, 0, 0))
        if offset != served.offset:
            repeats = 0
        elif group.losses > losses:
            repeats += 1
        group.starts[served.place] = (served.offset, group.losses, repeats)
        if repeats == ROUNDS:
            del self._groups[name]
            self.claims.append(
                self.finding(
                    "error",
                    served.by,
                    served.place,
                    f"Group {name} lost a member {ROUNDS} times without progress, and each time "
                    f"read {served.place} from offset {offset} again.",
                    f"Client {client_text(served.by)} takes so long between two polls that it is "
                    "removed before it can commit.",
                    f"handle fewer records for each poll, or {advice(served.by, 'poll_time')}",
                    group=name,
                    offsets=(served.offset,),
                )
            )

    def _lose(self, name: str) -> None:
        if name in self._groups:
            self._groups[name].losses += 1
