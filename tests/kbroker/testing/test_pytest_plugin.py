"""The fixture `kafka`, in sessions of pytest."""

import os
import signal
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from kbroker.system.processes import SIGKILL
from tests.kit.signals import IS_WINDOWS, needs_posix, python_pid, send

from .inner import (
    TIMEOUT_S,
    Session,
    brokers_of,
    templates_of,
    wait_until_ended,
    wait_until_gone,
)

if TYPE_CHECKING:
    from pathlib import Path

CONNECT = """
import socket, threading
import pytest

seen = set()

def connect(kafka):
    socket.create_connection((kafka.host, kafka.port), timeout=120).close()
    assert kafka.bootstrap == f"{kafka.host}:{kafka.port}"
    assert kafka.bootstrap not in seen
    seen.add(kafka.bootstrap)

def threads():
    return [thread for thread in threading.enumerate() if thread.name == "kbroker"]
"""

TESTS = (
    CONNECT
    + """
def test_synchronous(kafka):
    connect(kafka)
    assert len(threads()) == THREADS

def test_asyncio(kafka):
    import asyncio
    async def talk():
        _, writer = await asyncio.open_connection(kafka.host, kafka.port)
        writer.close()
        await writer.wait_closed()
    asyncio.run(talk())

@pytest.mark.trio
async def test_trio(kafka):
    import trio
    await (await trio.open_tcp_stream(kafka.host, kafka.port)).aclose()

def test_nothing_is_left():
    assert len(seen) == 1
    assert threads() == []
"""
)


@pytest.mark.parametrize(("ini", "threads"), [("", 0), ("kafka_in_process = true", 1)])
def test_each_test_has_a_broker_of_its_own(tmp_path: Path, ini: str, threads: int) -> None:
    session = Session(tmp_path, f"THREADS = {threads}\n{TESTS}", ini)
    out = session.run("-q", "-W", "error", plugins=["trio"])
    assert "4 passed" in out, out
    assert session.data_directories() == []


LEVELS = """
import json, subprocess, sys

def test_levels(kafka):
    words = ["cluster", "features", "describe", "--json", "--bootstrap", kafka.bootstrap]
    out = subprocess.run([sys.executable, "-m", "kbroker", *words], capture_output=True, check=True)
    levels = {each["name"]: each["level"] for each in json.loads(out.stdout)["features"]}
    assert levels["metadata.version"] == LEVEL
"""


@pytest.mark.slow
@pytest.mark.parametrize(("ini", "level"), [("", 33), ("kafka_release = 3.9", 21)])
def test_the_kafka_release_ini_option_sets_the_brokers_metadata_version(
    tmp_path: Path, ini: str, level: int
) -> None:
    session = Session(tmp_path, f"LEVEL = {level}\n{LEVELS}", ini)
    out = session.run("-q")
    assert "1 passed" in out, out


IMPORTED = """
import atexit, sys
atexit.register(lambda: print("imported:", *sys.modules))
def test_it_passes(): pass
def test_it_fails(): assert False
"""


def test_a_run_without_a_broker_imports_only_the_functions_of_the_system(tmp_path: Path) -> None:
    out = Session(tmp_path, IMPORTED).run("-q")
    assert "1 failed, 1 passed" in out, out
    names = [each.split(".") for each in out.rpartition("imported:")[2].split()]
    assert {each[1] for each in names if each[0] == "kbroker" and each[1:]} == {
        "pytest_plugin",
        "system",
    }


def test_importing_the_fixtures_does_not_import_the_broker() -> None:
    script = "import sys, kbroker.pytest_plugin, kbroker.testing.spares; print(*sys.modules)"
    out = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    heavy = ("kbroker.wire", "kbroker.storage", "kbroker.config", "kbroker.broker", "trio")
    assert "kbroker.testing" in out.stdout.split()
    assert [name for name in out.stdout.split() if name.startswith(heavy)] == []


CHILDREN = """
import os, subprocess
def children():
    out = subprocess.run(["ps", "-A", "-o", "pid=,ppid=,args="], capture_output=True, text=True)
    lines = (line.split(maxsplit=2) for line in out.stdout.splitlines())
    return [args for _, parent, args in lines if int(parent) == os.getpid() and "ps -A" not in args]
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("ini", "test", "count"),
    [
        ("", "def test_it(tmp_path): assert children() == []", 0),
        ("kafka_in_process = true", "def test_it(kafka): assert children() == []", 0),
        # The template process starts while the earlier tests run.
        ("", "def test_it(): assert len(children()) == 1\ndef test_later(kafka): pass", 1),
    ],
)
def test_a_helper_process_is_started_only_if_a_test_needs_a_broker_process(
    tmp_path: Path, ini: str, test: str, count: int
) -> None:
    out = Session(tmp_path, CHILDREN + test, ini).run("-q")
    assert f"{1 + count} passed" in out, out


@pytest.mark.parametrize("how", ["--collect-only", "--setup-plan"])
@pytest.mark.slow
def test_a_pytest_session_that_runs_no_test_exits_and_leaves_no_data(
    tmp_path: Path, how: str
) -> None:
    session = Session(tmp_path, "def test_it(kafka): pass")
    assert "test_it" in session.run(how)
    assert session.data_directories() == []


FAILS = """
from kbroker.cli import main
from kbroker.testing import broker

