"""Turns a round and the harm that its results show into findings. It does no I/O."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from kbroker.common.text import count_text
from kbroker.harness.check.findings import LEVELS
from kbroker.testing.drills.judging import own_finding
from kbroker.testing.drills.reports.wording import mistake_of

from .cells import BAD_RECORDS, CallFault, Incident, Oddity
from .diagnosis import (
    KEYLESS,
    UNCOMMITTED,
    Evidence,
    Mistake,
    why_lost,
    why_reordered,
    why_repeated,
    why_stuck,
    why_wrong,
)
from .outputs import LINES

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.harness.check.findings import Level
    from kbroker.testing.drills.options import Options
    from kbroker.testing.drills.results import DrillFinding

    from .baseline import Harm
    from .habits import Habits
    from .outputs import Output
    from .played import Played

RESULTS_MAX: Final = 100  # that a finding lists
# The checker's rules whose only harm is a repeat. A foreign commit can also lose records, but the
# results show that.
_OF_REPEATS: Final = (
    *("stored-twice", "commit-one-short", "input-outside-transaction", "foreign-commit"),
)
_OF_ORDER: Final = ("retry-overtaken", "key-in-two-partitions")
_OF_NODES: Final = (Incident.ROLLING_RESTART, Incident.NODE_CRASH)
_ALLOWED_REPEAT: Final = Mistake("At-least-once delivery repeats records after such troubles.", "")
_SET_ASIDE: Final = Mistake("The service gives up on a record during such troubles.", "")


@dataclass(frozen=True, slots=True)
class Verdict:
    """What one round has come to. An error is only a suspicion until it is confirmed."""

    played: Played
    findings: Sequence[DrillFinding] = ()  # errors first
    failures: int = 0  # among the repeats on a fresh service
    repeats: int = 0
    same_as: str | None = None  # the cell in which its cause was confirmed

    @property
    def errors(self) -> list[DrillFinding]:
        return [each for each in self.findings if each.level == "error"]

    @property
    def cause(self) -> tuple[str, ...] | None:
        """What failures with one cause have in common, or None without an error."""
        return next(map(mistake_of, self.errors), None)


def judge_round(options: Options, habits: Habits, played: Played, harm: Harm) -> Verdict:
    if played.is_void:
        return Verdict(played)
    if played.results_failure is not None:
        return Verdict(played, [results_failed(played.results_failure)])
    checked = relevant(options, habits, played.findings)
    if not harm.missing or played.cell.incident is Incident.SIGKILL:
        # The records were written again, or the process was killed before it could retry.
        checked = [e for e in checked if (e.rule, e.level) != ("write-abandoned", "warning")]
    if played.signs.has_failures or played.cell.incident in _OF_NODES:
        # librdkafka retries its failed commits after later ones, also those that never arrived.
        checked = [e for e in checked if (e.rule, e.level) != ("commit-goes-back", "warning")]
    evidence = Evidence(played=played, habits=habits, repeats_start=harm.repeats_start)
    found = [
        *_incomplete(evidence, harm),
        *_repeated(options, evidence, harm),
        *reordered(options, evidence, harm),
        *_set_aside(harm),
        *checked,
    ]
    if played.cell.only_warns and options.fail_on != "warning":  # or it must be confirmed
        found = [as_warning(each) for each in found]
    return Verdict(played, sorted(found, key=lambda each: LEVELS.index(each.level)))


def is_fit_to_go_on(played: Played, harm: Harm) -> bool:
    """Return False if the next round would inherit the trouble of this one."""
    rereads = played.has_new_group or (harm.repeats_start and not played.signs.commits)
    return played.end == "finished" and not (harm.lacks_end or harm.wrong or rereads)


def relevant(
    options: Options, habits: Habits, findings: Sequence[DrillFinding]
) -> list[DrillFinding]:
    """Lower or leave out the checker's findings about harm that the options allow."""
    allowed = _OF_REPEATS if options.expect == "at-least-once" else ()
    levels: dict[str, Level] = dict.fromkeys(allowed, "warning")
    if levels and habits.has_refusable_writes:  # without idempotence, a retry is stored again
        levels["stored-twice"] = "note"
    return [
        replace(each, level=levels.get(each.rule, each.level)) if each.level != "note" else each
        for each in findings
        if options.is_ordered or each.rule not in _OF_ORDER
    ]


def as_warning(finding: DrillFinding) -> DrillFinding:
    return replace(finding, level="warning") if finding.level == "error" else finding


def stuck(evidence: Evidence, missing: Sequence[Output]) -> DrillFinding:
    played = evidence.played
    if played.end == "exits":
        message = f"The service ends again and again without progress. It {played.exit}"
    elif played.end == "evictions":
        message = "The service is evicted again and again without progress"
    elif played.end == "timeout":
        message = f"The service had not finished after {played.limit_s:.0f} s"
    elif played.feed_failure is not None:
        message = f"The service took no input for {played.limit_s:.0f} s. "
        message += f"The command of --feed {played.feed_failure}"
    elif played.end == "finished":
        message = "The service has no results any more"
    else:
        message = f"The service made no progress for {played.limit_s:.0f} s"
    standing, place = _standing(played)
    message = f"{message.removesuffix('.')}.{standing}"
    if missing:
        message += f" {_are(len(missing))} missing."
    return _finding("stuck", message, why_stuck(evidence), missing, **place)


