"""A member commits less than the stored offset, without having gone back to read from there."""

from __future__ import annotations

from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING, Final

from kbroker.harness.check.clients import advice, client_text
from kbroker.harness.check.rule import Rule

if TYPE_CHECKING:
    from kbroker.harness.check.events import Committed, Fetching, Place, Resumed
    from kbroker.harness.check.rule import Table

GROUPS_MAX: Final = 100  # of one partition


@dataclass(slots=True)
class _Progress:
    """The last commit that changed a group's offset in a partition."""

    member: str
    offset: int
    # The lowest offsets that any client has fetched since then, and has gone back to since the
    # commit before: a client may still commit its old position just after a seek.
    fetched: float = inf
    rewound: float = inf
    rewound_before: float = inf
    is_suspected: bool = False


@dataclass(slots=True)
class _Partition:
    groups: Table[str, _Progress]
    rewound: float = inf  # the lowest offset that any client went back to


class CommitGoesBack(Rule):
    NAME = "commit-goes-back"

    def __init__(self) -> None:
        super().__init__()
        self._partitions: Table[Place, _Partition] = self.table("partitions")
        self._positions: Table[tuple[Place, str], int] = self.table("fetch offsets")
        self._own: Table[tuple[str, str, Place], int] = self.table("commits")

    def on_fetching(self, fetch: Fetching) -> None:
        reader = (fetch.place, fetch.by.connection)
        is_rewind = fetch.offset < self._positions.get(reader, -1)
        self._positions.put(reader, fetch.offset)
        partition = self._partition(fetch.place)
        if is_rewind:
            partition.rewound = min(partition.rewound, fetch.offset)
        for group, progress in partition.groups.items():
            progress.fetched = min(progress.fetched, fetch.offset)
            if is_rewind:
                progress.rewound = min(progress.rewound, fetch.offset)
            if progress.is_suspected and fetch.offset == progress.offset:
                self.dismiss((group, fetch.place))  # it has committed a seek before it fetched

    def on_resumed(self, resumed: Resumed) -> None:
        partition = self._partitions.get(resumed.place)
        progress = partition.groups.get(resumed.group) if partition else None
        # The next fetch reads records again because of the commit, so it must not count as a seek.
        if progress is not None and progress.offset == resumed.offset:
            self.confirm((resumed.group, resumed.place))

    def on_committed(self, commit: Committed) -> None:
        own = (commit.group, commit.member, commit.place)
        is_repeated = self._own.get(own) == commit.offset
        self._own.put(own, commit.offset)
        partition = self._partition(commit.place)
        last = partition.groups.get(commit.group)
        if last is not None and last.offset == commit.offset:
            return
        now = _Progress(commit.member, commit.offset)
        now.rewound_before = partition.rewound if last is None else last.rewound
        partition.groups.put(commit.group, now)
        if last is None or last.offset != commit.previous or not commit.member:
            return
        read_from = min(last.fetched, last.rewound_before)
        if 0 <= commit.offset < min(commit.previous, read_from):
            now.is_suspected = True
            is_stale = is_repeated and last.member not in ("", commit.member)
            self._suspect(commit, is_stale=is_stale)

    def _partition(self, place: Place) -> _Partition:
        found = self._partitions.get(place)
        groups = found.groups if found else self.table("groups of a partition", GROUPS_MAX)
        return self._partitions.put(place, found or _Partition(groups))

    def _suspect(self, commit: Committed, *, is_stale: bool) -> None:
        if is_stale:
            harm = ", so the next owner repeats records"
            cause = "repeated a commit from before the partition was revoked"
            fix = advice(commit.by, "revocation")
        else:
            # Commits in ascending order would silence this rule, and keep the loss.
            harm = ". If the higher commit passed unfinished records, a crash then loses them"
            cause = "committed out of order, as workers do that each commit their own record"
            fix = "commit only below the oldest unfinished record, and never retry an older commit"
        finding = self.finding(
            "error" if is_stale else "warning",
            commit.by,
            commit.place,
            f"The offset of group {commit.group} for {commit.place} went back from "
            f"{commit.previous} to {commit.offset}{harm}.",
            f"Client {client_text(commit.by)} {cause}.",
            fix,
            group=commit.group,
            offsets=(commit.previous, commit.offset),
        )
        self.suspect((commit.group, commit.place), commit.by.time_s, finding)
