"""Writes the summary that ends a report: the verdict, guarantees, gaps and what to do next.

The summary is meant for a reader who has not seen the manual.
"""

import textwrap
from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text, printable
from kbroker.drills import wording
from kbroker.drills.bug_grouping import setup_problem
from kbroker.drills.catalogue import BASELINE
from kbroker.drills.wording import names_text

from .coverage import scenarios_tried
from .promises import promise_lines
from .untested import TITLE, untested

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.drills.report_types import DrillReport

WIDTH: Final = 80
LINES_MAX: Final = 15
NAME_WIDTH: Final = 14
ITEM_LINES_MAX: Final = 4


def summary_lines(report: DrillReport, html_path: str = "") -> list[str]:
    """Return the summary that ends a report, in at most LINES_MAX lines of WIDTH characters.

    `html_path` names the HTML report, if one was written. It stays whole, however long it is.
    """
    remark = _unlisted_text(report) or _essentials_text(report)
    head = [*_wrapped(_verdict(report)), *_wrapped(remark, lines_max=2)]
    head += [f"  {each.name:<{NAME_WIDTH}} {each.text}" for each in promise_lines(report)]
    order = "" if report.order is None else f"To rerun these scenarios: --order {report.order}"
    tail = _wrapped(_next_step(report))
    if html_path:
        tail += [*_wrapped(order), f"HTML report: {printable(html_path)}"]
    else:
        tail += _wrapped(f"--report FILE writes the HTML report. {order}")
    return [*head, *_listed(untested(report), LINES_MAX - len(head) - len(tail)), *tail]


def _verdict(report: DrillReport) -> str:
    """Return the sentence that begins with the run's result in capitals, such as PASSED."""
    count, found = scenarios_tried(report), _found_text(report)
    tried = f"tried {count_text(count, 'scenario')} and found {found}"
    if report.interrupted_by:
        so_far = tried if count else "no scenario was tried"
        return f"INTERRUPTED by {report.interrupted_by}: {so_far}."
    if report.is_inconclusive:
        scenarios = count_text(count, "scenario")
        return f"INCONCLUSIVE: tried {scenarios} and saw harm that may not be the service's own."
    if report.has_failed and not count and report.bugs:
        return f"FAILED: found {found} before any scenario was tried."
    if setup_problem(report) is not None:
        return "FAILED: a problem of the set-up keeps kbroker from testing anything."
    if report.has_failed:
        return f"FAILED: {tried}{'' if report.bugs else ', but left a required check undone'}."
    if report.has_shown_nothing:
        return "FAILED: the run ended before any scenario had happened."
    if _has_passed_baseline_alone(report):
        subject = wording.subject_of(report)
        return f"BASELINE PASSED: ran the {subject} without faults and found {found}."
    if not count:
        return "NOT TESTED: nothing failed, but no scenario was tried."
    return f"PASSED: {tried}."


def _has_passed_baseline_alone(report: DrillReport) -> bool:
    """Return True if the baseline run has passed, and the options have chosen nothing else."""
    has_left_out = report.untried or report.shard or report.interrupted_by
    results = [(each.name, each.result) for each in report.drills]
    return results == [(BASELINE.name, "ok")] and not (has_left_out or report.has_failed)


def _essentials_text(report: DrillReport) -> str:
    """Return a sentence saying that all required faults were injected, or "" if they were not."""
    states = {each.state for each in report.essential if not each.is_kept} - {"not applicable"}
    if states != {"happened"} or not scenarios_tried(report):
        return ""
    return "They include all the essential ones, such as crashes, deployments and outages."


def _unlisted_text(report: DrillReport) -> str:
    """Name the scenarios that an `[[accept]]` entry has covered without listing them, if any."""
    names = names_text([*dict.fromkeys(name for each in report.accepted for name in each.unlisted)])
    return names and f"An [[accept]] entry was used for a scenario that it does not list: {names}."


def _found_text(report: DrillReport) -> str:
    counts = {
        "accepted bug": sum(each.state == "still fails" for each in report.accepted),
        "warning": _warning_count(report),
    }
    others = [count_text(count, noun) for noun, count in counts.items() if count]
    if report.bugs:
        return names_text([wording.bugs_text(report, len(report.bugs)), *others])
    none = "no new bug" if counts["accepted bug"] else "no bug"
    return f"{none}, but {names_text(others)}" if others else none


def _warning_count(report: DrillReport) -> int:
    return sum(each.finding.level == "warning" for each in wording.remarks_in(report.drills))


def _next_step(report: DrillReport) -> str:
    if setup_problem(report) is not None:
        return "Next: fix the problem of the set-up above, and run this again."
    if any(map(wording.may_be_several, report.bugs)):  # "Rerun it" tries only one of them
        return "Next: fix each bug above, and rerun all the scenarios that failed."
    if report.bugs:
        which = "each bug" if report.bugs[1:] else "the bug"
        return f'Next: fix {which} above, and check the fix with its "Rerun it" command.'
    if report.is_inconclusive and not report.interrupted_by:
        return f"Next: settle the inconclusive drills. {wording.doubt_in(report)}"
    if _has_passed_baseline_alone(report):
        return "Next: to try the faults, run this again without --only and --skip."
    if report.has_failed or not scenarios_tried(report):
        return f'Next: follow the first advice under "{TITLE}", and run this again.'
    if _warning_count(report):
        harms = f", such as {names_text(report.tolerated)}" if report.tolerated else ""
        can_fail = any(each.has_warning for each in report.drills)
        strict = " To fail on them, add --fail-on warning." * can_fail
        return f"Next: decide whether to fix the warnings above{harms}.{strict}"
    if any(each.state == "no longer fails" for each in report.accepted):
        return "Next: remove the [[accept]] entry of each bug above that no longer fails."
    if report.interrupted_by:
        return ""
    if _unlisted_text(report):
        return "Next: check that each such scenario shows the accepted bug, and no other."
    if report.accepted:
        return "Next: nothing new needs fixing. Fix the accepted bugs above when you can."
    how = f'see "{TITLE}"' if report.is_service else "add tests that close these gaps"
    return "Next: nothing needs fixing." + (f" To test more, {how}." if untested(report) else "")


def _listed(items: Mapping[str, str], lines_max: int) -> list[str]:
    """Return the "Not tested" list, with as many items as fit and a line that names the rest."""
    item_lines_max = min(ITEM_LINES_MAX, lines_max - 2)  # so that the first item always fits
    blocks = [_wrapped(each, "  - ", item_lines_max) for each in [*items][:lines_max]]
    for shown in range(len(blocks), 0, -1):
        lines = [f"{TITLE}:", *(line for each in blocks[:shown] for line in each)]
        if rest := names_text([*dict.fromkeys([*items.values()][shown:])], len(items)):
            rest_lines_max = lines_max - len(lines) if shown == 1 else None
            lines += _wrapped(f"The HTML report also lists {rest}.", "  - ", rest_lines_max)
        if len(lines) <= lines_max:
            return lines
    return []


def _wrapped(text: str, bullet: str = "", lines_max: int | None = None) -> list[str]:
    return textwrap.wrap(
        text,
        WIDTH,
        initial_indent=bullet,
        subsequent_indent=" " * len(bullet),
        break_on_hyphens=False,  # options and the names of drills must stay whole
        max_lines=lines_max,
        placeholder=" ...",
    )
