"""Parses the topics and addresses that users give to commands and to `kbroker.testing`."""

import os
from typing import NamedTuple

PORT_MAX = 65535
PARTITION_COUNT_MAX = 2**31 - 1  # the protocol's limit


class UserError(Exception):
    """An error that the user can fix. Shown as one sentence, with exit status 1."""


def whole_number(text: str, maximum: int) -> int | None:
    """Parse a string of digits. Return None if it is invalid or exceeds `maximum`."""
    if not (text.isascii() and text.isdigit()):
        return None
    digits = text.lstrip("0") or "0"
    # Python refuses to parse numbers with thousands of digits.
    number = int(digits) if len(digits) <= len(str(maximum)) else maximum + 1
    return number if number <= maximum else None


class TopicArgument(NamedTuple):
    """A parsed NAME[:PARTITIONS[:KEY=VALUE,...]]. None partitions means num.partitions."""

    name: str
    partitions: int | None
    configs: dict[str, str]


def parse_topic(text: str, where: str = "--topic") -> TopicArgument:
    where = f"{where} {text}".lstrip()
    name, _, rest = text.partition(":")
    count, _, settings = rest.partition(":")
    if not name:
        raise UserError(f"{where}: the topic name is missing. Expected NAME:PARTITIONS.")
    partitions = None
    if count:
        partitions = whole_number(count, PARTITION_COUNT_MAX)
        if not partitions:
            raise UserError(f"{where}: {count!r} is not a valid number of partitions.")
    return TopicArgument(name, partitions, parse_configs(settings, where))


def parse_configs(text: str, where: str) -> dict[str, str]:
    """Parse KEY=VALUE,... A part without `=` continues a value, as in cleanup.policy=a,b."""
    configs: dict[str, str] = {}
    last = None
    for part in text.split(",") if text else []:
        key, equals, value = part.partition("=")
        if equals and key:
            configs[key] = value
            last = key
        elif last is not None and not equals:
            configs[last] += "," + part
        else:
            raise UserError(f"{where}: {part!r} is not of the form KEY=VALUE.")
    return configs


def parse_address(text: str, option: str) -> tuple[str, int]:
    """Parse HOST:PORT, [IPV6]:PORT, or :PORT for every interface, after an optional PLAINTEXT://.

    Raises UserError for anything else.
    """
    protocol, _, address = text.rpartition("://")
    if protocol.upper() not in ("", "PLAINTEXT"):
        raise UserError(f"{option} {text}: expected HOST:PORT, without {protocol}://.")
    host, colon, port = address.rpartition(":")
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    elif ":" in host:
        raise UserError(f"{option} {text}: an IPv6 address must be in brackets, as in [::1]:9092.")
    number = whole_number(port, PORT_MAX) if colon else None
    if number is None:
        raise UserError(f"{option} {text}: expected HOST:PORT.")
    return host, number


def address_text(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def setting_text(key: str, value: object) -> str:
    """Return a value as a properties file has it. Raises UserError for other types."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, str | int | float):
        return str(value)
    if isinstance(value, os.PathLike):
        return os.fsdecode(value)
    raise UserError(f"{key}={value!r}: use a string, a number, True, False or a path.")
