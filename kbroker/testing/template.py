"""The process from which each broker gets a process that has already imported it.

Most of the time of a start is spent on imports. `kbroker.system.templates` forks such a process, or
starts it ahead. That talks to the test (`child.py`). The template owns its directory, and tells the
test if it crashes.
"""

import os
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, NoReturn

from kbroker.common.temporary import TemporaryDirectory, remove_if_abandoned
from kbroker.harness.control.messages import encode, receive
from kbroker.local.secure import SECURE_DIR
from kbroker.system.processes import killing_signal
from kbroker.system.templates import run_template

from .kafka import STOP_TIMEOUT_S, cannot_start

if TYPE_CHECKING:
    from collections.abc import Iterator
    from socket import socket

    from kbroker.harness.control.messages import Fields

OUTPUT = "output"  # file for a process's output, such as stack dumps
REQUEST_TIMEOUT_S = 10.0
REPORT_TIMEOUT_S = 1.0
OUTPUT_MAX = 10_000
WATCHDOG_STATUS = 1  # faulthandler's, which then has printed the stacks


def main() -> NoReturn:
    """Run the template until its parent exits."""
    run_template(_Brokers())


class _Brokers:
    """The template's work. It imports the broker late, since a template without forks need not."""

    stop_timeout_s = STOP_TIMEOUT_S

    def warm_up(self) -> Iterator[None]:
        # `child` is imported here so that no broker has to.
        from . import child, warmup  # noqa: F401

        warmup.for_a_start()
        return warmup.for_clients()

    def accept(self, channel: socket) -> _Job | None:
        channel.settimeout(REQUEST_TIMEOUT_S)
        try:
            request = receive(channel)
        except OSError:
            request = None
        if request is None:  # the requester is gone
            return None
        channel.settimeout(None)
        try:
            return _Job(channel, request, TemporaryDirectory(request["root"]))
        except OSError as error:
            _report(channel, cannot_start(error))
            return None

    def prepare(self, arguments: tuple[Fields, str]) -> None:
        from . import warmup

        if SECURE_DIR in arguments[0].get("settings", ()):
            warmup.for_security()
        if arguments[0].get("has_registry"):
            warmup.for_a_registry()

    def serve(self, channel: socket, arguments: tuple[Fields, str]) -> None:
        from .child import serve

        request, directory = arguments
        serve(channel, request, directory, f"{directory}/{OUTPUT}")


@dataclass(frozen=True, slots=True)
class _Job:
    """The channel, request and directory of one broker's process."""

    channel: socket
    request: Fields
    directory: TemporaryDirectory

    @property
    def arguments(self) -> tuple[Fields, str]:
        return self.request, self.directory.path

    def refuse(self, error: OSError) -> None:
        self.directory.remove()
        _report(self.channel, cannot_start(error))

    def finish(self, status: int, last_words: str) -> None:
        if status != 0:
            output = _tail(f"{self.directory.path}/{OUTPUT}")
            _report(self.channel, _why(status, output), output or last_words[-OUTPUT_MAX:])
        # Also after a clean exit: the process may have had a file open while it removed the rest.
        self.directory.remove()
        if self.request.get("place") is not None:
            # A node that was still starting may have created its cluster's removed directory again.
            remove_if_abandoned(self.request["root"])

    def release(self) -> None:
        self.directory.release()


def _report(channel: socket, sentence: str, trace: str = "") -> None:
    channel.settimeout(REPORT_TIMEOUT_S)
    with suppress(OSError):  # the test has gone
        channel.sendall(encode({"failed": sentence, "trace": trace, "log": []}))


def _why(status: int, output: str) -> str:
    if status == WATCHDOG_STATUS and output:
        return "The broker did not start or stop in time."
    if (name := killing_signal(status)) is not None:
        return f"The broker's process was ended by {name}."
    return f"The broker's process ended with status {status}."


def _tail(path: str) -> str:
    """Return the end of a process's output."""
    try:
        with open(path, "rb") as output:
            output.seek(max(0, os.fstat(output.fileno()).st_size - OUTPUT_MAX))
            return output.read(OUTPUT_MAX).decode(errors="replace")
    except OSError:
        return ""
