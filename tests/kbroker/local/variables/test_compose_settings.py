"""The environments of compose files, turned into a broker's settings as `serve` does it."""

import argparse
import os
import re

import pytest

from kbroker.broker.node.addresses import listeners
from kbroker.cli import serve
from kbroker.common.inputs import UserError
from kbroker.config import BrokerConfig
from kbroker.config.parsers.authorizer import (
    STANDARD_AUTHORIZER,
    authorizer_settings,
    why_nodes_are_denied,
)
from kbroker.config.parsers.listeners import client_listeners, controller_listeners
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.config.unknown_keys import notice
from kbroker.container.start import stock_files
from kbroker.container.start.settings import settings_of
from kbroker.local.variables import bitnami, image_secrets
from kbroker.local.variables.environment import read_environment
from kbroker.local.variables.wurstmeister import topics_from
from kbroker.security.authentication.sasl.jaas import parse_module
from kbroker.security.authentication.settings import SecuritySettings
from kbroker.security.authentication.tls.authority import Authority
from kbroker.security.authentication.tls.stores import load_identities, load_trusted

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required"
VOTERS = "1@k1:29099,2@k2:29099,3@k3:29099"
ZOOKEEPER = {"ZOOKEEPER_CONNECT": "zk:2181"}
MEMBER = ZOOKEEPER | {
    "CONTROLLER_QUORUM_VOTERS": VOTERS,
    "ADVERTISED_LISTENERS": "PLAINTEXT://k2:9092",
}


def published(address):
    return {
        "ADVERTISED_LISTENERS": f"PLAINTEXT://kafka:9092,HOST://{address}",
        "LISTENER_SECURITY_PROTOCOL_MAP": "PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT",
        "OFFSETS_TOPIC_REPLICATION_FACTOR": "1",
    }


@pytest.fixture
def config(monkeypatch, tmp_path):
    """Return a function from options, and variables without KAFKA_, to the configuration."""
    monkeypatch.setattr(image_secrets, "SECRETS_DIRECTORY", str(tmp_path))
    monkeypatch.setattr(bitnami, "CONFIG_DIRECTORIES", (f"{tmp_path}/opt", str(tmp_path)))

    def build(*words, **variables):
        parser = argparse.ArgumentParser()
        serve.add_arguments(parser)
        with monkeypatch.context() as patch:
            patch.setattr(os, "environ", {f"KAFKA_{k}": text for k, text in variables.items()})
            return serve._settings(parser.parse_args(words)).config

    return build


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("a;\\\n  b\n", "a;b"),
        ("a;\\\r\n  b\r\n", "a;b"),
        ("a; \\ \n b \\\n", "a; b "),
        ("a\\n\\\nb", "a\nb"),
        ("a\\\nb\nc\\u0041", "ab\ncA"),
        ("a\\\\b\n# note\n", "a\\b"),
        ("a\\\\\nb\\t\n", "a\\\\\nb\\t"),
        ("a\r", "a"),
    ],
)
def test_a_value_of_several_lines_is_read_as_in_a_properties_file(text, value):
    assert read_environment({"KAFKA_BROKER_RACK": text}).settings == {"broker.rack": value}


def test_super_users_on_several_lines_all_count(config):
    def users(text):
        found = config(AUTHORIZER_CLASS_NAME=STANDARD_AUTHORIZER, SUPER_USERS=text)
        return authorizer_settings(found).super_users

    assert users("User:a;\\\nUser:b\n") == users("User:a;\nUser:b\n") == {"User:a", "User:b"}
    with pytest.raises(UserError, match="Put a semicolon"):
        users("User:a\nUser:b")


@pytest.mark.parametrize("text", ["my\\users", "_{RACK_COMMAND}"])
def test_an_unusable_value_is_refused_with_the_name_of_its_variable(config, text):
    with pytest.raises(UserError, match=r"^KAFKA_BROKER_RACK: "):
        config(BROKER_RACK=text)


