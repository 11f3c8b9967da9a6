"""`kbroker serve` and `kbroker run` as processes: ready line, signals, statuses, clean-up."""

import json
import os
import signal
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from kbroker.cli import main
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import TIMEOUT_S, until
from kbroker.local.pid_file import owner_of
from kbroker.testing import broker
from tests.kit.processes import python
from tests.kit.signals import APART, IS_WINDOWS, needs_file, needs_posix, send, signal_until_it_ends

if TYPE_CHECKING:
    from pathlib import Path


def kbroker(*words: str, temporary: Path) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-m", "kbroker", *words],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env={**os.environ, "TMPDIR": str(temporary)},
        **APART,
    )


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_serve_prints_one_ready_line_and_stops_cleanly_on_a_signal(
    number: signal.Signals, tmp_path: Path
) -> None:
    process = kbroker("serve", "--listen", "127.0.0.1:0", "--topic", "t:2", temporary=tmp_path)
    assert process.stdout is not None
    try:
        ready = process.stdout.readline()
        address = ready.removeprefix("ready: 127.0.0.1:")
        assert address.strip().isdecimal(), ready
        assert len(list(tmp_path.iterdir())) == 1
        send(process, number)
        out, _ = process.communicate(timeout=TIMEOUT_S)
        assert (out, process.returncode) == ("", 0)
        assert list(tmp_path.iterdir()) == []
    finally:
        process.kill()
        process.communicate()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "node"),
    [
        (["serve", "--listen=127.0.0.1:0"], ""),
        (["cluster", "start", "--nodes=1", "--port=0"], "node1/data"),
    ],
)
def test_further_signals_do_not_prevent_a_clean_shutdown(words, node, tmp_path: Path) -> None:
    process = kbroker(*words, "--data", str(tmp_path / "d"), temporary=tmp_path)
    assert process.stdout is not None
    try:
        assert process.stdout.readline().startswith("ready: ")
        errors = signal_until_it_ends(process, signal.SIGTERM, signal.SIGINT)
        assert process.returncode == 0, errors
        assert (tmp_path / "d" / node / ".kafka_cleanshutdown").exists()
        assert list(tmp_path.rglob("*pid")) == []
    finally:
        process.kill()
        process.communicate()


@pytest.mark.slow
@needs_posix("SIGTERM for a command that is no service")
def test_further_signals_do_not_end_a_detached_start_before_its_child(tmp_path, monkeypatch):
    own, absent = free_ports(2)  # without the second voter, the node is never ready
    keys = {
        "node.id": 1,
        "process.roles": "broker,controller",
        "listeners": f"PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{own}",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": f"1@127.0.0.1:{own},2@127.0.0.1:{absent}",
    }
    words = [f"--set={key}={value}" for key, value in keys.items()]
    monkeypatch.setenv("CLUSTER_ID", "MkU3OEVBNTcwNTJENDM2Qk")
    process = kbroker("serve", "--detach", f"--data={tmp_path}", *words, temporary=tmp_path)
    try:
        until(lambda: (tmp_path / "meta.properties").exists() or process.poll())
        errors = signal_until_it_ends(process, signal.SIGTERM, signal.SIGINT)
        assert (process.returncode, errors, owner_of(str(tmp_path))) == (130, "", None)
    finally:
        process.kill()
        process.communicate()
        main(["stop", f"--data={tmp_path}"])


