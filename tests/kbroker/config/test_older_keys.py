"""The keys of release 3.9, and what a later release does with their stored values."""

import pytest

from kbroker.config import BrokerConfig, ConfigError, ConfigSchema, DynamicConfigs
from kbroker.config.client_metrics import ClientMetricsConfig
from kbroker.config.definition.values import LONG_MAX
from kbroker.config.describe import describe_broker, describe_topic
from kbroker.config.parsers.listeners import client_listeners
from kbroker.config.topic import TopicConfig, log_config
from kbroker.config.unknown_keys import check_names, notice
from kbroker.local.settings import broker_settings, with_test_defaults
from kbroker.security.authentication.settings import SecuritySettings

TOPIC, BROKER, METRICS = 2, 4, 16
BEFORE, AFTER, DIFFERENCE = (
    f"message.timestamp.{each}.max.ms" for each in ("before", "after", "difference")
)


def old(settings=None):
    return BrokerConfig({"kbroker.release": "3.9", **(settings or {})})


def problem(config, values, resource_type=TOPIC, name="t"):
    found = ConfigSchema(config).check(resource_type, name, values)
    return None if found is None else found.message


def test_a_broker_has_the_defaults_of_its_release():
    config = old()
    assert len(config.keys) == 328
    assert config.group_coordinator_rebalance_protocols == ("classic",)
    assert config.group_consumer_migration_policy == "disabled"
    assert log_config(TopicConfig({}, config)).message_timestamp_after_max_ms == LONG_MAX
    assert log_config(TopicConfig({}, BrokerConfig())).message_timestamp_after_max_ms == 3_600_000


@pytest.mark.parametrize(
    ("broker", "topic", "limits"),
    [
        ({}, {DIFFERENCE: "5"}, (5, 5)),
        ({}, {DIFFERENCE: "5", BEFORE: "7"}, (7, 5)),
        ({}, {DIFFERENCE: "5", AFTER: "7"}, (5, 7)),
        ({DIFFERENCE: "9"}, {}, (9, 9)),
        # The topic inherits the broker's difference as its limits, which hide its own difference.
        ({DIFFERENCE: "9"}, {DIFFERENCE: "5"}, (9, 9)),
        ({DIFFERENCE: "9"}, {DIFFERENCE: "5", AFTER: str(LONG_MAX)}, (9, 5)),
        ({DIFFERENCE: "9", BEFORE: "8"}, {}, (8, 9)),
    ],
)
def test_the_timestamp_difference_replaces_the_limits_that_are_not_set(broker, topic, limits):
    found = log_config(TopicConfig(topic, old({f"log.{k}": v for k, v in broker.items()})))
    assert (found.message_timestamp_before_max_ms, found.message_timestamp_after_max_ms) == limits


def test_only_describe_configs_shows_the_brokers_difference_and_ignores_its_format_version():
    config = old({f"log.{DIFFERENCE}": "9", "log.message.format.version": "2.8"})
    described = {each.name: each.value for each in describe_topic(TopicConfig({}, config))}
    created = {each.name: each.value for each in ConfigSchema(config).effective_topic({})}
    assert (described[AFTER], described["message.format.version"]) == ("9", "3.0-IV1")
    assert (created[AFTER], created["message.format.version"]) == (str(LONG_MAX), "2.8")


def test_a_dynamic_value_of_an_old_broker_key_reaches_the_topics():
    values, told = {}, []
    configs = DynamicConfigs(old(), lambda: values)
    configs.on_topic_change(told.append)
    assert log_config(configs.topic("t")).message_downconversion_enable
    values[BROKER, ""] = {"log.message.downconversion.enable": "false"}
    configs.apply([(BROKER, "")])
    assert told == [None]
    assert not log_config(configs.topic("t")).message_downconversion_enable


@pytest.mark.parametrize(
    ("key", "text", "reason"),
    [
        ("segment.bytes", "14", None),
        ("segment.bytes", "13", "Value must be at least 14"),
        *(("message.format.version", v, None) for v in ("0.10.2", "0.10.2.1", "2.8.1", "4.0-IV1")),
        *(("message.format.version", v, None) for v in ("0.8.0", "3.9", "3.9.1")),
        *(("message.format.version", v, "not a valid version") for v in ("0.10", "4.0", "x", "")),
        ("cleanup.policy", "delete,delete", None),
        ("cleanup.policy", "delete,", "String must be one of: compact, delete"),
        ("remote.copy.lag.ms", "1", "Unknown topic config name"),
    ],
)
def test_a_topics_values_are_checked_by_the_rules_of_the_release(key, text, reason):
    found = problem(old(), {key: text})
    assert found is None if reason is None else reason in found


def test_advertised_listeners_cannot_be_changed_although_the_release_lists_them_as_dynamic():
    found = problem(old(), {"advertised.listeners": "PLAINTEXT://h:1"}, BROKER, "1")
    assert found == "Cannot update these configs dynamically: Set(advertised.listeners)"


def test_the_default_release_refuses_the_old_topic_keys_and_small_segments():
    assert "Unknown topic config name" in problem(BrokerConfig(), {DIFFERENCE: "5"})
    assert "at least 1048576" in problem(BrokerConfig(), {"segment.bytes": "200"})


def test_a_subscription_may_have_an_empty_metric_name_only_in_the_old_release():
    assert problem(old(), {"metrics": "a,,b"}, METRICS) is None
    assert "must not be empty" in problem(BrokerConfig(), {"metrics": "a,,b"}, METRICS)


def test_a_stored_subscription_with_an_empty_metric_name_stays_readable():
    assert ClientMetricsConfig({"metrics": "a,,b"}).metrics == ("a", "", "b")


