"""Defines `Observations`: what one scenario's run showed, apart from output and logged events."""

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from kbroker.drills.faults.scenarios import Scenario
from kbroker.drills.options.services import UNNAMED

from .summary import RoundSummary

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from kbroker.client.cluster import TopicPartition
    from kbroker.drills.report_types import DrillFinding, Moment

type End = Literal[
    "finished", "stuck", "exits", "evictions", "timeout", "uncommitted", "unrecovered"
]
# How an instance failed to stop cleanly at SIGTERM. "unclosed": it did not leave its group.
type Stopping = Literal["ignored", "unhandled", "unclosed"]


class Violation(NamedTuple):
    """A run of the user's --invariant command that has failed."""

    failure: str  # a clause, such as "exited with status 1"
    lines: Sequence[str]  # the command's output
    status: int | None = None  # of its exit


class Waited(NamedTuple):
    """Output or a commit that a service delayed until an idle input topic got new records."""

    topic: str
    results: Sequence[str]  # the delayed results; empty if only the commit was delayed
    limit_s: float
    is_separate: bool  # each topic has results of its own, and no result joins two records
    has_state: bool  # any service keeps a changelog
    is_avoidable: bool = False  # it did not wait when it got such input again, without a fault


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceRound:
    """What one service did while a scenario ran, and its state at the end."""

    name: str = UNNAMED
    summary: RoundSummary = field(default_factory=lambda: RoundSummary(()))
    findings: Sequence[DrillFinding] = ()  # of the checker, about this service's requests
    errors: Sequence[tuple[str, str]] = ()  # each API and error that Kafka returned, oldest first
    missing_topics: Sequence[str] = ()  # nonexistent topics that it asked for once it was ready

    has_caught_up: bool = True  # with its own input; only a system's services are judged by it
    behind: Sequence[tuple[str, TopicPartition, int]] = ()  # group, partition and committed offset
    has_group: bool = True  # it was a member of a group in the baseline run
    has_members: bool = True  # its group still has a member
    is_polling: bool = True  # it still sent fetch requests at the end
    has_skipped: bool = False  # it has resumed at the end of its input, beyond any commit
    has_new_group: bool = False  # a later start has read the input in another group
    shares_no_group: bool = False  # two instances have read the input without a group

    exit: str | None = None  # how it last ended by itself, as a clause
    exit_status: int | None = None  # of that exit; negative for a signal
    stopping: Stopping | None = None
    output: str = ""  # the end of what it has printed


@dataclass(frozen=True, slots=True, kw_only=True)
class Transcript:
    """The details of a scenario's run that only reports use, such as its timeline."""

    faults: Sequence[str] = ()
    unchecked: Sequence[str] = ()
    timeline: Sequence[Moment] = ()
    moments_left_out: int = 0
    seconds: float = 0.0
    records_per_second: float | None = None


_ONLY_SERVICE: Final = ServiceRound()


@dataclass(frozen=True, slots=True, kw_only=True)
class Observations:
    """What was seen in one finished run of a scenario: how it ended, and what services did."""

    number: int = 1  # within its start of the services
    scenario: Scenario = field(default_factory=Scenario)
    earlier: Sequence[Scenario] = ()  # the scenarios of the rounds before it on this start
    services: Mapping[str, ServiceRound] = field(default_factory=lambda: {UNNAMED: _ONLY_SERVICE})
    target: str = UNNAMED  # the service that was hit, or the one that takes the input if all were

    started_s: float = 0.0  # when the services were started
    began_s: float = 0.0
    ended_s: float = float("inf")
    end: End = "finished"
    limit_s: float = 0.0  # the patience, or the timeout if that has ended the round
    is_consumed: bool = True  # the input is committed, or fetched if the service never commits
    unreached: str | None = None  # why the round cannot count as ok, as a clause
    is_void: bool = False  # kbroker itself has failed, so nothing counts against a service

    feed_failure: str | None = None  # how --feed failed for a record never acknowledged
    results_failures: Mapping[str, str] = field(default_factory=dict)  # by the source of the lines
    violation: Violation | None = None
    waits: Sequence[Waited] = ()
    # Both map a copy of the seed to positions of its records. `given` has the records that the
    # service got before the faults were over, and `doubled` the records that a fault stored
    # twice.
    given: Mapping[int, Collection[int]] = field(default_factory=dict)
    doubled: Mapping[int, Collection[int]] = field(default_factory=dict)
    awkward: Sequence[int] = ()  # the copies of which a record with a changed text was written
    has_failed_control: bool = False  # the service may have stopped at a harmless change already

    transcript: Transcript = field(default_factory=Transcript)

    @property
    def is_system(self) -> bool:
        return UNNAMED not in self.services

    @property
    def hit(self) -> ServiceRound:
        """The observations of the service that the faults were injected into."""
        return self.services[self.target]

    def of(self, service: str) -> ServiceRound:
        """Return the observations of `service`, or of the faults' target if the name is empty."""
        return self.services[service or self.target]

    def with_service(self, changed: ServiceRound) -> Observations:
        return replace(self, services={**self.services, changed.name: changed})

    def with_unchecked(self, sentences: Sequence[str]) -> Observations:
        """Return a copy with `sentences` added to the list of what could not be checked."""
        unchecked = [*self.transcript.unchecked, *sentences]
        return replace(self, transcript=replace(self.transcript, unchecked=unchecked))

    def with_seconds(self, seconds: float) -> Observations:
        return replace(self, transcript=replace(self.transcript, seconds=seconds))

    def is_evicted_in_backlog(self, service: ServiceRound) -> bool:
        """Return True if a backlog keeps getting a service evicted for polling too late.

        Changes of group membership alone do not show that: they also occur if the service exits, or
        replaces its consumer, at a record that it cannot handle.
        """
        if not self.scenario.backlog_copies or self.end == "finished" or service.exit is not None:
            return False
        is_seen = self.end == "evictions" and service.summary.evictions > 1
        return is_seen or any(each.rule == "eviction-loop" for each in service.findings)

    @property
    def age_s(self) -> float:
        """How long the services had been running when the scenario ended."""
        return self.ended_s - self.started_s
