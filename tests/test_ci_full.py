"""`.ci/full` asks for what its parts need and reports their results, and its mutants still apply.

The scripts run in a copy, where pytest and every tool are stubs, so no part's tests run.
"""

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
JAVA = ("java", "javac", "jar", "keytool", "mvn")


class Machine:
    """A copy of `.ci/`, and a PATH with only Python and shell basics. The user is not root."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        shutil.copytree(ROOT / ".ci", folder / ".ci")
        (folder / "bin").mkdir()
        (folder / ".venv/bin").mkdir(parents=True)
        for name in ("bash", "dirname", "mktemp", "rmdir"):
            (folder / "bin" / name).symlink_to(shutil.which(name))
        self.install("python3", "../.venv/bin/python", "../.venv/bin/pip")
        self.install("id", script="echo 1000")
        self.stub_pytest("exit 0")

    def install(self, *names: str, script: str = "") -> None:
        for name in names:
            path = self.folder / "bin" / name
            path.write_text(f"#!/bin/sh\n{script}\n")
            path.chmod(0o755)

    def stub_pytest(self, script: str) -> None:
        self.install("../.venv/bin/pytest", script=f'echo "pytest $*"\n{script}')

    def run(self, command: str, **variables: str) -> subprocess.CompletedProcess[str]:
        environment = {"PATH": str(self.folder / "bin"), "TMPDIR": str(self.folder), **variables}
        return subprocess.run(
            command.split(), cwd=self.folder, env=environment, capture_output=True, text=True
        )


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    if sys.platform != "linux":
        pytest.skip(".ci/full is for Linux, and the bash of macOS is too old for it")
    return Machine(tmp_path)


def test_the_parts_in_python_run_without_root_or_other_languages(machine):
    machine.install("ps", "openssl")

    done = machine.run(".ci/full simulation mutants python -k marker")

    assert (done.returncode, done.stderr) == (0, "")
    assert len(re.findall(r"^pytest .* -k marker$", done.stdout, re.M)) == 4  # simulation has two


def test_every_part_states_its_needs_and_is_in_the_contributing_page(machine):
    parts = machine.run(".ci/full --list").stdout.split()
    script, page = (ROOT / ".ci/full").read_text(), (ROOT / "CONTRIBUTING.md").read_text()

    assert re.findall(r"^needs\[(\w+)\]=.*\npart_\1\(\)", script, re.M) == parts
    assert re.findall(r"^\| `(\w+)` \|", page.partition("## Where tests are")[0], re.M) == parts


def test_the_needs_of_several_parts_are_printed_once_each(machine):
    done = machine.run(".ci/full protocol files load --needs")

    assert done.stdout.split() == ["python3", *JAVA, "tmpfs"]


@pytest.mark.parametrize(
    ("part", "failing", "message"),
    [
        ("python", None, "not installed: ps openssl\n"),
        ("java", None, "not installed: ps objdump gradle\n"),
        ("drills", None, "apt-get install postgresql postgresql-client redis-server\n"),
        ("image", None, "needs root"),
        ("quorum", "mount", "needs the right to mount a tmpfs"),
        ("storm", "unshare", "needs the right to create network namespaces"),
        ("foreign", "python3", "needs Python 3.10"),
        ("programs", "node", "needs Node.js 22.22 or newer, or micromamba"),
    ],
)
def test_a_missing_need_of_a_later_part_fails_before_any_test_runs(machine, part, failing, message):
    machine.install(*JAVA, "go", "node", "npm", "gcc", "g++", "make")
    machine.install("ip", "unshare", "nsenter", "mount", "umount")
    if failing:
        assert machine.run(f".ci/full {part}").returncode == 0
        machine.install(failing, script="exit 1")

    done = machine.run(f".ci/full simulation {part}")

    assert (done.returncode, done.stdout) == (1, "")
    assert message in done.stderr


def test_ci_installs_only_the_missing_packages_of_the_chosen_parts(machine):
    machine.install("id", script="echo 0")
    machine.install("apt-get", script='echo "apt-get $*"')
    machine.install("ps")

    assert "apt-get" not in machine.run(".ci/full python").stdout
    assert machine.run(".ci/full python", CI="1").stdout.endswith("--force-unsafe-io openssl\n")


def test_ci_run_needs_every_language_the_browser_podman_and_root(machine):
    done = machine.run(".ci/run")

    assert done.returncode == 1
    missing = re.search("not installed: (.*)", done.stderr)[1].split()
    assert " ".join(each for each in missing if not each.startswith("/")) == (
        "java javac mvn go gofmt node npm chromium prometheus shellcheck nc "
        "podman runc iptables ip debootstrap"
    )
    assert "needs root" in done.stderr


def test_a_failed_part_fails_the_run_and_the_summary_has_every_time_and_result(machine):
    machine.install(*JAVA)
    # `protocol` calls pytest twice, and only the first call fails.
    machine.stub_pytest("case $* in *differential*) exit 1 ;; *mutants*) exit 5 ;; esac")

    done = machine.run(".ci/full protocol mutants simulation")

    assert done.returncode == 1
    assert done.stderr.endswith("failed: protocol\n")
    assert re.findall(r"^(\w+) +\d+ min \d\d s  (.*)$", done.stdout, re.M) == [
        ("protocol", "failed"),
        ("mutants", "no test selected"),
        ("simulation", "passed"),
    ]


def test_options_that_select_no_test_fail_the_run(machine):
    machine.stub_pytest("exit 5")

    done = machine.run(".ci/full mutants -k nothing")

    assert (done.returncode, done.stderr) == (1, "== no test was selected\n")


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
