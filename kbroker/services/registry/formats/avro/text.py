"""Prints an Avro type as Java's `Schema.toString` does, which is Confluent's canonical text."""

from typing import TYPE_CHECKING, Any, Final

from kbroker.services.registry.budget import spend
from kbroker.services.registry.formats.json_text import print_json, sorted_keys

from .model import ELEMENT_KEYS, NAMED, NO_DEFAULT, PRIMITIVES, Field, Type

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.services.registry.schema import Fields

_KEYWORDS: Final = {*PRIMITIVES, *NAMED, *ELEMENT_KEYS, "union"}
_LOGICAL_TYPES: Final = {
    "int": ("date", "time-millis"),
    "long": (
        "time-micros",
        *(f"{a}timestamp-{b}" for a in ("", "local-") for b in ("millis", "micros", "nanos")),
    ),
    "string": ("uuid",),
    "bytes": ("decimal", "big-decimal"),
    "fixed": ("decimal", "duration", "uuid"),
}


class Printer:
    """Prints one schema. `imported` types appear by name."""

    def __init__(self, imported: Iterable[str], *, normalize: bool) -> None:
        self._defined = set(imported)
        self._normalize = normalize

    def text(self, root: Type) -> str:
        return print_json(self._type(root, ""))

    def _type(self, node: Type, namespace: str) -> Any:
        if node.kind == "union":
            return [self._type(each, namespace) for each in node.members]
        if node.name:
            spend(len(namespace) // 512, len(node.name))
        if node.name in self._defined:
            is_hidden = "." not in node.name and f"{namespace}.{node.name}" in self._defined
            return f".{node.name}" if is_hidden else _relative(node.name, namespace)
        if node.name:
            return self._definition(node, namespace)
        found = {"type": node.kind}
        if node.members:
            found[ELEMENT_KEYS[node.kind]] = self._type(node.members[0], namespace)
        found |= self._properties(node)
        return found if len(found) > 1 else node.kind

    def _definition(self, node: Type, outer: str) -> Fields:
        self._defined.add(node.name)
        namespace, _, name = node.name.rpartition(".")
        found: Fields = {"type": "error" if node.is_error and not self._normalize else node.kind}
        found["name"] = name
        if namespace != outer:
            found["namespace"] = namespace
        if node.doc or (node.doc is not None and not self._normalize):
            found["doc"] = node.doc
        if node.kind == "record":
            found["fields"] = [self._field(each, namespace) for each in node.fields]
        elif node.kind == "enum":
            found["symbols"] = node.symbols
            if node.default is not None:
                found["default"] = node.default
        else:
            found["size"] = node.size
        found |= self._properties(node)
        if node.aliases:
            found["aliases"] = [
                f".{each}" if namespace and "." not in each else _relative(each, namespace)
                for each in (sorted(node.aliases) if self._normalize else node.aliases)
            ]
        return found

    def _field(self, field: Field, namespace: str) -> Fields:
        found = {"name": field.name, "type": self._type(field.type, namespace)}
        if field.doc is not None:
            found["doc"] = field.doc
        if (default := field.default) is not NO_DEFAULT:
            found["default"] = _sorted(_typed(default, field.type)) if self._normalize else default
        if field.order != "ascending":
            found["order"] = field.order
        if field.aliases:
            found["aliases"] = sorted(field.aliases) if self._normalize else field.aliases
        return found | (_sorted(field.properties) if self._normalize else field.properties)

    def _properties(self, node: Type) -> Fields:
        if not self._normalize:
            return node.properties
        found: Fields = _sorted(node.properties)
        if found.get("logicalType") not in _LOGICAL_TYPES.get(node.kind, ()):
            return found
        first = ["logicalType"]
        if found["logicalType"] == "decimal":
            first += [key for key in ("precision", "scale") if found.get(key)]
        return dict.fromkeys(first) | found


def _relative(name: str, namespace: str) -> str:
    own, _, simple = name.rpartition(".")
    return simple if own == namespace and simple not in _KEYWORDS else name


def _sorted(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _sorted(value[key]) for key in sorted_keys(value)}
    return list(map(_sorted, value)) if isinstance(value, list) else value


def _typed(value: Any, node: Type) -> Any:
    """Convert the integers in a default that stand for floating-point numbers."""
    match node.kind, value:
        case "union", _ if node.members:
            return _typed(value, node.members[0])
        case "float" | "double", _ if type(value) is int and abs(value) < 2**63:
            return float(value)
        case "array", list():
            return [_typed(each, node.members[0]) for each in value]
        case "map", dict():
            return {key: _typed(each, node.members[0]) for key, each in value.items()}
        case "record", dict():
            spend(len(node.fields) // 16)
            given = (each for each in node.fields if each.name in value)
            return value | {each.name: _typed(value[each.name], each.type) for each in given}
    return value
