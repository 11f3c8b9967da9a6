"""Names the mistakes of a service in a share group, which acknowledges records one by one."""

from typing import TYPE_CHECKING, Final

from kbroker.drills.events.trace import EVER
from kbroker.drills.faults.events import Settled

from .mistakes import STOPS, UNKNOWN, Mistake, result_kind

if TYPE_CHECKING:
    from kbroker.drills.judge.attribute.evidence import Evidence

DELIVERIES_USED_UP: Final = Mistake(
    "deliveries-used-up",
    "Each release of a record, and each restart with it in hand, uses up one of its deliveries.",
    "wait and retry the work before you release a record, or give the group a dead-letter queue "
    "with errors.deadletterqueue.copy.record.enable",
)
REJECTS: Final = Mistake(
    "failed-work-rejected",
    "The service rejects a record, so Kafka never delivers it again.",
    "retry the work, or write the record to a dead-letter topic before you reject it",
)
UNORDERED: Final = Mistake(
    "share-group-unordered",
    "A share group delivers records in no order.",
    "read with a consumer group if the order of a key matters",
)
_AFTER_WORK: Final = (
    "accept a record only once its work is done, with share.acknowledgement.mode=explicit"
)


def why_lost_in_share_group(evidence: Evidence) -> Mistake:
    """Name the mistake behind a record that the service has acknowledged without a result."""
    trace, release, got_s = evidence.trace, evidence.trace.release, evidence.trace.delivered_s
    if not isinstance(release, Settled) or got_s is None:
        return UNKNOWN
    if release.verb == "rejected":
        return REJECTS
    released_s = trace.released_s
    calls = trace.own_calls(got_s, released_s)
    if trace.has_blind_calls or any(not each.has_failed for each in calls):
        return UNKNOWN  # a call may have stored the record for later work, as in an outbox
    writes = [each for each in evidence.writes if each.sent_s > got_s]
    if calls or any(each.failure and each.time_s < released_s for each in writes):
        return Mistake(
            "failed-work-accepted",
            "The service accepts a record although its work has failed.",
            f"{_AFTER_WORK}; in implicit mode, a poll or a commit accepts all records in hand",
        )
    is_cut_short = trace.changes(*STOPS, after_s=got_s)
    has_failed_late = trace.failed_calls(released_s, EVER) or any(e.failure for e in writes)
    if not (is_cut_short or has_failed_late) or (trace.deliveries[1:] and not has_failed_late):
        return UNKNOWN  # a redelivered record may have been skipped as a duplicate
    done = "its result is stored" if evidence.topic is None else "its output is acknowledged"
    return Mistake(
        f"accept-before-work:{result_kind(evidence)}",
        f"The service accepts a record before {done}.",
        _AFTER_WORK + ("" if evidence.topic is None else "; the output must be acknowledged first"),
    )


def why_redelivered_in_share_group(fix: str) -> Mistake:
    return Mistake(
        "share-group-redelivery",
        "A share group delivers a record again until it is accepted. The handler is not "
        "idempotent.",
        fix,
    )
