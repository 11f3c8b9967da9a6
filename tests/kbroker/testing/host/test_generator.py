"""The generator of the libraries refuses stale files."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[4]


def generate(root, *options):
    command = [sys.executable, root / "packaging/generator", *options]
    done = subprocess.run(command, capture_output=True, text=True)
    return done.returncode, done.stdout + done.stderr


@pytest.fixture
def clone(tmp_path):
    ignored = shutil.ignore_patterns("image", "node_modules", "target")
    shutil.copytree(ROOT / "packaging", tmp_path / "packaging", ignore=ignored)
    shutil.copy(ROOT / "pyproject.toml", tmp_path)
    return tmp_path


def test_the_check_names_a_stale_file_and_the_checkout_has_no_other(clone):
    (clone / "packaging/go/generated_types.go").write_text("")

    said = "packaging/go/generated_types.go is stale. Run: python packaging/generator\n"
    assert generate(clone, "--check") == (1, said)
