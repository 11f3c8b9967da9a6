"""Holds the sentences and length limits shared by `judge/` and all report formats."""

from collections import Counter
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text, cut, printable

from .catalogue import BASELINE
from .printed import without_colours

if TYPE_CHECKING:
    from collections.abc import Sequence

    from .report_types import DrillBug, DrillFinding, DrillReport, DrillResult

COMMAND_FAILED: Final = "command-failed"
INVARIANT: Final = "--invariant"  # the source of a failed invariant
RESULT_HARMS: Final = ("lost", "wrong", "duplicated", "reordered")
STALLS: Final = ("stuck", "uncommitted")
OWN_HARMS: Final = (*RESULT_HARMS, *STALLS)
OWN_RULES: Final = (COMMAND_FAILED, *OWN_HARMS, "set-aside")
BASELINE_IS_NEEDED: Final = "The baseline run cannot be skipped: the drills are compared with it."
NO_LAST_ACCOUNT: Final = "WARNING: a broker was never stopped, so its last requests are unchecked"
NO_ACTION: Final = "No action is needed."  # ends an item of "Not tested"
FAULTS_MAX: Final = 50  # that the result of a drill lists
SENTENCE_CHARACTERS_MAX: Final = 600
RESULT_CHARACTERS_MAX: Final = 160
NAMES_MAX: Final = 4
TO_ACCEPT: Final = (
    "To accept this failure, append these lines to the options file, with your reason:"
)
TO_ACCEPT_UNCONFIRMED: Final = (
    "A later run may confirm the harm in {} and fail. These lines would accept it:"
)
TO_KEEP: Final = "To try it in every run, append these lines to the options file:"
SETUP_TITLE: Final = "A problem of the set-up: nothing can be tested until it is fixed"
UNVERIFIED: Final = (
    "could not be checked for any record of a place: they had other results than in the baseline "
    "run. Name all fields that must not differ with --identify, or leave that promise to "
    "--invariant."
)
_HARMS: Final = {
    "lost": "records are lost",
    "wrong": "results are wrong",
    "stuck": "the work gets stuck",
    "duplicated": "records are duplicated",
    "reordered": "records are reordered",
}


@dataclass(frozen=True, slots=True)
class Remark:
    """A warning or note that is reported once, with the names of all drills that had it."""

    finding: DrillFinding
    drills: list[str]  # their names as they are printed


def one_line(text: str, characters_max: int = SENTENCE_CHARACTERS_MAX) -> str:
    """Fit a text into one line, so that a user's text cannot pose as a line of the report."""
    return cut(printable(text), characters_max)


def names_text(names: Sequence[str], names_max: int = NAMES_MAX) -> str:
    """Return "a, b and c", or for many names "a, b, c and 5 more"."""
    if len(names) > names_max:
        names = [*names[: names_max - 1], f"{len(names) - names_max + 1} more"]
    return " and ".join(filter(None, [", ".join(names[:-1]), *names[-1:]]))


def first_of(lines: Sequence[str], shown_max: int, total: int = 0) -> list[str]:
    """Return at most `shown_max` lines, and then "and N more" if any are left out.

    `total` is the full number of lines, if the caller has only some of them.
    """
    shown = [one_line(each) for each in lines[:shown_max]]
    rest = max(total, len(lines)) - len(shown)
    return [*shown, f"and {rest:,} more"] if shown and rest else shown


def errors_in(drill: DrillResult) -> list[DrillFinding]:
    return [each for each in drill.findings if each.level == "error"]


def rule_and_message(finding: DrillFinding) -> str:
    return f"{finding.rule}: {finding.message}"


