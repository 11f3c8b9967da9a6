"""Turns a JSON Schema into the tree that Confluent's registry compares.

Each node has one kind. A schema with several, such as `type` beside `enum`, becomes an allOf.
Confluent loads drafts 4 to 7 with the Everit library and later drafts with json-sKema. They group
keywords differently, and neither applies a meta-schema: they check the keywords that they read.
"""

import json
from dataclasses import dataclass, field
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Final

from kbroker.services.registry.budget import spend

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.services.registry.schema import Fields

    from .references import Scope

COMBINED: Final = ("allOf", "anyOf", "oneOf")
MODERN: Final = 2019  # the first draft that is named after its year
_TYPES: Final = ("null", "boolean", "integer", "number", "string", "array", "object")
_KEYWORDS: Final = {
    "array": "items prefixItems additionalItems unevaluatedItems minItems maxItems uniqueItems"
    " contains",
    "object": "properties patternProperties additionalProperties unevaluatedProperties required"
    " minProperties maxProperties dependencies dependentRequired dependentSchemas propertyNames",
    "number": "minimum maximum exclusiveMinimum exclusiveMaximum multipleOf",
    "string": "minLength maxLength pattern format",
    "if": "if then else",
}
_FIRST_DRAFT: Final = (
    dict.fromkeys(("const", "contains", "propertyNames"), 6)
    | dict.fromkeys(("if", "then", "else", "readOnly", "writeOnly"), 7)
    | dict.fromkeys(("prefixItems", "unevaluatedItems", "unevaluatedProperties"), MODERN)
    | dict.fromkeys(("dependentRequired", "dependentSchemas", "$defs"), MODERN)
    | dict.fromkeys(("minContains", "maxContains"), MODERN)
)
_NOT_MODERN: Final = ("additionalItems", "dependencies", "format")
_SCHEMA_MAPS: Final = ("properties", "patternProperties", "dependentSchemas", "$defs")
_SCHEMAS: Final = (
    *("items", "additionalItems", "unevaluatedItems", "contains", "not", "if", "then", "else"),
    *("additionalProperties", "unevaluatedProperties", "propertyNames"),
)
_NUMBER: Final = (int, Decimal)
_VALUE_TYPES: Final[dict[str, tuple[type, ...]]] = {
    **dict.fromkeys((*_SCHEMA_MAPS, "dependencies", "dependentRequired"), (dict,)),
    **dict.fromkeys((*COMBINED, "prefixItems", "enum", "required"), (list,)),
    **dict.fromkeys(("$ref", "title", "description", "pattern", "format"), (str,)),
    **dict.fromkeys(("uniqueItems", "readOnly", "writeOnly"), (bool,)),
    **dict.fromkeys(_KEYWORDS["number"].split(), _NUMBER),
    **{
        f"{end}{size}": (int,)
        for end in ("min", "max")
        for size in ("Length", "Items", "Properties", "Contains")
    },
    "type": (str, list),
}


@dataclass(eq=False, repr=False)
class Node:
    """A schema of one kind: a type, a keyword such as enum or oneOf, true, false or empty."""

    kind: str
    source: Any = None
    keywords: Fields = field(default_factory=dict)  # with subschemas as nodes
    members: list[Node] = field(default_factory=list)  # also the target of a `$ref` or a `not`
    is_implied: bool = False  # an allOf that stands for several kinds in one schema
    has_default: bool = False
    is_bytes: bool = False  # for Kafka Connect


