"""Finds the processes that a test has started, on Linux and on macOS."""

import subprocess
import sys
from typing import NamedTuple

WITH_ENVIRONMENT = "-E" if sys.platform == "darwin" else "e"


class Process(NamedTuple):
    pid: int
    parent: int
    state: str
    command: str


def processes(*options):
    """List all processes. `options` go to ps."""
    command = ["ps", "axww", *options, "-o", "pid=,ppid=,stat=,args="]
    out = subprocess.run(command, capture_output=True, errors="replace", check=True).stdout
    found = (line.split(maxsplit=3) for line in out.split("\n"))
    return [Process(int(f[0]), int(f[1]), f[2], f[3]) for f in found if len(f) == 4]


def processes_with(variable):
    """List the live processes that started with `variable`, given as NAME=VALUE.

    This finds them even after their parents have ended.
    """
    return [
        each.pid for each in processes(WITH_ENVIRONMENT) if f" {variable} " in f"{each.command} "
    ]
