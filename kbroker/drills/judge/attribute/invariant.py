"""Looks for the service to blame when the user's --invariant command fails.

The command only says that something is wrong. Comparing the results with the baseline run's often
tells where: a record reached a service twice, or was not passed on.
"""

from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from kbroker.drills.judge.compare.differences import Differences
from kbroker.drills.judge.compare.outputs import LINES, Output, is_of_lines

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.events.observations import Violation

    from .blame import Blame
    from .evidence import Evidence
    from .handovers import Handovers
    from .part import Part

TRIED_MAX: Final = 5  # how many input records are examined, since each takes long


class Suspect(NamedTuple):
    """The service at which an input record was first handled differently from the baseline run."""

    service: str
    # "took another way" does not blame the service, since any later one may have failed the record.
    sign: Literal["handled twice", "did not react", "has no result", "took another way"]
    evidence: Evidence


def suspect_of(violation: Violation, whole: Part, blame: Blame) -> Suspect | None:
    """Return the service that probably made the --invariant command fail, or None if unclear.

    Input records whose ids the command has printed are examined in preference to others.
    """
    handovers, differences = blame.handovers, whole.differences
    missing, extra = differences.other_missing, [*differences.other_extra, *differences.duplicated]
    printed = (Output(LINES, None, each.encode()) for each in violation.lines)
    differing = dict.fromkeys(filter(None, map(handovers.record_of, [*extra, *missing])))
    named = [each for each in map(handovers.record_of, printed) if each in differing]
    for record in list(dict.fromkeys(named) or differing)[:TRIED_MAX]:
        own = [[e for e in some if handovers.record_of(e) == record] for some in (missing, extra)]
        if (suspect := _suspect_for_record(whole, blame, *own)) is not None:
            return suspect
    of_first = (each for each in extra if handovers.record_of(each) in named[:1])
    unusual = [each for each in of_first if not handovers.is_usual(each)]
    if not (unusual and whole.observed.is_system):
        return None
    last = handovers.writer_of(whole.observed, unusual[-1])
    part = blame.part_with(whole.observed, differences, last, Differences())
    first = handovers.first_writer(whole.observed, unusual)
    return Suspect(first, "took another way", part.evidence(unusual[-1:]))


def _suspect_for_record(
    whole: Part, blame: Blame, missing: Sequence[Output], extra: Sequence[Output]
) -> Suspect | None:
    """Return the service that seems to have mishandled one input record, or None.

    `missing` and `extra` are the results of this record that differ from the baseline run.
    """
    observed, handovers = whole.observed, blame.handovers

    def evidence_of(service: str, outputs: Sequence[Output], own: Differences) -> Evidence:
        return blame.part_with(observed, whole.differences, service, own).evidence(outputs)

    def is_passed_on(output: Output) -> bool:
        return handovers.topology.is_between(output.source, handovers.writer_of(observed, output))

    for each in sorted(extra, key=lambda each: not is_of_lines(each.source)):
        service = handovers.writer_of(observed, each)
        evidence = evidence_of(service, [each], Differences(duplicated=[each]))
        has_come_again = evidence.trace.upstream_duplicate or evidence.trace.until_redelivery()
        if has_come_again and _is_surplus(handovers, each) and not is_passed_on(each):
            return Suspect(service, "handled twice", evidence)
    unusual = [each for each in extra if not handovers.is_usual(each)]
    if turns := [*filter(is_passed_on, unusual)]:
        reacting = {handovers.writer_of(observed, each) for each in unusual}
        services = handovers.topology.services.items()
        idle = [
            name for name, e in services if turns[-1].source in e.reads and name not in reacting
        ]
        if len(idle) != 1:
            return None
        return Suspect(idle[0], "did not react", evidence_of(idle[0], turns[-1:], Differences()))
    if not missing or not all(is_of_lines(each.source) for each in unusual):
        return None  # the record took another way, but did not get lost
    service = handovers.first_writer(observed, missing)
    own = [each for each in missing if handovers.writer_of(observed, each) == service]
    return Suspect(service, "has no result", evidence_of(service, own, Differences(missing=own)))


def _is_surplus(handovers: Handovers, output: Output) -> bool:
    """Return True if the input behind `output` has more results in its topic than it should.

    The lines of a --results command count as a topic.
    """
    if (record := handovers.record_of(output)) is None:
        return False
    now, usual = (
        sum(each.source == output.source for each in results)
        for results in (
            handovers.results_of(record),
            handovers.expected_results.results_of(record.position),
        )
    )
    return now > usual > 0
