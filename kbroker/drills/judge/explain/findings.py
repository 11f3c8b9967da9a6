"""Writes the finding for each problem: a message, one record's timeline, and the likely bug."""

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from kbroker.common.text import count_text
from kbroker.drills.bug_keys import with_id
from kbroker.drills.events.observations import Waited
from kbroker.drills.judge.compare.counting import replaced_by
from kbroker.drills.judge.compare.outputs import ARCHIVED, SHOWN_MAX, is_too_high, place_name
from kbroker.drills.judge.compare.varying import difference_text
from kbroker.drills.judge.grade.cases import Kind
from kbroker.drills.judge.grade.facts import Fact
from kbroker.drills.own_findings import command_error, own_finding
from kbroker.drills.report_types import Diagnosis

from .diagnosis.duplicates import why_duplicated, why_wrong
from .diagnosis.losses import lost_on_the_way, why_lost
from .diagnosis.mistakes import Mistake
from .diagnosis.order import KEYLESS, REKEYED, why_reordered
from .diagnosis.shares import DELIVERIES_USED_UP, REJECTS
from .diagnosis.stalls import why_held_back, why_stuck, why_uncommitted
from .story import NO_RESULT, errors_text, silence_text, story_of, upstream_duplicate_text

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from kbroker.drills.events.observations import Observations
    from kbroker.drills.judge.attribute.evidence import Evidence
    from kbroker.drills.judge.attribute.part import Part
    from kbroker.drills.judge.compare.outputs import Output
    from kbroker.drills.judge.grade.cases import Case
    from kbroker.drills.report_types import DrillFinding
    from kbroker.harness.check.findings import Level

RESULTS_MAX: Final = 100  # how many results a finding lists
_ALLOWED_DUPLICATE: Final = Mistake(
    "allowed-repeat", "At-least-once delivery allows duplicates in these scenarios.", ""
)
_SET_ASIDE: Final = Mistake("gives-up", "The service gives up on a record during such faults.", "")


def explain(part: Part, case: Case, level: Level) -> DrillFinding:
    """Write the finding for a problem, such as a loss, whose severity (`level`) is known.

    An allowed duplicate, which is only a note, gets no diagnosis, since there is nothing to fix.
    """
    if isinstance(case.subject, Waited):
        found = _held_back(part.observed, case, case.subject, level)
        return with_id(part.observed, replace(found, level=level))
    if case.subject is Kind.DUPLICATED:
        found = _duplicated(part, case, level)
    elif isinstance(case.subject, Kind):
        found = _WRITERS[case.subject](part, case.outputs)
    else:
        found = case.subject
    # A record that never reached the service may have been lost by a caller, so none is blamed.
    is_unseen = case.subject is Kind.LOST and case.outputs[0] in part.unseen
    service = "" if is_unseen else part.service.name
    return with_id(part.observed, replace(found, level=level, service=service))


def with_cause(finding: DrillFinding, cause: str, fix: str) -> DrillFinding:
    """Return a copy of a finding with `cause` and `fix` in place of its diagnosis.

    This is for problems that occur without any fault, since the diagnoses assume one.
    """
    return replace(finding, cause=cause, fix=fix, id="", diagnoses=[])


def results_failed(failures: Mapping[str, str]) -> DrillFinding:
    """Return the error for the first --results command that has failed.

    `failures` maps the name of each such command, such as "orders:results", to how it failed.
    """
    source, failure = next(iter(failures.items()))
    message, service = f"The command of --results {failure}", source.partition(":")[0]
    fix = "make it print one line for each result, and exit with status 0"
    return command_error(message, cause="", fix=fix, service=service)


def _lost(part: Part, missing: Sequence[Output]) -> DrillFinding:
    evidence = part.evidence(missing)
    story = story_fields(evidence, "was lost", [silence_text(evidence.trace)])
    message = f"{_are(missing)} missing: {_some(missing)}"
    if not story and evidence.trace.waited_s >= 1:
        message += f"; {silence_text(evidence.trace)}"
    if evidence.topic is not None and part.traces is not None:
        evidence = replace(evidence, is_stored=part.traces.has_line(missing[0], part.service.name))
    is_unseen = missing[0] in part.unseen
    mistake = lost_on_the_way(part.service.name) if is_unseen else why_lost(evidence)
    return finding_of("lost", message, mistake, missing, **story, **_of(missing))


def _given_up(_: Part, records: Sequence[Output]) -> DrillFinding:
    what, mistake = "got a rejection from the service", REJECTS
    if records[0].source == ARCHIVED:
        what, mistake = "reached the delivery limit of the share group", DELIVERIES_USED_UP
    message = f"{count_text(len(records), 'record')} {what}: {_some(records)}"
    return finding_of("lost", message, mistake, records)


