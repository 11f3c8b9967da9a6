"""Starts a module as a process. In the self-contained archive, `sys.executable` is not Python."""

from __future__ import annotations

import sys
from typing import Final

IS_ARCHIVE: Final[bool] = getattr(sys, "frozen", False)
# packaging/archive/main.py has the modules that the archive can run.
MODULE_OPTION: Final = "--internal-module"


def module_command(name: str) -> list[str]:
    return [sys.executable, MODULE_OPTION if IS_ARCHIVE else "-m", name]
