"""Turns a round and the harm that its results show into findings. It does no I/O."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from kbroker.common.text import count_text
from kbroker.drills.explain.diagnosis.evidence import Evidence, Mistake
from kbroker.drills.explain.diagnosis.losses import why_lost
from kbroker.drills.explain.diagnosis.order import KEYLESS, why_reordered
from kbroker.drills.explain.diagnosis.repeats import why_repeated, why_wrong
from kbroker.drills.explain.diagnosis.shares import DELIVERIES_USED_UP, REJECTS
from kbroker.drills.explain.diagnosis.stalls import why_stuck, why_uncommitted
from kbroker.drills.explain.story import NO_RESULT, errors_text, silence_text, story_of
from kbroker.drills.explain.trail import EVER, Trail
from kbroker.drills.judging import own_finding
from kbroker.drills.troubles.trouble import Excuse
from kbroker.harness.check.findings import LEVELS

from .accepting import by_cause, marked
from .bugs import bug_of
from .comparison import replaced_by
from .outputs import ARCHIVED, LINES, REJECTED, is_too_high
from .proof import why_not_happened, why_not_recovered

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.events.played import Played
    from kbroker.drills.options import Options
    from kbroker.drills.results import DrillFinding
    from kbroker.drills.troubles.cells import Cell
    from kbroker.drills.troubles.profile import Profile
    from kbroker.harness.check.findings import Level

    from .baseline import Harm
    from .outputs import Output
    from .subjects import Trails

RESULTS_MAX: Final = 100  # that a finding lists
# The checker's rules whose only harm is a repeat. A foreign commit can also lose records, but the
# results show that.
_OF_REPEATS: Final = (
    *("stored-twice", "commit-one-short", "input-outside-transaction", "foreign-commit"),
)
_OF_ORDER: Final = ("retry-overtaken", "key-in-two-partitions")
_ALLOWED_REPEAT: Final = Mistake("At-least-once delivery repeats records after such troubles.", "")
_SET_ASIDE: Final = Mistake("The service gives up on a record during such troubles.", "")
# A share group is meant to give up on some records, so that is only a warning.
_GIVEN_UP: Final = {
    ARCHIVED: ("reached the delivery limit of the share group", DELIVERIES_USED_UP),
    REJECTED: ("got a rejection from the service", REJECTS),
}


@dataclass(frozen=True, slots=True)
class Verdict:
    """The outcome of one round. An error is only a suspicion until it is confirmed."""

    played: Played
    findings: Sequence[DrillFinding] = ()  # errors first
    failures: int = 0  # among the repeats on a fresh service
    repeats: int = 0
    same_as: str | None = None  # the cell in which its cause was confirmed
    history: Sequence[Cell] = ()  # the rounds that it needs on one start, if one is not enough
    suspected: Sequence[DrillFinding] = ()  # errors that were not confirmed, and are warnings now

    @property
    def errors(self) -> list[DrillFinding]:
        return [each for each in self.findings if each.level == "error"]

    @property
    def is_accepted(self) -> bool:
        """True if one of its findings is a failure that the team has accepted."""
        return any(each.accepted_by for each in self.findings)

    @property
    def cause(self) -> tuple[str, ...] | None:
        """A key that is equal for failures with the same cause, or None without an error."""
        return bug_of(self.played, self.errors[0]) if self.errors else None


@dataclass(frozen=True, slots=True)
class Round:
    """All that a round is judged by. Without `trails`, its findings have no story."""

    played: Played
    profile: Profile
    harm: Harm
    trails: Trails | None = None

    @property
    def rereads_all(self) -> bool:
        """True if the service has handled its partitions from offset 0 again.

        One that repeats only the last record of each may happen to be at offset 0 too.
        """
        rewinds, harm = self.played.summary.rewinds, self.harm
        is_more = len(harm.repeated) > len(rewinds) > 0
        return harm.repeats_start and is_more and not any(rewinds.values())

    def evidence(self, outputs: Sequence[Output]) -> Evidence:
        """Return the evidence on the results that have the source of the first."""
        played, trails, trail = self.played, self.trails, Trail()
        alike = [each for each in outputs if each.source == outputs[0].source]
        if trails is not None and alike:
            until_s = EVER if alike[0] in self.harm.missing else trails.last_step_s(played)
            trail = trails.behind(played, alike, until_s)
        topic = next((each.source for each in alike if each.source != LINES), None)
        return Evidence(
            played=played,
            profile=self.profile,
            trail=trail,
            topic=topic,
            rereads_all=self.rereads_all,
        )

    def evidence_on_waiting(self) -> Evidence:
        """Return the evidence on the first record that is not committed. It may have a result."""
        played, evidence = self.played, self.evidence([])
        if self.trails is None or not played.behind:
            return evidence
        return replace(evidence, trail=self.trails.first_waiting(played))


def judge_round(options: Options, judged: Round) -> Verdict:
    unreached = judged.played.unreached or why_not_happened(judged.played)
    played = replace(judged.played, unreached=unreached)
    judged = replace(judged, played=played)
    harm, cell = judged.harm, played.cell
    if played.is_void:
        return Verdict(played)
    if played.results_failure is not None:
        return Verdict(played, [results_failed(played.results_failure)])
    checked = relevant(options, judged.profile, played.findings)
    incomplete = _incomplete(options, judged)
    if hidden := _behind_excuses(judged):
        incomplete += by_cause(options.accepted, played, hidden, partial(_lost, judged))
    is_stuck = any(each.rule == "stuck" for each in incomplete)
    # The records were written again, or the process hangs or was killed before it could retry.
    is_excused = not harm.missing or is_stuck or cell.excuses(Excuse.ABANDONED_WRITES)
    # It has noticed the failed write, so the checker's advice to look for that would mislead.
    has_noticed = played.exit is not None and any(each.cause for each in incomplete)
    if is_excused or has_noticed:
        checked = [e for e in checked if (e.rule, e.level) != ("write-abandoned", "warning")]
    if cell.excuses(Excuse.RESTARTS) and played.end == "finished":
        checked = [each for each in checked if each.rule != "restart-loop"]
    if played.summary.has_failures or cell.excuses(Excuse.COMMITS_GOING_BACK):
        # librdkafka retries its failed commits after later ones, also those that never arrived.
        checked = [e for e in checked if (e.rule, e.level) != ("commit-goes-back", "warning")]
    found = [
        *incomplete,
        *_repeated(options, judged),
        *reordered(options, judged),
        *_set_aside(harm),
        *checked,
    ]
    if options.fail_on != "warning":  # with that, it stays an error and must be confirmed
        found = [as_warning(e) if _only_warns(played, e) else e for e in found]
    if not incomplete:  # otherwise those findings say how the service has failed to work
        played = replace(played, unreached=played.unreached or why_not_recovered(played))
    found = [marked(options.accepted, played, each) for each in found]
    return Verdict(played, sorted(found, key=lambda each: LEVELS.index(each.level)))


def is_fit_to_go_on(played: Played, harm: Harm) -> bool:
    """Return False if the next round would inherit the trouble of this one."""
    rereads = played.has_new_group or (harm.repeats_start and not played.summary.commits)
    return played.end == "finished" and not (harm.lacks_end or harm.wrong or rereads)


def relevant(
    options: Options, profile: Profile, findings: Sequence[DrillFinding]
) -> list[DrillFinding]:
    """Lower or leave out the checker's findings about harm that the options allow."""
    allowed = _OF_REPEATS if options.expect == "at-least-once" else ()
    levels: dict[str, Level] = dict.fromkeys(allowed, "warning")
    if levels and profile.has_refusable_writes:  # without idempotence, a retry is stored again
        levels["stored-twice"] = "note"
    return [
        replace(each, level=levels.get(each.rule, each.level)) if each.level != "note" else each
        for each in findings
        if options.is_ordered or each.rule not in _OF_ORDER
    ]


