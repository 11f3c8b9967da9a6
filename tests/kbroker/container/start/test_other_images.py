"""What the image's start does with the files and variables that were meant for other images."""

import os

import pytest

from kbroker.compat.brokers import REPOSITORY
from kbroker.config.files.properties import load_properties
from kbroker.container.scripts.main import main as script

from .containers import warnings

APACHE = "/opt/kafka/config/server.properties"
KRAFT = "/etc/kafka/kraft/server.properties"
BITNAMI = "/bitnami/kafka/config/server.properties"
LISTENERS = "PLAINTEXT://:9092,CONTROLLER://:9093"
CLUSTER_ID = "4L6g3nShT-eMCtK--X86sw"


def test_without_mounts_no_stock_file_is_read_or_reported(container, caplog):
    config = container.start()
    assert config.listeners == ("PLAINTEXT://0.0.0.0:9092",)
    assert "num.partitions" not in config.static
    assert warnings(caplog) == ""


@pytest.mark.parametrize(
    "path",
    ["/mnt/shared/config/server.properties", APACHE, "/opt/bitnami/kafka/config/server.properties"],
)
def test_variables_override_a_mounted_file(container, caplog, path):
    container.mount(path, "num.partitions=2\nbroker.rack=file\n")
    config = container.start(KAFKA_NUM_PARTITIONS="3")
    assert (config.num_partitions, config.broker_rack) == (3, "file")
    assert warnings(caplog) == ""


def test_bitnamis_mounted_file_replaces_the_variables_and_the_default_login(container, caplog):
    container.mount(BITNAMI, "listeners=SASL_PLAINTEXT://:9092\n")
    jaas = container.write("/bitnami/kafka/config/kafka_jaas.conf", "")
    config = container.start(
        KAFKA_CFG_LISTENERS="PLAINTEXT://:9092",
        KAFKA_CLIENT_USERS="user",
        KAFKA_KBROKER_RELEASE="4.3",
    )
    assert config.listeners == ("SASL_PLAINTEXT://:9092",)
    assert (config.kbroker_jaas_file, config.release.name) == (str(jaas), "4.3")
    assert not [key for key in config.static if key.endswith(("jaas.config", "scram.users"))]
    assert warnings(caplog).endswith("KAFKA_CFG_LISTENERS, KAFKA_CLIENT_USERS")


def test_bitnamis_jaas_file_is_read_without_any_of_its_variables(container):
    container.mount("/opt/bitnami/kafka/config/kafka_jaas.conf")
    assert container.start().kbroker_jaas_file.endswith("/kafka_jaas.conf")


def test_a_variable_names_another_directory_for_bitnamis_file(container, caplog):
    container.mount("/config/server.properties", "num.partitions=2\n")
    assert container.start(KAFKA_MOUNTED_CONF_DIR="/config").num_partitions == 2
    assert warnings(caplog) == ""


@pytest.mark.parametrize(
    ("source", "target"),
    [
        ("/mnt/shared/config", "/opt/kafka/config"),
        ("/bitnami/kafka/config", "/opt/bitnami/kafka/config"),
    ],
)
def test_mounted_files_are_copied_at_each_start_but_not_over_a_mount(container, source, target):
    container.mount(f"{target}/own", "kept")
    for text in ("old", "new"):
        for name in ("certs/store", "own"):
            container.write(f"{source}/{name}", text)
        container.start()
        assert container.path(f"{target}/certs/store").read_text() == text
    assert container.path(f"{target}/own").read_text() == "kept"


@pytest.mark.parametrize(
    "path",
    [
        *(KRAFT, "/etc/kafka/server.properties", "/etc/kafka/kafka.properties"),
        *("/opt/kafka/config/kraft/broker.properties", "/opt/bitnami/kafka/conf/server.properties"),
        *("/mnt/shared/config/log4j2.yaml", "/etc/kafka-rest/kafka-rest.properties"),
        *("/etc/confluent/docker/kafka.properties.template", "/etc/confluent/docker/run"),
        *("/opt/kafka/libs/authorizer.jar", "/opt/overrides/2.8.1.sh"),
    ],
)
def test_a_mounted_file_that_is_not_read_is_reported(container, caplog, path):
    container.mount(path, "num.partitions=2\n")
    assert container.start().num_partitions == 1
    assert warnings(caplog).count(path) == 1


