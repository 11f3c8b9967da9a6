import json
import os
from pathlib import Path

import pytest

from kbroker.drills.function import drill
from kbroker.drills.report_types import DrillReport
from tests.kit.processes import processes, processes_with


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MARK", str(tmp_path))
    lines = [{"topic": name, "partitions": 3} for name in ("orders", "invoices", "retries")]
    lines += [{"topic": "orders", "key": f"c{n % 6}", "value": '{"id": {{id}}}'} for n in range(30)]
    Path("seed.jsonl").write_text("".join(f"{json.dumps(each)}\n" for each in lines))
    yield tmp_path
    monkeypatch.delenv("MARK")  # or ps would find itself
    # The nodes of a cluster are forks of the fixtures' template, which lasts as long as the tests.
    templates = {e.pid for e in processes() if e.parent == os.getpid() and "template" in e.command}
    assert not set(processes_with(f"MARK={tmp_path}")) - templates


@pytest.fixture
def marked(tmp_path, monkeypatch):
    """An environment whose processes the test can find, none of which may outlive it."""
    monkeypatch.chdir(tmp_path)
    yield {"PATH": os.environ["PATH"], "MARK": str(tmp_path)}
    assert not processes_with(f"MARK={tmp_path}")


@pytest.fixture
def options_of_drill(monkeypatch):
    """Return a function that gives the options for the arguments of `drill`, and runs nothing."""

    async def run_drills(options, _):
        given.append(options)
        return DrillReport(command=options.command, is_service=False, drills=[])

    def options_of(*arguments, **keywords):
        drill(*arguments, **keywords)
        return given.pop()

    given = []
    monkeypatch.setattr("kbroker.drills.runner.run_drills", run_drills)
    return options_of
