"""Explains why a baseline run is unusable, as when the service fails or its results vary."""

import re
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text, suggestion
from kbroker.drills.judge.attribute.part import Part
from kbroker.drills.judge.compare.outputs import (
    fields_of,
    is_named,
    is_of_lines,
    lines_of,
    short_name,
)
from kbroker.drills.judge.compare.varying import find_varying
from kbroker.drills.judge.explain.findings import RESULTS_MAX, results_failed, stuck
from kbroker.drills.judge.explain.invariant import violation_finding
from kbroker.drills.own_findings import command_error, own_finding, setup_error

from .harms import CANNOT_JUDGE
from .services import absent_service, exit_finding, failed_start

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.events.observations import Observations
    from kbroker.drills.judge.compare.expected_results import ExpectedResults
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.judge.compare.outputs import Output
    from kbroker.drills.judge.inputs import BaselineRound
    from kbroker.drills.options import Options
    from kbroker.drills.report_types import DrillFinding

# The ids of the errors after which the baseline run decides whether to try again.
OTHER_OUTCOMES: Final = "outcomes-vary"
JOINS_LATE: Final = "joins-late"
_NO_RESULT: Final = "commits-without-results"
_BY_TIMING: Final = "results-vary"
MAY_BE_LATE: Final = (_NO_RESULT, _BY_TIMING)  # late results would explain these, like any loss
_LATE_FIX: Final = "If results are only late, raise --patience"
_SETUP_FIX: Final = "make sure that --setup removes the results and the state of the run before"
# How a shell and the usual interpreters say that a command has not run at all.
_NOT_RUN_STATUSES: Final = frozenset({126, 127})
_NOT_RUN: Final = re.compile(
    r"No module named|can't open file|Cannot find module|ClassNotFoundException"
    r"|Unable to access jarfile"
)


def baseline_failure(
    options: Options, baseline: BaselineRound, inputs: Sequence[str]
) -> DrillFinding | None:
    """Return an error if the service did not work properly in a run without faults, or else None.

    `inputs` are the input topics. An error has no `cause` unless the run has shown it.
    """
    topic = ", ".join(inputs)
    symptom = f"never read {topic}" if options.feed is None else "never took its input"
    if failed := failed_start(baseline.observed, baseline.unstarted, symptom):
        return failed
    if absent := absent_service(baseline.observed, baseline.silent):
        return absent
    observed = _with_slowest_as_target(baseline.observed)
    found = _own_failure(options, replace(baseline, observed=observed), inputs)
    if found is None and (violation := observed.violation) is not None:
        if violation.status in _NOT_RUN_STATUSES or _NOT_RUN.search(violation.failure):
            message = f"The command of --invariant {violation.failure}"
            return setup_error(message, "correct that command")
        return replace(
            violation_finding(violation),
            cause="It does not hold even without any fault.",
            fix="make its command exit with status 0 if all is well",
        )
    is_own = found is not None and not (found.service or observed.is_consumed)
    return replace(found, service=observed.target) if found and is_own else found


def _with_slowest_as_target(observed: Observations) -> Observations:
    """Return `observed` with the first lagging service as its `target`, which gets the blame."""
    late = (name for name, each in observed.services.items() if not each.has_caught_up)
    name = next(late, None) if observed.is_system else None
    return observed if name is None else replace(observed, target=name, is_consumed=False)


