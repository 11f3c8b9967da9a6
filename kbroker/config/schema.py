"""Checks dynamic values before the controller stores them.

Rules and messages are those of ControllerConfigurationValidator, LogConfig.validate,
GroupConfig.validate, ClientMetricsConfigs.validate and DynamicBrokerConfig.validate.
"""

from typing import TYPE_CHECKING, NamedTuple

from kbroker.controller.state.config_schema import EffectiveConfig
from kbroker.wire.codes import CLUSTER_DEFAULT, ConfigSource, ResourceType
from kbroker.wire.errors import ErrorCode

from .checks.broker_rules import check_update, has_repeated
from .client_metrics import (
    INTERVAL_MS_MAX,
    INTERVAL_MS_MIN,
    ClientMetricsConfig,
    client_metrics_keys,
    match_patterns,
)
from .definition.fixed import STORE_KEYS
from .definition.key import READ_ONLY, Key
from .definition.values import ConfigType, Value, java_integer, text_of
from .dynamic import check_value, checked_copy
from .errors import ConfigError
from .topic import (
    GROUP_KEYS,
    GroupConfig,
    TopicConfig,
    check_topic,
    group_keys,
    topic_keys,
)

if TYPE_CHECKING:
    from collections.abc import Mapping

    from .broker import BrokerConfig

_TAGS = "streams.rack.aware.assignment.tags"
_NOT_DYNAMIC = "Cannot update these configs dynamically"
_ONLY_PER_BROKER = (
    "Cannot update these configs at default cluster level, broker id must be specified"
)
_ONLY_PER_LISTENER = (
    "These security configs can be dynamically updated only per-listener using the listener prefix"
)


class ConfigProblem(NamedTuple):
    """Why values are refused."""

    error_code: ErrorCode
    message: str


