"""Settings in environment variables, in the forms that the container images accept.

KAFKA_LOG_RETENTION_MS is log.retention.ms: `_` stands for a dot, `__` for an underscore and `___`
for a dash (KafkaDockerWrapper). The prefix KAFKA_CFG_, of another image, means the same as KAFKA_.
CLUSTER_ID is the cluster id for a new data directory.

If only KAFKA_ADVERTISED_LISTENERS is set, `listeners` is derived from it, as the images do.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from kbroker.config.keys.former import FORMER_KEYS

from .image_secrets import SECRET_VARIABLES, image_settings
from .likeness import meant, nearest
from .names import is_known, is_of_plugin
from .properties import parse_properties

if TYPE_CHECKING:
    from collections.abc import Mapping

CLUSTER_ID = "CLUSTER_ID"
# The names in the images of Apache and Confluent, and in those of Bitnami.
_CLUSTER_IDS = (CLUSTER_ID, "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID")
IMAGE_CLUSTER_ID = "5L6g3nShT-eMCtK--X86sw"  # the default of Apache's image
_QUORUM_KEYS = ("controller.quorum.voters", "controller.quorum.bootstrap.servers")
_PREFIX = "KAFKA_"
_EVERY_IPV4, _EVERY_IPV6 = "0.0.0.0", "[::]"  # the latter covers IPv4 too
_OTHER_PREFIX = "KAFKA_CFG_"
# Variables for the images' scripts, JVMs and clients, not for the broker.
_NOT_KEYS = (
    *("KAFKA_BOOTSTRAP_SERVERS", *_CLUSTER_IDS, "KAFKA_DEBUG", "KAFKA_GC_LOG_OPTS"),
    *("KAFKA_HEAP_OPTS", "KAFKA_HOME", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_OPTS", "KAFKA_VERSION"),
)
_CAPITALS = {key.lower(): key for key in sorted(FORMER_KEYS) if key != key.lower()}
_NOT_KEYS_PREFIXES = ("KAFKA_JMX_", "KAFKA_LOG4J_", "KAFKA_TOOLS_LOG4J_")


class Environment(NamedTuple):
    """The settings found in environment variables."""

    settings: dict[str, str]
    variables: dict[str, str]  # by key, the name of the variable it came from
    listeners: str | None  # derived if only advertised.listeners is set
    ignored: tuple[str, ...]  # KAFKA_* variables that name no key, with suggestions


def read_environment(environment: Mapping[str, str]) -> Environment:
    """Extract the broker settings from environment variables.

    An unknown key is no error, since it may belong to an application in the same container. Raises
    ConfigError if a value is not valid properties-file text.
    """
    settings: dict[str, str] = {}
    variables: dict[str, str] = {}
    ignored: list[str] = []
    for variable, text in sorted(environment.items()):
        if not variable.startswith(_PREFIX) or variable in _NOT_KEYS:
            continue
        if variable.startswith(_NOT_KEYS_PREFIXES) or variable in SECRET_VARIABLES:
            continue
        prefix = _OTHER_PREFIX if variable.startswith(_OTHER_PREFIX) else _PREFIX
        key = _key(variable.removeprefix(prefix))
        if is_known(key) or is_of_plugin(key):
            settings[key] = _value(text)
            variables[key] = variable
            continue
        question = meant(tuple(prefix + _variable(near) for near in nearest(key)))
        ignored.append(f"{variable} ({question})" if question else variable)
    for variable, key, value in image_settings(environment):
        settings[key], variables[key] = value, variable
    listeners = None
    if not settings.get("listeners", "").strip():
        listeners = derived_listeners(settings.get("advertised.listeners", ""))
        if listeners is not None:
            settings.pop("listeners", None)
            variables.pop("listeners", None)
    return Environment(settings, variables, listeners, tuple(ignored))


def cluster_id_from(environment: Mapping[str, str]) -> str | None:
    """Return the cluster id for a new data directory, or None if the environment implies none.

    Nodes whose quorum is set in the environment share a default, as in Apache's image.
    """
    for variable in _CLUSTER_IDS:
        if environment.get(variable):
            return environment[variable]
    settings = read_environment(environment).settings
    return IMAGE_CLUSTER_ID if any(settings.get(key) for key in _QUORUM_KEYS) else None


def derived_listeners(advertised: str) -> str | None:
    """Derive `listeners` from advertised listeners, or return None if they are malformed.

    The names and ports are kept, but on every interface, because the advertised hosts need not be
    local.
    """
    derived = []
    for entry in filter(None, (part.strip() for part in advertised.split(","))):
        name, separator, address = entry.partition("://")
        host, colon, port = address.rpartition(":")
        if not (separator and colon):
            return None
        derived.append(f"{name}://{_EVERY_IPV6 if host.startswith('[') else _EVERY_IPV4}:{port}")
    return ",".join(derived) or None


def _key(name: str) -> str:
    key = name.lower().replace("_", ".").replace("...", "-").replace("..", "_")
    return _CAPITALS.get(key, key)


def _variable(key: str) -> str:
    return key.replace("_", "__").replace("-", "___").replace(".", "_").upper()


def _value(text: str) -> str:
    """Process a value's escapes, since the image would write it into a properties file."""
    if "\n" in text or "\r" in text:
        return text
    return parse_properties("value=" + text)["value"]