def test_quotes_around_a_value_get_a_warning(config, caplog):
    assert config(BROKER_RACK='"a"').broker_rack == '"a"'
    assert "the quotes are part of the value of broker.rack" in caplog.text


def test_variables_of_kubernetes_are_skipped_and_commands_are_reported():
    found = read_environment(
        {
            "KAFKA_PORT": "tcp://10.0.0.1:9092",
            "KAFKA_UI_SERVICE_HOST": "10.0.0.1",
            "KAFKA_PORT_9092_TCP_PORT": "9092",
            "KAFKA_ADVERTISED_LISTENERS": "",
            "HOSTNAME_COMMAND": "hostname",
        }
    )
    assert (found.settings, [each.split()[0] for each in found.ignored]) == (
        {},
        ["HOSTNAME_COMMAND"],
    )


def test_empty_entries_of_listener_lists_are_skipped(config):
    found = config(LISTENERS=",PLAINTEXT://:1, ", ADVERTISED_LISTENERS="PLAINTEXT://a:1,")
    assert (found.listeners, found.advertised_listeners) == (
        ("PLAINTEXT://:1",),
        ("PLAINTEXT://a:1",),
    )


@pytest.mark.parametrize(
    ("host", "advertised"),
    [("localhost", ("localhost", 1)), ("", None), ("0.0.0.0", None), ("[::]", None)],
)
def test_a_listener_with_a_host_name_advertises_it(host, advertised):
    (found,) = listeners(BrokerConfig({"listeners": f"PLAINTEXT://{host}:1"}))
    assert found.advertised == advertised


TRUST = {"SSL_TRUSTSTORE_FILENAME": "trust", "SSL_TRUSTSTORE_CREDENTIALS": "password"}
TLS = {"LISTENERS": "PLAINTEXT://:1,SSL://:2"}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_password_file_is_utf8_or_has_a_byte_order_mark(config, tmp_path, encoding):
    (tmp_path / "key").write_bytes("müller\r\n".encode(encoding))
    assert config(**TLS, SSL_KEY_CREDENTIALS="key").ssl_key_password == "müller"


@pytest.mark.parametrize("content", [b"m\xfcller", b"x" * 70_000], ids=["latin-1", "long"])
def test_a_password_that_cannot_be_read_exactly_is_refused_if_needed(config, tmp_path, content):
    (tmp_path / "key").write_bytes(content)
    with pytest.raises(UserError, match=r"KAFKA_SSL_KEY_CREDENTIALS .* UTF-8"):
        config(**TLS, SSL_KEY_CREDENTIALS="key")
    assert config(SSL_KEY_CREDENTIALS="key").ssl_key_password is None


def test_a_trust_store_is_read_only_if_it_is_needed(config, tmp_path):
    among_nodes = TLS | TRUST | {"SECURITY_INTER_BROKER_PROTOCOL": "SSL"}
    assert config(**among_nodes).ssl_truststore_location is None
    assert (
        config(**TRUST, SSL_KEY_CREDENTIALS="x", SSL_CLIENT_AUTH="required").ssl_key_password
        is None
    )
    with pytest.raises(UserError, match="KAFKA_SSL_TRUSTSTORE_CREDENTIALS must name a file"):
        config("--set=listener.name.ssl.ssl.client.auth=requested", **TLS, **TRUST)
    with pytest.raises(UserError, match="KAFKA_SSL_KEY_CREDENTIALS must name a file"):
        config(**TLS, SSL_KEY_CREDENTIALS="x")
    assert config(**TLS, SSL_KEY_CREDENTIALS="x", SSL_KEY_PASSWORD="p").ssl_key_password == "p"

    (tmp_path / "trust").touch()
    (tmp_path / "password").write_text("secret\n")
    assert config(**TLS, **TRUST).ssl_truststore_location is None
    assert config(**among_nodes).ssl_truststore_password == "secret"


