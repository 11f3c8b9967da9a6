"""The options of `kbroker compat`, and what it passes on from the suite."""

import argparse
import sys
from pathlib import Path
from types import ModuleType

import pytest

from kbroker.cli import compat
from kbroker.cli.shared.streams.standard_streams import OutputError
from kbroker.common.inputs import UserError


def parsed(words):
    parser = argparse.ArgumentParser(exit_on_error=False)
    compat.add_arguments(parser)
    return parser.parse_args(words.split())


def test_by_default_all_short_and_harmless_checks_run_and_no_file_is_written():
    found = parsed("")
    assert (found.area, found.check, found.report) == ([], [], [])
    assert (found.list, found.long, found.disposable) == (False, False, False)
    assert (found.baseline, found.write_baseline) == (None, None)
    assert (found.timeout, found.request_timeout, found.at_once) == (900, 30, 12)


def test_selections_and_reports_may_be_repeated():
    found = parsed("--area a --area b --check c --check d --report e --report f --as 3.9")
    assert (found.area, found.check, found.release) == (["a", "b"], ["c", "d"], "3.9")
    assert found.report == [Path("e"), Path("f")]


def test_at_least_one_check_must_run_at_once():
    assert parsed("--at-once 1").at_once == 1
    with pytest.raises(argparse.ArgumentError, match="--at-once"):
        parsed("--at-once 0")


@pytest.fixture
def suite(monkeypatch):
    """Replace the suite's entry point, which needs no library then."""
    module = ModuleType("main")
    monkeypatch.setitem(sys.modules, "kbroker.compat.command.main", module)
    monkeypatch.setattr(compat, "LIBRARIES", ("pytest",))
    return module


def test_the_status_of_the_suite_is_the_commands(suite):
    suite.main = lambda arguments: arguments.at_once
    assert compat.run(parsed("--at-once 2")) == 2


def raising(error):
    def main(_arguments):
        raise error

    return main


@pytest.mark.parametrize("error", [UserError("no"), OutputError(OSError()), KeyboardInterrupt()])
def test_an_expected_error_passes_without_a_traceback(suite, capsys, error):
    suite.main = raising(error)
    with pytest.raises(type(error)) as raised:
        compat.run(parsed(""))
    assert (raised.value, capsys.readouterr().err) == (error, "")
