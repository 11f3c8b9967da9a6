"""A broker that does not work, and options that are wrong, end the command with status 2."""

import os
import signal
import socket
import threading
from contextlib import contextmanager, suppress

import pytest

from kbroker.cli import main
from tests.kit.ports import free_ports
from tests.kit.waiting import until

from .running import checks, compat, names_on, started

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
        ended = compat(tmp_path, address, "--request-timeout=1")
    assert ended.status == 2
    assert ended.report["ended"].startswith(f"the broker at {address} {said}")


def test_the_next_bootstrap_address_is_tried(broker, tmp_path):
    (port,) = free_ports(1)
    ended = compat(tmp_path, f"127.0.0.1:{port},{broker.bootstrap}", *checks("fetch.waiting"))
    assert (ended.status, ended.different) == (0, [])


@pytest.mark.parametrize(
    ("number", "said"),
    [(signal.SIGKILL, "refuses connections"), (signal.SIGSTOP, "does not respond")],
    ids=["dies", "hangs"],
)
def test_a_broker_that_fails_during_the_run_is_not_blamed_for_differences(
    new_broker, tmp_path, number, said
):
    broker = new_broker()
    with started(tmp_path, broker.bootstrap, "--request-timeout=4", *WAITING) as running:
        until(lambda: names_on(broker))
        os.kill(broker.pid, number)
        ended = running.ended()
    assert (ended.status, ended.different) == (2, [])
    assert f"{said}; this began during groups.sessions" in ended.report["ended"]
    assert ended.report["left_behind"][0].startswith("whatever has -")


def test_the_time_limit_ends_the_run(broker, tmp_path):
    ended = compat(tmp_path, broker.bootstrap, "--timeout=0.5", *WAITING)
    assert ended.status == 2
    assert ended.report["ended"].startswith("it reached --timeout")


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
        ("--list --check fetch.off", "--check fetch.off: there is no such check"),
    ],
)
def test_a_wrong_option_is_one_sentence_and_status_2(words, said, tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    assert main(["compat", "--bootstrap", "127.0.0.1:1", *words.split()]) == 2
    out, err = capfd.readouterr()
    assert said in err
    assert (out, err.count("\n")) == ("", 1)