def value_key(value: Any) -> str:
    """Return a key that is equal for equal JSON values. As in Java, 1 differs from 1.0."""
    key = json.dumps(value, sort_keys=True, default=float)
    spend(3 + len(key) // 16, len(key))
    return key


class Loader:
    """Loads one schema. Unless `is_strict`, it skips what is malformed or cannot be resolved."""

    def __init__(self, draft: int, *, is_strict: bool) -> None:
        self._draft = draft
        self._is_strict = is_strict
        self._loaded: dict[int, Node] = {}
        self._unlinked: list[tuple[Node, Scope]] = []

    def load(self, document: Any, scope: Scope) -> Node:
        """Return the root. Raises ValueError if the schema is invalid."""
        root = self._node(document, scope)
        while self._unlinked:
            node, scope = self._unlinked.pop()
            if (found := scope.resolve(node.source)) is None:
                self._refuse(
                    f"$ref '{node.source}' is neither in the schema nor among its references."
                )
            else:
                node.members.append(self._node(*found))
        return root

    def _refuse(self, problem: str) -> None:
        if self._is_strict:
            raise ValueError(problem)

    def _node(self, source: Any, scope: Scope) -> Node:
        if not isinstance(source, dict):
            if not isinstance(source, bool) or self._draft == 4:
                self._refuse(f"{value_key(source):.200} is not a schema.")
            return Node("false" if source is False else "true", source)
        if id(source) not in self._loaded:
            parts = self._parts(source, scope)
            if len(parts) == 1:
                node = parts[0]
            else:
                node = Node("allOf" if parts else "empty", source, {}, parts, is_implied=True)
            for key in ("title", "description", "readOnly", "writeOnly"):
                self._has(source, key)
            node.has_default = "default" in source
            node.is_bytes = source.get("connect.type") == "bytes"
            self._loaded[id(source)] = node
        return self._loaded[id(source)]

    def _has(self, source: Fields, key: str) -> bool:
        """Return whether the schema has a keyword of its draft, and check the value's type."""
        if key not in source or self._draft < _FIRST_DRAFT.get(key, 0):
            return False
        if self._draft >= MODERN and key in _NOT_MODERN:
            return False
        is_flag = self._draft == 4 and key.startswith("exclusive")
        types = (bool,) if is_flag else _VALUE_TYPES.get(key)
        if types and type(source[key]) not in types:
            self._refuse(f"the value of '{key}' has the wrong type.")
            return False
        return not is_flag

    def _parts(self, source: Fields, scope: Scope) -> list[Node]:
        def child(each: Any) -> Node:
            return self._node(each, scope.enter(each))

        parts = []
        if self._has(source, "$ref"):
            parts.append(Node("$ref", source["$ref"]))
            self._unlinked.append((parts[0], scope))
            if self._draft < MODERN:
                return parts
        if self._has(source, "$defs"):
            self._value("$defs", source["$defs"], child)
        parts += [Node(key, source[key]) for key in ("enum", "const") if self._has(source, key)]
        for key in COMBINED:
            if self._has(source, key):
                members = [child(each) for each in source[key]]
                if self._draft >= MODERN:
                    members = [m for e in members for m in (e.members if _is_group(e) else [e])]
                spend(len(members) // 16)
                parts.append(Node(key, source[key], members=members))
        if self._has(source, "not"):
            parts.append(Node("not", source["not"], members=[child(source["not"])]))
        return parts + self._typed_parts(source, child)

    def _typed_parts(self, source: Fields, child: Callable[[Any], Node]) -> list[Node]:
        """Group the keywords by the type that they constrain, whether `type` names it or not."""
        groups: dict[str, Node] = {}
        for kind, names in _KEYWORDS.items():
            keys = [key for key in names.split() if self._has(source, key)]
            if "contains" in keys:
                keys += [key for key in ("minContains", "maxContains") if self._has(source, key)]
            if self._draft >= MODERN:
                keys = [key for key in keys if key not in _SCHEMA_MAPS or source[key]]
            if keys:
                values = {key: self._value(key, source[key], child) for key in keys}
                groups[kind] = Node(kind, {key: source[key] for key in keys}, values)
        if "array" in groups:
            self._arrange_items(groups["array"].keywords)
        if not self._has(source, "type"):
            return list(groups.values())
        is_union = isinstance(source["type"], list)
        members = []
        for name in source["type"] if is_union else [source["type"]]:
            if name not in _TYPES:
                self._refuse(f"{value_key(name):.200} is not a type.")
                continue
            kind = "number" if name == "integer" else name
            group = groups.get(kind, Node(kind, {}))
            flag = {"integer": True} if name == "integer" else {}
            members.append(Node(kind, group.source | flag, group.keywords | flag))
        named = {each.kind for each in members}
        rest = [group for kind, group in groups.items() if kind not in named]
        return [Node("anyOf", source, members=members), *rest] if is_union else members + rest

    def _value(self, key: str, value: Any, child: Callable[[Any], Node]) -> Any:
        if key in _SCHEMA_MAPS:
            return {name: child(each) for name, each in value.items()}
        if key == "dependentRequired":
            return {name: self._names(each) for name, each in value.items()}
        if key == "dependencies":
            return {n: self._names(v) if type(v) is list else child(v) for n, v in value.items()}
        if key == "required":
            return self._names(value)
        if key == "prefixItems" or (
            key == "items" and type(value) is list and self._draft < MODERN
        ):
            return [child(each) for each in value]
        if key.startswith("additional") and isinstance(value, bool):  # also in draft 4
            return Node("true" if value else "false")
        return child(value) if key in _SCHEMAS else value

    def _names(self, names: Any) -> set[str]:
        if isinstance(names, list) and all(isinstance(each, str) for each in names):
            return set(names)
        self._refuse("the names of required properties must be strings in a list.")
        return set()

    def _arrange_items(self, keywords: Fields) -> None:
        """Leave `items` for all items, and `prefixItems` and `additionalItems` for a tuple."""
        items = keywords.get("items")
        if isinstance(items, list):
            keywords["prefixItems"] = keywords.pop("items")
        elif self._draft >= MODERN:
            if items and (keywords.get("prefixItems") or items.kind in ("true", "false")):
                keywords["additionalItems"] = keywords.pop("items")
            if "contains" in keywords:
                keywords.setdefault("minContains", 1)


def _is_group(node: Node) -> bool:
    return node.is_implied and node.kind == "allOf"
