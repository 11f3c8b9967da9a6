"""The logic of the image's start scripts and of `build`, without a container."""

import os
import signal
import subprocess
import sys
from contextlib import contextmanager

import pytest

from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import TIMEOUT_S, until
from kbroker.config.files.image_conventions import IMAGE_CLUSTER_ID
from kbroker.config.files.properties import load_properties
from kbroker.container.start.commands import configure, main
from kbroker.container.start.defaults import image_defaults
from kbroker.container.start.readiness import started_lines
from tests.interop.image.engine import PACKAGING, require, run
from tests.interop.scripts.running import run_script
from tests.kit.unguarded import connect_unguarded

START = (sys.executable, "-m", "kbroker.container.start")
HEALTH = PACKAGING / "root/etc/kafka/docker/health"
DATA = {"log.dirs": "/var/lib/kafka/data"}
EVERYWHERE = {"listeners": "PLAINTEXT://0.0.0.0:9092"}
# Stands in for Docker or Podman, and writes its arguments to a file.
FAKE_ENGINE = """#!/bin/sh
echo "$*" >> "$0.calls"
case $1 in
--version) echo "$(basename "$0") version 1" ;;
image) [ "$3" = localhost/kbroker-base:trixie ] ;;
pull) exit "$PULL_STATUS" ;;
esac
"""


@pytest.fixture(autouse=True)
def _health_socket(monkeypatch, tmp_path):
    monkeypatch.setenv("KBROKER_HEALTH_SOCKET", "health")  # a socket's path must be short
    monkeypatch.chdir(tmp_path)


@contextmanager
def started(*words):
    """Run a start command until it is ready, and provide the process and its output so far."""
    with subprocess.Popen([*START, *words], stdout=subprocess.PIPE, text=True) as process:
        try:
            output = ""
            while "ready:" not in output:
                line = process.stdout.readline()
                assert line, "the broker has ended"
                output += line
            yield process, output
        finally:
            process.kill()


def is_healthy():
    require("nc")
    return run(HEALTH, check=False).returncode == 0


@pytest.mark.parametrize(
    ("keys", "added"),
    [
        ({}, DATA | EVERYWHERE | {"advertised.listeners": "PLAINTEXT://localhost:9092"}),
        ({"listeners": "A://:1", "log.dirs": " "}, DATA),
        ({"listeners": "A://:1", "log.dirs": "/x"}, {}),
        ({"listeners": "A://:1", "log.dir": "/x"}, {}),
        ({"advertised.listeners": "A://kafka:1"}, DATA | {"listeners": "A://0.0.0.0:1"}),
        ({"advertised.listeners": "kafka"}, DATA),
        ({"zookeeper.connect": "z:2181"}, DATA | EVERYWHERE),
        ({"zookeeper.connect": "z:2181", "advertised.host.name": "kafka"}, DATA),
        ({"process.roles": "broker"}, DATA | EVERYWHERE),
    ],
)
def test_defaults_fill_only_the_keys_that_the_user_left_out(keys, added):
    assert image_defaults(keys, lambda _: False) == added


@pytest.mark.parametrize(
    ("volume", "directory"),
    [
        ("/bitnami", "/bitnami/kafka/data"),
        ("/bitnami/kafka", "/bitnami/kafka/data"),
        ("/kafka", "/kafka/kafka-logs"),
        ("/tmp/kafka-logs", "/tmp/kafka-logs"),
    ],
)
def test_data_goes_to_a_volume_that_was_meant_for_another_image(volume, directory):
    assert image_defaults({}, volume.__eq__)["log.dirs"] == directory


def test_a_controller_does_not_log_that_a_broker_has_started():
    (line,) = started_lines({"process.roles": "controller", "node.id": "3"})
    assert line.startswith("[KafkaRaftServer nodeId=3] Kafka Server started")


def test_configure_writes_a_private_file_in_which_variables_override_the_mounted_file(
    tmp_path, monkeypatch
):
    (tmp_path / "mounted").write_text("num.partitions=2\nnode.id=7\nlisteners=A://:1\n")
    monkeypatch.setenv("KAFKA_NUM_PARTITIONS", "3")
    configure("mounted", "written")
    expected = {"num.partitions": "3", "node.id": "7", "listeners": "A://:1"}
    assert load_properties("written") == expected | DATA
    assert (tmp_path / "written").stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(
    ("words", "error"),
    [
        (["run", "bash"], "Expected NAME=VALUE, but got 'bash'."),
        (["configure", "missing/file"], "Cannot write missing/file"),
        (["serve", "missing"], "missing"),
    ],
)
def test_bad_input_ends_the_start_with_one_sentence(words, error, capsys):
    assert main(words) == 1
    assert error in capsys.readouterr().err


def test_the_log_lines_and_the_health_check_follow_the_broker(tmp_path):
    (port,) = free_ports(1)
    (tmp_path / "health").touch()  # as after a crash
    assert not is_healthy()
    variables = (f"KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:{port}", f"KAFKA_LOG_DIRS={tmp_path}/data")
    with started("run", "KAFKA_BROKER_ID=5", *variables) as (process, output):
        connect_unguarded("127.0.0.1", port).close()
        assert "[KafkaServer id=5] started" in output
        assert "Kafka Server started" in output
        assert "Transitioning from RECOVERY to RUNNING" in output
        until(is_healthy)
        process.send_signal(signal.SIGTERM)
        assert process.wait(TIMEOUT_S) == 0
    assert not is_healthy()


def test_kafka_server_stop_ends_the_broker_cleanly(tmp_path):
    assert run_script("kafka-server-stop") == (1, "No kafka server to stop\n", "")
    variables = ("KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0", f"KAFKA_LOG_DIRS={tmp_path}/data")
    with started("run", *variables) as (process, _):
        until(is_healthy)
        assert run_script("kafka-server-stop") == (0, "", "")
        assert process.wait(TIMEOUT_S) == 0
    assert run_script("kafka-server-stop").status == 1


