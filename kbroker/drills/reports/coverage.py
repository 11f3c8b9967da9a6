"""Words what a run has covered, and whether the failures in `[[accept]]` still happen."""

from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text
from kbroker.drills.catalogue import BASELINE
from kbroker.drills.wording import names_text, of_service, one_line, subject_of

if TYPE_CHECKING:
    from kbroker.drills.report_types import (
        AcceptedResult,
        DrillReport,
        DrillResult,
        EssentialResult,
    )

SERVICES_MAX: Final = 12  # that are named
_PASSED: Final = ("ok", "warning", "accepted")
_TRIED: Final = (*_PASSED, "inconclusive", "failed")


def scenarios_tried(report: DrillReport) -> int:
    """Count the scenarios that have passed or failed. Each drill of a test suite is one."""
    names: set[str] = set()
    for drill in report.drills:
        if drill.name != BASELINE.name and drill.result != "not reached":
            scenarios = [each.name for each in drill.scenarios if each.result in _TRIED]
            names.update(scenarios or [drill.name])
    return len(names)


def is_unplanned(drill: DrillResult) -> bool:
    """Return True if a drill has no scenarios, as the baseline run showed that it cannot apply."""
    return drill.result == "not reached" and not drill.scenarios and drill.name != BASELINE.name


def services_without_own(report: DrillReport) -> list[str]:
    """Return the services of a multi-service system that no fault has targeted individually."""
    scenarios = (scenario for each in report.drills for scenario in each.scenarios)
    hit = {each.service for each in scenarios if each.result in _TRIED}
    return [each.name for each in report.services if each.name not in hit and report.services[1:]]


def coverage(report: DrillReport) -> str:
    """Return a sentence on the faults and scenarios that a run tested, or "" after harm."""
    if any(e.result in ("failed", "inconclusive") for e in report.drills) or not report.essential:
        return ""
    due = [each for each in report.essential if each.state != "not applicable"]
    happened = [each for each in due if each.state == "happened"]
    kept = sum(each.is_kept for each in happened)
    count, total = len(happened) - kept, sum(not each.is_kept for each in due)
    scenarios = (scenario for each in report.drills for scenario in each.scenarios)
    searched = {each.name for each in scenarios if each.result in _PASSED}
    searched -= {scenario for each in happened for scenario in each.scenarios}
    share = "the" if count == total else f"{count} of the"
    faults = f"{count_text(total, 'essential fault')} that this {subject_of(report)} can meet"
    parts = [
        f"{share} {faults}",
        count_text(kept, "kept failure") if kept else "",
        count_text(len(searched), "other scenario") if searched else "no other scenario",
    ]
    covered = names_text([each for each in parts if each])
    if is_without_essentials := total > 0 and not happened:
        others = f"{count_text(len(searched), 'scenario')}, but " if searched else ""
        covered = f"{others}none of the {faults}"
    sentence = f"This result covers {covered}"
    if failing := sum(each.state == "still fails" for each in report.accepted):
        sentence += f", apart from {count_text(failing, 'accepted failure')}"
    missing = [e.name for e in report.missing_essentials if e.is_kept or not is_without_essentials]
    if missing:
        sentence += f"; it says nothing about {names_text(missing)}"
    return one_line(f"{sentence}.") + _services_text(report)


def promises_text(report: DrillReport) -> str:
    """Say how often each delivery guarantee held, or return "" if there are no counts."""
    parts = []
    for each in report.promises:
        counts = {"broken": each.broken, "not checked": sum(each.not_checked.values())}
        rest = "".join(f", {count:,} {state}" for state, count in counts.items() if count)
        parts.append(f"{each.name} {each.held:,} held{rest}")
    is_broken = any(each.broken for each in report.promises)
    note = " Broken also counts harm that is accepted, or that no rerun has confirmed." * is_broken
    return f"For each record and place: {'; '.join(parts)}.{note}" if parts else ""


def unchecked_promises(report: DrillReport) -> list[str]:
    """Return a sentence for each reason why a delivery guarantee was not always checked."""
    return [
        f"{each.name} was not checked {count_text(count, 'time')}, since {reason}."
        for each in report.promises
        for reason, count in each.not_checked.items()
    ]


def _services_text(report: DrillReport) -> str:
    """Return a sentence, with a leading space, naming the services that had faults of their own."""
    if not report.services[1:]:
        return ""
    missed = services_without_own(report)
    covered = names_text([e.name for e in report.services if e.name not in missed], SERVICES_MAX)
    others = names_text(missed, SERVICES_MAX)
    if not covered:
        return " No service had a fault of its own."
    rest = f", but not {one_line(others)}" if others else ""
    return f" It covers {one_line(covered)}{rest}."


def essential_text(fault: EssentialResult) -> str:
    """Return the names of a required fault's scenarios, or why the fault was not injected."""
    text = one_line(fault.reason or ", ".join(fault.scenarios))
    if fault.to_skip and not fault.is_kept:
        return f"{text.removesuffix('.')}. To pass without it, add --skip {fault.to_skip}"
    return text


def accepted_title(entry: AcceptedResult) -> str:
    """Return an `[[accept]]` entry's name: its rule, and its id or else its scenarios."""
    where = f" in {names_text(entry.where)}" if entry.where else ""
    cause = f": {entry.id}" if entry.id else f", after {names_text(entry.scenarios)}"
    return of_service(entry.service, one_line(f"{entry.harm}{where}{cause}"))


def accepted_state_text(entry: AcceptedResult) -> str:
    """Say whether an `[[accept]]` entry still fails, no longer fails, or was not checked."""
    if entry.state == "still fails":
        unlisted = f" The entry does not list {names_text(entry.unlisted)}." * bool(entry.unlisted)
        return one_line(f"It still fails in {names_text(entry.seen_in)}.{unlisted}")
    rounds = count_text(entry.passes, "round")
    if entry.state == "no longer fails":
        passed = f"{names_text(entry.passed_in)}. It passed {rounds}"
        return one_line(f"It no longer fails in {passed}. If you have fixed it, remove the entry.")
    rest = names_text([each for each in entry.scenarios if each not in entry.passed_in])
    if not rest:
        return f"It was not checked: it passed {rounds}, which a race may do by luck."
    return one_line(f"It was not checked: this run has no clean result for {rest}.")
