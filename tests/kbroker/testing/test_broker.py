"""`broker()`: a broker for a test, in a child process or in a thread."""

import contextlib
import enum
import logging
import os
import signal
import socket
import subprocess
import sys
import threading
from typing import TYPE_CHECKING, Any

import pytest

from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import until
from kbroker.harness.control.messages import encode
from kbroker.system.processes import SIGCONT, SIGKILL, SIGSTOP, send_signal
from kbroker.testing import BrokerFailed, broker, cluster, launcher, process
from tests.kit.open_files import open_descriptors
from tests.kit.signals import needs_posix

from .inner import (
    TIMEOUT_S,
    answers,
    brokers_of,
    processes,
    templates_of,
    wait_for,
    wait_until_gone,
)

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

PROVIDERS = "org.apache.kafka.common.config.provider"


def test_two_brokers_run_at_once_and_stop_independently(is_thread: bool, temporary: Path) -> None:
    with broker(in_process=is_thread) as first:
        with broker(settings={"num.partitions": "3"}, in_process=is_thread) as second:
            assert first.bootstrap != second.bootstrap
            assert answers(first)
            assert answers(second)
            assert len(list(temporary.iterdir())) == 2
        assert not answers(second)
        assert len(list(temporary.iterdir())) == 1
        assert answers(first)
    assert not answers(first)
    assert list(temporary.iterdir()) == []
    assert brokers_of(os.getpid()) == []
    assert [thread for thread in threading.enumerate() if thread.name == "kbroker"] == []


