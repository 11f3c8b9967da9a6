"""Keeps the directory and the hub of a cluster, whose nodes come and go, until the test ends.

It sends {"path": TEXT, "cluster_id": TEXT, "hub": a HubAddress}, and waits for the channel to end.
Meanwhile it may get the surroundings of its test, as a broker does, and responds with {}.
"""

import os
import random
import shutil
import time
from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.common.temporary import TemporaryDirectory
from kbroker.harness.control.hosting import HubPort
from kbroker.harness.control.messages import encode, receive
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.errors import LogDirLocked, StorageError
from kbroker.system.files import native_path
from kbroker.wire.uuids import random_uuid, uuid_text

from .kafka import STOP_TIMEOUT_S
from .serving import run_hub

if TYPE_CHECKING:
    from collections.abc import Callable
    from socket import socket

    from kbroker.harness.control.messages import Fields

POLL_S = 0.02


def keep(channel: socket, directory: str, move: Callable[[Fields], None]) -> None:
    """Keep the directory until the channel closes, then remove it."""
    # Without forks, this process inherits no lock, and the template that has one may be killed.
    held = TemporaryDirectory.adopt(directory)
    cluster_id = uuid_text(random_uuid(random.SystemRandom()))
    port = HubPort()

    def wait_for_end() -> None:
        with suppress(OSError):  # the test's process has gone
            hub = tuple(port.address)
            channel.sendall(encode({"path": directory, "cluster_id": cluster_id, "hub": hub}))
            while (message := receive(channel)) is not None:
                move(message)
                channel.sendall(encode({}))

    run_hub(port, wait_for_end)
    # If the test was killed, its nodes may still be running.
    deadline = time.monotonic() + STOP_TIMEOUT_S
    for name in os.listdir(directory):
        while time.monotonic() < deadline and _is_in_use(f"{directory}/{name}"):
            time.sleep(POLL_S)
    held.release()
    shutil.rmtree(native_path(directory), ignore_errors=True)  # the template removes the rest


def _is_in_use(path: str) -> bool:
    try:
        OsDisk().lock(path).release()
    except StorageError as error:  # the template may be removing a node's own directory
        return isinstance(error, LogDirLocked)
    return False
