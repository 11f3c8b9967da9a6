"""Defines `Part`: the missing, duplicated or wrong results that one service caused in a test."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.drills.events.trace import EVER, Trace
from kbroker.drills.faults.profile import Profile
from kbroker.drills.judge.compare.differences import Differences
from kbroker.drills.judge.compare.outputs import is_of_lines
from kbroker.drills.judge.topology import Promise

from .evidence import Evidence

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from kbroker.drills.events.observations import Observations, ServiceRound
    from kbroker.drills.judge.compare.outputs import Output

    from .tracing import Traces


@dataclass(frozen=True, slots=True, kw_only=True)
class Part:
    """The missing, duplicated or wrong results that one service caused, with their context.

    With several services, `observed.end` is a failure only if this service has caused the failure.
    """

    observed: Observations
    service: ServiceRound
    profile: Profile = field(default_factory=Profile)
    promise: Promise = field(default_factory=Promise)
    differences: Differences = field(default_factory=Differences)
    traces: Traces | None = None  # without them, findings have no story
    allowed_duplicates: Sequence[Output] = ()  # duplicates for which the service is not to blame
    duplicated_in: Sequence[str] = ()  # topics in which earlier services have duplicated records
    # The missing results whose records were never seen to reach the service.
    unseen: Collection[Output] = ()

    @property
    def rereads_all(self) -> bool:
        """True if the service has processed its partitions from offset 0 again.

        There must be more duplicates than rewound partitions. Otherwise the service may only have
        duplicated the last record of each partition, which happened to be at offset 0.
        """
        rewinds, differences = self.service.summary.rewinds, self.differences
        is_more = len(differences.duplicated) > len(rewinds) > 0
        return differences.duplicates_start and is_more and not any(rewinds.values())

    def is_overtaken(self, output: Output) -> bool:
        """Return True if a later record in the partition of this result's input has a result."""
        return self.traces is not None and self.traces.is_overtaken(output)

    def evidence(self, outputs: Sequence[Output]) -> Evidence:
        """Find one input record behind missing or bad results, and return the facts to diagnose it.

        Only results from the same topic or --results command as the first result are considered.
        """
        observed, traces, trace = self.observed, self.traces, Trace()
        alike = [each for each in outputs if each.source == outputs[0].source]
        is_missing = bool(alike) and alike[0] in self.differences.missing
        if traces is not None and alike:
            trace = traces.behind(
                observed, alike, EVER if is_missing else traces.last_step_s(observed)
            )
        topic = next((each.source for each in alike if not is_of_lines(each.source)), None)
        return self._evidence(trace, topic, is_of_surplus=bool(alike) and not is_missing)

    def evidence_on_waiting(self) -> Evidence:
        """Return the facts about the first uncommitted input record, even if it has a result."""
        traces, behind = self.traces, self.service.behind
        trace = traces.first_waiting(self.observed, behind) if traces else Trace()
        return self._evidence(trace, None, is_of_surplus=False)

    def _evidence(self, trace: Trace, topic: str | None, *, is_of_surplus: bool) -> Evidence:
        return Evidence(
            observed=self.observed,
            service=self.service,
            profile=self.profile,
            trace=trace,
            topic=topic,
            rereads_all=self.rereads_all,
            is_of_surplus=is_of_surplus,
            duplicated_in=self.duplicated_in,
        )
