"""A group member commits an offset below the committed one, without having sought back to it."""

from collections import deque
from dataclasses import dataclass, field
from math import inf
from typing import TYPE_CHECKING, Final

from kbroker.harness.check.client_fixes import advice, client_text
from kbroker.harness.check.events import CommitFailed
from kbroker.harness.check.group_users import GroupUsers
from kbroker.harness.check.libraries import LIBRARIES
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from kbroker.harness.check.events import (
        ClientKey,
        Committed,
        Fetching,
        Origin,
        Place,
        Resumed,
        Served,
    )
    from kbroker.harness.check.findings import CheckFinding
    from kbroker.harness.check.rule import Table

GROUPS_MAX: Final = 100  # of one partition
SEEK_S: Final = 5.0
ATTEMPTS_MAX: Final = 16  # of one connection in one partition, by which a retry is recognised


@dataclass(slots=True)
class _Progress:
    """The last commit that changed a group's offset in a partition."""

    by: Origin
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
    # By service: the lowest offset that any of its clients went back to.
    rewound: dict[str, float] = field(default_factory=dict)


@dataclass(slots=True)
class _Attempts:
    """The last commits of a connection in a partition, whether or not they were stored."""

    offsets: deque[int] = field(default_factory=lambda: deque(maxlen=ATTEMPTS_MAX))
    has_failed: bool = False  # the last one
    is_explained: bool = False  # whether a second delivery explains the last one