def _own_failure(
    options: Options, baseline: BaselineRound, inputs: Sequence[str]
) -> DrillFinding | None:
    observed, topic = baseline.observed, ", ".join(inputs)
    if not baseline.has_read:
        return _never_read(options, baseline, inputs)
    if observed.results_failures:
        return replace(results_failed(observed.results_failures), is_of_setup=True)
    if baseline.skipped_topics:
        return command_error(
            f"The service began to read {', '.join(baseline.skipped_topics)} at its end, and so "
            "skipped records that were written before.",
            "A consumer starts at the latest offset, and joins after the input has begun.",
            "start that consumer before the service takes input or at the earliest offset, or "
            "raise --patience",
            id=JOINS_LATE,
        )
    is_done = observed.end == "finished" or (observed.end == "exits" and observed.is_consumed)
    if not is_done and observed.is_consumed and baseline.is_writing:
        return command_error(
            f"The service was still writing results after {observed.limit_s:.0f} s, although it "
            "had consumed the seed.",
            "",
            "if it writes by a timer or reads its own output in a circle, turn that off for the "
            "drills, or leave that topic out with --ignore",
        )
    if not is_done and (stopped := _stopped_fetching(baseline)):
        return stopped
    if not is_done and (baseline.outputs or not observed.is_consumed):
        finding = stuck(Part(observed=observed, service=observed.hit), [])
        if finding.diagnoses[0].id:  # the checker has seen the cause
            return finding
        return replace(
            finding,
            cause="",
            fix="see its output, check that the seed has the format that it reads, or raise "
            "--patience",
        )
    sources = {each.source for each in baseline.outputs}
    for each in options.services:
        if each.results is not None and lines_of(each.name) not in sources:
            found = _no_result(options, baseline, topic, has_command=True)
            return replace(found, service=each.name)
    if not sources:
        return _no_result(options, baseline, topic, has_command=False)
    return _unknown_field(options.identify, baseline.outputs)


def _stopped_fetching(baseline: BaselineRound) -> DrillFinding | None:
    """Return an error if the service's process still runs but has stopped consuming, or None."""
    observed = baseline.observed
    if observed.end != "stuck" or observed.hit.exit is not None:
        return None
    cause = "Its consumer's loop has ended or hangs without any fault, and the process lives on."
    if observed.target in baseline.have_left:
        sign = "has stopped fetching: its consumer is no longer in its group"
    elif baseline.fetched_topics and not observed.hit.is_polling:
        sign = "has stopped fetching: it sends no more requests for records"
    elif (
        observed.number > 1
        and observed.is_consumed
        and not (baseline.outputs or baseline.is_committed)
    ):
        # A client library may fetch by itself, so that does not show whether the loop runs.
        sign, cause = "had results at first, but now fetches records without any", ""
    else:
        return None
    return own_finding(
        "stuck",
        f"The service {sign}. It made no progress for {observed.limit_s:.0f} s.",
        cause=cause,
        fix="see its output, keep polling, and exit the process if the loop ends; if it is only "
        "slow, raise --patience",
    )


def lost_after_start(first: BaselineRound, second: BaselineRound) -> DrillFinding | None:
    """Return an error if the first of two runs without faults had no results, but the second had.

    Both runs used the same process, so the service drops the first records after it starts.
    """
    if first.outputs or not second.outputs:
        return None
    count = len(first.page.copy.records)
    return own_finding(
        "lost",
        f"The service committed its first {count_text(count, 'record')} without any result. The "
        f"next copy of the seed had {count_text(len(second.outputs), 'result')}.",
        cause="The service skips the records that it gets first after a start.",
        fix="handle the records of every poll, even of one that only waits for the assignment",
        count=count,
    )


def baseline_difference(
    expected_results: ExpectedResults, second: BaselineRound
) -> DrillFinding | None:
    """Return an error if the two runs without faults have different results, or else None.

    Fields that are not compared, such as timestamps, do not count.
    """
    expected = expected_results.expected
    outputs = expected_results.translated(second.page, second.outputs)
    difference = expected.compare(outputs)
    odd = [*difference.missing, *difference.unexpected, *difference.duplicated]
    if not odd or (expected_results.may_differ and not _has_harm(expected_results, second.page)):
        return None
    sources = {each.source for each in odd}
    ones, others = (
        [each for each in expected.judged(of_round) if each.source in sources]
        for of_round in (expected.outputs, outputs)
    )
    owners = {*map(expected_results.owner, outputs)}
    usual_owners = {position for position, _ in expected_results.expected_places}
    are_of_same_records = owners == usual_owners and None not in owners
    error_id = remark = ""
    varying = next(find_varying(ones, others, expected.identify), None)
    if second.lines_before and any(map(is_of_lines, sources)) and varying is None:
        how = f", and {_lines_before(second)}"
        cause, fix = "The second run saw what the first had left.", _SETUP_FIX
    elif varying is not None:
        how = f": {varying}"
        cause = "All that could identify a result is a time, a random id or a counter."
        fix = (
            "put {{id}} into the seed where it reaches the results, or name another field with "
            "--identify"
        )
    elif difference.missing and are_of_same_records and not expected_results.may_differ:
        how = f": each record has a result in both, but some have another one, such as {odd[0]}"
        error_id = OTHER_OUTCOMES
        cause = "The outcome of a record depends on chance, on timing or on the run before."
        fix = (
            "if a record may rightly have another outcome, state what must always hold with "
            f"--invariant. Otherwise {_SETUP_FIX}"
        )
    else:
        how = f": {len(ones)} with the seed written at once, and {len(others)} with it in portions"
        error_id = _BY_TIMING
        cause, remark = "", f" {CANNOT_JUDGE}"
        fix = (
            "if it merges records, list their ids in each result, and check with --invariant that "
            "no id of the input is missing. If each result replaces the one before of its key, "
            f"give its topic cleanup.policy=compact in the seed. Otherwise {_SETUP_FIX}"
        )
    headline = "Two baseline runs had different results"
    found = command_error(f"{headline}{how}.{remark}", cause, fix, headline=f"{headline}.")
    return replace(found, id=error_id, results=[*map(str, odd[:RESULTS_MAX])], count=len(odd))


