"""How kbroker starts itself. In the self-contained archive, `sys.executable` is not Python."""

import sys
from typing import Final

IS_ARCHIVE: Final[bool] = getattr(sys, "frozen", False)
# packaging/archive/main.py has the modules that the archive can run.
MODULE_OPTION: Final = "--internal-module"
# Where the system has no forks, these tell a command that kbroker itself has started it.
NODE_VARIABLE: Final = "KBROKER_INTERNAL_NODE"
TEMPORARY_VARIABLE: Final = "KBROKER_INTERNAL_TEMPORARY"  # has a temporary cluster's directory
TOPICS_VARIABLE: Final = "KBROKER_INTERNAL_TOPICS"  # has a launcher's topic configs, as JSON
DETACHED_VARIABLE: Final = "KBROKER_INTERNAL_DETACHED"  # has the directory of its log


def module_command(name: str, *words: str) -> list[str]:
    return [sys.executable, *((MODULE_OPTION,) if IS_ARCHIVE else ("-P", "-m")), name, *words]


def kbroker_command(*words: str) -> list[str]:
    return [sys.executable, *(() if IS_ARCHIVE else ("-P", "-m", "kbroker")), *words]
