"""Command lines for the suite's modules that run as child processes."""

import sys
from pathlib import Path

import kbroker

# Children start here, so that they import the same kbroker, and no module of the user's project.
IMPORT_ROOT = Path(kbroker.__file__).resolve().parents[1]


def module_command(name: str, *arguments: str) -> list[str]:
    """Return the command line that runs a module of the suite, such as `command.worker`."""
    return [sys.executable, "-m", f"{__package__}.{name}", *arguments]