def test_setup(odd):
    raise ZeroDivisionError

def test_call(kafka):
    words = ["configs", "set", "--broker-defaults", "num.io.threads=3"]
    assert main([*words, "--bootstrap", kafka.bootstrap]) == 0
    raise ZeroDivisionError

def test_it_passes(kafka, caplog):
    assert caplog.records == []

import pytest

@pytest.fixture
def odd():
    with broker(settings={"num.io.threads": "2"}) as kafka:
        yield kafka
"""


@pytest.mark.slow
@pytest.mark.parametrize("ini", ["", "kafka_in_process = true"])
def test_the_report_of_a_failed_test_includes_the_broker_log(tmp_path: Path, ini: str) -> None:
    out = Session(tmp_path, FAILS, ini).run()
    assert "2 failed, 1 passed" in out, out
    for phase in ("setup", "call"):
        report = out[out.index(f"_ test_{phase} _") :]
        logged = report[report.index(f"Captured log {phase}") :]
        assert "num.io.threads" in logged.splitlines()[1], out


CLIENT = """
from kafka import KafkaConsumer, KafkaProducer

def round_trip(kafka, topic="t"):
    producer = KafkaProducer(bootstrap_servers=kafka.bootstrap)
    producer.send(topic, b"value").get(timeout=60)
    producer.close()
    consumer = KafkaConsumer(
        topic,
        bootstrap_servers=kafka.bootstrap,
        auto_offset_reset="earliest",
        consumer_timeout_ms=60_000,
    )
    assert next(iter(consumer)).value == b"value"
    consumer.close()
"""


@pytest.mark.slow
def test_the_workers_of_xdist_have_brokers_of_their_own(tmp_path: Path) -> None:
    tests = "".join(f"def test_{n}(kafka): round_trip(kafka)\n" for n in range(4))
    session = Session(tmp_path, CLIENT + tests)
    out = session.run("-n", "2", plugins=["xdist"])
    assert "4 passed" in out, out
    assert session.data_directories() == []
    wait_until_gone(tmp_path)


HANGS = """
import time
from kbroker.testing import broker
def test_it(kafka):
    with broker(settings={"log.dirs": "kept"}):
        print("up", flush=True)
        for _ in range(12000):  # a Ctrl-C during `print` may be handled only after a sleep
            time.sleep(0.05)
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "of_group"),
    [
        ("SIGKILL", False),
        pytest.param("SIGTERM", False, marks=needs_posix("SIGTERM")),
        pytest.param("SIGTERM", True, marks=needs_posix("SIGTERM")),  # as a CI runner does
        ("SIGINT", True),  # Ctrl-C at a terminal
        pytest.param("SIGHUP", True, marks=needs_posix("SIGHUP")),  # the terminal is closed
    ],
)
def test_a_pytest_session_ended_by_a_signal_stops_its_brokers_and_removes_their_data(
    tmp_path: Path, name: str, of_group: bool
) -> None:
    session = Session(tmp_path, HANGS)
    with session.popen("-s") as process:
        assert process.stdout is not None
        try:
            while "up" not in (line := process.stdout.readline()):
                assert line, "it has ended"
            assert len(session.data_directories()) == 2
            (template,) = templates_of(python_pid(process))
            brokers = brokers_of(python_pid(process))
            assert len(brokers) == 2
            number = SIGKILL if name == "SIGKILL" else signal.Signals[name]
            if of_group and not IS_WINDOWS:
                os.killpg(process.pid, number)
            else:
                send(process, number)
            process.wait(TIMEOUT_S)
        finally:
            process.kill()
    wait_until_gone(tmp_path)
    wait_until_ended([template, *brokers])
    assert session.data_directories() == []
    # The brokers shut down cleanly instead of being killed.
    assert (tmp_path / "kept" / ".kafka_cleanshutdown").exists()


REWRITTEN = """
import sys
import pytest

def test_it():
    pytest.register_assert_rewrite("kbroker")  # as pytest does unless the install is editable
    import kbroker.compat.kit.waiting, kbroker.testing

    ours = {name: each for name, each in sys.modules.items() if name.startswith("kbroker.")}
    rewritten = {name.split(".")[1] for name, each in ours.items() if "@pytest_ar" in vars(each)}
    assert rewritten == {"pytest_plugin", "compat"}
    assert "@pytest_ar" in globals()
"""


def test_pytest_rewrites_the_assertions_of_tests_but_not_of_the_broker(tmp_path: Path) -> None:
    assert "1 passed" in Session(tmp_path, REWRITTEN).run()
