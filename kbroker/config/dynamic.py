"""The configuration in effect: dynamic values of the metadata image over the broker's own.

When metadata records are applied, `apply` is called with the resources whose values they changed.
So no request has to look up, parse or compare anything.
"""

import logging
from typing import TYPE_CHECKING

from kbroker.wire.codes import CLUSTER_DEFAULT, ResourceType

from .broker import BrokerConfig
from .client_metrics import CLIENT_METRICS_KEYS
from .definition.validators import at_least
from .definition.values import ConfigType, parse, text_of
from .errors import ConfigError
from .keys.quotas import QUOTA_KEYS
from .topic import GroupConfig, TopicConfig, group_keys, topic_keys

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Mapping

    from .definition.key import Key
    from .definition.values import Value

    _ByResource = dict[str, dict[str, str]]  # the cluster's defaults, and one broker's own values

logger = logging.getLogger(__name__)

_NOTHING: Mapping[str, str] = {}

# At zero, no client could connect to change them back (Kafka's SocketServer).
_NEVER_ZERO = ("max.connections", "max.connection.creation.rate")

_KINDS: Mapping[int, str] = {kind: kind.name.lower().replace("_", " ") for kind in ResourceType}


class DynamicConfigs:
    """Effective topic, group and broker configuration of one broker.

    `values` returns the image's `configs`, which map (resource type code, resource name) to keys
    and values. It is called for each look-up, because a snapshot replaces that mapping.
    """

    def __init__(
        self,
        broker: BrokerConfig,
        values: Callable[[], Mapping[tuple[int, str], Mapping[str, str]]] = dict,
    ) -> None:
        self.broker = broker
        # Each gets the name and the new values of a broker resource, and the keys that the request
        # names. It may raise ConfigError.
        self.checks: list[Callable[[str, Mapping[str, str], Collection[str]], None]] = []
        self._values = values
        # Each entry keeps the image's mapping, whose identity reveals a recreated topic.
        self._topics: dict[str, tuple[Mapping[str, str], TopicConfig]] = {}
        self._topic_default = TopicConfig(_NOTHING, broker)
        self._topic_listeners: list[Callable[[str | None], None]] = []
        self._broker_listeners: list[Callable[[frozenset[str]], None]] = []
        self._told: set[tuple[int, str]] = set()
        self._update_broker()
        for resource_type, name in values():
            self._tell_without_effect(resource_type, name)

    def overrides(self, resource_type: int, name: str) -> Mapping[str, str]:
        """Return a resource's dynamic values, which may be empty."""
        return self._values().get((resource_type, name), _NOTHING)

    def valid(self, resource_name: str) -> dict[str, str]:
        """Return a broker resource's dynamic values, without those that brokers ignore."""
        return {
            name: text
            for name, text in self.overrides(ResourceType.BROKER, resource_name).items()
            if not (self.broker.is_fixed(name) or self._why_not(resource_name, name, text))
        }

    def topic(self, name: str) -> TopicConfig:
        """Return a topic's config, cached until it changes and shared if it has no overrides."""
        overrides = self._values().get((ResourceType.TOPIC, name))
        if not overrides:
            self._topics.pop(name, None)
            return self._topic_default
        known = self._topics.get(name)
        if known is not None and known[0] is overrides:
            return known[1]
        config = TopicConfig(dict(overrides), self.broker)
        self._topics[name] = overrides, config
        return config

    def group(self, group_id: str) -> GroupConfig:
        """Build a group's config. It is not cached."""
        return GroupConfig(self.overrides(ResourceType.GROUP, group_id), self.broker)

    def throttle(self, key: str) -> int | None:
        """Return the rate of a key in QUOTA_KEYS in bytes/s, at least 1, or None if unlimited."""
        text = self.broker.dynamic.get(key) or self.broker.dynamic_defaults.get(key)
        return None if text is None else max(int(text), 1)

    def on_topic_change(self, listener: Callable[[str | None], None]) -> None:
        """Call `listener(topic)` after a topic's config changes, or with None if any may have."""
        self._topic_listeners.append(listener)

    def on_broker_change(self, listener: Callable[[frozenset[str]], None]) -> None:
        """Call `listener(keys)` after broker keys get new values."""
        self._broker_listeners.append(listener)

    def apply(self, resources: Iterable[tuple[int, str]]) -> None:
        """Handle config changes in the image for these (type code, name) resources."""
        for resource_type, name in resources:
            self.changed(resource_type, name)

    def changed(self, resource_type: int, name: str) -> None:
        """Handle a change of one resource's config in the image, or its topic's deletion."""
        self._tell_without_effect(resource_type, name)
        if resource_type == ResourceType.TOPIC:
            self._topics.pop(name, None)
            self._tell_topics(name)
        elif resource_type == ResourceType.BROKER and name in (CLUSTER_DEFAULT, self._node):
            changed = self._update_broker()
            keys = topic_keys(self.broker.release).values()
            defaults = {synonym.name for key in keys for synonym in key.synonyms}
            if changed & defaults or "producer.id.expiration.ms" in changed:
                self._topics.clear()
                self._topic_default = TopicConfig(_NOTHING, self.broker)
                self._tell_topics(None)
            if changed:
                for listener in self._broker_listeners:
                    listener(changed)

    @property
    def _node(self) -> str:
        return str(self.broker.node_id)

    def _update_broker(self) -> frozenset[str]:
        """Apply the stored values, which no broker has checked if they were sent to a controller.

        A value that is left out takes no other with it: losing a retention would delete records.
        """
        for resource_name in (CLUSTER_DEFAULT, self._node):
            for name, text in self.overrides(ResourceType.BROKER, resource_name).items():
                if self.broker.is_fixed(name):
                    continue  # it has a warning of its own
                if why := self._why_not(resource_name, name, text):
                    _log_not_applied(resource_name, name, why)
        wanted = {name: self.valid(name) for name in (CLUSTER_DEFAULT, self._node)}
        if any(wanted.values()) and self._conflict(wanted):
            wanted = self._without_conflicts(wanted)
        return self.broker.update_dynamic(wanted[CLUSTER_DEFAULT], wanted[self._node])

    def _conflict(self, values: _ByResource) -> str | None:
        """Return why this broker cannot run with these dynamic values, or None if it can."""
        try:
            checked_copy(self.broker, values[CLUSTER_DEFAULT], values[self._node])
        except ConfigError as error:
            return str(error)
        return None

    def _without_conflicts(self, wanted: _ByResource) -> _ByResource:
        """Return the values in effect, with each of the wanted changes that causes no conflict."""
        broker = self.broker
        kept = {CLUSTER_DEFAULT: dict(broker.dynamic_defaults), self._node: dict(broker.dynamic)}
        pending = [
            (resource_name, name)
            for resource_name, values in wanted.items()
            for name in kept[resource_name] | values
            if kept[resource_name].get(name) != values.get(name)
        ]
        while True:  # one change can make another valid
            refused: dict[tuple[str, str], str] = {}
            for resource_name, name in pending:
                values = kept[resource_name]
                before = values.get(name)
                _put(values, name, wanted[resource_name].get(name))
                # There are no rules between other keys, of which there can be any number.
                if name in broker.keys and (why := self._conflict(kept)):
                    _put(values, name, before)
                    refused[resource_name, name] = why
            if len(refused) == len(pending):
                break
            pending = list(refused)
        for (resource_name, name), why in refused.items():
            _log_not_applied(resource_name, name, why)
        return kept

    def _why_not(self, resource_name: str, name: str, text: str) -> str | None:
        """Return why a stored value of a broker resource is invalid, or None if it is valid."""
        if resource_name == CLUSTER_DEFAULT and self.broker.is_per_broker(name):
            return "it cannot be a default of the cluster; set it for each broker, and unset this"
        try:
            check_value(self.broker, name, text)
        except ConfigError as error:
            return str(error)
        return None

    def _tell_without_effect(self, resource_type: int, name: str) -> None:
        """Warn about set keys that have no effect, once per resource type and key."""
        found: list[str] = []
        fixed: list[str] = []
        for key_name, text in self.overrides(resource_type, name).items():
            key = self._find(resource_type, key_name)
            if resource_type == ResourceType.TOPIC and (problem := _problem(key, text)):
                logger.warning("topic %s keeps a value of another release: %s", name, problem)
            # Config providers replace only static values.
            is_used = key is not None and key.has_effect and key_name != "config.providers"
            is_idle = key is None or (not is_used and text != text_of(key.default))
            if key_name in QUOTA_KEYS:
                is_idle = False
            is_fixed = resource_type == ResourceType.BROKER and self.broker.is_fixed(key_name)
            if (is_idle or is_fixed) and (resource_type, key_name) not in self._told:
                self._told.add((resource_type, key_name))
                (fixed if is_fixed else found).append(key_name)
        if fixed:
            logger.warning(
                "the dynamic values of these keys are ignored, because the keys are read only at "
                "the start (set on %s; `kbroker configs unset` removes them): %s",
                _resource_text(resource_type, name),
                ", ".join(sorted(fixed)),
            )
        if found:
            where, keys = _resource_text(resource_type, name), ", ".join(sorted(found))
            logger.warning("these keys have no effect (first set on %s): %s", where, keys)

    def _find(self, resource_type: int, name: str) -> Key[Value] | None:
        match resource_type:
            case ResourceType.TOPIC:
                return topic_keys(self.broker.release).get(name)
            case ResourceType.GROUP:
                return group_keys(self.broker.release).get(name)
            case ResourceType.CLIENT_METRICS:
                return CLIENT_METRICS_KEYS.get(name)
            case ResourceType.BROKER:
                return self.broker.find_key(name)
            case _:
                return None

    def _tell_topics(self, name: str | None) -> None:
        for listener in self._topic_listeners:
            listener(name)


