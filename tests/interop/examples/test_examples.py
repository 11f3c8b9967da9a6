"""The pytest example passes against a built wheel. ../libraries runs the other examples."""

import shutil
import sys
from pathlib import Path

import pytest

from kbroker.compat.checking import CHECKS
from tests.interop.installs.__main__ import ROOT, SOURCES, Install, _copy

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def install(tmp_path_factory):
    work = tmp_path_factory.mktemp("examples")
    _copy(SOURCES, work / "clone")
    project = shutil.copytree(ROOT / "docs" / "examples", work / "project")
    made = Install(Path(sys.executable), work / "venv", project)
    made.run(sys.executable, "-m", "pip", "wheel", "--no-deps", "-w", work, work / "clone")
    (wheel,) = work.glob("*.whl")
    made.pip_install(wheel, "pytest", "confluent-kafka")
    return made


def test_the_pytest_example_passes_its_tests(install):
    option = "--kafka-check" if CHECKS.is_on else ""
    assert "1 passed" in install.run("sh", "-c", f"cd pytest && pytest {option}")
