"""`kbroker stop --data DIR`: stops the broker or the cluster that runs in a directory.

When the command returns with status 0, the ports and the directory are free.
"""

import glob
import os
import signal
import time
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError
from kbroker.local.pid_file import owner_of
from kbroker.system.processes import KILL_COMMAND, SIGCONT, send_signal

from .shared.options.arguments import seconds

if TYPE_CHECKING:
    import argparse
    from collections.abc import Iterable

TIMEOUT_DEFAULT_S: Final = 60.0
POLL_S: Final = 0.02

_EPILOG = """\
The command returns when the ports and the directory are free. See docs/ci.md for the details.

example:
  kbroker stop --data ./data --timeout 10
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    parser.add_argument(
        "--data",
        metavar="DIR",
        required=True,
        help="the directory that kbroker serve or kbroker cluster start was given",
    )
    parser.add_argument(
        "--timeout",
        type=seconds,
        metavar="SECONDS",
        default=TIMEOUT_DEFAULT_S,
        help=f"fail if it has not stopped by then (default: {TIMEOUT_DEFAULT_S:g})",
    )


def run(arguments: argparse.Namespace) -> int:
    directory = arguments.data
    if not os.path.isdir(directory):
        raise UserError(f"There is no directory {directory}.")
    deadline_s = time.monotonic() + arguments.timeout
    stopped = _stop([directory], deadline_s)
    # The launcher of a cluster stops its nodes, but nodes can also run without a launcher.
    stopped += _stop(glob.glob(f"{glob.escape(directory)}/node[0-9]*/data"), deadline_s)
    print(
        "Stopped." if stopped else f"Neither a broker nor a cluster of kbroker runs in {directory}."
    )
    return 0


def _stop(directories: Iterable[str], deadline_s: float) -> int:
    """Stop the owners of the directories, and return how many there were. Raises UserError."""
    owners = {each: pid for each in directories if (pid := owner_of(each)) is not None}
    for pid in owners.values():
        try:
            send_signal(pid, signal.SIGTERM)
            send_signal(pid, SIGCONT)  # a paused process would not handle the signal
        except ProcessLookupError:
            continue
        except OSError as error:
            raise UserError(f"Cannot stop process {pid}: {error.strerror}.") from error
    for directory, pid in owners.items():
        while owner_of(directory) == pid:
            if time.monotonic() >= deadline_s:
                raise UserError(
                    f"Process {pid} was asked to stop, but still runs in {directory}. "
                    f"Give it a longer --timeout, or end it with {KILL_COMMAND} {pid}."
                )
            time.sleep(POLL_S)
    return len(owners)
