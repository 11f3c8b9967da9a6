"""The configuration files that Kafka's distribution has, which commands name and scripts edit.

The first line of each says which stock settings it was written with. So a file is recognized after
a script has copied or edited it, and the edits can be told from the stock settings.
"""

import os
from typing import TYPE_CHECKING, Final

from kbroker.config.files.listener_texts import VOTERS, entries, name_of
from kbroker.config.files.properties import load_properties, properties_text
from kbroker.local.variables.single_node import ONE_REPLICA

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

_MARK: Final = "# Stock settings of the kbroker image: "
_SERVERS: Final = "controller.quorum.bootstrap.servers"
_ADVERTISED: Final = "advertised.listeners"
_NODE: Final = {
    "process.roles": "broker,controller",
    "node.id": "1",
    "listeners": "PLAINTEXT://:9092,CONTROLLER://:9093",
    _ADVERTISED: "PLAINTEXT://localhost:9092",
    "inter.broker.listener.name": "PLAINTEXT",
    "controller.listener.names": "CONTROLLER",
    "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,"
    "SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL",
}
_OF_ZOOKEEPER: Final = frozenset(("zookeeper.connect", "broker.id"))
_NODE_KEYS: Final = frozenset((*_NODE, VOTERS, _SERVERS, "security.inter.broker.protocol"))
_LOGS: Final = {"num.partitions": "1", "log.retention.hours": "168", **ONE_REPLICA}
_COMBINED: Final = _NODE | _LOGS | {"log.dirs": "/tmp/kraft-combined-logs"}
_SETTINGS: Final[dict[str, dict[str, str]]] = {
    "single node": _COMBINED | {_SERVERS: "localhost:9093"},  # as in Kafka 4
    "single voter": _COMBINED | {VOTERS: "1@localhost:9093"},  # as in Kafka 3
    "broker": _COMBINED
    | {"process.roles": "broker", "node.id": "2", _SERVERS: "localhost:9093"}
    | {"listeners": "PLAINTEXT://localhost:9092", "log.dirs": "/tmp/kraft-broker-logs"},
    "controller": _LOGS
    | {"process.roles": "controller", "node.id": "1", _SERVERS: "localhost:9093"}
    | {"listeners": "CONTROLLER://:9093", "controller.listener.names": "CONTROLLER"}
    | {"log.dirs": "/tmp/kraft-controller-logs"},
    "producer": {"bootstrap.servers": "localhost:9092"},
    "consumer": {"bootstrap.servers": "localhost:9092", "group.id": "test-consumer-group"},
    "zookeeper": {"clientPort": "2181"},
    "none": {},
}
_NAMES: Final = {
    "server": "single node",
    "kraft/server": "single voter",
    "kraft/broker": "broker",
    "kraft/controller": "controller",
    **{kind: kind for kind in ("broker", "controller", "producer", "consumer", "zookeeper")},
}


def install(root: str) -> None:
    """Write the stock files into the image's file system at `root`."""
    for path, kind in _files():
        os.makedirs(os.path.dirname(root + path), exist_ok=True)
        with open(root + path, "w", encoding="utf-8", newline="") as file:
            file.write(f"{_MARK}{kind}\n{properties_text(_SETTINGS[kind])}")


def _files() -> Iterator[tuple[str, str]]:
    for directory in ("/opt/kafka/config", "/etc/kafka", "/opt/bitnami/kafka/config"):
        for name, kind in _NAMES.items():
            # Bitnami's image writes this file from the variables, which the broker reads itself.
            is_generated = name == "server" and "bitnami" in directory
            yield f"{directory}/{name}.properties", "none" if is_generated else kind
    yield "/etc/kafka/docker/server.properties", "single node"


def stock_settings(path: str) -> dict[str, str] | None:
    """Return the settings that a file had in the image, or None if it is no stock file."""
    if not os.path.isfile(path):
        return None  # a pipe can be read only once
    try:
        with open(path, encoding="latin-1") as file:
            line = file.readline(200)
    except OSError:
        return None  # whoever loads it reports the error
    return _SETTINGS.get(line.removeprefix(_MARK).strip()) if line.startswith(_MARK) else None


def edits(path: str) -> dict[str, str]:
    """Return the keys of a file that are not stock settings. Raises ConfigError."""
    stock = stock_settings(path) or {}
    return {key: text for key, text in load_properties(path).items() if stock.get(key) != text}


def stock_keys(
    path: str, of_variables: Mapping[str, str], overrides: Mapping[str, str]
) -> dict[str, str]:
    """Return the keys of a stock file, without its single node if another one is described.

    A mix of both would contradict itself in its ids or listeners. Raises ConfigError.
    """
    keys, edited = load_properties(path), edits(path)
    if keys.get("process.roles") != _NODE["process.roles"]:
        return keys
    names = {*map(name_of, entries(of_variables.get(_ADVERTISED, "")))}
    in_variables = (_NODE_KEYS - {_ADVERTISED}) & {*of_variables} or names - {"PLAINTEXT"}
    for_zookeeper = _OF_ZOOKEEPER & {*of_variables, *overrides, *edited}
    if for_zookeeper or (in_variables and not _NODE_KEYS & {*edited}):
        of_node = {*_NODE_KEYS, "log.dirs"} - {*edited}
        return {key: text for key, text in keys.items() if key not in of_node}
    return keys
