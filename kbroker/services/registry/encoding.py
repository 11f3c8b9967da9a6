"""Encodes keys and values that are given as JSON, in the framing that `decoding.py` describes.

Seeds, `kbroker produce`, the test operation and the console all use `encode_record`. They differ
only in where they find schemas.
"""

import hashlib
import json
from base64 import b64encode
from contextlib import suppress
from decimal import Decimal
from functools import lru_cache
from typing import TYPE_CHECKING, Final
from uuid import UUID

from kbroker.client.record_json.forms import GivenRecord
from kbroker.client.records.schema_ids import schema_header_name
from kbroker.common.text import suggestion
from kbroker.harness.control.errors import InvalidArgument

from .budget import Budget, TooCostly, within
from .errors import RegistryError
from .formats import parse_source, source_of
from .formats.json_text import print_json
from .formats.misfit import Misfit
from .formats.parsed import Payload, Variant
from .schema import AVRO, JSON, LATEST, PROTOBUF, compact_json, load_exactly

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

    from kbroker.client.record_json.forms import JsonPart, SchemaName

    from .formats import Source
    from .formats.misfit import Path
    from .state import State

# A schema with its id or GUID.
type Found = tuple[int | str, Source]
# Raises ValueError or RegistryError if there is no such schema.
type Find = Callable[[SchemaName], Found]

SUBJECTS_MAX: Final = 32  # whose schemas are kept for one input
JSON_BYTES_MAX: Final = 16 << 20  # of one key or value
_TOO_LARGE: Final = f"it is larger than {JSON_BYTES_MAX} bytes"


def encode_record(record: GivenRecord, find: Find) -> GivenRecord:
    """Encode the parts of a record that are JSON. Blocks. Raises InvalidArgument."""
    for part in record.unencoded:
        try:
            schema_id, source = find(part.schema)
            _check_transforms(source, part)
            payload = encode_payload(source, part)
            record = framed(record, part.name, schema_id, payload)
        except (ValueError, RecursionError, RegistryError) as error:
            raise refusal(part, error) from error
    return record


def _check_transforms(source: Source, part: JsonPart) -> None:
    """Raise ValueError if a rule must change the part, unless it was decoded from its result."""
    if source.transforms and not part.skips_rules and part.schema_hash != schema_hash(source):
        raise ValueError(
            f"its rule {source.transforms[0][:100]!r} encrypts or changes data, and kbroker runs "
            'no rules. To write it unchanged, give the record "skip_rules": true, or give kbroker '
            "produce --skip-rules"
        )


def refusal(part: JsonPart, error: Exception) -> InvalidArgument:
    """Build the error that tells where a part is, and why it cannot be encoded."""
    reason = error.reason if isinstance(error, TooCostly) else str(error)
    if isinstance(error, RecursionError):
        reason = "it is nested too deeply"
    verb = "does not fit" if isinstance(error, Misfit) else "cannot be encoded with"
    ending = "" if reason.endswith((".", "?")) else "."
    problem = f"{part.where}: the {part.name} {verb} {part.schema}: {reason}{ending}"
    return InvalidArgument(f"{problem} {part.advice}" if part.advice else problem)


def find_in(state: State, name: SchemaName) -> Found:
    """Find a schema in the registry's own state. See `Find`."""
    if name.subject is None:
        assert name.id is not None
        schema_id, version = name.id, state.using(name.id)[0]
    elif not state.versions(name.subject):
        raise no_subject(name.subject, [each for each in state.subjects if state.versions(each)])
    else:
        version = state.version(name.subject, name.version or LATEST)
        schema_id = version.id
    return schema_id, source_of(version.resolvable(), state.resolve)


def no_subject(subject: str, known: Collection[str]) -> ValueError:
    return ValueError(f"the registry has no such subject.{suggestion(subject, known)}")


@lru_cache(32)
def schema_hash(source: Source) -> str:
    """Identify a schema in any registry. A GUID would depend on the versions of its references."""
    content = json.dumps([source.type, source.text, sorted(source.imports), *source.transforms])
    return hashlib.sha256(content.encode()).hexdigest()[:16]


