"""Builds `Options` from argparse values, into which a file or `drill()` is converted first.

A `[services.NAME]` table becomes values of --services, so that a command line can rerun any drill.
The table's keys are the options that `ServiceOptions` has a field for, and `command`.
"""

import os
import re
from collections.abc import Mapping
from contextlib import contextmanager
from dataclasses import fields
from typing import TYPE_CHECKING, Any, Final

from kbroker.common.inputs import UserError
from kbroker.common.text import suggestion
from kbroker.harness.control.errors import InvalidArgument
from kbroker.system import commands

from . import DECLARED, Options
from .declaring import Choice
from .services import ServiceOptions
from .tables import command_of, flat, text_of
from .values import OWN_PLACEHOLDERS, parse_service_links, read_templates

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

SERVICES_MAX: Final = 20
NAME_CHARACTERS_MAX: Final = 40
_NAME: Final = re.compile(rf"[a-z0-9][a-z0-9_-]{{0,{NAME_CHARACTERS_MAX - 1}}}")
_COMMAND: Final = "command"
# The fields of a service, by the keys of its table.
_FIELDS: Final = {
    DECLARED[e.name].flag[2:]: e.name for e in fields(ServiceOptions) if e.name in DECLARED
}
SERVICE_KEYS: Final = (_COMMAND, *_FIELDS)
# `drill()` has other names for some, such as links.
_SPELLINGS: Final = {DECLARED[name].keyword or key: key for key, name in _FIELDS.items()}


def read_options(given: Mapping[str, Any], **others: Any) -> Options:
    """Build `Options` from `given`, the values as argparse stores them. Raises UserError.

    `others` are passed to `Options` unchanged, in place of any value in `given`.
    """
    directory, tables = given["directory"], _by_service(given["services"])
    _check_shared_links(given["link"], tables)
    _check_directory(directory)
    values = {
        name: each.read(value) if each.read else value
        for name, each in DECLARED.items()
        if name not in others and (value := given[each.name]) is not None
    }
    if "templates" not in others:
        values["templates"] = read_templates(given["template"], directory)
    values["named_services"] = [_service(*each, directory) for each in tables.items()]
    values["is_service"] |= bool(tables)
    return Options(chooses_jobs=given["jobs"] is None, **values, **others)


def names_in(given: Mapping[str, Any]) -> tuple[list[str], list[str]]:
    """Return the `--link` names and the service names, for use in scenarios. Raises UserError."""
    tables = _by_service(given["services"])
    links = [*given["link"], *(e for table in tables.values() for e in table.get("link", ()))]
    return list(dict.fromkeys(each.partition("=")[0] for each in links)), list(tables)


def service_texts(tables: object) -> list[str]:
    """Convert `[services.NAME]` tables to values of --services. Raises InvalidArgument."""
    if not isinstance(tables, Mapping) or not tables:
        raise InvalidArgument("services must have a table for each service, as [services.orders].")
    texts = []
    for name, table in tables.items():
        if not isinstance(table, Mapping):
            raise InvalidArgument(f"services.{name} must be a table with the service's command.")
        _check_name(str(name))
        with _in_table(name):
            keys = [_key(str(each)) for each in table]
            for key in (each for each in keys if keys.count(each) > 1):
                raise InvalidArgument(f"{key} is given twice, in two spellings.")
            given = {k: e for k, e in zip(keys, table.values(), strict=True) if e is not None}
            for key, value in ({_COMMAND: ""} | given).items():
                texts += [f"{name}.{each}" for each in _texts(key, value)]
    return texts


def _texts(key: str, value: object) -> list[str]:
    if key == _COMMAND:
        return [f"{key}={commands.join(command_of(value))}"]
    form = DECLARED[_FIELDS[key]].form
    if form == "pairs" and isinstance(value, Mapping):
        return [f"{key}.{name}={text_of(key, each)}" for name, each in flat(value)]
    if isinstance(value, Mapping):
        raise InvalidArgument(f"{key} cannot be a table. Write {key} = and its value.")
    if isinstance(value, bool) and form != "flag":
        raise InvalidArgument(f"{key} cannot be true or false.")
    texts = [text_of(key, e) for e in (value if isinstance(value, list | tuple) else [value])]
    if not texts and form not in ("pairs", "paths"):
        raise InvalidArgument(f"{key} is empty. Give it a value, or leave it out.")
    if form == "pairs" and not all("=" in each for each in texts):
        raise InvalidArgument(f'{key} must be a table, as in {key} = {{ name = "value" }}.')
    return [f"{key}{'.' if form == 'pairs' else '='}{each}" for each in texts]


