"""The file through which the nodes of a cluster find the hub of the command that launched them.

Whoever writes it controls the nodes, and their configuration still names it after the command has
ended. So it counts only if it is private, and while the command holds a lock on it.
"""

import json
import logging
import os
from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError
from kbroker.harness.control.messages import HubAddress
from kbroker.local.private_files import NotPrivate, open_private, write_private
from kbroker.local.temporary import make_temporary_directory
from kbroker.system.files import is_shared, lock_for_process, locking_process, open_descriptor

if TYPE_CHECKING:
    from contextlib import ExitStack

HUB_FILE_KEY: Final = "kbroker.control.file"

log = logging.getLogger("kbroker.control")


def write_hub_file(stack: ExitStack, address: HubAddress) -> str:
    """Create the file for as long as `stack` is open, and return its path. Raises UserError."""
    temporary, launcher = make_temporary_directory(), os.getpid()
    directory = temporary.path

    @stack.callback
    def remove() -> None:
        if os.getpid() == launcher:
            temporary.remove()

    path = f"{directory}/hub"
    try:
        write_private(path, json.dumps(address).encode())
        descriptor = open_descriptor(path, os.O_RDWR)
        stack.callback(os.close, descriptor)
        lock_for_process(descriptor)
    except OSError as error:
        raise UserError(f"Cannot write to {directory}: {error.strerror}.") from error
    return path


def read_hub_file(path: str) -> HubAddress | None:
    """Return the hub's address, or None without a hub.

    Raises UserError if the user's own file is not a hub file.
    """
    try:
        with open_private(path) as file:
            if is_shared(os.path.dirname(path) or "."):
                raise NotPrivate(f"Other users can replace {path}.")
            port, secret = json.load(file)
            if locking_process(file.fileno()) is None:
                return None  # the command was killed, and anybody may have its port now
            return HubAddress(port, secret)
    except FileNotFoundError:
        return None
    except (NotPrivate, OSError) as error:
        # Not an error: otherwise another user could keep the node from starting.
        log.warning("%s is ignored: %s", HUB_FILE_KEY, error)
        return None
    except (ValueError, TypeError) as error:
        raise UserError(f"{HUB_FILE_KEY} {path} was not written by kbroker.") from error
