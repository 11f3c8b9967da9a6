"""DescribeConfigs and IncrementalAlterConfigs: every key, sources, synonyms, operations."""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat import apache
from kbroker.compat.behaviour.release import require, versions
from kbroker.compat.behaviour.topic_requests import assert_error, assert_none, describe
from kbroker.compat.differential import config_requests
from kbroker.compat.differential.config_requests import APPEND, BROKER, DELETE, SET, SUBTRACT, TOPIC
from kbroker.compat.kit.waiting import comes_to
from kbroker.compat.served import Prefer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
    DescribeConfigsResult,
)
from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from kbroker.wire.messages.produce import ProduceRequest

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.raw import RawClient

pytestmark = pytest.mark.item(26)

DYNAMIC_TOPIC, DYNAMIC_DEFAULT_BROKER, DEFAULT = 1, 3, 5

RELEASE = apache.chosen()
ELR = "eligible.leader.replicas.version"
TYPES = ("BOOLEAN", "STRING", "INT", "SHORT", "LONG", "DOUBLE", "LIST")  # from 1 on


def ask(
    raw: RawClient,
    resource: str,
    kind: int = TOPIC,
    keys: list[str] | None = None,
    *,
    version: int | Prefer = Prefer(4),
    documentation: bool = False,
) -> DescribeConfigsResult:
    request = config_requests.describe(
        kind, resource, keys, synonyms=True, documentation=documentation
    )
    return raw.ask(request, version, DescribeConfigsResponse).results[0]


def one(raw: RawClient, topic: str, key: str) -> DescribeConfigsResourceResult:
    (config,) = ask(raw, topic, keys=[key]).configs
    return config


def alter(
    raw: RawClient,
    resource: str,
    *changes: tuple[str, int, str | None],
    kind: int = TOPIC,
    validate_only: bool = False,
    version: int | Prefer = Prefer(1),
) -> tuple[int, str | None]:
    """Send IncrementalAlterConfigs and return the error code and message."""
    request = config_requests.alter(kind, resource, *changes, dry=validate_only)
    (answer,) = raw.ask(request, version, IncrementalAlterConfigsResponse).responses
    return answer.error_code, answer.error_message


@pytest.mark.shows("DescribeConfigs.configs")
def test_every_topic_config_has_its_value_type_and_source(raw: RawClient, topic: str) -> None:
    # An older broker has other keys, which the scenarios compare one by one.
    require(raw, ProduceRequest, versions(ProduceRequest)[-1])
    found = {config.name: config for config in ask(raw, topic).configs}
    values = {name: (config.value, TYPES[config.config_type - 1]) for name, config in found.items()}
    keys = {name: RELEASE.key("TOPIC", name) for name in RELEASE.keys("TOPIC")}
    # Up to 4.3 Apache Kafka describes internal keys too, which are for its own tests.
    values = {name: value for name, value in values.items() if not keys[name].internal}
    assert values == {
        name: (key.default, key.type) for name, key in keys.items() if not key.internal
    }
    for name, config in found.items():
        # With eligible leader replicas (KIP-966) the cluster's default of this key is explicit.
        is_explicit = name == "min.insync.replicas" and ELR in RELEASE.features
        expected = DYNAMIC_DEFAULT_BROKER if is_explicit else DEFAULT
        assert config.config_source == expected, name
        assert (config.read_only, config.is_sensitive) == (False, False), name


def test_config_synonyms_show_the_source_of_a_value(raw: RawClient, topic: str) -> None:
    before = one(raw, topic, "max.message.bytes")
    assert before.config_source == DEFAULT
    assert [(s.name, s.value, s.source) for s in before.synonyms] == [
        ("message.max.bytes", "1048588", DEFAULT)
    ]
    assert_none(alter(raw, topic, ("max.message.bytes", SET, "2000"))[0])
    after = await_value(raw, topic, "max.message.bytes", "2000")
    assert after.config_source == DYNAMIC_TOPIC
    assert [(s.name, s.value, s.source) for s in after.synonyms] == [
        ("max.message.bytes", "2000", DYNAMIC_TOPIC),
        ("message.max.bytes", "1048588", DEFAULT),
    ]
    assert_none(alter(raw, topic, ("max.message.bytes", DELETE, None))[0])
    comes_to(lambda: one(raw, topic, "max.message.bytes"), before)


@pytest.mark.parametrize("version", versions(DescribeConfigsRequest, first=1))
def test_every_describe_configs_version_returns_the_requested_key(
    raw: RawClient, topic: str, version: int
) -> None:
    result = ask(raw, topic, keys=["retention.ms", "no.such.key"], version=version)
    assert_none(result.error_code)
    (config,) = result.configs
    assert (config.name, config.value, config.config_source) == (
        "retention.ms",
        "604800000",
        DEFAULT,
    )
    assert config.config_type == (TYPES.index("LONG") + 1 if version >= 3 else 0)


@pytest.mark.shows("DescribeConfigs.configs")
def test_documentation_is_given_when_asked(raw: RawClient, topic: str) -> None:
    documented, plain = ask(raw, topic, documentation=True).configs, ask(raw, topic).configs
    assert len(documented) == len(plain) > 0
    assert all(config.documentation for config in documented)
    assert not any(config.documentation for config in plain)


