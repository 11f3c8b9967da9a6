"""Config validation at the controller, with the errors of Apache Kafka 4.3.0."""

import pytest

from kbroker.config import BrokerConfig, ConfigProblem, ConfigSchema
from kbroker.wire.codes import ConfigSource
from kbroker.wire.errors import ErrorCode

CONFIG = ErrorCode.INVALID_CONFIG
REQUEST = ErrorCode.INVALID_REQUEST
TOPIC, BROKER, METRICS, GROUP = 2, 4, 16, 32


@pytest.mark.parametrize(
    ("resource_type", "name", "values"),
    [
        (TOPIC, "t", {"retention.ms": "-1", "cleanup.policy": "compact,delete"}),
        (TOPIC, "t", {"cleanup.policy": ""}),
        (TOPIC, "t", {"internal.segment.bytes": "500"}),
        (TOPIC, "t", {"leader.replication.throttled.replicas": "*"}),
        (TOPIC, "t", {"leader.replication.throttled.replicas": "0:1,1:2"}),
        (BROKER, "", {"log.retention.ms": "5"}),
        (BROKER, "1", {"log.cleaner.threads": "2", "unknown.to.kafka": "x"}),
        (BROKER, "1", {"leader.replication.throttled.rate": "5"}),
        (GROUP, "g", {"consumer.session.timeout.ms": "50000"}),
        (GROUP, "g", {"share.auto.offset.reset": "by_duration:PT1H30M"}),
        (METRICS, "m", {"interval.ms": "1000", "metrics": "a,b", "match": "client_id=x.*"}),
    ],
)
def test_valid_topic_broker_group_and_metrics_configs_are_accepted(
    resource_type: int, name: str, values: dict[str, str]
) -> None:
    assert ConfigSchema(BrokerConfig()).check(resource_type, name, values) is None


