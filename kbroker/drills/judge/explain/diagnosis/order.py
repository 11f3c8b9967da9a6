"""Names the mistake behind results that are out of order."""

from itertools import pairwise
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.events import Called, Wrote

from .mistakes import UNKNOWN, Mistake, of_checker
from .shares import UNORDERED

if TYPE_CHECKING:
    from kbroker.drills.events.trace import Trace
    from kbroker.drills.judge.attribute.evidence import Evidence

_EXPLAIN_ORDER: Final = ("retry-overtaken", "key-in-two-partitions")
KEYLESS: Final = Mistake(
    "no-key",
    "The service writes its records without a key, so the producer spreads them over partitions.",
    "give each record the key whose order matters, such as that of its input",
)
REKEYED: Final = Mistake(
    "partition-not-by-key",
    "The partition of a result does not follow from the key of its input.",
    "give each record the key of its input, and let the producer choose the partition by it; or "
    "leave out --ordered, or that topic with --ignore",
)


def why_reordered(evidence: Evidence) -> Mistake:
    """Diagnose why a later record of the same key got its result before this record did."""
    trace, writes = evidence.trace, evidence.writes
    if found := of_checker(evidence, _EXPLAIN_ORDER):
        return found
    if writes[1:] and writes[0].offset is None and len(trace.deliveries) == 1:
        fix = "send a key's next record only after the last was acknowledged"
        if not evidence.is_idempotent:
            fix = f"leave retries to an idempotent producer, or {fix}"
        return Mistake("write-retried-late", "A failed write is sent again after later ones.", fix)
    if (topic := _retry_topic(trace)) is not None:
        return Mistake(
            f"retry-topic:{topic}",
            f"A record is put into {topic} for a retry, and later ones of its key pass it.",
            "retry in place, or hold back a key while one of its records waits",
        )
    if trace.is_in_share_group:
        return UNORDERED
    if evidence.profile.is_parallel:
        return Mistake(
            "key-in-parallel",
            "The results of one key change their order even without any fault, as when its records "
            "are handled in parallel.",
            "handle the records of a key one after another"
            + ("" if evidence.topic else ", and let --results print them in the order of storing"),
        )
    return UNKNOWN


def _retry_topic(trace: Trace) -> str | None:
    """Return the retry topic into which the service has put an input record, if there is one.

    That is a topic which the service also reads. The write must directly follow a failure, since
    the topic may otherwise be the next stage of a pipeline.
    """
    attempts = [e for e in trace.steps if isinstance(e, Called | Wrote) and trace.is_own(e)]
    for before, step in pairwise(attempts):
        if isinstance(step, Wrote) and any(step.where == each.where for each in trace.locations):
            if isinstance(before, Called) and before.has_failed:
                return step.where[0]
            if isinstance(before, Wrote) and before.failure and before.where[0] != step.where[0]:
                return step.where[0]
    return None
