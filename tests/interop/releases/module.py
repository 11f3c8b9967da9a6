"""The text of a module of `kbroker/common/releases`, from the facts of a release.

The newest release has whole tables. Each other has its differences from the next release.
"""

import json
import textwrap
from importlib import import_module
from typing import TYPE_CHECKING, Any

from kbroker.common.releases.release import NAMES

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from types import ModuleType

# The names in a module, with their comments.
_COMMENTS = {
    "APIS": "API key: (oldest version, latest stable version, latest of all, kinds of listener).",
    "METADATA_VERSIONS": "Level of metadata.version: (its name, whether it changes the metadata).",
    "METADATA_VERSION_LATEST": "The level of metadata.version that a new cluster gets.",
    "FEATURES": "Feature: (highest level in production, what a level needs, from which "
    "metadata.version on a cluster gets which level).",
    "RECORDS": "Record: (lowest version, highest version).",
    "ELEMENTS_MAX": "The most elements of an array that are decoded.",
    "TAGGED_FIELDS_MAX": "The most tagged fields of a section that are decoded.",
    "ERRORS": "Error code: (name, whether a client may try again, text).",
    "BROKER_KEYS": "Key: (type, default, valid values, how it is changed, internal, synonyms).",
    "TOPIC_KEYS": "The keys of topics, in the same form.",
    "GROUP_KEYS": "The keys of groups.",
    "CLIENT_METRICS_KEYS": "The keys of client metrics subscriptions.",
}


def module_name(version: str) -> str:
    """Return a version's module name, such as `v4_3` for 4.3.0."""
    return "v" + "_".join(version.split(".")[:2])


def tables_of(facts: Mapping[str, Any]) -> dict[str, Any]:
    """Return the values that a release's module must have, by their names."""
    levels = [level for level, _, _ in facts["metadata_versions"]]
    return {
        "APIS": {
            int(key): (each["oldest"], each["latest"], each["unstable"], listeners)
            for key, each in facts["apis"].items()
            if each["latest"] >= 0
            and (listeners := tuple(kind for kind in each["listeners"] if kind != "ZK_BROKER"))
        },
        "METADATA_VERSIONS": {
            level: tuple(rest) for level, *rest in facts["metadata_versions"] if level > 0
        },
        "METADATA_VERSION_LATEST": facts["latest_production"],
        "FEATURES": {
            name: (
                each["latest_production"],
                {int(at): needs for at, needs in each.get("dependencies", {}).items() if needs},
                _changes(levels, each["defaults"]),
            )
            for name, each in facts["features"].items()
        },
        "RECORDS": dict(facts["records"]),
        "ELEMENTS_MAX": facts["elements_max"],
        "TAGGED_FIELDS_MAX": facts["tagged_fields_max"],
        "ERRORS": {code: tuple(rest) for code, *rest in facts["errors"]},
        **{
            f"{resource}_KEYS": {name: _key_row(each) for name, each in found.items()}
            for resource, found in facts["keys"].items()
        },
    }


def module_text(version: str, tables: Mapping[str, Any], later: ModuleType | None) -> str:
    """Return the source of a release's module. `later` is the next release's, if there is one."""
    what = "as its own classes say" if later is None else f"as it differs from {later.VERSION}"
    lines = [
        f'"""Apache Kafka {version}, {what}. '
        f'Made by `python -m tests.interop.releases {version}`."""',
        "# fmt: off",
        "# ruff: noqa: E501",
        "",
    ]
    if later is not None:
        name = module_name(later.VERSION)
        lines += [f"from . import {name} as later", "from .difference import changed", ""]
    lines.append(f"VERSION = {_literal(version)}")
    for name, comment in _COMMENTS.items():
        value = tables[name]
        lines += ["", f"# {comment}"]
        if not isinstance(value, dict):
            lines.append(f"{name} = {_literal(value)}")
        elif later is None:
            lines += [f"{name} = {{", *_rows(value, "    "), "}"]
        else:
            lines += _difference(name, value, getattr(later, name))
    return "\n".join(lines) + "\n"


def _key_row(key: Mapping[str, Any]) -> tuple[Any, ...]:
    default = None if key["required"] else key["default"]
    synonyms = tuple(key["synonyms"])
    return key["type"], default, key["validator"], key["mode"], key["internal"], synonyms


def _changes(levels: list[int], defaults: list[int]) -> dict[int, int]:
    """Return the default of a feature at each level where that default changes."""
    changes = {}
    last = 0
    for level, default in zip(levels, defaults, strict=True):
        if default != last:
            changes[level] = last = default
    return changes


def _difference(name: str, table: Mapping[Any, Any], later: Mapping[Any, Any]) -> Iterator[str]:
    """Yield the lines that build `table` from the next release's."""
    without = " ".join(f"{_literal(key)}," for key in sorted(later) if key not in table)
    other = {key: row for key, row in table.items() if later.get(key) != row}
    if not without and not other:
        yield f"{name} = later.{name}"
        return
    yield f"{name} = changed("
    yield f"    later.{name},"
    wrapped = textwrap.wrap(without, 112, break_long_words=False, break_on_hyphens=False)
    yield from _argument("without", "()", [" " * 8 + line for line in wrapped])
    yield from _argument("other", "{}", _rows(other, " " * 8))
    yield ")"


def _argument(name: str, brackets: str, lines: list[str]) -> list[str]:
    if not lines:
        return [f"    {name}={brackets},"]
    return [f"    {name}={brackets[0]}", *lines, f"    {brackets[1]},"]


def _rows(table: Mapping[Any, Any], indent: str) -> list[str]:
    return [f"{indent}{_literal(key)}: {_literal(table[key])}," for key in sorted(table)]


def _literal(value: Any) -> str:
    """Format a value like `repr`, but with double quotes."""
    if isinstance(value, str):
        return json.dumps(value, ensure_ascii=False)
    if isinstance(value, dict):
        return "{" + ", ".join(f"{_literal(k)}: {_literal(v)}" for k, v in value.items()) + "}"
    if isinstance(value, list | tuple):
        inner = ", ".join(map(_literal, value))
        return f"({inner},)" if len(value) == 1 else f"({inner})"
    return repr(value)


def next_module(version: str) -> ModuleType | None:
    """Import the module of the release after `version`, or return None if there is none."""
    own = _numbers(version)
    later = [name for name in NAMES if _numbers(name) > own]
    return import_module(f"kbroker.common.releases.{module_name(later[0])}") if later else None


def _numbers(version: str) -> list[int]:
    return [int(part) for part in version.split(".")[:2]]
