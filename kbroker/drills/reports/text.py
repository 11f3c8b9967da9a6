"""Formats the report for a terminal: a line for each drill, then the bugs, in full or in brief."""

import re
import textwrap
from dataclasses import fields, replace
from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text, printable
from kbroker.drills import wording
from kbroker.drills.bug_grouping import setup_problem
from kbroker.drills.catalogue import BASELINE
from kbroker.drills.report_types import DrillReport
from kbroker.drills.wording import first_of, one_line

from .coverage import accepted_state_text, accepted_title
from .summary import summary_lines

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kbroker.drills.report_types import DrillFinding, DrillResult, StoryLine

NAME_WIDTH: Final = 19
SCENARIO_WIDTH: Final = 34  # for a service, whose scenarios have longer names
REASON_CHARACTERS_MAX: Final = 160
FULL_FAILURES_MAX: Final = 4  # further ones lack the faults and the output
FINDINGS_MAX: Final = 5  # errors of one drill
PLACES_MAX: Final = 8  # scenarios or drills of one bug
REMARKS_MAX: Final = 8
RESULTS_MAX: Final = 5
FAULTS_MAX: Final = 5
OUTPUT_LINES_MAX: Final = 15
BRIEF_LINES_MAX: Final = 5  # of the output, beside a story
BRIEF_WARNINGS_MAX: Final = 3
TO_PASTE: Final = "Append to the options file, to {}:"
FAULT_MARK: Final = "  <- the fault"
_STORY_TIME: Final = re.compile(r" +-?\d+\.\d\d s  ")


class PrintableReport(DrillReport):
    """A report whose `str` is the bugs and the summary."""

    __slots__ = ()

    @classmethod
    def of(cls, report: DrillReport) -> PrintableReport:
        return cls(**{each.name: getattr(report, each.name) for each in fields(report)})

    def __str__(self) -> str:
        return brief(self)


def line(result: DrillResult, baseline: DrillResult | None = None, width: int = NAME_WIDTH) -> str:
    """Return a drill's name, its result and the reason, without a line feed.

    Warnings that the `baseline` run had too are left out, since they hide what the drill did.
    """
    news = result if baseline is None else wording.without_remarks_of(baseline, result)
    reason = _short(wording.reason_of(news))
    if result.result == "not reached":
        outcome = f"{result.outcome}: {reason}" if reason else result.outcome
    elif result.result == "inconclusive":
        outcome = f"INCONCLUSIVE  {reason}"
    elif result.outcome == "accepted":
        outcome = f"accepted: {reason}"
    elif result.same_as:
        service = next((each.service for each in wording.errors_in(result)), "")
        outcome = "FAILED  " + wording.of_service(service, f"as in {one_line(result.same_as)}")
    else:
        word = "FAILED" if result.result == "failed" else "WARNING" if result.has_warning else "ok"
        outcome = f"{word:<8}{reason}"
    return f"{one_line(result.name):<{width}} {outcome}".rstrip()


def details(report: DrillReport, html_path: str = "", columns: int | None = None) -> str:
    """Return the bugs, the warnings and notes, and the summary, without a last line feed."""
    drills = map(_without_allowed_duplicates, report.drills) if report.bugs else report.drills
    blocks = [*bug_blocks(report, columns), _fitted(remark_lines([*drills]), columns)]
    blocks += [_unconfirmed_lines(report, columns), _fitted(_accepted_lines(report), columns)]
    return _joined([*blocks, _fitted(summary_lines(report, html_path), columns)])


def brief(report: DrillReport, html_path: str = "", columns: int | None = None) -> str:
    """Return the short report: the bugs and a summary, without a line for each drill."""
    blocks = [*bug_blocks(report, columns, is_brief=True), _fitted(_brief_remarks(report), columns)]
    if report.has_failed:  # with its bugs accepted, the next run has time to confirm these
        blocks.append(_unconfirmed_lines(report, columns))
    return _joined([*blocks, _fitted(summary_lines(report, html_path), columns)])


def wrapped(text: str, columns: int | None) -> str:
    """Break a line between words to fit a terminal's `columns`, and indent its continuation."""
    if columns is None or len(text) <= columns:
        return text
    time = _STORY_TIME.match(text)
    indent = " " * (time.end() if time else len(text) - len(text.lstrip()) + 2)
    return textwrap.fill(
        text, columns, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False
    )


def _fitted(lines: Iterable[str], columns: int | None) -> list[str]:
    return [wrapped(each, columns) for each in lines]


