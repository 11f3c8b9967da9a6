"""Kafka's tools and keytool's stores, and our commands with the same properties files."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from kbroker.compat.clients.conftest import create_topic
from kbroker.compat.kit.waiting import comes_to
from kbroker.config import ConfigError
from kbroker.security.authentication.settings import SecuritySettings
from kbroker.security.authentication.tls.stores import load_identities, load_trusted
from kbroker.testing import broker
from tests.kbroker.security.authentication.secured_broker import SCRAM, login


@pytest.fixture
def run(node, files, tools):
    def run_tool(command, credentials=None):
        config = files.command_config(credentials or login("PLAIN"))
        return tools.run(
            *command.split(),
            "--bootstrap-server",
            node.address("SASL_SSL"),
            "--command-config",
            config,
        )

    return run_tool


def test_kafka_configs_and_kbroker_users_manage_the_same_users(run, node, files):
    def users(*words, password=None):
        command = [sys.executable, "-m", "kbroker", "users", *words]
        command += ["--bootstrap", node.address("SASL_SSL")]
        command += ["--command-config", files.command_config(login(SCRAM))]
        return subprocess.check_output(command, input=password, text=True)

    run(f"configs --alter --user erin --add-config {SCRAM}=[iterations=5000,password=sesame1]")
    users("set", "frank", password="sesame2\n")
    comes_to(
        lambda: "SCRAM-SHA-512=iterations=4096" in run("configs --describe --user frank"), True
    )
    assert {"user": "erin", "mechanism": SCRAM, "iterations": 5000} in json.loads(
        users("list", "--json")
    )
    for user, password in (("erin", "sesame1"), ("frank", "sesame2")):
        assert "Cluster ID" in run("cluster cluster-id", login(SCRAM, user, password))
    users("delete", "frank")
    run(f"configs --alter --user erin --delete-config {SCRAM}")
    comes_to(lambda: re.findall("'(.*)'", run("configs --describe --entity-type users")), ["alice"])


def test_kafkas_delegation_token_tool_creates_renews_and_expires_a_token(run):
    created = run("delegation-tokens --create --max-life-time-period -1")
    token_id, hmac = re.search(r"^(\S+) +(\S{86}==) +User:alice", created, re.MULTILINE).groups()
    comes_to(
        lambda: token_id in run("delegation-tokens --describe --owner-principal User:alice"), True
    )
    assert "Cluster ID" in run("cluster cluster-id", login(SCRAM, token_id, hmac, tokenauth="true"))
    assert "Completed" in run(f"delegation-tokens --renew --renew-time-period -1 --hmac {hmac}")
    run(f"delegation-tokens --expire --expiry-time-period -1 --hmac {hmac}")
    comes_to(
        lambda: token_id in run("delegation-tokens --describe --owner-principal User:alice"), False
    )


@pytest.mark.full
def test_the_java_producer_reauthenticates_without_losing_records(run, node):
    create_topic(node.bootstrap, "renewals")
    load = "producer-perf --topic renewals --num-records 80 --record-size 10 --throughput 10"
    assert "80 records sent" in run(load, login("SCRAM-SHA-512") | {"retries": "0"})


@pytest.mark.parametrize("key", ["ssl.keystore.password", "ssl.key.password"])
def test_a_wrong_jks_password_raises_with_the_config_key(files, key):
    with pytest.raises(ConfigError, match=key):
        load_identities(SecuritySettings(files.stores | {key: "wrong"}))


def test_a_jks_trust_store_is_read_and_a_truncated_one_is_refused(files):
    files.keytool("-importcert -file ca.pem -keystore trust.jks -storetype JKS")
    store = Path(files / "trust.jks")
    settings = SecuritySettings({"ssl.truststore.location": str(store)})
    assert load_trusted(settings) == load_trusted(SecuritySettings(files.trust))
    content = store.read_bytes()
    for size in range(len(content)):
        store.write_bytes(content[:size])
        with pytest.raises(ConfigError, match=r"ssl\.truststore\.location"):
            load_trusted(settings)


def test_kafkas_tools_use_the_generated_settings_of_a_secure_broker(tools):
    with broker(topics=["orders"], secure=True) as kafka:

        def run_as(user, command):
            config = f"{kafka.secure_dir}/{user}.properties"
            return tools.run(
                *command.split(), "--bootstrap-server", kafka.bootstrap, "--command-config", config
            )

        assert "orders" not in run_as("alice", "topics --list")
        run_as("admin", "acls --add --allow-principal User:alice --producer --topic orders")
        assert "orders" in run_as("alice", "topics --list")