class ConfigSchema:
    """Validates dynamic values against the keys and against the broker's own configuration."""

    def __init__(self, broker: BrokerConfig) -> None:
        self._broker = broker
        self._keys: Mapping[int, Mapping[str, Key[Value]]] = {
            ResourceType.TOPIC: topic_keys(broker.release),
            ResourceType.BROKER: broker.keys,
            ResourceType.GROUP: group_keys(broker.release),
            ResourceType.CLIENT_METRICS: client_metrics_keys(broker.release),
        }
        # The cached configs of a topic without overrides, sorted by name, and the broker's update
        # count when they were computed.
        self._plain_topic: dict[str, EffectiveConfig] = {}
        self._plain_topic_since = -1

    def has_resource(self, resource_type: int) -> bool:
        """Return True if resources of this type have stored configs in the release."""
        return bool(self._keys.get(resource_type))

    def is_list(self, resource_type: int, key: str) -> bool:
        """Return True if APPEND and SUBTRACT work on the key."""
        found = self._keys.get(resource_type, {}).get(key)
        return found is not None and found.type is ConfigType.LIST

    def is_ignored(self, resource_type: int, key: str) -> bool:
        """Return True if a stored value is ignored: it cannot be dynamic, or is unknown."""
        if resource_type == ResourceType.BROKER:
            return self._broker.is_fixed(key)
        return key not in self._keys.get(resource_type, {})

    def is_valid_broker_value(self, key: str, text: str) -> bool:
        """Return True if a broker key's value is valid by itself. Brokers ignore any other."""
        try:
            check_value(self._broker, key, text)
        except ConfigError:
            return False
        return True

    def default_text(self, resource_type: int, key: str) -> str | None:
        """Return the key's default as text, from which APPEND and SUBTRACT start."""
        found = self._keys.get(resource_type, {}).get(key)
        if resource_type == ResourceType.TOPIC and found is not None:
            return text_of(TopicConfig({}, self._broker).resolve(found))
        return None if found is None else text_of(found.default)

    def effective_topic(self, values: Mapping[str, str]) -> list[EffectiveConfig]:
        """Return the effective configs of a topic with these overrides, sorted by name.

        A value keeps its original text, including whitespace and case (KafkaConfigSchema).
        """
        if self._plain_topic_since != self._broker.updates:
            self._plain_topic = {
                name: EffectiveConfig(name, *self._inherited(key), False, False)
                for name, key in sorted(self._keys[ResourceType.TOPIC].items())
                if not key.internal
            }
            self._plain_topic_since = self._broker.updates
        if not values:
            return list(self._plain_topic.values())
        own = {
            name: EffectiveConfig(name, text, ConfigSource.DYNAMIC_TOPIC_CONFIG, False, False)
            for name, text in values.items()
            if name in self._keys[ResourceType.TOPIC]
        }
        return sorted((self._plain_topic | own).values())

    def _inherited(self, key: Key[Value]) -> tuple[str | None, ConfigSource]:
        """Return the text of a topic key that the topic does not set, and its source.

        Unlike in DescribeConfigs, every synonym counts as a source.
        """
        for texts, source in (
            (self._broker.dynamic, ConfigSource.DYNAMIC_BROKER_CONFIG),
            (self._broker.dynamic_defaults, ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG),
            (self._broker.static, ConfigSource.STATIC_BROKER_CONFIG),
        ):
            for synonym in key.synonyms:
                if (text := texts.get(synonym.name)) is not None:
                    return text if synonym.factor == 1 else str(int(text) * synonym.factor), source
        return text_of(key.default), ConfigSource.DEFAULT_CONFIG

    def topic_value(self, values: Mapping[str, str], key: str) -> str:
        """Return the effective value of `key`, as text, for a topic with these overrides."""
        return text_of(TopicConfig(values, self._broker).value(key)) or ""

    def check(
        self, resource_type: int, resource_name: str, values: Mapping[str, str]
    ) -> ConfigProblem | None:
        """Validate a resource's full config. Return the problem, or None if it is valid."""
        try:
            match resource_type:
                case ResourceType.TOPIC:
                    return self._check_topic(values)
                case ResourceType.BROKER:
                    return self._check_broker(resource_name, values)
                case ResourceType.GROUP:
                    return self._check_group(resource_name, values)
                case ResourceType.CLIENT_METRICS:
                    return self._check_client_metrics(resource_name, values)
                case _:
                    return _invalid_request(f"Unknown resource type {resource_type}")
        except ConfigError as error:
            return ConfigProblem(ErrorCode.INVALID_CONFIG, str(error))

    def check_at_controller(
        self, resource_type: int, resource_name: str, values: Mapping[str, str]
    ) -> ConfigProblem | None:
        """Validate as `check` does, but leave a broker's values to that broker, as Kafka does."""
        if resource_type != ResourceType.BROKER:
            return self.check(resource_type, resource_name, values)
        return self._check_broker_names(resource_name, values) or self._check_fixed(values)

    def _check_topic(self, values: Mapping[str, str]) -> ConfigProblem | None:
        for name in values:
            if name not in self._keys[ResourceType.TOPIC]:
                raise ConfigError(f"Unknown topic config name: {name}")
        config = TopicConfig(values, self._broker)
        for name, text in values.items():
            self._keys[ResourceType.TOPIC][name].parse(text)
        check_topic(config)
        if config.remote_storage_enable and not self._broker.remote_log_storage_system_enable:
            raise ConfigError(
                "Tiered Storage functionality is disabled in the broker. "
                "Topic cannot be configured with remote log storage."
            )
        return None

    def _check_broker(self, name: str, values: Mapping[str, str]) -> ConfigProblem | None:
        broker = self._broker
        if problem := self._check_broker_names(name, values):
            return problem
        try:
            for key_name, text in values.items():
                if key_name not in broker.keys and broker.is_fixed(key_name):
                    continue  # it is refused below, whatever its value is
                key = broker.find_key(key_name)
                if key is not None and broker.release.behaviour.refuses_repeated_entries:
                    _check_repeated(key, text)
                check_value(broker, key_name, text)
            own = [key for key in values if broker.is_per_broker(key)]
            if own and name == CLUSTER_DEFAULT:
                return self._refuse_keys(_ONLY_PER_BROKER, own)
            if problem := self._check_fixed(values):
                return problem
            if name == CLUSTER_DEFAULT:
                check_update(checked_copy(broker, values, broker.dynamic))
            elif int(name) == broker.node_id:
                check_update(checked_copy(broker, broker.dynamic_defaults, values))
        except ConfigError as error:
            return _invalid_request(str(error))
        return None

    def _check_broker_names(self, name: str, values: Mapping[str, str]) -> ConfigProblem | None:
        if name != CLUSTER_DEFAULT:
            node_id = java_integer(name)
            if node_id is None:
                return _invalid_request("Unable to parse broker name as a base 10 number.")
            if node_id < 0:
                return _invalid_request("Invalid negative broker ID.")
        keys = self._broker.keys
        known = [key for key in values if key in keys]
        fixed = [key for key in known if keys[key].scope is READ_ONLY]
        if fixed:
            return self._refuse_keys(_NOT_DYNAMIC, fixed)
        security = [key for key in known if key in STORE_KEYS]
        return self._refuse_keys(_ONLY_PER_LISTENER, security, "HashSet") if security else None

    def _check_fixed(self, values: Mapping[str, str]) -> ConfigProblem | None:
        fixed = [key for key in values if self._broker.is_fixed(key)]
        return self._refuse_keys(_NOT_DYNAMIC, fixed) if fixed else None

    def _refuse_keys(self, why: str, keys: list[str], scala_class: str = "Set") -> ConfigProblem:
        names = ", ".join(keys)
        is_list = self._broker.release.behaviour.names_refused_keys_as_lists
        return _invalid_request(
            f"{why}: [{names}]" if is_list else f"{why}: {scala_class}({names})"
        )

    def _check_group(self, name: str, values: Mapping[str, str]) -> ConfigProblem | None:
        if not name:
            return _invalid_request("Default group resources are not allowed.")
        for key in values:
            if key not in self._keys[ResourceType.GROUP]:
                raise ConfigError(f"Unknown group config name: {key}")
        if has_repeated(values.get(_TAGS, "")):
            raise ConfigError(f"{_TAGS} must not contain duplicate tag keys.")
        config = GroupConfig(values, self._broker)
        for key in values:
            _check_group_bounds(self._broker, key, config.resolve(GROUP_KEYS[key]))
        _check_group_lists(config)
        for kind in ("consumer", "share", "streams"):
            session, heartbeat = f"{kind}.session.timeout.ms", f"{kind}.heartbeat.interval.ms"
            session_ms = config.resolve(GROUP_KEYS[session])
            heartbeat_ms = config.resolve(GROUP_KEYS[heartbeat])
            assert isinstance(session_ms, int)
            assert isinstance(heartbeat_ms, int)
            if session_ms <= heartbeat_ms:
                raise ConfigError(f"{session} must be greater than {heartbeat}")
        return None

    def _check_client_metrics(self, name: str, values: Mapping[str, str]) -> ConfigProblem | None:
        if not name:
            return _invalid_request("Subscription name can't be empty")
        keys = self._keys[ResourceType.CLIENT_METRICS]
        for key in values:
            if key not in keys:
                return _invalid_request(f"Unknown client metrics configuration: {key}")
        config = ClientMetricsConfig(values)
        for key, text in values.items():
            keys[key].parse(text)
        if not INTERVAL_MS_MIN <= config.interval_ms <= INTERVAL_MS_MAX:
            return _invalid_request(
                f"Invalid value {config.interval_ms} for interval.ms, interval must be between "
                f"{INTERVAL_MS_MIN} and {INTERVAL_MS_MAX} (1 hour)"
            )
        if (
            "match" in values
            and not config.match
            and not self._broker.release.behaviour.tidies_lists
        ):
            raise ConfigError(f"Illegal client matching pattern: {values['match']}")
        match_patterns(config)
        return None