def options(found, listener, mechanism="plain"):
    return parse_module(
        found.static[f"listener.name.{listener}.{mechanism}.sasl.jaas.config"]
    ).options


SASL = {
    "CFG_LISTENERS": "OUT://:1,IN://:2,CONTROLLER://:3",
    "CFG_LISTENER_SECURITY_PROTOCOL_MAP": "OUT:SASL_PLAINTEXT,IN:SASL_PLAINTEXT,"
    "CONTROLLER:SASL_PLAINTEXT",
    "CFG_INTER_BROKER_LISTENER_NAME": "IN",
}


def test_a_password_file_of_bitnami_that_is_not_utf_8_is_refused(config, tmp_path):
    (tmp_path / "secret").write_bytes(b"m\xfcller")
    with pytest.raises(UserError, match=r"PASSWORD_FILE: .*secret: line 1 is not UTF-8"):
        config(**SASL, INTER_BROKER_PASSWORD_FILE=f"{tmp_path}/secret")


def test_bitnamis_users_are_set_for_the_listeners_of_their_role(config, tmp_path):
    (tmp_path / "secret").write_text("3\n")
    found = config(
        **SASL,
        CLIENT_USERS="a,b",
        CLIENT_PASSWORDS='1;"2',
        INTER_BROKER_USER="i",
        INTER_BROKER_PASSWORD_FILE=f"{tmp_path}/secret",
        CONTROLLER_PASSWORD="4",
        CFG_SASL_ENABLED_MECHANISMS="PLAIN,SCRAM-SHA-512",
    )
    clients = {"user_a": "1", "user_b": '"2'}
    assert options(found, "out") == clients
    assert options(found, "in") == clients | {"username": "i", "password": "3", "user_i": "3"}
    assert options(found, "controller") == {
        "username": "controller_user",
        "password": "4",
        "user_controller_user": "4",
    }
    assert re.findall(r'(\d+)=\[name="(\w+)"', found.kbroker_scram_users) == [
        ("512", "a"),
        ("512", "b"),
    ]


CLIENT = {"CLIENT_USERS": "a", "CLIENT_PASSWORDS": "1"}
CLUSTER = {"CFG_CONTROLLER_QUORUM_VOTERS": VOTERS, "CFG_PROCESS_ROLES": "broker,controller"}
ON_LOOPBACK = SASL | {"CFG_LISTENERS": "OUT://localhost:1,IN://[::1]:2,CONTROLLER://127.0.0.1:3"}


@pytest.mark.parametrize(
    ("variables", "missing"),
    [
        ({}, "KAFKA_CLIENT_PASSWORDS"),
        ({"CLIENT_USERS": "a"}, "KAFKA_CLIENT_PASSWORDS"),
        (CLIENT | CLUSTER, "KAFKA_CONTROLLER_PASSWORD and KAFKA_INTER_BROKER_PASSWORD"),
        (CLIENT | CLUSTER | {"INTER_BROKER_PASSWORD": "2"}, "KAFKA_CONTROLLER_PASSWORD"),
    ],
)
def test_beyond_loopback_bitnamis_default_password_must_be_asked_for(config, variables, missing):
    with pytest.raises(UserError, match=rf"Set {missing}\."):
        config(**SASL, **variables)
    asked = {name.removeprefix("KAFKA_"): "bitnami" for name in missing.split(" and ")}
    assert 'bitnami"' in str(config(**SASL, **variables, **asked).static)


def test_bitnamis_default_password_is_refused_if_an_option_leaves_loopback(config):
    with pytest.raises(UserError, match="Set KAFKA_CLIENT_PASSWORDS"):
        config("--listen=0.0.0.0:5", **ON_LOOPBACK)


