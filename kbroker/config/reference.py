"""The keys as tables in Markdown, from which docs/configuration.md is made."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.config.keys.former import FORMER_KEYS
from kbroker.releases.release import NAMES, RELEASES

from .broker import BROKER_KEYS, OWN_KEYS, BrokerConfig
from .client_metrics import CLIENT_METRICS_KEYS
from .fixed import is_fixed_key
from .topic import GROUP_KEYS, TOPIC_KEYS
from .values import ConfigType, Value, text_of

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kbroker.releases.release import ConfiguredResource

    from .key import Key


def reference() -> str:
    """Render the keys of every resource, and those of older Kafka releases, as Markdown."""
    parts = [
        "## Topics",
        _table("TOPIC", TOPIC_KEYS, "broker's key", _synonyms),
        "## Groups",
        _table("GROUP", GROUP_KEYS, "broker's key", _synonyms),
        "## Client metrics subscriptions",
        _table("CLIENT_METRICS", CLIENT_METRICS_KEYS, "broker's key", _synonyms),
        "## Brokers",
        _table("BROKER", BROKER_KEYS, "while running", _scope),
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
        "## Keys of older Kafkas",
        "These keys are accepted without effect, and a warning names them at the start: "
        + ", ".join(_code(name) for name in sorted(FORMER_KEYS))
        + ".",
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
            f"`{name}`" + (" (internal)" if key.internal else "") + _since(resource, name),
            key.type.name.lower(),
            _default(key),
            _code(key.validator.text) if key.validator is not None else "",
            shown_last(key),
            key.doc,
        )
        rows.append("| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |")
    return "\n".join(rows)


def _without_effect(
    title: str, resource: ConfiguredResource, keys: Mapping[str, Key[Value]]
) -> str:
    """Render the keys that `_table` leaves out as one item of a list."""
    names = (_code(name) + _since(resource, name) for name in sorted(keys) if not keys[name].doc)
    return f"- **{title}:** {', '.join(names)}."


def _since(resource: ConfiguredResource, name: str) -> str:
    """Return a note on the release that added the key, or "" if the oldest one has it."""
    having = [each.name for each in RELEASES.values() if name in each.keys(resource)]
    return f" (since {having[0]})" if having and having[0] != NAMES[0] else ""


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
    shown = "" if is_fixed_key(key) else key.scope.value
    if key.synonyms:
        shown += (", " if shown else "") + "the first that is set of " + _synonyms(key)
    return shown


def _synonyms(key: Key[Value]) -> str:
    return ", ".join(_code(synonym.name) for synonym in key.synonyms)


def _code(text: str) -> str:
    return f"`{text}`" if text else ""
