"""A schema as requests, responses and records carry it, and when two schemas are the same."""

from __future__ import annotations

import hashlib
import json
from typing import Any, Final, NamedTuple, TypeAlias

from .errors import Code, InvalidSchema, RegistryError

Fields: TypeAlias = dict[str, Any]

AVRO, JSON, PROTOBUF = TYPES = ("AVRO", "JSON", "PROTOBUF")
LATEST: Final = -1
NUMBER_MAX: Final = 2**31 - 1  # of ids and versions
SCHEMA_BYTES_MAX: Final = 1 << 20
DEPTH_MAX: Final = 100
_PRIMITIVES: Final = ("null", "boolean", "int", "long", "float", "double", "bytes", "string")


class Reference(NamedTuple):
    name: str
    subject: str
    version: int


class Schema(NamedTuple):
    type: str
    text: str
    references: tuple[Reference, ...] = ()

    def fields(self) -> Fields:
        """Return the JSON fields, without those that have their default values."""
        found: Fields = {} if self.type == AVRO else {"schemaType": self.type}
        if self.references:
            found["references"] = [each._asdict() for each in self.references]
        return found | {"schema": self.text}

    def fingerprint(self) -> bytes:
        """Hash a valid schema, ignoring spacing, key order and how Avro names are qualified."""
        content = self.text if self.type == PROTOBUF else json.loads(self.text)
        if self.type == AVRO:
            content = _qualified(content, "")
        identity = json.dumps([self.type, content, sorted(self.references)], sort_keys=True)
        return hashlib.sha256(identity.encode()).digest()


def schema_from(fields: Fields) -> Schema:
    """Read `schema`, `schemaType` and `references`. Raises RegistryError if one is malformed."""
    text, kind = fields.get("schema"), fields.get("schemaType") or AVRO
    if not isinstance(text, str) or not text.strip():
        raise InvalidSchema("the field 'schema' must be a string that is not empty.")
    if kind not in TYPES:
        raise InvalidSchema(f"schemaType must be one of {', '.join(TYPES)}.")
    listed = fields.get("references") or []
    if not isinstance(listed, list):
        raise InvalidSchema("the field 'references' must be a list.")
    return Schema(kind, text, tuple(map(_reference, listed)))


def check_size(text: str) -> None:
    """Raise RegistryError if a schema's text is too large."""
    if len(text.encode()) > SCHEMA_BYTES_MAX:
        raise RegistryError(
            Code.SCHEMA_TOO_LARGE, f"The schema is larger than {SCHEMA_BYTES_MAX} bytes."
        )


def load_json(text: str) -> Any:
    """Parse a schema's JSON. Raises ValueError, or RecursionError if it is nested too deeply."""
    document = json.loads(text)
    # Python's parser lets NaN and unpaired surrogates through, which clients could not read.
    json.dumps(document, allow_nan=False, ensure_ascii=False).encode()
    level = [document]
    for _ in range(DEPTH_MAX + 1):
        containers = (each for each in level if isinstance(each, dict | list))
        level = [v for c in containers for v in (c.values() if isinstance(c, dict) else c)]
        if not level:
            return document
    raise RecursionError


def compact_json(document: object) -> str:
    return json.dumps(document, separators=(",", ":"), ensure_ascii=False)


def _reference(fields: object) -> Reference:
    match fields:
        case {"name": str(name), "subject": str(subject), "version": int(version)}:
            return Reference(name, subject, int(version))
    raise InvalidSchema("each reference needs a name, a subject and a version number.")


def _qualified(node: Any, namespace: str) -> Any:
    """Rewrite an Avro schema with full names, and {"type": T} as T."""
    if isinstance(node, str):
        return node if node in _PRIMITIVES or "." in node else f"{namespace}.{node}"
    if isinstance(node, list):
        return [_qualified(each, namespace) for each in node]
    if len(node) == 1:
        return _qualified(node["type"], namespace)
    node, kind = dict(node), node["type"]
    if kind in ("record", "error", "enum", "fixed"):
        own = node.pop("namespace", None)
        node["name"] = _qualified(node["name"], namespace if own is None else own)
        namespace = node["name"].rpartition(".")[0]
    if kind in ("record", "error"):
        node["fields"] = [f | {"type": _qualified(f["type"], namespace)} for f in node["fields"]]
    elif kind in ("array", "map"):
        key = "items" if kind == "array" else "values"
        node[key] = _qualified(node[key], namespace)
    return node
