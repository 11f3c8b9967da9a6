"""A broker of other software, started by its command line."""

import os
import shlex
import subprocess
from typing import TYPE_CHECKING

from kbroker.compat.brokers import BrokerProcess
from kbroker.compat.kit.ports import free_ports

if TYPE_CHECKING:
    from pathlib import Path


class CommandBroker(BrokerProcess):
    """A broker by its command line, with {host}, {port} and {data} filled in.

    Ready when ApiVersions is answered.
    """

    def __init__(self, folder: Path, name: str, command: str) -> None:
        super().__init__(folder)
        self.name = name
        self._command = command

    def _prepare(self) -> None:
        if not self.port:
            (self.port,) = free_ports(1)
        self.data.mkdir(exist_ok=True)

    def _spawn(self, log: int) -> subprocess.Popen[bytes]:
        text = self._command.format(
            host=self.host, port=self.port, data=shlex.quote(str(self.data))
        )
        return subprocess.Popen(
            shlex.split(text), env=os.environ | self.environment, stdout=log, stderr=log
        )
