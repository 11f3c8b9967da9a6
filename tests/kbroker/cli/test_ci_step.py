"""Commands for CI jobs: --detach, `stop`, `wait ready`, and `run` on a fixed port."""

import json
import os
import socket
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from kbroker.cli import main
from kbroker.cli.shared.options.listening import move_listener
from kbroker.common.inputs import UserError
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.config.files.properties import load_properties
from kbroker.local.cluster.files import cluster_id_of, write_nodes
from kbroker.local.cluster.layout import FreePorts, Ports
from kbroker.local.pid_file import owner_of
from kbroker.system.processes import SIGSTOP, send_signal
from kbroker.system.streams import has_input
from tests.kit.processes import printing
from tests.kit.signals import needs_posix, python_pid

KBROKER = [sys.executable, "-m", "kbroker"]
PORTS = [Ports(1, 2), Ports(3, 4)]
DEAF_OWNER = """
import signal, sys
from kbroker.local.pid_file import hold_pid_file
from kbroker.system.processes import accept_stop_requests
signal.signal(signal.SIGTERM, signal.SIG_IGN)
accept_stop_requests()
with hold_pid_file(sys.argv[1]):
    print(flush=True)
    sys.stdin.read()
"""


def run(*words, **options):
    return subprocess.run(
        [*KBROKER, *words], capture_output=True, encoding="utf-8", timeout=TIMEOUT_S, **options
    )


def bootstrap_of(started):
    assert started.returncode == 0, started.stderr
    return "--bootstrap=" + started.stdout.removeprefix("ready: ").strip()


@pytest.fixture
def data(tmp_path):
    yield tmp_path / "José 東京"
    for each in list(tmp_path.rglob("kbroker.pid")):
        main(["stop", f"--data={each.parent}"])


@pytest.fixture
def port():
    with FreePorts(1) as free:
        yield free.ports[0].clients


def test_a_detached_broker_serves_at_once_and_until_it_is_stopped(shell, data):
    reader, writer = os.pipe()
    words = ("serve", "--detach", "--listen=127.0.0.1:0", f"--data={data}")
    os.set_inheritable(writer, True)
    bootstrap = bootstrap_of(run(*words, close_fds=False))
    shell.run("topics", "create", "a", bootstrap)
    os.close(writer)
    assert has_input(reader), "the broker keeps a pipe of its caller open"
    os.close(reader)
    pid = int((data / "kbroker.pid").read_text("utf-8"))
    second = run(*words)
    assert second.returncode == 1
    assert f"in use by process {pid}." in second.stderr

    send_signal(pid, SIGSTOP)
    assert shell.run("stop", f"--data={data}") == "Stopped.\n"
    assert (data / ".kafka_cleanshutdown").exists()
    assert not (data / "kbroker.pid").exists()
    assert "received SIGTERM" in (data / "kbroker.log").read_text("utf-8")


