"""The state that lasts one round. `LiveSystem.begin_round` replaces it."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.drills.troubles.events import CallArrived

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.drills.events.summary import RoundSummary
    from kbroker.drills.plan.waiting import Limits
    from kbroker.drills.troubles.events import Event
    from kbroker.drills.troubles.moments import Callee


@dataclass(slots=True)
class Tally:
    """What one service has done in a round."""

    summary: RoundSummary
    known_groups: frozenset[str] = frozenset()  # that had read the input before this round
    calls: Counter[Callee] = field(default_factory=Counter)

    @property
    def has_new_group(self) -> bool:
        return bool(self.known_groups) and not self.summary.groups <= self.known_groups

    def feed(self, event: Event) -> None:
        self.summary.feed(event)
        if isinstance(event, CallArrived):
            self.calls[event.callee] += 1


@dataclass(slots=True, kw_only=True)
class LiveRound:
    number: int  # within its start; 0 is the time in which the services start
    began_s: float
    limits: Limits
    tallies: Mapping[str, Tally]  # by service
    target: str  # the service that is hit, or the one that takes the input if all are
    hits_all: bool = True
    aim: str = ""  # as in `CallMoment`, if it is that of a group
    cut_s: float = float("inf")  # the time at which the round stops waiting for its backlog
    has_withheld: bool = False  # some input was never written, so its results cannot be lost
    is_streaming: bool = False  # input keeps coming, so the service never pauses

    def of(self, service: str) -> Tally:
        return self.tallies[service]

    @property
    def summary(self) -> RoundSummary:
        """That of the target, which has the evidence of the troubles."""
        return self.tallies[self.target].summary

    @property
    def calls(self) -> Counter[Callee]:
        return self.tallies[self.target].calls

    def forget_calls(self) -> None:
        for each in self.tallies.values():
            each.calls.clear()