def _joined(blocks: Iterable[Sequence[str]]) -> str:
    return "\n\n".join("\n".join(lines) for lines in blocks if lines)


def _without_allowed_duplicates(drill: DrillResult) -> DrillResult:
    kept = [each for each in drill.findings if (each.rule, each.level) != ("duplicated", "note")]
    return replace(drill, findings=kept)


def bug_blocks(
    report: DrillReport, columns: int | None = None, *, is_brief: bool = False
) -> list[list[str]]:
    """Return a block of lines for any error in the user's set-up, and one for each bug."""
    blocks = []
    if (problem := setup_problem(report)) is not None:
        facts = _circumstances(problem.example, is_brief)
        lines = _failure_lines(problem.example, facts, columns)
        blocks.append([wrapped(wording.SETUP_TITLE, columns), *lines])
    for number, bug in enumerate(report.bugs, 1):
        is_full = number <= FULL_FAILURES_MAX
        facts = _circumstances(bug.example, is_brief) if is_full else []
        places = wording.places_of(bug)
        is_told = places == [bug.example.name]
        seen = "" if is_told else f"Seen in {one_line(wording.names_text(places, PLACES_MAX))}."
        lines = _failure_lines(bug.example, facts, columns, seen, is_brief)
        lines += _pasted_lines(bug.to_accept, bug.to_keep, columns, is_brief)
        blocks.append([wrapped(wording.bug_title(report, number), columns), *lines])
    return blocks


def failure_text(drill: DrillResult) -> str:
    """Describe one failure in full, without reference to other drills."""
    lines = _failure_lines(drill, _circumstances(drill))
    return "\n".join([*lines, *_pasted_lines(drill.to_accept, drill.to_keep, columns=None)])


def remark_lines(drills: Sequence[DrillResult]) -> list[str]:
    """Describe the warnings and notes of drills, each once."""
    remarks = wording.remarks_in(drills)
    lines = []
    for each in remarks[:REMARKS_MAX]:
        names = one_line(wording.names_text(each.drills))
        lines.append(f"{wording.level_text(each.finding).capitalize()} in {names}:")
        lines += _indented([*_finding_lines(each.finding), *filter(None, [each.finding.doubt])])
    if rest := len(remarks[REMARKS_MAX:]):
        lines.append(f"and {count_text(rest, 'more warning or note', 'more warnings or notes')}")
    return lines


def _brief_remarks(report: DrillReport) -> list[str]:
    """Give the baseline run's results, the warnings and the accepted failures, in a line each."""
    # The user must see what the results are compared with.
    baseline = (each for each in report.drills if (each.name, each.result) == (BASELINE.name, "ok"))
    lines = [f"Baseline run: {one_line(each.reason)}" for each in baseline if each.reason]
    remarks = wording.remarks_in(report.drills)
    warnings = [each for each in remarks if each.finding.level == "warning"]
    # Harm to the results matters more than what the checker fears.
    warnings.sort(key=lambda e: (not e.finding.doubt, e.finding.rule not in wording.OWN_RULES))
    for each in warnings[:BRIEF_WARNINGS_MAX]:
        names, seen = one_line(wording.names_text(each.drills)), each.finding.sightings
        harm = replace(each.finding, message=each.finding.message.removesuffix(seen))
        level = wording.level_text(harm).capitalize()
        lines.append(f"{level} in {names}: {_short(wording.finding_title(harm))}{seen}")
    if rest := len(warnings[BRIEF_WARNINGS_MAX:]):
        lines.append(f"--verbose shows {count_text(rest, 'more warning')}.")
    for entry in report.accepted:
        title = accepted_title(entry).removesuffix(".")
        lines.append(f"Accepted: {title}. {accepted_state_text(entry)}")
    return lines


def _short(text: str) -> str:
    """Truncate a long text at the end of a word. The full report prints all of it."""
    text = printable(text)
    if len(text) <= REASON_CHARACTERS_MAX:
        return text
    return text[:REASON_CHARACTERS_MAX].rsplit(" ", 1)[0].rstrip(",.:;") + "..."


def _pasted_lines(accept: str, keep: str, columns: int | None, is_brief: bool = False) -> list[str]:
    tables = {wording.TO_ACCEPT: accept, wording.TO_KEEP: keep}
    if is_brief:
        aims = {"accept it with your reason": accept, "try it in every run": keep}
        tables = {TO_PASTE.format(", or to ".join(e for e in aims if aims[e])): accept + keep}
    return [e for title, text in tables.items() for e in _table_lines(title, text, columns, "  ")]