@pytest.mark.slow
def test_a_failed_detached_start_prints_the_reason_and_leaves_no_files(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        done = run(
            "serve", "--detach", f"--listen={address}", env=os.environ | {"TMPDIR": str(tmp_path)}
        )
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr == f"kbroker: cannot listen on {address}: Address already in use.\n"
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
def test_a_detached_start_refuses_a_directory_with_an_unrelated_subdirectory(tmp_path):
    (tmp_path / "thesis").mkdir()
    done = run("serve", "--detach", "--listen=127.0.0.1:0", f"--data={tmp_path}")
    assert "cannot be a log directory" in done.stderr
    assert os.listdir(tmp_path) == ["thesis"]


@pytest.mark.slow
def test_stop_ends_one_node_or_all_nodes_of_a_detached_cluster(shell, data):
    bootstrap = bootstrap_of(run("cluster", "start", "--detach", "--port=0", f"--data={data}"))
    shell.run("wait", "ready", "--brokers=3", bootstrap)
    assert shell.run("stop", f"--data={data}/node3/data") == "Stopped.\n"
    assert owner_of(str(data)) is not None
    assert shell.run("stop", f"--data={data}") == "Stopped.\n"
    assert list(data.rglob("*pid")) == []


@pytest.mark.slow
def test_a_detached_start_without_a_data_directory_prints_the_stop_command(shell, data, tmp_path):
    done = run(
        "serve", "--detach", "--listen=127.0.0.1:0", env=os.environ | {"TMPDIR": str(tmp_path)}
    )
    assert shell.run(*done.stderr.removeprefix("To stop it: kbroker").split()) == "Stopped.\n"
    assert list(tmp_path.glob("*/meta.properties")) == []


def test_stop_does_not_signal_an_unrelated_process_named_in_a_stale_pid_file(shell, tmp_path):
    with subprocess.Popen(
        [sys.executable, "-c", "import sys; sys.stdin.read()"], stdin=subprocess.PIPE
    ) as bystander:
        (tmp_path / "kbroker.pid").write_text(f"{bystander.pid}\n", "utf-8")
        assert shell.run("stop", f"--data={tmp_path}").startswith("Neither a broker nor")
    assert bystander.returncode == 0


def test_stop_fails_at_its_timeout_and_does_not_kill(shell, tmp_path):
    command = [sys.executable, "-c", DEAF_OWNER, tmp_path]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as owner:
        owner.stdout.readline()
        pid = python_pid(owner)
        said = shell.run("stop", f"--data={tmp_path}", "--timeout=0.05", status=1)
    assert f"Process {pid} was asked to stop" in said
    assert owner.returncode == 0


def test_stop_refuses_a_directory_that_does_not_exist(shell, tmp_path):
    assert "There is no directory" in shell.run("stop", f"--data={tmp_path}/typo", status=1)


@pytest.mark.slow
def test_wait_and_stop_work_for_a_node_that_the_shell_put_in_the_background(shell, data, port):
    command = [*KBROKER, "serve", f"--listen=127.0.0.1:{port}", f"--data={data}/node1/data"]
    broker = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    shell.run("wait", "ready", "--timeout=120", f"--bootstrap=127.0.0.1:{port}")
    shell.run("topics", "create", "a", f"--bootstrap=127.0.0.1:{port}")
    shell.run("stop", f"--data={data}")
    assert broker.wait(TIMEOUT_S) == 0


def test_wait_ready_reports_the_unmet_condition_when_it_times_out(terminal, port):
    words = ("wait", "ready", "--timeout=0.1")
    assert f"127.0.0.1:{port}" in terminal.run(*words, f"--bootstrap=127.0.0.1:{port}", status=1)
    assert "Not ready after 0.1 s." in terminal.run(*words, "--brokers=2", status=1)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        bootstrap = f"--bootstrap=127.0.0.1:{silent.getsockname()[1]}"
        assert "did not respond" in terminal.run(*words, bootstrap, status=1)


@pytest.mark.parametrize(
    ("options", "address"),
    [("--port={}", "127.0.0.1:{}"), ("--nodes=1 --listen=localhost:0", "localhost:")],
)
@pytest.mark.slow
def test_kbroker_run_accepts_a_listen_address_and_a_config_file(
    shell, tmp_path, port, options, address
):
    config = tmp_path / "server.properties"
    config.write_text("num.partitions=4\nlisteners=PLAINTEXT://127.0.0.1:0\n")
    words = ["run", *options.format(port).split(), f"--config={config}", "--topic=t", "--"]
    command = [*KBROKER, *words, *printing("KAFKA_BOOTSTRAP_SERVERS", then="sys.stdin.read()")]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        bootstrap = process.stdout.readline().decode().strip()
        assert bootstrap.startswith(address.format(port))
        assert shell.run_json("topics", "list", f"--bootstrap={bootstrap}")[0]["partitions"] == 4
    assert process.returncode == 0


@pytest.mark.slow
@pytest.mark.parametrize("given", [None, "staging:9092"])
def test_kbroker_run_sets_springs_variable_unless_it_is_set(monkeypatch, given):
    monkeypatch.delenv("SPRING_KAFKA_BOOTSTRAP_SERVERS", raising=False)
    if given:
        monkeypatch.setenv("SPRING_KAFKA_BOOTSTRAP_SERVERS", given)
    command = printing("KAFKA_BOOTSTRAP_SERVERS", "SPRING_KAFKA_BOOTSTRAP_SERVERS")
    output = subprocess.check_output([*KBROKER, "run", "--", *command], text=True)
    bootstrap, spring = output.split()
    assert spring == (given or bootstrap)


@pytest.fixture
def first_port():
    """Find a --port for two nodes, and reserve their ports in the way that FreePorts does."""
    for _ in range(100):
        with FreePorts(1) as free, ExitStack() as held:
            first = free.ports[0].clients
            try:
                for step in (1, 10, 11):
                    taken = held.enter_context(socket.socket())
                    taken.bind(("127.0.0.1", first + step))  # fails if another test reserved it
                    taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            except OSError, OverflowError:
                continue
            if sys.platform != "linux":
                held.close()
            yield first
            return
    pytest.fail("no free ports")


@pytest.mark.slow
def test_kbroker_run_assigns_node_ports_from_the_port_option(first_port):
    status = "import kbroker.cli; sys.exit(kbroker.cli.main(['cluster', 'status', '--json']))"
    command = printing("KAFKA_BOOTSTRAP_SERVERS", then=status)
    done = run("run", "--nodes=2", f"--port={first_port}", "--", *command)
    assert done.returncode == 0, done.stderr
    bootstrap, status = done.stdout.split("\n", 1)
    assert bootstrap == f"127.0.0.1:{first_port},127.0.0.1:{first_port + 10}"
    assert [each["port"] for each in json.loads(status)["brokers"]] == [first_port, first_port + 10]


def test_the_port_option_changes_only_the_first_client_listener():
    keys = {
        "controller.listener.names": "C",
        "listeners": "C://:1, a://:2,B://:3",
        "advertised.listeners": "a://kafka:2,B://other:3",
    }
    assert move_listener(keys, "::1", 7) == keys | {
        "listeners": "A://[::1]:7,C://:1,B://:3",
        "advertised.listeners": "a://kafka:7,B://other:3",
    }


@pytest.mark.parametrize(
    "name",
    [
        "José",
        "a b\\c",
        pytest.param("two\nlines=1", marks=needs_posix("a line break in a name")),
        "{path}😀",
    ],
)
def test_a_cluster_directory_path_may_contain_special_characters(tmp_path, name):
    node, _ = write_nodes(str(tmp_path / name), PORTS, {}, [])
    keys = load_properties(node.config)
    assert Path(keys["log.dirs"]) == tmp_path / name / "node1/data"
    assert "lines" not in keys


@pytest.mark.parametrize("name", ["a,b", "Jos\udce9"])
def test_a_cluster_path_with_a_comma_or_invalid_unicode_is_refused(tmp_path, name):
    with pytest.raises(UserError, match="The path of a cluster"):
        write_nodes(str(tmp_path / name), PORTS, {}, [])
    assert list(tmp_path.iterdir()) == []


def test_a_failed_rewrite_of_a_node_config_keeps_the_old_file(tmp_path, monkeypatch):
    def fail(descriptor):
        raise OSError("the disk is full")

    node, _ = write_nodes(str(tmp_path), PORTS, {"num.partitions": "2"}, [])
    monkeypatch.setattr(os, "fsync", fail)
    with pytest.raises(UserError, match="Cannot write the configuration of node 1"):
        write_nodes(str(tmp_path), PORTS, {"num.partitions": "3"}, [])
    assert load_properties(node.config)["num.partitions"] == "2"


def test_a_cluster_with_an_emptied_configuration_keeps_its_id(tmp_path):
    (tmp_path / "node1/data").mkdir(parents=True)
    (tmp_path / "node1/data/meta.properties").write_text("cluster.id=mine\n")
    (tmp_path / "node1/server.properties").touch()
    assert cluster_id_of(str(tmp_path), [1, 2, 3]) == "mine"