class CommitGoesBack(CheckRule):
    NAME = "commit-goes-back"

    def __init__(self) -> None:
        super().__init__()
        self._partitions: Table[Place, _Partition] = self.table("partitions")
        self._positions: Table[tuple[Place, str], int] = self.table("fetch offsets")
        self._own: Table[tuple[str, str, Place], int] = self.table("commits")
        self._attempts: Table[tuple[str, str, Place], _Attempts] = self.table("commits")
        self._failed: Table[tuple[str, str, Place, int], None] = self.table("commits")
        # By client: the end of its last response, and how often it has fetched below that.
        # Each time explains one step back, which can follow many commits of the first delivery.
        self._served: Table[tuple[Place, ClientKey], int] = self.table("fetch offsets")
        self._rereads: Table[tuple[Place, ClientKey], int] = self.table("fetch offsets")
        self._users = GroupUsers(self)

    def on_served(self, served: Served) -> None:
        self._served.put((served.place, served.by.client), served.next_offset)

    def on_commit_failed(self, commit: CommitFailed) -> None:
        self._note_attempt(commit)
        if LIBRARIES[commit.by.library].retries_commits_late:
            self._failed.put((commit.group, commit.member, commit.place, commit.offset), None)

    def _note_attempt(self, commit: Committed | CommitFailed) -> bool:
        """Record a commit attempt. Return True if a reread of records explains a lower offset.

        An unexplained drop from the previous attempt's offset is suspect if either attempt failed,
        as all commits do after an eviction.
        """
        key, reader = (commit.group, commit.by.connection, commit.place), _reader(commit)
        attempts = self._attempts.put(key, self._attempts.get(key) or _Attempts())
        offsets, has_failed = attempts.offsets, isinstance(commit, CommitFailed)
        if offsets and commit.offset == offsets[-1]:
            attempts.has_failed &= has_failed
            return attempts.is_explained
        is_lower = bool(offsets) and 0 <= commit.offset < offsets[-1]
        is_explained = attempts.is_explained = self._rereads.get(reader, 0) > 0
        # If this commit has failed, the stored offset has yet to take that step.
        if is_lower and is_explained and not has_failed:
            self._rereads[reader] -= 1
        if (
            is_lower
            and (has_failed or attempts.has_failed)
            and reader in self._served
            and not (is_explained or commit.offset in offsets)
        ):
            what = f"was to go back from {offsets[-1]} to {commit.offset}"
            finding = self._finding(commit, what, offsets[-1], is_stale=False)
            self.suspect((*reader, commit.offset), commit.by.time_s, finding)
        offsets.append(commit.offset)
        attempts.has_failed = has_failed
        return is_explained

    def on_fetching(self, fetch: Fetching) -> None:
        if fetch.offset < self._served.get(_reader(fetch), 0):
            self._rereads.put(_reader(fetch), self._rereads.get(_reader(fetch), 0) + 1)
            self.dismiss((*_reader(fetch), fetch.offset))
        reader = (fetch.place, fetch.by.connection)
        is_rewind = fetch.offset < self._positions.get(reader, -1)
        self._positions.put(reader, fetch.offset)
        partition = self._partition(fetch.place)
        if is_rewind:
            service = fetch.by.service
            partition.rewound[service] = min(partition.rewound.get(service, inf), fetch.offset)
        for group, progress in partition.groups.items():
            if not self._users.may_read_for(group, fetch.by):
                continue
            progress.fetched = min(progress.fetched, fetch.offset)
            if is_rewind:
                progress.rewound = min(progress.rewound, fetch.offset)
            if progress.is_suspected and fetch.offset == progress.offset:
                self.dismiss((group, fetch.place))  # it has committed a seek before it fetched

    def on_resumed(self, resumed: Resumed) -> None:
        self._users.add(resumed)
        partition = self._partitions.get(resumed.place)
        progress = partition.groups.get(resumed.group) if partition else None
        if progress is None or progress.offset != resumed.offset:
            return
        by, committer = resumed.by, progress.by
        is_at_once = by.connection == committer.connection and by.time_s - committer.time_s < SEEK_S
        if LIBRARIES[by.library].seeks_by_commit and is_at_once:
            self.dismiss((resumed.group, resumed.place))
        else:
            # The next fetch reads records again because of the commit, and is no seek.
            self.confirm((resumed.group, resumed.place))

    def on_committed(self, commit: Committed) -> None:
        self._users.add(commit)
        is_plain = bool(commit.member) and commit.transactional_id is None
        is_explained = is_plain and self._note_attempt(commit)
        own = (commit.group, commit.member, commit.place)
        is_repeated = self._own.get(own) == commit.offset
        self._own.put(own, commit.offset)
        partition = self._partition(commit.place)
        last = partition.groups.get(commit.group)
        if last is not None and last.offset == commit.offset:
            return
        now = _Progress(commit.by, commit.member, commit.offset)
        own_rewind = partition.rewound.get(commit.by.service, inf)
        now.rewound_before = own_rewind if last is None else last.rewound
        partition.groups.put(commit.group, now)
        if last is None or last.offset != commit.previous or not commit.member:
            return
        read_from = min(last.fetched, last.rewound_before)
        if 0 <= commit.offset < min(commit.previous, read_from):
            is_stale = is_repeated and last.member not in ("", commit.member)
            if (is_explained or (*own, commit.offset) in self._failed) and not is_stale:
                return
            now.is_suspected = True
            what = f"went back from {commit.previous} to {commit.offset}"
            finding = self._finding(commit, what, commit.previous, is_stale=is_stale)
            self.suspect((commit.group, commit.place), commit.by.time_s, finding)

    def _partition(self, place: Place) -> _Partition:
        found = self._partitions.get(place)
        groups = found.groups if found else self.table("groups of a partition", GROUPS_MAX)
        return self._partitions.put(place, found or _Partition(groups))

    def _finding(
        self, commit: Committed | CommitFailed, what: str, higher: int, *, is_stale: bool
    ) -> CheckFinding:
        if is_stale:
            harm = ", so the next owner duplicates records"
            cause = "resent a commit from before the partition was revoked"
            fix = advice(commit.by, "revocation")
        else:
            # Commits in ascending order would silence this rule, and keep the loss.
            harm = ". If the higher commit passed unfinished records, a crash then loses them"
            cause = "committed out of order, as workers do that each commit their own record"
            fix = "commit only below the oldest unfinished record, and never retry an older commit"
        return self.finding(
            "error" if is_stale else "warning",
            commit.by,
            commit.place,
            f"The offset of group {commit.group} for {commit.place} {what}{harm}.",
            f"Client {client_text(commit.by)} {cause}.",
            fix,
            group=commit.group,
            offsets=(higher, commit.offset),
        )


def _reader(event: Committed | CommitFailed | Fetching) -> tuple[Place, ClientKey]:
    return event.place, event.by.client
