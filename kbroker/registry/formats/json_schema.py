"""JSON Schema, drafts 4 to 2020-12. A `$ref` is never retrieved from a file or a URL."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, Self
from urllib.parse import urljoin

from jsonschema import Draft3Validator, Draft7Validator
from jsonschema.exceptions import best_match
from jsonschema.validators import validator_for
from referencing import Registry, Resource
from referencing.exceptions import Unresolvable
from referencing.jsonschema import DRAFT7, specification_with

from kbroker.registry.schema import compact_json, load_json

from .json_compatibility import Comparison, Target

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .parsed import Imports


class JsonSchema:
    """See `Parsed`."""

    def __init__(self, text: str, imports: Imports) -> None:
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
    # Not check_schema, which would refuse patterns that are valid outside Python.
    if (error := best_match(draft(draft.META_SCHEMA).iter_errors(document))) is not None:
        raise ValueError(f"{error.json_path}: {error.message}")


def _link(document: Any, imports: Imports) -> None:
    """Validate a document, and replace the value of each `$ref` in reach with its Target."""
    draft = validator_for(document, Draft7Validator)
    _validate(document, draft)
    dialect = specification_with(draft.META_SCHEMA["$schema"], DRAFT7)
    root = dialect.create_resource(document)
    base = root.id() or ""
    resources = [(name, Resource.from_contents(load_json(t), dialect)) for name, t in imports]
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
        for child in Resource.from_contents(node, dialect).subresources():
            if isinstance(child.contents, dict):
                inside.append((child.contents, resolver.in_subresource(child)))
    for node, target in links:
        node["$ref"] = target
