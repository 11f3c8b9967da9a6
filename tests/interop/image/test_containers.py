"""The image in real containers: on its own, and under Testcontainers for Python."""

import json
import os

import pytest
from testcontainers.community.kafka import KafkaContainer
from testcontainers.core.config import ConnectionMode, testcontainers_config

from kbroker.compat.kit.waiting import until
from tests.interop.image.engine import IMAGE
from tests.interop.image.records import first_value, produce, round_trip

LOCAL = "localhost:9092"


def start(engine, *options, command=()):
    """Start a container, wait until its broker serves, and return it."""
    name = engine.podman("run", "-d", "-p", "9092:9092", *options, IMAGE, *command).stdout.strip()
    container = engine.client.containers.get(name)
    wait_for_starts(container, 1)
    return container


def wait_for_starts(container, count):
    def has_started():
        container.reload()
        assert container.status == "running", container.logs().decode()
        return container.logs().count(b"Kafka Server started") == count

    until(has_started, interval_s=0.2)


@pytest.mark.parametrize("mode", ["zookeeper", "kraft"])
def test_the_python_module_starts_the_image(engine, mode, monkeypatch):
    # The module reads these when it is imported. Inside a container it would guess other addresses.
    monkeypatch.setattr(testcontainers_config, "tc_host_override", "127.0.0.1")
    monkeypatch.setattr(
        testcontainers_config, "connection_mode_override", ConnectionMode.docker_host
    )
    assert testcontainers_config.ryuk_disabled
    container = KafkaContainer("kbroker:7.9.0")
    with container.with_kraft() if mode == "kraft" else container as kafka:
        assert round_trip(kafka.get_bootstrap_server()) == b"hello"


@pytest.mark.parametrize(
    ("script", "start_it", "unfinished", "finished"),
    [("/tc-start.sh", "sh ", "000", "644"), ("/tmp/testcontainers_start.sh", "", "600", "777")],
    ids=["python", "java"],
)
def test_a_modules_start_script_is_not_run_before_it_has_its_mode(
    engine, tmp_path, script, start_it, unfinished, finished
):
    file = tmp_path / "script"
    file.write_text("#!/bin/bash\necho started\n")
    os.chown(file, 1000, 0)
    file.chmod(int(unfinished, 8))
    # The loop's own sleep finishes the copy, so the first look always finds it unfinished.
    command = f"sleep() {{ chmod {finished} {script}; }}; "
    command += f"while [ ! -f {script} ]; do sleep 0.1; done; {start_it}{script}"
    options = ("--rm", "--network", "none", "-v", f"{file}:{script}")
    assert engine.podman("run", *options, IMAGE, "sh", "-c", command).stdout == "started\n"


def test_without_variables_it_serves_as_appuser_and_keeps_data_over_a_clean_stop(engine):
    container = start(engine, "--read-only", "-e", "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0")
    assert engine.check_health(container.id) == "healthy"
    assert b"by the compiled scanner" in container.logs()
    produce(LOCAL, "orders", b"kept")
    script = "id -un; ls -d /var/lib/kafka/data/orders-0; nc -z localhost 9092 2>/dev/null && "
    script += f"./opt/kafka/bin/kafka-topics.sh --bootstrap-server {LOCAL} --list"
    shown = engine.podman("exec", container.id, "sh", "-c", script).stdout
    assert shown.split() == ["appuser", "/var/lib/kafka/data/orders-0", "orders"]

    container.stop(timeout=30)
    assert container.wait()["StatusCode"] == 0
    container.start()
    wait_for_starts(container, 2)
    assert first_value(LOCAL, "orders") == b"kept"


