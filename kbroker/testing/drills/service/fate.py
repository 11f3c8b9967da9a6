"""Picks from a trace the steps that concern one input, and answers questions on them. No I/O."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NamedTuple, TypeVar

from .cells import CallFault, Site
from .trace import (
    Aborted,
    Acknowledged,
    Called,
    Committed,
    Fed,
    Fetched,
    Held,
    Restored,
    Skipped,
    Step,
    Turn,
    Turned,
    Wrote,
)

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.client.cluster import TopicPartition

S = TypeVar("S", bound=Step)
EVER: Final = float("inf")


class Spot(NamedTuple):
    where: TopicPartition
    offset: int


class Subject(NamedTuple):
    """The input whose fate is asked for."""

    name: str = ""  # empty if the result in question names no single input
    spot: Spot | None = None
    record: tuple[int, int] | None = None  # as `Fed` has it
    marks: frozenset[int] = frozenset()  # its ids, and the marks of its results
    is_exact: bool = True  # False if it only has the key of the result


@dataclass(frozen=True, slots=True, kw_only=True)
class Fate:
    """The steps of one input, among the troubles of its round."""

    subject: Subject = field(default_factory=Subject)
    steps: Sequence[Step] = ()
    spots: Sequence[Spot] = ()  # its own, and then those in topics that it went through
    has_blind_calls: bool = False  # the service makes calls on links, and none shows an id
    waited_s: float = 0.0  # since its last step
    later_rounds: int = 0

    def of(self, kind: type[S], after_s: float = -EVER, before_s: float = EVER) -> list[S]:
        return [e for e in self.steps if isinstance(e, kind) and after_s < e.time_s < before_s]

    def turns(self, *turns: Turn, after_s: float = -EVER, before_s: float = EVER) -> list[Turned]:
        return [each for each in self.of(Turned, after_s, before_s) if each.turn in turns]

    def is_own(self, step: Called | Wrote | Held) -> bool:
        """Return True if the trace ties a call or a write to the input."""
        if isinstance(step, Held) and step.callee is Site.WRITE:
            return any(each.sent_s <= step.time_s <= each.time_s for each in self.of(Wrote))
        return not self.subject.marks.isdisjoint(step.marks)

    def own_calls(self, after_s: float = -EVER, before_s: float = EVER) -> list[Called]:
        return [each for each in self.of(Called, after_s, before_s) if self.is_own(each)]

    def failed_calls(self, after_s: float, before_s: float) -> list[Called]:
        """Return the calls that have failed in a time, or have begun an outage that reaches it."""
        return [
            each
            for each in self.of(Called, before_s=before_s)
            if each.has_failed
            if each.time_s > after_s
            or (each.fault is CallFault.DOWN and not self.of(Restored, each.time_s, after_s))
        ]

    @property
    def deliveries(self) -> list[Step]:
        """The times that the service was given the input, from the last topic that it was in."""
        if not self.spots:
            return [*self.of(Fed)]
        return [each for each in self.of(Fetched) if each.where == self.spots[-1].where]

    @property
    def release(self) -> Committed | Acknowledged | None:
        """The step after which nobody would give the input to the service again."""
        if not self.spots:
            return next((each for each in self.of(Acknowledged) if not each.failure), None)
        where, offset = self.spots[-1]
        stored = (each for each in self.of(Committed) if each.where == where and not each.failure)
        return next((each for each in stored if each.offset > offset), None)

    @property
    def released_s(self) -> float:
        """When the service sent the release. A commit that is held is stored only later."""
        if (release := self.release) is None:
            return EVER
        for where, offset in self.spots[-1:]:
            for each in self.of(Held, before_s=release.time_s):
                if each.offered.get(where, 0) > offset:
                    return each.time_s
        return release.time_s

    @property
    def delivered_s(self) -> float | None:
        """When the service last got the input before its release."""
        times = [each.time_s for each in self.deliveries if each.time_s < self.released_s]
        return max(times, default=None)

    @property
    def has_met_trouble(self) -> bool:
        calls = (each for each in self.own_calls() if each.fault)
        held = (each for each in self.of(Held) if self.is_own(each))
        return any((*calls, *held)) or any(each.failure for each in self.of(Wrote))


def steps_of(
    subject: Subject, steps: Sequence[Step], began_s: float, ended_s: float
) -> tuple[list[Step], list[Spot]]:
    """Return the steps of an input and the troubles between two times, and where the input lay."""
    spots = list(_spots(subject, steps))
    passed: set[TopicPartition] = set()  # where the stored offset is beyond the input
    chosen: list[Step] = []
    for step in steps:
        is_in_round = began_s <= step.time_s <= ended_s
        match step:
            case Fetched():
                is_wanted = any(w == step.where and at in step.offsets for w, at in spots)
            case Skipped():
                is_ahead = any(w == step.where and at < step.offset for w, at in spots)
                is_wanted = is_ahead and step.where not in passed
            case Committed():
                is_wanted = _changes_standing(step, spots, passed)
            case Fed() | Acknowledged():
                is_wanted = step.record == subject.record
            case Wrote():
                is_wanted = not subject.marks.isdisjoint(step.marks)
            case Aborted():
                is_wanted = any(not subject.marks.isdisjoint(e.marks) for e in step.writes)
            case Called():
                is_own = not subject.marks.isdisjoint(step.marks)
                is_wanted = is_own or (is_in_round and step.has_failed)
            case _:
                is_wanted = is_in_round
        if is_wanted:
            chosen.append(step)
    return chosen, spots


def _spots(subject: Subject, steps: Sequence[Step]) -> Iterator[Spot]:
    """Follow an input through the topics that the service writes and reads, such as for retries."""
    if subject.spot is not None:
        yield subject.spot
    committed = {e.where for e in steps if isinstance(e, Committed)}
    for step in steps:
        if isinstance(step, Wrote) and step.where in committed and not step.is_void:
            positions = [step.marks[each] for each in subject.marks if each in step.marks]
            if positions and step.offset is not None:
                yield Spot(step.where, step.offset + positions[0])


def _changes_standing(
    commit: Committed, spots: Sequence[Spot], passed: set[TopicPartition]
) -> bool:
    """Return True if a commit passes the input, fails to do so, or goes back before it."""
    offsets = [offset for where, offset in spots if where == commit.where]
    if not offsets:
        return False
    passes = commit.offset > offsets[-1]
    if passes == (commit.where in passed) or (commit.failure and not passes):
        return False
    if not commit.failure:
        passed.symmetric_difference_update([commit.where])
    return True
