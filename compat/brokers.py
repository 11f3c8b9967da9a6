"""Brokers as processes of their own: started, stopped, killed and started again on the same data.

`Kbroker` is ours, `ApacheKafka` is the peer, and `Address` is a broker that someone else runs.
All listen on 127.0.0.1 and keep their port over restarts.
"""

import os
import secrets
import signal
import socket
import subprocess
import sys
import time
from copy import copy
from typing import TYPE_CHECKING, Self

from kbroker.compat import apache
from kbroker.compat.checking import CHECKS, OPTIONS
from kbroker.compat.guard import Guard
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.programs import IMPORT_ROOT
from kbroker.compat.raw import TIMEOUT_S, Connector
from kbroker.compat.tool_process import run_tool
from kbroker.local.cluster.layout import Ports, node_keys
from kbroker.system.files import remove_tree
from kbroker.system.processes import send_signal
from kbroker.system.streams import has_input

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    from kbroker.common.releases.release import Release
    from kbroker.compat.raw import RawClient

HOST = "127.0.0.1"
REPOSITORY = IMPORT_ROOT  # for kbroker's own tests, which run in a checkout
START_TIMEOUT_S = 180.0  # Apache Kafka with 10,000 partitions, on a busy machine
STOP_TIMEOUT_S = 180.0
POLL_INTERVAL_S = 0.005

# kafka-server-start.sh and kafka-run-class.sh start a broker with these.
APACHE_JVM_FLAGS = (
    "-Xms1G",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:MaxInlineLevel=15",
    "-Djava.awt.headless=true",
)


class BrokerError(Exception):
    """A broker process did not start, died or did not stop."""


class Broker:
    """A bootstrap address, and whether the tests may stop the process behind it.

    Until it has the connector of a run, its guard lets nothing be changed or seen.
    """

    name = "address"
    controllable = False

    def __init__(self, port: int, host: str = HOST) -> None:
        self.host = host
        self.port = port
        self.connector = Connector(Guard(secrets.token_hex()))

    @property
    def bootstrap(self) -> str:
        return f"{self.host}:{self.port}"

    def through(self, connector: Connector) -> Self:
        """Return a copy whose connections that connector opens."""
        reached = copy(self)
        reached.connector = connector
        return reached

    def connect(self, timeout_s: float = TIMEOUT_S) -> RawClient:
        return self.connector.connect(self.host, self.port, timeout_s)


class Address(Broker):
    """A broker that is not ours to start or stop."""

    @classmethod
    def parse(cls, text: str) -> Address:
        """Parse HOST:PORT. Raises ValueError on anything else."""
        host, _, port = text.rpartition(":")
        if not host or not port.isdigit():
            raise ValueError(f"{text!r} is not HOST:PORT")
        return cls(int(port), host)


