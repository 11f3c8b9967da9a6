"""A started broker's output is kept within bounds, and without passwords."""

import math
import tempfile

import pytest

from kbroker.compat.command import output
from kbroker.compat.command.redacting import redact
from kbroker.compat.reports.results import Check, Difference, Run


def printed(*processes, secrets=()):
    found = output.Output(secrets)
    for data in processes:
        with found.pipe() as pipe:
            pipe.write(data)
        found.drain()
    return found


def run_with(*differences):
    return Run(
        target="", reference="", command=[], checks=[Check("a", "", differences=[*differences])]
    )


@pytest.fixture(autouse=True)
def _patient_drain(monkeypatch):
    monkeypatch.setattr(output, "DRAIN_S", 120)


@pytest.mark.parametrize(
    ("line", "kept"),
    [
        (b"login of ann with hunter2", "login of ann with [hidden]"),
        (b"key line two", "key [hidden]"),
        (b"ssl.key.password = abc next", "ssl.key.password = [hidden] next"),
        (b'{"Client_Secret": "a b", "n": 1}', '{"Client_Secret": [hidden], "n": 1}'),
        (b"\x1b[3mpassword\x1b[0m\x1b[2m=\x1b[0mabc", "password=[hidden]"),
        (b"wrong password for \xff\r", "wrong password for \ufffd"),
    ],
)
def test_the_logins_secrets_and_the_values_of_passwords_are_hidden(line, kept):
    assert printed(line, secrets=["line one\n\nline two", "hunter2"]).between() == [kept]


@pytest.mark.parametrize("limit", ["LINES_MAX", "CHARACTERS_MAX"])
def test_the_oldest_lines_are_dropped_at_a_limit_and_the_note_says_so(monkeypatch, tmp_path, limit):
    monkeypatch.setattr(output, limit, 4)
    printed(b"1\n2\n3\n", b"4\n5\n6").add_to(run := run_with(), path := tmp_path / "log")
    assert path.read_text() == "3\n4\n5\n6\n"
    assert run.notes == [f"The broker's output is in {path}, without its first 2 lines."]


ROUTINE = [f"INFO served request {number}" for number in range(6)]
REASON = ["conn.go:12: closing the connection", "\tat fetch.go:34"]


@pytest.mark.parametrize(
    ("lines", "shown"),
    [(REASON + ROUTINE, REASON), (ROUTINE, ROUTINE), (REASON + ROUTINE[:3], REASON + ROUTINE[:3])],
)
def test_routine_lines_do_not_crowd_out_a_reason(tmp_path, lines, shown):
    run = run_with(Difference(step="", during=(0, math.inf)))
    printed("\n".join(lines).encode()).add_to(run, tmp_path / "log")
    assert list(run.checks[0].differences[0].output) == shown


def test_a_run_without_a_report_keeps_the_log_in_a_temporary_file(monkeypatch, tmp_path):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    printed(b"").add_to(run := run_with(), None)
    printed(b"up\n").add_to(run, None)
    (path,) = tmp_path.iterdir()
    assert (path.read_text(), run.notes) == ("up\n", [f"The broker's output is in {path}."])


def test_a_log_that_cannot_be_written_does_not_cost_the_report(tmp_path):
    printed(b"up\n").add_to(run := run_with(), tmp_path)
    assert "could not be kept" in run.notes[0]


def test_a_report_shows_no_foreign_names_from_the_log():
    run = run_with(Difference(step="", output=("rolled orders-0 for billing. reorders",)))
    redact(run, [], {"orders", "billing"})
    assert run.checks[0].differences[0].output == ("rolled [foreign] for [foreign]. reorders",)


@pytest.mark.parametrize(("after_s", "shown"), [(0.01, ("why",)), (1, ())])
def test_a_line_just_after_the_response_is_shown(monkeypatch, tmp_path, after_s, shown):
    monkeypatch.setattr(output.time, "monotonic", lambda: 2 + after_s)
    printed(b"why").add_to(run := run_with(Difference(step="", during=(1, 2))), tmp_path / "log")
    assert run.checks[0].differences[0].output == shown
