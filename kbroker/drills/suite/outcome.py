"""Combines the brokers' reports on one run of a test suite, and its failures, into a result."""

from collections import Counter
from dataclasses import asdict, replace
from typing import TYPE_CHECKING, Final

from kbroker.config.parsers.allowances import parse_allowance
from kbroker.drills.commands import repeat_command
from kbroker.drills.own_findings import clause_of
from kbroker.drills.report_types import DrillFinding, DrillResult, Moment
from kbroker.drills.timeline import MOMENTS_MAX, Noted
from kbroker.drills.wording import FAULTS_MAX, NO_LAST_ACCOUNT
from kbroker.harness.check.checker import Tally
from kbroker.harness.check.findings import LEVELS, CheckFinding
from kbroker.harness.control.reports import has_seen_nothing
from kbroker.harness.control.triggers.steps import CLUSTER_NODES_MIN
from kbroker.testing.defaults import ALLOW_KEY

from .plans import BASELINE

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.options import Options

    from .drilling import DrillAccount
    from .plans import SuiteDrill, SuiteNeed

NOTHING_SEEN: Final = (
    "WARNING: no client produced, fetched or committed anything. Does the application use "
    "KAFKA_BOOTSTRAP_SERVERS or one of kbroker's libraries?"
)
NOTHING_SEEN_AGAIN: Final = (
    "no client produced, fetched or committed anything, unlike in the baseline run. Were the tests "
    "cached? Gradle needs --rerun, and Go -count=1"
)
_UNMET: Final[dict[SuiteNeed, str]] = {
    "cluster": f"it needs a cluster: add --nodes {CLUSTER_NODES_MIN}",
    "writes": "nothing was produced",
    "refusable-writes": "every write was idempotent, or had acks=0",
    "fetches": "nothing was fetched",
    "commits": "nothing was committed",
    "transactions": "no transaction was made",
}


def checker_findings(options: Options, accounts: Sequence[DrillAccount]) -> list[DrillFinding]:
    """Return the findings in the brokers' reports, except those that the user has allowed.

    Findings of the same kind are merged.
    """
    texts = (each.strip() for each in options.settings.get(ALLOW_KEY, "").split(","))
    tally = Tally([parse_allowance(each) for each in texts if each])
    for account in accounts:
        for fields in account["findings"]:
            tally.add(CheckFinding(**fields))
    return [DrillFinding(**asdict(each)) for each in tally.findings()]


def why_impossible(drill: SuiteDrill, baseline: Sequence[DrillAccount]) -> str | None:
    """Return why a drill cannot inject its fault, judging by the baseline run, or else None."""
    seen = _seen(baseline)
    if has_seen_nothing(seen):
        return "the baseline run used no broker"
    is_met = {
        "cluster": any(each["nodes"] >= CLUSTER_NODES_MIN for each in baseline),
        "writes": seen["records_produced"],
        "refusable-writes": any(each["has_refusable_writes"] for each in baseline),
        "fetches": seen["records_fetched"],
        "commits": seen["commits"] or seen["transactions"],
        "transactions": seen["transactions"],
    }
    return next((_UNMET[need] for need in drill.needs if not is_met[need]), None)


def not_run(options: Options, drill: SuiteDrill, reason: str) -> DrillResult:
    return replace(judge(options, drill, [], [], began_s=0.0, seconds=0.0), reason=reason)


def judge(
    options: Options,
    drill: SuiteDrill,
    accounts: Sequence[DrillAccount],
    findings: Sequence[DrillFinding],
    *,
    began_s: float,
    seconds: float,
    output: str = "",
) -> DrillResult:
    """Return the result of one run of a test suite, given the brokers' reports (`accounts`).

    `findings` must already include those from the reports. A finding of level "error" fails the
    run, even if the drill's fault was never injected.
    """
    ranked = sorted(findings, key=lambda each: LEVELS.index(each.level))
    # The brokers that have an error come first, then those that met the fault.
    accounts = sorted(accounts, key=lambda each: (not _has_error(each), not each["is_reached"]))
    faults = list(dict.fromkeys(text for each in accounts for text in each["faults"]))
    noted = [Noted(*fields) for each in accounts for fields in each["moments"]][:MOMENTS_MAX]
    moments = [
        Moment(time=max(time_s - began_s, 0.0), kind=kind, actor=actor, text=text, failure=failure)
        for time_s, kind, actor, text, failure in sorted(noted, key=lambda each: each.time_s)
    ]
    result = DrillResult(
        name=drill.name,
        result="ok",
        reason="",
        fault=drill.fault,
        questions=list(drill.questions),
        findings=ranked,
        faults=faults[:FAULTS_MAX],
        unchecked=list(dict.fromkeys(text for each in accounts for text in each["unchecked"])),
        repeat=repeat_command(options, drill.name),
        seconds=seconds,
        output=output,
        timeline=moments,
        moments_left_out=sum(each["moment_count"] for each in accounts) - len(moments),
    )
    is_baseline = drill.name == BASELINE.name
    is_reached = is_baseline or any(each["is_reached"] for each in accounts)
    if is_baseline and has_seen_nothing(_seen(accounts)):
        result = replace(result, findings=[_before_any_record(each) for each in ranked])
    if ranked and ranked[0].level == "error":
        return replace(result, result="failed", reason=_why_failed(result, is_reached=is_reached))
    if has_seen_nothing(_seen(accounts)):
        reason = NOTHING_SEEN if is_baseline else NOTHING_SEEN_AGAIN
        return replace(result, result="not reached", reason=reason)
    if not is_reached:
        return replace(result, result="not reached", reason=drill.unreached)
    if any(not each["is_final"] and not has_seen_nothing(each["seen"]) for each in accounts):
        return replace(result, reason=NO_LAST_ACCOUNT)
    warnings = [each for each in ranked if each.level == "warning"]
    return replace(result, reason=clause_of(warnings[0])) if warnings else result


def _before_any_record(finding: DrillFinding) -> DrillFinding:
    if finding.rule != "command-failed":
        return finding
    return replace(
        finding,
        cause="They fail before any client has produced, fetched or committed anything.",
        fix="see their output, and make them pass with `kbroker run -- COMMAND` first",
        is_of_setup=True,
    )


def _why_failed(result: DrillResult, *, is_reached: bool) -> str:
    first = result.findings[0]
    clause = clause_of(first)
    if not is_reached:
        return f"the drill's fault did not happen, but {clause}"
    if first.rule == "command-failed" and result.faults:
        return f"{clause}; {result.faults[0]}"
    return clause


def _has_error(account: DrillAccount) -> bool:
    return any(each["level"] == "error" for each in account["findings"])


def _seen(accounts: Sequence[DrillAccount]) -> Counter[str]:
    return sum((Counter(each["seen"]) for each in accounts), Counter[str]())
