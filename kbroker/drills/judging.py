"""Turns the accounts of a run's brokers, and the runner's own findings, into its result."""

from __future__ import annotations

from collections import Counter
from dataclasses import asdict, replace
from typing import TYPE_CHECKING, Any, Final

from kbroker.config.allowances import parse_allowance
from kbroker.harness.check.checker import Tally
from kbroker.harness.check.findings import LEVELS, CheckFinding
from kbroker.harness.control.reports import has_seen_nothing
from kbroker.harness.control.triggers.steps import CLUSTER_NODES_MIN
from kbroker.harness.control.triggers.timeline import MOMENTS_MAX, Noted
from kbroker.system.commands import quote, quote_unprintable
from kbroker.testing.defaults import ALLOW_KEY

from .catalogue import CALM
from .results import DrillFinding, DrillResult, Moment

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.harness.control.triggers.drilling import DrillAccount
    from kbroker.harness.control.triggers.steps import Drill, Need

    from .options import Options

TROUBLES_MAX: Final = 50
CALM_IS_NEEDED: Final = "The calm run cannot be skipped: the drills are compared with it."
NOTHING_SEEN: Final = (
    "WARNING: no client produced, fetched or committed anything. Does the application use "
    "KAFKA_BOOTSTRAP_SERVERS or one of kbroker's libraries?"
)
NOTHING_SEEN_AGAIN: Final = (
    "no client produced, fetched or committed anything, unlike in the calm run. Were the tests "
    "cached? Gradle needs --rerun, and Go -count=1"
)
NO_LAST_ACCOUNT: Final = "WARNING: a broker was never stopped, so its last requests are unchecked"
_UNMET: Final[dict[Need, str]] = {
    "cluster": f"it needs a cluster: add --nodes {CLUSTER_NODES_MIN}",
    "writes": "nothing was produced",
    "refusable-writes": "every write was idempotent, or had acks=0",
    "fetches": "nothing was fetched",
    "commits": "nothing was committed",
    "transactions": "no transaction was made",
}


def own_finding(rule: str, message: str, **fields: Any) -> DrillFinding:
    """Return a finding of the drill itself: an error without a place, unless `fields` say so."""
    texts = dict.fromkeys(("cause", "fix", "client_id", "software"), "")
    place = dict.fromkeys(("topic", "partition", "group"))
    rest = {"level": "error", "offsets": [], "provoked_by": [], "count": 1}
    return DrillFinding(rule=rule, message=message, **{**texts, **place, **rest, **fields})


def checker_findings(options: Options, accounts: Sequence[DrillAccount]) -> list[DrillFinding]:
    """Return the findings that the user has not allowed, with those of the same kind merged."""
    texts = (each.strip() for each in options.settings.get(ALLOW_KEY, "").split(","))
    tally = Tally([parse_allowance(each) for each in texts if each])
    for account in accounts:
        for fields in account["findings"]:
            tally.add(CheckFinding(**fields))
    return [DrillFinding(**asdict(each)) for each in tally.findings()]


def why_impossible(drill: Drill, calm: Sequence[DrillAccount]) -> str | None:
    """Return why the calm run shows that a drill cannot be reached, or None."""
    seen = _seen(calm)
    if has_seen_nothing(seen):
        return "the calm run used no broker"
    is_met = {
        "cluster": any(each["nodes"] >= CLUSTER_NODES_MIN for each in calm),
        "writes": seen["records_produced"],
        "refusable-writes": any(each.get("has_refusable_writes", True) for each in calm),
        "fetches": seen["records_fetched"],
        "commits": seen["commits"] or seen["transactions"],
        "transactions": seen["transactions"],
    }
    return next((_UNMET[need] for need in drill.needs if not is_met[need]), None)


def not_run(options: Options, drill: Drill, reason: str) -> DrillResult:
    return replace(judge(options, drill, [], [], began_s=0.0, seconds=0.0), reason=reason)


def judge(
    options: Options,
    drill: Drill,
    accounts: Sequence[DrillAccount],
    findings: Sequence[DrillFinding],
    *,
    began_s: float,
    seconds: float,
    output: str = "",
) -> DrillResult:
    """Return the result of a run. `findings` are all of them, including `checker_findings`.

    An error fails the run, even if the trouble has not happened.
    """
    ranked = sorted(findings, key=lambda each: LEVELS.index(each.level))
    # The brokers that have an error come first, then those that met the trouble.
    accounts = sorted(accounts, key=lambda each: (not _has_error(each), not each["is_reached"]))
    troubles = list(dict.fromkeys(text for each in accounts for text in each["troubles"]))
    noted = [Noted(*fields) for each in accounts for fields in each["moments"]][:MOMENTS_MAX]
    moments = [
        Moment(time=max(time_s - began_s, 0.0), kind=kind, actor=actor, text=text, failure=failure)
        for time_s, kind, actor, text, failure in sorted(noted, key=lambda each: each.time_s)
    ]
    result = DrillResult(
        name=drill.name,
        result="ok",
        reason="",
        trouble=drill.trouble,
        questions=list(drill.questions),
        findings=ranked,
        troubles=troubles[:TROUBLES_MAX],
        unchecked=list(dict.fromkeys(text for each in accounts for text in each["unchecked"])),
        repeat=repeat_command(options, drill.name),
        seconds=seconds,
        output=output,
        timeline=moments,
        moments_left_out=sum(each["moment_count"] for each in accounts) - len(moments),
    )
    is_calm = drill.name == CALM.name
    is_reached = is_calm or any(each["is_reached"] for each in accounts)
    if ranked and ranked[0].level == "error":
        return replace(result, result="failed", reason=_why_failed(result, is_reached=is_reached))
    if has_seen_nothing(_seen(accounts)):
        reason = NOTHING_SEEN if is_calm else NOTHING_SEEN_AGAIN
        return replace(result, result="not reached", reason=reason)
    if not is_reached:
        return replace(result, result="not reached", reason=drill.unreached)
    if any(not each["is_final"] and not has_seen_nothing(each["seen"]) for each in accounts):
        return replace(result, reason=NO_LAST_ACCOUNT)
    warnings = [each for each in ranked if each.level == "warning"]
    return replace(result, reason=clause_of(warnings[0])) if warnings else result


def repeat_command(options: Options, name: str) -> str:
    command = [] if options.is_command_in_file else ["--", *options.command]
    return shell_text([*options.repeat, "--only", name, *command])


def shell_text(words: Sequence[str]) -> str:
    return " ".join(map(_quoted, words))


def _quoted(word: str) -> str:
    """Quote a word for a shell, in printable characters: reports escape all others."""
    return quote(word) if word.isprintable() else quote_unprintable(word)


def _why_failed(result: DrillResult, *, is_reached: bool) -> str:
    first = result.findings[0]
    clause = clause_of(first)
    if not is_reached:
        return f"the drill's trouble did not happen, but {clause}"
    if first.rule == "command-failed" and result.troubles:
        return f"{clause}; {result.troubles[0]}"
    return clause


def clause_of(finding: DrillFinding) -> str:
    message = finding.message.removesuffix(".")
    if finding.rule == "command-failed":
        return message[:1].lower() + message[1:]
    return f"{finding.rule}: {message}"


def _has_error(account: DrillAccount) -> bool:
    return any(each["level"] == "error" for each in account["findings"])


def _seen(accounts: Sequence[DrillAccount]) -> Counter[str]:
    return sum((Counter(each["seen"]) for each in accounts), Counter[str]())
