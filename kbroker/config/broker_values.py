"""The values of a broker's keys: the properties file, and dynamic values that override it.

`BrokerValues` is live: after `update_dynamic`, its attributes have the new values. Code that reads
an attribute for each decision therefore follows dynamic changes. Precedence as in Kafka's
DynamicBrokerConfig: this broker's dynamic values, the cluster's dynamic defaults, the properties
file, the default.
"""

from functools import cache
from typing import TYPE_CHECKING, cast

from kbroker.common.releases.release import find_release
from kbroker.config.keys.controller import ControllerKeys
from kbroker.config.keys.coordinator import CoordinatorKeys
from kbroker.config.keys.log import LogKeys
from kbroker.config.keys.own import OwnKeys
from kbroker.config.keys.remote import RemoteKeys
from kbroker.config.keys.security import SecurityKeys
from kbroker.config.keys.server import ServerKeys

from .definition.fixed import LISTENER_PREFIX, is_fixed_name
from .definition.key import PER_BROKER, READ_ONLY, Key, keys_of
from .definition.values import Value, text_of
from .keys import known_keys

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.common.releases.release import Release

# Keys that Kafka requires. Here they have defaults, which count as set in the properties file.
_REQUIRED = ("node.id", "process.roles", "controller.listener.names")

_MASTER_KEY = "delegation.token.master.key"  # the secret key's old name

# Keys that carry a SASL mechanism between the listener prefix and their name.
_MECHANISM_KEYS = (
    "sasl.jaas.config",
    "sasl.login.callback.handler.class",
    "sasl.login.class",
    "sasl.server.callback.handler.class",
    "connections.max.reauth.ms",
)
# The only keys that a default of the cluster may set for one listener.
LISTENER_LIMIT_KEYS = (
    "max.connections",
    "max.connection.creation.rate",
    "num.network.threads",
)