def test_a_mounted_file_is_read_and_confluents_script_stops_cleanly(engine, tmp_path):
    (tmp_path / "server.properties").write_text("node.id=7\nnum.partitions=2\n")
    tmp_path.chmod(0o755)
    mount = ("-v", f"{tmp_path}:/mnt/shared/config:ro", "--user", "4242:0")
    container = start(
        engine, *mount, command=["/etc/confluent/docker/run", "KAFKA_NUM_PARTITIONS=3"]
    )
    assert b"[KafkaServer id=7] started" in container.logs()
    written = engine.podman("exec", container.id, "cat", "/etc/kafka/kafka.properties").stdout
    assert "num.partitions=3\n" in written
    mode = engine.podman("exec", container.id, "ls", "-ld", "/bitnami/kafka/data").stdout
    assert mode.startswith("drwxrwx---")  # a data directory, whose partitions follow the umask
    container.stop(timeout=30)
    assert container.wait()["StatusCode"] == 0


def test_a_script_in_opt_kafka_starts_a_lone_node_whose_groups_work(engine):
    # Rust's module writes its script there, and others write a file into the new data directory.
    script = "echo id > /opt/kafka/data/clusterID && echo /etc/kafka/docker/run > /opt/kafka/start "
    script += "&& . /opt/kafka/start"
    variables = (
        "KAFKA_LOG_DIRS=/opt/kafka/data",
        "KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093",
        f"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://{LOCAL}",
        "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0",
        "KBROKER_METRICS=true",
    )
    container = start(
        engine, *(f"--env={each}" for each in variables), command=["sh", "-c", script]
    )
    checks = f"""set -e
        dub wait localhost 9092 60
        curl -fs localhost:9404/health >/dev/null
        wget --no-verbose --tries=1 --spider http://localhost:9404/health
        netstat -ltn | grep :9092 >/dev/null
        jq -n 1 >/dev/null
        . /opt/bitnami/scripts/liblog.sh
        echo a | kafka-console-producer --bootstrap-server {LOCAL} --topic t \
            --compression-codec zstd
        kafka-console-consumer --bootstrap-server {LOCAL} --topic t --group g --from-beginning \
            --max-messages 1
        kafka-run-class kafka.tools.GetOffsetShell --broker-list {LOCAL} --topic t"""
    assert engine.podman("exec", container.id, "sh", "-c", checks).stdout == "a\nt:0:1\n"


def test_bitnamis_scripts_start_the_broker_with_its_mounted_file(engine, tmp_path):
    (tmp_path / "server.properties").write_text("node.id=7\n")
    tmp_path.chmod(0o755)
    scripts = [f"/opt/bitnami/scripts/kafka/{name}.sh" for name in ("entrypoint", "run")]
    container = start(engine, "-v", f"{tmp_path}:/bitnami/kafka/config:ro", command=scripts)
    assert b"[KafkaServer id=7] started" in container.logs()
    assert b"WARNING kbroker.image" not in container.logs()
    # The container may end before the script does, and so take it along.
    engine.podman("exec", container.id, "kafka-server-stop.sh", check=False)
    assert container.wait()["StatusCode"] == 0


@pytest.mark.parametrize(
    "file", ["/opt/kafka/config/server.properties", "/etc/kafka/kraft/server.properties"]
)
def test_a_stock_file_is_formatted_and_started_in_the_background(engine, file):
    script = f"""set -e
        kafka-storage format -t "$(kafka-storage random-uuid)" -c {file}
        /opt/kafka/bin/kafka-server-start.sh -daemon {file}
        kafka-metadata-quorum --bootstrap-server {LOCAL} describe --status"""
    done = engine.podman("run", "--rm", IMAGE, "sh", "-c", script)
    assert "LeaderId:               1\n" in done.stdout


def test_the_image_keeps_nothing_of_the_build_and_has_all_extras(engine):
    variables = engine.client.images.get(IMAGE).attrs["Config"]["Env"]
    names = {"PATH", "KAFKA_HOME", "KBROKER_HTTP_HOST", "LANG"}
    assert {each.partition("=")[0] for each in variables} == names
    modules = "argcomplete, cryptography, google.type.date_pb2, hypercorn, jsonschema, jwt"
    modules += ", OpenSSL"
    script = (
        f"/opt/kbroker/bin/python -c 'import {modules}' && ! ls -d /etc/pip* /build 2>&- | grep ."
    )
    engine.podman("run", "--rm", "--network", "none", IMAGE, "sh", "-c", script)


