"""After a failed commit, a member goes on sending heartbeats, but fetches no more.

It is only a warning: a member that has paused, or is still at work, looks the same.
"""

from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.harness.check.client_fixes import advice, client_text
from kbroker.harness.check.logs import LogQuestion, Span
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.harness.check.events import (
        ClientKey,
        CommitFailed,
        Committed,
        Fetching,
        Heard,
        Place,
        Polled,
        Resumed,
        Served,
    )
    from kbroker.harness.check.findings import CheckFinding
    from kbroker.harness.check.logs import LogPart
    from kbroker.harness.check.rule import Table

STALL_S: Final = 5.0
GROUPS_MAX: Final = 100  # with failed commits
PARTITIONS_MAX: Final = 1000  # of one group
NO_END: Final = 2**63 - 1


@dataclass(slots=True)
class _Failure:
    """A partition's latest offset commit, which failed, and the member's activity since."""

    commit: CommitFailed
    offset: int  # from which the member has yet to work
    since_s: float  # when it failed, or when the client resumed afterwards
    has_resumed: bool = False  # in which case it may have a new member id
    idle_s: float = 0.0  # the time without a fetch, at its last heartbeat


class StalledMember(CheckRule):
    NAME = "stalled-member"

    def __init__(self) -> None:
        super().__init__()
        self._failures: Table[str, Table[Place, _Failure]] = self.table("groups", GROUPS_MAX)
        # The connection on which a client reads a partition. A fetch session needs no more.
        self._connections: Table[tuple[Place, ClientKey], str] = self.table("partitions")
        # When the last Fetch of each connection was answered, or will be at the latest.
        self._answered_s: Table[str, float] = self.table("connections")

    def on_polled(self, poll: Polled) -> None:
        self._answered_s.put(poll.by.connection, poll.by.time_s + poll.wait_s)

    def on_fetching(self, fetch: Fetching) -> None:
        self._connections.put((fetch.place, fetch.by.client), fetch.by.connection)

    def on_served(self, served: Served) -> None:
        self._answered_s.put(served.by.connection, served.by.time_s)

    def on_commit_failed(self, commit: CommitFailed) -> None:
        last = self._failure(commit.group, commit.place)
        is_member = commit.member or (last and last.commit.by.connection == commit.by.connection)
        if is_member and (commit.place, commit.by.client) in self._connections:
            failures = self._failures.get(commit.group) or self.table("partitions", PARTITIONS_MAX)
            failure = _Failure(commit, commit.offset, commit.by.time_s)
            self._failures.put(commit.group, failures).put(commit.place, failure)

    def on_committed(self, commit: Committed) -> None:
        failure = self._failure(commit.group, commit.place)
        if failure is not None and commit.offset >= failure.commit.offset:
            del self._failures[commit.group][commit.place]

    def on_resumed(self, resumed: Resumed) -> None:
        failure = self._failure(resumed.group, resumed.place)
        if failure is None:
            return
        if resumed.by.client != failure.commit.by.client:
            del self._failures[resumed.group][resumed.place]  # another member has taken over
        else:
            failure.offset = resumed.offset if resumed.offset >= 0 else failure.offset
            failure.since_s, failure.has_resumed, failure.idle_s = resumed.by.time_s, True, 0.0

    def on_heard(self, heard: Heard) -> None:
        failures = self._failures.get(heard.group)
        for failure in failures.values() if failures else ():
            commit = failure.commit
            is_successor = failure.has_resumed and heard.by.client == commit.by.client
            if is_successor or heard.member == commit.member:
                failure.idle_s = heard.by.time_s - max(failure.since_s, self._fetched_s(failure))

    def verdicts(self) -> Iterator[LogQuestion]:
        for failures in self._failures.values():
            for place, failure in failures.items():
                # A client fetches ahead for a moment, even if its application has stopped.
                has_gone_on = self._fetched_s(failure) - failure.since_s >= STALL_S
                if failure.idle_s >= STALL_S and not has_gone_on:
                    span = Span(place, failure.offset, NO_END)
                    yield LogQuestion([span], partial(self._judge, failure))

    def _failure(self, group: str, place: Place) -> _Failure | None:
        failures = self._failures.get(group)
        return failures.get(place) if failures else None

    def _fetched_s(self, failure: _Failure) -> float:
        connection = self._connections.get((failure.commit.place, failure.commit.by.client), "")
        return self._answered_s.get(connection, 0.0)

    def _judge(self, failure: _Failure, parts: list[LogPart]) -> CheckFinding | None:
        if not parts[0].readable:
            return None
        commit = failure.commit
        return self.finding(
            "warning",
            commit.by,
            commit.place,
            f"A member of group {commit.group} holds {commit.place} but no longer reads it, so the "
            f"records from offset {failure.offset} on wait.",
            f"Client {client_text(commit.by)} got {commit.failure} for a commit, and then sent "
            f"heartbeats for {failure.idle_s:.0f} s without fetching. The error may have ended its "
            "loop.",
            f"{advice(commit.by, 'commit_error')}, and go on reading or close the consumer",
            group=commit.group,
            offsets=(failure.offset,),
        )