class BrokerValues(
    ServerKeys, ControllerKeys, LogKeys, CoordinatorKeys, SecurityKeys, RemoteKeys, OwnKeys
):
    """Typed values of every broker key, each valid by itself. The constructor raises ConfigError.

    The rules between keys read these. All other code gets a `BrokerConfig`, which has passed them.
    """

    def __init__(self, settings: Mapping[str, str] | None = None) -> None:
        static = dict(settings or {})
        own = OwnKeys.kbroker_release
        self.release = find_release(own.parse(static.get(own.name, own.default)))
        self.keys = broker_keys(self.release)  # without those that are kbroker's own
        for name, synonym in (("node.id", "broker.id"), ("broker.id", "node.id")):
            if name not in static and synonym in static:
                static[name] = static[synonym]
        for name in _REQUIRED:
            static.setdefault(name, text_of(BROKER_KEYS[name].default) or "")
        static.setdefault("broker.id", static["node.id"])
        if _MASTER_KEY in static and _MASTER_KEY in self.keys:
            static.setdefault("delegation.token.secret.key", static[_MASTER_KEY])
        self.static = static  # the properties file, plus the required keys
        self.dynamic_defaults: Mapping[str, str] = {}
        self.dynamic: Mapping[str, str] = {}
        self.updates = 0  # number of dynamic updates applied
        self.names_read: set[str] = set()  # by the security settings of listeners
        self._texts = static
        self._values = self._parse_all(static)

    def resolve[T: Value](self, key: Key[T]) -> T:
        return cast("T", self._values.get(key.name, self.keys.get(key.name, key).default))

    def value(self, name: str) -> Value:
        """Return the value of a key by name. One of a later release has its default."""
        return self.resolve(self.keys.get(name) or BROKER_KEYS[name])

    def for_listener[T: Value](self, listener: str, key: Key[T]) -> T:
        """Return a listener's `listener.name.NAME.KEY` override, or else the key's value."""
        own = f"{LISTENER_PREFIX}{listener.lower()}.{key.name}"
        return cast("T", self._values[own]) if own in self._values else self.resolve(key)

    def text(self, name: str) -> str | None:
        """Return the text that a known or unknown key is set to, or None if it is unset."""
        return self._texts.get(name)

    @staticmethod
    def is_required(name: str) -> bool:
        """Return True if Kafka has no default for the key."""
        return name in _REQUIRED

    @property
    def is_strict(self) -> bool:
        """The value of kbroker.strict if it is set, and otherwise whether there is chaos."""
        is_set = OwnKeys.kbroker_strict.name in self._texts
        return self.kbroker_strict if is_set else self.kbroker_chaos is not None

    @property
    def is_checked(self) -> bool:
        """Whether the checker runs, which a drill implies."""
        return self.kbroker_check or self.kbroker_drill is not None

    @property
    def set_names(self) -> tuple[str, ...]:
        """Every key that is set, statically or dynamically, known or not."""
        return tuple(self._texts)

    @property
    def unknown(self) -> tuple[str, ...]:
        """Keys of the properties file that the release does not know."""
        return tuple(name for name in self.static if self.find_key(name) is None)

    @property
    def without_effect(self) -> tuple[str, ...]:
        """Keys of the properties file that Kafka knows and that change nothing here."""
        return tuple(
            name
            for name, text in self.static.items()
            if (key := self.find_key(name)) is not None
            and not key.has_effect
            and self._values.get(name, text) != key.default
        )

    def update_dynamic(self, defaults: Mapping[str, str], own: Mapping[str, str]) -> frozenset[str]:
        """Apply dynamic values and return the changed keys, including per-listener ones.

        Values of fixed keys are left out. Raises ConfigError, changing nothing, if a value is
        invalid.
        """
        defaults, own = (
            {name: text for name, text in layer.items() if not self.is_fixed(name)}
            for layer in (defaults, own)
        )
        texts = dict(self.static)
        for layer in (defaults, own):
            for name in layer:
                # A dynamic value wins over the static values of its synonyms too.
                for synonym in self.synonyms(name, match_listener=False):
                    texts.pop(synonym, None)
            texts.update(layer)
        values = self._parse_all(texts)
        changed = frozenset(
            name
            for name in {**values, **self._values}
            if values.get(name, _NOT_SET) != self._values.get(name, _NOT_SET)
        )
        self._texts, self._values = texts, values
        self.dynamic_defaults, self.dynamic = defaults, own
        self.updates += 1
        for name in sorted(changed):
            if name in BROKER_KEYS:
                self.__dict__.pop(BROKER_KEYS[name].attribute, None)
        return changed

    def find_key(self, name: str) -> Key[Value] | None:
        """Return the definition of `name`, or of its base key if it is per-listener."""
        key = self.keys.get(name) or OWN_KEYS.get(name)
        if key is None and name.startswith(LISTENER_PREFIX):
            key = self.keys.get(_base_name(name))
        return key

    def synonyms(self, name: str, *, match_listener: bool = True) -> tuple[str, ...]:
        """Return the keys that are read for `name`, in order of precedence.

        Source: DynamicBrokerConfig.brokerConfigSynonyms.
        """
        key = self.keys.get(name)
        if key is not None:
            return tuple(synonym.name for synonym in key.synonyms) or (name,)
        if match_listener and name.startswith(LISTENER_PREFIX):
            return (name, _base_name(name))
        return (name,)

    def is_dynamic(self, name: str) -> bool:
        """Return True if the key can be set while the broker runs."""
        key = self.keys.get(name)
        return key is not None and key.scope is not READ_ONLY

    def is_per_broker(self, name: str) -> bool:
        """Return True if a dynamic value of the key cannot be a default of the cluster."""
        if name.startswith(LISTENER_PREFIX):
            _, dot, base = name.removeprefix(LISTENER_PREFIX).partition(".")
            return bool(dot) and base not in LISTENER_LIMIT_KEYS
        return name in self.keys and self.keys[name].scope is PER_BROKER

    def is_fixed(self, name: str) -> bool:
        """Return True if a dynamic value of the key is refused, and a stored one ignored."""
        return is_fixed_name(name, self.keys)

    def _parse_all(self, texts: Mapping[str, str]) -> dict[str, Value]:
        return {
            name: key.parse(text)
            for name, text in texts.items()
            if (key := self.find_key(name)) is not None
        }


OWN_KEYS = keys_of(OwnKeys)
BROKER_KEYS = {  # of the newest release
    name: key for name, key in keys_of(BrokerValues).items() if name not in OWN_KEYS
}
_NOT_SET = object()


@cache
def broker_keys(release: Release) -> Mapping[str, Key[Value]]:
    """Return the broker keys that a release has."""
    return known_keys(BROKER_KEYS, release, "BROKER")


def is_broker_key(name: str) -> bool:
    """Return True if the newest release has the key, with or without a listener prefix."""
    return name in BROKER_KEYS or (
        name.startswith(LISTENER_PREFIX) and _base_name(name) in BROKER_KEYS
    )


def _base_name(name: str) -> str:
    """Extract KEY from `listener.name.NAME.[MECHANISM.]KEY`."""
    _, _, base = name.removeprefix(LISTENER_PREFIX).partition(".")
    return next((key for key in _MECHANISM_KEYS if base.endswith(key)), base)
