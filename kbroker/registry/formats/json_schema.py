"""JSON Schema, drafts 4 to 2020-12. A `$ref` is never retrieved from a file or a URL."""

from __future__ import annotations

import json
from itertools import islice
from typing import TYPE_CHECKING, Any, Self
from urllib.parse import urljoin

from jsonschema import Draft3Validator, Draft7Validator
from jsonschema.exceptions import best_match
from jsonschema.validators import extend, validator_for
from referencing import Registry, Resource, Specification
from referencing.exceptions import Unresolvable
from referencing.jsonschema import DRAFT7, specification_with

from kbroker.registry.schema import compact_json, load_json

from .json_compatibility import Comparison, Target

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .parsed import Imports, Mode


class JsonSchema:
    """See `Parsed`."""

    def __init__(self, text: str, imports: Imports, mode: Mode) -> None:
        self._document = load_json(text)
        self.text = self.serialized = compact_json(self._document)
        try:
            _link(self._document, imports)
        except Unresolvable as error:
            raise ValueError(
                f"$ref '{error.ref}' is neither in the schema nor among its references."
            ) from error
        except (TypeError, AttributeError) as error:  # such as a $schema that is no string
            raise ValueError(f"it is not a JSON Schema: {error}") from error

    def normalized(self) -> str:
        return self.text  # `Schema.fingerprint` already ignores the spelling

    def compare(self, writer: Self) -> Iterator[str]:
        try:
            reason = Comparison().check(self._document, writer._document, "#")
        except (TypeError, AttributeError, ValueError) as error:
            # A meta-schema does not check the keywords of other drafts.
            reason = f"compatibility cannot be decided for a malformed keyword: {error}"
        if reason is not None:
            yield reason

    def decode(self, payload: bytes) -> object:
        return json.loads(payload)


def _validate(document: Any, draft: Any) -> None:
    if draft is Draft3Validator:
        raise ValueError("draft 3 of JSON Schema is not supported.")
    # Not check_schema, which would refuse patterns that are valid outside Python, and take
    # quadratic time to find duplicates in an enum.
    meta = {key: value for key, value in draft.META_SCHEMA.items() if key != "$schema"}
    validator = extend(draft, {"uniqueItems": lambda *_: None})(meta)
    if (error := best_match(islice(validator.iter_errors(document), 1))) is not None:
        raise ValueError(f"{error.json_path}: {error.message}")


def _resource(document: Any, draft: Any) -> Resource[Any]:
    dialect = specification_with(validator_for(document, draft).META_SCHEMA["$schema"], DRAFT7)

    def children(node: Any) -> list[Any]:
        # The library stumbles over booleans in draft 4, and over `dependencies` of mixed kinds.
        rest = dict(node) if isinstance(node, dict) else {}
        found = [*rest.pop("dependencies", {}).values(), *dialect.subresources_of(rest)]
        return [each for each in found if isinstance(each, dict)]

    return Specification(  # type: ignore[call-arg]
        name=dialect.name,
        id_of=dialect.id_of,
        subresources_of=children,
        anchors_in=lambda _, node: dialect.anchors_in(node),
        maybe_in_subresource=dialect.maybe_in_subresource,
    ).create_resource(document)


def _link(document: Any, imports: Imports) -> None:
    """Validate a document, and replace the value of each `$ref` in reach with its Target."""
    draft = validator_for(document, Draft7Validator)
    _validate(document, draft)
    root = _resource(document, draft)
    base = root.id() or ""
    resources = [(name, _resource(load_json(t), draft)) for name, t in imports]
    resources += [(urljoin(base, name), resource) for name, resource in resources]
    registry: Registry[Any] = Registry().with_resources([*resources, (base, root)]).crawl()
    # A $ref can lead to a place that the meta-schema does not cover, so targets come last and are
    # validated if they were not visited by then.
    inside = [(document, registry.resolver(base))]
    targets: list[tuple[Any, Any]] = []
    links = []
    seen: set[int] = set()
    while inside or targets:
        is_target = not inside
        node, resolver = (inside or targets).pop()
        if id(node) in seen or isinstance(node, bool):
            continue
        seen.add(id(node))
        if is_target:
            _validate(node, validator_for(node, draft))
        if "$ref" in node:
            found = resolver.lookup(node["$ref"])
            targets.append((found.contents, found.resolver))
            links.append((node, Target(found.contents)))
        for child in _resource(node, draft).subresources():
            inside.append((child.contents, resolver.in_subresource(child)))
    for node, target in links:
        node["$ref"] = target
