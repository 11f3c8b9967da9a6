"""A process that has imported the broker and waits. Each broker is a fork of it.

Most of the time of a start is spent on imports, and a fork has them already. For each broker the
test's process sends one end of a socket pair, over the socket that is this process's standard
input. Forks of the test's process may send such messages too, because each is only one byte.

The fork talks to the test (`child.py`). The template keeps that end open as well, so that the test
sees it close only when the fork is reaped and its directory is removed, and learns of a crash.
"""

from __future__ import annotations

import gc
import os
import selectors
import signal
import socket
import sys
import time
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kbroker.common.temporary import TemporaryDirectory
from kbroker.harness.control.messages import encode, receive
from kbroker.local.secure import SECURE_DIR

from . import warmup
from .child import OUTPUT, serve
from .kafka import STOP_TIMEOUT_S, cannot_start

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import FrameType

    from kbroker.harness.control.messages import Fields

PARENT_CHECK_S = 1.0
REQUEST_TIMEOUT_S = 10.0
REPORT_TIMEOUT_S = 1.0
OUTPUT_MAX = 10_000
WATCHDOG_STATUS = 1  # faulthandler's


@dataclass(frozen=True, slots=True)
class _Copy:
    """The socket, request and directory of one forked broker process."""

    socket: socket.socket
    request: Fields
    directory: TemporaryDirectory

    def end(self) -> None:
        """Stop the broker as if the test had closed the channel."""
        with suppress(OSError):  # the test has gone
            self.socket.shutdown(socket.SHUT_RD)


def main() -> None:
    """Run the template until its parent exits."""
    template = _Template(socket.socket(fileno=0))
    work = template.run()
    status = 0
    if work is not None:
        try:
            serve(work.socket, work.request, work.directory.path)
        except BaseException:
            sys.excepthook(*sys.exc_info())  # to the output, which the template passes on
            status = 2
    # Skip destructors and atexit: their resources are the template's, or already gone.
    os._exit(status)


