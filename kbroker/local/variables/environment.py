"""Settings in environment variables, in the forms that the container images accept.

KAFKA_LOG_RETENTION_MS is log.retention.ms: `_` stands for a dot, `__` for an underscore and `___`
for a dash (KafkaDockerWrapper). The prefix KAFKA_CFG_, of another image, means the same as KAFKA_.
CLUSTER_ID is the cluster id for a new data directory.

If only KAFKA_ADVERTISED_LISTENERS is set, `listeners` is derived from it, as the images do.
"""

import os
import re
from typing import TYPE_CHECKING, NamedTuple

from kbroker.config.errors import ConfigError
from kbroker.config.files.image_conventions import IMAGE_CLUSTER_ID
from kbroker.config.files.listener_texts import entries, name_of
from kbroker.config.files.properties import parse_properties
from kbroker.config.keys.removed import FORMER_KEYS
from kbroker.config.likeness import meant, nearest
from kbroker.config.unknown_keys import is_known, is_of_plugin

from .image_secrets import SECRET_VARIABLES, image_settings

if TYPE_CHECKING:
    from collections.abc import Mapping

CLUSTER_ID = "CLUSTER_ID"
# The names in the images of Apache and Confluent, and in those of Bitnami.
_CLUSTER_IDS = (CLUSTER_ID, "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID")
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
_NOT_KEYS_PREFIXES = ("KAFKA_JMX_", "KAFKA_LOG4J_", "KAFKA_TOOLS_LOG4J_", "KAFKA_CREATE_TOPICS")
# These show that the environment is for Bitnami's image. `bitnami.py` reads them.
_OF_BITNAMI = re.compile(
    r"KAFKA_(CLIENT_(USERS|PASSWORDS)|(INTER_BROKER|CONTROLLER)_(USER|PASSWORD)"
    r"|CERTIFICATE_PASSWORD|TLS_(TYPE|TRUSTSTORE_FILE|(\w+_)?CLIENT_AUTH))(_FILE)?"
)
# That image has these too, but so may an application, so they must not add logins by themselves.
_MAYBE_OF_BITNAMI = re.compile(
    r"KAFKA_((BROKER|ZOOKEEPER)_(USER|PASSWORD)|ENABLE_KRAFT"
    r"|CLIENT_(LISTENER_NAME|SASL_MECHANISM)|ZOOKEEPER_(PROTOCOL|TLS_\w+))(_FILE)?"
)
# Kubernetes sets these in every pod for a service whose name begins with "kafka".
_OF_SERVICE = re.compile(r"KAFKA_(\w+_)?(SERVICE_(HOST|PORT)(_\w+)?|PORT_\d+_(TCP|UDP)(_\w+)?)")
_COMMAND = re.compile(
    r"(KAFKA_)?(HOSTNAME|PORT|RACK|BROKER_ID|NODE_ID|CONTROLLER_QUORUM_VOTERS)_COMMAND"
    r"|CUSTOM_INIT_SCRIPT"
)
# An odd number of backslashes at the end of a line.
_CONTINUATION = re.compile(r"(?<!\\)((?:\\\\)*)\\[ \t]*(?:\n[ \t]*|\Z)")


class Environment(NamedTuple):
    """The settings found in environment variables."""

    settings: dict[str, str]
    variables: dict[str, str]  # by key, the name of the variable it came from
    listeners: str | None  # derived if only advertised.listeners is set
    ignored: tuple[str, ...]  # KAFKA_* variables that name no key, with suggestions
    is_for_bitnami: bool


def read_environment(
    environment: Mapping[str, str], other_keys: Mapping[str, str] | None = None
) -> Environment:
    """Extract the broker settings from environment variables.

    An unknown key is no error, since it may belong to an application in the same container.
    `other_keys` are those that are set elsewhere. Raises ConfigError if a value is unusable.
    """
    settings: dict[str, str] = {}
    variables: dict[str, str] = {}
    ignored: list[str] = []
    is_for_bitnami = any(map(is_of_bitnami, environment))
    for variable, text in sorted(environment.items()):
        if _COMMAND.fullmatch(variable):
            ignored.append(f"{variable} (kbroker runs no commands; set the value itself)")
        elif _may_name_key(variable, text):
            prefix = _OTHER_PREFIX if variable.startswith(_OTHER_PREFIX) else _PREFIX
            key = _key(variable.removeprefix(prefix))
            if is_known(key) or is_of_plugin(key):
                settings[key], variables[key] = _value(variable, text), variable
                continue
            question = meant(tuple(prefix + _variable(near) for near in nearest(key)))
            ignored.append(f"{variable} ({question})" if question else variable)
    if not settings.get("advertised.listeners", "set").strip():  # the images unset it
        del settings["advertised.listeners"], variables["advertised.listeners"]
    for key, meant_key in _underscored({**(other_keys or {}), **settings}).items():
        if key in settings and meant_key not in settings:
            settings[meant_key], variables[meant_key] = settings.pop(key), variables.pop(key)
    for variable, key, value in image_settings(environment, settings, other_keys or {}):
        settings[key], variables[key] = value, variable
    listeners = None
    if not settings.get("listeners", "").strip():
        listeners = derived_listeners(settings.get("advertised.listeners", ""))
        if listeners is not None:
            settings.pop("listeners", None)
            variables.pop("listeners", None)
    return Environment(settings, variables, listeners, tuple(ignored), is_for_bitnami)