@pytest.mark.parametrize("quorum", [{}, CLUSTER | {"CFG_CONTROLLER_QUORUM_VOTERS": "1@k1:3"}])
def test_a_single_bitnami_node_logs_in_to_itself_with_a_random_password(config, quorum):
    first, second = (config(**SASL, **CLIENT, **quorum) for _ in range(2))
    assert 'bitnami"' not in str(first.static)
    for listener, user in (("in", "user"), ("controller", "controller_user")):
        found = options(first, listener)
        assert found["password"] == found[f"user_{user}"] != options(second, listener)["password"]


def test_bitnamis_default_user_is_left_out_if_only_the_nodes_log_in(config):
    protocols = "OUT:PLAINTEXT,IN:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"
    variables = SASL | {"CFG_LISTENER_SECURITY_PROTOCOL_MAP": protocols}
    found = config(**variables, **CLUSTER, INTER_BROKER_USER="i", INTER_BROKER_PASSWORD="2")
    assert options(found, "in") == {"username": "i", "password": "2", "user_i": "2"}
    assert not found.kbroker_scram_users


@pytest.mark.parametrize(("explicit", "expected"), [("broker", "broker"), ("", "client")])
def test_bitnamis_explicit_inter_broker_password_wins_over_the_same_users_client_password(
    config, explicit, expected
):
    found = config(
        **SASL,
        CLIENT_USERS="a",
        CLIENT_PASSWORDS="client",
        INTER_BROKER_USER="a",
        INTER_BROKER_PASSWORD=explicit,
    )
    assert options(found, "in") == {"username": "a", "password": expected, "user_a": expected}
    assert options(found, "out") == {"user_a": "client"}


def test_bitnami_needs_a_password_for_each_user(config):
    with pytest.raises(UserError, match="one password for each"):
        config(**SASL, CLIENT_USERS="a,b", CLIENT_PASSWORDS="1")


def test_bitnamis_default_user_exists_only_without_other_logins(config, tmp_path):
    assert options(config(**ON_LOOPBACK), "out") == {"user_user": "bitnami"}
    own = config(**SASL, CFG_LISTENER_NAME_IN_PLAIN_SASL_JAAS_CONFIG=f"{PLAIN};")
    lost = config(**SASL, OPTS=f"-Djava.security.auth.login.config={tmp_path}/opt/lost")
    (tmp_path / "kafka_jaas.conf").touch()
    mounted = config(**SASL)
    assert mounted.kbroker_jaas_file == f"{tmp_path}/kafka_jaas.conf"
    assert not [each for each in (own, lost, mounted) if 'bitnami"' in str(each.static)]


@pytest.mark.parametrize(
    "variables",
    [
        {"CFG_SASL_ENABLED_MECHANISMS": "SCRAM-SHA-256"},
        {"CFG_LISTENER_NAME_SASL_PLAINTEXT_SASL_ENABLED_MECHANISMS": "SCRAM-SHA-256"},
        {"CFG_KBROKER_SCRAM_USERS": "SCRAM-SHA-256=[name=a,password=b]"},
    ],
)
def test_bitnamis_default_user_is_not_added_where_logins_are_stored(config, variables):
    found = config(CFG_LISTENERS="SASL_PLAINTEXT://:1", **variables)
    assert "bitnami" not in str(found.static)


@pytest.mark.parametrize("variable", ["BROKER_USER", "CLIENT_SASL_MECHANISM", "ZOOKEEPER_USER"])
def test_a_variable_of_an_application_adds_none_of_bitnamis_logins(config, variable):
    found = config(LISTENERS="SASL_PLAINTEXT://:1", **{variable: "admin"})
    assert "bitnami" not in str(found.static)


def test_a_listener_named_sasl_ssl_needs_no_doubled_underscore():
    variables = {
        "KAFKA_CFG_LISTENERS": "SASL_SSL://:1",
        "KAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH": "none",
    }
    assert "listener.name.sasl_ssl.ssl.client.auth" in read_environment(variables).settings


