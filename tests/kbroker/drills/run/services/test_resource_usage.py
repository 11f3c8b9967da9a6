import os
import socket
import subprocess
import sys
from collections import namedtuple
from pathlib import Path

import psutil
import pytest

from kbroker.drills.run.services import resource_usage
from kbroker.drills.run.services.resource_usage import Sampler, Usage
from kbroker.system.usage import portable


@pytest.fixture(autouse=True, params=["native", "psutil"])
def way(request, monkeypatch):
    if request.param == "psutil":
        monkeypatch.setattr(resource_usage, "Observer", portable.Observer)
    return request.param


PROGRAM = """
import os, socket, sys
broker, database, outside = sys.argv[1:]
kept = [socket.create_connection(("127.0.0.1", each)) for each in (broker, database)]
own, unix = socket.create_server(("127.0.0.1", 0)), socket.socket(socket.AF_UNIX)
unix.connect("../db.sock")
kept += [socket.create_connection(own.getsockname()), own.accept(), socket.socketpair()]
kept += [open(outside, "w"), open(f"{outside}-{os.getpid()}", "w"), open("seed")]
kept += [open("../gone", "w")]
os.remove("../gone")
os.mkdir("state")
open("state/closed", "w").close()
print(own.getsockname()[1], flush=True)
sys.stdin.read()
"""


def test_the_ports_servers_and_written_files_of_a_process_are_seen(tmp_path, monkeypatch, way):
    (work := tmp_path / "work").mkdir()
    monkeypatch.chdir(work)
    Path("seed").touch()
    os.utime("seed", (0, 0))
    with (
        socket.create_server(("127.0.0.1", 0)) as broker,
        socket.create_server(("127.0.0.1", 0)) as database,
        socket.create_server("../db.sock", family=socket.AF_UNIX) as unix,
    ):
        ports = [each.getsockname()[1] for each in (broker, database)]
        sampler = Sampler(used := Usage(), ports[:1], ())
        words = [sys.executable, "-c", PROGRAM, *map(str, ports), tmp_path / "outside"]
        with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            port = int(process.stdout.readline())
            with unix.accept()[0]:
                sampler.sample([process.pid])
    sampler.finish()
    assert (used.is_seen, used.has_all_files, used.ports) == (True, True, {port})
    has_unix_peers = way == "native" or not psutil.LINUX  # psutil knows them only on macOS
    assert used.servers == {f"port {ports[1]}", *["../db.sock"] * has_unix_peers}
    assert used.files == {str(tmp_path / "outside"), str(work / "state/closed")}
    assert used.memory_bytes > 1 << 20
    assert used.cpu_s > 0


def test_a_process_without_a_connection_to_the_broker_is_not_the_service(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    sampler = Sampler(used := Usage(), [0], ())
    sampler.sample([])
    sampler.finish()
    assert not used.is_seen


@pytest.mark.parametrize("way", ["psutil"], indirect=True)
@pytest.mark.parametrize("obstacle", [None, "refused", "missing"])
def test_a_service_is_not_seen_if_psutil_is_refused_or_missing(monkeypatch, obstacle):
    def refuse(process):
        raise psutil.AccessDenied(process.pid)

    if obstacle == "refused":
        monkeypatch.setattr(psutil.Process, "open_files", refuse)
    elif obstacle == "missing":
        monkeypatch.setitem(sys.modules, "psutil", None)
    with socket.create_server(("127.0.0.1", 0)) as broker:
        address = broker.getsockname()
        with socket.create_connection(address):
            Sampler(used := Usage(), address[1:], ()).sample([os.getpid()])
    assert used.is_seen == (obstacle is None)
    assert (portable.this_machine().free_bytes == 0) == (obstacle == "missing")


@pytest.mark.parametrize("way", ["psutil"], indirect=True)
def test_only_a_foreign_unix_socket_that_macos_reports_is_a_server(monkeypatch):
    own, database = "/tmp/own.sock", "/tmp/db.sock"
    pairs = [(own, ""), ("", own), ("", database), ("", "/var/run/mDNSResponder"), ("", "")]
    rows = {"tcp": [], "unix": [namedtuple("Row", "laddr raddr")(*each) for each in pairs]}
    monkeypatch.setattr(psutil.Process, "net_connections", lambda _, kind: rows[kind])
    Sampler(used := Usage(), (), ()).sample([os.getpid()])
    assert (used.servers, own in used.files) == ({database}, True)


def test_a_working_directory_with_too_many_files_is_reported(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(resource_usage, "ENTRIES_MAX", 2)
    os.makedirs("a/b/c")
    Sampler(used := Usage(), (), ()).finish()
    assert not used.has_all_files