def _set_aside(_: Part, letters: Sequence[Output]) -> DrillFinding:
    message = f"{count_text(len(letters), 'record')} went to another topic: {_some(letters)}"
    return finding_of("set-aside", message, _SET_ASIDE, letters)


def _wrong(part: Part, wrong: Sequence[Output]) -> DrillFinding:
    missing, evidence = part.differences.missing, part.evidence(wrong)
    if (right := replaced_by(wrong[0], missing)) is None:
        message = f"{_are(wrong)} wrong: {_some(wrong)}. {_are(missing)} missing: {_some(missing)}"
    else:
        more = f", and {len(wrong) - 1} more" if wrong[1:] else ""
        pair = f"{wrong[0]}, in place of {right}"
        # Long results are cut, and may also differ in fields that are not compared.
        if len(pair) > SHOWN_MAX and part.traces is not None:
            field = difference_text(wrong[0], right, part.traces.identify)
            pair = f"{field} in {pair}" if field else pair
        message = f"{_are(wrong)} wrong: {pair}{more}"
    is_outdated = part.traces is not None and part.traces.is_outdated(wrong[0])
    mistake = why_wrong(evidence, is_too_high=is_too_high(wrong, missing), is_outdated=is_outdated)
    story = story_fields(evidence, "has a wrong result", [])
    return finding_of("wrong", message, mistake, wrong, **story, **_of([*wrong, *missing]))


def _duplicated(part: Part, case: Case, level: Level) -> DrillFinding:
    outputs, mistake, story = case.outputs, _ALLOWED_DUPLICATE, {}
    what = (
        "additional to those of the baseline run" if Fact.ADDITIONAL in case.facts else "duplicated"
    )
    if level != "note":
        evidence = part.evidence(outputs)
        mistake = why_duplicated(evidence)
        story = story_fields(evidence, "has a result too many", [])
    message = f"{_are(outputs)} {what}: {_some(outputs)}"
    return finding_of("duplicated", message, mistake, outputs, **story, **_of(outputs))


def _overtaken(part: Part, late: Sequence[Output]) -> DrillFinding:
    pairs, evidence = part.differences.overtakings, part.evidence(late)
    message = (
        f"{_are(late)} out of order within a key: {pairs[0]}, unlike in the first baseline round."
    )
    remarks = ["a later record of its key had its result first"]
    story = story_fields(evidence, "was overtaken", remarks)
    return finding_of("reordered", message, why_reordered(evidence), pairs, **story, **_of(late))


def _scattered(_: Part, outputs: Sequence[Output]) -> DrillFinding:
    count = len({each.partition for each in outputs})
    message = f"Results of one key lie in {count} partitions, without an order between them"
    mistake = KEYLESS if outputs[0].key is None else REKEYED
    return finding_of("reordered", f"{message}: {_some(outputs)}", mistake, outputs, **_of(outputs))


def stuck(part: Part, missing: Sequence[Output]) -> DrillFinding:
    """Return the finding for a service without progress. `missing` results are overdue."""
    observed, service, evidence = part.observed, part.service, part.evidence(missing)
    remarks = [NO_RESULT] if missing else []  # the message says for how long
    if not observed.is_consumed and service.behind and not evidence.trace.locations:
        evidence, remarks = part.evidence_on_waiting(), []
    lag, place = _lag_of(evidence)
    message = f"{_standstill_text(part).removesuffix('.')}.{lag}"
    if missing:
        message += f" {_are(missing)} missing."
    if observed.end == "exits":
        remarks.append("the service keeps exiting")
    elif part.profile.has_group and not service.has_members:
        remarks.append("its group has no member any more")
    elif not (service.is_polling or part.profile.is_fed):
        remarks.append("the service sends no fetch any more")
    story = story_fields(evidence, "is stuck", remarks)
    if not story and (errors := errors_text(service.errors)):
        message += f" {errors}."
    return finding_of("stuck", message, why_stuck(evidence), missing, **place, **story)


def _standstill_text(part: Part) -> str:
    observed, waited = part.observed, f"{part.observed.limit_s:.0f} s"
    if observed.end == "exits":
        return f"The service ends again and again without progress. It {part.service.exit}"
    if observed.end == "evictions" and part.service.summary.evictions > 1:
        return "The service is evicted again and again without progress"
    if observed.end == "evictions":
        return "The service's group gets new members again and again without progress"
    if observed.end == "timeout":
        return f"The service had not finished after {waited}"
    if observed.feed_failure is not None:
        return (
            f"The service took no input for {waited}. The command of --feed {observed.feed_failure}"
        )
    if observed.end == "finished":
        return "The service has no results any more"
    return f"The service made no progress for {waited}"