def _check_group_bounds(broker: BrokerConfig, key: str, value: Value) -> None:
    """Raise ConfigError if a group's value is outside the broker's bounds for the key."""
    kind, _, rest = key.partition(".")
    if rest in ("num.standby.replicas", "num.warmup.replicas"):
        rest = rest.removeprefix("num.")
    low, high = f"group.{kind}.min.{rest}", f"group.{kind}.max.{rest}"
    if not isinstance(value, int) or isinstance(value, bool):
        return
    minimum = broker.value(low) if low in broker.keys else None
    maximum = broker.value(high) if high in broker.keys else None
    is_low = isinstance(minimum, int) and value < minimum
    is_high = isinstance(maximum, int) and value > maximum
    if not is_low and not is_high:
        return
    if not broker.release.behaviour.shows_bounds_of_group_keys:
        relation, bound = ("greater", low) if is_low else ("less", high)
        raise ConfigError(f"{key} must be {relation} than or equal to {bound}")
    if minimum is None or maximum is None:
        relation, limit = ("greater", minimum) if is_low else ("less", maximum)
        raise ConfigError(f"{key} must be {relation} than or equal to {limit}")
    raise ConfigError(f"{key} must be in the range {minimum} to {maximum} inclusive.")


def _check_group_lists(config: GroupConfig) -> None:
    """Raise ConfigError for an invalid DLQ topic or assignor name, keys of Kafka 4.4.

    Source: GroupConfig.validate.
    """
    if config.errors_deadletterqueue_topic_name.startswith("__"):
        raise ConfigError(
            "errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'"
        )
    name, known = config.streams_assignor_name, config.broker.group_streams_assignors
    if "streams.assignor.name" in config.overrides and name not in known:
        raise ConfigError(
            f"streams.assignor.name '{name}' is not a registered task assignor. "
            f"Registered assignors are: [{', '.join(known)}]."
        )


def _check_repeated(key: Key[Value], text: str) -> None:
    if key.type is ConfigType.LIST and has_repeated(text):
        raise ConfigError(f"Configuration '{key.name}' values must not be duplicated.")


def _invalid_request(message: str) -> ConfigProblem:
    return ConfigProblem(ErrorCode.INVALID_REQUEST, message)