def test_the_text_around_the_blocks_of_bitnamis_pem_files_need_not_be_utf_8(config, tmp_path):
    pem = Authority().issue("CN=broker", ["broker"])
    (tmp_path / "certs").mkdir()
    for name in ("keystore.key", "keystore.pem", "truststore.pem"):
        (tmp_path / f"certs/kafka.{name}").write_text(f"friendlyName: Büro\n{pem}", "cp1252")
    loaded = config(CFG_LISTENERS="SSL://:1", TLS_TYPE="PEM")
    keys = {
        "ssl.keystore.type": "PEM",
        "ssl.keystore.key": loaded.ssl_keystore_key,
        "ssl.keystore.certificate.chain": loaded.ssl_keystore_certificate_chain,
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": loaded.ssl_truststore_location,
    }
    assert load_identities(SecuritySettings(keys))
    assert load_trusted(SecuritySettings(keys))


def test_bitnamis_stores_are_found_by_their_names(config, tmp_path):
    with pytest.raises(UserError, match=r"has no kafka\.keystore\.jks"):
        config(CFG_LISTENERS="SSL://:1")
    (tmp_path / "certs").mkdir()
    for name in (
        "keystore.jks",
        "truststore.jks",
        "keystore.key",
        "keystore.pem",
        "truststore.pem",
    ):
        (tmp_path / f"certs/kafka.{name}").write_text(name, "utf-8")

    jks = config(CFG_LISTENERS="SSL://:1", CERTIFICATE_PASSWORD="p")
    assert jks.ssl_keystore_location == f"{tmp_path}/certs/kafka.keystore.jks"
    assert (jks.ssl_client_auth, jks.ssl_keystore_password, jks.ssl_truststore_password) == (
        "required",
        "p",
        "p",
    )
    pem = config(
        CFG_LISTENERS="SSL://:1",
        TLS_TYPE="PEM",
        TLS_CLIENT_AUTH="none",
        TLS_SSL_CLIENT_AUTH="requested",
    )
    assert (pem.ssl_keystore_key, pem.ssl_keystore_certificate_chain) == (
        "keystore.key",
        "keystore.pem",
    )
    assert pem.ssl_truststore_location == f"{tmp_path}/certs/kafka.truststore.pem"
    assert (pem.ssl_client_auth, pem.for_listener("SSL", BrokerConfig.ssl_client_auth)) == (
        "none",
        "requested",
    )
    own = config(
        CFG_LISTENERS="SSL://:1",
        CFG_SSL_KEYSTORE_LOCATION=f"{tmp_path}/opt/certs/kafka.keystore.pem",
    )
    assert (own.ssl_keystore_location, own.ssl_client_auth) == (
        f"{tmp_path}/certs/kafka.keystore.pem",
        "none",
    )


@pytest.mark.parametrize(("voters", "replicas"), [("1@a:1", 1), (VOTERS, 3)])
def test_a_single_bitnami_node_has_internal_topics_with_one_replica(config, voters, replicas):
    found = config(CFG_PROCESS_ROLES="controller,broker", CFG_CONTROLLER_QUORUM_VOTERS=voters)
    assert found.offsets_topic_replication_factor == replicas


@pytest.mark.parametrize("prefix", ["", "CFG_"])
@pytest.mark.parametrize("option", ["--as=3.9", "--set=kbroker.release=3.9"])
def test_a_warning_of_keys_that_a_release_lacks_names_only_the_users(config, prefix, option):
    variables = {"LISTENERS": "PLAINTEXT://:1,CONTROLLER://:2"}
    if prefix:
        variables |= {"PROCESS_ROLES": "broker,controller", "NODE_ID": "1"}
        variables |= {"CONTROLLER_QUORUM_VOTERS": "1@localhost:2"}
    variables = {prefix + name: text for name, text in variables.items()}
    assert notice(config(option, **variables)) is None
    found = config(option, **variables, SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR="1")
    assert notice(found).endswith("after 3.9: share.coordinator.state.topic.min.isr")


