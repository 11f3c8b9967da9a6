"""Reads the options of `kbroker drill` from a TOML file, whose keys are the options' names."""

import argparse
import re
import tomllib
from typing import TYPE_CHECKING, Any, Final

from kbroker.common.inputs import UserError
from kbroker.common.text_files import read_text
from kbroker.drills.accepting.tables import TABLES, read_accepted, read_kept
from kbroker.drills.options import DECLARED
from kbroker.drills.options.reading import SERVICE_KEYS, names_in, service_texts
from kbroker.drills.options.tables import command_of, flat, text_of
from kbroker.harness.control.errors import unknown

from .shared.hosting.companions import ALLOW_KEY
from .shared.options.arguments import Parser, option_names

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

_TABLES: Final = ("set", *(each.flag[2:] for each in DECLARED.values() if each.form == "pairs"))
# Values that show a key to be meant for its table, even if an option has the same name.
_OWN_VALUES: Final = {"env": r"\{[\w.]+\}", "link": r"\S+:[0-9]+"}


class SingleValue(argparse.Action):
    """An argparse action that refuses a second, different value instead of keeping the last."""

    def __call__(self, _: Any, namespace: Any, value: Any, option: Any = None) -> None:
        if option is not None and getattr(namespace, self.dest) not in (self.default, value):
            advice = " Join the commands with &&." if self.metavar == "SHELL" else ""
            raise UserError(f"{option} takes only one value, but has several.{advice}")
        setattr(namespace, self.dest, value)


def with_file(
    given: argparse.Namespace, add_arguments: Callable[[argparse.ArgumentParser], None]
) -> argparse.Namespace:
    """Merge the options file with the command line, which takes precedence. Raises UserError.

    Options that can be given several times add up, except that --only and the command replace the
    file's, and --services replaces a key of a service. --only also cancels the file's shard, or the
    command that reruns a failure could skip it.
    """
    path, parser = given.options, Parser(prog="kbroker drill")
    add_arguments(parser)
    text = read_text(path, "--options").replace("\r\n", "\n")
    try:
        table = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise UserError(f"--options {path} is not TOML: {error}.") from error
    try:
        known = _names(parser)
        _check_places(table, known)
        accept, keep = (table.pop(each, []) for each in TABLES)
        merged = parser.parse_args(list(_words(table, known)))
        _check_keys(merged)
        if merged.services and table.get("service") is False:
            raise UserError("service cannot be false in a file with [services].")
        _merge(merged, given, vars(parser.parse_args([])))
        names = names_in(vars(merged))
        merged.accepted, merged.kept = read_accepted(accept, *names), read_kept(keep, *names)
    except UserError as error:
        raise UserError(f"--options {path}: {error}") from error
    return merged


def _merge(
    merged: argparse.Namespace, given: argparse.Namespace, defaults: Mapping[str, object]
) -> None:
    keys = {each.partition("=")[0] for each in given.services}
    merged.services = [each for each in merged.services if each.partition("=")[0] not in keys]
    if given.only:
        merged.shard = None
    allowed = [each for each in merged.set if each.startswith(f"{ALLOW_KEY}=")]
    start = f"{allowed[-1]}," if allowed else f"{ALLOW_KEY}="
    settings = [each.replace(f"{ALLOW_KEY}=", start, 1) for each in given.set]
    for name, value in (vars(given) | {"set": settings}).items():
        if value != defaults[name] and value != ["--"]:
            adds_up = isinstance(value, list) and name not in ("only", "command")
            setattr(merged, name, [*(getattr(merged, name) or ()), *value] if adds_up else value)


def _names(parser: argparse.ArgumentParser) -> set[str]:
    known = {each[2:] for each in option_names(parser) if each.startswith("--")}
    return known - {"help", "options", "example"} | {"command"}


def _check_places(table: Mapping[str, Any], known: set[str]) -> None:
    """Raise UserError for an option below a table's header, which TOML puts into that table."""
    for name, value in table.items():
        if name in _TABLES:
            _check_table([name], value, known)
        elif name == "services" and isinstance(value, dict):
            _check_services(value, known)
        elif name in TABLES and isinstance(value, list):
            for entry in (each for each in value if isinstance(each, dict)):
                # An accepted failure has a key named service too, whose value is a name.
                own = set() if isinstance(entry.get("service"), bool) else {"service"}
                _check_table([f"[{name}]"], entry, known - own)


def _check_services(tables: Mapping[str, object], known: set[str]) -> None:
    shared = known - {*SERVICE_KEYS}
    for name, table in tables.items():
        if not isinstance(table, dict):
            _check_table(["services"], {name: table}, shared)
            continue
        _check_table(["services", name], table, shared)
        for key, entries in table.items():
            # A link to a service usually has that service's name.
            own = {*tables} if key == "link" else set()
            _check_table(["services", name, key], entries, known - own)


def _check_table(names: Sequence[str], entries: object, known: set[str]) -> None:
    for key, value in entries.items() if isinstance(entries, dict) else ():
        option = key.replace("_", "-")
        is_option = option in known and (option in _TABLES or not isinstance(value, dict))
        if is_option and not re.fullmatch(_OWN_VALUES.get(names[-1], "(?!)"), str(value)):
            above = "that header" if names[2:] and option in SERVICE_KEYS else "the first table"
            as_list = f', or write {names[-1]} = ["{key}=..."] if it belongs there'
            raise UserError(
                f"{key} is an option, but TOML reads it as a part of [{'.'.join(names)}]. "
                f"Move it above {above}{as_list if names[-1] in _TABLES else ''}."
            )


def _check_keys(options: argparse.Namespace) -> None:
    """Raise UserError if --env or --set gives one key two different values."""
    for pairs in (options.env, options.set):
        keys = [each.partition("=")[0] for each in dict.fromkeys(pairs)]
        for key in keys:
            if keys.count(key) > 1 and key != ALLOW_KEY:  # each --allow repeats the earlier ones
                raise UserError(f"{key} is given twice, but takes only one value.")


def _words(table: Mapping[str, object], known: set[str]) -> Iterator[str]:
    for key, value in table.items():
        name = key.replace("_", "-")
        if name not in known:
            raise unknown("option", key, sorted([*known, *TABLES]))
        if name != key and name in table:
            raise UserError(f"{name} is given twice, also as {key}.")
        if name != "command":
            yield from _option(name, value)
    if words := command_of(table.get("command", [])):
        yield from ["--", *words]


def _option(name: str, value: object) -> Iterator[str]:
    if name == "services":
        yield from (f"--{name}={each}" for each in service_texts(value))
    elif isinstance(value, bool):
        yield from [f"--{name}"] if value else []
    elif isinstance(value, dict):
        if name not in _TABLES:
            raise UserError(f"{name} cannot be a table. Write {name} = and its value.")
        yield from (f"--{name}={key}={text_of(name, each)}" for key, each in flat(value))
    else:
        values = value if isinstance(value, list) else [value]
        yield from (f"--{name}={text_of(name, each)}" for each in values)
