"""A consumer restarts again and again at the same offset, and never gets past it."""

from dataclasses import dataclass, field
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Final

from kbroker.harness.check.client_fixes import client_text
from kbroker.harness.check.events import NO_OFFSET
from kbroker.harness.check.logs import LogQuestion, Span
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from collections.abc import Iterator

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
    from kbroker.harness.check.findings import CheckFinding
    from kbroker.harness.check.logs import LogPart
    from kbroker.harness.check.rule import Table

STARTS: Final = 5
GROUPS_MAX: Final = 1000
MEMBERS_MAX: Final = 1000


@dataclass(slots=True)
class _Group:
    """Counts a group's rebalances caused by consumer restarts. Members are keyed by connection."""

    members: set[str] = field(default_factory=set)
    joining: set[str] = field(default_factory=set)
    restarts: int = 0
    has_committed: bool = False
    # What has happened since the last rebalance.
    was_dropped: bool = False
    has_other_cause: bool = False

    def end_rebalance(self) -> None:
        is_replaced = bool(self.members - self.joining and self.joining - self.members)
        # sarama joins again as the same member when its handler returns an error.
        is_same = self.members == self.joining and len(self.members) == 1
        is_restart = is_replaced or (is_same and not self.has_other_cause)
        self.restarts += is_restart and not self.was_dropped
        self.members, self.joining = self.joining, set()
        self.was_dropped = self.has_other_cause = False


@dataclass(slots=True)
class _Start:
    served: Served  # the first response after the last start
    restarts: int  # of the group by then
    resumed: Resumed
    count: int = 1
    # Whether it has once restarted without new records, which tests that share a group do not.
    has_no_news: bool = False


class RestartLoop(CheckRule):
    NAME = "restart-loop"

    def __init__(self) -> None:
        super().__init__()
        self._groups: Table[str, _Group] = self.table("groups", GROUPS_MAX)
        self._resuming: Table[tuple[Place, ClientKey], Resumed] = self.table("partitions")
        self._starts: Table[tuple[str, Place], _Start] = self.table("partitions")
        # When an offset last rose, by group and connection. Transactions have "" for that.
        self._advanced_s: Table[tuple[str, str], float] = self.table("members")

    def on_joined(self, joined: Joined) -> None:
        group = self._groups.put(joined.group, self._groups.get(joined.group) or _Group())
        if len(group.joining) < MEMBERS_MAX:
            group.joining.add(joined.by.connection)

    def on_dropped(self, dropped: Dropped) -> None:
        if dropped.group in self._groups:
            self._groups[dropped.group].was_dropped = True  # that is for `eviction-loop` to judge

    def on_left(self, left: Left) -> None:
        if left.group in self._groups:
            self._groups[left.group].has_other_cause = True

    def on_disturbed(self, disturbed: Disturbed) -> None:
        for name, group in self._groups.items():
            group.has_other_cause |= disturbed.group in (None, name)

    def on_resumed(self, resumed: Resumed) -> None:
        group = self._groups.get(resumed.group)
        if group is not None:
            if group.joining:
                group.end_rebalance()
            self._resuming.put((resumed.place, resumed.by.client), resumed)

    def on_served(self, served: Served) -> None:
        resumed = self._resuming.pop((served.place, served.by.client), None)
        group = self._groups.get(resumed.group) if resumed else None
        if resumed is None or group is None or resumed.offset not in (NO_OFFSET, served.offset):
            return
        start = _Start(served, group.restarts, resumed)
        last = self._starts.get((resumed.group, served.place))
        if last is not None and last.served.offset == served.offset:
            counts = start.restarts > last.restarts and not self._has_worked(last)
            start.count = last.count + counts
            is_same_end = served.end_offset == last.served.end_offset
            start.has_no_news = last.has_no_news or (counts and is_same_end)
        self._starts.put((resumed.group, served.place), start)

    def _has_worked(self, start: _Start) -> bool:
        """Return True if the consumer has advanced another partition's offset since it restarted.

        A batch job that handles a limited number of records per run may do that.
        """
        group, by = start.resumed.group, start.resumed.by
        keys = ((group, by.connection), (group, ""))
        return any(self._advanced_s.get(key, -inf) > by.time_s for key in keys)

    def on_committed(self, commit: Committed) -> None:
        if commit.member and commit.group in self._groups:
            self._groups[commit.group].has_committed = True
        if commit.offset > max(commit.previous, 0):
            connection = commit.by.connection if commit.transactional_id is None else ""
            self._advanced_s.put((commit.group, connection), commit.by.time_s)
        start = self._starts.get((commit.group, commit.place))
        if start is not None and commit.offset > start.served.offset:
            del self._starts[commit.group, commit.place]

    def verdicts(self) -> Iterator[LogQuestion]:
        # Restarts that end in progress were an outage, or the test's own doing.
        for (name, place), start in self._starts.items():
            if start.count >= STARTS:
                span = Span(place, start.served.offset, start.served.end_offset)
                yield LogQuestion([span], partial(self._judge, name, start))

    def _judge(self, name: str, start: _Start, parts: list[LogPart]) -> CheckFinding | None:
        if not parts[0].readable:
            return None
        served = start.served
        has_committed = self._groups.get(name, _Group()).has_committed
        is_certain = start.resumed.offset != NO_OFFSET and has_committed and start.has_no_news
        doubt = "" if is_certain else ", unless it reads without committing on purpose"
        return self.finding(
            "error" if is_certain else "warning",
            served.by,
            served.place,
            f"Group {name} started {start.count} times at offset {served.offset} of "
            f"{served.place}, and never got past it.",
            f"Client {client_text(served.by)} seems to fail at a record from there on, and to get "
            f"it again after each restart{doubt}.",
            "catch the failure, put that record into a dead-letter topic, and commit past it",
            group=name,
            offsets=(served.offset,),
        )