def reason_of(result: DrillResult) -> str:
    """Return the text to print beside a drill's outcome.

    This is the drill's `reason`, or else its first error, its first finding about the service's
    output, or the number of its warnings.
    """
    if result.outcome == "accepted":
        first = next(each for each in result.findings if each.accepted_by)
        return of_service(first.service, rule_and_message(first))
    warnings = [each for each in result.findings if each.level == "warning"]
    found = errors_in(result) or [each for each in result.findings if each.rule in OWN_RULES]
    reason = result.reason or (rule_and_message(found[0]) if found else "")
    is_unmarked = result.result == "ok" and not result.has_warning
    is_of_warning = any(_is_about(reason, each) for each in warnings)
    told = errors_in(result) or [each for each in result.findings if _is_about(reason, each)]
    reason = of_service(told[0].service, reason) if told else reason
    if is_unmarked and is_of_warning:
        return f"warning: {reason}"
    return reason or (count_text(len(warnings), "warning") if warnings else "")


def of_service(service: str, text: str) -> str:
    """Prefix a text with "SERVICE: ", unless `service` is empty or the prefix is there already."""
    prefix = f"{one_line(service)}: " if service else ""
    return prefix + text.removeprefix(prefix)


def without_remarks_of(baseline: DrillResult, result: DrillResult) -> DrillResult:
    """Drop from an "ok" result the warnings and notes that the baseline run had too."""
    if result.result != "ok":
        return result
    known = {mistake_of(each) for each in baseline.findings}
    new = [each for each in result.findings if mistake_of(each) not in known or each.accepted_by]
    reason = result.reason
    if not result.has_warning and any(_is_about(reason, each) for each in result.findings):
        warnings = (rule_and_message(each) for each in new if each.level == "warning")
        reason = next(warnings, "").removesuffix(".")
    return replace(result, findings=new, reason=reason)


def _is_about(reason: str, finding: DrillFinding) -> bool:
    return reason.startswith(f"{finding.rule}: ")


def harm_text(finding: DrillFinding) -> str:
    """Return a finding's message, with its count unless the message includes that already."""
    is_counted = finding.count > 1 and finding.rule not in OWN_RULES
    return one_line(finding.message) + (f" ({finding.count} times in all)" if is_counted else "")


def finding_title(finding: DrillFinding) -> str:
    return of_service(finding.service, f"{one_line(finding.rule)}: {harm_text(finding)}")


def result_lines(finding: DrillFinding, shown_max: int) -> list[str]:
    """Return up to `shown_max` of a finding's bad output records, and a count of the rest."""
    results = [one_line(each, RESULT_CHARACTERS_MAX) for each in finding.results]
    return first_of(results, shown_max, finding.count)


def needs_output(drill: DrillResult) -> bool:
    """Return True if the application's printed output is likely to explain a drill's failure."""
    rules = {each.rule for each in errors_in(drill)}
    return not rules or not rules.isdisjoint((COMMAND_FAILED, "stuck"))


def output_lines(drill: DrillResult, shown_max: int) -> list[str]:
    """Return the last lines that the application printed, without their colours."""
    lines = without_colours(drill.output).rstrip().splitlines()[-shown_max:]
    return [one_line(each.expandtabs(4)) for each in lines]


def mistake_of(finding: DrillFinding) -> tuple[str, ...]:
    """Return a key that is equal for all findings about one mistake, in any drill.

    The key has no topic or client id, since tests often choose random ones. It has no cause for a
    finding of the checker, since those causes name the fault.
    """
    cause = finding.cause if finding.rule in OWN_RULES else ""
    return finding.rule, finding.level, cause, finding.fix, finding.service, finding.doubt


def remarks_in(drills: Sequence[DrillResult]) -> list[Remark]:
    """Return the drills' warnings and then their notes, merging those about the same mistake.

    The warnings that make a drill inconclusive come first.
    """
    remarks: dict[tuple[str, ...], Remark] = {}
    for drill in drills:
        for finding in drill.findings:
            if finding.level != "error" and not finding.accepted_by:
                names = remarks.setdefault(mistake_of(finding), Remark(finding, [])).drills
                if drill.name not in names:
                    names.append(drill.name)
    return sorted(remarks.values(), key=lambda e: (e.finding.level == "note", not e.finding.doubt))


