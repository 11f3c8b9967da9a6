"""On a simulated Windows the plugin is harmless, and whatever needs a broker points to WSL."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

WINDOWS = {
    "PYTHONPATH": str(Path(__file__).parents[2] / "sim" / "systems"),
    "KBROKER_TEST_SYSTEM": "windows",
    "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
}
USERS_TESTS = """
import pytest
from kbroker.cli import COMMANDS, main
from kbroker.testing import BrokerFailed, broker, cluster

def test_fixture(kafka):
    pass

def test_library():
    for start in (broker, cluster):
        for in_process in (False, True):
            with pytest.raises(BrokerFailed, match="WSL"), start(in_process=in_process):
                pass

def test_local_commands(capsys):
    for words in ("serve --listen=127.0.0.1:0", "run -- true", "cluster start --port=0", "stop"):
        assert main(words.split()) == 1
        (sentence,) = capsys.readouterr().err.splitlines()
        assert "WSL" in sentence

def test_every_command(capsys):
    for name in COMMANDS:
        assert main([name, "--help"]) == 0 or "WSL" in capsys.readouterr().err
    assert main(["cluster", "status", "--help"]) == 0
"""


@pytest.mark.slow
def test_on_windows_only_tests_that_use_the_broker_fixture_fail_with_a_short_message(tmp_path):
    (tmp_path / "test_user.py").write_text(USERS_TESTS)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "kbroker.pytest_plugin"],
        cwd=tmp_path,
        env=os.environ | WINDOWS,
        capture_output=True,
        text=True,
        timeout=120,
    )
    assert "= 3 passed, 1 error" in done.stdout, done.stdout + done.stderr
    assert "_\nWindows cannot run" in done.stdout