def test_a_file_and_its_copy_are_reported_once(container, caplog):
    container.mount("/mnt/shared/config/log4j2.yaml")
    container.start()
    assert warnings(caplog).count("log4j2.yaml") == 1


def test_a_mounted_file_is_reported_if_the_command_names_another(container, caplog):
    container.mount("/mnt/shared/config/server.properties", "num.partitions=2\n")
    assert container.start("serve", container.path(APACHE)).num_partitions == 1
    assert "does not read /mnt/shared/config/server.properties" in warnings(caplog)


def test_the_second_of_two_mounted_files_is_reported(container, caplog):
    container.mount("/mnt/shared/config/server.properties", "num.partitions=2\n")
    container.mount(APACHE, "num.partitions=3\n")
    assert container.start().num_partitions == 2
    assert APACHE in warnings(caplog)


@pytest.mark.parametrize(
    "name",
    [
        *("KAFKA_JMX_PORT", "JMX_PORT", "KAFKA_HEAP_OPTS", "KAFKA_LOG4J_LOGGERS", "EXTRA_ARGS"),
        *("LOG4J_ROOTLOGGER", "CONFLUENT_METRICS_ENABLE", "KAFKA_REST_LISTENERS"),
        *("KAFKA_ZOOKEEPER_PASSWORD", "KAFKA_CLIENT_LISTENER_NAME", "KAFKA_BROKER_PASSWORD"),
    ],
)
def test_a_variable_without_effect_is_reported_without_its_value(container, caplog, name):
    container.start(**{name: "secret"})
    assert name in warnings(caplog)
    assert "secret" not in caplog.text


def test_only_the_java_options_without_effect_are_reported(container, caplog):
    container.start(KAFKA_OPTS="-Djava.security.auth.login.config=/j -javaagent:/a.jar=secret")
    assert warnings(caplog).endswith(": -javaagent in KAFKA_OPTS")


def test_bitnamis_init_scripts_run_once_in_order_and_before_the_file_is_read(container):
    file = container.path("/opt/bitnami/kafka/config/server.properties")
    for number in (2, 3):
        line = f"echo num.partitions={number} >> {file}"
        container.write(f"/docker-entrypoint-initdb.d/{number}.sh", line)
    assert container.status("setup") == 0
    assert container.start().num_partitions == 3
    assert file.read_text().count("num.partitions") == 2


def test_an_init_script_that_fails_ends_each_start(container, capsys):
    container.write("/docker-entrypoint-initdb.d/a.sh", "exit 3")
    assert [container.status("run"), container.status("run")] == [1, 1]
    assert "a.sh ended with status 3" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("variables", "replicas"),
    [
        ({}, 1),
        ({"PROCESS_ROLES": "broker,controller"}, 1),
        ({"CONTROLLER_QUORUM_VOTERS": "1@a:9093"}, 1),
        ({"CONTROLLER_QUORUM_VOTERS": "1@a:9093,2@b:9093,3@c:9093"}, 3),
        ({"CONTROLLER_QUORUM_BOOTSTRAP_SERVERS": "a:9093,b:9093"}, 3),
    ],
)
@pytest.mark.parametrize("prefix", ["KAFKA_", "KAFKA_CFG_"])
def test_a_controller_listener_without_roles_or_voters_gives_internal_topics_one_replica(
    container, prefix, variables, replicas
):
    given = {prefix + name: text for name, text in (variables | {"LISTENERS": LISTENERS}).items()}
    config = container.start(**given)
    assert config.offsets_topic_replication_factor == replicas
    assert config.transaction_state_log_replication_factor == replicas
    assert config.share_coordinator_state_topic_replication_factor == replicas


def test_a_replication_factor_that_is_set_stays(container):
    config = container.start(KAFKA_LISTENERS=LISTENERS, KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR="2")
    assert config.offsets_topic_replication_factor == 2


