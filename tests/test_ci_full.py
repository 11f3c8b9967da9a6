"""The scripts in `.ci` run what is named and report failures, and the mutants still apply."""

from __future__ import annotations

import builtins
import re
import shutil
import subprocess
import symtable
import sys
from importlib import import_module
from pathlib import Path

import pytest

from .sim import mutants

ROOT = Path(__file__).parents[1]
REPLACEMENTS = [*mutants.MUTANTS, *mutants.OF_CLEANINGS, *mutants.OF_DIRECTED_TESTS]
PARTS = """
part disk "logs"
part_disk() { check tests/disk; }
part network "frames"
part_network() { check_all tests/network; }
"""

on_linux = pytest.mark.skipif(sys.platform != "linux", reason="the bash of macOS is too old")


@on_linux
def test_only_the_named_parts_run_and_a_failed_one_fails_the_run(tmp_path):
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    (tmp_path / ".ci/parts").write_text(PARTS)
    (tmp_path / ".venv/bin").mkdir(parents=True)
    scripts = {"python": "", "pip": "", "pytest": 'echo "pytest $*"; [ "$2" != tests/disk ]'}
    for name, script in scripts.items():
        (tmp_path / ".venv/bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / ".venv/bin" / name).chmod(0o755)

    def run(*words):
        command = ["bash", tmp_path / ".ci/full", *words, "-k", "a"]
        done = subprocess.run(command, capture_output=True, text=True)
        return done.returncode, re.findall(r"^pytest .* (\S+) -k a$", done.stdout, re.M)

    assert run("network") == (0, ["tests/network"])
    assert run() == (1, ["tests/disk", "tests/network"])
    assert run("nework") == (2, [])


@on_linux
def test_a_step_stops_at_its_first_failure(tmp_path):
    (tmp_path / ".ci").mkdir()
    shutil.copy(ROOT / ".ci/step", tmp_path / ".ci")
    block = "<!-- command: {} -->\n```sh\n{}\n```\n".format
    (tmp_path / "README.md").write_text(block("start", "false\ntrue") + block("test", "true"))

    def run(step):
        done = subprocess.run(["bash", tmp_path / ".ci/step", step], capture_output=True, text=True)
        return done.returncode, re.findall(rf"^-- {step} (\w+)", done.stdout, re.M)

    assert run("readme-start") == (1, ["begins", "failed"])
    assert run("readme-test") == (0, ["begins", "passed"])

    # A step of several commands, whose first one fails: shellcheck lacks its files.
    (tmp_path / ".ci/lint").write_text("#!/bin/sh\n")
    (tmp_path / ".ci/lint").chmod(0o755)
    assert run("lint") == (1, ["begins", "failed"])


@pytest.mark.parametrize(
    ("paths", "passed", "remark"),
    [([], 1, "These were the core tests."), (["tests"], 3, "Left out 1 tests that .ci/full runs.")],
)
def test_slow_tests_run_only_with_a_path_and_the_run_says_what_it_left_out(
    paths, passed, remark, tmp_path
):
    (tmp_path / "tests/core").mkdir(parents=True)
    shutil.copy(ROOT / "tests/tiers.py", tmp_path)
    files = {
        "pytest.ini": "[pytest]\ntestpaths = tests/core\nmarkers = full\n  slow",
        "conftest.py": "from tiers import Tiers\n"
        "def pytest_configure(config): config.pluginmanager.register(Tiers())",
        "tests/test_other.py": "def test_other(): pass",
        "tests/core/test_core.py": "import pytest\ndef test_quick(): pass\n"
        "@pytest.mark.slow\ndef test_slow(): pass\n@pytest.mark.full\ndef test_full(): pass",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    command = [sys.executable, "-m", "pytest", "-q", *paths]
    shown = subprocess.check_output(command, cwd=tmp_path, text=True)
    assert f"\n{passed} passed" in shown
    assert remark in shown


def undefined_names(source: str) -> set[str]:
    """Return the global names that a module uses but does not define."""
    tables = [symtable.symtable(source, "mutant", "exec")]
    for table in tables:
        tables += table.get_children()
    used = {each.get_name() for table in tables for each in table.get_symbols() if each.is_global()}
    defined = {each.get_name() for each in tables[0].get_symbols() if each.is_local()}
    return {name for name in used - defined - set(dir(builtins)) if not name.startswith("__")}


def test_every_replacement_parses_and_uses_only_names_that_exist():
    """A broker turns a NameError into an error code, so such a mutant would count as found.

    tests/sim/test_mutants.py checks that the replaced text is there.
    """
    assert undefined_names("import a\ndef f(b):\n    return a, b, len, moved") == {"moved"}
    for mutant in REPLACEMENTS:
        source = (ROOT / mutant.file).read_text().replace(mutant.old, mutant.new)
        assert undefined_names(source) == set(), mutant.name
        for module, name in re.findall(r"from (kbroker\S+) import (\w+)", mutant.new):
            assert hasattr(import_module(module), name), mutant.name


def test_the_directed_test_of_every_mutant_exists():
    scenarios = "".join(path.read_text() for path in (ROOT / mutants.SCENARIOS).glob("test_*.py"))
    for scenario in filter(None, (mutant.scenario for mutant in REPLACEMENTS)):
        assert (ROOT / scenario).is_file() or f"def {scenario}" in scenarios, scenario


def test_every_raft_mutant_replaces_an_attribute_that_exists():
    for mutant in mutants.OF_THE_QUORUM:
        with mutant.at_work():
            pass


def test_a_mutant_that_fails_on_a_moved_name_does_not_count_as_found():
    mutant = mutants.MUTANTS[0]
    mutants.refuse_stale(mutant, "AttributeError: 'NoneType' object has no attribute 'result'")

    with pytest.raises(RuntimeError, match="no longer applies: NameError"):
        mutants.refuse_stale(mutant, "found after 1 seeds: NameError: name 'log' is not defined")
