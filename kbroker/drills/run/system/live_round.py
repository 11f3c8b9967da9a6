"""Holds the state that lasts only for one scenario's pass of test input."""

from collections import Counter
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.drills.faults.events import CallArrived

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.drills.events.summary import RoundSummary
    from kbroker.drills.faults.events import Event
    from kbroker.drills.faults.moments import Callee
    from kbroker.drills.plan.waiting import Limits


@dataclass(slots=True)
class Tally:
    """Counts the requests and calls that one service makes during a round."""

    summary: RoundSummary
    known_groups: frozenset[str] = frozenset()  # that had read the input before this round
    calls: Counter[Callee] = field(default_factory=Counter)

    @property
    def has_new_group(self) -> bool:
        """True if the service has read its input in a group that it had not used before."""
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
    aim: str = ""  # the pattern of the consumer group at which the scenario is aimed, if any
    cut_s: float = float("inf")  # the time at which the round stops waiting for its backlog
    has_withheld: bool = False  # some input was never written, so its results cannot be lost
    is_streaming: bool = False  # input keeps coming, so the service never pauses

    def of(self, service: str) -> Tally:
        return self.tallies[service]

    @property
    def summary(self) -> RoundSummary:
        """The summary of the targeted service's events, which shows whether the faults happened."""
        return self.tallies[self.target].summary

    @property
    def calls(self) -> Counter[Callee]:
        return self.tallies[self.target].calls

    def forget_calls(self) -> None:
        for each in self.tallies.values():
            each.calls.clear()
