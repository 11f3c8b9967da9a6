"""Checks what holds for the summary of any run."""

import re

from kbroker.cli.drill import exit_status
from kbroker.drills.reports.summary import summary_lines
from kbroker.drills.reports.text import brief, details

PRIVATE_WORDS = re.compile(r"\b(moment|account|untried|repeat)s?\b", re.IGNORECASE)
WITHOUT_SCENARIOS = ("BASELINE PASSED", "NOT TESTED")
PROMISE_LINE = re.compile(r"  (\w.{13}) (held so far|held|not checked|UNPROVEN|BROKEN)\b.*")


def states_in(outcome):
    found = filter(None, map(PROMISE_LINE.fullmatch, summary_lines(outcome)))
    return {each[1].strip(): each[2] for each in found}


def check_summary(outcome):
    """Assert what holds for the summary of any run."""
    lines, status, states = summary_lines(outcome), exit_status(outcome), states_in(outcome)
    is_failing = not {"BROKEN", "UNPROVEN"}.isdisjoint(states.values())
    assert is_failing == outcome.has_failed
    if status > 128:
        assert lines[0].startswith("INTERRUPTED")
        assert "held" not in states.values()
    elif status == 75:
        assert lines[0].startswith("INCONCLUSIVE")
    else:
        assert lines[0].startswith("FAILED" if status else ("PASSED", *WITHOUT_SCENARIOS))
        assert is_failing == (status == 65)
    if status == 1 or lines[0].startswith(WITHOUT_SCENARIOS):
        assert set(states.values()) == {"not checked"}
    if status < 128:
        assert any(each.startswith("Next: ") for each in lines)
    assert states.keys() >= {*outcome.promised, *(each.name for each in outcome.promises)}
    with_file = summary_lines(outcome, "r.html")
    assert max(len(lines), len(with_file)) <= 15
    assert "--report" not in " ".join(with_file)
    assert (f"--order {outcome.order}" in with_file[-2]) == (outcome.order is not None)
    assert max(map(len, lines)) <= 80
    assert not PRIVATE_WORDS.search(" ".join(lines))
    for form in (brief, details):
        assert form(outcome).endswith("\n".join(lines))