def as_warning(finding: DrillFinding) -> DrillFinding:
    return replace(finding, level="warning") if finding.level == "error" else finding


def stuck(judged: Round) -> DrillFinding:
    played, missing = judged.played, judged.harm.missing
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
    evidence = judged.evidence(missing)
    remarks = [NO_RESULT] if missing else []  # the message says for how long
    if not played.is_consumed and played.behind and not evidence.trail.locations:
        evidence, remarks = judged.evidence_on_waiting(), []
    lag, place = _lag_of(played, evidence.trail)
    message = f"{message.removesuffix('.')}.{lag}"
    if missing:
        message += f" {_are(len(missing))} missing."
    if played.end == "exits":
        remarks.append("the service keeps exiting")
    elif judged.profile.has_group and not played.has_members:
        remarks.append("its group has no member any more")
    elif not (played.is_polling or judged.profile.is_fed):
        remarks.append("the service sends no fetch any more")
    story = _story(evidence, "is stuck", remarks)
    if not story and (errors := errors_text(played.errors)):
        message += f" {errors}."
    return _finding("stuck", message, why_stuck(evidence), missing, **place, **story)


def reordered(options: Options, judged: Round) -> list[DrillFinding]:
    harm = judged.harm
    if not options.is_ordered:
        return []
    if scattered := harm.scattered:
        count = len({each.partition for each in scattered})
        message = f"Results of one key lie in {count} partitions, without an order between them"
        message += f": {_some(scattered)}"
        return [_finding("reordered", message, KEYLESS, scattered, **_of(scattered))]
    if not (overtakings := harm.overtakings):
        return []
    message = (
        f"{_are(len(overtakings))} out of order within a key: {overtakings[0]}, unlike in the "
        "first calm round."
    )
    evidence = judged.evidence(late := [each.late for each in overtakings])
    story = _story(evidence, "was overtaken", ["a later record of its key had its result first"])
    return [
        _finding("reordered", message, why_reordered(evidence), overtakings, **story, **_of(late))
    ]


