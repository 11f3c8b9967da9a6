"""What the stock files contain, and when the variables replace the node of one."""

import os

import pytest

from kbroker.config.files.properties import load_properties
from kbroker.container.start.settings import settings_of
from kbroker.container.start.stock_files import stock_keys, stock_settings

SERVER = "/etc/kafka/server.properties"
PROTOCOLS = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"


def test_the_stock_file_of_a_single_node_has_its_listeners_and_one_replica(container):
    assert load_properties(str(container.path("/etc/kafka/docker/server.properties"))) == {
        "process.roles": "broker,controller",
        "node.id": "1",
        "controller.quorum.bootstrap.servers": "localhost:9093",
        "listeners": "PLAINTEXT://:9092,CONTROLLER://:9093",
        "advertised.listeners": "PLAINTEXT://localhost:9092",
        "inter.broker.listener.name": "PLAINTEXT",
        "controller.listener.names": "CONTROLLER",
        "listener.security.protocol.map": f"{PROTOCOLS},SASL_SSL:SASL_SSL",
        "log.dirs": "/tmp/kraft-combined-logs",
        "num.partitions": "1",
        "log.retention.hours": "168",
        "offsets.topic.replication.factor": "1",
        "transaction.state.log.replication.factor": "1",
        "transaction.state.log.min.isr": "1",
        "share.coordinator.state.topic.replication.factor": "1",
        "share.coordinator.state.topic.min.isr": "1",
    }


@pytest.mark.parametrize("directory", ["/etc/kafka", "/opt/bitnami/kafka/config/kraft"])
@pytest.mark.parametrize(
    ("role", "node_id", "listener"),
    [("broker", 2, "PLAINTEXT://localhost:9092"), ("controller", 1, "CONTROLLER://:9093")],
)
def test_a_stock_file_with_one_role_keeps_its_node_beside_variables(
    container, directory, role, node_id, listener
):
    file = container.path(f"{directory}/{role}.properties")
    config = container.start("serve", file, KAFKA_CONTROLLER_LISTENER_NAMES="CONTROLLER")
    assert (config.node_id, config.listeners) == (node_id, (listener,))
    assert config.static["process.roles"] == role
    assert config.static["log.dirs"] == f"/tmp/kraft-{role}-logs"
    assert config.static["controller.quorum.bootstrap.servers"] == "localhost:9093"


@pytest.mark.parametrize(
    ("name", "keys"),
    [
        ("producer", {"bootstrap.servers": "localhost:9092"}),
        ("consumer", {"bootstrap.servers": "localhost:9092", "group.id": "test-consumer-group"}),
        ("zookeeper", {"clientPort": "2181"}),
        ("kraft/server", {"controller.quorum.voters": "1@localhost:9093"}),
    ],
)
def test_the_other_stock_files_name_the_usual_addresses(container, name, keys):
    found = load_properties(str(container.path(f"/opt/kafka/config/{name}.properties")))
    assert keys.items() <= found.items()


def test_bitnamis_stock_file_is_empty(container):
    assert stock_settings(str(container.path("/opt/bitnami/kafka/config/server.properties"))) == {}


def test_a_pipe_or_a_file_without_the_mark_is_no_stock_file(container):
    os.mkfifo(container.path("/pipe"))
    for path in (container.path("/pipe"), container.write("/plain", "broker\n")):
        assert stock_settings(str(path)) is None


@pytest.mark.parametrize(
    ("edit", "variables", "overrides", "stays"),
    [
        ("", {"advertised.listeners": "PLAINTEXT://a:1"}, {}, True),
        ("", {"advertised.listeners": "PLAINTEXT://a:1,OUT://a:2"}, {}, False),
        ("", {"security.inter.broker.protocol": "SSL"}, {}, False),
        ("", {"controller.quorum.voters": "1@a:1"}, {}, False),
        ("", {"node.id": "2"}, {}, False),
        ("", {}, {"node.id": "2"}, True),
        ("", {}, {"broker.id": "2"}, False),
        ("", {"zookeeper.connect": "z"}, {}, False),
        ("zookeeper.connect=z", {}, {}, False),
        ("node.id=3", {"node.id": "2"}, {}, True),
    ],
)
def test_the_stock_node_stays_unless_another_is_described(
    container, edit, variables, overrides, stays
):
    container.append(SERVER, edit)
    keys = stock_keys(str(container.path(SERVER)), variables, overrides)
    for key in ("process.roles", "log.dirs", "controller.quorum.bootstrap.servers"):
        assert (key in keys) == stays
    assert keys["num.partitions"] == "1"


def test_variables_override_a_stock_file_and_options_override_both(container):
    words = ("serve", container.path(SERVER))
    assert container.start(*words, KAFKA_NUM_PARTITIONS="2").num_partitions == 2
    option = "--override=num.partitions=3"
    assert container.start(*words, option, KAFKA_NUM_PARTITIONS="2").num_partitions == 3
    assert container.start("run", option, "KAFKA_NUM_PARTITIONS=2").num_partitions == 3
    assert container.start("run", "KAFKA_NUM_PARTITIONS=2").num_partitions == 2


def test_the_keys_of_a_users_file_stay_in_that_file(container, monkeypatch):
    monkeypatch.setattr(os, "environ", {})
    file = str(container.write("/own", "broker.rack=a"))
    settings = settings_of(file, {})
    assert (settings.keys["broker.rack"], settings.options[0]) == ("a", f"--config={file}")
    assert "broker.rack" not in str(settings.options)