def test_the_release_variable_applies_to_the_broker_and_the_scripts(tmp_path, monkeypatch):
    (port,) = free_ports(1)
    monkeypatch.setenv("KAFKA_KBROKER_RELEASE", "3.9")
    variables = (f"KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:{port}", f"KAFKA_LOG_DIRS={tmp_path}/data")
    with started("run", *variables):
        for line, part in (
            ("kafka-topics --version", "3.9.1"),
            ("kafka-topics --create --topic t --config segment.bytes=200", "Created"),
            ("kafka-topics --describe", "segment.bytes=200"),
            ("kafka-configs --describe --entity-type client-metrics", ""),
            ("kafka-consumer-groups --list", ""),
            ("kafka-cluster cluster-id", "Cluster ID: "),
            ("kafka-broker-api-versions", "Produce(0): 0 to 11"),
        ):
            result = run_script(*line.split(), "--bootstrap-server", f"127.0.0.1:{port}")
            assert result.status == 0, result
            assert part in result.stdout, line
    assert (tmp_path / "data/bootstrap.checkpoint").exists()


def test_a_start_that_fails_prints_none_of_the_log_lines(tmp_path):
    (tmp_path / "file").touch()
    variables = ("KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0", f"KAFKA_LOG_DIRS={tmp_path}/file")
    done = run(*START, "run", *variables, check=False)
    assert (done.returncode, done.stdout) == (1, "")


def test_nodes_whose_quorum_is_in_a_file_share_the_cluster_id_of_apaches_image(tmp_path):
    (port,) = free_ports(1)
    (tmp_path / "file").write_text(
        "node.id=1\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\n"
        f"listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{port}\n"
        f"controller.quorum.voters=1@127.0.0.1:{port}\nlog.dirs=overridden\n"
    )
    with started("serve", "file", "--override", f"log.dirs={tmp_path}/data"):
        assert load_properties("data/meta.properties")["cluster.id"] == IMAGE_CLUSTER_ID


def test_a_dynamic_quorum_in_a_file_also_gets_the_cluster_id_of_apaches_image(
    tmp_path, monkeypatch
):
    (tmp_path / "file").write_text("controller.quorum.bootstrap.servers=127.0.0.1:1\n")
    monkeypatch.setattr(os, "environ", {})
    monkeypatch.setattr("kbroker.cli.shared.streams.standard_streams.take_over", lambda: None)
    monkeypatch.setattr("kbroker.cli.serve.run", lambda _: 0)
    assert main(["serve", "file"]) == 0
    assert os.environ["CLUSTER_ID"] == IMAGE_CLUSTER_ID


def build(tmp_path, engine, *words, pull_status=0):
    """Run `build` with a fake engine, and return its result and the engine's calls by command."""
    program = tmp_path / engine
    program.write_text(FAKE_ENGINE)
    program.chmod(0o755)
    environment = os.environ | {"PULL_STATUS": str(pull_status)}
    done = run(PACKAGING / "build", "--engine", program, *words, env=environment, check=False)
    calls = tmp_path / f"{engine}.calls"
    lines = calls.read_text().splitlines() if calls.exists() else []
    return done, {line.split()[0]: line for line in lines}


@pytest.mark.parametrize(
    ("words", "pull_status", "base"),
    [
        ([], 0, "python:3.14-slim"),
        ([], 1, "localhost/kbroker-base:trixie"),
        (["--base", "mine"], 0, "mine"),
    ],
)
def test_build_uses_the_base_that_it_can_get(tmp_path, words, pull_status, base):
    done, calls = build(tmp_path, "docker", *words, "tag", pull_status=pull_status)
    assert done.returncode == 0
    assert f"BASE={base} " in calls["build"]
    assert "--tag tag " in calls["build"]
    assert "--format" not in calls["build"]


@pytest.mark.parametrize(("versions", "is_pinned"), [("", True), ("newest", False)])
def test_build_takes_the_newest_versions_only_if_asked(tmp_path, monkeypatch, versions, is_pinned):
    monkeypatch.setenv("KBROKER_VERSIONS", versions)
    _, calls = build(tmp_path, "docker", "tag")
    assert "NEWEST=" in calls["build"]
    assert ("NEWEST= " in calls["build"]) == is_pinned


def test_build_with_a_local_base_pulls_nothing_and_keeps_the_health_check_with_podman(tmp_path):
    _, calls = build(tmp_path, "podman", "--local-base", "tag")
    assert "pull" not in calls
    assert "--format docker --pull=never" in calls["build"]


@pytest.mark.parametrize(
    ("words", "status", "error"),
    [
        (["--base", "mine", "tag"], 1, "mine cannot be pulled"),
        (["--base", "mine", "--local-base", "tag"], 2, "exclude each other"),
        ([], 2, "no tag"),
        (["a", "b"], 2, "more than one tag"),
        (["--fast", "tag"], 2, "unknown option --fast"),
        (["tag", "--base"], 2, "--base needs a value"),
    ],
)
def test_a_wrong_argument_or_a_failed_pull_ends_the_build_with_an_error(
    tmp_path, words, status, error
):
    done, calls = build(tmp_path, "docker", *words, pull_status=1)
    assert done.returncode == status
    assert error in done.stderr
    assert "build" not in calls


def test_the_shell_scripts_pass_shellcheck():
    require("shellcheck")
    scripts = [path for path in (PACKAGING / "root").rglob("*") if path.is_file()]
    assert run("shellcheck", "-x", PACKAGING / "build", *scripts).stdout == ""