def results_failed(failure: str) -> DrillFinding:
    return own_finding(
        "command-failed",
        f"The command of --results {failure}",
        fix="make it print one line for each result, and exit with status 0",
    )


def _only_warns(played: Played, finding: DrillFinding) -> bool:
    cell, rule = played.cell, finding.rule
    excusing = {
        Excuse.ALL: True,
        Excuse.ALL_BUT_LOSS: rule != "lost",
        Excuse.DISORDER: rule in ("reordered", *_OF_ORDER),
        Excuse.WRONG_RESULTS: rule == "wrong",
        Excuse.EXITS: played.end == "exits" and rule in ("stuck", "restart-loop"),
        Excuse.STALLS: played.end != "exits" and rule == "stuck",
    }
    return any(applies and cell.excuses(each) for each, applies in excusing.items())


def _behind_excuses(judged: Round) -> list[Output]:
    """Return the lost results that a finding which only warns would otherwise hide."""
    played, harm = judged.played, judged.harm
    left = list(harm.missing)
    if played.end == "exits" and played.cell.excuses(Excuse.EXITS):
        return [e for e in left[:RESULTS_MAX] if judged.evidence([e]).trail.release is not None]
    is_waiting = played.end != "finished" and not played.is_consumed
    if is_waiting or not (harm.wrong and played.cell.excuses(Excuse.WRONG_RESULTS)):
        return []
    for each in harm.wrong[: len(left)]:
        left.remove(replaced_by(each, left) or left[0])
    return left


def _incomplete(options: Options, judged: Round) -> list[DrillFinding]:
    played, harm, missing = judged.played, judged.harm, judged.harm.missing
    if played.end == "uncommitted":
        evidence = judged.evidence_on_waiting()
        lag, place = _lag_of(played, evidence.trail)
        message = f"Commits have not caught up {played.limit_s:.0f} s after the trouble.{lag}"
        story = _story(evidence, "never had its offset committed", [])
        return [_finding("uncommitted", message, why_uncommitted(evidence), [], **place, **story)]
    if played.end == "unrecovered":
        message = f"The service still sets records aside {played.limit_s:.0f} s after the trouble"
        evidence = judged.evidence(harm.set_aside[-1:])
        story = _story(evidence, "was set aside", ["so were the records that came later"])
        return [_finding("stuck", message, why_stuck(evidence), harm.set_aside, **story)]
    is_waiting = played.end != "finished" and not played.is_consumed
    if not missing:
        is_unjudged = played.cell.backlog_copies or played.feed_failure is not None
        return [stuck(judged)] if is_waiting and is_unjudged else []
    # Without commits, only the results of the last records show that the service is not hanging.
    is_silent = judged.profile.pace.commit_s is None and harm.lacks_end and not harm.wrong
    if is_waiting or (is_silent and not played.has_skipped):
        return [stuck(judged)]
    if harm.wrong:
        evidence = judged.evidence(harm.wrong)
        mistake = why_wrong(evidence, is_too_high=is_too_high(harm.wrong, missing))
        story = _story(evidence, "has a wrong result", [])
        sources = _of([*harm.wrong, *missing])
        return [_finding("wrong", _wrong_text(harm), mistake, harm.wrong, **story, **sources)]
    return by_cause(options.accepted, played, missing, partial(_lost, judged))


def _lost(judged: Round, missing: Sequence[Output]) -> DrillFinding:
    evidence = judged.evidence(missing)
    story = _story(evidence, "was lost", [silence_text(evidence.trail)])
    message = f"{_are(len(missing))} missing: {_some(missing)}"
    return _finding("lost", message, why_lost(evidence), missing, **story, **_of(missing))


def _repeated(options: Options, judged: Round) -> list[DrillFinding]:
    """Report repeats, and additional results, which are repeats with other totals or numbers."""
    played, harm = judged.played, judged.harm
    level: Level = "note" if _explains_repeats(judged) else "warning"
    if options.expect == "exactly-once":
        level = "error"
    # The service may have a result for the bad record too, which can look like any other.
    has_bad_record = played.cell.bad_record is not None
    found = []
    for outputs, what in (
        ([] if has_bad_record and not played.summary.rewinds else harm.repeated, "repeated"),
        ([] if has_bad_record else harm.additional, "additional to those of the calm run"),
    ):
        # Nothing allows a result for an aborted record, but it can look like a repeat.
        is_of_aborted = outputs is harm.additional and played.cell.aborts_input
        its_level = "error" if is_of_aborted and not played.cell.excuses(Excuse.REPEATS) else level
        explain = partial(_too_many, judged, what, its_level)
        if outputs and its_level == "note":
            found.append(explain(outputs))
        elif outputs:
            found += by_cause(options.accepted, played, outputs, explain)
    return found


