"""Groups the errors of a run into distinct bugs, the most severe first. It does no I/O."""

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final, get_args

from .catalogue import BASELINE
from .report_types import DrillBug, Harm
from .wording import COMMAND_FAILED, OWN_RULES, errors_in, mistake_of

if TYPE_CHECKING:
    from collections.abc import Hashable, Iterable, Iterator, Sequence

    from .report_types import DrillFinding, DrillReport, DrillResult

# The rules of findings, by the harm that they stand for. Any other rule has the harm "other".
RULES: Final[dict[Harm, tuple[str, ...]]] = {
    "lost": (
        *("lost", "set-aside", "write-abandoned", "commit-past-end", "commit-before-output"),
        *("reset-skips-records", "no-rewind-after-abort", "offsets-outside-transaction"),
    ),
    "wrong": ("wrong", "aborted-records-read", "record-without-schema"),
    "stuck": (
        *("stuck", "partition-without-owner", "eviction-loop", "restart-loop", "stalled-member"),
        "producers-fence-each-other",
    ),
    "duplicated": (
        *("duplicated", "uncommitted", "stored-twice", "foreign-commit", "commit-goes-back"),
        *("commit-one-short", "input-outside-transaction"),
    ),
    "reordered": ("reordered", "retry-overtaken", "key-in-two-partitions"),
}


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Occurrence:
    """One error in one run of a test suite, or in one round of a service."""

    key: Hashable  # equal for the occurrences of one bug; each service has its own bugs
    finding: DrillFinding | None  # None if the run has failed without a finding
    run: DrillResult  # the same object for all errors of that run or round
    drills: Sequence[str]
    scenarios: Sequence[str]


def harm_of(finding: DrillFinding | None) -> Harm:
    """Return the category, such as "lost" or "stuck", under which reports list a finding."""
    found = (harm for harm, rules in RULES.items() if finding and finding.rule in rules)
    return next(found, "other")


def bugs_in(drills: Iterable[DrillResult]) -> list[DrillBug]:
    """Group the errors of a test suite's drills, or of the run without faults, into bugs."""
    return [bug_from(each) for each in grouped(list(occurrences_in(drills)))]


def setup_problem(report: DrillReport) -> DrillBug | None:
    """Return the errors in the user's set-up, such as a command that cannot start, or None.

    The errors come as a `DrillBug` so that reports can print them alike, but do not count as a bug.
    """
    found = [
        Occurrence(key=None, finding=each, run=drill, drills=[drill.name], scenarios=[])
        for drill in report.drills
        for each in drill.findings
        if each.is_of_setup
    ]
    return bug_from(found) if found else None


def occurrences_in(drills: Iterable[DrillResult]) -> Iterator[Occurrence]:
    """Yield each error of the failed drills, except for errors in the user's set-up."""
    for drill in (each for each in drills if each.result == "failed"):
        scenarios = [each.name for each in drill.scenarios if each.result == "failed"]
        findings: Sequence[DrillFinding | None] = errors_in(drill)
        for each in findings or [None]:
            if each and each.is_of_setup:
                continue
            # Tests can fail or hang for any reason, so without a cause each drill has its own bug.
            is_named = each and each.cause and each.rule != COMMAND_FAILED
            key = (each and mistake_of(each), None if is_named else drill.name)
            yield Occurrence(
                key=key, finding=each, run=drill, drills=[drill.name], scenarios=scenarios
            )


def grouped(occurrences: Sequence[Occurrence]) -> list[list[Occurrence]]:
    """Group occurrences by bug, with the worst bug first.

    The first occurrence of each group is the one that reports show as the bug's example.
    """
    runs: dict[int, list[Occurrence]] = {}
    for each in sorted(occurrences, key=_rank):
        runs.setdefault(id(each.run), []).append(each)
    groups: dict[tuple[Hashable, str], list[Occurrence]] = {}
    for each in sorted(occurrences, key=lambda e: (not e.run.failures, bool(e.run.same_as))):
        main = next((e for e in runs[id(each.run)] if _is_symptom(each, e)), each)
        service = main.finding.service if main.finding else ""
        groups.setdefault((main.key, service), []).append(each)
    for (key, _), group in groups.items():
        group.sort(key=lambda each: each.key != key)
    return sorted(groups.values(), key=lambda group: _rank(group[0]))


def bug_from(group: Sequence[Occurrence]) -> DrillBug:
    """Make one `DrillBug` from its occurrences, without the suggested TOML for the options file."""
    first = group[0]
    findings = [each.finding for each in group if each.run is first.run and each.finding]
    return DrillBug(
        harm=harm_of(first.finding),
        scenarios=list(dict.fromkeys(name for each in group for name in each.scenarios)),
        drills=list(dict.fromkeys(name for each in group for name in each.drills)),
        repeat=first.run.repeat,
        example=replace(first.run, findings=findings),
    )


def _rank(occurrence: Occurrence) -> tuple[bool, int, bool]:
    """Return a sort key: errors of the baseline run first, and then the most severe category.

    No other result means much until the baseline run passes.
    """
    finding = occurrence.finding
    is_of_results = finding is not None and finding.rule in OWN_RULES
    return (
        BASELINE.name not in occurrence.drills,
        get_args(Harm).index(harm_of(finding)),
        not is_of_results,
    )


def _is_symptom(one: Occurrence, other: Occurrence) -> bool:
    """Return True if the error `one` is only a consequence of `other`, from the same run."""
    if one.finding is None or other.finding is None or other.finding.rule == COMMAND_FAILED:
        return False
    if one.finding.service not in ("", other.finding.service):
        return False
    if one.finding.rule == COMMAND_FAILED:
        return True
    # The checker has seen in the requests the same harm that the drill has seen in the results.
    is_of_checker = one.finding.rule not in OWN_RULES and other.finding.rule in OWN_RULES
    return is_of_checker and harm_of(one.finding) == harm_of(other.finding)