def test_a_fully_configured_single_node_keeps_kafkas_three_replicas_with_a_warning(
    container, caplog
):
    config = container.start(
        KAFKA_LISTENERS=LISTENERS,
        KAFKA_PROCESS_ROLES="broker,controller",
        KAFKA_CONTROLLER_QUORUM_VOTERS="1@a:9093",
    )
    assert config.offsets_topic_replication_factor == 3
    assert "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1" in warnings(caplog)


def test_confluent_locals_listener_for_the_host_needs_no_protocol_map(container):
    config = container.start(
        KAFKA_ADVERTISED_LISTENERS="PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:9092"
    )
    assert "PLAINTEXT_HOST:PLAINTEXT" in config.static["listener.security.protocol.map"]


@pytest.mark.parametrize("path", [APACHE, KRAFT, "/opt/kafka/config/kraft/server.properties"])
def test_a_stock_file_describes_a_single_node(container, caplog, path):
    config = container.start("serve", container.path(path), "--override", "num.partitions=2")
    assert (",".join(config.listeners), config.num_partitions) == (LISTENERS, 2)
    assert config.offsets_topic_replication_factor == 1
    assert warnings(caplog) == ""


def test_variables_that_describe_a_node_replace_the_node_of_a_stock_file(container):
    config = container.start(
        *("serve", container.path(KRAFT)),
        KAFKA_BROKER_ID="7",
        KAFKA_ADVERTISED_LISTENERS="IN://kafka:29092",
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP="IN:PLAINTEXT",
        KAFKA_INTER_BROKER_LISTENER_NAME="IN",
    )
    assert (config.node_id, config.listeners) == (7, ("IN://0.0.0.0:29092",))
    assert config.controller_quorum_voters == ()
    assert config.static["log.dirs"] == "/var/lib/kafka/data"


def test_overrides_for_zookeeper_replace_the_node_of_a_stock_file(container):
    overrides = ("--override", "zookeeper.connect=z:2181", "--override", "broker.id=0")
    assert container.start("serve", container.path(APACHE), *overrides).node_id == 0


def test_a_stock_file_whose_node_was_edited_is_read_whole(container):
    container.append(KRAFT, "controller.quorum.voters=1@a:9093,2@b:9093\n")
    config = container.start("serve", container.path(KRAFT), KAFKA_NODE_ID="2")
    assert (",".join(config.listeners), len(config.controller_quorum_voters)) == (LISTENERS, 2)


def test_the_default_command_reads_only_what_was_added_to_a_stock_file(container):
    container.append(APACHE, "num.partitions=2\n")
    config = container.start()
    assert (config.num_partitions, config.static["log.dirs"]) == (2, "/var/lib/kafka/data")


@pytest.mark.parametrize(
    ("path", "options", "variables", "node_id"),
    [
        (APACHE, ["--standalone"], {}, "1"),
        (APACHE, [], {}, "1"),
        (KRAFT, [], {}, "1"),
        (KRAFT, [], {"KAFKA_BROKER_ID": "7"}, "7"),
    ],
)
def test_kafka_storage_formats_the_node_that_a_stock_file_starts(
    container, monkeypatch, path, options, variables, node_id
):
    monkeypatch.setattr(os, "environ", variables | {"KAFKA_LOG_DIRS": f"{container.root}/data"})
    words = ["format", "-t", CLUSTER_ID, "-c", str(container.path(path)), *options]
    assert script("kafka-storage", words) == 0
    assert load_properties(f"{container.root}/data/meta.properties")["node.id"] == node_id


def test_the_output_of_a_command_replaces_its_mark(container, caplog):
    config = container.start(
        HOSTNAME_COMMAND="echo outer",
        PORT_COMMAND="echo $((19000 + 92))",
        KAFKA_LISTENERS="PLAINTEXT://:9092",
        KAFKA_ADVERTISED_LISTENERS="PLAINTEXT://_{HOSTNAME_COMMAND}:_{PORT_COMMAND}",
    )
    assert config.advertised_listeners == ("PLAINTEXT://outer:19092",)
    assert warnings(caplog) == ""


