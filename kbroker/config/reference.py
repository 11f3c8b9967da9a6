"""The keys as tables in Markdown, from which docs/configuration.md is made."""

import re
from itertools import pairwise
from typing import TYPE_CHECKING

from kbroker.common.releases.release import NAMES, NEWEST, RELEASES
from kbroker.config.keys.removed import FORMER_KEYS

from .broker import BrokerConfig
from .broker_values import BROKER_KEYS, OWN_KEYS, broker_keys
from .client_metrics import CLIENT_METRICS_KEYS
from .definition.fixed import is_fixed_key
from .definition.values import ConfigType, Value, text_of
from .topic import GROUP_KEYS, TOPIC_KEYS, topic_keys

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from kbroker.common.releases.release import ConfiguredResource, Release

    from .definition.key import Key

_PREVIOUS = RELEASES[NAMES[-2]]  # the tables mark what it lacks; older releases get a section
_BOUND = re.compile(r"group\.(\w+)\.(min|max)\.(.+)")


def reference() -> str:
    """Render the keys of every resource, and those of older Kafka releases, as Markdown."""
    bounds = _bounds()
    shown = _same_as(TOPIC_KEYS, "cluster-wide") | _same_as(GROUP_KEYS, "")
    shown |= {key.name for sides in bounds.values() for key in sides.values()}
    others = {name: key for name, key in BROKER_KEYS.items() if name not in shown}
    parts = [
        "## Topics",
        "The broker's key sets the default; of several, the first that is set does. Unless it has "
        "[a row of its own](#brokers), it has the same type, default and valid values, and can be "
        "changed cluster-wide while running.",
        _table("TOPIC", TOPIC_KEYS, "broker's key", _synonyms),
        "## Groups",
        "The broker's keys work as for topics, but those without a row of their own are read only "
        "at the start.",
        _table("GROUP", GROUP_KEYS, "broker's key", _synonyms),
        "These keys of the broker bound a group's values. Each is an int that is read only at the "
        "start, and is shown with its default and valid values.",
        _bounds_table(bounds),
        "## Client metrics subscriptions",
        _table("CLIENT_METRICS", CLIENT_METRICS_KEYS, "broker's key", _synonyms),
        "## Brokers",
        "The defaults of [topics](#topics) and [groups](#groups) are listed here only if they "
        "differ from those tables, which also have the bounds of groups.",
        _table("BROKER", others, "while running", _scope),
        "## Keys of kbroker's own",
        "Apache Kafka does not have these keys. They are set in the properties file, in the "
        "environment or with `--set`, as all others.",
        _table("BROKER", OWN_KEYS, "while running", _scope),
        "## Keys without effect",
        "These keys are validated and shown as in Apache Kafka, but change nothing here.",
        "\n".join(
            (
                _without_effect("Topics", "TOPIC", TOPIC_KEYS),
                _without_effect("Groups", "GROUP", GROUP_KEYS),
                _without_effect("Brokers", "BROKER", BROKER_KEYS),
            )
        ),
        *(_differences(RELEASES[old], RELEASES[new]) for old, new in pairwise(NAMES[:-1])),
        "## Keys of older Kafkas",
        "Unless a table above gives them one, these keys have no effect, and a warning names "
        "them at the start: " + ", ".join(_code(name) for name in sorted(FORMER_KEYS)) + ".",
    ]
    return "\n\n".join(parts)


def _table(
    resource: ConfiguredResource,
    keys: Mapping[str, Key[Value]],
    last: str,
    shown_last: Callable[[Key[Value]], str],
) -> str:
    rows = [
        f"| key | type | default | valid values | {last} | effect here |",
        "|---|---|---|---|---|---|",
    ]
    for name in sorted(keys):
        key = keys[name]
        if not key.doc:
            continue
        cells = (
            _name(resource, key),
            key.type.name.lower(),
            _default(key),
            _valid(key),
            shown_last(key),
            _effect(key) if resource == "BROKER" else key.doc,
        )
        rows.append("| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |")
    return "\n".join(rows)


def _same_as(keys: Mapping[str, Key[Value]], scope: str) -> set[str]:
    """Return the broker's keys of this scope whose rows would repeat those of `keys`."""

    def facts(key: Key[Value]) -> tuple[object, ...]:
        return key.type, key.internal, key.doc, _default(key), _valid(key)

    pairs = ((key, BROKER_KEYS[each.name]) for key in keys.values() for each in key.synonyms)
    return {own.name for key, own in pairs if facts(own) == facts(key) and _scope(own) == scope}


def _bounds() -> dict[str, dict[str, Key[Value]]]:
    """Return the broker's keys that bound a group's key, by that key and by "min" or "max"."""
    bounds: dict[str, dict[str, Key[Value]]] = {}
    for name, key in BROKER_KEYS.items():
        is_fixed_int = key.type is ConfigType.INT and is_fixed_key(key)
        found = _BOUND.fullmatch(name) if key.doc and is_fixed_int else None
        if found and (bounded := f"{found[1]}.{found[3]}") in GROUP_KEYS:
            bounds.setdefault(bounded, {})[found[2]] = key
    return {name: sides for name, sides in sorted(bounds.items()) if len(sides) == 2}


