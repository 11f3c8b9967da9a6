"""The broker of `--start`: a shell command in a session of its own, which alone gets signals."""

import os
import re
import shlex
import signal
import socket
import time
from contextlib import closing
from typing import TYPE_CHECKING

from kbroker.compat.brokers import START_TIMEOUT_S, BrokerError
from kbroker.compat.leftovers import FAILURES
from kbroker.compat.login import LoginFailed
from kbroker.system.files import remove_tree
from kbroker.system.processes import killing_signal

from .output import Output, both_ends
from .watching import describe_failure, probe

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

    from kbroker.compat.brokers import Address

STOP_TIMEOUT_S, KILL_TIMEOUT_S = 60, 10
POLL_INTERVAL_S = 0.05
LINE_CHARACTERS_SHOWN = 160  # so that a report cuts no more
# The first line of a trace in Go, Rust, Java and Python. Some have the reason there, some last.
TRACE = re.compile(r"^(panic:|fatal error:|thread '.*panicked|Exception in thread|Traceback)", re.M)


class StartedBroker:
    """A command with {host}, {port} and {data} filled in. `folder` holds its data."""

    def __init__(
        self,
        command: str,
        address: Address,
        folder: Path,
        environment: Mapping[str, str] = os.environ,
    ) -> None:
        self.address, login = address, address.connector.login
        self._data = folder / "data"
        self.output = Output(login.secrets if login else ())
        for name, value in (("host", address.host), ("port", address.port), ("data", self._data)):
            command = command.replace(f"{{{name}}}", shlex.quote(str(value)))
        self._command, self._environment = command, environment
        self._is_stopped, self._output_start = True, 0.0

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

    def stop(
        self, number: signal.Signals, waiting_for: Callable[[str], None], wait_s: float = 0
    ) -> bool:
        """Signal the broker, and return whether that ended it. SIGKILL follows after `wait_s`.

        Raises BrokerError if the broker's port stays open even then.
        """
        if self._is_stopped:
            return True
        self._is_stopped = True
        with closing(self._session):
            try:
                has_ended = self._end(number, wait_s or STOP_TIMEOUT_S, waiting_for)
            finally:
                is_gone = self._end(signal.SIGKILL, KILL_TIMEOUT_S, lambda _: None)
        self.output.drain()
        if not is_gone:
            raise BrokerError(
                f"the broker at {self.address.bootstrap} runs outside its command's session, "
                "as in a container, so you must stop it yourself"
            )
        return has_ended

    def remove_data(self) -> None:
        if self._data.exists():
            remove_tree(str(self._data))

    @property
    def exit(self) -> str | None:
        """Return how the command has ended, or None while it runs."""
        if (status := self._session.leader.poll()) is None:
            return None
        name = killing_signal(status)
        return f"dies of {name}" if name else f"exits with status {status}"

    def forget_output(self) -> None:
        """Leave what the broker has printed so far out of `last_output`."""
        self._output_start = time.monotonic()

    def last_output(self) -> str:
        """Return a paragraph with both ends of the last trace, or else of the output."""
        lines = (self.trace() or self._recent_output()).strip().splitlines()
        text = "\n".join(both_ends(lines, LINE_CHARACTERS_SHOWN))
        return text and f"\n\nThe broker's last output:\n{text}"

    def trace(self) -> str:
        """Return the output from the start of its last trace, or "" if it has none."""
        text = self._recent_output()
        return text[max((one.start() for one in TRACE.finditer(text)), default=len(text)) :]

    def _recent_output(self) -> str:
        self.output.drain()
        return "\n".join(self.output.between(self._output_start))

    def _spawn(self) -> None:
        from kbroker.system.groups.posix import ShellSession  # here, since Windows lacks it

        self._data.mkdir(exist_ok=True)
        self.forget_output()
        with self.output.pipe() as output:
            self._session = ShellSession(self._command, self._environment, output)
        self._is_stopped = False

    def _end(
        self, number: signal.Signals, wait_s: float, waiting_for: Callable[[str], None]
    ) -> bool:
        """Signal the session, and return whether the broker ends in time."""
        self._session.send(number)
        deadline = time.monotonic() + wait_s
        while self._session.is_alive() or self._is_listening():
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