def test_a_subscription_may_have_an_empty_match_only_in_a_later_release():
    assert "Illegal client matching pattern" in problem(old(), {"match": ""}, METRICS)
    assert problem(BrokerConfig(), {"match": ""}, METRICS) is None


def test_a_listener_list_may_end_in_a_comma_and_is_described_as_written():
    config = old({"listeners": "PLAINTEXT://a:1, "})
    assert [(each.host, each.port) for each in client_listeners(config)] == [("a", 1)]
    (described,) = describe_broker(config, ["listeners"])
    assert (described.value, described.type.name) == ("PLAINTEXT://a:1,", "STRING")


@pytest.mark.parametrize(
    ("key", "text", "reason"),
    [
        ("process.roles", "", "must contain at least one value"),
        ("listeners", ",", "must contain at least one value"),
        ("log.dirs", "", "At least one log directory"),
        ("node.id", "-1", "Missing configuration `node.id`"),
        ("num.replica.fetchers", "0", "at least 1"),
        ("offsets.commit.required.acks", "-2", "greater or equal to -1"),
        ("offsets.commit.required.acks", "4", "greater or equal to -1"),
        ("metadata.log.segment.bytes", "8388607", "below 8388608"),
        ("zookeeper.metadata.migration.enable", "true", "does not use ZooKeeper"),
        ("zookeeper.session.timeout.ms", "x", "Not a number"),
        ("control.plane.listener.name", "X", "not supported in KRaft mode"),
        ("inter.broker.protocol.version", "2.8", "A non-KRaft version 2.8"),
        ("inter.broker.protocol.version", "3.0-IV0", "A non-KRaft version 3.0-IV0"),
        ("remote.log.manager.copier.thread.pool.size", "0", "-1 or greater than 0"),
        ("remote.log.manager.expiration.thread.pool.size", "-2", "-1 or greater than 0"),
        ("controller.listener.names", "", "must contain at least one value"),
        ("group.share.max.size", "1001", "no more than 1000"),
    ],
)
def test_a_start_is_refused_for_a_value_that_the_old_release_cannot_use(key, text, reason):
    with pytest.raises(ConfigError, match=reason):
        old({key: text})


@pytest.mark.parametrize(
    "settings",
    [
        {"metadata.log.segment.bytes": "8388608"},
        {"metadata.log.segment.bytes": "1000", "metadata.log.segment.min.bytes": "1000"},
        {"offsets.commit.required.acks": "2", "offsets.topic.replication.factor": "2"},
        {"inter.broker.protocol.version": "3.0-IV1"},
        {"inter.broker.protocol.version": "3.9"},
        {"remote.log.manager.copier.thread.pool.size": "-1"},
        {"remote.log.manager.copier.thread.pool.size": "1"},
        {"group.share.max.size": "1000"},
        {"node.id": "0"},
    ],
)
def test_a_value_at_a_bound_of_the_old_release_is_accepted(settings):
    config = old(settings)
    assert {name: str(config.value(name)) for name in settings} == settings


def test_the_settings_of_a_broker_with_zookeeper_keep_working():
    keys = {
        "zookeeper.connect": "zookeeper:2181",
        "broker.id": "-1",
        "inter.broker.protocol.version": "2.8",
        "control.plane.listener.name": "CONTROL",
    }
    config = broker_settings(keys, None, (), release="3.9").config
    assert (config.node_id, config.process_roles) == (1, ("broker", "controller"))
    assert "zookeeper.connect" in notice(config)


def test_the_old_name_of_the_token_secret_counts_only_without_the_new_one():
    keys = {"delegation.token.master.key": "old"}
    assert old(keys).delegation_token_secret_key == "old"
    assert old({**keys, "delegation.token.secret.key": "new"}).delegation_token_secret_key == "new"
    assert BrokerConfig(keys).delegation_token_secret_key is None


def test_a_later_key_is_ignored_with_a_warning_and_described_like_any_unknown_key():
    config = old({"cordoned.log.dirs": "*", "config.providers": "env"})
    assert config.cordoned_log_dirs == ()
    assert notice(config).endswith("keys of Kafka releases after 3.9: cordoned.log.dirs")
    (described,) = describe_broker(config, ["cordoned.log.dirs"])
    assert (described.value, described.is_sensitive) == (None, True)


def test_a_listener_ignores_the_security_keys_of_later_releases_except_the_waivers():
    scope = BrokerConfig.sasl_oauthbearer_scope
    waiver = BrokerConfig.sasl_oauthbearer_allow_unverified_issuer
    keys = {f"listener.name.a.{scope.name}": "s", waiver.name: "true"}
    settings = SecuritySettings.of_listener(old(keys), "a")
    assert (settings[scope], settings[waiver]) == (None, True)
    assert SecuritySettings.of_listener(BrokerConfig(keys), "a")[scope] == "s"


def test_a_key_that_no_release_has_still_fails_the_start():
    with pytest.raises(ConfigError, match="no Kafka has this key"):
        check_names(old({"qqq.zzz": "1"}))


def test_the_defaults_for_tests_leave_out_the_keys_that_the_release_lacks():
    keys = with_test_defaults({"kbroker.release": "3.9"})
    assert keys["group.initial.rebalance.delay.ms"] == "0"
    assert notice(BrokerConfig(keys)) is None


def test_a_later_release_applies_the_stored_broker_values_that_it_accepts(caplog):
    stored = {(BROKER, ""): {"log.segment.bytes": "200", "log.retention.ms": "7"}}
    topic = DynamicConfigs(BrokerConfig(), lambda: stored).topic("t")
    assert (topic.segment_bytes, topic.retention_ms) == (1 << 30, 7)
    assert "Invalid value 200 for configuration log.segment.bytes" in caplog.text