def level_text(finding: DrillFinding) -> str:
    return "inconclusive" if finding.doubt else finding.level


def doubt_in(report: DrillReport) -> str:
    """Say why the first inconclusive drill is so and how to find out, or return an empty string."""
    return next((e.doubt for each in report.drills for e in each.findings if e.doubt), "")


def unchecked_in(drills: Sequence[DrillResult]) -> list[str]:
    return list(dict.fromkeys(text for each in drills for text in each.unchecked))


def is_success(report: DrillReport) -> bool:
    """Return True if a drill has passed, none has failed, and no required fault was left out."""
    passed = any(
        each.outcome in ("ok", "warning") and each.name != BASELINE.name for each in report.drills
    )
    is_missing = report.missing_essentials or report.never_hit
    return passed and not (report.has_failed or is_missing or report.interrupted_by)


def conclusion(report: DrillReport) -> str:
    """Sum up a run: whether it was cut short, its results, and how to rerun it."""
    missed = names_text([each.name for each in report.failed_essentials])
    sentences = [
        f"The run is inconclusive. {doubt_in(report)}" if report.is_inconclusive else "",
        f"The run fails, because {missed} did not happen." if missed else "",
        *map(unverified_text, report.unverified_promises),
        f"Interrupted by {report.interrupted_by}." if report.interrupted_by else "",
        f"Shard {report.shard}." if report.shard else "",
        _tally(report),
        never_hit_text(report),
        _tolerated_text(report),
        "" if report.order is None else f"--order {report.order} reruns the search.",
    ]
    return " ".join(filter(None, sentences))


def unverified_text(promise: str) -> str:
    """Say that the run fails since a delivery guarantee could not be checked, and what to do."""
    return f"The run fails, because {promise} {UNVERIFIED}"


def never_hit_text(report: DrillReport, names_max: int = NAMES_MAX) -> str:
    """Name the groups and producers that no fault has hit, or return an empty string."""
    names = names_text([one_line(each) for each in report.never_hit], names_max)
    return f"No fault hit {names}." if names else ""


def _tolerated_text(report: DrillReport) -> str:
    if not report.tolerated:
        return ""
    return f"The warnings include {names_text(report.tolerated)}; --fail-on warning fails on them."


def _tally(report: DrillReport) -> str:
    """Count the drills by their result. The baseline run is no drill, since it has no fault."""
    counts = Counter(each.result for each in report.drills if each.name != BASELINE.name)
    total = count_text(counts.total(), "drill")
    warned = sum(each.has_warning for each in report.drills if each.name != BASELINE.name)
    accepted = sum(each.outcome == "accepted" for each in report.drills)
    tally = f"{counts['ok'] - warned - accepted} ok, "
    tally += f"{warned} with a warning, " if warned else ""
    tally += f"{accepted} accepted, " if accepted else ""
    untried = sum(each.is_untried for each in report.drills)
    tally += f"{counts['failed']} failed, {counts['not reached'] - untried} not reached"
    tally += f", {counts['inconclusive']} inconclusive" if counts["inconclusive"] else ""
    tally += f", {untried} untried" if untried else ""
    if any(each.name == BASELINE.name and each.result == "failed" for each in report.drills):
        if counts:
            return f"The baseline run failed. {total}: {tally}."
        return "The baseline run failed, so no drill was run."
    if not counts and any(each.result == "ok" for each in report.drills):
        return "The baseline run works, but no drill was run."
    if not counts:
        return "Nothing was tested: no drill was run."
    if counts["not reached"] == counts.total():
        return f"Nothing was tested, since no drill was reached: {tally}."
    return f"{total}: {tally}.{_search_text(report)}"


def harm_clause(finding: DrillFinding) -> str:
    """Describe a finding in a few words, such as "records are lost", or else return its rule."""
    return _HARMS.get(finding.rule, finding.rule)


