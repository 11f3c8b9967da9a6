"""A cluster of `kbroker cluster start --data`, with the settings that this command chooses."""

import os
import re
import signal
import subprocess
import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING

from kbroker.compat import apache
from kbroker.compat.brokers import REPOSITORY, Broker
from kbroker.compat.kit.waiting import until
from kbroker.config.files.properties import load_properties
from tests.interop.quorum.nodes import CLUSTER_ID

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from pathlib import Path


class LocalNode(Broker):
    """A node that the command has started. It stands in for a `Node` that is only stopped."""

    def __init__(self, folder: Path) -> None:
        config = load_properties(str(folder / "server.properties"))
        port, self.controller_port = map(int, re.findall(r":(\d+)", config["listeners"]))
        super().__init__(port)
        self.id = int(config["node.id"])
        self.folder = folder
        self.data = folder / "data"
        self._pid_file = folder / "pid"

    @property
    def running(self) -> bool:
        return self._pid_file.exists()

    def stop(self) -> None:
        """Send SIGTERM, and wait until the node has removed its pid file."""
        os.kill(int(self._pid_file.read_text()), signal.SIGTERM)
        until(lambda: not self.running, f"node {self.id} has stopped")


@contextmanager
def local_cluster(folder: Path, settings: Mapping[str, str]) -> Iterator[list[LocalNode]]:
    """Run three nodes in `folder`, with these settings besides the command's own."""
    command = [sys.executable, "-m", "kbroker", "cluster", "start", "--as", apache.chosen().name]
    command += ["--nodes", "3", "--port", "0", "--data", str(folder)]
    command += [f"--set={key}={value}" for key, value in settings.items()]
    variables = os.environ | {"CLUSTER_ID": CLUSTER_ID}
    with subprocess.Popen(
        command, cwd=REPOSITORY, env=variables, stdout=subprocess.PIPE
    ) as process:
        try:
            assert process.stdout is not None
            assert process.stdout.readline().startswith(b"ready: ")
            yield [LocalNode(each) for each in sorted(folder.glob("node?"))]
        finally:
            process.terminate()