@pytest.mark.parametrize(
    ("resource_type", "name", "values", "code", "message"),
    [
        (TOPIC, "t", {"nope": "1"}, CONFIG, "Unknown topic config name: nope"),
        (
            TOPIC,
            "t",
            {"retention.ms": "x"},
            CONFIG,
            "Invalid value x for configuration retention.ms: Not a number of type LONG",
        ),
        (
            TOPIC,
            "t",
            {"min.compaction.lag.ms": "5", "max.compaction.lag.ms": "2"},
            CONFIG,
            "conflict topic config setting min.compaction.lag.ms (5) > max.compaction.lag.ms (2)",
        ),
        (
            TOPIC,
            "t",
            {"remote.storage.enable": "true"},
            CONFIG,
            "Tiered Storage functionality is disabled in the broker. "
            "Topic cannot be configured with remote log storage.",
        ),
        (
            TOPIC,
            "t",
            {"leader.replication.throttled.replicas": "x"},
            CONFIG,
            "Invalid value [x] for configuration leader.replication.throttled.replicas: "
            "leader.replication.throttled.replicas must be the literal '*' or a list of replicas in"
            " the following format: [partitionId]:[brokerId],[partitionId]:[brokerId],...",
        ),
        (
            BROKER,
            "1",
            {"num.partitions": "2"},
            REQUEST,
            "Cannot update these configs dynamically: [num.partitions]",
        ),
        (
            BROKER,
            "1",
            {"log.retention.ms": "x"},
            REQUEST,
            "Invalid value x for configuration log.retention.ms: Not a number of type LONG",
        ),
        (
            BROKER,
            "",
            {"ssl.client.auth": "none"},
            REQUEST,
            "Cannot update these configs at default cluster level, broker id must be specified: "
            "[ssl.client.auth]",
        ),
        (
            BROKER,
            "",
            {"ssl.client.auth": "x"},
            REQUEST,
            "Invalid value x for configuration ssl.client.auth: "
            "String must be one of: required, requested, none",
        ),
        (
            BROKER,
            "1",
            {"ssl.keystore.location": "x"},
            REQUEST,
            "These security configs can be dynamically updated only per-listener using the "
            "listener prefix: [ssl.keystore.location]",
        ),
        (BROKER, "1", {"max.connections": "0"}, REQUEST, "Invalid max.connections 0"),
        (
            BROKER,
            "",
            {"follower.replication.throttled.rate": "10MB"},
            REQUEST,
            "Invalid value 10MB for configuration follower.replication.throttled.rate: "
            "Not a number of type LONG",
        ),
        (
            BROKER,
            "",
            {"replica.alter.log.dirs.io.max.bytes.per.second": "-1"},
            REQUEST,
            "Invalid value -1 for configuration replica.alter.log.dirs.io.max.bytes.per.second: "
            "Value must be at least 0",
        ),
        (
            BROKER,
            "",
            {"log.retention.ms": "5", "log.local.retention.ms": "6"},
            REQUEST,
            "Invalid value 6 for configuration log.local.retention.ms: "
            "Value must not be more than log.retention.ms property value: 5",
        ),
        (
            BROKER,
            "",
            {"log.retention.bytes": "5", "log.local.retention.bytes": "-1"},
            REQUEST,
            "Invalid value -1 for configuration log.local.retention.bytes: "
            "Value must not be -1 as log.retention.bytes value is set as 5.",
        ),
        (
            BROKER,
            "",
            {"log.retention.ms": "0"},
            REQUEST,
            "log.retention.ms must be unlimited (-1) or, greater than or equal to 1",
        ),
        (
            BROKER,
            "1",
            {"listener.name.plaintext.max.connections": "0"},
            REQUEST,
            "Invalid max.connections 0",
        ),
        (BROKER, "x", {}, REQUEST, "Unable to parse broker name as a base 10 number."),
        (BROKER, "-1", {}, REQUEST, "Invalid negative broker ID."),
        (GROUP, "g", {"nope": "1"}, CONFIG, "Unknown group config name: nope"),
        (GROUP, "", {}, REQUEST, "Default group resources are not allowed."),
        (
            GROUP,
            "g",
            {"share.isolation.level": "x"},
            CONFIG,
            "Invalid value x for configuration share.isolation.level: "
            "String must be one of: read_committed, read_uncommitted",
        ),
        (
            GROUP,
            "g",
            {"share.auto.offset.reset": "by_duration:-PT1H"},
            CONFIG,
            "Invalid value by_duration:-PT1H for configuration share.auto.offset.reset: Invalid "
            "value `by_duration:-PT1H` for configuration share.auto.offset.reset. The value must "
            "be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'.",
        ),
        (METRICS, "", {}, REQUEST, "Subscription name can't be empty"),
        (METRICS, "m", {"nope": "1"}, REQUEST, "Unknown client metrics configuration: nope"),
        (
            METRICS,
            "m",
            {"interval.ms": "1"},
            REQUEST,
            "Invalid value 1 for interval.ms, interval must be between 100 and 3600000 (1 hour)",
        ),
        (METRICS, "m", {"match": "a=b"}, CONFIG, "Illegal client matching pattern: a=b"),
        (
            METRICS,
            "m",
            {"match": "client_id="},
            CONFIG,
            "Illegal client matching pattern: client_id=",
        ),
        (
            METRICS,
            "m",
            {"match": "client_id=["},
            CONFIG,
            "Illegal client matching pattern: client_id=[",
        ),
        (99, "x", {}, REQUEST, "Unknown resource type 99"),
    ],
)
def test_invalid_configs_are_rejected_with_kafkas_error_codes_and_messages(
    resource_type: int, name: str, values: dict[str, str], code: ErrorCode, message: str
) -> None:
    problem = ConfigSchema(BrokerConfig()).check(resource_type, name, values)
    assert problem == ConfigProblem(code, message)


@pytest.mark.parametrize(
    ("resource_type", "key", "is_list"),
    [
        (TOPIC, "cleanup.policy", True),
        (TOPIC, "retention.ms", False),
        (TOPIC, "nope", False),
        (BROKER, "log.cleanup.policy", True),
        (METRICS, "match", True),
        (99, "x", False),
    ],
)
def test_only_list_configs_can_be_appended_to(resource_type: int, key: str, is_list: bool) -> None:
    assert ConfigSchema(BrokerConfig()).is_list(resource_type, key) is is_list


def test_dynamic_broker_configs_are_validated_on_top_of_the_static_config() -> None:
    schema = ConfigSchema(BrokerConfig({"log.retention.hours": "1"}))
    assert schema.check(BROKER, "", {"log.retention.ms": "1"}) is None


