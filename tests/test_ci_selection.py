"""The scripts in `.ci` together run every test, and name only tests that exist."""

import argparse
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from .on_windows import SKIPPED

ROOT = Path(__file__).parents[1]
STEPS = re.findall(r"^step_(\S+)\(\)", (ROOT / ".ci/step").read_text(), re.M)
STEPS_WITHOUT_PYTEST = {"readme-start", "readme-test", "setup", "lint"}
PRINT_CALL = "printf call; printf ' %q' \"$@\"; echo"
TEST_FILES = [
    path.relative_to(ROOT)
    for top in ("tests", "compat")
    for path in (ROOT / top).rglob("test_*.py")
    if "node_modules" not in path.parts
]

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the bash of macOS is too old")


def calls_in(output):
    """Parse the calls of pytest that a script has printed."""
    parser = argparse.ArgumentParser(allow_abbrev=False)
    parser.add_argument("-m", dest="marks", default="")
    parser.add_argument("-k", dest="names")
    parser.add_argument("-p")
    parser.add_argument("--kafka")
    parser.add_argument("--ignore", action="append", default=[])
    calls = []
    for line in re.findall(r"^call (.*)", output, re.M):
        call, words = parser.parse_known_args(shlex.split(line))
        call.paths = [word for word in words if word.startswith(("tests", "compat"))]
        calls.append(call)
    return calls


@pytest.fixture(scope="module")
def calls_of_run(tmp_path_factory):
    root = tmp_path_factory.mktemp("checkout")
    shutil.copytree(ROOT / ".ci", root / ".ci")
    shutil.copy(ROOT / "pyproject.toml", root)
    (root / ".venv/bin").mkdir(parents=True)
    scripts = {
        ".venv/bin/python": f'exec {shlex.quote(sys.executable)} "$@"',
        ".venv/bin/pytest": PRINT_CALL,
        ".ci/installs": "",
    }
    for name, script in scripts.items():
        (root / name).write_text(f"#!/usr/bin/env bash\n{script}\n")
        (root / name).chmod(0o755)
    commands = [["bash", root / ".ci/step", each] for each in {*STEPS} - STEPS_WITHOUT_PYTEST]
    return calls_in("".join(subprocess.check_output(each, text=True) for each in commands))


@pytest.fixture(scope="module")
def calls_of_full():
    script = f"""
        part() {{ :; }}; needs() {{ :; }}; check() {{ {PRINT_CALL}; }}
        check_all() {{ check "$@"; }}
        source .ci/parts
        for each in $(compgen -A function part_); do "$each"; done
    """
    return calls_in(subprocess.check_output(["bash", "-ec", script], cwd=ROOT, text=True))


def is_below(file, folders):
    return any(f"{file}/".startswith(f"{folder}/") for folder in folders)


def selects(call, file, marks, named_only):
    """Return whether a call runs all of a file's tests that have exactly these marks."""
    if call.names or call.kafka or is_below(file, call.ignore):
        return False
    if not is_below(file, call.paths) or (call.paths == ["tests"] and is_below(file, named_only)):
        return False
    return eval(call.marks or "True", {each: each in marks for each in ("slow", "full", "java")})


@pytest.mark.parametrize("marks", [(), ("slow",), ("full",), ("java",)], ids=str)
def test_a_test_with_any_mark_in_any_file_runs_in_its_script(
    marks, calls_of_run, calls_of_full, pytestconfig
):
    core, named_only = map(pytestconfig.getini, ("testpaths", "norecursedirs"))
    missed = []
    for file in TEST_FILES:
        if "full" in marks:
            calls = calls_of_full
        elif is_below(file, ["tests/interop", "tests/bench"]):
            calls = calls_of_run + calls_of_full
        elif is_below(file, core) and "slow" not in marks:
            continue  # the README's command runs it
        else:
            calls = calls_of_run
        if not any(selects(call, file, marks, named_only) for call in calls):
            missed.append(file)
    assert len(TEST_FILES) > 500
    assert missed == []


def test_ci_run_runs_every_step_and_no_part_has_the_name_of_one():
    run = (ROOT / ".ci/run").read_text()
    lists = re.findall(r"^(?:for step in|printf \S+) ([\w -]+)", run, re.M)
    assert sorted(" ".join(lists).split()) == sorted(STEPS)
    assert not {*STEPS} & {*re.findall(r"^part (\S+)", (ROOT / ".ci/parts").read_text(), re.M)}


def exists(node_id):
    path, _, test = node_id.partition("::")
    if not (ROOT / path).exists():
        return False
    return not test or f"def {test.partition('[')[0]}(" in (ROOT / path).read_text()


def paths_in_workflows():
    for workflow in (ROOT / ".github/workflows").iterdir():
        text = workflow.read_text().replace("\\", "/")
        for start, ends in re.findall(r"\s((?:tests|packaging|\.ci)/[\w/.-]*)(?:{(\S*)})?", text):
            yield from (start.rstrip(".") + end for end in ends.split(","))


def test_every_path_that_a_script_or_a_skip_list_names_exists(
    calls_of_run, calls_of_full, pytestconfig
):
    named = [each for call in calls_of_run + calls_of_full for each in call.paths + call.ignore]
    named += [*pytestconfig.getini("testpaths"), *SKIPPED, *paths_in_workflows()]
    assert {"tests/sim", "tests/interop/streams", "tests/kbroker/local"} <= {*named}
    assert [each for each in named if not exists(each)] == []
