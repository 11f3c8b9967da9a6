"""Classifies unknown keys: from older Kafka releases, for plugins, or mistakes.

A mistake fails startup, because otherwise the setting would be silently ignored.
"""

import re
from typing import TYPE_CHECKING

from kbroker.config.keys.client import CLIENT_KEYS
from kbroker.config.keys.removed import FORMER_KEYS

from .broker_values import LISTENER_LIMIT_KEYS, OWN_KEYS, is_broker_key
from .definition.fixed import ALLOW_WITHOUT_ACL, LISTENER_PREFIX, SUPER_USERS
from .definition.values import ConfigType
from .errors import ConfigError
from .keys.quotas import QUOTA_KEYS
from .likeness import meant, nearest
from .parsers.listeners import listener_names

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from .broker import BrokerConfig

# Keys that Kafka's own plugins, and the most common others, read from a broker's configuration.
_PLUGIN_KEYS = (SUPER_USERS, ALLOW_WITHOUT_ACL)
_PLUGIN_PREFIXES = (
    *("config.providers.", "rsm.config.", "rlmm.config.", "listener.name."),
    *("confluent.", "cruise.control.", "strimzi.", "kafka.", "metrics.jmx.", "com.", "io.", "org."),
)
_PROVIDERS = "config.providers"  # every release reads it, also one that does not list it
# Where one of these names a class, unknown keys may be that class's.
_PLUGIN_CLASSES = (
    *("alter.config.policy.class.name", "client.quota.callback.class"),
    *("create.topic.policy.class.name", "kafka.metrics.reporters", "metric.reporters"),
    *("principal.builder.class", "security.providers"),
    *("remote.log.storage.manager.class.name", "remote.log.metadata.manager.class.name"),
    *("ssl.engine.factory.class",),
)


def is_known(name: str) -> bool:
    """Return True if kbroker, any Kafka release or a bundled plugin knows the key."""
    return is_broker_key(name) or any(
        name in keys for keys in (OWN_KEYS, FORMER_KEYS, QUOTA_KEYS, _PLUGIN_KEYS)
    )


def is_of_plugin(name: str) -> bool:
    """Return True if the key has a known plugin prefix."""
    return name.startswith(_PLUGIN_PREFIXES)


def _stray_names(config: BrokerConfig) -> set[str]:
    """Return the unknown keys that may be a part of a secret, and so must not be shown."""
    stray, is_secret_missing = set(), False
    for name, text in config.static.items():
        if not is_known(name) and (
            (is_secret_missing and not nearest(name)) or _is_stray(name, text)
        ):
            stray.add(name)
        key = config.find_key(name)
        is_secret_missing = not text and key is not None and key.type is ConfigType.PASSWORD
    return stray


def _is_stray(name: str, text: str) -> bool:
    """Return True if an unknown key looks like a line of a value, or lacks "=" before a secret."""
    if not text and re.search(r"\.(password|secret\.key).", name):
        return True
    if name in CLIENT_KEYS or re.fullmatch(r"[a-z0-9_-]+(\.[a-z0-9_-]+)+", name):
        return False
    # Base64 may end in "=", which separates it from an empty value.
    return not (text.strip("=") and re.fullmatch(r"[\w.-]+", name)) and not nearest(name)


def check_names(config: BrokerConfig) -> None:
    """Raise ConfigError for a mistaken key, with the most similar key and without its value."""
    has_plugins = bool(_provider_prefixes(config)) or any(
        config.value(name) != config.keys[name].default for name in _PLUGIN_CLASSES
    )
    has_broken_pem = "-----END" in config.static
    place, stray = "the first line", _stray_names(config)
    for name in config.static:
        if is_known(name):
            place = f"a line after {name}"
            continue
        near = nearest(name)
        if not near and (is_of_plugin(name) or (has_plugins and not has_broken_pem)):
            continue
        if name in stray:
            raise ConfigError(
                f"Invalid configuration: {place} sets no known key. It is not shown, since it may "
                "be a secret. If a value has several lines, end all but the last with a backslash."
            )
        if name in CLIENT_KEYS:
            why = "this key is for clients, and no broker uses it"
        else:
            why = "; ".join(filter(None, ("no Kafka has this key", meant(near))))
        raise ConfigError(f"Unknown configuration key {name}: {why}")


def without_mistakes(keys: Mapping[str, str]) -> tuple[dict[str, str], list[str]]:
    """Leave out the keys that `check_names` may refuse, and describe them without their values.

    A mistake in one of kbroker's own keys stays, since it was not written for Apache Kafka.
    """
    kept, skipped = {}, []
    for name, text in keys.items():
        if is_known(name) or name.startswith("kbroker."):
            kept[name] = text
        elif not text or _is_stray(name, text):
            skipped.append("[hidden]")
        elif near := nearest(name):
            skipped.append(f"{name} ({meant(near)})")
        elif is_of_plugin(name):
            kept[name] = text
        else:
            skipped.append(name)
    return kept, list(dict.fromkeys(skipped))


def _provider_prefixes(config: BrokerConfig) -> tuple[str, ...]:
    """Return how the keys of each named config provider begin."""
    names = map(str.strip, config.static.get(_PROVIDERS, "").split(","))
    return tuple(f"{_PROVIDERS}.{name}." for name in names if name)


def notice(config: BrokerConfig) -> str | None:
    """Return a sentence that lists the settings without effect, or None if there are none.

    Call it once the listeners have read their security settings.
    """
    parts = [f"{what}: {', '.join(sorted(names))}" for what, names in _ignored(config) if names]
    return f"these settings have no effect: {'; '.join(parts)}" if parts else None


def _ignored(config: BrokerConfig) -> Iterator[tuple[str, list[str]]]:
    used = _PLUGIN_KEYS if config.authorizer_class_name else ()
    unknown = [name for name in config.unknown if name not in (*used, _PROVIDERS)]
    provider_prefixes = _provider_prefixes(config)
    unknown = [name for name in unknown if not name.startswith(provider_prefixes)]
    unread = _unread_listener_keys(config)
    unknown = [name for name in unknown if name not in config.names_read and name not in unread]
    yield "keys that kbroker does not use", list(config.without_effect)
    yield "keys that no listener of this node reads", unread
    yield "keys of older Kafka releases", [name for name in unknown if name in FORMER_KEYS]
    later = [name for name in unknown if is_broker_key(name)]
    yield f"keys of Kafka releases after {config.release.name}", later
    others = [name for name in unknown if name not in FORMER_KEYS and not is_broker_key(name)]
    hidden = _stray_names(config)
    yield "keys of plugins", ["[hidden]" if name in hidden else name for name in others]


def _unread_listener_keys(config: BrokerConfig) -> list[str]:
    """List the keys that would have an effect if their prefix were one that is read."""
    prefixed = [name for name in config.static if name.startswith(LISTENER_PREFIX)]
    for listener in config.controller_listener_names:
        # A single node uses no controller listener, but the usual files and images configure one.
        prefix = f"{LISTENER_PREFIX}{listener.lower()}."
        if not any(name.startswith(prefix) for name in sorted(config.names_read)):
            prefixed = [name for name in prefixed if not name.startswith(prefix)]
    if not prefixed:
        return []
    limits = {  # which are read later, for each listener
        f"{LISTENER_PREFIX}{each.lower()}.{key}"
        for each in listener_names(config)
        for key in LISTENER_LIMIT_KEYS
    }
    endings = tuple(f".{name}" for name, key in config.keys.items() if key.has_effect)
    others = config.names_read | limits | set(config.without_effect) | _stray_names(config)
    return [name for name in prefixed if name.endswith(endings) and name not in others]