def configures_broker(variable: str) -> bool:
    """Return True if `serve` takes a key, topics or logins from a variable of this name."""
    if variable == "KAFKA_CREATE_TOPICS" or is_of_bitnami(variable):
        return True
    return variable.startswith(_PREFIX) and is_known(_key(variable.removeprefix(_PREFIX)))


def is_of_bitnami(variable: str) -> bool:
    """Return True if only Bitnami's image has a variable of this name."""
    return variable.startswith(_OTHER_PREFIX) or _OF_BITNAMI.fullmatch(variable) is not None


def cluster_id_from(environment: Mapping[str, str]) -> str | None:
    """Return the cluster id for a new data directory, or None if the environment implies none.

    Nodes whose quorum is set in the environment share a default, as in Apache's image.
    """
    for variable in _CLUSTER_IDS:
        if cluster_id := environment.get(variable, "").strip():
            return cluster_id
    names = (prefix + _variable(key) for prefix in (_PREFIX, _OTHER_PREFIX) for key in _QUORUM_KEYS)
    return IMAGE_CLUSTER_ID if any(environment.get(name, "").strip() for name in names) else None


def derived_listeners(advertised: str) -> str | None:
    """Derive `listeners` from advertised listeners, or return None if they are malformed.

    The names and ports are kept, but on every interface, because the advertised hosts need not be
    local.
    """
    derived = []
    for entry in entries(advertised):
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


def _may_name_key(variable: str, text: str) -> bool:
    return variable.startswith(_PREFIX) and not (
        variable in (*_NOT_KEYS, *SECRET_VARIABLES)
        or variable.startswith(_NOT_KEYS_PREFIXES)
        or _OF_BITNAMI.fullmatch(variable)
        or _MAYBE_OF_BITNAMI.fullmatch(variable)
        or _OF_SERVICE.fullmatch(variable)
        or (variable.endswith("_PORT") and text.startswith(("tcp://", "udp://")))
    )


def _underscored(keys: Mapping[str, str]) -> dict[str, str]:
    """Correct the keys of listeners whose names have an underscore that was not doubled.

    Bitnami's image does this for SASL_SSL and SASL_PLAINTEXT.
    """
    listeners = entries(keys.get("listeners") or keys.get("advertised.listeners", ""))
    names = [name_of(each).lower() for each in listeners]
    return {
        key: key.replace(name.replace("_", "."), name, 1)
        for name in ("sasl_ssl", "sasl_plaintext")
        if name in names and "sasl" not in names
        for key in keys
        if key.startswith(f"listener.name.{name.replace('_', '.')}.")
    }


def _value(variable: str, text: str) -> str:
    """Read a value as from the properties file into which the images write it.

    There, a line that does not end in a backslash ends the value, and the rest is lost. Here the
    rest is kept.
    """
    if re.search(r"_\{\w+_COMMAND\}", text):
        raise ConfigError(f"{variable}: kbroker runs no commands. Write out the value of _{{...}}.")
    if os.path.splitdrive(text)[0].endswith(":") and os.path.isabs(text):
        return text  # a path of Windows, whose backslashes are no escapes
    lines = text.replace("\r\n", "\n").replace("\r", "\n").split("\n")
    while len(lines) > 1 and lines[-1].lstrip()[:1] in ("", "#"):
        lines.pop()
    block = "\n".join(lines)
    if len(lines) > 1:
        block, continuations = _CONTINUATION.subn(r"\1", block)
        if not continuations:
            return block
    try:
        return parse_properties("value=" + block.replace("\n", "\\n"))["value"]
    except ConfigError as error:
        raise ConfigError(f"{variable}: {error}") from None
