"""A group commits the offset of its last record, and not the one after it."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.harness.check.clients import client_text
from kbroker.harness.check.logs import Question, Span
from kbroker.harness.check.rule import Rule

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.harness.check.events import Committed, Origin, Place, Resumed, Served
    from kbroker.harness.check.findings import Finding
    from kbroker.harness.check.logs import LogPart
    from kbroker.harness.check.rule import Table

ROUNDS_MIN: Final = 2  # a single one looks like a crash before the last record
ROUNDS_MAX: Final = 16  # kept for each group; more would add no evidence
GROUPS_MAX: Final = 1000


class _Round(NamedTuple):
    """A commit at which a member stopped, and the end of what had been sent by then."""

    by: Origin
    span: Span


@dataclass(slots=True)
class _Group:
    is_correct: bool = False
    ended: list[_Round] = field(default_factory=list)
    current: dict[Place, _Round] = field(default_factory=dict)


class CommitOneShort(Rule):
    NAME = "commit-one-short"

    def __init__(self) -> None:
        super().__init__()
        self._served: Table[tuple[Place, str], int] = self.table("partitions")
        self._groups: Table[str, _Group] = self.table("groups", GROUPS_MAX)

    def on_served(self, served: Served) -> None:
        self._served.put((served.place, served.by.client_id), served.end_offset)

    def on_committed(self, commit: Committed) -> None:
        end_offset = self._served.get((commit.place, commit.by.client_id))
        if not commit.member or end_offset is None:
            return
        group = self._groups.put(commit.group, self._groups.get(commit.group) or _Group())
        group.is_correct |= commit.offset >= end_offset
        # A client that has processed nothing may commit the offset at which it began.
        is_again = any(each.span[:2] == (commit.place, commit.offset) for each in group.ended)
        if commit.offset in (0, commit.previous) and not is_again:
            return
        if commit.place in group.current or len(group.current) < ROUNDS_MAX:
            span = Span(commit.place, commit.offset, end_offset)
            group.current[commit.place] = _Round(commit.by, span)

    def on_resumed(self, resumed: Resumed) -> None:
        group = self._groups.get(resumed.group)
        last = group.current.get(resumed.place) if group else None
        if group is not None and last is not None and last.by.connection != resumed.by.connection:
            group.ended = [*group.ended, group.current.pop(resumed.place)][-ROUNDS_MAX:]

    def verdicts(self) -> Iterator[Question]:
        for name, group in self._groups.items():
            latest = {each.span.place: each for each in group.ended} | group.current
            # A lag monitor also ends a round, but the member then goes on with its connection.
            every = [*group.ended, *group.current.values()]
            rounds = list({(each.span.place, each.by.connection): each for each in every}.values())
            if not group.is_correct and len(rounds) >= ROUNDS_MIN:
                judge = partial(self._judge, name, rounds, list(latest.values()))
                yield Question([each.span for each in rounds], judge)

    def _judge(
        self, group: str, rounds: list[_Round], latest: list[_Round], parts: list[LogPart]
    ) -> Finding | None:
        short = [
            each
            for each, part in zip(rounds, parts, strict=True)
            if [batch.last_offset for batch in part.readable] == [each.span.start_offset]
        ]
        if len(short) < ROUNDS_MIN or any(each not in short for each in latest):
            return None
        by, (place, offset, _) = short[-1]
        return self.finding(
            "warning",
            by,
            place,
            f"Group {group} stopped {len(short)} times with its commit at the last record, as at "
            f"offset {offset} of {place}, so each restart repeats that record.",
            f"Client {client_text(by)} seems to commit the offset of the record that it processed.",
            "commit the record's offset plus one",
            group=group,
            offsets=(offset,),
        )
