"""Defines `Case`, a detected problem without a severity or message yet, and finds its severity."""

from dataclasses import dataclass, replace
from enum import Enum
from typing import TYPE_CHECKING

from .facts import Fact
from .levels import level_of

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Sequence

    from kbroker.drills.events.observations import Waited
    from kbroker.drills.judge.compare.outputs import Output
    from kbroker.drills.options import Options
    from kbroker.drills.report_types import DrillFinding
    from kbroker.harness.check.findings import Level


class Kind(Enum):
    """Ways in which output can be wrong. A value starts with the rule name shown in reports."""

    LOST = "lost: results will never come"
    GIVEN_UP = "lost: a share group has archived records, or the service has rejected them"
    WRONG = "wrong: results have come in place of the right ones"
    VIOLATED = "wrong: the invariant does not hold"
    DUPLICATED = "duplicated: there are more results than in the baseline run"
    OVERTAKEN = "reordered: later results of a key have come first"
    SCATTERED = "reordered: the results of a key lie in several partitions"
    STUCK = "stuck: input still waits for the service"
    UNRECOVERED = "stuck: the service keeps setting records aside"
    UNCOMMITTED = "uncommitted: the results have come, but their commits have not"
    SET_ASIDE = "set-aside: records have gone to another topic"


@dataclass(frozen=True, slots=True)
class Case:
    # A harm in the results, work that waited for a quiet topic, or a finding of the checker.
    subject: Kind | Waited | DrillFinding
    outputs: Sequence[Output] = ()  # the results concerned
    facts: Fact = Fact.NONE
    hit: Collection[Output] = ()  # those of `outputs` that also have the fact HIT_BY_FAULT

    @property
    def rule(self) -> str:
        if isinstance(self.subject, Kind):
            return self.subject.value.partition(":")[0]
        if isinstance(self.subject, tuple):
            return "stuck" if self.subject.results else "uncommitted"
        return self.subject.rule


def graded(options: Options, cases: Iterable[Case]) -> Iterator[tuple[Case, Level]]:
    """Yield each detected problem with its severity, and skip those that are not to be reported.

    A `Case` is split in two if the results that a fault directly affected get another severity than
    the remaining results.
    """
    for case in cases:
        level = level_of(case.rule, case.facts, options)
        level_if_hit = level_of(case.rule, case.facts | Fact.HIT_BY_FAULT, options)
        parts = [(case, level)]
        if case.hit and level_if_hit != level:
            rest = [each for each in case.outputs if each not in case.hit]
            hit = [each for each in case.outputs if each in case.hit]
            pairs = ((rest, level), (hit, level_if_hit))
            parts = [(replace(case, outputs=some), its) for some, its in pairs if some]
        yield from ((each, its) for each, its in parts if its is not None)
