"""`.ci/full --due` finds the parts that a change needs, and the mutants still apply."""

from __future__ import annotations

import builtins
import os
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
run_suffices=(docs)
part disk "logs"
covers storage
part_disk() { check -n 2 --ignore=tests/disk/test_wire.py tests/disk; }
part network "frames"
covers wire
part_network() { check_all tests/disk/test_wire.py; }
"""
FILES = ("docs/a.md", "storage/log.py", "storage/index.py", "wire/frame.py", "wire/tags.py")
FILES += ("tests/disk/test_log.py", "tests/disk/test_wire.py", "unknown.py")

on_linux = pytest.mark.skipif(sys.platform != "linux", reason="the bash of macOS is too old")


class Checkout:
    """A repository with `.ci/full` and two parts, whose pytest fails for the part `disk`."""

    def __init__(self, folder):
        self.folder = folder
        shutil.copytree(ROOT / ".ci", folder / ".ci")
        (folder / ".ci/parts").write_text(PARTS)
        pytest_script = 'echo "pytest $*"; [ "$2" != -n ]'
        scripts = {f".venv/bin/{name}": "" for name in ("python", "pip")}
        scripts |= {".venv/bin/pytest": pytest_script} | {name: f"# {name}" for name in FILES}
        for name, script in scripts.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(f"#!/bin/sh\n{script}\n")
            (folder / name).chmod(0o755)
        assert self.run("git init -q -b base && git add . && git commit -qm a").returncode == 0

    def run(self, script):
        environment = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
        environment |= {"EMAIL": "a@example.com", "GIT_AUTHOR_NAME": "a", "GIT_COMMITTER_NAME": "a"}
        command = ["bash", "-ec", script]
        return subprocess.run(
            command, cwd=self.folder, env=environment, capture_output=True, text=True
        )


@pytest.fixture
def checkout(tmp_path):
    if not shutil.which("git"):
        pytest.skip("--due needs git")
    return Checkout(tmp_path)


@on_linux
@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "due"),
    [
        ("echo >>docs/a.md; rm unknown.py", {}),
        ("echo >>storage/log.py", {"disk": "storage/log.py"}),
        ("touch 'wire/né w.py'", {"network": "wire/né w.py"}),
        (r"export LC_ALL=C.UTF-8; touch wire/a $'wire/\xff'", {"network": "wire/a and 1 more"}),
        ("echo >>tests/disk/test_log.py", {"disk": "tests/disk/test_log.py"}),
        ("echo >>tests/disk/test_wire.py", {"network": "tests/disk/test_wire.py"}),
        (
            "cd tests/disk; echo 'from . import (\n a,\n b,\n)' >test_wire.py; touch c.py; "
            "echo 'def f():\n from tests.disk.c import d' >b.py; git add .; git commit -qm b; "
            "echo >>c.py; cd ../..",
            {
                "disk": "tests/disk/c.py and 1 more",
                "network": "tests/disk/test_wire.py (uses tests/disk/c.py)",
            },
        ),
        *(
            (
                "mkdir -p compat/{.,clients}/java; echo 'from . import b' >compat/a.py; "
                f"""echo 'run("Main", "clients.c", "tests.d")' >compat/b.py; touch {file}; """
                "echo 'from kbroker.compat.a import f' >tests/disk/test_log.py; "
                f"echo 'covers {file}' >>.ci/parts; git add .; git commit -qm b; echo >>{file}",
                {"disk": f"tests/disk/test_log.py (uses {file})", "network": file},
            )
            for file in (
                *("compat/b.py", "compat/clients/c.py", "tests/d.py"),
                *("compat/java/Main.java", "compat/clients/java/Main.java"),
            )
        ),
        ("git rm -q wire/tags.py; touch wire/a", {"network": "wire/tags.py and 1 more"}),
        (
            "git switch -qc work; git mv storage/log.py wire; git commit -qm b",
            {"disk": "storage/log.py", "network": "wire/log.py"},
        ),
        ("git branch work; echo >>wire/tags.py; git commit -qam b; git switch -q work", {}),
    ],
)
def test_a_part_is_due_if_its_paths_or_its_tests_have_changed_since_the_fork(checkout, change, due):
    done = checkout.run(f"{change}; .ci/full --due base")

    assert (done.returncode, done.stderr) == (0, "" if due else "No part is due since base.\n")
    assert dict(line.split(maxsplit=1) for line in done.stdout.splitlines()) == due
    assert checkout.run(".ci/full --due=base --list").stdout.split() == list(due)


@on_linux
@pytest.mark.slow
@pytest.mark.parametrize(
    ("script", "message"),
    [
        ("touch storage2; .ci/full --due base --run", "or to run_suffices:\n  storage2\n"),
        ("touch ' a'; .ci/full --due base", "or to run_suffices:\n   a\n"),
        ("rm -r wire; .ci/full --due base", "do not exist:\n  wire (network)\n"),
        ("rm tests/disk/test_wire.py; .ci/full --due base", "test_wire.py (network)\n"),
        (".ci/full --due mian", "'mian' is none.\n"),
        (".ci/full --due --run", "--due needs a commit, such as main\n"),
        (".ci/full --due base -k a", "only a run takes options for pytest: -k a\n"),
    ],
)
def test_an_uncovered_file_a_missing_path_or_a_bad_argument_is_an_error(checkout, script, message):
    done = checkout.run(script)

    assert done.returncode != 0
    assert done.stdout == ""
    assert done.stderr.endswith(message)


@on_linux
@pytest.mark.slow
def test_only_the_due_parts_run_and_a_failed_one_fails_the_run(checkout):
    done = checkout.run("echo >>wire/tags.py; .ci/full --due base --run -k a")
    assert done.returncode == 0
    assert re.findall(r"^pytest .* (\S+) -k a$", done.stdout, re.M) == ["tests/disk/test_wire.py"]

    done = checkout.run("echo >>storage/log.py; .ci/full --due base --run")
    assert done.returncode == 1
    assert done.stderr.endswith("failed: disk\n")


@on_linux
@pytest.mark.slow
def test_every_path_that_the_parts_name_exists():
    done = subprocess.run(["bash", ROOT / ".ci/full", "--help"], capture_output=True, text=True)

    assert (done.returncode, done.stderr) == (0, "")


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
