"""Correct applications finish under chaos, with each record once and in order."""

import os
import subprocess
import sys
import time
from collections import Counter
from contextlib import contextmanager

import pytest

from kbroker.compat import apache
from tests.interop.foreign.environments import go_program
from tests.kit.jars import streams_libs

from .pipeline import KEYS, PAUSE_S
from .programs import JAVA, JVM, has_committed_all, java_command
from .seeds import under_chaos

pytestmark = pytest.mark.own_broker

RECORDS = 60
FEW_RECORDS = 10  # for the cases that CI runs
STALL_S = 120  # without a new record in "out"; a slow machine may take longer for all of them
TOPICS = ["in:2", "out:2"]
full = pytest.mark.full


def command_of(client, folder):
    if client == "java":
        return java_command("Pipeline", folder)
    if client == "franz-go":
        return go_program("franzchaos", folder)
    return [sys.executable, "-m", "tests.interop.chaos.pipeline", client]


def state_of(kafka):
    errors = [(r.api, r.client_id, r.errors) for r in kafka.requests(failed=True)]
    progress = f"{kafka.bootstrap} after {len(kafka.records('out'))} records"
    return f"{progress}\n{kafka.groups()}\n{kafka.chaos()}\n{errors[-20:]}"


@contextmanager
def running(command, brokers, protocol, output):
    """Run a program during the block. Yields a function that waits for a condition of a broker."""
    addresses = [each.bootstrap for each in brokers]
    environment = os.environ | {"GROUP_PROTOCOL": protocol}
    with output.open("w") as lines:
        program = subprocess.Popen([*command, *addresses], stdout=lines, env=environment)

    def wait(kafka, is_done):
        copied, deadline = -1, 0
        while not is_done():
            if (count := min(len(kafka.records("out")), RECORDS)) > copied:
                copied, deadline = count, time.monotonic() + STALL_S
            if program.poll() is not None or time.monotonic() > deadline:
                ending = "stalled" if program.poll() is None else "failed"
                # The instance that ended the program may be that of another broker.
                printed = output.read_text().splitlines()
                failed = [each for each in brokers if f"failed {each.bootstrap}" in printed]
                pytest.fail(f"{ending}: {state_of(failed[0] if failed else kafka)}")
            time.sleep(0.3)

    try:
        yield wait
        assert program.poll() is None
    finally:
        program.kill()
        program.wait()


def assert_once_and_in_order(kafka, topic, count=RECORDS):
    records = sorted(kafka.records(topic), key=lambda each: each.key)
    expected = [number for key in range(KEYS) for number in range(key, count, KEYS)]
    assert [int(each.value) for each in records] == expected, kafka.chaos()


def effects(brokers):
    """Count the hits of all seeds by their option, and print the counts."""
    words = Counter(
        word for kafka in brokers for each in kafka.chaos().commands for word in each.split()
    )
    counts = {
        each: words[f"--{each}"] for each in ("count", "after", "disconnect", "evict", "move")
    }
    print(f"{len(brokers)} seeds: {counts}")
    return counts


def cases():
    yield pytest.param("librdkafka", "consumer", 1, range(1), FEW_RECORDS, id="librdkafka-1-seed")
    yield pytest.param("java", "classic", 3, range(1), FEW_RECORDS, id="java-1-seed-cluster")
    for client, protocol in [
        ("java", "classic"),
        ("java", "consumer"),
        ("librdkafka", "classic"),
        ("librdkafka", "consumer"),
        ("kafka-python", "classic"),
        ("franz-go", "classic"),
    ]:
        step = 4 if client == "kafka-python" else 20  # its clients starve each other of the GIL
        runs = [(1, range(first, first + step)) for first in range(0, 20, step)]
        for nodes, seeds in [*runs, (3, range(3))]:
            name = f"{client}-{protocol}-{nodes}-{seeds.stop}"
            yield pytest.param(client, protocol, nodes, seeds, RECORDS, marks=full, id=name)


@pytest.mark.parametrize(("client", "protocol", "nodes", "seeds", "count"), list(cases()))
def test_a_pipeline_with_transactions_has_right_results(
    client, protocol, nodes, seeds, count, tmp_path
):
    command, output = [*command_of(client, tmp_path), str(count)], tmp_path / "output"
    with under_chaos(seeds, TOPICS, nodes) as brokers:
        with running(command, brokers, protocol, output) as wait:
            for kafka in brokers:
                wait(kafka, lambda kafka=kafka: has_committed_all(kafka, "read", "out", count))
        for kafka in brokers:
            assert_once_and_in_order(kafka, "in", count)
            assert_once_and_in_order(kafka, "out", count)
        handled = {tuple(line.split()) for line in output.read_text().splitlines()}
        assert handled == {(k.bootstrap, str(n)) for k in brokers for n in range(count)}
        assert effects(brokers)["evict"] >= len(seeds)


@full
def test_franz_gos_reader_commits_again_after_an_eviction_at_its_last_commit(tmp_path):
    command = [*command_of("franz-go", tmp_path), "1"]
    with under_chaos([None], TOPICS) as (kafka,):
        kafka.faults.add(api="OffsetCommit", group="read", evict=True, count=1)
        with running(command, [kafka], "classic", tmp_path / "output") as wait:
            wait(kafka, lambda: has_committed_all(kafka, "read", "out", 1))
        assert kafka.requests(api="OffsetCommit", group="read")[0].errors == ["UNKNOWN_MEMBER_ID"]


@full
@pytest.mark.parametrize(
    ("protocol", "nodes", "seeds"), [("classic", 1, 20), ("streams", 1, 20), ("classic", 3, 3)]
)
def test_kafka_streams_counts_each_record_exactly_once(protocol, nodes, seeds, tmp_path):
    class_path = f"{streams_libs()}/*{os.pathsep}{tmp_path}"
    javac = ["javac", *(f"-J{flag}" for flag in apache.SHORT_RUN), "-nowarn", "-cp", class_path]
    subprocess.run([*javac, "-d", tmp_path, JAVA / "Counts.java"], check=True)
    command = [*JVM, "-cp", class_path, "Counts", str(tmp_path / "state")]

    def counted(kafka):
        return {each.key.decode(): int(each.value) for each in kafka.records("counted")}

    def write(numbers):
        for number in numbers:
            for kafka in brokers:
                kafka.produce("in", [{"key": str(number % KEYS), "value": str(number)}])
            time.sleep(PAUSE_S)

    with under_chaos(range(seeds), [*TOPICS, "counted:1"], nodes) as brokers:
        with running(command, brokers, protocol, tmp_path / "output") as wait:
            write(range(10))
            for kafka in brokers:  # so that the rest takes many transactions
                wait(kafka, lambda kafka=kafka: kafka.records("counted"))
            write(range(10, RECORDS))
            for kafka in brokers:
                wait(kafka, lambda kafka=kafka: sum(counted(kafka).values()) >= RECORDS)
                wait(kafka, lambda kafka=kafka: has_committed_all(kafka, "copy", "in", RECORDS))
        for kafka in brokers:
            assert_once_and_in_order(kafka, "out")
            assert counted(kafka) == Counter(str(each)[-1] for each in range(RECORDS))
        counts = effects(brokers)
        assert counts["after"] >= seeds
        if protocol == "streams":  # an eviction can end a thread of Kafka Streams there
            assert counts["evict"] == 0
        else:
            assert counts["evict"] >= seeds
