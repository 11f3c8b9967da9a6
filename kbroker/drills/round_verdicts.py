"""Defines the verdict on a round, and keeps the final verdict on each scenario. It does no I/O."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from .events.proof import INHERITED
from .faults.scenarios import Scenario

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from .events.observations import Observations
    from .report_types import DrillFinding, PromiseName
    from .seen_harm import SeenHarm

# Counts records by a promise, its state and a place. The state is HELD, BROKEN, or the reason why
# the promise was not checked.
type Account = Mapping[tuple[PromiseName, str, str], int]
HELD: Final = "held"
BROKEN: Final = "broken"


@dataclass(frozen=True, slots=True)
class Verdict:
    """The findings of one round. An error that is not among its `harms` must recur to count."""

    observed: Observations
    findings: Sequence[DrillFinding] = ()  # errors first, and among them the worst harm
    failures: int = 0  # how many of the reruns on a fresh service have failed
    repeats: int = 0
    same_as: str | None = None  # the scenario in which its cause was confirmed
    history: Sequence[Scenario] = ()  # the scenarios to run in a row, if the failure needs several
    suspected: Sequence[DrillFinding] = ()  # errors that were not confirmed, and are warnings now
    # The other failed reruns, followed by the rounds that led to them. Their errors may differ
    # from this verdict's.
    other_rounds: Sequence[Verdict] = ()
    account: Account = field(default_factory=dict)  # empty until the start has ended
    harms: Sequence[SeenHarm] = ()  # its findings that are harm to the results
    is_interim: bool = False  # its failure is confirmed, and is still being reduced

    @property
    def errors(self) -> list[DrillFinding]:
        return [each for each in self.findings if each.level == "error"]

    @property
    def has_loss(self) -> bool:
        """True if records were lost, as an error or a warning. An accepted loss does not count."""
        return any(each.rule == "lost" and each.level != "note" for each in self.findings)

    @property
    def is_inconclusive(self) -> bool:
        """True if it has no error, but has harm that may not be the service's own."""
        return not self.errors and any(each.doubt for each in self.findings)

    @property
    def is_accepted(self) -> bool:
        """True if an `[[accept]]` entry covers at least one of the findings."""
        return any(each.accepted_by for each in self.findings)

    @property
    def is_reached(self) -> bool:
        """True if the scenario counts as tested: its faults happened and the service recovered.

        A hang that the user's `[[accept]]` covers also counts, unless it began in an earlier
        scenario.
        """
        hangs = any(each.accepted_by and each.rule == "stuck" for each in self.findings)
        return self.observed.unreached is None or (hangs and self.observed.unreached != INHERITED)

    @property
    def output(self) -> str:
        """What was printed by the service that the first finding blames, else the targeted one."""
        return self.observed.of(next((each.service for each in self.findings), "")).output

    @property
    def name(self) -> str:
        """The value of --only that reruns this scenario, with any others that its failure needs."""
        return ",".join(map(str, self.history or [self.observed.scenario]))


class FinalVerdicts(Mapping[Scenario, Verdict]):
    """Maps each scenario to the one verdict that the report shows for it.

    A scenario can be run in several rounds, as when two `[[keep]]` entries have it, and all their
    verdicts are stored. A lookup returns the first verdict with an error. Without any error it
    prefers an inconclusive one, then a loss, then a round whose faults happened, then a warning,
    and among equals the latest.
    """

    def __init__(self) -> None:
        self._rounds: dict[Scenario, dict[tuple[Scenario, ...] | int, Verdict]] = {}
        self._seconds: dict[Scenario, float] = {}
        self.reached: set[Scenario] = set()  # the scenarios that were reached in at least one round

    def add(
        self, scenario: Scenario, others: Sequence[Scenario], verdict: Verdict, seconds: float
    ) -> None:
        """Store the verdict on a scenario that was run in a sequence with the scenarios `others`.

        It replaces the stored verdict for that sequence, unless that has a final error, or is
        inconclusive or has lost records while the new one has no error. `seconds` is the total time
        spent on the scenario.
        """
        self._seconds[scenario] = seconds
        if verdict.observed.unreached is None:
            self.reached.add(scenario)
        rounds, key = self._rounds.setdefault(scenario, {}), tuple(others)
        old = rounds.get(key)
        is_graver = old is not None and (old.is_inconclusive or old.has_loss) and not verdict.errors
        if old is None or old.is_interim or not (old.errors or is_graver):
            rounds.pop(key, None)
            rounds[key] = verdict

    def add_repeat(self, scenario: Scenario, verdict: Verdict, seconds: float) -> None:
        """Store the verdict on a further round of a scenario, and keep all earlier verdicts."""
        self._seconds[scenario], rounds = seconds, self._rounds.setdefault(scenario, {})
        rounds[len(rounds)] = verdict

    def revise(self, change: Callable[[Verdict], Verdict]) -> None:
        for rounds in self._rounds.values():
            rounds.update({key: change(each) for key, each in rounds.items()})

    def on_rounds(self, scenario: Scenario) -> list[Verdict]:
        return list(self._rounds[scenario].values())

    def __getitem__(self, scenario: Scenario) -> Verdict:
        rounds = self.on_rounds(scenario)
        found = next((e for e in rounds if e.errors), None) or max(rounds[::-1], key=_weight)
        return replace(found, observed=found.observed.with_seconds(self._seconds[scenario]))

    def __iter__(self) -> Iterator[Scenario]:
        return iter(self._rounds)

    def __len__(self) -> int:
        return len(self._rounds)


def _weight(verdict: Verdict) -> tuple[bool, ...]:
    has_warning = any(each.level == "warning" for each in verdict.findings)
    is_reached = verdict.observed.unreached is None
    return verdict.is_inconclusive, verdict.has_loss, is_reached, has_warning, verdict.is_accepted
