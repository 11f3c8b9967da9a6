"""`kbroker cluster start` and `kbroker run --nodes` as processes, as a person would run them."""

import json
import os
import signal
import socket
import subprocess
import sys
from threading import Timer
from typing import TYPE_CHECKING, Any

import pytest

from kbroker import testing
from kbroker.compat.kit.waiting import TIMEOUT_S, comes_to
from kbroker.system.processes import SIGKILL, send_signal
from tests.kbroker.testing.inner import wait_until_ended
from tests.kbroker.testing.views import LAGGING_RELEASE, views
from tests.kit.processes import printing, processes
from tests.kit.signals import needs_posix, python_pid, send

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

KBROKER = [sys.executable, "-m", "kbroker"]


class Launcher:
    """A running `kbroker cluster start` command with its nodes' data in `folder`."""

    def __init__(self, folder: Path, *words: str, nodes: int = 3) -> None:
        self.folder = folder
        command = ["cluster", "start", f"--nodes={nodes}", f"--data={folder}", "--port=0", *words]
        self.process = subprocess.Popen(
            [*KBROKER, *command], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
        )
        assert self.process.stdout is not None
        ready = self.process.stdout.readline()
        self.bootstrap = ready.removeprefix("ready: ").strip()
        assert ready.count("127.0.0.1:") == nodes, self.end()

    def pid(self, node: int) -> int:
        return int((self.folder / f"node{node}" / "pid").read_text("utf-8"))

    def wait_told(self, *sentences: str) -> str:
        """Wait for all sentences on standard error, in any order. Return the first one's line."""
        assert self.process.stderr is not None
        lines = {}
        patience = Timer(TIMEOUT_S, self.process.terminate)
        patience.start()
        try:
            for line in self.process.stderr:
                lines |= {each: line for each in sentences if each in line}
                if len(lines) == len(sentences):
                    return lines[sentences[0]]
        finally:
            patience.cancel()
        raise AssertionError(f"it ended and did not say: {set(sentences) - lines.keys()}")

    def ask(self, *words: str) -> Any:
        """Run another command against the cluster and return its parsed JSON output."""
        command = [*KBROKER, *words, "--json", f"--bootstrap={self.bootstrap}"]
        return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)

    def end(self) -> tuple[int, str]:
        """Stop the launcher and return its exit status and remaining stderr."""
        send(self.process, signal.SIGTERM)
        _, errors = self.process.communicate(timeout=TIMEOUT_S)
        return self.process.returncode, errors


def run(*words: str, env: dict[str, str] | None = None) -> subprocess.CompletedProcess[str]:
    """Run a command until it exits."""
    return subprocess.run(
        [*KBROKER, *words], capture_output=True, text=True, timeout=TIMEOUT_S, env=env
    )


def running(folder: Path) -> list[str]:
    return [each.command for each in processes() if str(folder) in each.command]


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[Path]:
    """Yield a cluster directory, and kill the processes that a failed test left running in it."""
    yield tmp_path / "cluster"
    for each in processes():
        if str(tmp_path / "cluster") in each.command:
            send_signal(each.pid, SIGKILL)


@pytest.fixture
def launch(folder: Path) -> Iterator[Callable[..., Launcher]]:
    """Yield a function that starts a launcher. An unclosed pipe would fail a later test."""
    started: list[Launcher] = []

    def start(*words: str, nodes: int = 3) -> Launcher:
        started.append(Launcher(folder, *words, nodes=nodes))
        return started[-1]

    yield start
    for each in started:
        with each.process:
            each.process.kill()


@pytest.mark.slow
@pytest.mark.parametrize("topics", [{}, {"a": 10, "t": 3}], ids=["no topics", "topics"])
def test_every_node_knows_all_nodes_and_topics_at_the_ready_line(launch, topics) -> None:
    options = (f"--topic={name}:{count}" for name, count in topics.items())
    cluster = launch(f"--as={LAGGING_RELEASE}", *options)
    assert views(cluster.bootstrap) == [([1, 2, 3], topics)] * 3


