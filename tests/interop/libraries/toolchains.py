"""What the tests of the libraries for Go and Node share."""

import os
import runpy
import shutil
import signal
import subprocess
import sys
from dataclasses import replace
from importlib import import_module
from pathlib import Path

from tests.interop.libraries.stranger import ROOT, Stranger

PROGRAM = Path(sys.executable).with_name("kbroker")


def attempt(folder: Path, *command: str | Path, **variables: str | Path):
    """Run a command that finds this checkout's kbroker. `stdout` has the standard error too."""
    environment = os.environ | {"KBROKER_PROGRAM": PROGRAM, "NO_COLOR": "1"} | variables
    environment.pop("FORCE_COLOR", None)
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    return subprocess.run(command, cwd=folder, env=environment, text=True, timeout=900, **pipes)


def run(folder: Path, *command: str | Path, **variables: str | Path) -> str:
    """Return the output of a command that must succeed."""
    return output_of(attempt(folder, *command, **variables))


def output_of(done: subprocess.CompletedProcess) -> str:
    assert done.returncode == 0, done.stdout
    return done.stdout


def copy(source: str, target: Path) -> Path:
    """Copy a folder of the checkout, without what a developer has installed in it."""
    ignored = shutil.ignore_patterns("node_modules", "package-lock.json")
    return shutil.copytree(ROOT / source, target, ignore=ignored)


def check_sigkill(stranger: Stranger, *command: str | Path, to_group: bool, **options) -> None:
    """Kill a test run once it has printed "running", and fail if anything is left."""
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE}
    with stranger.start(*command, process_group=0, **pipes, **options) as runner:
        try:
            assert any("running" in line for line in runner.stdout)
            assert len(stranger.processes()) > 3
            assert list(stranger.tmp.glob("kbroker-tmp-*"))
        finally:
            (os.killpg if to_group else os.kill)(runner.pid, signal.SIGKILL)
    stranger.wait_until_nothing_is_left()


def generate_with_clashing_names(language: str, packaging: Path, monkeypatch) -> None:
    """Write a library's generated files for operations whose names could clash with others."""
    monkeypatch.syspath_prepend(ROOT / "packaging/generator")
    module = import_module("model")
    main = runpy.run_path(str(ROOT / "packaging/generator/__main__.py"), run_name="generator")
    model = main["current_model"]()
    text = module.Type("string")
    fields = (module.Field("type", text, True), module.Field("count", text, False))
    node = module.Struct("Node", "A result with the name of a handle.", fields)
    added = [module.Operation(path, "Try.", "", fields, node) for path in ("trial/again", "trial")]
    model = replace(
        model, operations=(*model.operations, *added), structs=model.structs | {"Node": node}
    )
    for name, code in import_module(language).render(model).items():
        (packaging / name).write_text(code)