def _has_harm(expected_results: ExpectedResults, page: Page) -> bool:
    differences = expected_results.differences_in(page, page.outputs)
    # Without any fault, equal results of a record with another outcome belong to that outcome.
    unusual = {expected_results.owner_in(page, each) for each in differences.other_extra}
    duplicated = [
        e for e in differences.duplicated if expected_results.owner_in(page, e) not in unusual
    ]
    return bool(differences.missing or duplicated)


def _never_read(options: Options, baseline: BaselineRound, inputs: Sequence[str]) -> DrillFinding:
    topic, fetched = ", ".join(inputs), baseline.fetched_topics
    if baseline.observed.hit.exit is not None:
        return exit_finding(
            f"The service never read {topic}.", baseline.observed.hit, has_started=True
        )
    message = (
        f"The service did not read all partitions of {topic} within "
        f"{baseline.observed.limit_s:.0f} s."
    )
    if fetched:
        message += f" It read {', '.join(fetched)}."
    if fetched and (unread := [each for each in inputs if each not in fetched]):
        how = "--input names" if options.inputs else "the seed suggests"
        cause = f"The service does not fetch from {unread[0]}, which {how} as its input."
        return command_error(message, cause, "name its input with --input")
    fix = "make it connect to KAFKA_BOOTSTRAP_SERVERS and read that topic, or raise --patience"
    return command_error(message, "", fix)


def _no_result(
    options: Options, baseline: BaselineRound, topic: str, *, has_command: bool
) -> DrillFinding:
    took = f"read {topic}" if options.feed is None else "acknowledged its input"
    failure = command_error
    if baseline.is_committed and options.feed is None:
        headline = "Records are read and committed, but have no result."
        failure = partial(command_error, headline=headline, id=_NO_RESULT)
        took = (
            f"read and committed {count_text(len(baseline.page.copy.records), 'record')} of {topic}"
        )
    message = f"The service {took} but had no result: it wrote no committed record"
    if not has_command:
        return failure(
            f"{message}.",
            "",
            "if its results are elsewhere, give --results a command that prints them, such as a "
            f"query of its database. {_LATE_FIX}",
        )
    opening = (
        f"The service {took} and wrote records, but" if baseline.outputs else f"{message}, and"
    )
    if baseline.lines_before:
        return command_error(
            f"{opening} {_lines_before(baseline)} and no others after.",
            "Results of an earlier run are still there.",
            _SETUP_FIX,
        )
    return failure(
        f"{opening} --results printed nothing.",
        "",
        f"check --results, and that the seed has the format that the service reads. {_LATE_FIX}",
    )


def _unknown_field(names: Sequence[str], outputs: Sequence[Output]) -> DrillFinding | None:
    fields = dict.fromkeys(field for each in outputs for field in fields_of(each)) if names else {}
    for name in names:
        if not any(is_named(field, name) for field in fields):
            hint = suggestion(name, [short_name(each) for each in fields])
            return setup_error(
                f"No result has the field {name!r} of --identify.{hint}",
                "name a member of the JSON value, the number of a column, key or value",
            )
    return None


def _lines_before(baseline: BaselineRound) -> str:
    return (
        f"--results printed {count_text(baseline.lines_before, 'line')} before the service started"
    )