def check_value(broker: BrokerConfig, name: str, text: str) -> None:
    """Raise ConfigError if the dynamic value of a known broker key is invalid by itself."""
    if name in QUOTA_KEYS:
        at_least(0)(name, parse(name, ConfigType.LONG, text))
    elif (key := broker.find_key(name)) is not None:
        value = key.parse(text)
        if key.name in _NEVER_ZERO and not value:
            raise ConfigError(f"Invalid {key.name} 0")


def checked_copy(
    broker: BrokerConfig, defaults: Mapping[str, str], own: Mapping[str, str]
) -> BrokerConfig:
    """Return a copy of the config with these dynamic values.

    Raises ConfigError if they conflict with each other or with the properties file.
    """
    trial = BrokerConfig(broker.static)
    trial.update_dynamic(defaults, own)
    trial.check()
    return trial


def _put(values: dict[str, str], name: str, text: str | None) -> None:
    if text is None:
        del values[name]
    else:
        values[name] = text


def _log_not_applied(resource_name: str, name: str, why: str) -> None:
    where = _resource_text(ResourceType.BROKER, resource_name)
    logger.error("the dynamic value of %s on %s is not applied: %s", name, where, why)


def _problem(key: Key[Value] | None, text: str) -> str | None:
    """Return why a known key's value is invalid, or None if it is valid."""
    try:
        if key is not None:
            key.parse(text)
    except ConfigError as error:
        return str(error)
    return None


def _resource_text(resource_type: int, name: str) -> str:
    if (resource_type, name) == (ResourceType.BROKER, CLUSTER_DEFAULT):
        return "all brokers"
    if resource_type not in _KINDS:
        return f"resource {name} of type {resource_type}"
    return f"{_KINDS[resource_type]} {name}"
