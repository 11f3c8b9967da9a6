"""The cost of small requests from several connections, with one in flight on each.

The client is a Java program that sends prepared bytes (`java/Exchanges.java`). It reports its own
CPU use. If it saturates a core in most rounds, the figure would measure the client, and is refused.
"""

import atexit
import functools
import os
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING, Self

from kbroker.compat.brokers import ApacheKafka
from tests.bench import admin
from tests.bench.findings import Findings
from tests.bench.process_stats import cpu_s, jit_cpu_s, pin
from tests.bench.workloads import CONNECTIONS, FEATURE_WORKLOADS, PARTITIONS, WORKLOADS, Workload

if TYPE_CHECKING:
    from collections.abc import Iterable
    from types import TracebackType

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

FLAGS = ("-Xmx256M", "-XX:+UseSerialGC")
PROGRAM = Path(__file__).parent / "java" / "Exchanges.java"
# The warm-up ends when rounds improve on the best earlier one by no more than this factor.
FASTER = 1.03
STEADY_ROUNDS = 3
ROUNDS_MAX = 30
JVM_WARM_UP_ROUNDS = 24  # shared by all workloads, before any is measured
JIT_SHARE_MAX = 0.02  # of a warm JVM's CPU time
CLIENT_BUSY_MAX = 0.97
# A shared machine changes its speed within a second, so two brokers take many short turns.
PAIRED_ROUND_S = 0.1


@dataclass(frozen=True, slots=True)
class Round:
    """One round of a workload."""

    exchanges_per_s: float
    exchanges_per_cpu_s: float
    client_busy: float  # share of a core
    p50_ms: float
    p99_ms: float
    jit_share: float  # of the broker's CPU time


class Client:
    """The Java client with one workload, which can run any number of rounds."""

    def __init__(self, broker: BrokerProcess, workload: Workload, topic: str) -> None:
        """Create the topic and start the Java client."""
        self._broker = broker
        topics = {topic: PARTITIONS}
        admin.create_topics(broker, topics, a_request=1)
        admin.await_leaders(broker, topics)
        admin.produce_to_all(broker, topics)
        entries = list(workload.entries(broker, topic, CONNECTIONS))
        with tempfile.NamedTemporaryFile(prefix="bench-", delete=False) as file:
            file.writelines(entry.packed() for entry in entries)
        self._file = Path(file.name)
        command = ["java", *FLAGS, "-cp", _classes(), PROGRAM.stem]
        command += [broker.host, str(broker.port), file.name]
        self._process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.close()
        self._process.wait()
        self._process.stdout.close()
        self._file.unlink()

    def pin(self) -> None:
        """Give the broker one core and the client another."""
        cores = sorted(os.sched_getaffinity(0))
        pin(self._broker.pid, cores[0])
        pin(self._process.pid, cores[-1])

    def round(self, seconds: float) -> Round:
        """Run requests for this long. Raises ValueError if the client fails."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        before_s, jit_before_s = cpu_s(self._broker.pid), jit_cpu_s(self._broker.pid)
        self._process.stdin.write(f"{seconds}\n")
        self._process.stdin.flush()
        line = self._process.stdout.readline()
        used_s = cpu_s(self._broker.pid) - before_s
        if not line:
            raise ValueError("the client failed, and has said why on standard error")
        count, took_s, busy, p50_ms, p99_ms = (float(word) for word in line.split())
        jit_share = (jit_cpu_s(self._broker.pid) - jit_before_s) / used_s
        return Round(count / took_s, count / used_s, busy, p50_ms, p99_ms, jit_share)


@functools.cache
def _classes() -> str:
    """Compile the client once, and return the folder of its classes."""
    folder = tempfile.mkdtemp(prefix="bench-")
    atexit.register(shutil.rmtree, folder)
    subprocess.run(["javac", "-d", folder, str(PROGRAM)], check=True)
    return folder


def _check_client(rounds: Iterable[Round]) -> None:
    """Raise ValueError if the client was the bottleneck. A few rounds do not decide a median."""
    busy = median(each.client_busy for each in rounds)
    if busy > CLIENT_BUSY_MAX:
        raise ValueError(f"the client was the limit: it used {busy:.2f} of a core")


def _warm_jvm_rounds(client: Client, seconds: float) -> list[Round]:
    """Return the first rounds in which a JVM has stopped compiling and getting faster."""
    rounds = [client.round(seconds) for _ in range(STEADY_ROUNDS)]
    while len(rounds) < ROUNDS_MAX:
        rounds.append(client.round(seconds))
        last = rounds[-STEADY_ROUNDS:]
        best = max(each.exchanges_per_cpu_s for each in rounds[:-STEADY_ROUNDS])
        is_steady = max(each.exchanges_per_cpu_s for each in last) <= best * FASTER
        if is_steady and median(each.jit_share for each in last) <= JIT_SHARE_MAX:
            return last
    print(f"the JVM is still warming up after {ROUNDS_MAX} rounds", file=sys.stderr)
    return rounds[-STEADY_ROUNDS:]


def _warm_rounds(client: Client, seconds: float) -> list[Round]:
    client.round(seconds / 2)  # mostly for the client
    return [client.round(seconds) for _ in range(STEADY_ROUNDS)]


def small_requests(broker: BrokerProcess, sizes: Sizes, groups: frozenset[str]) -> Findings:
    """Measure the selected workloads in turn. A JVM runs all of them once before, to warm up."""
    workloads = [each for each in WORKLOADS if each.name in groups]
    seconds = sizes.exchanges_ms / 1000
    is_jvm = isinstance(broker, ApacheKafka) or jit_cpu_s(broker.pid) > 0
    for workload in workloads if is_jvm else ():
        with Client(broker, workload, f"bench-warm-{workload.name}") as client:
            client.round(seconds * JVM_WARM_UP_ROUNDS / len(workloads))
    found = Findings()
    for workload in workloads:
        with Client(broker, workload, f"bench-{workload.name}") as client:
            rounds = (_warm_jvm_rounds if is_jvm else _warm_rounds)(client, seconds)
        _check_client(rounds)
        name = workload.name
        found.values[f"{name}.rate"] = median(each.exchanges_per_s for each in rounds)
        found.values[f"{name}.cpu"] = median(each.exchanges_per_cpu_s for each in rounds)
    return found


def cpu_ratios(
    plain: BrokerProcess, other: BrokerProcess, sizes: Sizes, group: str, *more: Workload
) -> Findings:
    """Measure the CPU of a small request on `other`, as a multiple of that on `plain`."""
    found = Findings()
    for workload in (*FEATURE_WORKLOADS, *more):
        topic = f"bench-{workload.name}"
        with Client(plain, workload, topic) as first, Client(other, workload, topic) as second:
            for client in (first, second):
                client.round(sizes.exchanges_ms / 1000)  # to warm up
                client.pin()  # or two equal brokers differ by up to a fifth
            turns: dict[Client, list[Round]] = {first: [], second: []}
            for number in range(sizes.pairs):
                for client in (first, second) if number % 2 else (second, first):
                    turns[client].append(client.round(PAIRED_ROUND_S))
        for rounds in turns.values():
            _check_client(rounds)
        found.values[f"{group}.{workload.name}"] = median(
            without.exchanges_per_cpu_s / with_feature.exchanges_per_cpu_s
            for without, with_feature in zip(turns[first], turns[second], strict=True)
        )
    return found
