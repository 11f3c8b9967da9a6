"""Each client copies records in transactions, while it and brokers are killed again and again.

Every record that goes in comes out once.
"""

import os
import subprocess
import sys
import threading
import time
from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from kbroker.compat import apache
from kbroker.compat.behaviour.consumer_groups import describe
from kbroker.compat.brokers import REPOSITORY
from kbroker.compat.clients.conftest import create_topic
from kbroker.compat.clients.member import CONSUMER_PROTOCOL_SETTINGS
from tests.interop.chance import seeded
from tests.interop.committed import read_committed
from tests.interop.foreign.environments import CACHE, go_program, node_program
from tests.interop.replication import cluster_admin
from tests.interop.streams.inputs import checked_input
from tests.interop.writer import Writer
from tests.kit.jars import client_libs
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from random import Random

    from kbroker.compat.fixtures import NewBroker

pytestmark = [
    pytest.mark.full,
    pytest.mark.item(17),
    pytest.mark.finds("key-in-two-partitions:topic=in", because="Writer spreads one key evenly"),
]

FOLDER = Path(__file__).parent
PARTITIONS = 3
KILLS = 5
RATE = 200  # records a second
QUIET_S = 25.0  # longer than a dead member stays in its group
CLIENTS = (
    *("java 2.8.2", "java 3.9.1", "java", "librdkafka", "kafka-python", "aiokafka"),
    *("franz-go", "sarama", "kafkajs", "spring", "flink incrementing", "flink pooling"),
)
SPRING = [("org.springframework.kafka", "spring-kafka", "4.2.1")]
FLINK = [
    ("org.apache.flink", "flink-connector-kafka", "5.1.0-2.3"),
    *(
        ("org.apache.flink", f"flink-{name}", "2.3.0")
        for name in ("connector-base", "streaming-java", "clients")
    ),
]


class Loop:
    """A copy program that is restarted whenever it exits."""

    def __init__(self, command: Sequence[str]) -> None:
        self._command = command
        self._is_wanted = True
        self._process = self._start()
        self._thread = threading.Thread(target=self._keep)
        self._thread.start()

    def kill(self) -> None:
        self._process.kill()

    def end(self) -> None:
        self._is_wanted = False
        self.kill()
        self._thread.join()

    def _start(self) -> subprocess.Popen[bytes]:
        return subprocess.Popen(self._command, cwd=REPOSITORY, stdout=subprocess.DEVNULL)

    def _keep(self) -> None:
        while self._is_wanted:
            self._process.wait()
            time.sleep(0.2)  # while the broker is away, it ends at once
            if self._is_wanted:
                self._process = self._start()


def java_program(name: str, jars: Path, folder: Path, *words: str) -> list[str]:
    source = FOLDER / "loops" / f"{name}.java"
    subprocess.run(["javac", "-nowarn", "-cp", f"{jars}/*", "-d", folder, source], check=True)
    path = f"{jars}/*{os.pathsep}{folder}"
    return ["java", "-Xmx256M", *apache.SHORT_RUN, "-cp", path, name, *words]


def flink(naming: str, folder: Path) -> list[str]:
    """Return the command of the Flink loop. `naming` is its strategy for transactional ids."""
    checkpoints = folder / "checkpoints"
    checkpoints.mkdir()
    jars = apache.jars(CACHE / "flink-2.3.0", FLINK)
    return java_program("FlinkLoop", jars, folder, str(checkpoints), naming.upper())


def command_of(client: str, folder: Path) -> list[str]:
    name, _, version = client.partition(" ")
    match name:
        case "java":
            return java_program("Loop", client_libs(version or None), folder)
        case "spring":
            return java_program("SpringLoop", apache.jars(CACHE / "spring-4.2.1", SPRING), folder)
        case "flink":
            return flink(version, folder)
        case "franz-go":
            return go_program("franzloop", folder)
        case "sarama":
            return go_program("saramaloop", folder)
        case "kafkajs":
            return node_program("loop.js", folder)
        case _:
            return [sys.executable, "-m", "tests.interop.foreign.loops.program", name]


def assert_copied_once(
    command: Sequence[str], bootstrap: str, kills: int, kill_a_broker: Callable[[Random], None]
) -> None:
    """Copy topic `in` to `out` while the program or a broker is killed, and compare both."""
    rng = seeded()
    writer = Writer("librdkafka", bootstrap, "in", PARTITIONS, rate=RATE)
    loop = Loop([*command, bootstrap, "in", "out"])
    try:
        # A program that starts slowly would otherwise never be killed at work.
        assert read_committed(bootstrap, "out", PARTITIONS, 0, expected=1)
        for _ in range(kills):
            time.sleep(rng.uniform(1, 8))  # also before a dead member has left
            if rng.random() < 0.4:
                kill_a_broker(rng)
            else:
                loop.kill()
        writer.finish()
        # kafka-python 3.0.13 may never send the offsets of a transaction whose group has moved to
        # another coordinator, and then waits for ever.
        loop.kill()
        written = checked_input(writer, bootstrap, PARTITIONS)
        copied = read_committed(bootstrap, "out", PARTITIONS, QUIET_S, expected=len(written))
        assert Counter(value for _, value in copied) == written
    finally:
        writer.kill()
        loop.end()


@pytest.fixture
def command(client: str, tmp_path: Path) -> list[str]:
    folder = tmp_path / "program"
    folder.mkdir()
    return command_of(client, folder)


@pytest.fixture
def kills(request: pytest.FixtureRequest) -> int:
    return request.config.getoption("kills") or KILLS


@pytest.mark.parametrize("client", CLIENTS)
def test_a_transactional_copy_loop_is_exactly_once_despite_kills(
    command: list[str], kills: int, new_broker: NewBroker
) -> None:
    broker = new_broker({})
    for topic in ("in", "out"):
        create_topic(broker.bootstrap, topic, PARTITIONS)

    def kill(_: Random) -> None:
        broker.kill()
        broker.start()

    assert_copied_once(command, broker.bootstrap, kills, kill)


@pytest.mark.parametrize("client", CLIENTS)
def test_a_transactional_copy_loop_is_exactly_once_on_three_nodes(
    command: list[str], kills: int, tmp_path: Path
) -> None:
    """A random node is killed, and returns before or after its session has expired."""
    with cluster_admin.running(tmp_path, ours=frozenset({1, 2, 3})) as cluster:
        for topic in ("in", "out"):
            cluster_admin.create(cluster, topic, PARTITIONS)

        def kill(rng: Random) -> None:
            node = rng.choice(cluster)
            node.kill()
            time.sleep(rng.choice((0, 4, 12)))
            node.start()

        assert_copied_once(command, cluster_admin.bootstrap(cluster), kills, kill)


@pytest.mark.parametrize("client", ["java", "librdkafka", "franz-go"])
def test_a_transactional_copy_loop_is_exactly_once_with_the_consumer_protocol(
    command, kills, new_broker, monkeypatch
):
    monkeypatch.setenv("GROUP_PROTOCOL", "consumer")
    broker = new_broker(CONSUMER_PROTOCOL_SETTINGS)
    for topic in ("in", "out"):
        create_topic(broker.bootstrap, topic, PARTITIONS)

    def kill(_):
        broker.kill()
        broker.start()

    assert_copied_once(command, broker.bootstrap, kills, kill)
    with connect_unguarded(broker.host, broker.port) as raw:
        assert describe(raw, "out").assignor_name == "uniform"
