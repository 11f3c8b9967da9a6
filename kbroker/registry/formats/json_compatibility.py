"""Decides whether a reader's JSON Schema accepts every document that a writer's accepts.

Each constraint of the reader must follow from the writer's; what cannot be shown is a conflict.
Two of Confluent's rules are more lenient: a new required property may have a default instead, and
oneOf is compared like anyOf.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from fractions import Fraction
from typing import TYPE_CHECKING, Any, Final

import re2

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.registry.schema import Fields

STEPS_MAX: Final = 200_000
_TYPES: Final[dict[type, str]] = {
    type(None): "null",
    bool: "boolean",
    int: "integer",
    float: "number",
    str: "string",
    list: "array",
    dict: "object",
}
_SIZES: Final = {"string": "Length", "array": "Items", "object": "Properties"}
# Groups of keywords that are only known to be compatible while they stay the same.
_OPAQUE: Final = (("if", "then", "else"), ("contains", "minContains", "maxContains"))
# Their meaning depends on all the keywords around them.
_CONTEXTUAL: Final = ("unevaluatedProperties", "unevaluatedItems")
_DYNAMIC: Final = ("$dynamicRef", "$recursiveRef")


@dataclass(eq=False, repr=False, slots=True)
class Target:
    """The schema that a `$ref` leads to."""

    schema: Any


class Comparison:
    """One comparison. Raises RecursionError if it is too deep or takes too many steps."""

    def __init__(self) -> None:
        self._steps = 0
        self._open: dict[tuple[int, int], str] = {}  # the pairs being compared, with their paths

    def check(self, reader: Any, writer: Any, path: str) -> str | None:
        """Return the first conflict, or None."""
        self._step()
        if reader is True or writer is False:
            return None
        if reader is False:
            return f"{path}: the writer allows this and the reader does not"
        pair = id(reader), id(writer)
        if pair in self._open:  # a recursive type, unless the cycle consumes no data
            return _undecided(path, "a cycle of $ref") if self._open[pair] == path else None
        self._open[pair] = path
        try:
            return self._split_writer(reader, {} if writer is True else writer, path)
        finally:
            del self._open[pair]

    def _step(self) -> None:
        self._steps += 1
        if self._steps > STEPS_MAX:
            raise RecursionError

    def _split_writer(self, reader: Fields, writer: Fields, path: str) -> str | None:
        if self._same(reader, writer, set()):
            return None
        if isinstance(writer.get("$ref"), Target):
            return self.check(reader, writer["$ref"].schema, path)
        reason = _first(self._conflicts(reader, writer, path))
        if reason is None:
            return None
        # The writer's data satisfies each of these unions, so it is enough that one of them fits.
        unions = [writer[key] for key in ("anyOf", "oneOf") if key in writer]
        unions += [[each] for each in writer.get("allOf", ())]
        if isinstance(writer.get("type"), list) and reader.keys() & {"anyOf", "oneOf"}:
            unions.append([writer | {"type": each} for each in writer["type"]])
        for union in unions:
            if (reason := _first(self.check(reader, each, path) for each in union)) is None:
                break
        return reason

    def _conflicts(self, reader: Fields, writer: Fields, path: str) -> Iterator[str | None]:
        if (target := reader.get("$ref")) is not None:
            is_linked = isinstance(target, Target)
            yield self.check(target.schema, writer, path) if is_linked else _undecided(path, "$ref")
        for each in reader.get("allOf", ()):
            yield self.check(each, writer, path)
        for key in ("anyOf", "oneOf"):
            if key in reader:
                for branch in writer.get("anyOf") or writer.get("oneOf") or [writer]:
                    if all(self.check(each, branch, path) for each in reader[key]):
                        yield f"{path}: no branch of {key} is known to accept the writer's data"
        if "not" in reader and self.check(writer.get("not", False), reader["not"], f"{path}/not"):
            yield _undecided(path, "not")
        for group in _OPAQUE:
            ours, theirs = ([side.get(key) for key in group] for side in (reader, writer))
            if group[0] in reader and not self._same(ours, theirs, set()):
                yield _undecided(path, group[0])
        yield from (_undecided(path, key) for key in (*_CONTEXTUAL, *_DYNAMIC) if key in reader)
        types = _types(writer)
        if lost := types - _types(reader):
            yield f"{path}: the reader does not accept the type {', '.join(sorted(lost))}"
        if (allowed := _values(reader)) is not None:
            written = _values(writer)
            if written is None or not set(map(repr, written)) <= set(map(repr, allowed)):
                yield f"{path}: the reader's enum or const lacks values of the writer"
        for key in _tightened(reader, writer, types):
            yield f"{path}: the reader's {key} is new, stricter or different"
        if "object" in types:
            yield from self._properties(reader, writer, path)
            yield from self._requirements(reader, writer, path)
        if "array" in types:
            yield from self._items(reader, writer, path)

    def _properties(self, reader: Fields, writer: Fields, path: str) -> Iterator[str | None]:
        ours, theirs = (side.get("patternProperties", {}) for side in (reader, writer))
        our_rest, their_rest = (side.get("additionalProperties", True) for side in (reader, writer))
        for name in reader.get("properties", {}) | writer.get("properties", {}):
            where = f"{path}/properties/{name}"
            try:
                needed, given = self._schemas_of(reader, name), self._schemas_of(writer, name)
            except re2.error:
                yield _undecided(path, "patternProperties")
                return
            for schema in needed:
                if all(reasons := [self.check(schema, each, where) for each in given]):
                    opened = f"{where}: the property is added to an open content model"
                    yield opened if given == [True] else reasons[0]
        for pattern in ours | theirs:
            sources = [theirs[pattern]] if pattern in theirs else [their_rest, *theirs.values()]
            for source in sources:
                where = f"{path}/patternProperties/{pattern}"
                yield self.check(ours.get(pattern, our_rest), source, where)
        for key in ("additionalProperties", "propertyNames"):
            yield self.check(reader.get(key, True), writer.get(key, True), f"{path}/{key}")

    def _schemas_of(self, schema: Fields, name: str) -> list[Any]:
        """List the schemas that apply to a property."""
        found = [schema["properties"][name]] if name in schema.get("properties", {}) else []
        for pattern, each in schema.get("patternProperties", {}).items():
            self._step()
            if re2.search(pattern, name):
                found.append(each)
        return found or [schema.get("additionalProperties", True)]

    def _requirements(self, reader: Fields, writer: Fields, path: str) -> Iterator[str | None]:
        for name in sorted(set(reader.get("required", ())) - set(writer.get("required", ()))):
            described = reader.get("properties", {}).get(name)
            if not isinstance(described, dict) or "default" not in described:
                yield f"{path}: the reader requires '{name}', which has no default"
        for key in ("dependencies", "dependentRequired", "dependentSchemas"):
            for name, needed in reader.get(key, {}).items():
                sides = needed, writer.get(key, {}).get(name, True)
                ours, theirs = ({"required": s} if isinstance(s, list) else s for s in sides)
                yield self.check(ours, theirs, f"{path}/{key}/{name}")

    def _items(self, reader: Fields, writer: Fields, path: str) -> Iterator[str | None]:
        ours, theirs = _item_schemas(reader), _item_schemas(writer)
        for index in range(max(len(ours), len(theirs))):
            needed, given = (side[min(index, len(side) - 1)] for side in (ours, theirs))
            yield self.check(needed, given, f"{path}/items/{index}")

    def _same(self, left: Any, right: Any, seen: set[tuple[int, int]]) -> bool:
        """Compare for equality, following each `$ref`."""
        self._step()
        if type(left) is not type(right):
            return False
        if isinstance(left, Target):
            if (pair := (id(left.schema), id(right.schema))) in seen:
                return True
            seen.add(pair)
            return self._same(left.schema, right.schema, seen)
        if isinstance(left, dict):
            if left.keys() != right.keys() or left.keys() & _DYNAMIC:
                return False
            return all(self._same(left[key], right[key], seen) for key in left)
        if isinstance(left, list):
            pairs = zip(left, right, strict=True)
            return len(left) == len(right) and all(self._same(a, b, seen) for a, b in pairs)
        return bool(left == right)


def _first(reasons: Iterator[str | None]) -> str | None:
    return next(filter(None, reasons), None)


def _undecided(path: str, what: str) -> str:
    return f"{path}: compatibility cannot be decided for '{what}'"


def _values(schema: Fields) -> list[Any] | None:
    return [schema["const"]] if "const" in schema else schema.get("enum")


def _types(schema: Fields) -> set[str]:
    named = schema.get("type", _TYPES.values())
    types = {named} if isinstance(named, str) else set(named)
    if "type" not in schema and (values := _values(schema)) is not None:
        types = {_TYPES[type(each)] for each in values}
    return types | {"integer"} if "number" in types else types


def _item_schemas(schema: Fields) -> list[Any]:
    """List the schemas of an array's positions. The last one is for all further items."""
    items = schema.get("items", True)
    if isinstance(items, list):
        return [*items, schema.get("additionalItems", True)]
    return [*schema.get("prefixItems", ()), items]