def test_the_overrides_of_a_new_topic_are_shown_as_they_were_given() -> None:
    given = {"retention.ms": " 5 ", "preallocate": "TRUE"}
    shown = {each.name: each.value for each in ConfigSchema(BrokerConfig()).effective_topic(given)}
    assert given.items() <= shown.items()
    assert shown["flush.ms"] == "9223372036854775807"
    assert list(shown) == sorted(shown)


def test_a_new_topic_reports_the_current_dynamic_broker_defaults() -> None:
    broker = BrokerConfig()
    schema = ConfigSchema(broker)
    for defaults in ({}, {"log.retention.ms": "7", "log.flush.interval.ms": "8"}, {}):
        broker.update_dynamic(defaults, {})
        for values in ({}, {"flush.ms": "9"}):
            shown = schema.effective_topic(values)
            assert shown == ConfigSchema(broker).effective_topic(values)
            text = {each.name: each.value for each in shown}
            assert text["retention.ms"] == ("7" if defaults else "604800000")
            assert text["flush.ms"] == values.get(
                "flush.ms", "8" if defaults else "9223372036854775807"
            )


@pytest.mark.parametrize("pattern", ["(?<n>a)", r"\p{Alpha}+", "a++"])
def test_a_client_metrics_pattern_in_java_regex_syntax_is_accepted(pattern: str) -> None:
    values = {"match": f"client_id={pattern}"}
    assert ConfigSchema(BrokerConfig()).check(METRICS, "m", values) is None


@pytest.mark.parametrize(
    "pattern", ["(?<!c)b", "a(?!c).", "(?!c).|b", "(?!c)?.", "(?>a)", r"(a)\1"]
)
def test_a_pattern_that_needs_backtracking_is_refused_with_the_reason(pattern: str) -> None:
    problem = ConfigSchema(BrokerConfig()).check(METRICS, "m", {"match": f"client_id={pattern}"})
    assert "RE2 has no atomic groups" in problem.message


FROM_4_4 = [
    (BROKER, "", {"cordoned.log.dirs": "a,a"}, REQUEST, "duplicated"),
    (BROKER, "", {"log.cleanup.policy": "delete, delete"}, REQUEST, "duplicated"),
    (BROKER, "", {"log.cleanup.policy": ","}, REQUEST, "duplicated"),
    (
        GROUP,
        "g",
        {"consumer.session.timeout.ms": "44999"},
        CONFIG,
        "consumer.session.timeout.ms must be in the range 45000 to 60000 inclusive.",
    ),
    (
        GROUP,
        "g",
        {"consumer.session.timeout.ms": "60001"},
        CONFIG,
        "consumer.session.timeout.ms must be in the range 45000 to 60000 inclusive.",
    ),
    (
        GROUP,
        "g",
        {"streams.num.standby.replicas": "3"},
        CONFIG,
        "streams.num.standby.replicas must be less than or equal to 2",
    ),
    (
        GROUP,
        "g",
        {"streams.num.warmup.replicas": "21"},
        CONFIG,
        "streams.num.warmup.replicas must be less than or equal to 20",
    ),
    (
        GROUP,
        "g",
        {"streams.task.offset.interval.ms": "14999"},
        CONFIG,
        "streams.task.offset.interval.ms must be greater than or equal to 15000",
    ),
    (
        GROUP,
        "g",
        {"errors.deadletterqueue.topic.name": "__x"},
        CONFIG,
        "errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'",
    ),
    (
        GROUP,
        "g",
        {"streams.assignor.name": "a,b"},
        CONFIG,
        "streams.assignor.name 'a,b' is not a registered task assignor. "
        "Registered assignors are: [sticky].",
    ),
    (
        GROUP,
        "g",
        {"streams.rack.aware.assignment.tags": "a,b, a"},
        CONFIG,
        "streams.rack.aware.assignment.tags must not contain duplicate tag keys.",
    ),
    (
        GROUP,
        "g",
        {"streams.rack.aware.assignment.tags": ","},
        CONFIG,
        "streams.rack.aware.assignment.tags must not contain duplicate tag keys.",
    ),
    (
        BROKER,
        "",
        {"log.retention.ms": "5", "log.remote.copy.lag.ms": "6"},
        REQUEST,
        "Invalid value 6 for configuration log.remote.copy.lag.ms: "
        "Value must not exceed log.local.retention.ms (effective value: 5)",
    ),
    (
        BROKER,
        "",
        {"log.local.retention.bytes": "0", "log.remote.copy.lag.bytes": "1"},
        REQUEST,
        "Invalid value 1 for configuration log.remote.copy.lag.bytes: "
        "Value must not exceed log.local.retention.bytes (effective value: 0)",
    ),
]


