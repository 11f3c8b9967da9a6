"""Says in one line each whether the delivery guarantees, such as at-least-once, have held.

A line's state is in capitals only if it fails the run.
"""

from typing import TYPE_CHECKING, Final, Literal, NamedTuple, get_args

from kbroker.common.text import count_text
from kbroker.drills.bug_grouping import harm_of, setup_problem
from kbroker.drills.catalogue import BASELINE
from kbroker.drills.judge.account import PROMISES
from kbroker.drills.judge.baseline.harms import DROPS
from kbroker.drills.judge.grade.levels import NO_RESULT
from kbroker.drills.report_types import Harm, PromiseName
from kbroker.drills.wording import OWN_RULES, bugs_text, errors_in, names_text

from .coverage import scenarios_tried

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from kbroker.drills.report_types import DrillFinding, DrillReport, DrillResult

type State = Literal["held", "held so far", "not checked", "UNPROVEN", "BROKEN"]

FAILING: Final[tuple[State, ...]] = ("UNPROVEN", "BROKEN")
TEXT_CHARACTERS_MAX: Final = 63  # with the promise's name, that fills a line of 80
OTHER_CHECKS: Final = "other checks"  # for failures that break none of the promises
_SEE_WARNINGS: Final = ", but see the warnings above"
_MEANINGS: Final[dict[PromiseName, str]] = {
    "at-least-once": "no record was lost, stuck or given a wrong result",
    "exactly-once": "no duplicates where you have ruled them out",
    "ordered": "the results of each key kept their order",
}
_NOUNS: Final[dict[Harm, str]] = {
    "lost": "lost records",
    "wrong": "wrong results",
    "stuck": "stuck records",
    "duplicated": "duplicates",
    "reordered": "reordered records",
}


class PromiseLine(NamedTuple):
    name: str
    state: State
    text: str  # begins with the state


def promise_lines(report: DrillReport) -> list[PromiseLine]:
    """Return a line for each delivery guarantee, and one for failures that break none of them."""
    return _of_service(report) if report.is_service else _of_suite(report)


def promises_in(report: DrillReport) -> list[PromiseName]:
    """Return the delivery guarantees expected of a service, even if the run has checked none."""
    made = {"at-least-once", *report.promised, *(each.name for each in report.promises)}
    return [each for each in get_args(PromiseName) if each in made]


def _of_service(report: DrillReport) -> list[PromiseLine]:
    findings = [each for drill in report.drills for each in drill.findings]
    # The checker warns of risks in the requests, which break no promise until they do harm.
    warned = (each for each in findings if each.level == "warning" and each.rule in OWN_RULES)
    bugs = _by_promise(report, [each.harm for each in report.bugs])
    warnings = _by_promise(report, [*map(harm_of, warned)])
    accepted = _by_promise(report, [harm_of(each) for each in findings if each.accepted_by])
    doubted = _by_promise(report, [harm_of(each) for each in findings if each.doubt])
    lines = [
        _broken(report, name, bugs[name])
        if name in bugs
        else _line(name, "UNPROVEN", detail=f"kbroker saw {_harms_text(doubted[name])}")
        if name in doubted
        else _unbroken(report, name, warnings.get(name, []), accepted.get(name, []))
        for name in promises_in(report)
    ]
    if any(each.id == DROPS for each in findings):
        lines[0] = _line("at-least-once", "BROKEN", ", unless the service drops records by design")
    if OTHER_CHECKS in bugs:
        lines.append(_broken(report, OTHER_CHECKS, bugs[OTHER_CHECKS]))
    elif setup_problem(report) is not None:
        lines.append(_line(OTHER_CHECKS, "BROKEN", " by a problem of the set-up"))
    return lines