def encode_payload(source: Source, part: JsonPart) -> Payload:
    """Encode a part without its schema id. Raises ValueError, RecursionError or RegistryError."""
    if part.message is not None and source.type != PROTOBUF:
        raise ValueError(f"only Protobuf has messages, and its type is {source.type}")
    if part.branches and source.type != AVRO:
        raise ValueError(f"only Avro has branches, and its type is {source.type}")
    if part.original is not None:
        return _original(source, part, part.original)
    parsed, variant = parse_source(source), Variant(part.message, part.branches, part.decimals)

    def encode(value: object, size_bytes: int) -> Payload:
        with within(Budget(size_bytes)):
            return parsed.encode(value, variant)

    if not isinstance(part.content, bytes):
        copier = _Copier()
        value = copier.copy(part.content, None)
        return encode(value, copier.size_bytes)
    if (size_bytes := len(part.content)) > JSON_BYTES_MAX:
        raise ValueError(_TOO_LARGE)
    try:
        text = part.content.decode()
    except UnicodeDecodeError:
        raise ValueError("it is not JSON text in UTF-8") from None
    # A string, as keys often are, needs no quotes unless it begins like other JSON.
    may_be_string = not text.lstrip().startswith(("{", "[", '"'))
    try:
        value = load_exactly(text)
    except ValueError as error:
        if not may_be_string:
            raise ValueError(f"it is not JSON: {error}") from error
        return encode(text, size_bytes)
    try:
        return encode(value, size_bytes)
    except Misfit as misfit:
        if not may_be_string:
            raise
        try:
            return encode(text, size_bytes)
        except Misfit:
            raise misfit from None


def decode_payload(source: Source, payload: bytes) -> tuple[str, Variant]:
    """Undo `encode_payload`, and return JSON text. Raises the same errors."""
    parsed, variant = parse_source(source), Variant()
    with within(Budget(len(payload))):
        value = parsed.decode(payload, variant)
    try:
        text = compact_json(value)
    except TypeError:  # the slower way, for the Decimals that keep the digits of JSON's numbers
        text = print_json(value)
    # JSON allows unpaired surrogates.
    return text.encode(errors="backslashreplace").decode(), variant


def original_bytes(
    name: str, source: Source, text: str, variant: Variant, payload: bytes
) -> str | None:
    """Return a decoded "key" or "value" in base64, if encoding its JSON would change it.

    A value may get another layout, such as the order of its fields. A key may not, because its
    bytes decide its partition and what compaction deletes.
    """
    if name == "value" and source.type == JSON:
        return None  # its JSON is all that it has, and validating that is slow
    with suppress(ValueError, RecursionError, RegistryError):
        parsed = parse_source(source)
        with within(Budget(len(text))):
            again = parsed.encode(load_exactly(text), variant)
        if again.indexes + again.content == payload or (
            name == "value" and again == parsed.canonical(payload)
        ):
            return None
    return b64encode(payload).decode()


def _original(source: Source, part: JsonPart, payload: bytes) -> Payload:
    """Return the bytes that a part was decoded from. Raises ValueError if they mean other JSON."""
    with suppress(ValueError):
        text, variant = decode_payload(source, payload)
        given = load_exactly(part.content) if isinstance(part.content, bytes) else part.content
        if given == load_exactly(text) and part.message in (None, variant.message):
            indexes = parse_source(source).canonical(payload).indexes
            return Payload(payload[len(indexes) :], indexes)
    field = f"{part.name}_bytes"
    raise ValueError(
        f"it differs from {field}, which keeps what decoding has left out. To encode only the "
        f'JSON, remove "{field}"'
    )


def framed(record: GivenRecord, name: str, schema_id: int | str, payload: Payload) -> GivenRecord:
    """Put a payload into a record, with the id before it or in the header that the record has.

    The result has no `unencoded` parts.
    """
    key, value, headers, timestamp_ms, partition, _ = record
    header = schema_header_name(name)
    if isinstance(schema_id, int):
        prefix = b"\0" + schema_id.to_bytes(4) + payload.indexes
    else:
        prefix = b"\1" + UUID(schema_id).bytes + payload.indexes
    if headers and any(each == header for each, _ in headers):
        headers = [(each, prefix if each == header else old) for each, old in headers]
        prefix = b""
    elif isinstance(schema_id, str):
        raise ValueError(f"a GUID needs the header {header}")
    content = prefix + payload.content
    key, value = (content, value) if name == "key" else (key, content)
    return GivenRecord(key, value, headers, timestamp_ms, partition)


class _Copier:
    """Copies a value into the types that the formats take, and estimates its size as JSON.

    A Python test can send any built-in type, and one object at many places.
    """

    def __init__(self) -> None:
        self.size_bytes = 0

    def copy(self, value: object, path: Path) -> object:
        self.size_bytes += 3 + (len(value) if isinstance(value, str | bytes) else 0)
        if self.size_bytes > JSON_BYTES_MAX:
            raise ValueError(_TOO_LARGE)
        match value:
            case dict():
                members = {}
                for key, member in value.items():
                    if (name := self._name(key, path)) in members:  # as 1 and as "1"
                        raise Misfit((path, name), "is given twice")
                    members[name] = self.copy(member, (path, name))
                return members
            case list() | tuple():
                return [self.copy(each, (path, index)) for index, each in enumerate(value)]
            case None | int() | float() | Decimal() | str() | bytes():
                return value
        raise Misfit(path, f"is a {type(value).__name__}, which JSON cannot express")

    def _name(self, name: object, path: Path) -> str:
        if type(name) not in (str, int):  # the keys of a Protobuf map can be numbers
            raise Misfit(path, "must have strings as its keys")
        return str(self.copy(str(name), path))
