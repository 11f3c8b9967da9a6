"""`kafka-server-stop`: signals the broker of this container, without waiting for its end."""

import os
import signal
import socket
import struct
from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError
from kbroker.container.start.readiness import health_socket

if TYPE_CHECKING:
    from collections.abc import Sequence

_CONNECT_TIMEOUT_S = 10
_CREDENTIALS = struct.Struct("3i")  # pid, uid and gid


def run(words: Sequence[str]) -> int:
    if words:
        raise UserError("kbroker's kafka-server-stop has no options. It stops the only broker.")
    text = os.environ.get("SIGNAL") or "TERM"
    name = f"SIG{text.upper().removeprefix('SIG')}"
    chosen = next((e for e in signal.Signals if name == e.name or text == str(e.value)), None)
    if chosen is None:
        raise UserError(f"SIGNAL={text} names no signal.")
    try:
        os.kill(_broker_pid(), chosen)
    except FileNotFoundError, ConnectionRefusedError, ProcessLookupError:
        print("No kafka server to stop")
        return 1
    except OSError as error:
        raise UserError(f"Cannot stop the broker: {error.strerror or error}.") from error
    return 0


def _broker_pid() -> int:
    """Return the process that listens at the health socket. Raises OSError if there is none."""
    with socket.socket(socket.AF_UNIX) as probe:
        probe.settimeout(_CONNECT_TIMEOUT_S)
        probe.connect(health_socket())
        peer = probe.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
    pid: int = _CREDENTIALS.unpack(peer)[0]
    if pid <= 0:  # it is in another container that shares /dev/shm
        raise ProcessLookupError
    return pid