class BrokerProcess(Broker):
    """A broker on `folder`, which holds its data and the log of its standard error."""

    controllable = True

    def __init__(self, folder: Path, settings: Mapping[str, str] | None = None) -> None:
        super().__init__(0)
        self.connector = Connector(guard=None)
        self.folder = folder
        self.settings = dict(settings or {})
        self.environment: dict[str, str] = {}  # added to that of this process
        self.start_s = 0.0  # of the last start, until clients were served
        self._process: subprocess.Popen[bytes] | None = None
        folder.mkdir(parents=True, exist_ok=True)

    @property
    def data(self) -> Path:
        """Return the log directory, which holds the partitions' folders."""
        return self.folder / "data"

    @property
    def log(self) -> Path:
        """Return the file with the process's stderr, and its stdout unless it is kbroker."""
        return self.folder / "broker.log"

    @property
    def pid(self) -> int:
        assert self._process is not None, "not started"
        return self._process.pid

    @property
    def running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def start(self) -> None:
        """Start it, on the port it had before if it had one, and wait until it serves clients."""
        assert not self.running, "already running"
        self._prepare()
        started = time.monotonic()
        self._launch()
        try:
            self._await_ready(started + START_TIMEOUT_S)
        except BaseException:
            self.kill()
            raise
        self.start_s = time.monotonic() - started

    def stop(self) -> int:
        """Send SIGTERM, wait, and return the exit status."""
        process = self._process
        assert process is not None, "not started"
        if process.poll() is None:
            send_signal(process.pid, signal.SIGTERM)
        try:
            return process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self.kill()
            raise BrokerError(f"{self.name} did not stop in {STOP_TIMEOUT_S:.0f} s") from None
        finally:
            self._close_pipes()

    def kill(self) -> None:
        """Send SIGKILL and wait for the process."""
        process = self._process
        if process is None:
            return
        if process.poll() is None:
            process.kill()
        process.wait()
        self._close_pipes()

    def restart(self) -> None:
        """Stop cleanly and start again on the same data and port."""
        self.stop()
        self.start()

    def wipe(self) -> None:
        """Kill the process and remove its folder."""
        self.kill()
        remove_tree(str(self.folder))

    def log_tail(self, size_bytes: int = 4000) -> str:
        """Return the end of the broker's log, for error messages."""
        return self.log.read_bytes()[-size_bytes:].decode(errors="replace")

    def _prepare(self) -> None:
        """Prepare what the process needs. This does not count toward its start time."""

    def _launch(self) -> None:
        with self.log.open("ab") as log:
            self._process = self._spawn(log.fileno())

    def _spawn(self, log: int) -> subprocess.Popen[bytes]:
        raise NotImplementedError

    def _await_ready(self, deadline: float) -> None:
        """Wait until ApiVersions is answered on the port."""
        while True:
            assert self._process is not None
            if self._process.poll() is not None:
                raise BrokerError(f"{self.name} ended at start:\n{self.log_tail()}")
            try:
                with self.connect(timeout_s=5) as client:
                    client.exchange(API_VERSIONS_V0)
                return
            except OSError:
                if time.monotonic() > deadline:
                    raise BrokerError(f"{self.name} is not ready:\n{self.log_tail()}") from None
                time.sleep(POLL_INTERVAL_S)

    def _close_pipes(self) -> None:
        if self._process is not None and self._process.stdout is not None:
            self._process.stdout.close()


# Header v1 (key 18, version 0, correlation id 1, client id "compat") and an empty body.
API_VERSIONS_V0 = b"\x00\x12\x00\x00\x00\x00\x00\x01\x00\x06compat"


def kbroker_command(python: str, subcommand: str, release: Release) -> list[str]:
    """Return the start of a command line that runs kbroker as `release`."""
    return [python, "-m", "kbroker", subcommand, "--as", release.name]


def format_with_kbroker(python: str, release: Release, *options: str) -> None:
    """Run `kbroker format`. Raises CalledProcessError if it fails."""
    command = [*kbroker_command(python, "format", release), *options]
    subprocess.run(command, cwd=REPOSITORY, check=True, stdout=subprocess.DEVNULL)


def write_properties(path: Path, config: Mapping[str, object]) -> None:
    """Write a configuration file. Nothing is escaped, so that a test can write its own escapes."""
    path.write_text(
        "".join(f"{key}={value}\n" for key, value in config.items()), "utf-8", newline=""
    )


