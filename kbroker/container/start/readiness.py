"""Tells those who wait that the broker serves: by Kafka's log lines, and by the health socket."""

import contextlib
import io
import logging
import os
from typing import TYPE_CHECKING, Final

import trio

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import TextIO

# /dev/shm can be written even if the container's file system is read-only.
HEALTH_SOCKET: Final = "/dev/shm/kbroker-health"
_RETRY_S: Final = 1.0

log = logging.getLogger("kbroker.image")


class Announcer(io.TextIOBase):
    """The standard output of `kbroker serve`, whose event loop prints `ready:` once it serves."""

    def __init__(self, output: TextIO, keys: Mapping[str, str]) -> None:
        self._output = output
        self._keys = keys

    def write(self, text: str) -> int:
        if any(line.startswith("ready:") for line in text.splitlines()):
            _open_health_socket(health_socket())
            self._output.write("".join(f"{line}\n" for line in started_lines(self._keys)))
        return self._output.write(text)

    def flush(self) -> None:
        self._output.flush()


def health_socket() -> str:
    """Return the path at which the broker of this container responds to the health check."""
    return os.environ.get("KBROKER_HEALTH_SOCKET") or HEALTH_SOCKET


def started_lines(keys: Mapping[str, str]) -> list[str]:
    """Return the lines of Apache Kafka's log that Testcontainers and scripts wait for."""
    ids = (keys.get(key, "").strip() for key in ("node.id", "broker.id"))
    node = next((each for each in ids if each.isdigit()), "1")
    lines = [f"[KafkaRaftServer nodeId={node}] Kafka Server started (kafka.server.KafkaRaftServer)"]
    if keys.get("process.roles", "").strip() != "controller":
        lines += (
            f"[BrokerLifecycleManager id={node}] Transitioning from RECOVERY to RUNNING.",
            f"[KafkaServer id={node}] started (kafka.server.KafkaServer)",
        )
    return lines


def _open_health_socket(path: str) -> None:
    listener = trio.socket.socket(trio.socket.AF_UNIX)
    trio.lowlevel.spawn_system_task(_answer, listener, path)


async def _answer(listener: trio.socket.SocketType, path: str) -> None:
    with listener:
        try:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(path)  # left by an earlier start
            await listener.bind(path)
            listener.listen()
        except OSError as error:
            log.warning("the health check will fail: cannot listen at %s: %s", path, error)
            return
        while True:
            try:
                connection, _ = await listener.accept()
            except OSError as error:  # out of file descriptors
                log.warning("cannot answer the health check: %s", error)
                await trio.sleep(_RETRY_S)
                continue
            with connection, contextlib.suppress(ConnectionError):
                await connection.send(b"ready\n")
