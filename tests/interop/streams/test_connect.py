"""Kafka Connect with exactly-once support for sources, while its worker and the broker are killed.

A connector reads a file that grows, and each line is in the topic once: records, and the place in
the file, are in one transaction (KIP-618).
"""

import json
import subprocess
import threading
import time
import urllib.error
import urllib.request
from collections import Counter
from typing import TYPE_CHECKING

import pytest

from kbroker.compat import apache
from kbroker.compat.clients.conftest import create_topic
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import attempts
from tests.interop.chance import seeded
from tests.interop.committed import read_committed
from tests.kit.jars import connect_libs

if TYPE_CHECKING:
    from pathlib import Path

    from kbroker.compat.fixtures import NewBroker

pytestmark = [pytest.mark.full, pytest.mark.item(17)]

KILLS = 5
START_S = 120.0
ATTEMPT_S = 30.0  # a request without a response is retried several times within START_S
QUIET_S = 30.0
LINES_A_SECOND = 200
WORKER = """
bootstrap.servers={bootstrap}
group.id=connect
listeners=http://127.0.0.1:{port}
exactly.once.source.support=enabled
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
offset.storage.topic=connect-offsets
offset.storage.partitions=3
offset.storage.replication.factor=1
config.storage.topic=connect-configs
config.storage.replication.factor=1
status.storage.topic=connect-status
status.storage.partitions=3
status.storage.replication.factor=1
scheduled.rebalance.max.delay.ms=1000
session.timeout.ms=6000
heartbeat.interval.ms=1000
plugin.path={plugins}
plugin.discovery=service_load
"""


class Growing(threading.Thread):
    """A thread that appends numbered lines to a file."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self._path = path
        self._is_over = threading.Event()
        self.lines = 0
        self.start()

    def run(self) -> None:
        with self._path.open("w", buffering=1) as file:
            while not self._is_over.wait(1 / LINES_A_SECOND):
                file.write(f"line {self.lines}\n")
                self.lines += 1

    def end(self) -> None:
        self._is_over.set()
        self.join()


def ask(port: int, method: str, path: str, content: object = None) -> object:
    """Call Connect's REST API, and retry until it responds."""
    request = urllib.request.Request(
        f"http://127.0.0.1:{port}{path}",
        None if content is None else json.dumps(content).encode(),
        {"Content-Type": "application/json"},
        method=method,
    )
    for attempt in attempts("Kafka Connect refuses the request", timeout_s=START_S, interval_s=0.5):
        try:
            with urllib.request.urlopen(request, timeout=ATTEMPT_S) as answer:
                return json.load(answer)
        except (urllib.error.URLError, OSError) as error:
            attempt.result = error.read() if isinstance(error, urllib.error.HTTPError) else error


def test_kafka_connect_delivers_each_line_of_a_file_exactly_once_despite_kills(
    request: pytest.FixtureRequest, new_broker: NewBroker, tmp_path: Path
) -> None:
    rng = seeded()
    libs, plugins = connect_libs()
    broker = new_broker({})
    create_topic(broker.bootstrap, "lines", 1)
    [port] = free_ports(1)
    properties = tmp_path / "worker.properties"
    properties.write_text(
        WORKER.format(bootstrap=broker.bootstrap, port=port, plugins=plugins.parent)
    )

    def work() -> subprocess.Popen[bytes]:
        command = ["java", "-Xmx512M", *apache.SHORT_RUN, "-cp", f"{libs}/*"]
        command += ["org.apache.kafka.connect.cli.ConnectDistributed", str(properties)]
        return subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    file = Growing(tmp_path / "lines.txt")
    worker = work()
    try:
        config = {
            "connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector",
            "tasks.max": "1",
            "file": str(tmp_path / "lines.txt"),
            "topic": "lines",
            "exactly.once.support": "required",
        }
        ask(port, "PUT", "/connectors/lines/config", config)
        # A worker that starts slowly would otherwise never be killed at work.
        assert read_committed(broker.bootstrap, "lines", 1, 0, expected=1)
        for _ in range(request.config.getoption("kills") or KILLS):
            time.sleep(rng.uniform(2, 15))
            if rng.random() < 0.4:
                broker.kill()
                broker.start()
            else:
                worker.kill()
                worker.wait()
                worker = work()
        file.end()
        # A worker can take longer than QUIET_S to start.
        ask(port, "PUT", "/connectors/lines/config", config)
        read = read_committed(broker.bootstrap, "lines", 1, QUIET_S, expected=file.lines)
        assert file.lines > 1000
        assert Counter(value for _, value in read) == Counter(
            b"line %d" % number for number in range(file.lines)
        )
    finally:
        file.end()
        worker.kill()
        worker.wait()