class Kbroker(BrokerProcess):
    """`kbroker serve` from this checkout, as `release` or else as the chosen release."""

    name = "kbroker"

    def __init__(
        self,
        folder: Path,
        settings: Mapping[str, str] | None = None,
        *,
        release: Release | None = None,
        options: list[str] | None = None,
        python: str = sys.executable,
        environment: Mapping[str, str] | None = None,
    ) -> None:
        super().__init__(folder, settings)
        self.environment |= environment or {}
        self._release = release or apache.chosen()
        self.python = python
        self._options = options or []
        self.variables: dict[str, str] = {}  # what it prints before it is ready

    def format(self, *options: str) -> None:
        """Make the data directory. The options are those of `kbroker format`, which are also those
        of `kafka-storage format`.
        """
        format_with_kbroker(self.python, self._release, "--data", str(self.data), *options)

    def start(self) -> None:
        super().start()
        CHECKS.watch(self, self.variables)

    def stop(self) -> int:
        CHECKS.release(self)
        return super().stop()

    def kill(self) -> None:
        try:
            CHECKS.release(self)
        finally:
            super().kill()

    def _prepare(self) -> None:
        if not self.port:
            (self.port,) = free_ports(1)

    def _spawn(self, log: int) -> subprocess.Popen[bytes]:
        command = kbroker_command(self.python, "serve", self._release)
        command += [*(OPTIONS if CHECKS.is_on else ()), *self._options]
        if "listeners" not in self.settings:
            command += ["--listen", f"{self.host}:{self.port}"]
        if "log.dirs" not in self.settings:
            command += ["--data", str(self.data)]
        for key, value in self.settings.items():
            command += ["--set", f"{key}={value}"]
        environment = os.environ | self.environment
        return subprocess.Popen(
            command, cwd=IMPORT_ROOT, env=environment, stdout=subprocess.PIPE, stderr=log
        )

    def _await_ready(self, deadline: float) -> None:
        assert self._process is not None
        assert self._process.stdout is not None
        pipe = self._process.stdout.fileno()
        line = b""
        while not line.endswith(b"\n"):
            left_s = deadline - time.monotonic()
            if not has_input(pipe, max(left_s, 0)):
                raise BrokerError(f"kbroker is not ready:\n{self.log_tail()}")
            read = os.read(pipe, 4096)
            if not read:
                raise BrokerError(f"kbroker ended at start:\n{self.log_tail()}")
            line += read
        *announced, text = line.decode().splitlines()
        self.variables = dict(each.split("=", 1) for each in announced)
        label, _, address = text.partition(" ")
        host, _, port = address.partition(",")[0].rpartition(":")  # the first listener
        known = {str(found[0]) for *_, found in socket.getaddrinfo(self.host, None)}
        if label != "ready:" or host.strip("[]") not in known or not port.isdigit():
            raise BrokerError(f"kbroker said {text!r} instead of 'ready: {self.host}:PORT'")
        if self.port not in (0, int(port)):
            raise BrokerError(f"kbroker listens on {port}, not on {self.port}")
        self.port = int(port)


class ApacheKafka(BrokerProcess):
    """A node of Apache Kafka that is broker and controller; ready when ApiVersions is answered.

    `release` is the one at whose levels a fresh cluster begins; None: the jars' own. `version` is
    that of the jars.
    """

    name = "apache"

    def __init__(
        self,
        folder: Path,
        settings: Mapping[str, str] | None = None,
        *,
        release: str | None = None,
        version: str | None = None,
    ) -> None:
        super().__init__(folder, settings)
        self._release = release
        self._version = version
        self._controller_port = 0
        self._format_options: tuple[str, ...] = ()

    def format(self, *options: str) -> None:
        """Make the data directory, which another broker may then start on. The options are those
        of `kafka-storage format`.
        """
        self._format_options = options
        self._prepare()

    def _prepare(self) -> None:
        if not self.port:
            self.port, self._controller_port = free_ports(2)
        properties = self.folder / "server.properties"
        node_id = int(self.settings.get("node.id", "1"))
        advertised = f"PLAINTEXT://{HOST}:{self.port}"
        ports = Ports(self.port, self._controller_port, HOST, node_id, advertised=advertised)
        config = {
            **node_keys(node_id, [ports], str(self.data)),
            "offsets.topic.replication.factor": "1",
            "transaction.state.log.replication.factor": "1",
            "transaction.state.log.min.isr": "1",
            "share.coordinator.state.topic.replication.factor": "1",
            "share.coordinator.state.topic.min.isr": "1",
            **self.settings,
        }
        write_properties(properties, config)
        if not (self.data / "meta.properties").exists():
            cluster_id = secrets.token_urlsafe(16).replace("-", "a").replace("_", "b")
            options = ["-t", cluster_id, "-c", str(properties), *self._format_options]
            if self._release is not None:
                options += ["--release-version", self._release]
            run_tool("storage", "format", *options, version=self._version)

    def _spawn(self, log: int) -> subprocess.Popen[bytes]:
        properties = str(self.folder / "server.properties")
        command = apache.tool_command(
            "broker", properties, heap="1G", flags=APACHE_JVM_FLAGS, version=self._version
        )
        return subprocess.Popen(command, env=os.environ | self.environment, stdout=log, stderr=log)
