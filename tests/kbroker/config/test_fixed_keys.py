"""Keys that a node reads only at its start cannot be set dynamically."""

import pytest

from kbroker.config import BrokerConfig, ConfigSchema, DynamicConfigs
from kbroker.config.broker_values import OWN_KEYS
from kbroker.config.describe import describe_broker
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode

BROKER = ResourceType.BROKER
FIXED = (
    *OWN_KEYS,
    *("kbroker.secure.dir", "super.users", "allow.everyone.if.no.acl.found", "log.dirs"),
    *("ssl.client.auth", "ssl.principal.mapping.rules", "ssl.engine.factory.class"),
    *("sasl.jaas.config", "sasl.enabled.mechanisms", "sasl.oauthbearer.jwks.endpoint.url"),
    *("principal.builder.class", "connections.max.reauth.ms", "delegation.token.secret.key"),
)
PREFIXES = ("", "listener.name.in.", "listener.name.in.plain.", "listener.name.a.b.oauthbearer.")


@pytest.mark.parametrize("resource", ["", "1", "2"])
def test_altering_a_read_only_config_is_refused_with_any_prefix_and_for_any_broker(resource):
    schema = ConfigSchema(BrokerConfig())
    for name in (prefix + key for prefix in PREFIXES for key in FIXED):
        code, message = schema.check(BROKER, resource, {name: "none"})
        assert code == ErrorCode.INVALID_REQUEST
        assert message.startswith("Cannot update these configs")
        assert message.endswith(f"[{name}]")


def test_keystores_connection_limits_and_ignored_configs_can_be_set_dynamically():
    values = {
        "listener.name.in.ssl.keystore.location": "store",
        "listener.name.in.max.connections": "5",
        "sasl.kerberos.min.time.before.relogin": "58000",  # librdkafka's tests set it
        "leader.replication.throttled.rate": "5",
        "a.key.of.a.plugin": "5",
    }
    assert ConfigSchema(BrokerConfig()).check(BROKER, "1", values) is None


def test_a_malformed_value_with_a_listener_prefix_is_refused_for_another_broker():
    values = {"listener.name.in.max.connections": "many"}
    assert "Not a number" in ConfigSchema(BrokerConfig()).check(BROKER, "2", values).message


@pytest.mark.parametrize("resource", ["", "1"])
def test_stored_dynamic_values_of_read_only_configs_are_ignored_with_one_warning(resource, caplog):
    fixed = {prefix + key: "sesame" for prefix in PREFIXES for key in FIXED}
    config = BrokerConfig()
    configs = DynamicConfigs(
        config, lambda: {(BROKER, resource): fixed | {"log.retention.ms": "5"}}
    )
    configs.changed(BROKER, resource)
    assert config.log_retention_ms == 5
    assert config.kbroker_scram_users is None
    assert "sesame" not in repr(list(describe_broker(config)))
    (warning,) = caplog.messages
    assert "ignored" in warning
    assert all(name in warning for name in fixed)
    assert "sesame" not in warning
