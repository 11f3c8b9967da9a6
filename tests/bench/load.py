"""The load for measurements: Java's producer and a few small clients of our own."""

import json
import struct
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from kbroker.compat import apache
from kbroker.compat.brokers import POLL_INTERVAL_S, REPOSITORY
from kbroker.compat.kit.waiting import TIMEOUT_S, attempts
from tests.bench.findings import Findings
from tests.bench.process_stats import cpu_s, jit_cpu_s
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.findings import Point

_PRODUCER = Path(__file__).parent / "java" / "Records.java"
_RUN_TIMEOUT_S = 1800


@dataclass(frozen=True, slots=True)
class Work:
    """The records that went through the broker, the time taken, and the broker's CPU time."""

    records: int
    value_bytes: int
    elapsed_s: float
    broker_cpu_s: float
    jit_share: float = 0.0  # of that CPU time; only `producer` measures it

    @property
    def mb_per_s(self) -> float:
        return self.value_bytes / 1e6 / self.elapsed_s

    @property
    def cpu_s_per_gb(self) -> float:
        return self.broker_cpu_s / (self.value_bytes / 1e9)

    def findings(self, name: str) -> Findings:
        return Findings({f"{name}.rate": self.mb_per_s, f"{name}.cpu": self.cpu_s_per_gb})


@contextmanager
def producer(*brokers: BrokerProcess, **config: str) -> Iterator[Callable[[str, int, int], Work]]:
    """Keep one Java producer, with acks=1. `config` keys have _ for dots.

    Yield `produce(topic, records, record_bytes)`, which writes at full speed and counts the CPU of
    all `brokers`. A new JVM for each run would spend the brokers' cores on compiling itself.
    """
    config = {"bootstrap_servers": brokers[0].bootstrap, "acks": "1"} | config
    settings = [f"{key.replace('_', '.')}={value}" for key, value in config.items()]

    def produce(topic: str, records: int, record_bytes: int) -> Work:
        assert process.stdout is not None
        before_s = sum(cpu_s(each.pid) for each in brokers)
        jit_before_s = sum(jit_cpu_s(each.pid) for each in brokers)
        print(topic, records, record_bytes, file=process.stdin, flush=True)
        if not (elapsed_s := process.stdout.readline()):
            raise ValueError("the producer failed, and has said why on standard error")
        used_s = sum(cpu_s(each.pid) for each in brokers) - before_s
        jit_s = sum(jit_cpu_s(each.pid) for each in brokers) - jit_before_s
        return Work(records, records * record_bytes, float(elapsed_s), used_s, jit_s / used_s)

    with tempfile.TemporaryDirectory() as folder:
        classes = apache.compile_java([_PRODUCER], Path(folder))
        command = apache.java_command(_PRODUCER.stem, *settings, classes=classes)
        with subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as process:
            try:
                yield produce
            finally:
                process.kill()


def consume(
    broker: BrokerProcess,
    topic: str,
    partitions: int,
    records: int,
    settings: Sequence[str] = (),  # KEY=VALUE
) -> Work:
    """Consume a topic from its beginning with librdkafka, in a separate process."""
    before_s = cpu_s(broker.pid)
    arguments = (broker.bootstrap, topic, partitions, records, *settings)
    report = _python("tests.bench.consume", *arguments)
    used_s = cpu_s(broker.pid) - before_s
    return Work(int(report["records"]), int(report["bytes"]), report["seconds"], used_s)


def single(
    broker: BrokerProcess, topic: str, first: int, warm_up: int, measured: int, acks: int = 1
) -> tuple[float, list[Point]]:
    """Produce one record at a time from a separate process.

    Return the total ms of the first records, and the latency distribution of the measured ones.
    """
    arguments = (broker.host, broker.port, topic, acks, first, warm_up, measured)
    report = _python("tests.bench.single", *arguments)
    return report["first_ms"], [(percent, ms) for percent, ms in report["distribution"]]


class Pipelined(NamedTuple):
    """The report of `pipelining.py`."""

    acknowledged: int
    seconds: float
    delay_ms: float

    @property
    def per_s(self) -> float:
        return self.acknowledged / self.seconds


def pipeline(broker: BrokerProcess, work: str, topic: str, count: int, limit_s: float) -> Pipelined:
    """Run a work of `pipelining.py` in a separate process, until it is done or at its limit."""
    arguments = (work, broker.bootstrap, topic, count, limit_s)
    return Pipelined(**_python("tests.bench.pipelining", *arguments))


def pipeline_all(broker: BrokerProcess, work: str, topic: str, count: int) -> Pipelined:
    """Run a work of `pipelining.py` to its end. Raises ValueError if that takes too long."""
    done = pipeline(broker, work, topic, count, TIMEOUT_S)
    if done.acknowledged < count:
        raise ValueError(f"{broker.name} acknowledged {done.acknowledged} of {count} in {topic}")
    return done


def create_topic(broker: BrokerProcess, topic: str) -> None:
    """Create a topic by auto-creation, which any broker has, and wait for its leader."""
    name = topic.encode()
    header = struct.pack(">hhih5s", 3, 4, 1, 5, b"bench")  # Metadata v4
    frame = header + struct.pack(">ih", 1, len(name)) + name + b"\x01"
    # In the response, a usable topic is not internal and has at least one partition.
    with connect_unguarded(broker.host, broker.port) as client:
        for _ in attempts(f"{topic} has no leader", interval_s=POLL_INTERVAL_S):
            response = client.exchange(frame)
            after = response.rfind(name) + len(name)
            error = struct.unpack_from(">h", response, response.rfind(name) - 4)[0]
            _, count = struct.unpack_from(">bi", response, after)
            if not error and count > 0:
                partitions_error, _, leader = struct.unpack_from(">hii", response, after + 5)
                if not partitions_error and leader >= 0:
                    return


def _python(module: str, *arguments: object) -> dict[str, Any]:
    return json.loads(output_of(sys.executable, "-m", module, *arguments))


def output_of(*command: object, cwd: Path = REPOSITORY) -> str:
    """Run a command and return its output. Raises ValueError if it fails."""
    done = subprocess.run(
        list(map(str, command)),
        cwd=cwd,
        capture_output=True,
        text=True,
        timeout=_RUN_TIMEOUT_S,
        check=False,
    )
    if done.returncode:
        raise ValueError(f"{command[0]} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout.strip()
