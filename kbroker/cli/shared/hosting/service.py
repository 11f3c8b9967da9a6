"""Runs `serve` or `cluster start` so that `kbroker stop` finds it, in the background if asked.

With --detach the command continues in a child (`detaching.py`), whose `ready:` line must come last.
"""

import os
import sys
from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError
from kbroker.local.interpreter import DETACHED_VARIABLE
from kbroker.local.pid_file import hold_pid_file
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.errors import StorageError
from kbroker.storage.log_dir.directory_contents import LOG_FILE_NAME
from kbroker.system.files import PRIVATE_DIRECTORY

if TYPE_CHECKING:
    import argparse
    from collections.abc import Callable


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
        return _detach_temporarily(arguments, service) if arguments.detach else service()
    try:
        OsDisk().make_dir(directory, PRIVATE_DIRECTORY)
    except StorageError as error:
        raise UserError(f"{error}.") from error
    if arguments.detach and os.environ.pop(DETACHED_VARIABLE, None) is None:
        from .detaching import detach

        if not detach(arguments.words, directory):
            return 0
    with hold_pid_file(directory):
        return service()


def _detach_temporarily(arguments: argparse.Namespace, service: Callable[[], int]) -> int:
    """Detach a service without a data directory; its log and pid file get a temporary one."""
    from kbroker.common.temporary import TemporaryDirectory
    from kbroker.local.temporary import make_temporary_directory
    from kbroker.system.commands import quote

    from .detaching import detach

    if (directory := os.environ.pop(DETACHED_VARIABLE, None)) is not None:
        temporary = TemporaryDirectory.adopt(directory)
    else:
        temporary = make_temporary_directory()
        try:
            is_child = detach(arguments.words, temporary.path)
        except UserError:
            temporary.remove()
            raise
        if not is_child:
            temporary.release()
            print(f"To stop it: kbroker stop --data {quote(temporary.path)}", file=sys.stderr)
            return 0
    pid = os.getpid()
    with hold_pid_file(temporary.path):
        status = service()
        if os.getpid() == pid:  # the forked nodes of a cluster return here too
            temporary.remove()
    return status