@pytest.mark.slow
@needs_posix("sh")
@pytest.mark.parametrize("name", ["run", "drill"])
def test_further_signals_cost_a_command_neither_its_status_nor_its_report(
    name, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    options = ["--json=report"] if name == "drill" else []
    process = kbroker(name, *options, "--", "sh", "-c", ": >up; exec sleep 600", temporary=tmp_path)
    try:
        until((tmp_path / "up").exists)
        errors = signal_until_it_ends(process, signal.SIGTERM)
        assert process.returncode == 128 + signal.SIGTERM, errors
        if options:
            assert json.loads((tmp_path / "report").read_text())["interrupted_by"] == "SIGTERM"
    finally:
        process.kill()
        process.communicate()


@needs_posix("SIGTERM from another program")
def test_kbroker_run_forwards_a_signal_to_its_command(tmp_path: Path) -> None:
    script = (
        "import os, signal, sys, time\n"
        "signal.signal(signal.SIGTERM, lambda *_: sys.exit(3))\n"
        "print(os.environ['KAFKA_BOOTSTRAP_SERVERS'], flush=True)\n"
        # Python may not handle a signal that arrives during `print` until a sleep has ended.
        "for _ in range(2400): time.sleep(0.05)\n"
    )
    process = kbroker("run", "--", sys.executable, "-c", script, temporary=tmp_path)
    assert process.stdout is not None
    try:
        assert process.stdout.readline().startswith("127.0.0.1:")
        process.send_signal(signal.SIGTERM)
        process.communicate(timeout=TIMEOUT_S)
        assert process.returncode == 3
        assert list(tmp_path.iterdir()) == []
    finally:
        process.kill()
        process.communicate()


@pytest.mark.parametrize(
    ("command", "status"),
    [
        (python("sys.exit(7)"), 7),
        pytest.param(["sh", "-c", "kill -9 $$"], 137, marks=needs_posix("sh")),
        (["/nope"], 127),
        ([""], 127),
        ([__file__], 126),
    ],
)
def test_kbroker_run_exits_with_the_status_of_its_command(command: list[str], status: int) -> None:
    assert main(["run", "--", *command]) == status


def test_kbroker_run_creates_the_requested_topics_for_its_command(capfd) -> None:
    command = [sys.executable, "-m", "kbroker", "topics", "list"]
    assert main(["run", "--topic", "a:2", "--topic", "b", "--", *command]) == 0
    assert [line.split() for line in capfd.readouterr().out.splitlines()[1:]] == [
        ["a", "2", "1"],
        ["b", "1", "1"],
    ]


def test_kbroker_run_listens_on_the_configured_listener(capfd) -> None:
    [port] = free_ports(1)
    own = f"listeners=PLAINTEXT://127.0.0.1:{port}"
    command = python("print(os.environ['KAFKA_BOOTSTRAP_SERVERS'])")
    assert main(["run", "--set", own, "--", *command]) == 0
    assert capfd.readouterr().out.split() == [f"127.0.0.1:{port}"]


@pytest.mark.slow
def test_after_ctrl_c_the_broker_serves_its_command_until_that_exits(tmp_path: Path) -> None:
    script = (
        "import socket, time\n"
        "try:\n"
        "    print(flush=True)\n"
        # A signal that arrives just before a sleep begins is handled only after it.
        "    for _ in range(2400): time.sleep(0.05)\n"
        "except KeyboardInterrupt:\n"
        "    time.sleep(0.5)\n"
        "    socket.create_connection(os.environ['KAFKA_BOOTSTRAP_SERVERS'].split(':')).close()\n"
        "    sys.exit(3)"
    )
    with kbroker("run", "--", *python(script), temporary=tmp_path) as process:
        process.stdout.readline()
        send(process, signal.SIGINT)
        assert process.wait(TIMEOUT_S) == 3, process.stderr.read()
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
def test_records_pass_through_standard_streams_and_files_unchanged(tmp_path: Path) -> None:
    lines = "José 東京 😀\n".encode() + b"a\rb\x1ac\xff\r\n"
    (tmp_path / "lines").write_bytes(lines)
    with broker(topics=("t:1",)) as kafka:

        def output(*words, **options):
            command = [sys.executable, "-m", "kbroker", *words, f"--bootstrap={kafka.bootstrap}"]
            return subprocess.check_output(command, **options)

        output("produce", "t", "--binary", input=lines)
        output("produce", "t", "--binary", f"--file={tmp_path}/lines")
        assert output("consume", "t", "--from-beginning", "--until-end") == 2 * lines
        kafka.create_topics(["u"])
        assert b"\r" not in output("topics", "list")
    refused = subprocess.run([sys.executable, "-m", "kbroker", "東京"], capture_output=True)
    assert "東京".encode() in refused.stderr


def test_serve_does_not_import_the_client_package() -> None:
    script = "import sys, kbroker.cli.serve; print(*sys.modules)"
    out = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, text=True, check=True
    ).stdout.split()
    assert "kbroker.broker.node.broker" in out
    assert not [name for name in out if name.startswith("kbroker.client")]
    # Python's own shutil imports compression.zstd.
    for heavy in ("kbroker.storage.record.zstd_library", "lz4", "snappy", "unittest"):
        assert heavy not in out
    assert IS_WINDOWS or "asyncio" not in out  # there Trio takes its pipes from asyncio


