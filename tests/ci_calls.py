"""Finds out how the scripts in `.ci` call pytest, by running them with one that only prints."""

import argparse
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

ROOT = Path(__file__).parents[1]
SETTINGS = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["tool"]["pytest"]
CORE, NAMED_ONLY = (SETTINGS["ini_options"][key] for key in ("testpaths", "norecursedirs"))
STEPS = re.findall(r"^step_(\S+)\(\)", (ROOT / ".ci/step").read_text("utf-8"), re.M)
STEPS_WITHOUT_PYTEST = {"readme-start", "readme-test", "setup", "lint"}
DISK = "KBROKER_TEST_DISK"
PRINT_CALL = f"printf call; printf ' %q' ${{{DISK}:+--disk=${DISK}}} \"$@\"; echo"
# With another value of one of these, a test is another test. `--disk` stands for the variable.
VARIANT_OPTIONS = (
    *("--kafka", "--kafka-allow", "--kafka-chaos", "--broker", "--bootstrap"),
    *("--kills", "--rounds", "--disk"),
)


def parse_call(words):
    """Return what pytest's arguments select, and in `variant` the options that change the tests."""
    parser = argparse.ArgumentParser(allow_abbrev=False, add_help=False)
    parser.add_argument("-m", dest="marks", default="")
    parser.add_argument("-k", dest="names")
    parser.add_argument("-p")
    parser.add_argument("--ignore", action="append", default=[])
    parser.add_argument("--kafka-check", action="store_true")
    options = [parser.add_argument(each).dest for each in VARIANT_OPTIONS]
    call, others = parser.parse_known_args(words)
    call.paths = [word for word in others if word.startswith(("tests", "compat"))]
    call.variant = {key: value for key in ("kafka_check", *options) if (value := vars(call)[key])}
    return call


def calls_of_run():
    """Return the calls of the steps of `.ci/run`, and that of the README's command."""
    scripts = {
        ".venv/bin/python": f'exec {shlex.quote(sys.executable)} "$@"',
        ".venv/bin/pytest": PRINT_CALL,
        ".ci/installs": "",
    }
    calls = [parse_call(["-m", "not slow and not full", *CORE])]
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        shutil.copytree(ROOT / ".ci", root / ".ci")
        shutil.copy(ROOT / "pyproject.toml", root)
        (root / ".venv/bin").mkdir(parents=True)
        for name, script in scripts.items():
            (root / name).write_text(f"#!/usr/bin/env bash\n{script}\n", "utf-8")
            (root / name).chmod(0o755)
        for step in sorted({*STEPS} - STEPS_WITHOUT_PYTEST):
            calls += _calls_of(root / ".ci/step", step)
    return calls


def calls_of_full():
    """Return the calls of the parts of `.ci/full`."""
    script = f"""
        for each in part minutes after needs; do eval "$each() {{ :; }}"; done
        check() {{ {PRINT_CALL}; }}
        source .ci/parts
        for each in $(compgen -A function part_); do "$each"; done
    """
    return _calls_of("-ec", script)


def same_variant(calls, words):
    """Return the calls with the release, disk and options that pytest has with these arguments."""
    own = parse_call([*words, f"--disk={os.environ.get(DISK, '')}"])
    return [call for call in calls if call.variant == own.variant]


def selects(call, node_id, marks):
    """Return whether a call runs a test with exactly these marks, or all such tests of a file.

    Of the expressions for `-k`, only `a or b` is understood. The others select nothing here.
    """
    if not any(_reaches(path, node_id) for path in call.paths) or is_below(node_id, call.ignore):
        return False
    if call.names:
        name = node_id.partition("::")[2]
        if "(" in call.names or not any(word in name for word in call.names.split(" or ")):
            return False
    return eval(call.marks or "True", {x: x in marks for x in re.findall(r"\w+", call.marks)})


def is_below(node_id, paths):
    """Return whether a test or a file is one of these paths or node ids, or is in one."""
    return any(node_id.startswith(x) and node_id[len(x) :][:1] in "/:[" for x in paths)


def _reaches(path, node_id):
    """Return whether pytest collects a test if it is given this path."""
    if not is_below(node_id, [path]) or (path == "tests" and is_below(node_id, NAMED_ONLY)):
        return False
    file = node_id.partition("::")[0]
    return path.startswith(file) or file.rpartition("/")[2].startswith("test_")


def _calls_of(*arguments):
    environment = {name: value for name, value in os.environ.items() if name != DISK}
    command = ["bash", *arguments]
    output = subprocess.check_output(command, cwd=ROOT, env=environment, encoding="utf-8")
    return [parse_call(shlex.split(line)) for line in re.findall(r"^call (.*)", output, re.M)]