@pytest.mark.parametrize(
    ("key", "text", "problem"),
    [
        (
            "consumer.session.timeout.ms",
            "1",
            "greater than or equal to group.consumer.min.session.timeout.ms",
        ),
        (
            "streams.num.standby.replicas",
            "9",
            "less than or equal to group.streams.max.standby.replicas",
        ),
    ],
)
def test_as_kafka_4_3_a_group_config_error_names_the_broker_key_that_bounds_it(
    key: str, text: str, problem: str
) -> None:
    schema = ConfigSchema(BrokerConfig({"kbroker.release": "4.3"}))
    found = schema.check(GROUP, "g", {key: text})
    assert found == ConfigProblem(CONFIG, f"{key} must be {problem}")


@pytest.mark.parametrize(("resource_type", "name", "values", "code", "message"), FROM_4_4)
def test_validations_added_in_kafka_4_4_do_not_apply_as_kafka_4_3(
    resource_type: int, name: str, values: dict[str, str], code: ErrorCode, message: str
) -> None:
    if message == "duplicated":
        message = f"Configuration '{next(iter(values))}' values must not be duplicated."
    schema = ConfigSchema(BrokerConfig({}))
    assert schema.check(resource_type, name, values) == ConfigProblem(code, message)
    before = ConfigSchema(BrokerConfig({"kbroker.release": "4.3"})).check(
        resource_type, name, values
    )
    assert before != ConfigProblem(code, message)


@pytest.mark.parametrize(
    "values",
    [
        {"consumer.session.timeout.ms": "45000"},
        {"consumer.session.timeout.ms": "60000"},
        {"streams.num.standby.replicas": "2"},
        {"streams.num.warmup.replicas": "20"},
        {"streams.num.warmup.replicas": "0"},
        {"streams.task.offset.interval.ms": "15000"},
        {"errors.deadletterqueue.topic.name": "x__"},
        {"streams.assignor.name": "sticky"},
        {"streams.rack.aware.assignment.tags": "a,b"},
        {"streams.rack.aware.assignment.tags": ""},
    ],
)
def test_group_configs_at_the_bounds_of_kafka_4_4_are_accepted(values: dict[str, str]) -> None:
    schema = ConfigSchema(BrokerConfig({}))
    assert schema.check(GROUP, "g", values) is None


@pytest.mark.parametrize(
    ("key", "is_cluster_wide"),
    [
        ("ssl.keystore.location", False),
        ("log.retention.ms", False),
        ("unknown", False),
        ("max.connections", True),
        ("max.connection.creation.rate", True),
        ("num.network.threads", True),
    ],
)
def test_only_limits_of_a_listener_can_be_defaults_of_the_cluster(
    key: str, is_cluster_wide: bool
) -> None:
    schema, values = ConfigSchema(BrokerConfig({"node.id": "1"})), {f"listener.name.x.{key}": "3"}
    assert (schema.check(BROKER, "", values) is None) is is_cluster_wide
    assert schema.check(BROKER, "1", values) is None
    assert schema.check_at_controller(BROKER, "", values) is None


def test_a_new_topics_config_has_the_source_of_whichever_synonym_is_set() -> None:
    broker = BrokerConfig({"log.roll.hours": "2", "log.retention.minutes": "1"})
    schema = ConfigSchema(broker)

    def found(name: str) -> tuple[str | None, int]:
        return next(each[1:3] for each in schema.effective_topic({}) if each.name == name)

    assert found("segment.ms") == ("7200000", ConfigSource.STATIC_BROKER_CONFIG)
    assert found("retention.ms") == ("60000", ConfigSource.STATIC_BROKER_CONFIG)
    assert found("segment.jitter.ms") == ("0", ConfigSource.DEFAULT_CONFIG)
    broker.update_dynamic({"log.roll.ms": "5", "log.retention.ms": "6"}, {"log.roll.ms": "7"})
    assert found("segment.ms") == ("7", ConfigSource.DYNAMIC_BROKER_CONFIG)
    assert found("retention.ms") == ("6", ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG)