@pytest.mark.slow
def test_cluster_start_reports_a_killed_node_and_its_return_and_keeps_serving(
    folder: Path, launch
) -> None:
    cluster = launch("--rack=a,b", "--topic=orders:6", "--set=num.partitions=2")
    status = cluster.ask("cluster", "status")
    assert [(each["rack"], each["fenced"]) for each in status["brokers"]] == [
        *(("a", False), ("b", False), ("a", False))
    ]
    assert sum(each["leaders"] for each in status["brokers"]) == 6
    assert [each["replicas"] for each in status["brokers"]] == [6, 6, 6]
    # The active controller writes a record twice a second, which the others have yet to fetch.
    comes_to(lambda: [e["lag"] for e in cluster.ask("cluster", "status")["controllers"]], [0, 0, 0])
    # Placement within a rack is random, so it takes many partitions for each node to get some.
    alone = run("topics", "create", "alone:96", "--replicas=1", f"--bootstrap={cluster.bootstrap}")
    assert alone.returncode == 0, alone.stderr
    gone = status["controller"]
    (topic,) = cluster.ask("topics", "describe", "alone")
    lost = sum(each["leader"] == gone for each in topic["partitions"])
    assert lost >= 1
    config = folder / f"node{gone}" / "server.properties"
    assert any(
        f"kbroker serve --config {config.as_posix()}" in each.replace("\\", "/")
        for each in running(folder)
    )
    cluster.wait_told(f"The controller is now node {gone}.")
    send_signal(cluster.pid(gone), SIGKILL)
    # One task of the launcher watches the process, and another the metadata.
    said = cluster.wait_told(
        f"Node {gone} was ended by SIGKILL.",
        "The controller is now node",
        f"Partitions without a leader: {lost}.",
        f"Broker {gone} was fenced",
    )
    assert "Its last log line: " in said
    assert said.strip().endswith((folder / f"node{gone}/log").read_text("utf-8").splitlines()[-1])
    status = cluster.ask("cluster", "status")
    assert status["controller"] not in (gone, None)
    assert (status["under_replicated"], status["unavailable"]) == (6 + lost, lost)
    with subprocess.Popen(
        [*KBROKER, "serve", "--config", str(config)], stderr=-3, stdout=-3
    ) as own:
        cluster.wait_told(
            f"Node {gone} is back.",
            "Every partition has a leader again.",
            f"Broker {gone} is not fenced any more.",
        )
        assert cluster.pid(gone) == python_pid(own)
        assert cluster.end() == (0, "")
        assert own.wait(TIMEOUT_S) == 0
    assert running(folder) == []
    assert list(folder.glob("*/pid")) == []


@pytest.mark.slow
def test_a_restarted_cluster_keeps_its_id_and_topics_and_applies_new_settings(
    folder: Path, launch, monkeypatch
) -> None:
    monkeypatch.setenv("CLUSTER_ID", "first")
    cluster = launch("--topic=orders", nodes=2)
    first = cluster.ask("cluster", "status")
    monkeypatch.setenv("CLUSTER_ID", "only-for-new-data")
    assert cluster.end()[0] == 0
    cluster = launch("--topic=orders", "--topic=new", "--set=num.partitions=5", nodes=2)
    second = cluster.ask("cluster", "status")
    topics = {each["name"]: each["partitions"] for each in cluster.ask("topics", "list")}
    # A second launcher on the same directory would remove the files of the first.
    other = run("cluster", "start", "--nodes=2", "--port=0", f"--data={folder}")
    assert other.returncode == 1
    assert other.stderr.endswith(f"{folder} is in use by another process.\n")
    assert cluster.end()[0] == 0
    assert first["cluster_id"] == second["cluster_id"] == "first"
    assert topics == {"orders": 1, "new": 5}
    done = run("cluster", "start", f"--data={folder}")
    assert done.returncode == 1
    assert "holds a cluster of 2 nodes, and their number cannot change yet" in done.stderr


@pytest.mark.slow
def test_a_node_that_cannot_start_fails_the_cluster_start_and_leaves_no_process(
    folder: Path,
) -> None:
    lock = folder / "node2" / "data" / ".lock"
    lock.mkdir(parents=True)
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        for words, sentence in (
            (
                ["--port=0", f"--data={folder}"],
                f"Node 2 cannot start: {lock}: Is a directory.",
            ),
            (
                ["--nodes=1", f"--port={port}", f"--data={folder}/other"],
                f"Node 1 cannot start: cannot listen on 127.0.0.1:{port}: Address already in use.",
            ),
        ):
            done = run("cluster", "start", *words)
            assert (done.returncode, done.stdout) == (1, "")
            assert done.stderr == f"kbroker: {sentence}\n"
            assert running(folder) == []


@pytest.mark.slow
@pytest.mark.skipif(
    sys.platform not in ("linux", "win32"), reason="a fork is not told of its parent's end"
)
def test_no_node_outlives_a_launcher_that_was_killed(folder: Path, launch) -> None:
    cluster = launch(nodes=1)
    node = cluster.pid(1)
    assert len(running(folder)) >= 2
    cluster.process.kill()
    cluster.process.communicate()
    # Only the launcher holds that stderr pipe, so its end does not show that the node exited.
    wait_until_ended([node])


