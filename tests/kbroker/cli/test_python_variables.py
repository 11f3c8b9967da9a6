"""The variables that a CI job sets for its own Python break no command."""

import json
import os
import subprocess

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.local.interpreter import kbroker_command
from tests.kit.processes import python

pytestmark = pytest.mark.slow

# Several at once, since each row starts many processes. PYTHONHOME, PYTHONPLATLIBDIR and PYTHON_GIL
# are missing: with a wrong value, Python itself does not start.
ROWS = {
    "without-docstrings": "OPTIMIZE=2 INSPECT=1 SAFEPATH=1 NOUSERSITE=1 HASHSEED=0 UNBUFFERED=1 "
    "STARTUP=missing PATH=missing USERBASE=missing BREAKPOINT=0 CASEOK=1 _CPU_COUNT=1 _COLORS=1",
    "strict": "DEVMODE=1 WARNINGS=error WARNDEFAULTENCODING=1 INTMAXSTRDIGITS=640 FAULTHANDLER=1 "
    "ASYNCIODEBUG=1 MALLOC=malloc UTF8=0 COERCECLOCALE=0 IOENCODING=ascii:strict TZPATH=",
    "verbose": "VERBOSE=1 PROFILEIMPORTTIME=1 MALLOCSTATS=1 DEBUG=1 UTF8=1 NODEBUGRANGES=1 "
    "DONTWRITEBYTECODE=1 _FROZEN_MODULES=off",
}
CLIENT = """
from urllib.request import Request, urlopen
from kbroker.cli import COMMANDS, main
from kbroker.testing import broker
statuses = [main([each, "--help"]) for each in COMMANDS] + [main(["control", "status"])]
login = {"Authorization": "Bearer " + os.environ["KBROKER_CONTROL_TOKEN"]}
urlopen(Request(os.environ["KBROKER_CONTROL_URL"] + "/openapi.json", headers=login)).close()
broker().start().stop()
os._exit(7 + sum(statuses))
"""


@pytest.fixture(params=ROWS)
def options(request, tmp_path):
    """Provide the options of a process, and check that it prints no traceback."""
    variables = dict(f"PYTHON{each}".split("=") for each in ROWS[request.param].split())
    with open(tmp_path / "errors", "wb") as errors:
        yield {"env": {**os.environ, **variables}, "stdout": subprocess.PIPE, "stderr": errors}
    assert (tmp_path / "errors").read_bytes().partition(b"Traceback")[2][:2000] == b""


def test_commands_and_test_brokers_work(options):
    command = kbroker_command("run", "--control=0", "--", *python(CLIENT))
    assert subprocess.run(command, input=b"", timeout=2 * TIMEOUT_S, **options).returncode == 7


def test_the_host_starts_a_broker(options):
    with subprocess.Popen(kbroker_command("host"), stdin=subprocess.PIPE, **options) as host:
        host.stdin.write(b'{"id": 1, "method": "start"}\n')
        host.stdin.flush()
        host.stdout.readline()
        assert "result" in json.loads(host.stdout.readline())
    assert host.returncode == 0


def test_a_detached_start_is_ready_in_an_encoding_with_a_byte_order(shell, tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONIOENCODING", "UTF16")
    command = kbroker_command("serve", "--detach", "--port=0", f"--data={tmp_path}")
    done = subprocess.run(command, capture_output=True, timeout=TIMEOUT_S)
    shell.run("stop", f"--data={tmp_path}")
    assert done.stdout.decode("utf-16").startswith("ready: ")
