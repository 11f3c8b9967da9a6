"""Runs `serve` or `cluster start` so that `kbroker stop` finds it, in the background if asked.

With --detach the command forks. The parent copies the child's standard output up to the `ready:`
line and exits, so a service must print that line last.
"""

from __future__ import annotations

import os
import signal
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError
from kbroker.local.forks import ProcessLog, describe_ending, leave_terminal
from kbroker.local.pid_file import hold_pid_file, owner_of
from kbroker.storage.directory_contents import LOG_FILE_NAME
from kbroker.storage.errors import StorageError
from kbroker.storage.os_disk import OsDisk

from .standard_streams import OutputError

if TYPE_CHECKING:
    import argparse
    from collections.abc import Callable

_READY: Final = "ready:"
_ERROR: Final = "kbroker: "


def add_detach(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--detach",
        action="store_true",
        help=f"return when clients can connect, and continue in the background; the log is "
        f"DIR/{LOG_FILE_NAME}, and `kbroker stop --data DIR` ends it",
    )


def run_service(
    arguments: argparse.Namespace, directory: str | None, service: Callable[[], int]
) -> int:
    """Run `service` as the owner of its data directory, and return the exit status.

    With --detach this returns in both processes. Raises UserError if the service cannot start.
    """
    if directory is None:
        return _detach_temporarily(service) if arguments.detach else service()
    try:
        OsDisk().make_dir(directory)
    except StorageError as error:
        raise UserError(f"{error}.") from error
    if arguments.detach and not _detach(directory):
        return 0
    with hold_pid_file(directory):
        return service()


def _detach_temporarily(service: Callable[[], int]) -> int:
    """Detach a service without a data directory; its log and pid file get a temporary one."""
    import shlex

    from kbroker.local.temporary import make_temporary_directory

    temporary = make_temporary_directory()
    directory = temporary.path
    try:
        is_child = _detach(directory)
    except UserError:
        temporary.remove()
        raise
    if not is_child:
        temporary.release()
        print(f"To stop it: kbroker stop --data {shlex.quote(directory)}", file=sys.stderr)
        return 0
    pid = os.getpid()
    with hold_pid_file(directory):
        status = service()
        if os.getpid() == pid:  # the forked nodes of a cluster return here too
            temporary.remove()
    return status


def _detach(directory: str) -> bool:
    """Fork. Return True in the child, and False in the parent once the child is ready."""
    if (owner := owner_of(directory)) is not None:
        raise UserError(f"{directory} is in use by process {owner}. kbroker stop ends it.")
    try:
        log = ProcessLog(f"{directory}/{LOG_FILE_NAME}")
        reader, writer = os.pipe()
        pid = os.fork()
    except OSError as error:
        raise UserError(f"Cannot start in {directory}: {error.strerror}.") from error
    if pid == 0:
        os.close(reader)
        leave_terminal(writer, log)
        _close_inherited()
        return True
    os.close(writer)
    os.close(log.fd)
    # A start that is interrupted must not leave a process behind.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        if _copy_until_ready(reader):
            return False
    except (KeyboardInterrupt, OutputError):
        os.kill(pid, signal.SIGTERM)
        os.waitpid(pid, 0)
        raise
    ending = describe_ending(os.waitpid(pid, 0)[1])
    line = log.last_line()
    if line.startswith(_ERROR):
        raise UserError(line.removeprefix(_ERROR))
    raise UserError(f"The process {ending} before it was ready. Its last log line: {line}")


def _copy_until_ready(reader: int) -> bool:
    """Print the child's output. Return False if it ends without the `ready:` line."""
    with open(reader, errors="replace") as lines:
        for line in lines:
            print(line, end="", flush=True)
            if line.startswith(_READY):
                return True
    return False


def _close_inherited() -> None:
    """Close the caller's other descriptors: a test runner may wait until its pipes are closed."""
    for fd in map(int, os.listdir("/dev/fd") if os.path.isdir("/dev/fd") else ()):
        with suppress(OSError):  # the descriptor of the listing itself is closed already
            if fd > 2 and os.get_inheritable(fd):
                os.close(fd)
