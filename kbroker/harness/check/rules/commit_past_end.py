"""A member commits an offset above the log end offset."""

from typing import TYPE_CHECKING

from kbroker.harness.check.client_fixes import client_text
from kbroker.harness.check.commits import CommitRule
from kbroker.harness.check.events import NO_OFFSET
from kbroker.harness.check.logs import LogQuestion, Span

if TYPE_CHECKING:
    from kbroker.harness.check.events import Committed, Listed, Place, Resumed, Served
    from kbroker.harness.check.findings import CheckFinding
    from kbroker.harness.check.rule import Table


class CommitPastEnd(CommitRule):
    NAME = "commit-past-end"
    KEEPS_TABLES = True

    def __init__(self) -> None:
        super().__init__()
        # The log may have been truncated, restored or deleted since a client got this far.
        self._reached: Table[tuple[str, int], int] = self.table("partitions")
        self._resumed: Table[tuple[str, str, int], int] = self.table("partitions of groups")

    def on_served(self, served: Served) -> None:
        self._reach(served.place, served.end_offset)

    def on_listed(self, listed: Listed) -> None:
        self._reach(listed.place, listed.offset)

    def on_resumed(self, resumed: Resumed) -> None:
        if resumed.offset != NO_OFFSET:
            self._resumed.put((resumed.group, *resumed.place[:2]), resumed.offset)

    def on_committed(self, commit: Committed) -> None:
        if not commit.member or commit.offset <= self._reached.get(commit.place[:2], 0):
            return
        if commit.offset in (commit.previous, self._resumed.get((commit.group, *commit.place[:2]))):
            return
        if commit.log_end_offset == NO_OFFSET:
            span = Span(commit.place, commit.offset, commit.offset)
            question = LogQuestion(
                [span], lambda parts: self._judge(commit, parts[0].log_end_offset)
            )
            self.claim_once_stored(commit, question)
        elif finding := self._judge(commit, commit.log_end_offset):
            self.claim_once_stored(commit, finding)

    def _reach(self, place: Place, offset: int) -> None:
        self._reached.put(place[:2], max(offset, self._reached.get(place[:2], 0)))

    def _judge(self, commit: Committed, log_end_offset: int) -> CheckFinding | None:
        if commit.offset <= log_end_offset:
            return None
        return self.finding(
            "error",
            commit.by,
            commit.place,
            f"Group {commit.group} has offset {commit.offset} for {commit.place}, whose log ends "
            f"at {log_end_offset}, so the next owner skips records.",
            f"Client {client_text(commit.by)} committed an offset that it cannot have reached.",
            "commit the offset of the last processed record plus one, for that record's partition",
            group=commit.group,
            offsets=(commit.offset, log_end_offset),
        )
