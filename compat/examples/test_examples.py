"""Each example passes against a built wheel, outside the checkout, as its first line says."""

import shutil
import sys
from pathlib import Path

import pytest

from compat.installs.__main__ import ROOT, SOURCES, Install, _copy

pytestmark = pytest.mark.full

RUN = "kbroker run --control 127.0.0.1:0 --topic orders --"


@pytest.fixture(scope="module")
def install(tmp_path_factory):
    work = tmp_path_factory.mktemp("examples")
    _copy(SOURCES, work / "clone")
    project = shutil.copytree(ROOT / "docs" / "examples", work / "project")
    made = Install(Path(sys.executable), work / "venv", project)
    made.run(sys.executable, "-m", "pip", "wheel", "--no-deps", "-w", work, work / "clone")
    (wheel,) = work.glob("*.whl")
    made.pip_install(wheel, "pytest", "confluent-kafka")
    refusal = made.run("sh", "-c", f"! {RUN} true 2>&1")
    made.run("sh", "-ec", refusal.split("needs the extra web. Install it: ")[1])
    return made


@pytest.mark.parametrize(
    ("folder", "command", "passed"),
    [
        pytest.param("pytest", "pytest", "1 passed", id="pytest"),
        pytest.param("junit", f"{RUN} mvn -B -ntp test", "Tests run: 1, Failures: 0", id="junit"),
    ],
)
def test_each_shipped_example_project_passes_its_tests(install, folder, command, passed):
    assert passed in install.run("sh", "-c", f"cd {folder} && {command}")
