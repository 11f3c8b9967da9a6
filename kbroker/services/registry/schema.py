"""A schema as requests, responses and records carry it, and its GUID."""

import hashlib
import json
from decimal import Decimal
from typing import Any, Final, NamedTuple
from uuid import UUID

from .contracts import hashed_parts, metadata_from, rule_set_from
from .errors import Code, InvalidSchema, RegistryError
from .subjects import in_context

type Fields = dict[str, Any]

AVRO, JSON, PROTOBUF = TYPES = ("AVRO", "JSON", "PROTOBUF")
LATEST: Final = -1
NUMBER_MAX: Final = 2**31 - 1  # of ids and versions
SCHEMA_BYTES_MAX: Final = 1 << 20
DEPTH_MAX: Final = 100
# With options, json.loads and json.dumps build one of these for each call.
_decode_exactly: Final = json.JSONDecoder(parse_float=Decimal, parse_constant=Decimal).decode
compact_json: Final = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode


class Reference(NamedTuple):
    name: str
    subject: str
    version: int


class Schema(NamedTuple):
    type: str
    text: str
    references: tuple[Reference, ...] = ()
    metadata: Fields | None = None
    rule_set: Fields | None = None

    def fields(self) -> Fields:
        """Return the JSON fields that are set."""
        found = {
            "schemaType": self.type,
            "references": [each._asdict() for each in self.references] or None,
            "metadata": self.metadata,
            "ruleSet": self.rule_set,
            "schema": self.text,
        }
        return {name: value for name, value in found.items() if value is not None}

    def guid(self) -> str:
        """Hash the content as Confluent's registry does, so that both give it the same GUID."""
        digest = hashlib.md5(self.text.encode(), usedforsecurity=False)
        for name, subject, version in self.references:
            digest.update(f"{name}{subject}".encode() + (version % 2**32).to_bytes(4))
        for part in (self.metadata, self.rule_set):
            if part is not None:
                digest.update("".join(["\1", *hashed_parts(part)]).encode())
        return str(UUID(bytes=digest.digest()))

    def in_context(self, context: str) -> Schema:
        """Put the references that name no context into `context`."""
        full = (r._replace(subject=in_context(context, r.subject)) for r in self.references)
        return self._replace(references=tuple(full))


def schema_from(fields: Fields) -> Schema:
    """Read the fields of a schema. Raises RegistryError if one is malformed."""
    text, kind = fields.get("schema"), fields.get("schemaType") or AVRO
    if not isinstance(text, str | None):
        raise InvalidSchema("the field 'schema' must be a string.")
    if text is None or not text.strip():
        raise InvalidSchema("Empty schema", prefix="")
    if kind not in TYPES:
        raise InvalidSchema(f"Invalid schema type {kind}", prefix="")
    listed = fields.get("references") or []
    if not isinstance(listed, list):
        raise InvalidSchema("the field 'references' must be a list.")
    metadata, rules = metadata_from(fields.get("metadata")), rule_set_from(fields.get("ruleSet"))
    return Schema(kind, text, tuple(map(_reference, listed)), metadata, rules)


def check_size(text: str) -> None:
    """Raise RegistryError if a schema's text is too large."""
    if len(text.encode()) > SCHEMA_BYTES_MAX:
        raise RegistryError(
            Code.SCHEMA_TOO_LARGE, "Register operation failed because schema is too large"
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


def load_exactly(text: str | bytes) -> Any:
    """Parse a record's JSON, with Decimals in place of floats. Raises ValueError."""
    if isinstance(text, bytes):
        text = text.decode(json.detect_encoding(text), "surrogatepass")
    elif text.startswith("\ufeff"):
        return json.loads(text)  # which explains the byte order mark
    try:
        return _decode_exactly(text)
    except ArithmeticError as error:
        raise ValueError("a number has too large an exponent") from error


def _reference(fields: object) -> Reference:
    match fields:
        case {"name": str(name), "subject": str(subject), "version": int(version)}:
            return Reference(name, subject, int(version))
    raise InvalidSchema("each reference needs a name, a subject and a version number.")
