"""Compares JSON schemas by the rules of Confluent's schema diff, and with its names for conflicts.

The diff compares like with like, keyword by keyword. It therefore refuses some changes that lose
no document, such as anyOf to oneOf, and overlooks others, such as a changed `if`. "Old" is the
writer's schema and "new" the reader's.
"""

import re
from decimal import Decimal
from itertools import islice
from typing import TYPE_CHECKING, Any, Final

import re2

from kbroker.services.registry.budget import spend

from .model import COMBINED, Node, value_key
from .multiples import is_multiple

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.services.registry.schema import Fields

type Conflict = tuple[str, str]  # its kind, and its path below the compared schemas
type Members = dict[tuple[str, str], Node]  # of a combination, by identity

CONFLICTS_MAX: Final = 10
_ANYTHING: Final = ("true", "empty")
_VALUES: Final = ("enum", "const")
_TRUE: Final = Node("true")
# The conflicts that `compatibilityPolicy=LENIENT` allows.
_TOLERATED: Final = (
    "ADDITIONAL_PROPERTIES_NARROWED",
    "ADDITIONAL_PROPERTIES_REMOVED",
    "UNEVALUATED_PROPERTIES_NARROWED",
    "UNEVALUATED_PROPERTIES_REMOVED",
    "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
    "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
    "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
)
_BOUNDS: Final = {
    "string": ("minLength", "maxLength"),
    "number": ("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum"),
    "array": ("minItems", "maxItems", "minContains", "maxContains"),
    "object": ("minProperties", "maxProperties"),
}


class _Cycle(Exception):
    """A chain of `$ref` has no end. The message is one of them."""