def _by_promise(report: DrillReport, harms: Sequence[Harm]) -> dict[str, list[Harm]]:
    """Group kinds of failure by the delivery guarantee that they break, or under OTHER_CHECKS."""
    made = promises_in(report)
    # A wrong total can come from a loss, a duplicate or a swap. The judge's counts tell which.
    counted = [each.name for each in report.promises if each.broken]
    explained = {PROMISES.get(each) for each in harms}
    of_wrong = [each for each in counted if each not in explained] or [*counted, made[0]][:1]
    found: dict[str, list[Harm]] = {}
    for harm in harms:
        own = PROMISES[harm] if PROMISES.get(harm) in made else OTHER_CHECKS
        for name in of_wrong if harm == "wrong" else [own]:
            found.setdefault(name, []).append(harm)
    return found


def _broken(report: DrillReport, name: str, harms: Sequence[Harm]) -> PromiseLine:
    return _line(name, "BROKEN", f" by {bugs_text(report, len(harms))}", _harms_text(harms))


def _unbroken(
    report: DrillReport, name: PromiseName, warned: Sequence[Harm], accepted: Sequence[Harm]
) -> PromiseLine:
    counts = next((each for each in report.promises if each.name == name), None)
    if name in report.unverified_promises:
        return _line(name, "UNPROVEN", detail="it could not be checked, and so the run fails")
    if report.failed_essentials:
        return _line(name, "UNPROVEN", detail="kbroker could not cause a required scenario")
    if not scenarios_tried(report):
        return _line(name, "not checked", detail="no scenario was tried")
    has_drops = any(each.rule == NO_RESULT for drill in report.drills for each in drill.findings)
    if accepted:
        but = ", except for accepted bugs" + " and the warnings above" * bool(warned or has_drops)
        return _line(name, _held(report), but, _harms_text([*warned, *accepted]))
    if warned:
        return _line(name, _held(report), _SEE_WARNINGS, _harms_text(warned))
    if counts is not None and counts.broken:
        but = _SEE_WARNINGS if has_drops else ", except for harm that no rerun has confirmed"
        return _line(name, _held(report), but)
    if counts is None or not counts.held or counts.is_unverified:
        return _line(name, "not checked", detail="its results could not be compared")
    if has_drops:
        return _line(name, _held(report), ", leaving out the records of the no-result warning")
    return _line(name, _held(report), detail=_MEANINGS[name])


def _of_suite(report: DrillReport) -> list[PromiseLine]:
    def of_checker(findings: Sequence[DrillFinding]) -> list[DrillFinding]:
        return [each for each in findings if each.rule not in OWN_RULES]

    failed = [each for each in report.drills if each.result == "failed"]
    mistaken = [each for each in failed if of_checker(errors_in(each))]
    # A run can also fail without any finding.
    red = [e for e in failed if e not in mistaken or of_checker(errors_in(e)) != errors_in(e)]
    findings = (each for drill in report.drills for each in of_checker(drill.findings))
    clients = _of_runs(
        report, "Kafka clients", mistaken, "no mistake that loses, duplicates or reorders records"
    )
    if clients.state == _held(report) and any(each.level == "warning" for each in findings):
        clients = _line(clients.name, clients.state, _SEE_WARNINGS)
    return [_of_runs(report, "your tests", red, "they passed in each scenario"), clients]


def _of_runs(
    report: DrillReport, name: str, failed: Sequence[DrillResult], meaning: str
) -> PromiseLine:
    if any(each.name == BASELINE.name for each in failed):
        return _line(name, "BROKEN", " even when nothing goes wrong")
    if failed:
        return _line(name, "BROKEN", f" in {count_text(len(failed), 'scenario')}")
    if not scenarios_tried(report):
        return _line(name, "not checked", detail="no scenario was tried")
    return _line(name, _held(report), detail=meaning)


def _held(report: DrillReport) -> State:
    return "held so far" if report.interrupted_by else "held"


def _harms_text(harms: Collection[Harm]) -> str:
    return names_text([noun for harm, noun in _NOUNS.items() if harm in harms], len(_NOUNS))


def _line(name: str, state: State, rest: str = "", detail: str = "") -> PromiseLine:
    """Build the line for one guarantee. Omit `detail` if it would make the line too long."""
    text = f"{state}{rest}: {detail}"
    is_whole = detail and len(text) <= TEXT_CHARACTERS_MAX
    return PromiseLine(name, state, text if is_whole else f"{state}{rest}")