@pytest.mark.slow
def test_consume_exits_without_a_traceback_when_its_output_pipe_is_closed(tmp_path: Path) -> None:
    with broker(topics=("t:1",)) as kafka:
        lines = "".join(f"{number}\n" for number in range(50_000))
        words = [sys.executable, "-m", "kbroker"]
        environment = {**os.environ, "KAFKA_BOOTSTRAP_SERVERS": kafka.bootstrap}
        subprocess.run(
            [*words, "produce", "t"], input=lines, text=True, check=True, env=environment
        )
        process = subprocess.Popen(
            [*words, "consume", "t", "--from-beginning"],
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env=environment,
        )
        assert process.stdout is not None
        assert process.stderr is not None
        assert process.stdout.readline() == "0\n"
        process.stdout.close()
        assert process.wait(timeout=TIMEOUT_S) == 141  # the shell's status for SIGPIPE
        assert process.stderr.read() == ""
        process.stderr.close()


@pytest.mark.slow
@needs_file("/dev/full")
@pytest.mark.parametrize("unbuffered", ["", "1"])
def test_output_to_a_full_disk_fails_with_one_error_line(unbuffered: str, tmp_path: Path) -> None:
    property_file = tmp_path / "meta.properties"
    property_file.write_text("version=1\n")
    commands = [
        ["topics", "list"],
        ["topics", "list", "--json"],
        ["consume", "t", "--from-beginning", "--until-end"],
        ["dump", str(property_file)],
        ["--help"],
    ]
    with broker(topics=("t:1",)) as kafka, open("/dev/full", "w") as full:
        environment = {
            **os.environ,
            "KAFKA_BOOTSTRAP_SERVERS": kafka.bootstrap,
            "PYTHONUNBUFFERED": unbuffered,
        }
        words = [sys.executable, "-m", "kbroker"]
        subprocess.run(
            [*words, "produce", "t"], input="x\n", text=True, check=True, env=environment
        )
        for command in commands:
            done = subprocess.run(
                [*words, *command],
                stdout=full,
                stderr=subprocess.PIPE,
                text=True,
                env=environment,
                check=False,
            )
            assert (done.stderr, done.returncode) == (
                "kbroker: Cannot write the output: No space left on device.\n",
                1,
            ), command


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "variable", "has_info"),
    [
        (["serve"], "warn", False),
        (["serve", "--log-level=INFO"], "OFF", True),
        (["cluster", "start", "--nodes=1", "--log-level=ERROR"], "INFO", False),
    ],
)
def test_the_log_level_is_the_options_or_else_the_variables(
    words, variable, has_info, tmp_path, monkeypatch
):
    monkeypatch.setenv("KBROKER_LOG_LEVEL", variable)
    process = kbroker(*words, "--port=0", f"--data={tmp_path / 'd'}", temporary=tmp_path)
    ready = process.stdout.readline()
    log = signal_until_it_ends(process, signal.SIGTERM)
    log += "".join(each.read_text("utf-8") for each in tmp_path.glob("d/node*/log"))
    assert ready.startswith("ready: "), log
    assert (" INFO " in log) == has_info


@pytest.mark.parametrize("words", [["serve"], ["cluster", "start"], ["run", "true"]])
def test_an_unknown_log_level_is_refused_with_the_known_ones(words, shell, monkeypatch):
    monkeypatch.setenv("KBROKER_LOG_LEVEL", "loud")
    assert "KBROKER_LOG_LEVEL=loud: expected TRACE, DEBUG" in shell.run(*words, status=1)