def confirmation_of(drill: DrillResult) -> str:
    """Say in how many reruns a failure was reproduced, or return "" if there is nothing to say."""
    if not (drill.failures or (drill.repeats and drill.result == "failed")):
        return ""
    repeats = count_text(drill.repeats, "rerun")
    if not drill.failures:
        return f"It did not recur in {repeats} on a fresh service, so it may be a rare race."
    return f"It failed again in {drill.failures} of {repeats} on a fresh service."


def is_unexplained(finding: DrillFinding) -> bool:
    """Return True if reports must say that a finding's cause is unknown."""
    return finding.rule in OWN_RULES and not (finding.cause or finding.is_of_setup)


def may_be_several(bug: DrillBug) -> bool:
    """Return True if `bug` lists harm in several scenarios that no diagnosis ties together."""
    has_cause = (e.cause or e.library_bug or e.rule not in OWN_HARMS for e in bug.example.findings)
    return len(bug.scenarios) > 1 and not next(has_cause, False)


def bugs_text(report: DrillReport, count: int) -> str:
    """Return "2 bugs", or "at least 2 bugs" if the report cannot tell all its bugs apart."""
    return "at least " * any(map(may_be_several, report.bugs)) + count_text(count, "bug")


def bug_title(report: DrillReport, number: int) -> str:
    """Return the heading of a bug, by its number from 1."""
    bug, total = report.bugs[number - 1], len(report.bugs)
    harm = _HARMS.get(bug.harm) or one_line(reason_of(bug.example))
    rules, service = [each.rule for each in bug.example.findings], service_to_blame(bug)
    if bug.harm == "other" and rules:
        is_command = rules[0] == COMMAND_FAILED
        subject = "service" if service else subject_of(report)
        own = f"the {subject} does not work" if report.is_service else "the tests fail"
        seen = bug.example.findings[0].headline.lower().removesuffix(".")
        harm = (seen or own) if is_command else one_line(rules[0])
    noun = "Failure" if any(map(may_be_several, report.bugs)) else "Bug"
    count = f"{noun} {number} of {total}" + (f", in {one_line(service)}" if service else "")
    if bug.example.name != BASELINE.name:
        return f"{count}: {harm}" + ", because of one or more bugs" * may_be_several(bug)
    if bug.harm in ("other", "stuck"):
        count += ", or a problem of the set-up"
    return f"{count}: {harm}, without any fault"


def subject_of(report: DrillReport) -> str:
    """Return "test suite", "service" or, for several services, "system"."""
    if not report.is_service:
        return "test suite"
    return "system" if report.services or not report.command else "service"


def service_to_blame(bug: DrillBug) -> str:
    return next((each.service for each in bug.example.findings if each.service), "")


def places_of(bug: DrillBug) -> list[str]:
    """Return the scenarios in which a bug was seen or, for a test suite, the drills."""
    return bug.scenarios or bug.drills


def _search_text(report: DrillReport) -> str:
    scenarios = {scenario.name for each in report.drills for scenario in each.scenarios} - set(
        report.untried
    )
    if not scenarios and not report.untried:
        return ""
    if not report.untried:
        return f" {count_text(len(scenarios), 'scenario was', 'scenarios were')} tried."
    total = count_text(len(scenarios) + len(report.untried), "scenario")
    if report.interrupted_by:
        return f" {len(scenarios)} of their {total} were tried."
    return f" The budget had time for {len(scenarios)} of their {total}.{_parts_text(report)}"


def _parts_text(report: DrillReport) -> str:
    whose = {"application": "that reach the service's code", "library": "that its client absorbs"}
    shares = [
        f"{each.faults_tried} of the {count_text(each.faults, 'fault')} {whose[each.name]} "
        f"({each.scenarios_tried} of {count_text(each.scenarios, 'scenario')})"
        for each in report.parts
        if each.scenarios
    ]
    return f" It tried {', and '.join(shares)}." if shares and report.order is not None else ""