def test_the_first_of_two_brokers_can_stop_while_the_second_keeps_serving(
    is_thread: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(launcher, "TIMEOUT_S", 20.0)
    with contextlib.ExitStack() as younger:
        with broker(in_process=is_thread) as first:
            second = younger.enter_context(broker(in_process=is_thread))
        assert not answers(first)
        assert answers(second)


@pytest.mark.parametrize(
    ("settings", "topics", "sentence"),
    [
        ({"num.partitions": "x"}, (), "Invalid value x for configuration num.partitions"),
        ({}, ("t:1:nope=1",), "Unknown topic config name: nope"),
        ({}, ("t:x",), "t:x: 'x' is not a valid number of partitions"),
        ({"log.dirs": f"{__file__}/no"}, (), "test_broker.py.no"),
    ],
)
def test_a_broker_that_cannot_start_says_why(
    settings: dict[str, str],
    topics: tuple[str, ...],
    sentence: str,
    is_thread: bool,
    temporary: Path,
) -> None:
    with (
        pytest.raises(BrokerFailed, match=f"The broker cannot start: .*{sentence}") as raised,
        broker(topics, settings, in_process=is_thread),
    ):
        raise AssertionError("it has started")
    with pytest.raises(BrokerFailed) as other, broker(topics, settings, in_process=True):
        raise AssertionError("it has started")
    assert str(raised.value) == str(other.value)
    assert not hasattr(raised.value, "__notes__")
    assert list(temporary.iterdir()) == []
    assert brokers_of(os.getpid()) == []


def test_a_broker_listens_on_the_port_in_its_listeners_setting(is_thread: bool) -> None:
    [port] = free_ports(1)
    settings = {"listeners": f"PLAINTEXT://127.0.0.1:{port}"}
    with broker(settings=settings, in_process=is_thread) as kafka:
        assert kafka.bootstrap == f"127.0.0.1:{port}"


@pytest.mark.parametrize("start", [broker, cluster])
def test_a_string_instead_of_a_list_of_topics_is_rejected(start: Any) -> None:
    """Otherwise each letter would become a topic."""
    sentence = r"topics='orders' is not a list\. Use \['orders'\]\."
    with pytest.raises(BrokerFailed, match=sentence), start(topics="orders"):
        raise AssertionError("it has started")


def test_a_broker_does_not_start_on_a_log_directory_that_another_broker_uses(
    tmp_path: Path, is_thread: bool
) -> None:
    settings = {"log.dirs": str(tmp_path / "data")}
    with (
        broker(settings=settings, in_process=is_thread) as first,
        pytest.raises(BrokerFailed, match="in use"),
        broker(settings=settings, in_process=is_thread),
    ):
        raise AssertionError("it has started")
    assert not answers(first)


def test_an_unexpected_startup_error_includes_the_brokers_traceback(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("TMPDIR", __file__)
    with pytest.raises(BrokerFailed, match=r"cannot start: .*(Not a directory|WinError)"), broker():
        raise AssertionError("it has started")
    odd: dict[str, str] = {"log.dirs": "a\0b"}
    monkeypatch.delenv("TMPDIR")
    with pytest.raises(BrokerFailed) as raised, broker(settings=odd):
        raise AssertionError("it has started")
    assert "Traceback" in raised.value.__notes__[0]


def test_topics_and_settings_may_be_named_by_an_enum() -> None:
    names = enum.StrEnum("Names", {"TOPIC": "orders", "KEY": "num.partitions"})
    with broker([names.TOPIC], {names.KEY: 2}) as kafka:
        kafka.wait.topic("orders", partitions=2)


def test_an_exception_in_the_with_block_propagates_unchanged(is_thread: bool) -> None:
    with pytest.raises(ZeroDivisionError), broker(in_process=is_thread):
        raise ZeroDivisionError


def test_settings_use_the_working_directory_and_the_environment_of_the_test(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_thread: bool
) -> None:
    settings = {
        "log.dirs": "data",
        "node.id": "${env:TEST_NODE}",
        "config.providers": "env",
        "config.providers.env.class": f"{PROVIDERS}.EnvVarConfigProvider",
    }
    with broker():  # starts the template process first
        pass
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TEST_NODE", "7")
    with broker(settings=settings, in_process=is_thread):
        pass
    assert "node.id=7\n" in (tmp_path / "data" / "meta.properties").read_text("utf-8")


def test_brokers_forked_from_one_process_have_different_cluster_and_directory_ids(
    tmp_path: Path,
) -> None:
    said = []
    for name in ("one", "two"):
        with broker(settings={"log.dirs": str(tmp_path / name)}):
            lines = (tmp_path / name / "meta.properties").read_text("utf-8").splitlines()
            said.append(dict(line.split("=") for line in lines if not line.startswith("#")))
    for key in ("cluster.id", "directory.id"):
        assert said[0][key] != said[1][key]


def test_broker_log_records_reach_the_logging_of_the_test_process(
    is_thread: bool, caplog: pytest.LogCaptureFixture
) -> None:
    with broker(settings={"num.io.threads": "2"}, in_process=is_thread):
        (record,) = caplog.records
    assert (record.name, record.levelno) == ("kbroker.broker", logging.WARNING)
    assert "num.io.threads" in record.getMessage()


def test_a_stopped_broker_leaks_no_file_descriptors(is_thread: bool) -> None:
    with broker(in_process=is_thread):
        pass
    before = open_descriptors()
    for _ in range(3):
        with broker(in_process=is_thread):
            pass
    assert open_descriptors() <= before


@pytest.mark.parametrize("is_noticed_first", [True, False])
def test_a_broker_killed_by_sigkill_fails_the_test_and_names_the_signal(
    temporary: Path, is_noticed_first: bool
) -> None:
    def kill() -> None:
        with broker() as kafka:
            assert answers(kafka)
            (pid,) = brokers_of(os.getpid())
            send_signal(pid, SIGKILL)
            if is_noticed_first:
                wait_for(pid)

    with pytest.raises(BrokerFailed, match="ended by SIGKILL"):
        kill()
    assert list(temporary.iterdir()) == []
    assert brokers_of(os.getpid()) == []


@needs_posix("SIGSEGV")
def test_a_broker_crash_is_reported_with_a_traceback(temporary: Path) -> None:
    def crash() -> None:
        with broker() as kafka:
            assert answers(kafka)
            (pid,) = brokers_of(os.getpid())
            os.kill(pid, signal.SIGSEGV)
            wait_for(pid)  # a stop would wake a thread while its stack is printed, and cut that off

    with pytest.raises(BrokerFailed, match="ended by SIGSEGV") as raised:
        crash()
    assert "in serve" in raised.value.__notes__[0]  # the main thread is always in serve()
    assert list(temporary.iterdir()) == []


def test_only_the_first_message_of_a_process_may_take_the_time_of_its_imports(monkeypatch) -> None:
    monkeypatch.setattr(launcher, "TIMEOUT_S", 0.01)
    ours, theirs = socket.socketpair()
    with ours, theirs:
        link = launcher.Link(ours, None)
        assert not link.is_readable()
        threading.Timer(0.2, theirs.sendall, [encode({"pid": 1})]).start()
        assert link.receive() == {"pid": 1}
        with pytest.raises(TimeoutError):
            link.receive()


def test_a_broker_that_hangs_does_not_hang_the_test() -> None:
    running = broker()
    running.__enter__()
    process._live[-1]._link.stretch_timeout(1 / launcher.TIMEOUT_S)  # 1 s, now that it has started
    (pid,) = brokers_of(os.getpid())
    send_signal(pid, SIGSTOP)
    with pytest.raises(BrokerFailed, match="does not respond"):
        running.__exit__(None, None, None)
    with contextlib.suppress(ProcessLookupError):  # on Windows it can exit while it is resumed
        send_signal(pid, SIGCONT)
    wait_for(pid)


@needs_posix("a named pipe that blocks")
def test_a_start_that_hangs_times_out_with_a_traceback(
    tmp_path: Path, temporary: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(process, "START_TIMEOUT_S", 1.0)
    os.mkfifo(tmp_path / "nobody.writes.here")
    settings = {
        "num.partitions": f"${{file:{tmp_path}/nobody.writes.here:key}}",
        "config.providers": "file",
        "config.providers.file.class": f"{PROVIDERS}.FileConfigProvider",
    }
    with pytest.raises(BrokerFailed, match="did not start") as raised, broker(settings=settings):
        raise AssertionError("it has started")
    assert "load_properties" in raised.value.__notes__[0]
    assert list(temporary.iterdir()) == []


@pytest.mark.slow
def test_brokers_keep_working_after_the_process_that_forks_them_is_killed(temporary: Path) -> None:
    with broker() as first:
        (template,) = templates_of(os.getpid())
        send_signal(template, SIGKILL)
        until(lambda: all(each.pid != template or each.state[0] == "Z" for each in processes()))
        with broker() as second:
            assert answers(first)
            assert answers(second)
    assert not answers(first)
    assert not answers(second)
    assert list(temporary.iterdir()) == []
    assert template not in templates_of(os.getpid())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("executable", "home", "sentence", "note"),
    [
        (sys.executable, "/nowhere", "ended without an error message", "Python"),
        ("/bin/false", "", "ended without an error message", ""),
        ("/no/such/python", "", "cannot start: /no/such/python: No such file", ""),
    ],
)
@needs_posix("waitpid and /bin/false")
def test_a_python_that_cannot_start_is_reported_and_the_next_broker_starts(
    monkeypatch: pytest.MonkeyPatch, executable: str, home: str, sentence: str, note: str
) -> None:
    with broker():
        (template,) = templates_of(os.getpid())
    os.kill(template, signal.SIGTERM)
    os.waitpid(template, 0)  # like an application that reaps all its children
    with monkeypatch.context() as patch:
        patch.setenv("PYTHONHOME", home)
        patch.setattr(sys, "executable", executable)
        with pytest.raises(BrokerFailed, match=sentence) as raised, broker():
            raise AssertionError("it has started")
    assert note in "".join(getattr(raised.value, "__notes__", []))
    with broker() as kafka:
        assert answers(kafka)


FORKS = """
import os, signal, sys, warnings
from kbroker.testing import broker
import socket

def answers(kafka):
    socket.create_connection((kafka.host, kafka.port), timeout=120).close()

with broker() as kafka:
    held = os.fork()
    if held == 0:
        os.close(1)
        signal.alarm(300)  # at the latest
        signal.pause()  # with all descriptors of the test
    own = os.fork()
    if own == 0:
        with broker() as second:
            answers(second)
            answers(kafka)
        os._exit(0)
    assert os.waitpid(own, 0)[1] == 0
    left = os.fork()
    if left == 0:
        try:
            raise ZeroDivisionError  # leaves the block, in this process
        except ZeroDivisionError:
            pass
    else:
        assert os.waitpid(left, 0)[1] == 0
        answers(kafka)
    if left != 0 and sys.argv[1] == "die":
        print("dead", held, flush=True)
        os._exit(0)
if left == 0:
    os._exit(0)
try:
    answers(kafka)
except ConnectionRefusedError:
    print("gone")
print(held)
os.kill(held, signal.SIGKILL)
"""


@pytest.mark.slow
@pytest.mark.parametrize(("how", "last"), [("end", "gone"), ("die", "dead")])
@needs_posix("fork")
def test_a_forked_child_of_the_test_neither_stops_its_broker_nor_keeps_it_running(
    temporary: Path, tmp_path: Path, how: str, last: str
) -> None:
    """A forked child may also start brokers of its own."""
    done = subprocess.run(
        [sys.executable, "-W", "error", "-c", FORKS, how],
        stdout=subprocess.PIPE,
        text=True,
        timeout=TIMEOUT_S,
        env={**os.environ, "PYTHONPATH": str(tmp_path)},  # identifies the child's template process
    )
    said, held = done.stdout.split()
    try:
        assert (said, done.returncode) == (last, 0)
        wait_until_gone(tmp_path)
        assert list(temporary.iterdir()) == []
    finally:
        if how == "die":
            send_signal(int(held), SIGKILL)


@pytest.mark.slow
@pytest.mark.parametrize("streams", ["<&-", ">&-", "2>&-", "<&- >&- 2>&-"])
@needs_posix("sh to close them")
def test_a_broker_starts_when_standard_streams_are_closed(
    streams: str, temporary: Path, tmp_path: Path
) -> None:
    script = tmp_path / "script.py"
    script.write_text(
        "import socket\n"
        "from kbroker.testing import broker\n"
        "for _ in range(2):\n"
        "    with broker() as kafka:\n"
        "        socket.create_connection((kafka.host, kafka.port), timeout=120).close()\n"
    )
    command = f"exec {sys.executable} -W error {script} {streams}"
    assert subprocess.run(["sh", "-c", command], timeout=TIMEOUT_S).returncode == 0
    assert list(temporary.iterdir()) == []


@pytest.fixture
def _busy() -> Iterator[None]:
    is_over = threading.Event()

    def work() -> None:
        while not is_over.is_set():
            sum(range(1000))

    threads = [threading.Thread(target=work) for _ in range(4)]
    for each in threads:
        each.start()
    try:
        yield
    finally:
        is_over.set()
        for each in threads:
            each.join()


@pytest.mark.usefixtures("_busy")
def test_a_broker_starts_while_the_test_process_has_busy_threads() -> None:
    with broker(topics=("t:1",)) as kafka:
        assert answers(kafka)
