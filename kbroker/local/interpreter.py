"""How kbroker starts itself."""

import sys
from typing import Final

# Where the system has no forks, these tell a command that kbroker itself has started it.
NODE_VARIABLE: Final = "KBROKER_INTERNAL_NODE"
TEMPORARY_VARIABLE: Final = "KBROKER_INTERNAL_TEMPORARY"  # has a temporary cluster's directory
TOPICS_VARIABLE: Final = "KBROKER_INTERNAL_TOPICS"  # has a launcher's topic configs, as JSON
DETACHED_VARIABLE: Final = "KBROKER_INTERNAL_DETACHED"  # has the directory of its log


def module_command(name: str, *words: str) -> list[str]:
    return [sys.executable, "-P", "-m", name, *words]


def kbroker_command(*words: str) -> list[str]:
    return module_command("kbroker", *words)