@pytest.mark.slow
def test_kbroker_run_with_nodes_gives_its_command_a_cluster(tmp_path: Path) -> None:
    describe = "import kbroker.cli; sys.exit(kbroker.cli.main('topics describe t --json'.split()))"
    command = printing("KAFKA_BOOTSTRAP_SERVERS", then=describe)
    done = run(
        *("run", "--nodes=2", "--topic=t:2", "--", *command),
        env={**os.environ, "TMPDIR": str(tmp_path)},
    )
    assert (done.returncode, done.stderr) == (0, "")
    bootstrap, _, described = done.stdout.partition("\n")
    assert len(bootstrap.split(",")) == 2
    partitions = json.loads(described)[0]["partitions"]
    assert {each["leader"] for each in partitions} == {1, 2}
    assert list(tmp_path.iterdir()) == []
    assert running(tmp_path) == []


@pytest.mark.slow
def test_the_variables_of_images_reach_the_command_of_run_but_not_its_nodes() -> None:
    variables = {
        "KAFKA_CREATE_TOPICS": "other:1:1",
        "KAFKA_LOG_DIRS": r"C:\users",  # not a valid value of a property
        **dict.fromkeys(("KAFKA_NUM_PARTITIONS", "KAFKA_CFG_NUM_PARTITIONS"), "3"),
        **dict.fromkeys(("KAFKA_BROKER_RACK", "KAFKA_CFG_BROKER_RACK"), "r"),
    }
    status = "import kbroker.cli; sys.exit(kbroker.cli.main('cluster status --json'.split()))"
    command = printing("KAFKA_CREATE_TOPICS", then=status)
    done = run("run", "--nodes=1", "--topic=t", "--", *command, env=os.environ | variables)
    assert (done.returncode, done.stderr) == (0, "")
    printed, _, described = done.stdout.partition("\n")
    assert printed == "other:1:1"
    found = json.loads(described)
    assert (found["topics"], found["partitions"], found["brokers"][0]["rack"]) == (1, 1, None)


@pytest.mark.slow
@pytest.mark.parametrize("fixture", [testing.broker, testing.cluster])
def test_a_fixture_does_not_sync_and_keeps_kafkas_minimum(fixture):
    with fixture() as kafka:
        said = run(
            "configs", "describe", "--all", "--broker=1", "--json", f"--bootstrap={kafka.bootstrap}"
        )
    values = {each["name"]: each["value"] for each in json.loads(said.stdout)}
    assert (values["kbroker.log.sync"], values["min.insync.replicas"]) == ("false", "1")


@pytest.mark.slow
def test_a_new_kept_cluster_syncs_and_needs_two_replicas_also_after_a_restart(launch):
    for _ in range(2):
        launcher = launch("--topic=t")
        launcher.wait_told("syncing acks=all writes")
        configs = launcher.ask("configs", "describe", "--all", "--topic=t")
        assert {each["name"]: each["value"] for each in configs}["min.insync.replicas"] == "2"
        assert launcher.end()[0] == 0


_NOTING_SYNCS = """
import runpy, sys
from kbroker.system import files
files.sync = lambda fd, path=sys.argv.pop(1): open(path, "w").close()
runpy.run_module("kbroker", run_name="__main__")
"""


@pytest.mark.slow
@needs_posix("forks, which inherit the replaced function")
@pytest.mark.parametrize("is_kept", [False, True])
def test_the_nodes_of_a_cluster_sync_only_if_its_data_is_kept(tmp_path, is_kept):
    noted, data = tmp_path / "synced", [f"--data={tmp_path / 'kept'}"] * is_kept
    command = [sys.executable, "-c", _NOTING_SYNCS, noted, "cluster", "start", "--port=0", *data]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as launcher:
        try:
            bootstrap = launcher.stdout.readline().removeprefix("ready: ").strip()
            noted.unlink(missing_ok=True)  # the launcher has written the configurations
            assert run("topics", "create", "t", f"--bootstrap={bootstrap}").returncode == 0
        finally:
            launcher.terminate()
    assert noted.exists() == is_kept


@pytest.mark.slow
def test_a_stop_that_has_to_kill_a_node_fails(launch, monkeypatch):
    impatient = "import kbroker.local.cluster.watch as w, runpy; w.STOP_S = 0; "
    main = "runpy.run_module('kbroker', run_name='__main__')"
    monkeypatch.setitem(globals(), "KBROKER", [sys.executable, "-c", impatient + main])
    cluster = launch(nodes=1)
    status, errors = cluster.end()
    assert "Node 1 has not stopped within" in errors
    assert status == 1
