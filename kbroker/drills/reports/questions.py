"""Answers the report's six questions, such as "Does it lose records?", from the drills' results."""

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final, Literal

from kbroker.common.text import count_text
from kbroker.drills.bug_grouping import RULES
from kbroker.drills.catalogue import BASELINE
from kbroker.drills.wording import OWN_RULES, errors_in, names_text

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.report_types import DrillFinding, DrillReport, DrillResult, Question

type Status = Literal["failed", "unclear", "warning", "ok", "measured", "not tested"]

# The question in words, the answer if all is well, and the answer after an error.
QUESTIONS: Final[dict[Question, tuple[str, str, str]]] = {
    "availability": ("Does it keep working through faults?", "No stall seen", "Stops working"),
    "duplicates": ("Does it duplicate records?", "No duplicates seen", "Duplicates records"),
    "loss": ("Does it lose records?", "No loss seen", "Loses records"),
    "order": ("Does it keep each key's order?", "No reordering seen", "Reorders records"),
    "backlog": ("Does it catch up?", "Catches up", "Does not catch up"),
    "speed": ("How fast is it?", "No problem seen", "Is slowed down"),
}
# The harm that each rule shows, and then those that it only risks. `command-failed` has none,
# since an exit status does not say what went wrong.
HARMS: Final[dict[str, tuple[Question, ...]]] = {
    **{each: ("loss",) for each in RULES["lost"] if each != "set-aside"},
    **dict.fromkeys((*RULES["duplicated"], "aborted-records-read"), ("duplicates",)),
    **dict.fromkeys(RULES["reordered"], ("order",)),
    **dict.fromkeys((*RULES["stuck"], "record-without-schema"), ("availability",)),
    **dict.fromkeys(("wrong", "foreign-commit", "commit-goes-back"), ("duplicates", "loss")),
    "eviction-loop": ("availability", "duplicates", "backlog"),
    "risky-setting": ("duplicates", "order"),
    "producer-per-record": ("speed",),
}
# These rules show harm that was really done. They are no errors only if the options allow it.
_ALLOWED: Final = {
    "duplicated": "Duplicates, as allowed",
    "stored-twice": "Duplicates, as allowed",
    "reordered": "Reorders, as allowed",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    question: Question
    wording: str  # the question as a sentence
    status: Status
    verdict: str  # a few words
    evidence: list[str]  # sentences, the gravest first
    drill: str | None  # the first failed drill behind the verdict


def answers(report: DrillReport) -> list[Answer]:
    return [_answer(question, report.drills) for question in QUESTIONS]


def _answer(question: Question, drills: Sequence[DrillResult]) -> Answer:
    wording, good, bad = QUESTIONS[question]
    # A finding counts in any drill, but a pass counts only in a drill that asks the question.
    asked = [each for each in drills if question in each.questions and each.name != BASELINE.name]
    failed = [each.name for each in drills if shows_harm(each, question)]
    lossy = [each.name for each in drills if question == "loss" and _has_loss(each)]
    passed = [e for e in asked if e.outcome in ("ok", "warning") and e.name not in lossy]
    unclear = [
        each.name
        for each in asked
        if each.result == "failed" and not failed and (_is_unexplained(each) or not passed)
    ]
    risks = [(each.name, one) for each in drills for one in _risks(each, question)]
    allowed = [(name, one.rule) for name, one in risks if one.rule in _ALLOWED]
    warned = [(name, one.rule) for name, one in risks if one.rule not in (*_ALLOWED, "lost")]
    accepted = [each.name for each in drills if _shows_accepted_harm(each, question)]
    passed = [each for each in passed if each.name not in accepted]
    rates = _rates(drills) if question == "speed" else {}
    missed = [each.name for each in asked if each.outcome == "not reached"]
    untried = [each.name for each in asked if each.is_untried]

    status: Status
    if failed:
        status, verdict = "failed", bad
    elif unclear:
        status, verdict = "unclear", "Unclear"
    elif lossy:
        status, verdict = "warning", "Loss seen"
    elif accepted:
        status, verdict = "warning", f"{bad}, as accepted"
    elif allowed:
        status, verdict = "warning", _ALLOWED[allowed[0][1]]
    elif warned:
        status, verdict = "warning", "At risk"
    elif rates:
        # This is the backlog's rate, if there is one. Only the user knows whether it is enough.
        status, verdict = "measured", _rate_text([*rates.values()][-1])
    elif passed:
        status, verdict = "ok", good
    else:
        status, verdict = "not tested", "Not tested"

    evidence = [
        _naming("Found in {}.", failed),
        _naming("No answer from {}, which failed.", unclear),
        _naming("A warning of a loss in {}.", [each for each in lossy if each not in failed]),
        _naming("Accepted in {}.", accepted),
        _naming("Happened in {}, where it is allowed.", [name for name, _ in allowed]),
        _naming("See {} below.", [rule for _, rule in warned]),
        *(f"{_rate_text(rate)} in {name}." for name, rate in rates.items()),
        f"{count_text(len(passed), 'drill')} passed." if passed else "",
        _naming("Not reached: {}.", missed),
        _naming("Untried: {}.", untried),
        "No rate was measured." if question == "speed" and not rates else "",
    ]
    return Answer(
        question=question,
        wording=wording,
        status=status,
        verdict=verdict,
        evidence=list(filter(None, evidence)) or ["No drill for this question was run."],
        drill=next(iter(failed or unclear), None),
    )


def _rate_text(rate: float) -> str:
    return f"{rate:,.0f} records/s" if rate >= 10 else f"{rate:.2g} records/s"


def _harms(drill: DrillResult, finding: DrillFinding) -> tuple[Question, ...]:
    """Return the report categories, such as "loss", that fail because of a finding."""
    if finding.level != "error":
        return ()
    harms = HARMS.get(finding.rule, ())[:1]
    # An application that stops working does not catch up either.
    is_behind = harms == ("availability",) and "backlog" in drill.questions
    return (*harms, "backlog") if is_behind else harms


def shows_harm(drill: DrillResult, question: Question) -> bool:
    return any(question in _harms(drill, each) for each in drill.findings)


def _has_loss(drill: DrillResult) -> bool:
    """Return True if a drill reports lost records as a warning, and not as an error."""
    return any((each.rule, each.level) == ("lost", "warning") for each in drill.findings)


def _shows_accepted_harm(drill: DrillResult, question: Question) -> bool:
    accepted = (replace(each, level="error") for each in drill.findings if each.accepted_by)
    return any(question in _harms(drill, each) for each in accepted)


def _risks(drill: DrillResult, question: Question) -> list[DrillFinding]:
    """Return the findings that concern a report category such as "loss", but do not fail it."""
    return [
        each
        for each in drill.findings
        if question in HARMS.get(each.rule, ()) and question not in _harms(drill, each)
        # The checker's notes are about settings that have done no harm.
        if each.level != "note" or each.rule in OWN_RULES
        if not each.accepted_by
    ]


def _is_unexplained(drill: DrillResult) -> bool:
    """Return True if a failed drill has no error, or one that fits no category such as "loss"."""
    errors = errors_in(drill)
    return not errors or any(each.rule not in HARMS for each in errors)


def _rates(drills: Sequence[DrillResult]) -> dict[str, float]:
    """Return the records per second of each passed drill that measured them, by drill name."""
    return {
        each.name: each.records_per_second
        for each in drills
        if each.records_per_second is not None and each.outcome in ("ok", "warning")
    }


def _naming(sentence: str, names: Sequence[str]) -> str:
    return sentence.format(names_text(list(dict.fromkeys(names)))) if names else ""
