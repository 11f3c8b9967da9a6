"""Reads the options of `kbroker drill` from a TOML file, whose keys are the options' names."""

from __future__ import annotations

import shlex
import tomllib
from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError
from kbroker.common.text_files import read_text
from kbroker.harness.control.errors import unknown

from .shared.arguments import Parser

if TYPE_CHECKING:
    import argparse
    from collections.abc import Callable, Iterator, Mapping


def with_file(
    given: argparse.Namespace, add_arguments: Callable[[argparse.ArgumentParser], None]
) -> argparse.Namespace:
    """Return the options of the file under those of the command line. Raises UserError.

    Options that can be repeated add up, except that --only and the command replace the file's.
    """
    path, parser = given.options, Parser(prog="kbroker drill")
    add_arguments(parser)
    try:
        table = tomllib.loads(read_text(path, "--options").replace("\r\n", "\n"))
    except tomllib.TOMLDecodeError as error:
        raise UserError(f"--options {path} is not TOML: {error}.") from error
    try:
        merged = parser.parse_args(list(_words(table, parser)))
    except UserError as error:
        raise UserError(f"--options {path}: {error}") from error
    defaults = vars(parser.parse_args([]))
    for name, value in vars(given).items():
        if value != defaults[name] and value != ["--"]:
            adds_up = isinstance(value, list) and name not in ("only", "command")
            setattr(merged, name, [*(getattr(merged, name) or ()), *value] if adds_up else value)
    return merged


def _words(table: Mapping[str, object], parser: argparse.ArgumentParser) -> Iterator[str]:
    # argparse has no public way to list the options of a parser.
    known = {each[2:] for each in parser._option_string_actions if each.startswith("--")}
    known = known - {"help", "options", "example"} | {"command"}
    for key, value in table.items():
        name = key.replace("_", "-")
        if name not in known:
            raise unknown("option", key, sorted(known))
        if name != "command":
            yield from _option(name, value)
    command = table.get("command", [])
    try:
        words = shlex.split(command) if isinstance(command, str) else command
    except ValueError as error:
        raise UserError(f"command: {error}.") from error
    if not isinstance(words, list):
        raise UserError("command must be a text or a list of words.")
    yield from ["--", *(_text("command", each) for each in words)] if words else []


def _option(name: str, value: object) -> Iterator[str]:
    if isinstance(value, bool):
        yield from [f"--{name}"] if value else []
    elif isinstance(value, dict):
        yield from (f"--{name}={key}={_text(name, each)}" for key, each in _flat(value))
    else:
        values = value if isinstance(value, list) else [value]
        yield from (f"--{name}={_text(name, each)}" for each in values)


def _flat(table: Mapping[str, object]) -> Iterator[tuple[str, object]]:
    """Yield the keys with their dots again, which TOML takes for tables: num.partitions = 3."""
    for key, value in table.items():
        if isinstance(value, dict):
            yield from ((f"{key}.{inner}", each) for inner, each in _flat(value))
        else:
            yield key, value


def _text(name: str, value: object) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    if not isinstance(value, str | int | float):
        raise UserError(f"{name} must have texts or numbers.")
    return str(value)
