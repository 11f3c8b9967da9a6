"""The scripts in `.ci` run what is named and report failures, and the mutants still apply."""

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
part disk "logs"
minutes 50
after storage
part_disk() { check tests/disk; }
part network "frames"
minutes 15 estimated
after wire kbroker/broker
part_network() { check tests/network; }
"""

on_linux = pytest.mark.skipif(sys.platform != "linux", reason="the bash of macOS is too old")


@pytest.fixture
def full(tmp_path):
    """Return a function that runs `.ci/full` with PARTS, and a pytest that fails for `disk`."""
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    (tmp_path / ".ci/parts").write_text(PARTS)
    (tmp_path / ".venv/bin").mkdir(parents=True)
    fake = 'echo "pytest $*"; env | grep _SEED=; case $* in *tests/disk*) exit 1; esac'
    for name, script in {"python": "", "pip": "", "pytest": fake}.items():
        (tmp_path / ".venv/bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / ".venv/bin" / name).chmod(0o755)
    command, env = ["bash", tmp_path / ".ci/full"], {"PATH": os.environ["PATH"], "SEED": "77"}
    return lambda *words, **variables: subprocess.run(
        [*command, *words], env=env | variables, capture_output=True, text=True
    )


@on_linux
def test_only_the_named_parts_run_and_a_failed_one_fails_the_run(full):
    def run(*words):
        done = full(*words, "-k", "a")
        return done.returncode, re.findall(r"^pytest .* (\S+) -k a$", done.stdout, re.M)

    assert run("network") == (0, ["tests/network"])
    assert run() == (1, ["tests/disk", "tests/network"])
    assert run("nework") == (2, [])


@on_linux
def test_a_part_leaves_out_repeats_and_passes_its_seed_to_every_source_of_new_input(full):
    sources = "".join(path.read_text("utf-8") for path in (ROOT / "tests").rglob("*.py"))
    variables = {*re.findall(r'read_seed\("(\w+)"', sources)}

    shown = full("network").stdout

    assert "pytest -p tests.repeats -m full or not full " in shown
    assert " --hypothesis-profile new --hypothesis-seed 77 " in shown
    assert {*re.findall(r"^(\w+)=77$", shown, re.M)} == variables
    # Without `read_seed`, nothing would check the test's marks.
    assert re.findall(r'(?:environ\.get\(|environ\[|getenv\()"(\w+_SEED)"', sources) == []


@on_linux
@pytest.mark.parametrize(
    ("variable", "value", "changes_tests"),
    [
        ("KBROKER_VERSIONS", "newest", True),
        ("KBROKER_CRASH_SEEDS", "1000", True),
        ("PYTHON_JIT", "1", True),
        ("PYTEST_ADDOPTS", "--kafka-check", True),
        ("KBROKER_VERSIONS", "pinned", False),
        ("KBROKER_COMPILE", "always", False),
        ("KBROKER_STORM_S", "9", False),
        ("KBROKER_RAFT_SEED", "9", False),
    ],
)
def test_a_part_runs_all_its_tests_if_a_variable_may_change_them(
    full, variable, value, changes_tests
):
    shown = full("network", **{variable: value}).stdout

    assert "-m full or not full " in shown
    assert ("-p tests.repeats" not in shown) is changes_tests
    assert (f"== With {variable}, " in shown) is changes_tests


@on_linux
def test_the_help_shows_each_parts_minutes_and_folders_and_the_sum(full):
    assert full("--help").stdout.endswith(
        "\ndisk: 50 min\n  logs\n  after a change in: storage\n"
        "\nnetwork: 15 min, estimated\n  frames\n  after a change in: wire kbroker/broker\n"
        "\nIn all: 65 min (1 h 05 min)\n"
    )
    assert full("network", "--help").stdout.endswith("In all: 15 min (0 h 15 min)\n")


@on_linux
def test_every_part_has_minutes_within_the_nightly_timeout_and_folders_that_exist():
    shown = subprocess.check_output(["bash", ROOT / ".ci/full", "--help"], text=True)
    pattern = r"^(\S+): (\d+) min(?:, estimated)?\n(?:  .*\n)+?  after a change in: (.+(?:\n  .+)*)"
    described = re.findall(pattern, shown, re.M)
    workflow = (ROOT / ".github/workflows/nightly.yml").read_text()

    names = re.findall(r"^part (\S+)", (ROOT / ".ci/parts").read_text(), re.M)
    assert [name for name, _, _ in described] == names
    for name, minutes, folders in described:
        assert 0 < int(minutes) < int(re.search(r"timeout-minutes: (\d+)", workflow)[1]), name
        assert [each for each in folders.split() if not (ROOT / each).is_dir()] == [], name


RANDOM_TESTS = """
import pytest
from hypothesis import given, strategies
from tests.kit import seeds

def draw(): seeds.read_seed('SOME', 0)
def explore(): given(strategies.booleans())(lambda flag: None)()
@pytest.fixture(scope='module')
def shared(): draw()

def test_unmarked_seed(): draw()
def test_unmarked_examples(): explore()
def test_fixed(): pass
@pytest.mark.random
def test_marked(shared): draw(), explore()
def test_unmarked_sharer(shared): pass
def test_fixed_beside_the_fixture(): pass
@pytest.mark.full
class TestLong:
    def test_long(self): draw()
@given(strategies.booleans())
def test_given(flag): pass
"""


def run_in_small_checkout(folder, *options):
    """Run RANDOM_TESTS with our plugins, as a file that `.ci/run` covers. Return the output."""
    (folder / "tests/wire").mkdir(parents=True, exist_ok=True)
    (folder / "tests/wire/test_it.py").write_text(RANDOM_TESTS)
    (folder / "pytest.ini").write_text("[pytest]\nmarkers = full\n  random")
    command = [sys.executable, "-P", "-m", "pytest", "-rpE", "-p", "tests.randomness", *options]
    env = {"PATH": os.environ["PATH"], "PYTHONPATH": ROOT, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True).stdout


@on_linux
def test_a_test_that_takes_a_seed_or_examples_without_a_mark_fails(tmp_path):
    shown = run_in_small_checkout(tmp_path)

    assert re.findall(r"^ERROR \S+::test_(\w+)", shown, re.M) == [
        "unmarked_seed",
        "unmarked_examples",
        "unmarked_sharer",
    ]
    assert "the test uses SOME, so it needs the mark `random`" in shown


@on_linux
def test_a_part_runs_only_the_random_and_long_tests_of_a_file_that_ci_run_covers(tmp_path):
    shown = run_in_small_checkout(tmp_path, "-p", "tests.repeats")

    assert re.findall(r"^PASSED \S+::test_(\w+)", shown, re.M) == ["marked", "long", "given"]


def test_only_the_profile_new_takes_new_examples_even_where_hypothesis_detects_a_ci_service():
    script = (
        "import hypothesis, tests.randomness\n"
        "print(*(hypothesis.settings.get_profile(x).derandomize for x in ('kbroker', 'new')))"
    )
    env = os.environ | {"GITHUB_ACTIONS": "true"}
    shown = subprocess.check_output([sys.executable, "-c", script], cwd=ROOT, env=env, text=True)
    assert shown.split() == ["True", "False"]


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
