"""Checks the topics, settings and port that a test asks for, and converts them to text."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from typing import TypeAlias

from kbroker.local.cluster.layout import Ports
from kbroker.local.inputs import PORT_MAX, UserError

# A list of NAME[:PARTITIONS[:KEY=VALUE,...]], or the number of partitions by name.
Topics: TypeAlias = Sequence[str] | Mapping[str, int]
Settings: TypeAlias = Mapping[str, str | int | float | bool | os.PathLike[str]]


def topic_texts(topics: Topics) -> list[str]:
    """Return each topic as NAME[:PARTITIONS[:KEY=VALUE,...]]. Raises UserError for other types."""
    if isinstance(topics, str):  # a sequence too, whose letters would be the topics
        raise UserError(f"topics={topics!r} is not a list. Use [{topics!r}].")
    names = list(topics)
    for name in names:
        if not isinstance(name, str):
            raise UserError(f"{name!r} is not a topic. Use ['orders:3'] or {{'orders': 3}}.")
    if isinstance(topics, Mapping):
        return [f"{name}:{partitions}" for name, partitions in topics.items()]
    return names


def setting_texts(settings: Settings | None) -> dict[str, str]:
    """Return the values as a properties file has them. Raises UserError for other types."""
    return {key: _text(key, value) for key, value in (settings or {}).items()}


def check_port(port: int) -> None:
    """Raise UserError unless `port` is a port number or 0."""
    if type(port) is not int or not 0 <= port <= PORT_MAX:
        raise UserError(f"port={port!r} is not a whole number from 0 to {PORT_MAX}.")


def fixed_ports(first: int, nodes: int) -> list[Ports]:
    """Return the ports of nodes that begin at `first`. Raises UserError if they do not all fit."""
    ports = [Ports(each, each + 1) for each in range(first, first + nodes * 10, 10)]
    if ports[-1].controllers > PORT_MAX:
        raise UserError(f"port {first}: the last node would need port {ports[-1].controllers}.")
    return ports


def _text(key: str, value: object) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, str | int | float):
        return str(value)
    if isinstance(value, os.PathLike):
        return os.fsdecode(value)
    raise UserError(f"{key}={value!r}: use a string, a number, True, False or a path.")
