"""Unknown keys (typos, removed keys, plugin keys) and the config files of other releases."""

import re

import pytest

from kbroker.config import BrokerConfig, ConfigError
from kbroker.config.files.properties import parse_properties
from kbroker.config.parsers.listeners import advertised_listeners
from kbroker.config.unknown_keys import check_names, notice

COMMON = """
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
num.partitions=1
num.recovery.threads.per.data.dir=1
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.retention.hours=168
log.retention.check.interval.ms=300000
"""
# The keys in the server.properties files that ship with Kafka.
OF_4 = (
    COMMON
    + """
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,\\
    SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
log.dirs=/tmp/kraft-combined-logs
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
log.segment.bytes=1073741824
"""
)
OF_3_KRAFT = OF_4.replace("bootstrap.servers=localhost", "voters=1@localhost")
OF_3_ZOOKEEPER = (
    COMMON
    + """
broker.id=0
log.dirs=/tmp/kafka-logs
zookeeper.connect=localhost:2181
zookeeper.connection.timeout.ms=18000
group.initial.rebalance.delay.ms=0
inter.broker.protocol.version=3.9
log.message.format.version=3.0
control.plane.listener.name=CONTROLLER
broker.id.generation.enable=true
"""
)


@pytest.mark.parametrize("ends", ["\n", "\r\n"])
@pytest.mark.parametrize(
    ("text", "node_id", "ignored"),
    [
        (
            OF_4,
            1,
            "these settings have no effect: keys that kbroker does not use: "
            "num.recovery.threads.per.data.dir",
        ),
        (OF_3_KRAFT, 1, "num.recovery.threads.per.data.dir"),
        (
            OF_3_ZOOKEEPER,
            0,
            "these settings have no effect: keys that kbroker does not use: "
            "num.recovery.threads.per.data.dir; keys of "
            "older Kafka releases: broker.id.generation.enable, control.plane.listener.name, "
            "inter.broker.protocol.version, log.message.format.version, zookeeper.connect, "
            "zookeeper.connection.timeout.ms",
        ),
    ],
)
def test_the_server_properties_of_kafka_3_and_4_are_accepted(
    text: str, node_id: int, ignored: str, ends: str
) -> None:
    config = BrokerConfig(parse_properties(text.replace("\n", ends)))
    check_names(config)
    advertised_listeners(config)
    assert config.node_id == node_id
    said = notice(config)
    assert said is not None
    assert said.endswith(ignored)


@pytest.mark.parametrize(
    ("settings", "sentence"),
    [
        (
            {"num.partitons": "3"},
            "Unknown configuration key num.partitons: no Kafka has this key; "
            "did you mean num.partitions?",
        ),
        (
            {"zookeeper.conect": "a"},
            "Unknown configuration key zookeeper.conect: no Kafka has this key; "
            "did you mean zookeeper.connect?",
        ),
        (
            {"ssl.key.pasword": "s3cret"},
            "Unknown configuration key ssl.key.pasword: no Kafka has this key; "
            "did you mean ssl.key.password?",
        ),
        (
            {"log.retention": "168"},
            "Unknown configuration key log.retention: no Kafka has this key; did you "
            "mean log.retention.bytes, log.retention.hours, log.retention.minutes or "
            "log.retention.ms?",
        ),
        (
            {"bootstrap.servers": "a:1"},
            "Unknown configuration key bootstrap.servers: this key is for clients, and "
            "no broker uses it",
        ),
        (
            {"no.such.key": "x"},
            "Unknown configuration key no.such.key: no Kafka has this key",
        ),
        (
            {"metric.reporters": "com.acme.Reporter", "log.retention.mss": "5"},
            "Unknown configuration key log.retention.mss: no Kafka has this key; "
            "did you mean log.retention.ms?",
        ),
    ],
)
def test_a_key_that_no_kafka_knows_is_an_error(settings: dict[str, str], sentence: str) -> None:
    with pytest.raises(ConfigError, match=re.escape(sentence) + "$"):
        check_names(BrokerConfig(settings))


@pytest.mark.parametrize(
    "settings",
    [
        {"confluent.support.metrics.enable": "false"},
        {"super.users": "User:a"},
        {"config.providers.file.class": "x"},
        {"listener.name.internal.ssl.keystore.location": "x"},
        {"listener.name.internal.plain.sasl.jaas.config": "x"},
        {"metric.reporters": "com.acme.Reporter", "my.reporter.interval": "5"},
        {"rsm.config.bucket": "x"},
    ],
)
def test_config_keys_of_plugins_are_accepted(settings: dict[str, str]) -> None:
    check_names(BrokerConfig(settings))


def test_there_is_no_notice_if_every_setting_has_an_effect() -> None:
    assert notice(BrokerConfig({"num.partitions": "3"})) is None


def test_only_the_keys_of_an_unnamed_config_provider_are_said_to_have_no_effect() -> None:
    keys = ("f.class", "e.class", "e.param.allowlist.pattern", "env.class")
    settings = {"config.providers": "f, e"} | {f"config.providers.{each}": "x" for each in keys}
    assert notice(BrokerConfig(settings)) == (
        "these settings have no effect: keys of plugins: config.providers.env.class"
    )
