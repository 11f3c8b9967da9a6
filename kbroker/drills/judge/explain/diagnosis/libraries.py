"""Recognizes a known bug of a client library, if the library, the fault and the symptoms match.

The diagnosis says "may be" if requests do not show the library's version, or if a bug in the
service could look the same.
"""

import re
from functools import wraps
from typing import TYPE_CHECKING, Concatenate, Final

from kbroker.drills.faults.events import Aborted, Committed, Joined, ProcessChange, Wrote
from kbroker.drills.faults.fault import Target
from kbroker.drills.faults.moments import IDLE
from kbroker.drills.faults.names import parse_scenario
from kbroker.harness.check.libraries import FRAMEWORKS
from kbroker.harness.check.libraries.known_bugs import KNOWN_BUGS

from .mistakes import ENDS, OF_OFFSETS, STOPS, Mistake, of_checker

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.drills.events.trace import Trace
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.judge.attribute.evidence import Evidence
    from kbroker.harness.check.libraries.rows import Fact, KnownBug, Product, Sign

type Diagnosis[**P] = Callable[Concatenate[Evidence, P], Mistake]


def unless_of_library[**P](harm: str) -> Callable[[Diagnosis[P]], Diagnosis[P]]:
    """Decorate a diagnosis function to return a matching known client library bug instead.

    Only bugs that can cause `harm`, such as "lost" or "stuck", are considered.
    """

    def decorate(why: Diagnosis[P]) -> Diagnosis[P]:
        @wraps(why)
        def diagnose(evidence: Evidence, /, *args: P.args, **kwargs: P.kwargs) -> Mistake:
            bugs = (_met(evidence, each) for each in KNOWN_BUGS if harm in each.harms)
            return next(filter(None, bugs), None) or why(evidence, *args, **kwargs)

        return diagnose

    return decorate


def _met(evidence: Evidence, bug: KnownBug) -> Mistake | None:
    """Return a known client library bug as a `Mistake` if the evidence matches it, or else None."""
    sign, observed = bug.sign, evidence.observed
    if sign is None or observed.unreached is not None:
        return None
    versions = _versions_of(evidence, bug.product)
    if not (_uses(evidence, bug.product, sign) and (bug.product.row or versions)):
        return None
    affected = [v for v in versions if any(f"{v}.".startswith(f"{e}.") for e in bug.versions)]
    if versions and not affected:
        return None
    scenarios = filter(None, (parse_scenario(each, []) for each in bug.scenarios))
    if not (
        any(_is_like(observed.scenario, each, sign) for each in scenarios)
        and _shows(evidence, sign)
    ):
        return None
    verb = "is" if sign.is_conclusive and versions and affected == versions else "may be"
    subject = bug.subject.replace("The ", "the ")
    text = f"This {verb} a known bug of {subject}, which {bug.symptom}."
    text += "" if bug.fix else " No fix is known."
    return Mistake(bug.id, text.replace("`", ""), bug.fix.replace("`", ""), is_of_library=True)


def _uses(evidence: Evidence, product: Product, sign: Sign) -> bool:
    profile = evidence.profile
    if product.row in FRAMEWORKS:
        return profile.framework == product.row
    return product.row == (profile.reader if sign.side == "reader" else profile.writer)


def _versions_of(evidence: Evidence, product: Product) -> list[str]:
    """Return the versions of a library that the service's software names or client ids reveal."""
    names = evidence.profile.software | evidence.service.summary.software
    found = (re.search(product.version, each) for each in names if product.version)
    return sorted({each[1] for each in found if each})


def _is_like(scenario: Scenario, known: Scenario, sign: Sign) -> bool:
    """Return True if `scenario` has the same faults as `known`, which provokes a library's bug.

    Faults that only add load are ignored. Further faults are allowed if the bug is recognized by
    what the service prints.
    """
    own, needed = (
        {each.plain for each in which.faults if each.target is not Target.LOAD}
        for which in (scenario, known)
    )
    if known.ends_instance and not known.moment.is_in_restart and sign.error:
        return scenario.ends_instance  # the error shows that it is the restart which has failed
    is_there = known.moment == IDLE or known.moment.callee == scenario.moment.callee
    return is_there and (own >= needed if sign.prints else own == needed)


def _shows(evidence: Evidence, sign: Sign) -> bool:
    return (
        (sign.error is None or sign.error in evidence.service.errors)
        and re.search(sign.prints, f"{evidence.service.exit}\n{evidence.service.output}")
        is not None
        and (sign.fact is None or FACTS[sign.fact](evidence))
    )