def test_describing_the_configs_of_an_unknown_topic_is_an_error(
    raw: RawClient, unique: Callable[[str], str]
) -> None:
    result = ask(raw, unique("absent"))
    assert_error(result.error_code, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    assert ask(raw, unique("no/slash")).error_code == ErrorCode.INVALID_TOPIC_EXCEPTION


@pytest.mark.item(27)
@pytest.mark.shows("DescribeConfigs.value")
def test_set_delete_append_and_subtract_change_a_topic_config(raw: RawClient, topic: str) -> None:
    def value(key: str) -> str | None:
        return one(raw, topic, key).value

    assert_none(alter(raw, topic, ("cleanup.policy", APPEND, "compact"))[0])
    comes_to(lambda: value("cleanup.policy"), "delete,compact")
    assert_none(alter(raw, topic, ("cleanup.policy", APPEND, "compact"))[0])
    comes_to(lambda: value("cleanup.policy"), "delete,compact")
    assert_none(alter(raw, topic, ("cleanup.policy", SUBTRACT, "delete"))[0])
    comes_to(lambda: value("cleanup.policy"), "compact")
    both = (("retention.ms", SET, "1"), ("segment.bytes", SET, "1048576"))
    assert_none(alter(raw, topic, *both)[0])
    comes_to(lambda: (value("retention.ms"), value("segment.bytes")), ("1", "1048576"))
    assert_none(alter(raw, topic, ("retention.ms", DELETE, None))[0])
    comes_to(lambda: (value("retention.ms"), value("segment.bytes")), ("604800000", "1048576"))


@pytest.mark.item(27)
@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ([("no.such.key", SET, "1")], ErrorCode.INVALID_CONFIG),
        ([("retention.ms", SET, "soon")], ErrorCode.INVALID_CONFIG),
        ([("retention.ms", SET, None)], ErrorCode.INVALID_REQUEST),
        ([("cleanup.policy", SET, "shred")], ErrorCode.INVALID_CONFIG),
        ([("retention.ms", APPEND, "1")], ErrorCode.INVALID_CONFIG),
        ([("retention.ms", SET, "1"), ("retention.ms", SET, "2")], ErrorCode.INVALID_REQUEST),
        ([("retention.ms", SET, "5"), ("no.such.key", SET, "1")], ErrorCode.INVALID_CONFIG),
    ],
)
def test_changes_that_are_refused_change_nothing(
    raw: RawClient, topic: str, changes: list[tuple[str, int, str | None]], error: ErrorCode
) -> None:
    code, message = alter(raw, topic, *changes)
    assert_error(code, error)
    assert message
    configs = ask(raw, topic).configs
    assert configs
    assert all(config.config_source != DYNAMIC_TOPIC for config in configs)


@pytest.mark.item(27)
def test_an_unknown_config_operation_is_an_error(raw: RawClient, topic: str) -> None:
    code, _ = alter(raw, topic, ("retention.ms", 9, "1"))
    # Apache Kafka's parser throws. INVALID_REQUEST is allowed too, and is more helpful.
    assert code in (ErrorCode.UNKNOWN_SERVER_ERROR, ErrorCode.INVALID_REQUEST)


@pytest.mark.item(27)
def test_validate_only_changes_nothing(raw: RawClient, topic: str) -> None:
    change = ("retention.ms", SET, "77")
    assert_none(alter(raw, topic, change, validate_only=True, version=0)[0])
    assert one(raw, topic, "retention.ms").value == "604800000"
    bad = ("retention.ms", SET, "soon")
    assert alter(raw, topic, bad, validate_only=True)[0] == ErrorCode.INVALID_CONFIG


@pytest.mark.item(27)
def test_configs_of_an_unknown_topic_cannot_change(
    raw: RawClient, unique: Callable[[str], str]
) -> None:
    code, _ = alter(raw, unique("absent"), ("retention.ms", SET, "1"))
    assert_error(code, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


def test_a_cluster_wide_default_applies_to_topics(raw: RawClient, topic: str) -> None:
    # Other tests run meanwhile, so it is a key that none of them reads.
    key, of_broker = "delete.retention.ms", "log.cleaner.delete.retention.ms"
    change = (of_broker, SET, "12345678")
    assert_none(alter(raw, "", change, kind=BROKER)[0])
    try:
        found = await_value(raw, topic, key, "12345678")
        assert found.config_source == DYNAMIC_DEFAULT_BROKER
        assert (found.synonyms[0].name, found.synonyms[0].source) == (
            of_broker,
            DYNAMIC_DEFAULT_BROKER,
        )
    finally:
        assert_none(alter(raw, "", (of_broker, DELETE, None), kind=BROKER)[0])
    assert await_value(raw, topic, key, "86400000").config_source == DEFAULT


def await_value(raw: RawClient, topic: str, key: str, value: str) -> DescribeConfigsResourceResult:
    """Wait until a config has this value. Apache Kafka responds before its broker applies it."""
    comes_to(lambda: one(raw, topic, key).value, value)
    return one(raw, topic, key)


@pytest.mark.shows("DescribeConfigs.configs")
def test_a_broker_describes_its_own_configs_and_refuses_other_broker_ids(
    raw: RawClient, topic: str
) -> None:
    node = str(describe(raw, topic).partitions[0].leader_id)
    result = ask(raw, node, BROKER)
    assert_none(result.error_code)
    found = {config.name: config for config in result.configs}
    assert found["log.retention.hours"].value == "168"
    assert found["num.partitions"].read_only
    assert not found["message.max.bytes"].read_only
    assert found["offsets.topic.num.partitions"].value == "50"
    code, _ = alter(raw, node, ("num.partitions", SET, "3"), kind=BROKER)
    assert_error(code, ErrorCode.INVALID_REQUEST)
    code = ask(raw, "999", BROKER).error_code
    assert_error(code, ErrorCode.INVALID_REQUEST)
    code = ask(raw, "x", BROKER).error_code
    assert_error(code, ErrorCode.INVALID_REQUEST)