@pytest.mark.parametrize("file", [None, "/opt/kafka/config/server.properties"])
def test_the_image_adds_no_key_that_the_release_lacks(config, monkeypatch, tmp_path, file):
    stock_files.install(str(tmp_path))
    monkeypatch.setenv("KAFKA_KBROKER_RELEASE", "3.9")
    overrides = {"listeners": "PLAINTEXT://:1,CONTROLLER://:9093"}
    options = settings_of(file and f"{tmp_path}{file}", overrides).options
    assert notice(config(*options, KBROKER_RELEASE="3.9")) is None


def test_create_topics_lists_names_partitions_replicas_and_policies(caplog):
    compact = TopicSpec("b", 1, {"cleanup.policy": "compact"}, 1)
    found = topics_from({"KAFKA_CREATE_TOPICS": "a:2:3, b:1:1:compact,\nc,d:x"})
    assert found == (TopicSpec("a", 2, {}, 3), compact, TopicSpec("c", None, {}, -1))
    assert "ignoring 'd:x'" in caplog.text
    (both,) = topics_from(
        {"KAFKA_CREATE_TOPICS": "b:1:1:compact,delete;", "KAFKA_CREATE_TOPICS_SEPARATOR": ";"}
    )
    assert both.configs == {"cleanup.policy": "compact,delete"}


@pytest.mark.parametrize(
    ("variables", "listening", "advertised"),
    [
        ({"ADVERTISED_HOST_NAME": "k"}, ":9092", "k:9092"),
        ({"ADVERTISED_HOST_NAME": "k", "PORT": "1", "ADVERTISED_PORT": "2"}, ":1", "k:2"),
        ({"ADVERTISED_HOST_NAME": "k", "LISTENERS": "PLAINTEXT://:3"}, ":3", "k:3"),
        (
            {"ADVERTISED_HOST_NAME": "k", "ADVERTISED_LISTENERS": "PLAINTEXT://a:4"},
            "0.0.0.0:4",
            "a:4",
        ),
    ],
)
def test_the_old_address_keys_of_a_zookeeper_setup_take_effect(
    config, variables, listening, advertised
):
    found = config(**ZOOKEEPER, **variables, BROKER_ID="-1")
    assert found.listeners == (f"PLAINTEXT://{listening}",)
    assert found.advertised_listeners == (f"PLAINTEXT://{advertised}",)


@pytest.mark.parametrize("option", ["--listen=127.0.0.1:5", "--port=5"])
def test_advertised_host_name_gets_the_port_of_an_option(config, option):
    found = config(option, **ZOOKEEPER, ADVERTISED_HOST_NAME="k")
    assert found.listeners == ("PLAINTEXT://127.0.0.1:5",)
    assert found.advertised_listeners == ("PLAINTEXT://k:5",)


def test_only_a_zookeeper_setup_gets_the_standard_authorizer_for_the_old_one(config, caplog):
    old = {"AUTHORIZER_CLASS_NAME": "kafka.security.authorizer.AclAuthorizer"}
    assert config(**ZOOKEEPER, **old).authorizer_class_name == STANDARD_AUTHORIZER
    assert "instead of kafka.security.authorizer.AclAuthorizer" in caplog.text
    with pytest.raises(UserError, match="cannot run"):
        config(**old)


