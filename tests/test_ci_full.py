"""`.ci/full` runs every test."""

import re
import shutil
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the bash of macOS is too old")


def run_without_tools(folder, files, *words, failing="no call"):
    """Run `.ci/full` on empty test files, with programs that only print their arguments.

    They fail if their arguments contain `failing`.
    """
    shutil.copytree(ROOT / ".ci", folder / ".ci")
    with (folder / ".ci/tools").open("a", encoding="utf-8") as tools:
        tools.write("require_tools() { :; }\n")
    for file in files:
        (folder / file).parent.mkdir(parents=True, exist_ok=True)
        (folder / file).touch()
    (folder / ".venv/bin").mkdir(parents=True)
    for name in ("python", "pip", "pytest"):
        program = folder / ".venv/bin" / name
        script = f'echo "disk=$KBROKER_TEST_DISK $*"\ncase $* in *"{failing}"*) exit 1 ;; esac'
        program.write_text(f"#!/bin/sh\n{script}\n", "utf-8")
        program.chmod(0o755)
    command = ["env", "-u", "KBROKER_TEST_DISK", "bash", folder / ".ci/full", *words]
    return subprocess.check_output(command, encoding="utf-8")


def selected(call, files):
    """Return the files that a call of pytest runs with the usual disk and release."""
    if not call.startswith("disk= ") or "--kafka " in call:
        return set()
    named = re.findall(r" ((?:tests|compat)/\S+)", call)
    return below(named, files) - below(re.findall(r" --ignore=(\S+)", call), files)


def below(paths, files):
    return {file for file in files for path in paths if f"{file}/".startswith(f"{path}/")}


def test_every_test_file_runs_in_exactly_one_part(tmp_path):
    files = [
        path.relative_to(ROOT).as_posix()
        for top in ("tests", "compat")
        for path in (ROOT / top).rglob("test_*.py")
        if "node_modules" not in path.parts
    ]

    calls = run_without_tools(tmp_path, files).splitlines()

    runs = Counter(file for call in calls for file in selected(call, files))
    assert len(files) > 500
    assert [file for file in files if runs[file] != 1] == []


@pytest.mark.parametrize("path", ["tests", "tests/kbroker", "tests/kbroker/test_a.py"])
def test_a_path_runs_the_test_files_that_lie_directly_in_a_folder_of_parts(tmp_path, path):
    files = ["tests/test_a.py", "tests/kbroker/test_a.py", "tests/kbroker/cli/test_a.py"]
    files += ["tests/interop/web/test_a.py", "compat/clients/test_a.py"]

    calls = run_without_tools(tmp_path, files, path).splitlines()

    runs = [file for call in calls for file in selected(call, files)]
    assert sorted(runs) == sorted(below([path], files))


def test_a_failure_fails_the_run_although_all_later_calls_of_pytest_pass(tmp_path):
    files = ["tests/compat/test_a.py", "tests/wire/test_a.py", "compat/clients/test_a.py"]
    files += ["tests/kbroker/cli/test_a.py", "tests/interop/web/test_a.py"]

    with pytest.raises(subprocess.CalledProcessError) as ended:
        run_without_tools(tmp_path, files, "tests/compat", "tests/wire", failing="--ignore=")

    assert re.search(r"tests/compat .* failed\ntests/wire .* passed\n", ended.value.output)