def test_commands_set_the_advertised_host_and_the_rack_unless_they_are_set(container):
    variables = {"HOSTNAME_COMMAND": "echo outer", "RACK_COMMAND": "echo a"}
    variables["KAFKA_ZOOKEEPER_CONNECT"] = "z"
    config = container.start(**variables)
    assert (config.advertised_listeners, config.broker_rack) == (("PLAINTEXT://outer:9092",), "a")
    config = container.start(KAFKA_LISTENERS="PLAINTEXT://:1", KAFKA_BROKER_RACK="b", **variables)
    assert (config.advertised_listeners, config.broker_rack) == (None, "b")


def test_a_command_gives_the_id_only_to_a_member_of_a_quorum(container):
    variables = {"BROKER_ID_COMMAND": "echo 2", "KAFKA_ZOOKEEPER_CONNECT": "z"}
    assert container.start(**variables).node_id == 1
    voters = "1@a:9093,2@b:9093"
    assert container.start(KAFKA_CONTROLLER_QUORUM_VOTERS=voters, **variables).node_id == 2


@pytest.mark.parametrize(
    ("command", "reason"), [("echo a; exit 3", "ended with status 3"), (":", "printed nothing")]
)
def test_a_failed_command_ends_the_start_only_if_a_value_contains_its_output(
    container, caplog, capsys, command, reason
):
    container.start(HOSTNAME_COMMAND=command)
    assert reason in warnings(caplog)
    marked = {"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://_{HOSTNAME_COMMAND}:9092"}
    assert container.status("run", HOSTNAME_COMMAND=command, **marked) == 1
    assert reason in capsys.readouterr().err


def test_a_log_directory_of_another_user_ends_the_start_with_the_user_to_set(
    container, monkeypatch, capsys
):
    owner = container.root.stat().st_uid
    monkeypatch.setattr(os, "geteuid", lambda: owner + 1)
    monkeypatch.setattr(os, "access", lambda *_: False)
    assert container.status("run", KAFKA_LOG_DIRS="/new/logs") == 1
    assert f'Add `user: "{owner}"`' in capsys.readouterr().err


def test_bitnamis_libraries_let_an_init_script_set_a_key(container):
    file = container.path("/opt/bitnami/kafka/config/server.properties")
    library = REPOSITORY / "packaging/image/root/opt/bitnami/scripts/libkafka.sh"
    lines = (f"set -eu; KAFKA_CONF_FILE={file}; . {library}", "debug a; retry_while true")
    script = "\n".join((*lines, "kafka_server_conf_set num.partitions 4"))
    container.write("/docker-entrypoint-initdb.d/a.sh", script)
    assert container.start().num_partitions == 4


@pytest.mark.parametrize(("text", "count"), [("zookeeper.connect=z\nbroker.id=1", 2), ("", 0)])
def test_the_voters_stay_beside_bitnamis_file_only_if_it_names_zookeeper(container, text, count):
    container.mount(BITNAMI, text)
    config = container.start(KAFKA_CONTROLLER_QUORUM_VOTERS="1@a:9093,2@b:9093")
    assert len(config.controller_quorum_voters) == count


def test_the_versions_that_kubernetes_keeps_in_a_mount_are_not_copied(container):
    container.write("/mnt/shared/config/..2026_01_01/store", "old")
    container.start()
    assert not container.path("/opt/kafka/config/..2026_01_01").exists()


def test_edits_stay_when_the_node_of_a_stock_file_is_replaced(container):
    container.append(KRAFT, "log.dirs=/edited\nlisteners=PLAINTEXT://:1\n")
    config = container.start("serve", container.path(KRAFT), KAFKA_BROKER_ID="7")
    assert (config.static["log.dirs"], config.listeners) == ("/edited", ("PLAINTEXT://:1",))


def test_an_init_file_that_is_no_shell_script_is_reported_and_not_run(container, caplog):
    container.write("/docker-entrypoint-initdb.d/notes.txt", "exit 3")
    container.start()
    assert "notes.txt" in warnings(caplog)
