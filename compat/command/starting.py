"""The broker of `--start`: a shell command in a process group of its own.

Only that group gets signals. Its leader is a keeper, which reserves the group's id until the broker
has ended, and kills the group if `kbroker compat` dies.
"""

from __future__ import annotations

import os
import shlex
import signal
import socket
import subprocess
import time
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING

from kbroker.compat.brokers import START_TIMEOUT_S, BrokerError
from kbroker.compat.leftovers import FAILURES
from kbroker.compat.login import LoginFailed
from kbroker.system.files import remove_tree
from kbroker.system.processes import killing_signal
from kbroker.system.streams import has_input

from .watching import describe_failure, probe

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from kbroker.compat.brokers import Address

KEEPER = "trap '' TERM; read line; kill -KILL 0"
STOP_TIMEOUT_S, KILL_TIMEOUT_S = 60, 10
POLL_INTERVAL_S = 0.05
OUTPUT_BYTES_SHOWN = 2000


class StartedBroker:
    """A command with {host}, {port} and {data} filled in. `folder` holds its data and output."""

    def __init__(self, command: str, address: Address, folder: Path) -> None:
        self.address = address
        self._data, self._output = folder / "data", folder / "output"
        for name, value in (("host", address.host), ("port", address.port), ("data", self._data)):
            command = command.replace(f"{{{name}}}", shlex.quote(str(value)))
        self._command = command
        self._resources: ExitStack | None = None  # while the process group exists

    def start(self, waiting_for: Callable[[str], None]) -> None:
        """Start the broker, and wait until its Metadata lists a broker. Raises BrokerError.

        `waiting_for` is called repeatedly, and may raise to end the wait.
        """
        where = self.address.bootstrap
        if self._is_listening():
            raise BrokerError(f"another process listens at {where}")
        self._spawn()
        deadline = time.monotonic() + START_TIMEOUT_S
        while not self.exit:
            try:
                if probe(self.address).brokers:
                    return
                state = "lists no broker"
            except LoginFailed as error:
                raise BrokerError(f"it {describe_failure(error)}") from error
            except FAILURES as error:
                state = describe_failure(error)
            if time.monotonic() > deadline:
                raise BrokerError(f"{where} still {state} after {START_TIMEOUT_S:g} s")
            waiting_for(f"the broker to start ({where} {state})")
            time.sleep(POLL_INTERVAL_S)
        raise BrokerError(f"its command {self.exit}, but must keep running in the foreground")

    def stop(self, number: signal.Signals, waiting_for: Callable[[str], None]) -> bool:
        """Signal the broker, and return whether that ended it. SIGKILL follows in any case.

        Raises BrokerError if the broker's port stays open even then.
        """
        if self._resources is None:
            return True
        resources, self._resources = self._resources, None
        with resources:
            try:
                has_ended = self._end(number, waiting_for)
            finally:
                is_gone = self._end(signal.SIGKILL, lambda _: None)
        if not is_gone:
            raise BrokerError(
                f"the broker at {self.address.bootstrap} runs outside its command's process group, "
                "as in a container, so you must stop it yourself"
            )
        return has_ended

    def remove_data(self) -> None:
        if self._data.exists():
            remove_tree(str(self._data))

    @property
    def exit(self) -> str | None:
        """Return how the command has ended, or None while it runs."""
        if (status := self._process.poll()) is None:
            return None
        name = killing_signal(status)
        return f"dies of {name}" if name else f"exits with status {status}"

    def last_output(self) -> str:
        """Return a paragraph with the end of the output since the last start, if there is any."""
        if not self._output.exists():
            return ""
        with self._output.open("rb") as file:
            file.seek(max(0, self._output.stat().st_size - OUTPUT_BYTES_SHOWN))
            text = file.read().decode(errors="replace").strip()
        return text and f"\n\nThe broker's last output:\n{text}"

    def _spawn(self) -> None:
        self._data.mkdir(exist_ok=True)
        with ExitStack() as resources:
            keeper = subprocess.Popen(KEEPER, shell=True, stdin=subprocess.PIPE, process_group=0)
            self._group = resources.enter_context(keeper).pid
            # A shell may end before its children. This pipe closes when the last one has ended.
            self._pipe, inherited = os.pipe()
            resources.callback(os.close, self._pipe)
            with self._output.open("wb") as output, open(inherited, "wb"):
                self._process = subprocess.Popen(
                    self._command,
                    shell=True,
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=output,
                    pass_fds=[inherited],
                    process_group=self._group,
                )
            self._resources = resources.pop_all()

    def _end(self, number: signal.Signals, waiting_for: Callable[[str], None]) -> bool:
        """Signal the group, and return whether the broker ends in time."""
        with suppress(ProcessLookupError, PermissionError):  # macOS, if only zombies remain
            os.killpg(self._group, number)
        timeout_s = KILL_TIMEOUT_S if number == signal.SIGKILL else STOP_TIMEOUT_S
        deadline = time.monotonic() + timeout_s
        while not self.exit or not has_input(self._pipe, 0) or self._is_listening():
            if time.monotonic() > deadline:
                return False
            waiting_for(f"the broker to end after {number.name}")
            time.sleep(POLL_INTERVAL_S)
        return True

    def _is_listening(self) -> bool:
        try:
            socket.create_connection((self.address.host, self.address.port), timeout=1).close()
        except OSError:
            return False
        return True