def _by_service(texts: Iterable[str]) -> dict[str, dict[str, list[str]]]:
    """Group the NAME.KEY=VALUE texts of --services by service, and then by key."""
    tables: dict[str, dict[str, list[str]]] = {}
    for text in texts:
        path, equals, value = text.partition("=")
        name, _, rest = path.partition(".")
        if not equals or not rest:  # the text may have a password
            raise InvalidArgument(
                "--services: expected NAME.KEY=VALUE, as in orders.link.db=localhost:5432. For a "
                "single service, the option is --service."
            )
        _check_name(name)
        with _in_table(name):
            key, dot, inner = rest.partition(".")
            key = _key(key)
            is_table = key != _COMMAND and DECLARED[_FIELDS[key]].form == "pairs"
            if is_table != bool(dot):
                raise InvalidArgument(f"expected {name}.{key}{'.NAME' * is_table}=VALUE.")
        tables.setdefault(name, {}).setdefault(key, []).append(f"{inner}={value}" if dot else value)
    if len(tables) > SERVICES_MAX:
        raise InvalidArgument(f"A system has at most {SERVICES_MAX} services, not {len(tables)}.")
    return tables


def _service(name: str, table: Mapping[str, Sequence[str]], shared: str | None) -> ServiceOptions:
    with _in_table(name):
        command = command_of(_single(_COMMAND, table.get(_COMMAND, [""])))
        if not command:
            raise InvalidArgument('The command is missing, as in command = ["node", "index.js"].')
        values = {_FIELDS[k]: _value(k, texts) for k, texts in table.items() if k != _COMMAND}
        _check_directory(values.get("directory"))
        found = read_templates(table.get("template", ()), values.get("directory") or shared)
    values["templates"] = {path.replace("{service}", name): each for path, each in found.items()}
    return ServiceOptions(name=name, command=command, **values)


def _value(key: str, texts: Sequence[str]) -> Any:
    option = DECLARED[_FIELDS[key]]
    if option.form in ("pairs", "paths"):
        names = [each.partition("=")[0] for each in texts]
        for name in (each for each in names if names.count(each) > 1):
            raise InvalidArgument(f"{key} has {name} twice.")
        read = parse_service_links if key == "link" else option.read
        return read(texts) if read else texts
    text = _single(key, texts)
    if option.form == "flag":
        if text not in ("true", "false"):
            raise InvalidArgument(f"{key} must be true or false.")
        return text == "true"
    if isinstance(option.form, Choice):
        option.form.check(key, text)
    if not text.strip():
        raise InvalidArgument(f"{key} is empty. Give it a value, or leave it out.")
    return text


def _single(key: str, texts: Sequence[str]) -> str:
    if len(set(texts)) > 1:
        is_script = key in _FIELDS and DECLARED[_FIELDS[key]].metavar == "SHELL"
        advice = " Join the commands with &&." * is_script
        raise InvalidArgument(f"{key} takes only one value, but has several.{advice}")
    if "\0" in texts[0]:
        raise InvalidArgument(f"{key} has a zero byte.")
    return texts[0]


def _key(spelled: str) -> str:
    key = _SPELLINGS.get(spelled, spelled.replace("_", "-"))
    if key in SERVICE_KEYS:
        return key
    if any(key == each.flag[2:] for each in DECLARED.values()):
        raise InvalidArgument(f"{key} is an option of the whole system, and not of one service.")
    raise InvalidArgument(f"Unknown key {spelled[:200]!r}.{suggestion(spelled, SERVICE_KEYS)}")


def _check_name(name: str) -> None:
    if not _NAME.fullmatch(name):
        raise InvalidArgument(
            f"{name[:200]!r} cannot be a service's name. Use up to {NAME_CHARACTERS_MAX} "
            "lower-case letters, digits, - and _, and begin with a letter or a digit."
        )
    if name in (*OWN_PLACEHOLDERS, "job", "service"):
        raise InvalidArgument(
            f"A service cannot be named {name}, since {{{name}}} is a placeholder."
        )


def _check_directory(path: str | None) -> None:
    if path is not None and not os.path.isdir(path):
        where = "" if os.path.isabs(path) else f" in the current folder, {os.getcwd()}"
        raise InvalidArgument(f"There is no directory {path[:200]!r}{where}.")


def _check_shared_links(texts: Iterable[str], services: Mapping[str, object]) -> None:
    for name, _, target in (each.partition("=") for each in texts):
        if target in services:
            raise InvalidArgument(
                f"The link {name} leads to a service, so it cannot be shared. Put it into the "
                f"table of each service that calls {target}."
            )


@contextmanager
def _in_table(name: str) -> Iterator[None]:
    try:
        yield
    except UserError as error:
        raise InvalidArgument(f"[services.{name}]: {error}") from error