def _tightened(reader: Fields, writer: Fields, types: set[str]) -> Iterator[str]:
    """Yield the reader's simple constraints on `types` that do not follow from the writer's."""
    for size in (size for kind, size in _SIZES.items() if kind in types):
        if reader.get(f"min{size}", 0) > writer.get(f"min{size}", 0):
            yield f"min{size}"
        if reader.get(f"max{size}", math.inf) < writer.get(f"max{size}", math.inf):
            yield f"max{size}"
    for kind, key in (("string", "pattern"), ("array", "uniqueItems")):
        if kind in types and reader.get(key) and reader[key] != writer.get(key):
            yield key
    if "integer" in types:
        for key, sign in (("minimum", 1), ("maximum", -1)):
            if _bound(reader, key, sign) > _bound(writer, key, sign):
                yield key
        if "multipleOf" in reader:
            step = writer.get("multipleOf", None if "number" in types else 1)
            if step is None or Fraction(str(step)) % Fraction(str(reader["multipleOf"])):
                yield "multipleOf"


def _bound(schema: Fields, key: str, sign: int) -> tuple[float, bool]:
    """Return a limit and whether it is exclusive, such that a stricter bound is greater."""
    limit = sign * schema[key] if key in schema else -math.inf
    exclusive = schema.get(f"exclusive{key.title()}", False)
    if isinstance(exclusive, bool):  # as in draft 4
        return limit, exclusive
    return max((limit, False), (sign * exclusive, True))