def _too_many(judged: Round, what: str, level: Level, outputs: Sequence[Output]) -> DrillFinding:
    message = f"{_are(len(outputs))} {what}: {_some(outputs)}"
    mistake, story = _ALLOWED_REPEAT, {}
    if level != "note":
        evidence = judged.evidence(outputs)
        mistake, story = why_repeated(evidence), _story(evidence, "has a result too many", [])
    return _finding("repeated", message, mistake, outputs, level=level, **story, **_of(outputs))


def _explains_repeats(judged: Round) -> bool:
    """Return True if a service that promises at-least-once could not have avoided a repeat."""
    played, cell = judged.played, judged.played.cell
    if played.has_new_group or played.shares_no_group or cell.aborts_input:
        return False
    if judged.profile.pace.commit_s is None and judged.rereads_all:
        return False
    if played.errors and judged.evidence(judged.harm.repeated).has_started_over:
        return False
    return cell.excuses(Excuse.REPEATS) or played.summary.has_failures or played.exit is not None


def _set_aside(harm: Harm) -> list[DrillFinding]:
    found = []
    for source, (what, mistake) in _GIVEN_UP.items():
        if records := [each for each in harm.set_aside if each.source == source]:
            message = f"{count_text(len(records), 'record')} {what}: {_some(records)}"
            found.append(_finding("lost", message, mistake, records, level="warning"))
    if letters := [each for each in harm.set_aside if each.source not in _GIVEN_UP]:
        message = f"{count_text(len(letters), 'record')} went to another topic: {_some(letters)}"
        found.append(_finding("set-aside", message, _SET_ASIDE, letters, level="note"))
    return found


def _wrong_text(harm: Harm) -> str:
    wrong, missing = harm.wrong, harm.missing
    if (right := replaced_by(wrong[0], missing)) is None:
        lacking = f"{_are(len(missing))} missing: {_some(missing)}"
        return f"{_are(len(wrong))} wrong: {_some(wrong)}. {lacking}"
    more = f", and {len(wrong) - 1} more" if wrong[1:] else ""
    return f"{_are(len(wrong))} wrong: {wrong[0]}, in place of {right}{more}"


def _lag_of(played: Played, trail: Trail) -> tuple[str, dict[str, Any]]:
    """Return a sentence and a place for a partition that is behind, if possible the story's."""
    told = [
        each
        for each in played.behind
        if any(each[1] == location.where for location in trail.locations)
    ]
    for group, (topic, partition), offset in (told or played.behind)[:1]:
        place = {"group": group, "topic": topic, "partition": partition, "offsets": [offset]}
        return f" Group {group} stays at offset {offset} of {topic}-{partition}.", place
    return "", {}


def _story(evidence: Evidence, what: str, remarks: Sequence[str]) -> dict[str, Any]:
    """Return the fields of a finding that tell the trail of its input."""
    trail, subject = evidence.trail, evidence.trail.subject
    if not trail.steps:
        return {}
    headline = f"{subject.name or 'A record'} {what}."
    if subject.is_aborted:
        headline = "A record of an aborted transaction has a result."
    elif not subject.is_exact:
        headline = f"A record {what}. {subject.name} has its key, and may be the one."
    played = evidence.played
    return {"headline": headline, "story": story_of(trail, played.began_s, remarks, played.errors)}


def _finding(
    rule: str, message: str, mistake: Mistake, results: Sequence[object], **fields: Any
) -> DrillFinding:
    listed = [str(each) for each in results[:RESULTS_MAX]]
    count = max(len(results), 1)
    causes = [mistake.cause if mistake.known_as is None else mistake.known_as]
    fields |= {"cause": mistake.cause, "fix": mistake.fix, "causes": causes}
    return own_finding(rule, message, results=listed, count=count, **fields)


def _of(outputs: Sequence[Output]) -> dict[str, Any]:
    """Return the field of a finding that says where its results belong."""
    return {"sources": sorted({each.source or "--results" for each in outputs})}


def _are(count: int) -> str:
    return f"{count_text(count, 'result')} {'is' if count == 1 else 'are'}"


def _some(outputs: Sequence[Output]) -> str:
    return f"{outputs[0]} and {len(outputs) - 1} more" if outputs[1:] else str(outputs[0])