def _bounds_table(bounds: Mapping[str, Mapping[str, Key[Value]]]) -> str:
    rows = ["| group's key | lowest value | highest value |", "|---|---|---|"]
    for name, sides in bounds.items():
        cells = (
            f"{_name('BROKER', key)}: {_default(key)}, {_valid(key)}"
            for key in (sides["min"], sides["max"])
        )
        rows.append(f"| `{name}` | {' | '.join(cells)} |")
    return "\n".join(rows)


def _name(resource: ConfiguredResource, key: Key[Value]) -> str:
    return _code(key.name) + (" (internal)" if key.internal else "") + _since(resource, key.name)


def _valid(key: Key[Value]) -> str:
    return _code(key.validator.text) if key.validator is not None else ""


def _effect(key: Key[Value]) -> str:
    """Describe a broker's key, or name the key of topics or groups that has the same text."""
    for owner, keys in (("topic", TOPIC_KEYS), ("group", GROUP_KEYS)):
        for other in keys.values():
            if other.doc == key.doc and any(each.name == key.name for each in other.synonyms):
                return f"A [{owner}'s](#{owner}s) default `{other.name}`."
    return key.doc


def _without_effect(
    title: str, resource: ConfiguredResource, keys: Mapping[str, Key[Value]]
) -> str:
    """Render the keys that `_table` leaves out as one item of a list."""
    names = (_code(name) + _since(resource, name) for name in sorted(keys) if not keys[name].doc)
    return f"- **{title}:** {', '.join(names)}."


def _since(resource: ConfiguredResource, name: str) -> str:
    """Return a note for a key that only the newest release has, or else ""."""
    is_new = NEWEST.has_key(resource, name) and not _PREVIOUS.has_key(resource, name)
    return f" (since {NEWEST.name})" if is_new else ""


def _differences(release: Release, later: Release) -> str:
    """Render how an older release's topic and broker keys differ from those of the next."""
    rows = ["| key | default | valid values | effect here |", "|---|---|---|---|"]
    idle: list[str] = []
    lacking: list[str] = []
    for keys_of in (topic_keys, broker_keys):
        keys, later_keys = keys_of(release), keys_of(later)
        lacking += _shortened([name for name in later_keys if name not in keys], keys)
        for name, key in sorted(keys.items()):
            other = later_keys.get(name)
            if other is None and not key.doc:
                idle += [] if name in FORMER_KEYS else [name]
            elif key.doc and (other is None or {*_limits(key)} - {*_limits(other), ""}):
                doc = key.doc if other is None else f"as in {later.name}"
                rows.append(f"| `{name}` | {' | '.join(_limits(key))} | {doc} |")
    return "\n\n".join(
        (
            f"## Keys of Kafka {release.name}",
            f"With `--as {release.name}`, these keys are added, or have other defaults or bounds:",
            "\n".join(rows),
            f"Without effect: {', '.join(map(_code, idle))}, and the release's other keys in the "
            "next section.",
            f"Unknown in {release.name}: {', '.join(map(_code, lacking))}.",
        )
    )


def _limits(key: Key[Value]) -> tuple[str, str]:
    """Return the cells for a key's default and, if it is a number, its bounds."""
    if BrokerConfig.is_required(key.name):
        return "", ""  # it has kbroker's default in every release
    is_number = isinstance(key.default, int)
    return (
        _default(key) if key.default != () else "none",
        _code(key.validator.text) if key.validator and is_number else "",
    )


def _shortened(names: Iterable[str], others: Iterable[str]) -> list[str]:
    """Replace three or more names with `prefix.*`, if none of `others` has that prefix."""
    groups: dict[str, list[str]] = {}
    for name in sorted(names):
        prefixes = (name[: at + 1] for at, letter in enumerate(name) if letter == ".")
        free = (each for each in prefixes if not any(o.startswith(each) for o in others))
        groups.setdefault(next(free, name), []).append(name)
    return [
        each for key, found in groups.items() for each in (found if len(found) < 3 else [f"{key}*"])
    ]


def _default(key: Key[Value]) -> str:
    if key.default is None:
        return "none"
    if key.type is ConfigType.PASSWORD:
        return "hidden"
    text = text_of(key.default)
    if not text:
        return "empty"
    return _code(text) + (" (Kafka has none)" if BrokerConfig.is_required(key.name) else "")


def _scope(key: Key[Value]) -> str:
    return "" if is_fixed_key(key) else key.scope.value


def _synonyms(key: Key[Value]) -> str:
    return ", ".join(_code(synonym.name) for synonym in key.synonyms)


def _code(text: str) -> str:
    return f"`{text}`" if text else ""