def _table_lines(title: str, text: str, columns: int | None, indent: str = "") -> list[str]:
    """List TOML under a title. Only the title is wrapped, since the user will paste the rest."""
    lines = [indent + printable(each) for each in text.split("\n") if each]
    return _listed(wrapped(indent + title, columns), lines)


def _unconfirmed_lines(report: DrillReport, columns: int | None) -> list[str]:
    drills = [e for e in report.drills if e.to_accept and e.result != "failed"][:REMARKS_MAX]
    names = one_line(wording.names_text([each.name for each in drills]))
    tables = "".join(each.to_accept for each in drills)
    return _table_lines(wording.TO_ACCEPT_UNCONFIRMED.format(names), tables, columns)


def _accepted_lines(report: DrillReport) -> list[str]:
    lines = []
    for each in report.accepted:
        facts = [f"Reason: {one_line(each.reason)}", accepted_state_text(each)]
        lines += [accepted_title(each), *_indented(facts)]
    return _listed("Accepted failures:", lines)


def _failure_lines(
    drill: DrillResult,
    circumstances: Sequence[str],
    columns: int | None = None,
    seen: str = "",
    is_brief: bool = False,
) -> list[str]:
    errors = wording.errors_in(drill)
    lines = [] if errors else [one_line(drill.reason)]
    for each in errors[:FINDINGS_MAX]:
        lines += _finding_lines(each, is_brief)
    if len(errors) > FINDINGS_MAX:
        lines.append(f"and {count_text(len(errors) - FINDINGS_MAX, 'more error')}")
    evidence = f"{seen} {wording.confirmation_of(drill)}".strip()
    lines += filter(None, [*circumstances, evidence])
    lines = [f"{one_line(drill.name)} FAILED. {one_line(drill.fault)}", *_indented(lines)]
    remarks = _fitted(_indented(map(one_line, drill.on_accepting)), columns)
    # The command is never cut or wrapped, since it would then be another one.
    return [*_fitted(lines, columns), f"  Rerun it: {printable(drill.repeat)}", *remarks]


def _finding_lines(finding: DrillFinding, is_brief: bool = False) -> list[str]:
    title = wording.finding_title(finding)
    results = [] if is_brief else wording.result_lines(finding, RESULTS_MAX)
    if finding.story:
        story = [one_line(finding.headline), *_indented(_story_lines(finding.story))]
        others = results if finding.count > 1 else []  # the title has the first
        return [*story, *_advice_lines(finding), title, *_indented(others)]
    if finding.level == "note" and finding.rule in wording.OWN_RULES:  # it is no mistake
        return [title, *_indented([_with_id(finding.cause, finding)])]
    return [title, *_indented([*results, *_advice_lines(finding)])]


def _story_lines(story: Sequence[StoryLine]) -> list[str]:
    times = ["" if each.time is None else f"{each.time:.2f} s" for each in story]
    width = max(map(len, times))
    return [
        f"{time:>{width}}  {one_line(each.text)}{FAULT_MARK * each.is_fault}"
        for time, each in zip(times, story, strict=True)
    ]


def _advice_lines(finding: DrillFinding) -> list[str]:
    lines = []
    if finding.library_bug:
        lines.append(_with_id(finding.library_bug, finding))
    elif finding.cause:
        label = "Likely mistake: " if finding.rule in wording.OWN_RULES else ""
        lines.append(label + _with_id(finding.cause, finding))
    elif wording.is_unexplained(finding):
        lines.append(_with_id("The cause is unknown.", finding))
    if finding.fix:
        lines.append(f"Fix: {one_line(finding.fix)}")
    return lines


def _with_id(sentence: str, finding: DrillFinding) -> str:
    return one_line(sentence) + (f" [{one_line(finding.id)}]" if sentence and finding.id else "")


def _circumstances(drill: DrillResult, is_brief: bool = False) -> list[str]:
    has_story = any(each.story for each in wording.errors_in(drill))
    faults = [] if has_story else first_of(drill.faults, FAULTS_MAX)
    lines = _listed("The application was put through this:", faults)
    if wording.needs_output(drill):
        shown_max = BRIEF_LINES_MAX if is_brief and has_story else OUTPUT_LINES_MAX
        lines += _listed("The end of its output:", wording.output_lines(drill, shown_max))
    return lines


def _listed(title: str, lines: Sequence[str]) -> list[str]:
    return [title, *_indented(lines)] if lines else []


def _indented(lines: Iterable[str]) -> list[str]:
    return [f"  {each}" for each in lines]