def reordered(options: Options, evidence: Evidence, harm: Harm) -> list[DrillFinding]:
    if not options.is_ordered:
        return []
    if scattered := harm.scattered:
        count = len({each.partition for each in scattered})
        message = f"Results of one key lie in {count} partitions, without an order between them"
        return [_finding("reordered", f"{message}: {_some(scattered)}", KEYLESS, scattered)]
    if not (overtakings := harm.overtakings):
        return []
    message = (
        f"{_are(len(overtakings))} out of order within a key: {overtakings[0]}, unlike in the "
        "first calm round."
    )
    mistake = why_reordered(_about(evidence, overtakings[0].early))
    return [_finding("reordered", message, mistake, overtakings)]


def results_failed(failure: str) -> DrillFinding:
    return own_finding(
        "command-failed",
        f"The command of --results {failure}",
        fix="make it print one line for each result, and exit with status 0",
    )


def _incomplete(evidence: Evidence, harm: Harm) -> list[DrillFinding]:
    played, missing = evidence.played, harm.missing
    if played.end == "uncommitted":
        standing, place = _standing(played)
        message = f"Commits have not caught up {played.limit_s:.0f} s after the trouble.{standing}"
        mistake = UNCOMMITTED if evidence.bad_value is None else why_stuck(evidence)
        return [_finding("uncommitted", message, mistake, [], **place)]
    is_waiting = played.end != "finished" and not played.is_consumed
    if not missing:
        is_unjudged = played.cell.oddity is Oddity.BACKLOG or played.feed_failure is not None
        return [stuck(evidence, [])] if is_waiting and is_unjudged else []
    # Without commits, only the results of the last records show that the service is not hanging.
    is_silent = evidence.habits.pace.commit_s is None and harm.lacks_end and not harm.wrong
    if is_waiting or (is_silent and not played.has_skipped):
        return [stuck(evidence, missing)]
    evidence = _about(evidence, missing[0])
    if harm.wrong:
        message = f"{_are(len(harm.wrong))} wrong: {_some(harm.wrong)}, in place of "
        return [_finding("wrong", message + _some(missing), why_wrong(evidence), harm.wrong)]
    message = f"{_are(len(missing))} missing: {_some(missing)}"
    return [_finding("lost", message, why_lost(evidence), missing)]


def _repeated(options: Options, evidence: Evidence, harm: Harm) -> list[DrillFinding]:
    """Report repeats, and additional results, which are repeats with other totals or numbers."""
    oddity = evidence.played.cell.oddity
    level: Level = "note" if _explains_repeats(evidence) else "warning"
    if options.expect == "exactly-once":
        level = "error"
    found = []
    for outputs, what in (
        (harm.repeated, "repeated"),
        ([] if oddity in BAD_RECORDS else harm.additional, "additional to those of the calm run"),
    ):
        if outputs:
            message = f"{_are(len(outputs))} {what}: {_some(outputs)}"
            mistake = why_repeated(_about(evidence, outputs[0]))
            mistake = _ALLOWED_REPEAT if level == "note" else mistake
            found.append(_finding("repeated", message, mistake, outputs, level=level))
    return found


def _explains_repeats(evidence: Evidence) -> bool:
    """Return True if a service that promises at-least-once could not have avoided a repeat."""
    played, cell = evidence.played, evidence.played.cell
    if played.has_new_group or played.shares_no_group or cell.oddity is Oddity.ABORTED:
        return False
    if evidence.never_commits and evidence.repeats_start:
        return False
    return (
        cell.fault not in (CallFault.NONE, CallFault.SHORT)
        or cell.incident not in (Incident.NONE, Incident.SIGTERM)
        or cell.oddity in BAD_RECORDS
        or played.signs.has_failures
        or played.exit is not None
    )


def _set_aside(harm: Harm) -> list[DrillFinding]:
    if not (letters := harm.set_aside):
        return []
    message = f"{count_text(len(letters), 'record')} went to another topic: {_some(letters)}"
    return [_finding("set-aside", message, _SET_ASIDE, letters, level="note")]


def _standing(played: Played) -> tuple[str, dict[str, Any]]:
    """Return a sentence on the first partition that is behind, and its place for a finding."""
    for group, (topic, partition), offset in played.behind[:1]:
        place = {"group": group, "topic": topic, "partition": partition, "offsets": [offset]}
        return f" Group {group} stays at offset {offset} of {topic}-{partition}.", place
    return "", {}


def _about(evidence: Evidence, output: Output) -> Evidence:
    return replace(evidence, is_in_topic=output.source != LINES)


def _finding(
    rule: str, message: str, mistake: Mistake, results: Sequence[object], **fields: Any
) -> DrillFinding:
    listed = [str(each) for each in results[:RESULTS_MAX]]
    count = max(len(results), 1)
    return own_finding(rule, message, **mistake._asdict(), results=listed, count=count, **fields)


def _are(count: int) -> str:
    return f"{count_text(count, 'result')} {'is' if count == 1 else 'are'}"


def _some(outputs: Sequence[Output]) -> str:
    return f"{outputs[0]} and {len(outputs) - 1} more" if outputs[1:] else str(outputs[0])
