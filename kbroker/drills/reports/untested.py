"""Lists what a run has not tested, and what the user can do about it. The gravest comes first."""

from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text, printable
from kbroker.drills import wording
from kbroker.drills.catalogue import BASELINE
from kbroker.drills.judge.account import EXPLANATIONS
from kbroker.drills.wording import NO_ACTION, names_text, one_line

from .coverage import essential_text, is_unplanned, scenarios_tried, services_without_own
from .promises import promises_in

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from kbroker.drills.report_types import DrillReport, DrillResult

TITLE: Final = "Not tested"
NAMES_MAX: Final = 3
_UNRESTRICTED: Final = "Run without --only and --skip."
_ADVICE: Final = ": add "  # in a reason that goes on to say what makes its drill possible
# The promises that the user can add, each with the harm that it forbids, a noun and the option.
_OPTIONAL: Final = (
    ("exactly-once", "duplicated", "duplicates", "--expect exactly-once"),
    ("ordered", "reordered", "reordering", "--ordered"),
)


def untested(report: DrillReport, names_max: int = NAMES_MAX) -> dict[str, str]:
    """Map each sentence of the "Not tested" list to a short name for its kind of gap.

    A sentence names at most `names_max` things.
    """
    missed = [each for each in report.drills if each.outcome == "not reached"]
    others = [each for each in missed if _ADVICE not in each.reason]
    found = {
        "required checks": _missed(report),
        "scenarios that were left out": _left_out(report, names_max),
        "clients that no failure hit": _not_hit(report, names_max),
        "scenarios that did not happen": _not_reached(report, others),
        "promises that you can add": _not_promised(report),
        "scenarios that need another set-up": _by_reason(e for e in missed if _ADVICE in e.reason),
        "harm that would go unnoticed": map(one_line, wording.unchecked_in(report.drills)),
        "results that were not compared": _not_compared(report),
        "scenarios that do not apply": _impossible(report, others, names_max),
    }
    return {printable(each): noun for noun, gaps in found.items() for each in gaps}


def _missed(report: DrillReport) -> Iterator[str]:
    """Yield a sentence on each unchecked guarantee and each required fault that did not occur."""
    for promise in report.unverified_promises:
        yield f"{promise}: it {wording.UNVERIFIED}"
    for each in report.missing_essentials:
        if each.state not in ("skipped", "untried"):
            advice = " Update its [[keep]] entry." if each.is_kept else ""
            yield f"{each.name}: {_ended(essential_text(each))}{advice}"


def _left_out(report: DrillReport, names_max: int) -> Iterator[str]:
    """Yield the scenarios that the options, the budget or an interruption have left out."""
    if report.interrupted_by:
        advice = "Let the run finish."
    elif report.untried:
        advice = "To try more of them, raise --budget SECONDS."
    elif report.has_failed:
        advice = "Fix the failure above, which needs no scenario."
    else:
        advice = _UNRESTRICTED
    if skipped := [each.name for each in report.missing_essentials if each.state == "skipped"]:
        yield f"{_names(skipped, 'essential scenario', names_max)}. {_UNRESTRICTED}"
    if count := len(report.untried):
        yield f"{count:,} other scenario{'s' * (count > 1)}. {advice}"
    elif not report.drills[1:] and not skipped:
        yield f"All scenarios. {advice}"
    if report.shard:
        yield f"The scenarios outside shard {report.shard}. Run the other shards too."


def _not_hit(report: DrillReport, names_max: int) -> Iterator[str]:
    advice = "Raise --budget." if report.untried else _UNRESTRICTED
    if report.essential and (services := services_without_own(report)):
        yield f"A failure that hits {_names(services, 'service', names_max)}. {advice}"
    if report.never_hit:
        yield f"A failure that hits {names_text(report.never_hit, names_max)}. {advice}"


def _not_reached(report: DrillReport, missed: Sequence[DrillResult]) -> Iterator[str]:
    """Yield sentences on the drills that should have run, but whose fault did not happen."""
    if not report.is_service:
        partial = (e for e in report.drills if e.reason == wording.NO_LAST_ACCOUNT)
        yield from _by_reason([*missed, *partial])
        return
    told = {scenario for each in report.missing_essentials for scenario in each.scenarios}
    if tried := [
        each for each in missed if not told.issuperset(scenario.name for scenario in each.scenarios)
    ]:
        why = "kbroker could not carry them out" if tried[1:] else tried[0].reason
        yield f"{_scenarios(tried)}: {_ended(why)} Try again with --only {tried[0].name}."


def _not_promised(report: DrillReport) -> Iterator[str]:
    if not report.is_service or not scenarios_tried(report):
        return
    covered = {*promises_in(report), *(each.harm for each in report.bugs)}
    if absent := [each[2:] for each in _OPTIONAL if covered.isdisjoint(each[:2])]:
        harms, options = (" and ".join(each) for each in zip(*absent, strict=True))
        yield f"{harms.capitalize()} would not fail this run. To change that, add {options}."


def _not_compared(report: DrillReport) -> Iterator[str]:
    """Yield for each delivery guarantee how many results it was not checked for, and why."""
    told = {each.partition(" ")[0] for each in wording.unchecked_in(report.drills)}
    for each in report.promises:
        count = sum(each.not_checked.values())
        if count and each.name not in (*told, *report.unverified_promises):
            total = each.held + each.broken + count
            reason = max(each.not_checked, key=each.not_checked.__getitem__)
            since = "since" if len(each.not_checked) == 1 else "mostly since"
            share = f"{count:,} of {total:,} results"
            yield f"{each.name} was not checked for {share}, {since} {EXPLANATIONS[reason]}"


def _impossible(report: DrillReport, missed: Sequence[DrillResult], most: int) -> Iterator[str]:
    """Yield sentences on the drills that the baseline run showed not to apply to the service."""
    drills = [each for each in missed if report.is_service and is_unplanned(each)]
    advice = NO_ACTION if scenarios_tried(report) else "Choose other scenarios."
    if len(reasons := [*_by_reason(drills)]) < most:
        yield from (f"{each} {advice}" for each in reasons)
    else:
        yield f"{len(drills)} scenarios that do not apply here. {advice}"


def _by_reason(drills: Iterable[DrillResult]) -> Iterator[str]:
    alike: dict[str, list[DrillResult]] = {}
    for each in drills:
        alike.setdefault(one_line(each.reason), []).append(each)
    return (f"{_scenarios(its)}: {_ended(reason)}" for reason, its in alike.items())


def _scenarios(drills: Sequence[DrillResult]) -> str:
    """Return a phrase with the first drill's fault, followed by "and N other scenarios" if any."""
    sentence = one_line(drills[0].fault).partition(". ")[0].removesuffix(".")
    first = "The baseline run" if drills[0].name == BASELINE.name else f'"{sentence}"'
    return f"{first} and {count_text(len(drills) - 1, 'other scenario')}" if drills[1:] else first


def _names(names: Sequence[str], noun: str, names_max: int) -> str:
    """Return "a, b and c", or for many names "a, b and 5 more drills"."""
    return names_text([*map(one_line, names)], names_max) + (
        f" {noun}s" if names[names_max:] else ""
    )


def _ended(text: str) -> str:
    return text if text.endswith((".", "?")) else f"{text}."
