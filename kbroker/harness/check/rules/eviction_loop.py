"""A group loses a member again and again, and is served the same records each time."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.harness.check.client_fixes import advice, client_text
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from kbroker.harness.check.events import (
        ClientKey,
        Committed,
        Disturbed,
        Dropped,
        Joined,
        Left,
        Place,
        Resumed,
        Served,
    )
    from kbroker.harness.check.rule import Table

ROUNDS: Final = 3
GROUPS_MAX: Final = 1000


class _Start(NamedTuple):
    """The offset at which a group resumed a partition, and how many members it had lost by then."""

    offset: int
    losses: int
    certain_losses: int
    repeats: int = 0
    is_certain: bool = True  # that each reread followed an eviction


@dataclass(slots=True)
class _Group:
    """The members that a group has lost, and where it resumed, since its offsets last changed."""

    losses: int = 0
    certain_losses: int = 0  # the others may be members that chose to leave
    starts: dict[Place, _Start] = field(default_factory=dict)


class EvictionLoop(CheckRule):
    NAME = "eviction-loop"

    def __init__(self) -> None:
        super().__init__()
        self._groups: Table[str, _Group] = self.table("groups", GROUPS_MAX)
        # By group and connection: when a member that stops polling would leave at the earliest.
        self._due: Table[tuple[str, str], float] = self.table("members")
        self._late: Table[tuple[str, str], None] = self.table("members")
        self._dropped: Table[tuple[str, str], None] = self.table("members")
        # Members that have left and not resumed. An error that tells them so is not another
        # eviction.
        self._gone: Table[tuple[str, str], None] = self.table("members")
        self._resuming: Table[tuple[Place, ClientKey], str] = self.table("partitions")

    def on_joined(self, joined: Joined) -> None:
        key = (joined.group, joined.by.connection)
        # A client that was closed does not come back on its connection.
        if key in self._late:
            del self._late[key]
            self._lose(joined.group, is_certain=False)
        self._due.put(key, joined.by.time_s + joined.rebalance_timeout_s)

    def on_left(self, left: Left) -> None:
        key = (left.group, left.by.connection)
        self._gone.put(key, None)
        if "poll" in left.reason:
            self._lose(left.group, is_certain=True)
        elif not left.reason.strip() and key in self._due and left.by.time_s >= self._due[key]:
            self._late.put(key, None)

    def on_dropped(self, dropped: Dropped) -> None:
        # A member can be refused many times before it notices that it must join again.
        key = (dropped.group, dropped.membership)
        if key not in self._dropped:
            self._dropped.put(key, None)
            if (dropped.group, dropped.by.connection) not in self._gone:
                self._lose(dropped.group, is_certain=True)

    def on_disturbed(self, disturbed: Disturbed) -> None:
        if disturbed.group is None:
            self._groups.clear()
        else:
            self._groups.pop(disturbed.group, None)

    def on_committed(self, commit: Committed) -> None:
        if commit.offset != commit.previous:
            self._groups.pop(commit.group, None)

    def on_resumed(self, resumed: Resumed) -> None:
        self._gone.pop((resumed.group, resumed.by.connection), None)
        self._resuming.put((resumed.place, resumed.by.client), resumed.group)

    def on_served(self, served: Served) -> None:
        name = self._resuming.pop((served.place, served.by.client), None)
        if name is None:
            return
        group = self._groups.get(name) or self._groups.put(name, _Group())
        last = group.starts.get(served.place)
        now = _Start(served.offset, group.losses, group.certain_losses)
        if last is not None and last.offset == now.offset:
            is_repeat = now.losses > last.losses
            is_doubtful = is_repeat and now.certain_losses == last.certain_losses
            now = now._replace(
                repeats=last.repeats + is_repeat, is_certain=last.is_certain and not is_doubtful
            )
        group.starts[served.place] = now
        if now.repeats == ROUNDS:
            del self._groups[name]
            self._claim(name, served, is_certain=now.is_certain)

    def _claim(self, name: str, served: Served, *, is_certain: bool) -> None:
        doubt = "" if is_certain else ", unless it unsubscribes on purpose"
        self.claims.append(
            self.finding(
                "error" if is_certain else "warning",
                served.by,
                served.place,
                f"Group {name} lost a member {ROUNDS} times without progress, and each time "
                f"read {served.place} from offset {served.offset} again.",
                f"Client {client_text(served.by)} takes so long between two polls that it is "
                f"removed before it can commit{doubt}.",
                f"handle fewer records for each poll, or {advice(served.by, 'poll_time')}",
                group=name,
                offsets=(served.offset,),
            )
        )

    def _lose(self, name: str, *, is_certain: bool) -> None:
        if name in self._groups:
            self._groups[name].losses += 1
            self._groups[name].certain_losses += is_certain