def test_sh_passes_on_a_variable_with_a_dash_in_its_name(engine):
    variable = "KAFKA_LISTENER_NAME_A_SCRAM-SHA-256_SASL_JAAS_CONFIG=x"
    done = engine.podman(
        "run", "--rm", "--network", "none", "-e", variable, IMAGE, "sh", "-c", "env"
    )
    assert variable in done.stdout


@pytest.mark.full
def test_a_broker_on_a_network_with_ipv6_accepts_both_families(engine):
    engine.podman("network", "create", "--ipv6", "both")
    variables = (
        "KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181",
        "KAFKA_ADVERTISED_HOST_NAME=localhost",
        "RACK_COMMAND=route -n | grep -c UG",
    )
    container = start(engine, "--network", "both", *(f"--env={each}" for each in variables))
    assert b"KAFKA_BROKER_RACK" in container.logs()
    address = container.attrs["NetworkSettings"]["Networks"]["both"]["GlobalIPv6Address"]
    create = "$KAFKA_HOME/bin/kafka-topics.sh --zookeeper zookeeper:2181 --create --topic t"
    engine.podman("exec", container.id, "sh", "-c", create)  # connects to 127.0.0.1
    words = ("kafka-topics", "--bootstrap-server", f"[{address}]:9092", "--list")
    assert engine.podman("run", "--rm", "--network", "both", IMAGE, *words).stdout == "t\n"


@pytest.mark.full
def test_a_folder_of_root_is_refused_with_advice_that_works(engine, tmp_path):
    tmp_path.chmod(0o755)
    mount = ("-v", f"{tmp_path}:/var/lib/kafka/data")
    assert 'Add `user: "0"`' in engine.podman("run", "--rm", *mount, IMAGE, check=False).stderr
    start(engine, *mount, "--user", "0")
    assert (tmp_path / "meta.properties").exists()


@pytest.mark.full
def test_a_new_volume_that_has_a_directory_of_the_image_can_be_the_log_directory(engine):
    container = start(engine, "-v", "whole:/bitnami/kafka", "-e", "KAFKA_LOG_DIRS=/bitnami/kafka")
    engine.podman("exec", container.id, "ls", "/bitnami/kafka/meta.properties")


@pytest.mark.full
def test_a_volume_of_bitnamis_image_gets_the_data(engine):
    container = start(engine, "-v", "bitnami-data:/bitnami/kafka")
    produce(LOCAL, "orders", b"kept")
    assert "orders-0" in engine.podman("exec", container.id, "ls", "/bitnami/kafka/data").stdout


@pytest.mark.full
def test_kbroker_compat_in_the_image_finds_no_difference_in_the_images_broker(engine):
    # A scenario, a test with raw requests and one with a stock client need different files.
    selected = (
        *("fetch.waiting", "behaviour.headers"),
        "clients.groups/test_a_second_holder_of_an_instance_id_fences_the_first[librdkafka]",
    )
    container = start(engine, "-e", "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0")
    words = ("--bootstrap", LOCAL, "--report", "report.json", "--report", "report.html")
    words += tuple(f"--check={each}" for each in selected)
    engine.podman("exec", container.id, "kbroker", "compat", *words)
    report = json.loads(engine.podman("exec", container.id, "cat", "report.json").stdout)
    equal = [check["id"] for check in report["checks"] if check["outcome"] == "equal"]
    assert [each for each in selected if not any(one.startswith(each) for one in equal)] == []
    assert (report["findings"], report["left_behind"]) == ([], [])
    assert "No differences from" in engine.podman("exec", container.id, "cat", "report.html").stdout