class Comparison:
    """One comparison. Raises TooCostly, or RecursionError if it is too deep."""

    def __init__(self, *, is_lenient: bool) -> None:
        self._tolerated = _TOLERATED if is_lenient else ()
        self._identities: dict[Node, tuple[str, str]] = {}
        self._value_keys: dict[Node, set[str]] = {}
        self._patterns: dict[str, Any] = {}
        self._known: dict[tuple[Node, Node], list[Conflict]] = {}
        self._assumed: list[tuple[Node, Node]] = []

    def reasons(self, old: Node, new: Node) -> list[str]:
        """List the first reasons why `new` may not follow `old`."""
        # A pair that meets itself is assumed to be compatible. If it then is not, the results
        # that may rest on the assumption are computed again.
        while True:
            try:
                conflicts = self._check(old, new)
            except _Cycle as error:
                return [f"INVALID_REFERENCE: $ref '{error}' leads only to itself"]
            except re2.error:
                return ["compatibility cannot be decided for a pattern in patternProperties"]
            if conflicts or not any(self._known[pair] for pair in self._assumed):
                return [f"{kind} at #{path or '/'}" for kind, path in conflicts]
            spend(len(self._known) // 8)
            self._known = {pair: found for pair, found in self._known.items() if found}
            self._assumed.clear()

    def _identity(self, node: Node) -> tuple[str, str]:
        """Identify a node among the members of a combination, where duplicates count once."""
        if node not in self._identities:
            self._identities[node] = node.kind, value_key(node.source)
        return self._identities[node]

    def _matches(self, pattern: str, name: str) -> bool:
        if (compiled := self._patterns.get(pattern)) is None:
            classes = pattern.lower().count("\\p")  # compiling expands each to hundreds of ranges
            spend(len(pattern) + 200 * classes, 8192 * classes)
            compiled = self._patterns[pattern] = re2.compile(pattern)
            re2.purge()  # its own cache would keep 128 programs of up to 8 MB
            spend(20 + compiled.programsize, 64 * compiled.programsize)
        spend(3 + len(name) * compiled.programsize // 128)
        return compiled.search(name) is not None

    def _check(self, old: Node, new: Node, path: str = "") -> list[Conflict]:
        spend(3)
        pair = _target(old), _target(new)
        if pair not in self._known:
            self._known[pair] = []
            found = (each for each in self._conflicts(*pair) if each[0] not in self._tolerated)
            self._known[pair] = list(islice(found, CONFLICTS_MAX))
            spend(3 * bool(self._known[pair]))
        elif not self._known[pair]:
            self._assumed.append(pair)
        spend(0, sum(len(path) + len(below) for _, below in self._known[pair]))
        return [(kind, path + below) for kind, below in self._known[pair]]

    def _conflicts(self, old: Node, new: Node) -> Iterator[Conflict]:
        if old.kind in COMBINED and new.kind in COMBINED:
            yield from self._combinations(old, new)
        elif old.kind in _VALUES and new.kind in _VALUES:
            yield from self._values(old, new)
        elif old.kind != new.kind:
            if not self._may_change_kind(old, new):
                yield "TYPE_CHANGED", ""
        elif old.kind == "not":
            if self._check(new.members[0], old.members[0]):
                yield "NOT_TYPE_EXTENDED", "/not"
        else:
            yield from _constraints(old.kind, old.keywords, new.keywords)
            if old.kind == "object":
                yield from self._properties(old.keywords, new.keywords)
                yield from self._dependencies(old.keywords, new.keywords)
                yield from self._remainder(old.keywords, new.keywords, "Properties")
            elif old.kind == "array":
                yield from self._items(old.keywords, new.keywords)
                yield from self._remainder(old.keywords, new.keywords, "Items")

    def _values(self, old: Node, new: Node) -> Iterator[Conflict]:
        for each in (old, new):
            if each not in self._value_keys:
                values = each.source if each.kind == "enum" else [each.source]
                self._value_keys[each] = set(map(value_key, values))
        before, after = self._value_keys[old], self._value_keys[new]
        spend(min(len(before), len(after)) // 16)
        if not before <= after:
            yield f"ENUM_ARRAY_{'NARROWED' if after < before else 'CHANGED'}", f"/{old.kind}"

    def _may_change_kind(self, old: Node, new: Node) -> bool:
        if old.kind == "false" or new.kind in _ANYTHING or (old.is_bytes and new.is_bytes):
            return True
        if new.kind in COMBINED and (new.kind != "allOf" or len(new.members) == 1):
            return not all(self._check(old, each) for each in new.members)
        if old.kind in COMBINED and (old.kind == "allOf" or len(old.members) == 1):
            return not all(self._check(each, new) for each in old.members)
        return False

    def _combinations(self, old: Node, new: Node) -> Iterator[Conflict]:
        if not (
            new.kind in (old.kind, "anyOf")
            or (len(old.members) == 1 and (new.kind == "oneOf" or len(new.members) == 1))
            or (len(new.members) == 1 and old.kind == "allOf")
        ):
            yield "COMBINED_TYPE_CHANGED", ""
            return
        spend((len(old.members) + len(new.members)) // 4)
        before, after = ({self._identity(m): m for m in each.members} for each in (old, new))
        if len(after) > len(before) and new.kind == "allOf":
            yield "PRODUCT_TYPE_EXTENDED", ""
        if len(after) < len(before) and old.kind != "allOf":
            yield "SUM_TYPE_NARROWED", ""
        if not self._have_partners(before, after):
            yield "COMBINED_TYPE_SUBSCHEMAS_CHANGED", ""

    def _have_partners(self, before: Members, after: Members) -> bool:
        """Tell whether each member of the shorter list has a compatible partner of its own.

        The likely partners are tried first, so that a usual change does not compare all pairs.
        """
        partners = {
            after[key]: member
            for key, member in before.items()
            if key in after and not self._check(member, after[key])
        }
        free = dict.fromkeys(each for each in after.values() if each not in partners)

        def pair_off(member: Node, tried: set[Node]) -> bool:
            for each in free:
                if not self._check(member, each):
                    partners[each] = member
                    del free[each]
                    return True
            spend(len(partners) // 8)
            for each in partners:
                if each not in tried and not self._check(member, each):
                    tried.add(each)
                    if pair_off(partners[each], tried):
                        partners[each] = member
                        return True
            return False

        paired = set(partners.values())
        spare = max(len(before) - len(after), 0)  # so many may stay without a partner
        for member in before.values():
            if free and member not in paired and not pair_off(member, set()):
                if not spare:
                    return False
                spare -= 1
        return True

    def _properties(self, old: Fields, new: Fields) -> Iterator[Conflict]:
        before, after = (side.get("properties", {}) for side in (old, new))
        newly_required = new.get("required", set()) - old.get("required", set())
        spend((len(before) + len(after) + len(new.get("required", ()))) // 16)
        for name in before | after:
            spend(1 + len(name) // 512)
            path = f"/properties/{name}"
            is_required = name in new.get("required", ())
            lacks_default = is_required and name in after and not after[name].has_default
            if name not in after:
                yield from self._removed("PROPERTY", before[name], self._cover(new, name), path)
            elif name in before:
                if lacks_default and name in newly_required:
                    yield "REQUIRED_ATTRIBUTE_ADDED", f"/required/{name}"
                yield from self._check(before[name], after[name], path)
            elif (cover := self._cover(old, name)) is not _TRUE:
                yield from self._added("PROPERTY", cover, after[name], path)
                if lacks_default:
                    yield "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", path
            elif after[name].kind not in _ANYTHING or name in newly_required:
                what = "REQUIRED_PROPERTY" if is_required else "OPTIONAL_PROPERTY"
                what += "_WITH_DEFAULT" if is_required and not lacks_default else ""
                yield f"{what}_ADDED_TO_OPEN_CONTENT_MODEL", path
        for name in sorted(newly_required - after.keys()):
            yield "REQUIRED_ATTRIBUTE_ADDED", f"/required/{name}"

    def _cover(self, keywords: Fields, name: str) -> Node | None:
        """Return the schema for a property that is not listed, as `_rest` does."""
        patterns = keywords.get("patternProperties", {})
        for pattern, schema in patterns.items():
            if self._matches(pattern, name):
                return schema  # type: ignore[no-any-return]
        rest = _rest(keywords, "Properties")
        return None if patterns and rest is _TRUE else rest

    def _added(self, what: str, cover: Node | None, new: Node, path: str) -> Iterator[Conflict]:
        if cover and (conflicts := self._check(cover, new, path)):
            yield from conflicts
            yield f"{what}_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", path

    def _removed(self, what: str, old: Node, cover: Node | None, path: str) -> Iterator[Conflict]:
        if cover is None:
            if old.kind != "false":
                yield f"{what}_REMOVED_FROM_CLOSED_CONTENT_MODEL", path
        elif conflicts := self._check(old, cover, path):
            yield from conflicts
            yield f"{what}_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", path

    def _dependencies(self, old: Fields, new: Fields) -> Iterator[Conflict]:
        for key in ("dependencies", "dependentRequired", "dependentSchemas"):
            # Names and schemas are compared apart, under the keyword of either draft.
            for name, after in new.get(key, {}).items():
                spend(2 + len(name) // 512 + (len(after) // 16 if isinstance(after, set) else 0))
                path, is_schema = f"/dependencies/{name}", isinstance(after, Node)
                modern = "dependentSchemas" if is_schema else "dependentRequired"
                before = (old.get("dependencies") or old.get(modern, {})).get(name)
                if type(before) is not type(after):
                    if after:
                        yield f"DEPENDENCY_{'SCHEMA' if is_schema else 'ARRAY'}_ADDED", path
                elif is_schema:
                    yield from self._check(before, after, path)
                elif not after <= before:
                    yield f"DEPENDENCY_ARRAY_{'EXTENDED' if after > before else 'CHANGED'}", path

    def _items(self, old: Fields, new: Fields) -> Iterator[Conflict]:
        if "items" in new and "items" in old:
            yield from self._check(old["items"], new["items"], "/items")
        elif "items" in new:
            yield "SCHEMA_ADDED", "/items"
        before, after = (side.get("prefixItems", []) for side in (old, new))
        for index in range(max(len(before), len(after))):
            spend(1)
            path = f"/items/{index}"
            if index >= len(after):
                yield from self._removed("ITEM", before[index], _rest(new, "Items"), path)
            elif index < len(before):
                yield from self._check(before[index], after[index], path)
            elif (cover := _rest(old, "Items")) is not _TRUE:
                yield from self._added("ITEM", cover, after[index], path)
            elif after[index].kind not in _ANYTHING:
                yield "ITEM_ADDED_TO_OPEN_CONTENT_MODEL", path

    def _remainder(self, old: Fields, new: Fields, what: str) -> Iterator[Conflict]:
        """Compare the keywords for the properties or items that are not listed."""
        for prefix, absent, unlimited in (
            ("additional", _TRUE, ("true",)),
            ("unevaluated", None, _ANYTHING),
        ):
            key = prefix + what
            before, after = old.get(key, absent), new.get(key, absent)
            if after is None or (before and before.kind == "false"):
                continue
            if after.kind == "false":
                yield f"{_constant(key)}_REMOVED", f"/{key}"
            elif before is None or (before.kind in unlimited and after.kind not in unlimited):
                yield f"{_constant(key)}_NARROWED", f"/{key}"
            else:
                yield from self._check(before, after, f"/{key}")


def _target(node: Node) -> Node:
    """Follow `$ref` to the end of a chain. Raises _Cycle."""
    seen: set[Node] = set()
    while node.kind == "$ref" and node.members:
        if node in seen:
            raise _Cycle(node.source)
        spend(bool(seen))
        seen.add(node)
        node = node.members[0]
    return node


def _rest(keywords: Fields, what: str) -> Node | None:
    """Return the schema of unlisted properties or items: _TRUE if open, and None if closed."""
    rest: Node = keywords.get(f"additional{what}", _TRUE)
    if rest.kind == "true":
        rest = keywords.get(f"unevaluated{what}", _TRUE)
        if rest.kind in _ANYTHING:
            return _TRUE
    return None if rest.kind == "false" else rest


def _constraints(kind: str, old: Fields, new: Fields) -> Iterator[Conflict]:
    """Compare the keywords that hold no schemas."""
    for key in (*_BOUNDS.get(kind, ()), "pattern", "multipleOf"):
        if key in new and (change := _tightening(key, old, new)):
            yield f"{_constant(key)}_{change}", f"/{key}"
    if new.get("uniqueItems") and not old.get("uniqueItems"):
        yield "UNIQUE_ITEMS_ADDED", "/uniqueItems"
    if "integer" in new and "integer" not in old:
        yield "TYPE_NARROWED", ""


def _tightening(key: str, old: Fields, new: Fields) -> str | None:
    if key not in old:
        return "ADDED"
    before, after = old[key], new[key]
    spend(_digits(before) // 8 + _digits(after) // 8)
    if before == after:
        return None
    if key == "pattern":
        return "CHANGED"
    if key == "multipleOf":
        if is_multiple(after, before):
            return "EXPANDED"
        return None if is_multiple(before, after) else "CHANGED"
    if "min" in key.lower():
        return "INCREASED" if after > before else None
    return "DECREASED" if after < before else None


def _digits(value: object) -> int:
    """Estimate the length of a number, which takes time to convert for a comparison."""
    if isinstance(value, int):
        return value.bit_length() // 3
    return len(str(value)) if isinstance(value, Decimal) else 0


def _constant(keyword: str) -> str:
    return re.sub("(?=[A-Z])", "_", keyword).upper()
