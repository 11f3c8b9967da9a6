"""`kbroker drill` kills, stops and freezes a service that runs in a container."""

import json
import shlex
import subprocess
import sys

import pytest

from tests.interop.drills.services import write_seed

from .engine import IMAGE

pytestmark = pytest.mark.full

DRILLS = ("crash-before-commit", "deployment", "zombie")
# It prints each record before it commits it, so it may repeat records but loses none.
CONSUMER = (
    "exec kafka-console-consumer --bootstrap-server $KAFKA_BOOTSTRAP_SERVERS --topic orders "
    "--group billing --from-beginning >>/work/results"
)


def test_a_service_in_a_container_gets_its_signals_and_is_gone_afterwards(engine, tmp_path):
    podman = f"podman --url {engine.url}"
    service = (
        f"exec {podman} run --rm --name billing-$KBROKER_DRILL_INSTANCE --network host "
        f"--user 0 -v $PWD:/work -e KAFKA_BOOTSTRAP_SERVERS {IMAGE} sh -c {shlex.quote(CONSUMER)}"
    )
    command = [
        *(sys.executable, "-m", "kbroker", "drill", "--service", "--json", "report.json"),
        *("--seed", write_seed(tmp_path), "--only", ",".join(DRILLS)),
        *("--setup", ": >results", "--results", "cat results"),
        *("--signal-command", f"{podman} kill -s {{signal}} billing-{{instance}}"),
        *("--", "sh", "-c", service),
    ]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=900)

    assert done.returncode == 0, done.stdout + done.stderr
    drills = json.loads((tmp_path / "report.json").read_text())["drills"]
    results = {each["name"]: each["result"] for each in drills}
    assert results == dict.fromkeys(("baseline", *DRILLS), "ok"), done.stdout
    assert engine.podman("ps", "--quiet").stdout == ""