def _unrecovered(part: Part, letters: Sequence[Output]) -> DrillFinding:
    message = f"The service still sets records aside {part.observed.limit_s:.0f} s after the fault"
    evidence = part.evidence(letters[-1:])
    story = story_fields(evidence, "was set aside", ["so were the records that came later"])
    return finding_of("stuck", message, why_stuck(evidence), letters, **story)


def _uncommitted(part: Part, _: Sequence[Output]) -> DrillFinding:
    evidence = part.evidence_on_waiting()
    lag, place = _lag_of(evidence)
    message = f"Commits have not caught up {part.observed.limit_s:.0f} s after the fault.{lag}"
    story = story_fields(evidence, "never had its offset committed", [])
    return finding_of("uncommitted", message, why_uncommitted(evidence), [], **place, **story)


def _held_back(observed: Observations, case: Case, waited: Waited, level: Level) -> DrillFinding:
    """Return the finding for work that waited because another input topic had no new records.

    The finding names a service only if the same work later ran without waiting.
    """
    what = count_text(len(waited.results), "result") if waited.results else "the commit"
    message = (
        f"While {waited.topic} had no new records, the service held back {what} of its other input "
        f"for {waited.limit_s:.0f} s. "
    )
    if waited.is_avoidable:
        message += "Later it did the same work without waiting for that topic."
    else:
        message += "That is right only if it joins or merges its topics."
    mistake = why_held_back(waited)
    mistake = mistake._replace(fix="") if level == "note" else mistake
    service = observed.scenario.service if waited.is_avoidable else ""
    return finding_of(case.rule, message, mistake, waited.results, service=service)


_WRITERS: Final[Mapping[Kind, Callable[[Part, Sequence[Output]], DrillFinding]]] = {
    Kind.LOST: _lost,
    Kind.GIVEN_UP: _given_up,
    Kind.SET_ASIDE: _set_aside,
    Kind.WRONG: _wrong,
    Kind.OVERTAKEN: _overtaken,
    Kind.SCATTERED: _scattered,
    Kind.STUCK: stuck,
    Kind.UNRECOVERED: _unrecovered,
    Kind.UNCOMMITTED: _uncommitted,
}


def _lag_of(evidence: Evidence) -> tuple[str, dict[str, Any]]:
    """Describe a partition whose committed offset lags, as a sentence and as fields of a finding.

    Both are empty if no partition lags. The partition of the record in `evidence` is preferred.
    """
    behind, of_story = evidence.service.behind, {each.where for each in evidence.trace.locations}
    for group, (topic, partition), offset in sorted(behind, key=lambda e: e[1] not in of_story):
        place = {"group": group, "topic": topic, "partition": partition, "offsets": [offset]}
        return f" Group {group} stays at offset {offset} of {topic}-{partition}.", place
    return "", {}


def story_fields(evidence: Evidence, what: str, remarks: Sequence[str]) -> dict[str, Any]:
    """Return a finding's headline and `story`, the timeline of what happened to one input record.

    `what` completes the headline, as in "was lost", and `remarks` end the timeline. The dict is
    empty if nothing was seen to happen to the record.
    """
    trace, subject = evidence.trace, evidence.trace.subject
    if not (trace.steps or any(each.steps for each in trace.hops)):
        return {}
    headline = f"{subject.name or 'A record'} {what}."
    if subject.is_aborted:
        headline = "A record of an aborted transaction has a result."
    elif not subject.is_exact:
        headline = f"A record {what}. {subject.name} has its key, and may be the one."
    if trace.upstream_duplicate is not None and evidence.is_of_surplus:
        headline += f" {upstream_duplicate_text(trace)}"
    return {
        "headline": headline,
        "story": story_of(trace, evidence.observed.began_s, remarks, evidence.service.errors),
        "duplicated_in": list(evidence.duplicated_in),
    }


def finding_of(
    rule: str, message: str, mistake: Mistake, results: Sequence[object], **fields: Any
) -> DrillFinding:
    """Build a finding from a message and a diagnosis, listing up to `RESULTS_MAX` results."""
    return own_finding(
        rule,
        message,
        results=[str(each) for each in results[:RESULTS_MAX]],
        count=max(len(results), 1),
        cause=mistake.cause,
        fix=mistake.fix,
        diagnoses=[Diagnosis(mistake.id)],
        library_bug=mistake.cause if mistake.is_of_library else "",
        **fields,
    )


def _of(outputs: Sequence[Output]) -> dict[str, Any]:
    """Return a finding's field `sources`: the topics or commands from which its results come."""
    return {"sources": sorted({place_name(each.source) for each in outputs})}


def _are(outputs: Sequence[Output]) -> str:
    return f"{count_text(len(outputs), 'result')} {'is' if len(outputs) == 1 else 'are'}"


def _some(outputs: Sequence[Output]) -> str:
    return f"{outputs[0]} and {len(outputs) - 1} more" if outputs[1:] else str(outputs[0])
