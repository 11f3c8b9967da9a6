"""Turns the values of an options file, or of `drill()`, into the texts of a command line."""

import os
from collections.abc import Iterator, Mapping

from kbroker.harness.control.errors import InvalidArgument
from kbroker.system import commands


def flat(table: Mapping[str, object]) -> Iterator[tuple[str, object]]:
    """Flatten nested tables to dotted keys, since TOML reads `num.partitions = 3` as a table."""
    for key, value in table.items():
        if isinstance(value, Mapping):
            yield from ((f"{key}.{inner}", each) for inner, each in flat(value))
        else:
            yield key, value


def text_of(key: str, value: object) -> str:
    """Return a single value as it would be typed on a command line. Raises InvalidArgument."""
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, os.PathLike):
        return os.fsdecode(value)
    if not isinstance(value, str | int | float):
        raise InvalidArgument(f"{key} must have texts or numbers.")
    return str(value)


def command_of(value: object) -> list[str]:
    """Return the words of a command, which is a text or a list. Raises InvalidArgument."""
    try:
        words = commands.split(value) if isinstance(value, str) else value
    except ValueError as error:
        raise InvalidArgument(f"command: {error}.") from error
    if not isinstance(words, list | tuple):
        raise InvalidArgument("command must be a text or a list of words.")
    return [text_of("command", each) for each in words]