@pytest.mark.parametrize(
    ("variables", "warns"),
    [
        ({"BROKER_ID": "2"}, True),
        ({"BROKER_ID": "1001", "ADVERTISED_HOST_NAME": "kafka"}, True),
        ({"TRANSACTION_STATE_LOG_REPLICATION_FACTOR": "3"}, True),
        ({"BROKER_ID": "1", "ADVERTISED_HOST_NAME": "kafka3"}, True),
        ({"BROKER_ID": "2", "ADVERTISED_HOST_NAME": "10.0.0.2"}, True),
        ({"ADVERTISED_HOST_NAME": "kafka1"}, True),
        ({"ADVERTISED_HOST_NAME": "kafka1", "OFFSETS_TOPIC_REPLICATION_FACTOR": "1"}, False),
        ({"ADVERTISED_HOST_NAME": "10.0.0.1", "BROKER_ID": "1"}, False),
    ],
)
def test_settings_that_suggest_a_cluster_get_a_warning_with_the_fix(
    config, caplog, variables, warns
):
    config(**ZOOKEEPER, **variables)
    warnings = [each.message for each in caplog.records if each.levelname == "WARNING"]
    assert any("KAFKA_CONTROLLER_QUORUM_VOTERS=" in each for each in warnings) == warns


@pytest.mark.parametrize(
    ("variables", "cause"),
    [
        ({"OFFSETS_TOPIC_REPLICATION_FACTOR": "3"}, "offsets.topic.replication.factor=3"),
        ({"DEFAULT_REPLICATION_FACTOR": "2"}, "default.replication.factor=2"),
        ({"MIN_INSYNC_REPLICAS": "2"}, "min.insync.replicas=2"),
        ({"BROKER_ID": "2", "ADVERTISED_HOST_NAME": "kafka2"}, "kafka2"),
        ({"BROKER_ID": "3", "ADVERTISED_LISTENERS": "PLAINTEXT://broker-03.lan:1"}, "broker-03"),
        ({"BROKER_ID": "2", "ADVERTISED_LISTENERS": "PLAINTEXT://localhost:9093"}, "port 9093"),
        ({"BROKER_ID": "2", **published("127.0.0.1:29093")}, "port 29093"),
        ({"BROKER_ID": "2", **published("host.docker.internal:39092")}, "port 39092"),
    ],
)
def test_one_of_several_zookeeper_brokers_is_refused_without_voters(config, variables, cause):
    with pytest.raises(UserError, match=f"{cause}.*KAFKA_CONTROLLER_QUORUM_VOTERS=") as refusal:
        config(**ZOOKEEPER, **variables)
    alone = re.findall(r"VOTERS=(\S+)", str(refusal.value))[-1]
    found = config(**ZOOKEEPER, **variables, CONTROLLER_QUORUM_VOTERS=alone)
    assert found.process_roles == ("broker", "controller")


@pytest.mark.parametrize(
    ("broker_id", "address"),
    [
        *((2, "localhost:19092"), (2, "localhost:29092"), (2, "localhost:9094"), (2, "kafka:9093")),
        *((0, "localhost:9093"), (1, "localhost:9093"), (3, "localhost:9094")),
        (1001, "localhost:9093"),
    ],
)
def test_a_single_zookeeper_broker_starts_with_any_id(config, broker_id, address):
    assert config(**ZOOKEEPER, **published(address), BROKER_ID=str(broker_id)).node_id == broker_id


def test_the_voters_make_a_zookeeper_broker_a_member_of_the_quorum(config):
    voter, other = config(**MEMBER), config(**MEMBER, BROKER_ID="4")
    assert (voter.node_id, voter.process_roles) == (2, ("broker", "controller"))
    assert controller_listeners(voter) == (("CONTROLLER", "PLAINTEXT", "", 29099),)
    assert (other.process_roles, len(client_listeners(other))) == (("broker",), 1)
    with pytest.raises(UserError, match=r"Set broker\.id"):
        config(**MEMBER | {"ADVERTISED_LISTENERS": "PLAINTEXT://elsewhere:1"})


@pytest.mark.parametrize(
    ("voter", "inter_broker", "expected"),
    [
        ("127.0.0.1", "", "127.0.0.1"),
        ("localhost", "0.0.0.0", "localhost"),
        ("k1", "192.0.2.1", "192.0.2.1"),
        ("k1", "0.0.0.0", ""),
    ],
)
def test_the_added_controller_listener_is_on_no_more_interfaces_than_the_nodes_need(
    config, voter, inter_broker, expected
):
    found = config(
        **ZOOKEEPER,
        CONTROLLER_QUORUM_VOTERS=f"1@{voter}:3",
        LISTENERS=f"SSL://:1,PLAINTEXT://{inter_broker}:2",
    )
    assert controller_listeners(found)[0].host == expected