def _is_up(evidence: Evidence) -> bool:
    """Return True if the service has not exited, and its consumer group still has a member."""
    return evidence.service.has_members and not evidence.trace.changes(ProcessChange.EXIT)


def _is_waiting(evidence: Evidence) -> bool:
    """Return True if an input record was never delivered, although the service is running."""
    return _is_up(evidence) and bool(evidence.trace.locations) and not evidence.trace.deliveries


def _has_stopped_at_offset_fetch(evidence: Evidence) -> bool:
    # The input may have been delivered all the same, by a fetch for the former assignment.
    return evidence.has_failed_offset_fetch and _is_up(evidence) and not evidence.service.is_polling


def _is_untouched(evidence: Evidence) -> bool:
    """Return True if the service did nothing with an input record, although it kept running."""
    trace = evidence.trace
    is_disturbed = trace.changes(*STOPS)
    return evidence.is_of_one_input and not any((trace.own_calls(), trace.of(Wrote), is_disturbed))


def _is_never_written(evidence: Evidence) -> bool:
    trace = evidence.trace
    if evidence.topic is None or not trace.deliveries or trace.is_shared:
        return False
    is_acknowledged = any(each.failure is None for each in trace.of(Wrote))
    return not (is_acknowledged or trace.changes(*ENDS, after_s=trace.deliveries[-1].time_s))


def _pending_write(evidence: Evidence) -> Wrote | None:
    """Return an input record's last write, if the service still hangs in that transaction."""
    trace = evidence.trace
    for last in trace.of(Wrote)[-1:]:
        has_ended = trace.of(Aborted, last.time_s) or trace.changes(*ENDS, after_s=last.time_s)
        has_come_again = any(each.time_s > last.time_s for each in trace.deliveries)
        if last.is_void and not (has_ended or has_come_again or trace.release):
            return last
    return None


def _is_committed_despite_failure(evidence: Evidence) -> bool:
    trace, writes = evidence.trace, evidence.writes
    if not (isinstance(trace.release, Committed) and trace.release.is_transactional and writes):
        return False
    has_failed = writes[-1].failure is not None and writes[-1].offset is None
    since_s = writes[-1].time_s
    return has_failed and not (trace.of(Aborted, since_s) or trace.changes(*ENDS, after_s=since_s))


def _is_committed_twice(evidence: Evidence) -> bool:
    """Return True if a partition's old and new owner have each committed a result for a record.

    It is False if the service's own handling of offsets or groups explains that.
    """
    sent_s = sorted(each.sent_s for each in evidence.stored)  # a held write may be stored last
    return (
        evidence.profile.has_transactional_offsets
        and len(sent_s) > 1
        and _was_open_at_rebalance(evidence.trace, sent_s[1])
        and not (evidence.service.has_new_group or evidence.service.shares_no_group)
        and of_checker(evidence, OF_OFFSETS) is None
    )


def _was_open_at_rebalance(trace: Trace, rewritten_s: float) -> bool:
    """Return True if a record was uncommitted at a rebalance, and was redelivered after it.

    Otherwise the partition's new owner got a committed offset past the record, and rewound itself.
    """
    times = [each.time_s for each in trace.deliveries if each.time_s < rewritten_s]
    joins = trace.of(Joined, times[0], times[-1]) if times else []
    return bool(joins) and (trace.release is None or joins[-1].time_s < trace.release.time_s)


def _is_taken_for_retry(evidence: Evidence) -> bool:
    writes = evidence.trace.of(Wrote)
    return any(e.is_duplicate for e in writes) and all(e.offset is None for e in writes)


def _is_back_at_offset_1(evidence: Evidence) -> bool:
    is_restarted = evidence.trace.changes(*STOPS)
    return 1 in evidence.service.summary.rewinds.values() and not is_restarted


FACTS: Final[dict[Fact, Callable[[Evidence], bool]]] = {
    "never_joins": lambda e: not (e.trace.deliveries or e.trace.has_joined_since_start),
    "never_delivered": _is_waiting,
    "stops_at_offset_fetch": _has_stopped_at_offset_fetch,
    "untouched": _is_untouched,
    "never_written": _is_never_written,
    "open_transaction": lambda e: bool((last := _pending_write(e)) and not last.failure),
    "failed_in_transaction": lambda e: bool((last := _pending_write(e)) and last.failure),
    "committed_despite_failure": _is_committed_despite_failure,
    "committed_twice": _is_committed_twice,
    "taken_for_retry": _is_taken_for_retry,
    "ignores_offsets": lambda e: e.has_started_over or e.has_ignored_offsets,
    "back_at_offset_1": _is_back_at_offset_1,
}
