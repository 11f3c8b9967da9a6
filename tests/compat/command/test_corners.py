"""Rare cases of the command: uneven lists, a full disk, and the progress at a terminal."""

import io
import sys

import pytest

from kbroker.compat.command import plan, progress
from kbroker.compat.command.fairness import differing_fields
from kbroker.compat.reports.results import Check, Outcome

from .scripted import Clock

DIFFERENT = Check("a", "", Outcome.DIFFERENT)


def test_lists_of_different_lengths_or_without_names_are_not_reordered():
    first, second = {"name": "a"}, {"name": "b"}
    for expected, actual in [([first], [second, first]), ([1, 2], [2, 1])]:
        aligned, fields = differing_fields(expected, actual)
        assert aligned == actual
        assert [one.path for one in fields if "order" in one.path] == []
        assert fields


def test_an_event_that_is_written_only_in_part_is_an_error(tmp_path, monkeypatch):
    one = plan.RunPlan(folder=tmp_path, release="4.4", areas=[], words=[])
    plan.Events(one)
    with monkeypatch.context() as patch:
        patch.setattr(plan.os, "write", lambda _, line: len(line) - 1)
        with pytest.raises(OSError, match="is full"):
            one.emit(plan.DONE, [])


def test_a_pipe_gets_a_line_at_the_first_result_and_then_every_ten_seconds(monkeypatch, capsys):
    monkeypatch.setattr(progress, "time", clock := Clock())
    with progress.progress() as shown:
        for clock.now in (0, 1, 10.5, 11, 20.5):
            shown.count([DIFFERENT] * int(clock.now), 20)
            shown.show("a, b, c, d")
    lines = [f"{n} of 20 checks done, {n} different; waiting for a, b and 2 more" for n in (1, 11)]
    assert capsys.readouterr().err.splitlines() == lines


class Terminal(io.StringIO):
    def isatty(self):
        return True


def test_a_terminal_gets_a_bar_with_the_counts_which_is_erased_at_the_end(monkeypatch):
    monkeypatch.setenv("TERM", "xterm")
    for variable in ("TTY_COMPATIBLE", "TTY_INTERACTIVE", "FORCE_COLOR", "COLUMNS"):
        monkeypatch.delenv(variable, raising=False)
    monkeypatch.setattr(sys, "stderr", terminal := Terminal())
    with progress.progress() as shown:
        shown.count([DIFFERENT, DIFFERENT, Check("b", "")], 7)
        shown.show("test_a[red]")
    assert "3/7" in terminal.getvalue()
    assert "2 different; waiting for test_a[red]" in terminal.getvalue()
    assert terminal.getvalue().endswith("\x1b[2K")
