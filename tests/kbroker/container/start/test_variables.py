"""Which commands in variables run, and which defaults and warnings the variables cause."""

import os
import subprocess

import pytest

from kbroker.common.inputs import UserError
from kbroker.container.start.command_variables import run_command_variables
from kbroker.container.start.defaults import image_defaults
from kbroker.container.start.unused_variables import drop_variables, report_unused_variables
from kbroker.local.variables.single_node import single_node_defaults

from .containers import warnings

VOTERS = {"KAFKA_CONTROLLER_QUORUM_VOTERS": "1@a:9093"}
LISTENERS = "PLAINTEXT://:9092,CONTROLLER://:9093"


@pytest.fixture
def environment(monkeypatch):
    """Provide a function that replaces all variables. Pytest adds its own after the fixtures."""
    return lambda variables: monkeypatch.setattr(os, "environ", dict(variables))


@pytest.mark.parametrize(
    ("name", "others", "target"),
    [
        ("KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND", {}, "KAFKA_CONTROLLER_QUORUM_VOTERS"),
        ("RACK_COMMAND", {"KAFKA_BROKER_RACK": " "}, "KAFKA_BROKER_RACK"),
        ("RACK_COMMAND", {"KAFKA_CFG_BROKER_RACK": "a"}, None),
        ("HOSTNAME_COMMAND", {"KAFKA_ADVERTISED_LISTENERS": "a"}, None),
        ("PORT_COMMAND", {"OTHER": "_{PORT_COMMAND}"}, None),
        ("BROKER_ID_COMMAND", VOTERS | {"KAFKA_NODE_ID": "1"}, None),
        ("KAFKA_BROKER_ID_COMMAND", VOTERS, "KAFKA_BROKER_ID"),
        ("KAFKA_BROKER_ID_COMMAND", VOTERS | {"KAFKA_NODE_ID": "1"}, None),
        (
            "KAFKA_NODE_ID_COMMAND",
            {"KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS": "a"},
            "KAFKA_NODE_ID",
        ),
        ("KAFKA_NODE_ID_COMMAND", VOTERS | {"KAFKA_BROKER_ID": "1"}, None),
    ],
)
def test_a_command_runs_only_if_its_variable_is_needed_and_unset(
    environment, caplog, name, others, target
):
    caplog.set_level("INFO")
    environment({name: r"printf ' 7\0\n'", **others})
    run_command_variables()
    assert os.environ == others | ({target: "7"} if target else {})
    assert (f"not running {name}" in caplog.text) == (target is None)


def test_commands_after_a_failed_one_still_run(environment, caplog):
    environment({"RACK_COMMAND": ": docker", "HOSTNAME_COMMAND": "echo a", "PORT_COMMAND": " "})
    run_command_variables()
    assert os.environ == {"KAFKA_ADVERTISED_HOST_NAME": "a"}
    assert warnings(caplog).endswith("has no `docker`. Starting without KAFKA_BROKER_RACK.")


def test_a_command_that_hangs_ends_the_start_after_a_minute(environment, monkeypatch):
    def hang(command, *, timeout, **_):
        assert timeout == 60
        raise subprocess.TimeoutExpired(command, timeout)

    monkeypatch.setattr(subprocess, "run", hang)
    environment({"PORT_COMMAND": ":", "KAFKA_PORT": "_{PORT_COMMAND}"})
    with pytest.raises(UserError, match=r"within 60 s\. Write out _.PORT_COMMAND. in KAFKA_PORT"):
        run_command_variables()


@pytest.mark.parametrize(
    "variables",
    [
        {"JMX_PORT": ""},
        {"KAFKA_BROKER_USER": "a", "KAFKA_CFG_NODE_ID": "1"},
        {"KAFKA_OPTS": "word"},
    ],
)
def test_a_variable_that_is_empty_or_used_is_not_reported(environment, caplog, variables):
    environment(variables)
    report_unused_variables()
    assert caplog.text == ""


def test_a_quoted_java_option_is_reported(environment, caplog):
    environment({"KAFKA_OPTS": '"-Dsome.key=secret"'})
    report_unused_variables()
    assert warnings(caplog).endswith(": -Dsome.key in KAFKA_OPTS")


def test_bitnamis_file_gets_no_warning_if_it_replaces_no_variable(environment, caplog):
    environment(VOTERS)
    drop_variables("file", keeps_voters=True)
    assert (os.environ, caplog.text) == (VOTERS, "")


@pytest.mark.parametrize(
    ("keys", "has_one_replica"),
    [
        ({"zookeeper.connect": "z"}, True),
        ({"zookeeper.connect": "z", "controller.quorum.voters": "1@a:1"}, False),
        ({"process.roles": "broker"}, False),
        ({"process.roles": "broker,controller", "controller.quorum.bootstrap.servers": "a"}, False),
        ({"listeners": "PLAINTEXT://:9092"}, False),
    ],
)
def test_only_a_lone_node_that_leaves_its_quorum_to_the_image_gets_one_replica(
    keys, has_one_replica
):
    assert bool(single_node_defaults({"listeners": LISTENERS} | keys)) == has_one_replica


@pytest.mark.parametrize(
    "variables",
    [
        {"KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "3"},
        {"KAFKA_CFG_NODE_ID": "1"},
        {"KAFKA_CONTROLLER_QUORUM_VOTERS": "1@a:9093,2@b:9093"},
    ],
)
def test_there_is_no_warning_of_three_replicas_unless_they_surprise(container, caplog, variables):
    node = {"KAFKA_LISTENERS": LISTENERS, "KAFKA_PROCESS_ROLES": "broker,controller"}
    container.start(**node | VOTERS | variables)
    assert "three brokers" not in warnings(caplog)


@pytest.mark.parametrize(
    ("keys", "gets_map"),
    [
        ({"listeners": f"{LISTENERS},PLAINTEXT_HOST://:1"}, True),
        ({"listeners": LISTENERS}, False),
        ({"listeners": "SSL://:2,PLAINTEXT_HOST://:1"}, False),
        ({"listeners": "PLAINTEXT_HOST://:1", "listener.security.protocol.map": "A:SSL"}, False),
    ],
)
def test_only_confluent_locals_listeners_get_a_protocol_map(keys, gets_map):
    assert ("listener.security.protocol.map" in image_defaults(keys)) == gets_map
