"""A schema's metadata and rule set. The registry stores and merges them, and clients run the rules.

Both are kept as JSON objects in one form: sorted, and without empty members.
"""

import re
from typing import TYPE_CHECKING, Any, Final

from .errors import Code, RegistryError

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

type Fields = dict[str, Any]

VERSION_PROPERTY: Final = "confluent:version"
RULE_NAME_MAX: Final = 64
_DATA_MODES: Final = ("WRITE", "READ", "WRITEREAD")
_MODES: Final = {
    "migrationRules": ("UPGRADE", "DOWNGRADE", "UPDOWN"),
    "domainRules": _DATA_MODES,
    "encodingRules": _DATA_MODES,
}
_FIELD_RULE_TYPES: Final = ("ENCRYPT", "CEL_FIELD")  # with tags, only for fields that have one


def metadata_from(given: object) -> Fields | None:
    """Read metadata. Raises RegistryError if it is malformed."""
    if given is None:
        return None
    fields = _object(given)
    tags = sorted(_object(fields.get("tags")).items())
    return _without_empty(
        tags={path: _text_set(each) for path, each in tags},
        properties=_text_map(fields.get("properties")),
        sensitive=_text_set(fields.get("sensitive")),
    )


def rule_set_from(given: object) -> Fields | None:
    """Read a rule set. Raises RegistryError if it is malformed."""
    if given is None:
        return None
    fields = _object(given)
    lists = {phase: list(map(_rule, _list(fields.get(phase)))) for phase in _MODES}
    return _without_empty(**lists, enableAt=_text(fields.get("enableAt")))


def check_rules(rule_set: Fields | None) -> None:
    """Raise RegistryError unless the rules have types, distinct names and modes that fit."""
    names = set()
    for phase, modes in _MODES.items():
        for rule in (rule_set or {}).get(phase, ()):
            name = rule.get("name", "")
            if not name:
                reason = "Empty rule name" if "name" in rule else "Missing rule name"
            elif len(name) > RULE_NAME_MAX:
                reason = "Rule name too long"
            elif not re.match(r"[^\W\d]", name):
                reason = f"Illegal initial character in rule name: {name}"
            elif not re.fullmatch(r"[\w-]+", name):
                reason = f"Illegal character in rule name: {name}"
            elif name in names:
                reason = f"Found rule with duplicate name '{name}'"
            elif "type" not in rule:
                reason = "Missing rule type"
            elif rule["kind"] not in ("TRANSFORM", "CONDITION"):
                reason = f"The rule '{name}' needs the kind TRANSFORM or CONDITION."
            elif rule["mode"] not in modes:
                reason = (
                    f"{phase.removesuffix('Rules').title()} rules can only be {', '.join(modes)}"
                )
            else:
                names.add(name)
                continue
            raise RegistryError(Code.INVALID_RULE_SET, reason)


def merged_metadata(*layers: Fields | None) -> Fields | None:
    """Merge metadata. For each tagged path and each property, the last layer wins."""
    given = [each for each in layers if each is not None]
    merged: Fields = {"tags": {}, "properties": {}, "sensitive": []}
    for each in given:
        merged["tags"] |= each.get("tags", {})
        merged["properties"] |= each.get("properties", {})
        merged["sensitive"] += each.get("sensitive", [])
    return metadata_from(merged) if given else None


def merged_rule_set(*layers: Fields | None) -> Fields | None:
    """Merge rule sets. A layer's rules come last, and replace earlier rules of the same name."""
    given = [each for each in layers if each is not None]
    merged: Fields = {}
    for each in given:
        for phase in _MODES:
            rules = each.get(phase, [])
            names = {rule.get("name") for rule in rules}
            merged[phase] = [r for r in merged.get(phase, ()) if r.get("name") not in names] + rules
        merged["enableAt"] = each.get("enableAt", merged.get("enableAt"))
    return _without_empty(**merged) if given else None


def write_transforms(
    rule_set: Fields | None, metadata: Fields | None, texts: Sequence[str]
) -> tuple[str, ...]:
    """Name the rules by which a client may change a value before it writes it.

    `texts` are the schema and its references. A tag counts as used if it occurs anywhere in them.
    """
    if rule_set is None or rule_set.get("enableAt", "ALL") not in ("ALL", "CLIENT"):
        return ()
    texts = [*texts, *hashed_parts((metadata or {}).get("tags"))]

    def may_apply(rule: Fields) -> bool:
        tags = rule.get("tags") if rule.get("type") in _FIELD_RULE_TYPES else None
        return not tags or any(tag in text for tag in tags for text in texts)

    return tuple(
        rule.get("name", "")
        for rule in (*rule_set.get("domainRules", ()), *rule_set.get("encodingRules", ()))
        if rule["kind"] == "TRANSFORM" and rule["mode"] != "READ" and not rule["disabled"]
        if may_apply(rule)
    )


def property_of(metadata: Fields | None, name: str) -> str | None:
    value: str | None = (metadata or {}).get("properties", {}).get(name)
    return value


def with_version(metadata: Fields | None, number: int | None) -> Fields | None:
    """Set the property that holds the version's number, or remove it."""
    properties = (metadata or {}).get("properties", {}) | {VERSION_PROPERTY: number}
    return metadata_from((metadata or {}) | {"properties": properties})


def hashed_parts(value: object) -> Iterator[str]:
    """Yield the texts of metadata or of a rule set in the order in which they enter a GUID."""
    if isinstance(value, dict):
        for name, member in value.items():
            if name in ("tags", "properties", "params") and isinstance(member, dict):
                yield from hashed_parts([list(pair) for pair in member.items()])
            else:
                yield from hashed_parts(member)
    elif isinstance(value, list):
        for each in value:
            yield from hashed_parts(each)
    elif value:
        yield "\1" if value is True else str(value)


def _rule(given: object) -> Fields:
    fields = _object(given)
    return _without_empty(
        name=_text(fields.get("name")),
        doc=_text(fields.get("doc")),
        kind=_text(fields.get("kind")) or "TRANSFORM",
        mode=_text(fields.get("mode")) or "WRITEREAD",
        type=_text(fields.get("type")),
        tags=_text_set(fields.get("tags")),
        params=_text_map(fields.get("params")),
        **{name: _text(fields.get(name)) for name in ("expr", "onSuccess", "onFailure")},
    ) | {"disabled": _text(fields.get("disabled")) == "true"}


def _without_empty(**members: object) -> Fields:
    return {name: value for name, value in members.items() if value}


def _text_map(given: object) -> dict[str, str]:
    return {key: _text(value) for key, value in sorted(_object(given).items()) if value is not None}


def _text_set(given: object) -> list[str]:
    return sorted(set(map(_text, _list(given))))


def _text(given: object) -> str:
    if isinstance(given, dict | list):
        raise _malformed("a string", given)
    if isinstance(given, bool):
        return str(given).lower()
    return "" if given is None else str(given)


def _object(given: object) -> Fields:
    if not isinstance(given, dict | None):
        raise _malformed("an object", given)
    return given or {}


def _list(given: object) -> list[object]:
    if not isinstance(given, list | None):
        raise _malformed("a list", given)
    return given or []


def _malformed(expected: str, given: object) -> RegistryError:
    message = f"Expected {expected} in the metadata or the rule set, not {given!r:.100}."
    return RegistryError(Code.BAD_REQUEST, message)
