"""A run leaves out only the tests that are marked as long, and says so."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

CONFTEST = """
from .tiers import Tiers

def pytest_configure(config):
    config.pluginmanager.register(Tiers())
"""
SUITE = """
import pytest

@pytest.mark.parametrize("seed", range(9))
def test_table(seed): ...

@pytest.mark.slow_seeds
@pytest.mark.parametrize("seed", range(3))
def test_seeds(seed): ...

@pytest.mark.slow
def test_slow(): ...

@pytest.mark.slow
@pytest.mark.full
def test_full(): ...
"""
SLOW = "Left out 3 tests marked `slow`. Run them with: pytest -n auto -m 'slow and not full'"
FULL = "Left out 1 tests marked `full`. Run them with: .ci/full"
JAVA = "Left out the tests that need Java and more. Run them with: .ci/run"


@pytest.mark.parametrize(
    ("options", "passed", "left_out"),
    [
        ([], 10, [SLOW, FULL, JAVA]),
        pytest.param(["-p", "xdist", "-n2"], 10, [SLOW, FULL, JAVA], marks=pytest.mark.slow),
        (["tests"], 13, [FULL]),
        (["-m", "slow and not full"], 3, []),
    ],
)
def test_a_run_counts_the_tests_that_it_leaves_out(
    options, passed, left_out, tmp_path, monkeypatch
):
    folder = tmp_path / "tests"
    folder.mkdir()
    shutil.copy(Path(__file__).with_name("tiers.py"), folder)
    (folder / "__init__.py").touch()
    (folder / "conftest.py").write_text(CONFTEST, "utf-8")
    (folder / "test_suite.py").write_text(SUITE, "utf-8")
    (tmp_path / "pytest.ini").write_text("[pytest]\ntestpaths = tests\nmarkers = full\n")
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")

    command = [sys.executable, "-m", "pytest", "-q", "--strict-markers", *options]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)

    assert re.search(rf"^{passed} passed", done.stdout, re.M), done.stdout
    assert re.findall(r"^Left out.*", done.stdout, re.M) == left_out
