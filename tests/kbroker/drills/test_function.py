import errno
import inspect
import logging
import sys
from contextlib import closing
from pathlib import Path

import pytest

from kbroker.broker.log_dirs import error_log
from kbroker.drills import example
from kbroker.drills.function import drill
from kbroker.drills.options import DECLARED
from kbroker.drills.report_types import Accepted
from kbroker.harness.control.agent.disk import ControlledDisk
from kbroker.harness.control.errors import InvalidArgument
from kbroker.storage.disk.interface import DiskFull, disk_error

from .reports.outcomes import report

SEED = Path(example.__file__).with_name("orders.jsonl")


def test_the_function_has_one_parameter_for_each_declared_option():
    parameters = inspect.signature(drill).parameters
    names = list(parameters)
    own = {*names[: names.index("nodes")]} - {"command", "on_progress", "accept", "keep"}
    declared = {each.keyword or each.name: each for each in DECLARED.values()}
    assert own == declared.keys()
    for name, option in declared.items():
        assert not option.is_given(parameters[name].default), name
        for choice in getattr(option.form, "values", ()):
            assert repr(choice) in str(parameters[name].annotation)


def test_the_command_that_repeats_a_drill_has_the_arguments_that_one_drill_needs(options_of_drill):
    asked = {"links": {"db": "localhost:1"}, "inputs": ("a", "b"), "expect": "at-least-once"}
    options = options_of_drill(["x"], service=True, budget=0, jobs=2, nodes=3, **asked)
    assert " ".join(options.repeat) == (
        "kbroker drill --service --link db=localhost:1 --input a --input b --nodes 3"
    )
    assert (options.links, options.budget_s) == ({"db": ("localhost", 1)}, 0)
    with pytest.raises(InvalidArgument, match="inputs='a' is not a list"):
        drill(["x"], service=True, inputs="a")


def test_only_the_baseline_run_logs_warnings_and_the_level_is_restored(monkeypatch, caplog):
    log = logging.getLogger("kbroker.controller.active")

    async def run_drills(options, on_result):
        log.warning("a setting is ignored")
        on_result(None)
        log.warning("fenced broker 1")
        return report()

    monkeypatch.setattr("kbroker.drills.runner.run_drills", run_drills)
    drill(["x"])
    log.warning("afterwards")
    assert caplog.messages == ["a setting is ignored", "afterwards"]


def test_a_disk_that_a_drill_has_filled_logs_no_error(monkeypatch, caplog, tmp_path):
    disk, path = ControlledDisk(is_temporary=True), str(tmp_path / "0.log")
    disk.is_full, real = True, disk_error(path, OSError(errno.ENOSPC, "It is really full"))
    with closing(disk.open(path, create=True)) as file, pytest.raises(DiskFull) as simulated:
        file.append(b"x")

    async def run_drills(options, on_result):
        on_result(None)
        for each in (simulated.value, real):
            error_log.log.error("%s", each)
        return report()

    monkeypatch.setattr("kbroker.drills.runner.run_drills", run_drills)
    drill(["x"])
    error_log.log.error("%s", simulated.value)
    assert caplog.messages == [str(real), str(simulated.value)]


def test_the_tables_of_an_options_file_are_taken_as_dictionaries(options_of_drill):
    entry = {"reason": "known", "harm": "lost", "scenarios": ["db.2+reset"]}
    known = {"accept": [entry], "keep": [{"scenarios": ["db.1+down, db.2+reset"]}]}
    options = options_of_drill(["x"], service=True, seed=SEED, links={"db": "localhost:1"}, **known)
    assert (options.accepted, options.kept) == ([Accepted(**entry)], ["db.1+down,db.2+reset"])
    with pytest.raises(InvalidArgument, match="accept must be a list of tables"):
        drill(["x"], service=True, seed=SEED, accept=entry)
    with pytest.raises(InvalidArgument, match=r"keep.. is only for a service"):
        drill(["x"], keep=[{"scenarios": ["commit+sigkill"]}])


def test_the_report_has_no_password_of_the_environment(monkeypatch):
    monkeypatch.setenv("DB_PASSWORD", "hunter2")
    got = drill([sys.executable, "-c", "import sys; sys.exit(sys.argv[1])", "hunter2"])
    assert got.drills[0].output.strip() == "[hidden]"
    assert "hunter2" not in repr(got)


def test_the_text_of_a_report_has_the_failure_and_ends_with_the_summary():
    got = drill([sys.executable, "-c", "import sys; sys.exit('no luck')"])
    failure, summary = str(got).split("\n\n")
    assert "no luck" in failure
    assert summary.startswith("FAILED: a problem of the set-up")
