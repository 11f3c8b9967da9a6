"""DynamicConfigs follows the metadata image without work per request."""

import pytest

from kbroker.config import BrokerConfig, DynamicConfigs

TOPIC, BROKER, GROUP = 2, 4, 32
Values = dict[tuple[int, str], dict[str, str]]


def test_topics_without_overrides_share_one_configuration() -> None:
    configs = DynamicConfigs(BrokerConfig())
    assert configs.topic("a") is configs.topic("b")


def test_a_topic_config_object_is_reused_until_the_config_changes() -> None:
    values: Values = {(TOPIC, "t"): {"retention.ms": "5"}}
    configs = DynamicConfigs(BrokerConfig(), lambda: values)
    before = configs.topic("t")
    assert configs.topic("t") is before
    values[TOPIC, "t"]["retention.ms"] = "6"
    configs.apply([(TOPIC, "t")])
    assert before.retention_ms == 5
    assert configs.topic("t").retention_ms == 6


def test_a_recreated_topic_does_not_inherit_the_old_topics_config() -> None:
    values: Values = {(TOPIC, "t"): {"retention.ms": "5"}}
    configs = DynamicConfigs(BrokerConfig(), lambda: values)
    assert configs.topic("t").retention_ms == 5
    del values[TOPIC, "t"]  # as the image does on deletion, without a notification
    assert configs.topic("t").retention_ms == 604_800_000
    values[TOPIC, "t"] = {"retention.ms": "7"}
    assert configs.topic("t").retention_ms == 7


def test_a_change_of_the_brokers_defaults_reaches_all_topics() -> None:
    values: Values = {(TOPIC, "t"): {"segment.ms": "5"}}
    configs = DynamicConfigs(BrokerConfig(), lambda: values)
    assert configs.topic("t").retention_ms == 604_800_000
    values[BROKER, ""] = {"log.retention.ms": "9"}
    configs.apply([(BROKER, "")])
    assert configs.topic("t").retention_ms == 9
    assert configs.topic("other").retention_ms == 9
    assert configs.broker.log_retention_ms == 9


def test_the_dynamic_configs_of_another_broker_are_not_applied() -> None:
    values: Values = {(BROKER, "2"): {"log.retention.ms": "9"}}
    configs = DynamicConfigs(BrokerConfig({"node.id": "1"}), lambda: values)
    configs.apply([(BROKER, "2")])
    assert configs.broker.log_retention_ms is None


def test_change_callbacks_receive_the_topics_and_keys_that_changed() -> None:
    values: Values = {}
    configs = DynamicConfigs(BrokerConfig(), lambda: values)
    topics: list[str | None] = []
    keys: list[frozenset[str]] = []
    configs.on_topic_change(topics.append)
    configs.on_broker_change(keys.append)
    values[TOPIC, "t"] = {"retention.ms": "5"}
    configs.apply([(TOPIC, "t")])
    values[BROKER, "1"] = {"num.io.threads": "9"}
    configs.apply([(BROKER, "1")])
    assert topics == ["t"]
    assert keys == [{"num.io.threads"}]
    values[BROKER, ""] = {"log.segment.bytes": "5000000"}
    configs.apply([(BROKER, "")])
    assert topics == ["t", None]
    configs.apply([(BROKER, "")])
    assert keys == [{"num.io.threads"}, {"log.segment.bytes"}]


def test_an_invalid_dynamic_config_in_the_metadata_is_ignored() -> None:
    values: Values = {(BROKER, ""): {"log.segment.bytes": "1"}}
    configs = DynamicConfigs(BrokerConfig(), lambda: values)
    assert configs.broker.log_segment_bytes == 1 << 30


def test_group_configs_in_the_metadata_override_the_broker_defaults() -> None:
    values: Values = {(GROUP, "g"): {"consumer.session.timeout.ms": "50000"}}
    configs = DynamicConfigs(
        BrokerConfig({"group.consumer.heartbeat.interval.ms": "7000"}), lambda: values
    )
    assert configs.group("g").consumer_session_timeout_ms == 50_000
    assert configs.group("g").consumer_heartbeat_interval_ms == 7_000
    assert configs.group("other").consumer_session_timeout_ms == 45_000


