"""Runs the commands of the docs to the letter."""

import faulthandler
import os
import re
import shutil
from typing import TYPE_CHECKING

from tests.interop.libraries.archive import archives_python
from tests.interop.libraries.stranger import ROOT
from tests.interop.libraries.toolchains import run

if TYPE_CHECKING:
    from pathlib import Path

# What builds and tools leave in a checkout. `packaging/build` and its steps are files.
LEFT_BY_TOOLS = {"__pycache__", "node_modules", "target", "build", "dist", "package-lock.json"}


def block(page: str, label: str, language: str) -> str:
    """Return the block of code that follows `<!-- LABEL -->` in a page."""
    text = (ROOT / "docs" / page).read_text()
    (code,) = re.findall(rf"^<!-- {label} -->\n+```{language}\n(.*?)^```$", text, re.S | re.M)
    return code


def commands(page: str, name: str) -> str:
    """Return the block of shell commands that follows `<!-- command: NAME -->` in a page."""
    return block(page, f"command: {name}", "sh")


def one_drill(page: str, name: str = "drill") -> tuple[str, ...]:
    """Return a command that runs a page's block with `kbroker drill`, for only a lost response."""
    script = commands(page, name)
    assert "kbroker drill -- " in script
    return "bash", "-e", "-c", script.replace(" drill -- ", " drill --only lost-response -- ")


def follow(page: str, name: str, folder: Path, *, clone: Path, **variables: str | Path) -> str:
    """Run a page's commands, with `clone` for PATH/TO/CLONE, and return their output."""
    faulthandler.cancel_dump_traceback_later()  # pytest's watchdog; a build can download much
    script = commands(page, name).replace("PATH/TO/CLONE", str(clone))
    variables = {"PYTHON": archives_python(), "KBROKER_PROGRAM": ""} | variables
    return run(folder, "bash", "-euo", "pipefail", "-c", script, **variables)


def make_clone(target: Path, archive: Path) -> Path:
    """Copy the checkout, with the program in dist/, so that `packaging/build dist` can keep it."""

    def left_out(folder: str, names: list[str]) -> list[str]:
        return [
            name
            for name in names
            if (name in LEFT_BY_TOOLS or name.startswith(".") or name.endswith(".egg-info"))
            and not (name == "build" and os.path.isfile(f"{folder}/{name}"))
        ]

    shutil.copytree(ROOT, target, symlinks=True, ignore=left_out)
    shutil.copytree(archive, target / "dist" / "kbroker", symlinks=True)
    return target
