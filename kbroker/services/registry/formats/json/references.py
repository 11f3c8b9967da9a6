"""Resolves `$ref` within a JSON Schema and its references, never from a file or a URL."""

import re
from dataclasses import dataclass
from itertools import islice
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urljoin

from jsonschema.validators import SPECIFICATIONS
from referencing import Specification
from referencing.exceptions import Unresolvable
from referencing.jsonschema import DRAFT4, DRAFT6, DRAFT7, DRAFT201909, DRAFT202012

from kbroker.services.registry.budget import spend

if TYPE_CHECKING:
    from collections.abc import Iterator

    from referencing import Resource

_DIALECTS: Final = {4: DRAFT4, 6: DRAFT6, 7: DRAFT7, 2019: DRAFT201909, 2020: DRAFT202012}
_DRAFT_URL: Final = (
    r"https?://json-schema\.org/(?:draft-0([467])/|draft/(2019|2020)-\d\d/)?schema#?"
)
_DYNAMIC_SCOPES_MAX: Final = 8  # in the identity of a scope
# The library lets Python's own errors through when a schema has an unexpected shape.
_MALFORMED: Final = (TypeError, AttributeError, ValueError)


def draft_of(document: Any, default: int = 7) -> int:
    """Return the number or the year of a document's draft."""
    url = document.get("$schema") if isinstance(document, dict) else None
    found = re.fullmatch(_DRAFT_URL, str(url))
    return int(found[1] or found[2] or 4) if found else default


@dataclass(frozen=True, slots=True)
class Scope:
    """A place in a schema, to which a `$ref` is relative."""

    resolver: Any
    draft: int
    uri_length: int  # no URI in the schema or its references is longer

    def at(self, resolver: Any) -> Scope:
        return Scope(resolver, self.draft, self.uri_length)

    def identity(self) -> tuple[str, ...] | None:
        """Return the URIs that decide what a reference means here, or None if they are many."""
        outer = [uri for uri, _ in islice(self.resolver.dynamic_scope(), _DYNAMIC_SCOPES_MAX)]
        # The library has no public name for the base.
        return (self.resolver._base_uri, *outer) if len(outer) < _DYNAMIC_SCOPES_MAX else None

    def enter_strictly(self, child: Any) -> Scope:
        """Enter a subschema that is applied, and so must not be malformed."""
        return self.at(self.resolver.in_subresource(_DIALECTS[self.draft].create_resource(child)))

    def enter(self, child: Any) -> Scope:
        """Return the scope of a subschema, which may have an id of its own."""
        resolver = self.resolver.in_subresource(_SPECIFICATIONS[self.draft].create_resource(child))
        if resolver is self.resolver:
            return self
        spend(*_uri_cost(self.uri_length))
        return self.at(resolver)

    def cost_of(self, reference: str) -> tuple[int, int]:
        """Return the steps and bytes that `resolve` spends."""
        segments = reference.partition("#")[2].count("/")
        steps, kept_bytes = (0, 0) if reference.startswith("#") else _uri_cost(self.uri_length)
        if not segments:  # a dynamic anchor is searched in each scope that led here
            steps += 2 * sum(1 for _ in self.resolver.dynamic_scope())
        return steps + 8 + segments * (2 + segments // 8 + self.uri_length // 32), kept_bytes

    def resolve(self, reference: str, *, is_dynamic: bool = False) -> tuple[Any, Scope] | None:
        """Return the target of a `$ref` or a `$dynamicRef` and its scope, or None."""
        spend(*self.cost_of(reference))
        # Confluent lets `$defs` stand for `definitions`, and has the old meta-schemas under https.
        other = reference.replace("#/$defs/", "#/definitions/")
        for each in (reference, re.sub(r"^https(?=://json-schema\.org/draft-0)", "http", other)):
            try:
                return self._look_up(each, is_dynamic=is_dynamic)
            except (Unresolvable, *_MALFORMED):
                continue
        return None

    def _look_up(self, reference: str, *, is_dynamic: bool) -> tuple[Any, Scope]:
        uri, _, fragment = reference.partition("#")
        if is_dynamic or fragment[:1] in ("", "/"):
            found = self.resolver.lookup(reference)
            return found.contents, self.at(found.resolver)
        # The library's `lookup` would search a `$dynamicAnchor` in the outer scopes for `$ref` too.
        there = self.resolver.lookup(f"{uri}#").resolver
        anchor = there._registry.anchor(there._base_uri, fragment).value
        return anchor.resource.contents, self.at(there)


def root_scope(document: Any, imports: dict[str, Any]) -> Scope:
    """Return the scope of a document that may refer to `imports` and to the meta-schemas."""
    draft = draft_of(document)

    def resource(each: Any) -> Resource[Any]:
        return _SPECIFICATIONS[draft_of(each, draft)].create_resource(each)

    ids: list[int] = []
    own_length = _measure_ids(document, 0, ids)
    lengths = [_measure_ids(each, own_length + len(name), ids) for name, each in imports.items()]
    for length in (*ids, *lengths):
        spend(*_uri_cost(length))
    root = resource(document)
    base = root.id() or ""
    resources = [(name, resource(each)) for name, each in imports.items()]
    resources += [(urljoin(base, name), each) for name, each in resources]
    registry = SPECIFICATIONS.with_resources([*resources, (base, root)]).crawl()
    return Scope(registry.resolver(base), draft, max([own_length, *lengths]))


def _measure_ids(node: Any, base_length: int, ids: list[int]) -> int:
    """Add to `ids` how long each id can get when joined to those around it. Return the most."""
    if isinstance(node, dict):
        if given := [node[key] for key in ("$id", "id") if isinstance(node.get(key), str)]:
            base_length += max(map(len, given))
            ids.append(base_length)
        node = list(node.values())
    children = (
        (each for each in node if isinstance(each, dict | list)) if type(node) is list else ()
    )
    return max((_measure_ids(each, base_length, ids) for each in children), default=base_length)


def _uri_cost(length: int) -> tuple[int, int]:
    return 8 + length // 32, length


def _tolerant(dialect: Specification[Any]) -> Specification[Any]:
    """Make a dialect skip malformed parts, which are valid as long as nothing refers to them."""

    def id_of(node: Any) -> str | None:
        try:
            found = dialect.id_of(node)
        except _MALFORMED:
            return None
        return found if isinstance(found, str) else None

    def children(node: Any) -> Iterator[Any]:
        for key, value in node.items() if isinstance(node, dict) else ():
            if key in ("$defs", "definitions", "dependencies") and isinstance(value, dict):
                found = list(value.values())
            else:
                try:
                    found = list(dialect.subresources_of({key: value}))
                except _MALFORMED:
                    continue
            yield from (each for each in found if isinstance(each, dict))

    def anchors(_: Any, node: Any) -> list[Any]:
        try:
            return [each for each in dialect.anchors_in(node) if isinstance(each.name, str)]
        except _MALFORMED:
            return []

    return Specification(  # type: ignore[call-arg]
        name=dialect.name,
        id_of=id_of,
        subresources_of=children,
        anchors_in=anchors,
        maybe_in_subresource=dialect.maybe_in_subresource,
    )


_SPECIFICATIONS: Final = {draft: _tolerant(dialect) for draft, dialect in _DIALECTS.items()}
