"""Runs the script that the program's name selects."""

import os
import sys
from importlib import import_module
from typing import TYPE_CHECKING, NoReturn

from kbroker.cli.shared.streams.standard_streams import OutputError, take_over
from kbroker.common.inputs import UserError
from kbroker.system.tuning import begin_start, end_start

from . import NOT_INCLUDED, SCRIPTS
from .options import HelpWanted

if TYPE_CHECKING:
    from collections.abc import Sequence
    from types import ModuleType

INTERRUPTED_STATUS = 130


def run_as_script() -> NoReturn:
    """Run the script that `sys.argv` names, and end the process."""
    take_over()
    name = os.path.basename(sys.argv[0]).removesuffix(".sh")
    if name not in SCRIPTS and name not in NOT_INCLUDED:
        sys.exit(f"Call this program by one of its names: {', '.join(SCRIPTS)}.")
    begin_start()
    if name in SCRIPTS:
        script_module(name)
    end_start()
    status = main(name, sys.argv[1:])
    sys.stderr.flush()
    os._exit(status)  # a health check need not wait for the interpreter to free its modules


def main(name: str, words: Sequence[str]) -> int:
    """Run a script, flush its output and return its exit status."""
    try:
        status = _status(name, words)
        sys.stdout.flush()
    except KeyboardInterrupt:
        return INTERRUPTED_STATUS
    except OutputError as error:
        # Kafka's tools also succeed if their reader has left, as `grep -q` does.
        if error.is_unread:
            return 0
        print(f"Cannot write the output: {error}.", file=sys.stderr)
        return 1
    return status


def script_module(name: str) -> ModuleType:
    """Import the module of a script. Raises UserError if the script is not included."""
    if name in NOT_INCLUDED:
        raise UserError(f"{name} is not included in kbroker's image. {NOT_INCLUDED[name]}")
    return import_module(f"{__package__}.{SCRIPTS[name]}")


def _status(name: str, words: Sequence[str]) -> int:
    try:
        status: int = script_module(name).run(words)
    except HelpWanted as wanted:
        print(wanted, file=sys.stderr if wanted.status else sys.stdout)
        return wanted.status
    except SystemExit as end:  # raised by argparse after printing help
        return int(end.code or 0)
    except UserError as error:
        print(error, file=sys.stderr)
        return 1
    return status
