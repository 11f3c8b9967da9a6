"""A broker that does not work, and options that are wrong, end the command with status 2."""

import os
import signal
import socket
import subprocess
import threading
from contextlib import contextmanager, suppress

import pytest

from kbroker.compat.brokers import Address
from kbroker.compat.command import watching
from kbroker.compat.guard import Guard
from kbroker.compat.kit.waiting import until
from kbroker.compat.raw import Connector

from .running import checks, compat, in_this_process, names_on, started

WAITING = checks("groups.sessions")  # it sleeps through a session timeout


@contextmanager
def fake_broker(reply):
    """Answer each connection's first request with `reply`: None is silence, and b"" closes."""
    served = []

    def serve():
        with suppress(OSError):  # the listener is closed
            while True:
                served.append(listener.accept()[0])
                served[-1].recv(1000)
                if reply is not None:
                    served[-1].sendall(reply)
                    served[-1].shutdown(socket.SHUT_WR)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"
    for one in served:
        one.close()


@pytest.mark.parametrize(
    ("reply", "said"),
    [
        (None, "does not respond"),
        (b"", "closes connections without a response"),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", "sends responses that cannot be used"),
        (b"\0\0\0\6\0\0\0\1\0\0", "sends responses that cannot be used"),
    ],
    ids=["silence", "closing", "http", "truncated"],
)
def test_a_server_that_does_not_speak_the_protocol_gets_a_report(tmp_path, reply, said):
    with fake_broker(reply) as address:
        ended = compat(tmp_path, address, f"--request-timeout={0.2 if reply is None else 60}")
    assert ended.status == 2
    assert ended.report["ended"].startswith(f"the broker at {address} {said}")


def test_the_next_bootstrap_address_is_tried_and_the_time_limit_ends_the_run(broker, tmp_path):
    with fake_broker(b"") as closing:
        ended = compat(tmp_path, f"{closing},{broker.bootstrap}", "--timeout=0.01", *WAITING)
    assert ended.status == 2
    assert ended.report["ended"].startswith("it reached --timeout")


@pytest.mark.parametrize(
    ("number", "timeout_s", "said"),
    [
        (signal.SIGKILL, 60, "refuses connections"),
        pytest.param(signal.SIGSTOP, 20, "does not respond", marks=pytest.mark.full),
    ],
    ids=["dies", "hangs"],
)
def test_a_broker_that_fails_during_the_run_is_not_blamed_for_differences(
    new_broker, tmp_path, number, timeout_s, said
):
    broker = new_broker()
    with started(tmp_path, broker.bootstrap, f"--request-timeout={timeout_s}", *WAITING) as running:
        until(lambda: names_on(broker), interval_s=0.1)
        os.kill(broker.pid, number)
        ended = running.ended()
    assert (ended.status, ended.different) == (2, [])
    assert f"{said}; this began during groups.sessions" in ended.report["ended"]
    assert ended.report["left_behind"][0].startswith("whatever has -")


def test_one_probe_without_a_response_shows_that_the_broker_hangs(monkeypatch):
    connector = Connector(Guard(""), None, 0.1)
    monkeypatch.setattr(watching, "FAILURES_MAX", 0)
    with (
        fake_broker(None) as address,
        watching.Watch(Address.parse(address).through(connector)) as watch,
    ):
        assert until(lambda: watch.failure) == "does not respond"


def test_a_killed_command_leaves_no_process_and_no_temporary_file(new_broker, tmp_path):
    broker, temporary = new_broker(), tmp_path / "tmp"
    temporary.mkdir()
    with started(tmp_path, broker.bootstrap, *WAITING, TMPDIR=str(temporary)) as running:
        names = until(lambda: names_on(broker))
        (folder,) = temporary.iterdir()
        assert _commands_with(str(folder))
        running.process.kill()
        mark = running.ended().err.splitlines()[0].split()[-1]
        until(lambda: not _commands_with(str(folder)))
    assert not folder.exists()
    assert all(mark in name for name in names)


def _commands_with(text):
    listed = subprocess.run(["ps", "-Awwo", "args"], capture_output=True, text=True, check=True)
    return [line for line in listed.stdout.splitlines() if text in line]


def test_an_unknown_check_is_refused_beside_a_known_one(broker, tmp_path):
    words = checks("groups.sessions", "fetch.off")
    ended = compat(tmp_path, broker.bootstrap, *words)
    assert ended.status == 2
    assert "--check fetch.off: there is no such check" in ended.err


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("--nonsense", "Unrecognized arguments"),
        ("--as 2.8", "--as 2.8: kbroker does not know this release"),
        ("--area topics,nothing", "--area nothing: the areas are"),
        ("--report out.txt", "--report out.txt: the name must end in"),
        ("--report missing/out.json", "Cannot write missing/out.json"),
        ("--baseline missing.json", "missing.json"),
        ("--command-config missing.properties", "missing.properties"),
        ("--request-timeout 0", "must be above 0"),
        pytest.param("--list --check fetch.off", "no such check", marks=pytest.mark.full),
    ],
)
def test_a_wrong_option_is_one_sentence_and_status_2(words, said, tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    assert in_this_process("--bootstrap", "127.0.0.1:1", *words.split()) == 2
    out, err = capfd.readouterr()
    assert said in err
    assert (out, err.count("\n")) == ("", 1)
