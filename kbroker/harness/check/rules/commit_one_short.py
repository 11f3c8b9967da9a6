"""A group commits the offset of its last record, and not the one after it."""

from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.harness.check.client_fixes import client_text
from kbroker.harness.check.events import NO_OFFSET
from kbroker.harness.check.logs import LogQuestion, Span
from kbroker.harness.check.rule import CheckRule

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.harness.check.events import (
        ClientKey,
        CommitFailed,
        Committed,
        Origin,
        Place,
        Resumed,
        Served,
    )
    from kbroker.harness.check.findings import CheckFinding
    from kbroker.harness.check.logs import LogPart
    from kbroker.harness.check.rule import Table

ROUNDS_MIN: Final = 2  # a single one looks like a crash before the last record
COUNTED_MIN: Final = 2  # a correct client may commit the offset at which it began, but only once
ROUNDS_MAX: Final = 16  # kept for each group; more would add no evidence
GROUPS_MAX: Final = 1000


class _Round(NamedTuple):
    """A commit that may be one too low, with the offset range to look up in the log.

    `span` starts at the committed offset. For a member's last commit, it ends where the readable
    log ended at the member's last fetch.
    """

    by: Origin
    span: Span


@dataclass(slots=True)
class _Start:
    """The first offset that a client read, and how many commits have counted up by one from it."""

    offset: int = NO_OFFSET  # of the first record that it was sent
    commits: int = 0  # with which it has counted up from there


@dataclass(slots=True)
class _Group:
    is_correct: bool = False
    # Starts after which it committed the first record's offset, and then the second's.
    counted: list[_Round] = field(default_factory=list)
    counts_from_next: bool = False  # as a group does that commits correctly after each record
    ended: list[_Round] = field(default_factory=list)
    current: dict[Place, _Round] = field(default_factory=dict)


class CommitOneShort(CheckRule):
    NAME = "commit-one-short"

    def __init__(self) -> None:
        super().__init__()
        self._served: Table[tuple[Place, ClientKey], int] = self.table("partitions")
        self._groups: Table[str, _Group] = self.table("groups", GROUPS_MAX)
        self._starts: Table[tuple[Place, ClientKey], _Start] = self.table("partitions")

    def on_served(self, served: Served) -> None:
        self._served.put((served.place, served.by.client), served.end_offset)
        start = self._starts.get((served.place, served.by.client))
        if start is not None and start.offset == NO_OFFSET:
            start.offset = served.offset

    def on_committed(self, commit: Committed) -> None:
        if commit.member:
            self._note(commit, commit.previous)

    def on_commit_failed(self, commit: CommitFailed) -> None:
        self._note(commit, NO_OFFSET)  # it shows how the application commits just as well

    def _note(self, commit: Committed | CommitFailed, previous: int) -> None:
        end_offset = self._served.get((commit.place, commit.by.client))
        if end_offset is None:
            return
        group = self._groups.put(commit.group, self._groups.get(commit.group) or _Group())
        group.is_correct |= commit.offset >= end_offset
        self._count(group, commit)
        # A client that has processed nothing may commit the offset at which it began.
        is_again = any(each.span[:2] == (commit.place, commit.offset) for each in group.ended)
        if commit.offset in (0, previous) and not is_again:
            return
        if commit.place in group.current or len(group.current) < ROUNDS_MAX:
            span = Span(commit.place, commit.offset, end_offset)
            group.current[commit.place] = _Round(commit.by, span)

    def _count(self, group: _Group, commit: Committed | CommitFailed) -> None:
        key = (commit.place, commit.by.client)
        start = self._starts.get(key)
        if start is None or start.offset == NO_OFFSET:
            return
        step = commit.offset - start.offset
        if step == start.commits:
            start.commits += 1
        elif step != start.commits - 1 or commit.offset < start.offset:  # else it is a retry
            del self._starts[key]
            group.counts_from_next |= step == 1
        if start.commits == COUNTED_MIN:
            del self._starts[key]
            span = Span(commit.place, start.offset, start.offset + 1)
            group.counted = [*group.counted, _Round(commit.by, span)][-ROUNDS_MAX:]

    def on_resumed(self, resumed: Resumed) -> None:
        self._starts.put((resumed.place, resumed.by.client), _Start())
        group = self._groups.get(resumed.group)
        last = group.current.get(resumed.place) if group else None
        if group is not None and last is not None and last.by.connection != resumed.by.connection:
            ended = self._up_to_now(group.current.pop(resumed.place))
            group.ended = [*group.ended, ended][-ROUNDS_MAX:]

    def verdicts(self) -> Iterator[LogQuestion]:
        for name, group in self._groups.items():
            current = {place: self._up_to_now(each) for place, each in group.current.items()}
            latest = {each.span.place: each for each in group.ended} | current
            # A lag monitor also ends a round, but the member then goes on with its connection.
            every = [*group.ended, *current.values()]
            rounds = list({(each.span.place, each.by.connection): each for each in every}.values())
            counted = [] if group.counts_from_next else list(group.counted)
            if not group.is_correct and max(len(rounds), len(counted)) >= ROUNDS_MIN:
                judge = partial(self._judge, name, rounds, list(latest.values()), counted)
                yield LogQuestion([each.span for each in (*rounds, *counted)], judge)

    def _up_to_now(self, last: _Round) -> _Round:
        """Extend a suspect commit's offset range to the log end at the client's latest fetch.

        A timer may have made the commit while the client was still processing.
        """
        place, offset, end_offset = last.span
        served = self._served.get((place, last.by.client)) or 0
        return _Round(last.by, Span(place, offset, max(end_offset, served)))

    def _judge(
        self,
        group: str,
        rounds: list[_Round],
        latest: list[_Round],
        counted: list[_Round],
        parts: list[LogPart],
    ) -> CheckFinding | None:
        short = [
            each
            for each, part in zip(rounds, parts, strict=False)
            if [batch.last_offset for batch in part.readable] == [each.span.start_offset]
        ]
        starts = zip(counted, parts[len(rounds) :], strict=True)
        counted = [each for each, part in starts if part.readable]
        if len(short) >= ROUNDS_MIN and all(each in short for each in latest):
            by, (place, offset, _) = short[-1]
            what = f"stopped {len(short)} times with its commit at the last record"
        elif len(counted) >= ROUNDS_MIN:
            by, (place, offset, _) = counted[-1]
            what = f"began {len(counted)} times to commit at the first record that it was sent"
        else:
            return None
        return self.finding(
            "warning",
            by,
            place,
            f"Group {group} {what}, as at offset {offset} of {place}, so each restart duplicates "
            "that record.",
            f"Client {client_text(by)} seems to commit the offset of the record that it processed.",
            "commit the record's offset plus one",
            group=group,
            offsets=(offset,),
        )
