"""`kbroker drill` kills, stops, freezes and doubles one service of docs/examples/compose."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from kbroker.drills.example import system

from .engine import PACKAGING, require

pytestmark = pytest.mark.full

COMPOSE = PACKAGING.parents[1] / "docs/examples/compose"
CRASH = "orders:commit+reset+sigkill"
HARMLESS = [f"payments:write+{each}" for each in ("sigterm", "freeze", "second-instance")]


def test_a_compose_system_shows_its_one_bug_and_leaves_no_container(engine, tmp_path):
    require("docker-compose")
    for each in (Path(system.__file__).parent, COMPOSE):
        shutil.copytree(each, tmp_path, dirs_exist_ok=True)
    options = tmp_path / "compose.toml"
    podman = f"podman --url {engine.url} kill"
    options.write_text(options.read_text().replace("docker kill", podman))
    command = [
        *(sys.executable, "-m", "kbroker", "drill", "--options", options.name),
        *("--json", "report.json", "--only", ",".join([*HARMLESS, CRASH])),
    ]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=900)

    assert done.returncode == 65, done.stdout + done.stderr
    drills = {e["name"]: e for e in json.loads((tmp_path / "report.json").read_text())["drills"]}
    results = {name: each["result"] for name, each in drills.items()}
    assert results == dict.fromkeys(["baseline", *HARMLESS], "ok") | {CRASH: "failed"}, done.stdout
    assert drills[CRASH]["findings"][0]["service"] == "payments"
    assert engine.podman("ps", "--all", "--quiet").stdout == ""
