"""Defines the observations from which a drill's verdicts are computed."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.drills.events.log import Steps

from .compare.ledger import Ledger

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from kbroker.drills.events.observations import Observations
    from kbroker.drills.faults.profile import Profile
    from kbroker.drills.seed.ids import Ids

    from .compare.expected_results import ExpectedResults
    from .compare.ledger import Page
    from .compare.outputs import Output
    from .topology import Topology


@dataclass(frozen=True, slots=True, kw_only=True)
class BaselineRound:
    """One pass of test input without faults, with facts that tell why a service may have failed."""

    observed: Observations
    page: Page
    has_read: bool = True  # the service has asked for the input
    fetched_topics: Sequence[str] = ()
    skipped_topics: Sequence[str] = ()  # read from their end, which skipped records of the round
    lines_before: int = 0  # how many lines --results printed before the service started
    is_committed: bool = False  # the service has committed all of the input
    is_writing: bool = False  # results still came at the end
    have_left: Collection[str] = ()  # the services whose group had a member, and has none now
    silent: Sequence[str] = ()  # the services of a system that have shown no sign of work
    unstarted: Collection[str] = ()  # the services that have never worked, on this start or before
    steps: Mapping[str, Steps] = field(default_factory=dict)  # by the name of the service

    @property
    def outputs(self) -> list[Output]:
        return self.page.outputs

    def as_start(self) -> Start:
        """Wrap this run without faults in a `Start`, to be judged like a run with faults."""
        ledger, observed = Ledger(None), self.observed
        ledger.open_page(self.page)
        steps = {name: self.steps.get(name, Steps()) for name in observed.services}
        return Start(rounds=[observed], ledger=ledger, steps=steps)


@dataclass(frozen=True, slots=True, kw_only=True)
class BaselineRun:
    """The observations of the two runs without faults, or of only the first if it has failed."""

    rounds: Sequence[BaselineRound]
    is_on_one_start: bool
    profile: Profile
    topology: Topology
    ids: Ids
    input_topics: Sequence[str]
    compacted_topics: Collection[str] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Reference:
    """The expected results and the service's behaviour, as learned from the baseline run.

    Every round with faults is judged against this reference.
    """

    expected_results: ExpectedResults
    profile: Profile
    topology: Topology
    blind_spots: Sequence[str] = ()  # sentences on the harm that no round would show


@dataclass(frozen=True, slots=True, kw_only=True)
class Start:
    """Everything observed since the services were started: test rounds, results and event logs."""

    rounds: Sequence[Observations]
    ledger: Ledger  # the results of all these rounds
    steps: Mapping[str, Steps]  # by the name of the service
    outside: Steps = field(default_factory=Steps)  # the requests of the user's scripts in a system
    read_topics: Collection[str] = ()  # the topics that any service reads
    observed_s: float = 0.0  # when the drill stopped waiting for results; 0 if a rerun waits