def test_a_dynamic_config_without_effect_is_logged_once_per_key(
    caplog: pytest.LogCaptureFixture,
) -> None:
    values: Values = {(TOPIC, "old"): {"remote.log.copy.disable": "true", "retention.ms": "5"}}
    configs = DynamicConfigs(BrokerConfig(), lambda: values)
    values[TOPIC, "t"] = {
        "remote.log.copy.disable": "true",
        "remote.log.delete.on.disable": "true",
    }
    values[TOPIC, "same"] = {"local.retention.ms": "-2"}  # the default value
    values[BROKER, ""] = {"num.io.threads": "5", "log.retention.ms": "5", "of.a.plugin": "x"}
    values[BROKER, "1"] = {"config.providers": "env"}
    values[GROUP, "g"] = {"consumer.assignor.offload.enable": "false"}
    configs.apply(values)
    configs.apply(values)
    assert caplog.messages == [
        "these keys have no effect (first set on topic old): remote.log.copy.disable",
        "these keys have no effect (first set on topic t): remote.log.delete.on.disable",
        "these keys have no effect (first set on all brokers): num.io.threads, of.a.plugin",
        "these keys have no effect (first set on broker 1): config.providers",
        "these keys have no effect (first set on group g): consumer.assignor.offload.enable",
    ]


def test_configs_of_an_unknown_resource_type_are_logged_as_having_no_effect(
    caplog: pytest.LogCaptureFixture,
) -> None:
    """A newer Kafka release may have written them."""
    DynamicConfigs(BrokerConfig(), lambda: {(64, "x"): {"remote.log.copy.disable": "true"}})
    assert caplog.messages == [
        "these keys have no effect (first set on resource x of type 64): remote.log.copy.disable"
    ]


def test_a_config_change_for_a_deleted_topic_logs_nothing(caplog: pytest.LogCaptureFixture) -> None:
    DynamicConfigs(BrokerConfig()).changed(TOPIC, "gone")
    assert not caplog.messages


def test_values_that_only_a_controller_has_accepted_are_ignored() -> None:
    invalid = {
        "log.segment.bytes": "many",
        "listener.name.ssl.max.connections": "0",
        "leader.replication.throttled.rate": "fast",
        "listener.name.ssl.ssl.keystore.location": "/of/one/broker",
    }
    values: Values = {(BROKER, ""): {**invalid, "log.retention.ms": "9"}}
    configs = DynamicConfigs(BrokerConfig(), lambda: values)
    assert configs.broker.dynamic_defaults == configs.valid("") == {"log.retention.ms": "9"}
    assert configs.throttle("leader.replication.throttled.rate") is None


def test_a_key_whose_value_conflicts_keeps_its_earlier_one_and_other_keys_change(
    caplog: pytest.LogCaptureFixture,
) -> None:
    values: Values = {(BROKER, "1"): {"log.retention.ms": "9", "log.roll.ms": "9"}}
    configs = DynamicConfigs(BrokerConfig({"node.id": "1"}), lambda: values)
    values[BROKER, "1"] = {"log.retention.ms": "0", "log.roll.jitter.ms": "10"}
    values[BROKER, ""] = {"log.retention.bytes": "5"}
    configs.apply(values)
    assert configs.broker.dynamic == {"log.retention.ms": "9", "log.roll.jitter.ms": "10"}
    assert configs.broker.log_retention_bytes == 5
    assert "log.retention.ms on broker 1 is not applied: log.retention.ms must be" in caplog.text


@pytest.mark.parametrize(
    ("static", "conflicting"),
    [
        ({"log.dirs": "/new"}, {"cordoned.log.dirs": "/removed"}),
        ({"log.local.retention.bytes": "6"}, {}),  # a start allows this, but no update does
    ],
)
def test_a_start_with_a_changed_properties_file_keeps_the_other_stored_values(
    static: dict[str, str], conflicting: dict[str, str]
) -> None:
    defaults = {"min.insync.replicas": "2", "log.retention.bytes": "5"}
    own = {
        "log.retention.ms": "-1",
        "listener.name.ssl.ssl.keystore.location": "/renewed",
        "max.connections.per.ip": "0",  # valid only with the next key
        "max.connections.per.ip.overrides": "127.0.0.1:9",
    }
    values: Values = {(BROKER, ""): defaults, (BROKER, "1"): conflicting | own}
    broker = DynamicConfigs(BrokerConfig({"node.id": "1", **static}), lambda: values).broker
    assert (broker.dynamic_defaults, broker.dynamic) == (defaults, own)
