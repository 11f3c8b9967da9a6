import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from kbroker.drills.run import usage
from kbroker.drills.run.usage import Sampler, Usage

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")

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


def test_the_ports_servers_and_written_files_of_a_process_are_seen(tmp_path, monkeypatch):
    (work := tmp_path / "work").mkdir()
    monkeypatch.chdir(work)
    Path("seed").touch()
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
    assert used.servers == {f"port {ports[1]}", "../db.sock"}
    assert used.files == {str(tmp_path / "outside"), str(work / "state/closed")}
    assert used.memory_bytes > 1 << 20
    assert used.cpu_s > 0


def test_a_process_without_a_connection_to_the_broker_is_not_the_service(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    sampler = Sampler(used := Usage(), [0], ())
    sampler.sample([])
    sampler.finish()
    assert not used.is_seen


def test_a_working_directory_with_too_many_files_is_reported(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(usage, "ENTRIES_MAX", 2)
    os.makedirs("a/b/c")
    Sampler(used := Usage(), (), ()).finish()
    assert not used.has_all_files
