"""Defines `Evidence`: the facts used to diagnose why one input record was mishandled."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.drills.events.trace import Trace
from kbroker.drills.faults.events import Acknowledged, Committed, ProcessChange, Wrote
from kbroker.drills.faults.fault import Target

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.events.observations import Observations, ServiceRound
    from kbroker.drills.faults.profile import Profile


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    observed: Observations
    service: ServiceRound
    profile: Profile
    trace: Trace = field(default_factory=Trace)
    topic: str | None = None  # of the harmed results; None for lines of --results
    rereads_all: bool = False  # the service has processed its partitions from offset 0 again
    is_stored: bool = False  # its result in a topic is missing, but --results shows the record
    is_of_surplus: bool = False  # the harmed result exists, and is not a missing one
    duplicated_in: Sequence[str] = ()  # topics in which earlier services have duplicated records

    @property
    def bad_value(self) -> str | None:
        """The kind of bad record that the drill inserted into the input, or None."""
        return self.observed.scenario.bad_record if self.observed.unreached is None else None

    @property
    def has_failure(self) -> bool:
        """True if a fault acts on a call, a process or the cluster, and not just on the input."""
        scenario = self.observed.scenario
        return bool(scenario.of(Target.CALL) or scenario.of(Target.SYSTEM))

    @property
    def has_fetched_again(self) -> bool:
        """True if the service has fetched this record, or else any of its input, a second time."""
        return bool(self.trace.deliveries[1:] or self.service.summary.rewinds)

    @property
    def is_of_one_input(self) -> bool:
        """True if the collected events surely belong to one input record, read by one group."""
        subject = self.trace.subject
        return bool(subject.name) and subject.is_exact and not self.trace.is_shared

    @property
    def never_commits(self) -> bool:
        return self.profile.never_commits and not self.profile.is_fed

    @property
    def has_failed_offset_fetch(self) -> bool:
        return any(api == "OffsetFetch" for api, _ in self.service.errors)

    @property
    def has_started_over(self) -> bool:
        """True if the service reread committed input from offset 0 after a failed OffsetFetch."""
        trace, release = self.trace, self.trace.release
        if not (self.has_failed_offset_fetch and trace.locations and release) or trace.is_shared:
            return False
        again_s = min(
            (e.time_s for e in trace.deliveries if e.time_s > release.time_s), default=0.0
        )
        has_gone_back = trace.of(Committed, release.time_s, again_s)
        is_from_start = self.service.summary.rewinds.get(trace.locations[-1].where) == 0
        return bool(again_s) and is_from_start and not has_gone_back

    @property
    def has_ignored_offsets(self) -> bool:
        """True if the service skipped past its committed offset after a failed OffsetFetch."""
        skip = self.trace.skip
        return self.has_failed_offset_fetch and skip is not None and skip.committed == "valid"

    @property
    def stored(self) -> list[Wrote]:
        """The service's writes of the result under diagnosis that consumers can see in Kafka."""
        return [each for each in self.writes if each.offset is not None and not each.is_void]

    @property
    def writes(self) -> list[Wrote]:
        """The attempts to produce the result under diagnosis, without deduplicated retries."""
        return [e for e in self.trace.of(Wrote) if e.where[0] == self.topic and not e.is_duplicate]

    @property
    def is_idempotent(self) -> bool:
        """True if an idempotent producer has written the result under diagnosis."""
        return any(each.is_idempotent for each in self.writes)

    def has_noticed(self, write: Wrote) -> bool:
        """Return True if a write failed and the service then exited, so it saw the failure."""
        return bool(write.failure and self.trace.changes(ProcessChange.EXIT, after_s=write.time_s))

    @property
    def is_acknowledged(self) -> bool:
        """True if the input was acknowledged through --feed, and not by an offset commit."""
        return isinstance(self.trace.release, Acknowledged)
