"""A model of everything that clients observed. Any contradiction raises `Violation`.

It is asked after every answer that a client gets:
- What was acknowledged with acks=all lies at its offset for good, once.
- Every reader of a partition finds the same records at the same offsets, and skips none.
- The high watermark and the latest offset never go back, and no reader gets beyond them.
- A committed offset never goes back, and no partition has two owners in one generation.
- A topic that was created is there until it is deleted, and one that was deleted is gone.
"""

from collections import Counter
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from .configs import Configs

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

Where = tuple[str, int]
Counts = Counter[tuple[str, str]]  # of comparisons, by invariant and kind of topic


class Violation(AssertionError):
    """Clients observed something that Kafka's guarantees rule out."""


@dataclass(slots=True)
class _Partition:
    seen: dict[int, bytes] = field(default_factory=dict)  # by offset
    offsets: dict[bytes, int] = field(default_factory=dict)  # by value, which is written once
    repeatable: set[bytes] = field(default_factory=set)  # see `may_repeat`
    skippable: set[int] = field(default_factory=set)  # see `may_skip`
    stored: list[bytes] = field(default_factory=list)  # at offsets that no producer was told
    acknowledged_end: int = 0
    end: int = 0  # the highest that any client has seen


class Model:
    """The model of one run. `remark` receives notes for the trace. `settings` are the brokers'."""

    def __init__(
        self,
        remark: Callable[[str], object],
        counts: Counts | None = None,
        settings: Mapping[str, str] | None = None,
    ) -> None:
        self.remark = remark
        self.configs = Configs(settings)
        self.on_decision: list[Callable[[object], None]] = []  # see `decisions.py`
        self._partitions: dict[Where, _Partition] = {}
        self._committed: dict[tuple[str, Where], int] = {}
        self._owners: dict[tuple[str, int, Where], str] = {}
        self._topics: dict[str, bool | None] = {}  # whether it exists; None if unknown
        self.acknowledged = 0
        self.read = 0
        self.commits = 0
        self.deleted_to: dict[Where, int] = {}  # the highest offsets that DeleteRecords asked for
        self.kinds: dict[str, str] = {}  # of the topics
        self._counts = Counter() if counts is None else counts

    def count(self, invariant: str, topic: str = "", times: int = 1) -> None:
        """Record that an invariant had something to compare, so that it could have failed."""
        self._counts[invariant, self.kinds.get(topic, "")] += times

    def may_delete(self, where: Where, offset: int) -> None:
        """Record that DeleteRecords is about to be sent."""
        self.deleted_to[where] = max(offset, self.deleted_to.get(where, 0))

    def may_skip(self, where: Where, offsets: Iterable[int]) -> None:
        """Let readers skip offsets that a replica has lost during a roll, if it does not sync."""
        self._of(where).skippable.update(offsets)

    def _of(self, where: Where) -> _Partition:
        return self._partitions.setdefault(where, _Partition())

    # Records

    def _found(self, where: Where, offset: int, value: bytes, who: str) -> None:
        partition = self._of(where)
        self.count("a record stays at its offset, once", where[0], offset in partition.seen)
        before = partition.seen.setdefault(offset, value)
        if before != value:
            raise Violation(f"{who}: {_at(where, offset)} is {value!r}, and was {before!r}")
        first = partition.offsets.setdefault(value, offset)
        if first != offset and value not in partition.repeatable:
            raise Violation(f"{who}: {value!r} is at {_at(where, offset)}, and at {first}")

    def acknowledged_at(self, where: Where, base_offset: int, values: Sequence[bytes]) -> None:
        """Record that a batch was acknowledged with acks=all."""
        self.remark(f"acknowledged: {_at(where, base_offset)} {values[0]!r} +{len(values) - 1}")
        for i, value in enumerate(values):
            self._found(where, base_offset + i, value, "acknowledged")
        partition = self._of(where)
        partition.acknowledged_end = max(partition.acknowledged_end, base_offset + len(values))
        self.acknowledged += len(values)

    def stored(self, where: Where, values: Sequence[bytes]) -> None:
        """Record that a batch has expired but must be stored, as a later one was acknowledged."""
        self.remark(f"expired: {values[0]!r} +{len(values) - 1}")
        self._of(where).stored += values

    def may_repeat(self, where: Where, values: Sequence[bytes]) -> None:
        """Allow duplicates of records that are sent in a new epoch after responses were lost."""
        self.remark(f"may repeat: {values[0]!r} +{len(values) - 1}")
        self._of(where).repeatable.update(values)

    def acknowledged_offsets(self, where: Where) -> range:
        """Return the offsets up to the last acknowledged one."""
        return range(self._of(where).acknowledged_end)

    def end_of(self, where: Where) -> int:
        """Return the highest end offset of the partition that any client has seen."""
        return self._of(where).end

    def told_end(self, where: Where, end: int, least: int, who: str) -> None:
        """Check an end offset against `least`, the result of `end_of` before the request."""
        self.count("an end offset never goes back", where[0], least > 0)
        if end < least:
            raise Violation(f"{who}: {_at(where, end)} is the end, which was {least} before")
        partition = self._of(where)
        partition.end = max(partition.end, end)

    def read_from(
        self, where: Where, offset: int, records: Iterable[tuple[int, bytes]], end: int
    ) -> int:
        """Check the records and high watermark of a fetch at `offset`. Return the next offset."""
        for found, value in records:
            # A crash during a segment roll may also leave a gap of records that no client saw.
            partition = self._of(where)
            skipped = (each for each in range(offset, found) if each not in partition.skippable)
            self.count("a reader skips no record", where[0])
            if found < offset or any(each in partition.seen for each in skipped):
                raise Violation(f"a reader: {_at(where, found)} follows {offset - 1}")
            if found >= end:
                raise Violation(f"a reader: {_at(where, found)} lies above the end, {end}")
            self._found(where, found, value, "a reader")
            offset = found + 1
            self.read += 1
        return offset

    def read_whole(self, where: Where, end: int) -> None:
        """Check that a read of the whole partition reached the last acknowledged offset."""
        partition = self._of(where)
        self.count("all acknowledged records are read", where[0], partition.acknowledged_end > 0)
        if end < partition.acknowledged_end:
            raise Violation(
                f"{_at(where, end)} is the end, and {partition.acknowledged_end} acknowledged"
            )
        for value in partition.stored:
            if value not in partition.offsets:
                raise Violation(f"{value!r} is missing, and a later batch was acknowledged")

    # Groups

    def committed(self, group: str, positions: Mapping[Where, int]) -> None:
        self.remark(f"committed: {group} {positions}")
        for where, offset in positions.items():
            self._committed[group, where] = max(offset, self._committed.get((group, where), 0))
        self.commits += 1

    def commits_of(self, group: str) -> dict[Where, int]:
        """Return the group's acknowledged commits, which later reads must not go below."""
        return {where: offset for (each, where), offset in self._committed.items() if each == group}

    def joined(
        self,
        group: str,
        generation: int,
        member: str,
        positions: Mapping[Where, int],
        least: Mapping[Where, int],
    ) -> None:
        """Check a member's assignment and start offsets. `least` is `commits_of` before its
        request.
        """
        self.remark(f"joined: {group} {generation} {member} {positions}")
        has_others = any(
            key[:2] == (group, generation) and owner != member
            for key, owner in self._owners.items()
        )
        for where, offset in positions.items():
            self.count("a group resumes at its committed offset", times=least.get(where, 0) > 0)
            self.count("a generation has one owner for each partition", times=has_others)
            owner = self._owners.setdefault((group, generation, where), member)
            if owner != member:
                raise Violation(f"{group}: {where} belongs to {owner} and {member}")
            if offset < least.get(where, 0):
                raise Violation(
                    f"{group}: begins at {_at(where, offset)}, and {least[where]} was committed"
                )

    # Topics

    def topic_is(self, name: str, is_there: bool | None) -> None:
        self.remark(f"topic {name} is there: {is_there}")
        self._topics[name] = is_there

    def listed(self, names: Iterable[str], asked: Mapping[str, bool | None]) -> None:
        """Check a list of all topics. `asked` is the value of `topics` before the request."""
        found = set(names)
        for name, is_there in sorted(asked.items()):
            if is_there is None or self._topics.get(name) is not is_there:
                continue  # it was changing meanwhile
            self.count("a created topic is listed" if is_there else "a deleted topic is not listed")
            if (name in found) is not is_there:
                raise Violation(f"topic {name} {'is gone' if is_there else 'is there again'}")

    @property
    def topics(self) -> dict[str, bool | None]:
        return dict(self._topics)


def _at(where: Where, offset: int) -> str:
    return f"{where[0]}-{where[1]} at {offset}"