class _Template:
    def __init__(self, control: socket.socket) -> None:
        self._control = control
        self._parent = os.getppid()
        self._copies: dict[int, _Copy] = {}
        self._warming: Iterator[None] | None = warmup.for_clients()
        # Ctrl-C and a closed terminal reach every process of the group: the test decides.
        for number in (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP):
            signal.signal(number, signal.SIG_IGN)
        self._is_wanted = True
        signal.signal(signal.SIGTERM, self._terminated)
        signal.signal(signal.SIGCHLD, lambda number, frame: None)
        self._wakeup = socket.socketpair()
        for each in self._wakeup:
            each.setblocking(False)
        signal.set_wakeup_fd(self._wakeup[1].fileno())
        self._selector = selectors.DefaultSelector()
        self._selector.register(control, selectors.EVENT_READ)
        self._selector.register(self._wakeup[0], selectors.EVENT_READ)

    def run(self) -> _Copy | None:
        """Fork brokers on request.

        Return the job in each fork, and None in the exiting template.
        """
        warmup.for_a_start()
        gc.freeze()  # without a collection, which would delay the first broker by 30 ms
        gc.enable()  # the launcher starts this process with the collector off
        # A fork of the test's process may keep the socket open after the test has exited.
        while self._is_wanted and os.getppid() == self._parent:
            if self._wait():
                data, descriptors, _, _ = socket.recv_fds(self._control, 1, 1)
                if not data:
                    break
                if sys.platform == "darwin":  # on macOS, the launcher waits for an acknowledgement
                    with suppress(OSError):  # the test has gone, which the next read tells
                        self._control.send(b"\0")
                for descriptor in descriptors:
                    work = self._start(socket.socket(fileno=descriptor))
                    if work is not None:
                        return work
        self._end()
        return None

    def _wait(self) -> bool:
        """Wait briefly. Return True if the control socket has a request or has closed."""
        ready = self._selector.select(PARENT_CHECK_S if self._warming is None else 0)
        if not ready:
            self._warm()
        with suppress(BlockingIOError):
            self._wakeup[0].recv(4096)
        self._reap()
        return any(key.fileobj is self._control for key, _ in ready)

    def _warm(self) -> None:
        if self._warming is not None:
            for _ in self._warming:
                return
            self._warming = None
            # Without this, a collection in a fork would touch, and so copy, every new object.
            gc.freeze()

    def _start(self, asked: socket.socket) -> _Copy | None:
        """Fork a broker. Return its job in the fork, and None in the template."""
        asked.settimeout(REQUEST_TIMEOUT_S)
        try:
            request = receive(asked)
        except OSError:
            request = None
        if request is None:  # the requester is gone
            asked.close()
            return None
        asked.settimeout(None)
        if SECURE_DIR in request.get("settings", ()):
            warmup.for_security()
        try:
            directory = TemporaryDirectory(request["root"])
        except OSError as error:
            self._refuse(asked, error)
            return None
        copy = _Copy(asked, request, directory)
        try:
            pid = os.fork()
        except OSError as error:
            directory.remove()
            self._refuse(asked, error)
            return None
        if pid:
            self._copies[pid] = copy
            return None
        self._forget()
        signal.signal(signal.SIGTERM, lambda number, frame: copy.end())
        return copy

    def _refuse(self, asked: socket.socket, error: OSError) -> None:
        message: Fields = {"failed": cannot_start(error), "trace": "", "log": []}
        with suppress(OSError):
            asked.sendall(encode(message))
        asked.close()

    def _forget(self) -> None:
        """Release the template's sockets and signal handlers in the fork."""
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        self._selector.close()
        for each in (
            self._control,
            *self._wakeup,
            *(copy.socket for copy in self._copies.values()),
        ):
            each.close()
        for copy in self._copies.values():
            copy.directory.release()
        self._copies.clear()

    def _reap(self) -> None:
        for pid in list(self._copies):
            done, status = os.waitpid(pid, os.WNOHANG)
            if done:
                self._finish(self._copies.pop(pid), os.waitstatus_to_exitcode(status))

    def _finish(self, copy: _Copy, status: int) -> None:
        """Close an exited fork's socket. If it crashed, report that and clean up first."""
        if status != 0:
            message: Fields = {
                "failed": _why(status),
                "trace": _tail(copy.directory.path),
                "log": [],
            }
            copy.socket.settimeout(REPORT_TIMEOUT_S)
            with suppress(OSError):
                copy.socket.sendall(encode(message))
        # Also after a clean exit: a thread may have written a file while the fork removed the
        # directory.
        copy.directory.remove()
        copy.socket.close()

    def _end(self) -> None:
        """Stop the forks as their tests would, and kill those that do not exit."""
        for pid, copy in self._copies.items():
            copy.end()
            os.kill(pid, signal.SIGCONT)  # a test may have paused it
        self._selector.unregister(self._control)
        self._warming = None
        deadline = time.monotonic() + STOP_TIMEOUT_S + PARENT_CHECK_S
        while self._copies and time.monotonic() < deadline:
            self._wait()
        for pid, copy in self._copies.items():
            os.kill(pid, signal.SIGKILL)
            _, status = os.waitpid(pid, 0)
            self._finish(copy, os.waitstatus_to_exitcode(status))

    def _terminated(self, number: int, frame: FrameType | None) -> None:
        self._is_wanted = False


def _why(status: int) -> str:
    if status == WATCHDOG_STATUS:
        return "The broker did not start or stop in time."
    if status < 0:
        return f"The broker's process was ended by {signal.Signals(-status).name}."
    return f"The broker's process ended with status {status}."


def _tail(directory: str) -> str:
    """Return the end of the process's output."""
    try:
        with open(f"{directory}/{OUTPUT}", "rb") as output:
            output.seek(max(0, os.fstat(output.fileno()).st_size - OUTPUT_MAX))
            return output.read(OUTPUT_MAX).decode(errors="replace")
    except OSError:
        return ""
