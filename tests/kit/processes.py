"""Finds the processes that a test has started."""

import subprocess
import sys
from contextlib import suppress
from typing import NamedTuple

WITH_ENVIRONMENT = "-E" if sys.platform == "darwin" else "e"


class Process(NamedTuple):
    pid: int
    parent: int
    state: str
    command: str


def processes(*options):
    """List all processes. `options` go to ps."""
    if sys.platform == "win32":
        return _windows_processes(WITH_ENVIRONMENT in options)
    command = ["ps", "axww", *options, "-o", "pid=,ppid=,stat=,args="]
    out = subprocess.run(command, capture_output=True, errors="replace", check=True).stdout
    found = (line.split(maxsplit=3) for line in out.split("\n"))
    return [Process(int(f[0]), int(f[1]), f[2], f[3]) for f in found if len(f) == 4]


def _windows_processes(with_environment):
    import psutil

    found = []
    for pid in psutil.pids():
        with suppress(psutil.Error, OSError):  # it has just ended, or is the system's
            each = psutil.Process(pid)
            variables = each.environ().items() if with_environment else ()
            words = [*each.cmdline(), *map("=".join, variables)]
            found.append(Process(pid, each.ppid(), "S", " ".join(words)))
    return found


def processes_with(variable):
    """List the live processes that started with `variable`, given as NAME=VALUE.

    This finds them even after their parents have ended.
    """
    return [
        each.pid for each in processes(WITH_ENVIRONMENT) if f" {variable} " in f"{each.command} "
    ]


def python(code):
    """Return a command that runs Python code, for which os and sys are imported."""
    return [sys.executable, "-c", f"import os, sys\n{code}"]


def printing(*variables, then=""):
    """Return a command that prints the values of variables in one line, and runs Python code."""
    return python(f"print(*map(os.getenv, {variables}), flush=True); {then}")
