"""Decides the severity (level) of each finding, by the first row of `TABLE` that matches it.

An error fails the drill, a warning flags it, and a note is only listed. A problem that an injected
fault excuses is a warning too. With `--fail-on warning`, an excused problem is an error that the
drill tries to reproduce, and any other warning fails its drill unless the baseline run had it as
well.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from kbroker.config.parsers.allowances import RULE_NAMES
from kbroker.drills.wording import COMMAND_FAILED, OWN_RULES, mistake_of

from .facts import Fact

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kbroker.drills.options import Options
    from kbroker.drills.report_types import DrillFinding
    from kbroker.harness.check.findings import Level


class Row(NamedTuple):
    """One row of the table that gives findings their severity.

    It applies to a finding that has one of the `rules`, every fact in `when`, and no fact in
    `unless`.
    """

    rules: tuple[str, ...]
    level: Literal["error", "excused", "warning", "note", "unreported"]
    when: Fact = Fact.NONE
    unless: Fact = Fact.NONE

    def fits(self, rule: str, facts: Fact) -> bool:
        return rule in self.rules and self.when in facts and not self.unless & facts


# The checker's rules see a risk in the requests. The drill's own rules see harm in the results.
CHECKER: Final = tuple(RULE_NAMES)
ANY: Final = (*OWN_RULES, *CHECKER)
LOST, WRONG, REORDERED = ("lost",), ("wrong",), ("reordered",)
DUPLICATED = ("duplicated",)
NO_RESULT: Final = "no-result"  # a correct filter has this warning, so it never fails a run
STUCK, UNCOMMITTED = ("stuck",), ("uncommitted",)
RISK_OF_DISORDER: Final = ("retry-overtaken", "key-in-two-partitions")
# A foreign commit can also lose records, but the results would show that.
RISK_OF_DUPLICATES: Final = (
    *("stored-twice", "commit-one-short", "input-outside-transaction", "foreign-commit"),
)

TABLE: Final = (
    Row(ANY, "note", Fact.ACCEPTED),
    Row(ANY, "error", Fact.NEEDS_NO_FAULT),
    #
    Row((COMMAND_FAILED,), "warning", Fact.WORKED_AFTER_RESTART),
    Row(("set-aside",), "note"),
    #
    Row(LOST, "warning", Fact.MAY_GIVE_UP),
    Row(LOST, "excused", Fact.HIT_BY_FAULT),
    #
    Row(WRONG, "excused", Fact.MAY_CHANGE_RESULTS),
    Row(WRONG, "excused", Fact.MAY_SHIFT),
    Row(WRONG, "excused", Fact.MAY_STOP_UNSEEN),
    #
    Row(REORDERED + RISK_OF_DISORDER, "unreported", unless=Fact.ORDERED),
    Row(REORDERED, "excused", Fact.MAY_REORDER),
    #
    Row(DUPLICATED, "note", Fact.NO_PROMISE_THERE),
    # The service may have a result for the bad record too. Without ids, it can look like a
    # duplicate.
    Row(DUPLICATED, "unreported", Fact.BAD_RECORD | Fact.ADDITIONAL),
    Row(DUPLICATED, "unreported", Fact.BAD_RECORD | Fact.MAY_SHIFT, unless=Fact.FETCHED_AGAIN),
    Row(DUPLICATED, "excused", Fact.EXACTLY_ONCE | Fact.BAD_RECORD | Fact.MAY_SHIFT),
    Row(DUPLICATED, "excused", Fact.EXACTLY_ONCE | Fact.HIT_BY_FAULT),
    Row(DUPLICATED, "error", Fact.EXACTLY_ONCE),
    # Nothing allows a result for an aborted record, but it can look like an allowed duplicate.
    Row(DUPLICATED, "error", Fact.OF_ABORTED_INPUT, unless=Fact.MAY_DUPLICATE),
    Row(DUPLICATED, "warning", Fact.OF_ABORTED_INPUT),
    Row(DUPLICATED, "note", Fact.UNAVOIDABLE),
    Row(DUPLICATED, "warning"),
    # After a start, a stream processor may need a record of each topic to know its time.
    Row(
        STUCK + UNCOMMITTED,
        "error",
        Fact.HELD_BACK | Fact.DID_NOT_WAIT_LATER,
        unless=Fact.HAS_STATE,
    ),
    Row(STUCK + UNCOMMITTED, "excused", Fact.HELD_BACK | Fact.DID_NOT_WAIT_LATER),
    Row(STUCK + UNCOMMITTED, "excused", Fact.HELD_BACK | Fact.SEPARATE_TOPICS),
    Row(STUCK + UNCOMMITTED, "note", Fact.HELD_BACK),
    Row(STUCK + UNCOMMITTED, "excused", Fact.MAY_STOP),
    Row(STUCK, "excused", Fact.MAY_KEEP_EXITING | Fact.KEEPS_EXITING),
    Row(STUCK, "excused", Fact.MAY_STALL, unless=Fact.KEEPS_EXITING),
    #
    Row(("stored-twice",), "unreported", Fact.NO_PROMISE_THERE),
    # A group that has once committed up to the end does not have this bug, but the checker forgets
    # such commits after each round.
    Row(("commit-one-short",), "unreported", Fact.COMMITS_ALL),
    Row(("restart-loop",), "unreported", Fact.MAY_RESTART | Fact.FINISHED),
    # The records were written again, or the process hung or was killed before it could retry.
    Row(("write-abandoned",), "unreported", Fact.CHECKER_WARNS | Fact.NOTHING_MISSING),
    Row(("write-abandoned",), "unreported", Fact.CHECKER_WARNS | Fact.STUCK),
    Row(("write-abandoned",), "unreported", Fact.CHECKER_WARNS | Fact.MAY_ABANDON_WRITES),
    # librdkafka retries its failed commits after later ones, even those that never arrived.
    Row(("commit-goes-back",), "unreported", Fact.CHECKER_WARNS | Fact.REQUEST_FAILED),
    Row(("commit-goes-back",), "unreported", Fact.CHECKER_WARNS | Fact.MAY_COMMIT_BACKWARDS),
    Row(CHECKER, "note", Fact.CHECKER_NOTES),
    Row(("stored-twice",), "note", Fact.MAY_RESEND, unless=Fact.EXACTLY_ONCE),
    Row(RISK_OF_DUPLICATES, "warning", unless=Fact.EXACTLY_ONCE),
    Row(CHECKER, "warning", Fact.CHECKER_WARNS),
    Row(RISK_OF_DISORDER, "excused", Fact.MAY_REORDER),
    Row(("restart-loop",), "excused", Fact.MAY_KEEP_EXITING | Fact.KEEPS_EXITING),
    # The checker cannot tell which records are at risk, so these exemptions cover all.
    Row(CHECKER, "excused", Fact.MAY_STOP),
    Row(CHECKER, "excused", Fact.MAY_DROP),
    #
    Row(ANY, "error"),
)


def level_of(rule: str, facts: Fact, options: Options | None = None) -> Level | None:
    """Return the severity (error, warning or note) of a finding, or None if it is not reported."""
    level = next(each.level for each in TABLE if each.fits(rule, facts))
    if level == "excused":
        return "error" if options is not None and options.fail_on == "warning" else "warning"
    return None if level == "unreported" else level


def regraded(finding: DrillFinding, fact: Fact) -> DrillFinding:
    """Return a copy of a finding whose severity depends only on its rule and `fact`."""
    level = level_of(finding.rule, fact)
    assert level is not None, f"{fact} does not remove a finding"
    return replace(finding, level=level)


def new_warnings(
    findings: Iterable[DrillFinding], baseline: Sequence[DrillFinding]
) -> list[DrillFinding]:
    """Return the warnings that the baseline run did not have. A loss always counts as new."""
    old = {mistake_of(each) for each in baseline if each.rule != "lost"}
    warnings = (each for each in findings if each.level == "warning" and each.rule != NO_RESULT)
    return [each for each in warnings if mistake_of(each) not in old]


def failing_warnings(
    options: Options, findings: Iterable[DrillFinding], baseline: Sequence[DrillFinding]
) -> list[DrillFinding]:
    """Return, as errors, the warnings that `--fail-on warning` makes fatal, if it is set.

    Those are losses, and the warnings that the baseline run did not have.
    """
    failing = new_warnings(findings, baseline) if options.fail_on == "warning" else []
    return [replace(each, level="error") for each in failing]