WITH_LOGIN = MEMBER | {
    "ADVERTISED_LISTENERS": "SASL_PLAINTEXT://k2:1",
    "SECURITY_INTER_BROKER_PROTOCOL": "SASL_PLAINTEXT",
    "SASL_MECHANISM_INTER_BROKER_PROTOCOL": "SCRAM-SHA-256",
    "LISTENER_NAME_SASL__PLAINTEXT_SCRAM___SHA___256_SASL_JAAS_CONFIG": f"{SCRAM} username=u "
    "password=p;",
}


@pytest.mark.parametrize(
    ("variables", "waits"),
    [
        (MEMBER, False),
        (WITH_LOGIN | {"SUPER_USERS": "User:other"}, False),
        (WITH_LOGIN | {"SUPER_USERS": "User:other; User:u"}, True),
        (ZOOKEEPER, True),
        (MEMBER | {"PROCESS_ROLES": "broker", "NODE_ID": "4"}, True),
    ],
)
def test_a_node_waits_for_its_acls_unless_the_quorum_could_not_form(config, variables, waits):
    found = config(
        **variables,
        AUTHORIZER_CLASS_NAME=STANDARD_AUTHORIZER,
        ALLOW_EVERYONE_IF_NO_ACL_FOUND="true",
    )
    assert authorizer_settings(found).waits_for_acls == waits


def test_a_scram_password_that_the_quorum_sends_unencrypted_gets_a_warning(config, caplog):
    config(**WITH_LOGIN)
    assert "password unencrypted" in caplog.text


def test_the_added_controller_listener_is_protected_like_the_inter_broker_listener(config):
    found = config(
        **MEMBER | {"ADVERTISED_LISTENERS": "IN://k2:1"},
        LISTENER_SECURITY_PROTOCOL_MAP="IN:SASL_SSL",
        INTER_BROKER_LISTENER_NAME="IN",
        SASL_MECHANISM_INTER_BROKER_PROTOCOL="SCRAM-SHA-256",
        LISTENER_NAME_IN_SSL_KEYSTORE_LOCATION="store",
        LISTENER_NAME_IN_SCRAM___SHA___256_SASL_JAAS_CONFIG=f"{SCRAM} username=u password=p;",
    )
    assert controller_listeners(found)[0].protocol == "SASL_SSL"
    assert found.for_listener("CONTROLLER", BrokerConfig.ssl_keystore_location) == "store"
    assert options(found, "controller") == {"username": "u", "password": "p", "user_u": "p"}


@pytest.mark.parametrize(
    ("changes", "is_denied"),
    [
        ({}, True),
        ({"allow.everyone.if.no.acl.found": "true"}, True),
        ({"kbroker.authorizer.wait.for.acls": "false"}, True),
        ({"listener.security.protocol.map": "CONTROLLER:SSL"}, True),
        (
            {"listener.security.protocol.map": "CONTROLLER:SSL", "ssl.client.auth": "required"},
            False,
        ),
        ({"super.users": "User:ANONYMOUS"}, False),
        ({"controller.quorum.voters": "1@a:1"}, False),
        (
            {"allow.everyone.if.no.acl.found": "true", "kbroker.authorizer.wait.for.acls": "false"},
            False,
        ),
    ],
)
def test_an_authorizer_that_would_deny_the_voters_is_recognized(changes, is_denied):
    keys = {
        "authorizer.class.name": STANDARD_AUTHORIZER,
        "listeners": "CONTROLLER://:1",
        "controller.quorum.voters": VOTERS,
    }
    assert bool(why_nodes_are_denied(BrokerConfig(keys | changes))) == is_denied
