"""The runner of programs returns what a drill has reported."""

import sys
from contextlib import nullcontext

from tests.interop import runner


def test_a_failed_drill_returns_its_status_and_its_report():
    failing = [sys.executable, "-c", "raise SystemExit('the key of the caller')"]
    run = runner.drill(lambda **_: nullcontext({"command": []}), capture=True, command=failing)

    assert "the key of the caller" in run.output
    assert runner.status_of({"failing": run}) != 0
    assert run.report.drills[0].name == "baseline"
