"""A member commits an offset above the log end offset."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.check.clients import client_text
from kbroker.check.events import NO_OFFSET
from kbroker.check.logs import Question, Span
from kbroker.check.rule import Rule

if TYPE_CHECKING:
    from kbroker.check.events import Committed, Served
    from kbroker.check.findings import Finding
    from kbroker.check.rule import Table


class CommitPastEnd(Rule):
    NAME = "commit-past-end"
    KEEPS_TABLES = True

    def __init__(self) -> None:
        super().__init__()
        # The log may have been truncated, restored or deleted since a client read this far.
        self._served: Table[tuple[str, int], int] = self.table("partitions")

    def on_served(self, served: Served) -> None:
        key = served.place[:2]
        self._served.put(key, max(served.end_offset, self._served.get(key, 0)))

    def on_committed(self, commit: Committed) -> None:
        if not commit.member or commit.offset <= self._served.get(commit.place[:2], 0):
            return
        if commit.offset == commit.previous:
            return
        if commit.log_end_offset == NO_OFFSET:
            span = Span(commit.place, commit.offset, commit.offset)
            self.claims.append(Question([span], lambda p: self._judge(commit, p[0].log_end_offset)))
        elif finding := self._judge(commit, commit.log_end_offset):
            self.claims.append(finding)

    def _judge(self, commit: Committed, log_end_offset: int) -> Finding | None:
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
