"""A broker on Windows differs from Apache Kafka only as one on Linux does."""

import json
import subprocess
import sys

import pytest

from .supplies import REPOSITORY

pytestmark = pytest.mark.full


def test_the_compatibility_suite_finds_only_the_differences_of_the_baseline(
    windows_broker, tmp_path
):
    broker = windows_broker({"group.initial.rebalance.delay.ms": "0"})
    broker.start()
    report = tmp_path / "report.json"
    command = [sys.executable, "-m", "kbroker", "compat", "--bootstrap", broker.bootstrap]
    command += ["--baseline", REPOSITORY / "compat/kbroker-baseline.toml", "--report", report]

    done = subprocess.run(
        [*command, "--disposable", "--timeout", "1200"], capture_output=True, text=True, check=False
    )

    assert done.returncode == 0, done.stdout[-8000:] + done.stderr[-2000:]
    counts = json.loads(report.read_text())["totals"]
    print(counts)
    assert counts["equal"] > 2500
    assert broker.stop() == 0
