"""Avro, with Apache Avro's parser, compatibility checker and reader."""

from __future__ import annotations

import io
import math
import struct
import warnings
from datetime import date, time
from typing import TYPE_CHECKING, Any, Final, Self

from avro.compatibility import ReaderWriterCompatibilityChecker, SchemaCompatibilityType
from avro.errors import AvroException, IgnoredLogicalType
from avro.io import BinaryDecoder, DatumReader
from avro.name import Names
from avro.schema import RecordSchema, Schema, make_avsc_object

from kbroker.registry.schema import compact_json, load_json

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .parsed import Imports, Mode

STEPS_MAX: Final = 200_000
FIELD_PAIRS_PER_STEP: Final = 200
VALUES_MAX: Final = 200_000  # in a record: a few bytes can announce an endless array of nulls
# The library lets Python's own errors through when its input has an unexpected shape.
_ERRORS: Final = (AvroException, TypeError, AttributeError, LookupError, ArithmeticError)


class AvroSchema:
    """See `Parsed`."""

    def __init__(self, text: str, imports: Imports, mode: Mode) -> None:
        document, names = load_json(text), Names()
        # Unknown logical types are valid, but a test's filters can turn the warning into an error.
        warnings.simplefilter("ignore", IgnoredLogicalType)
        try:
            for imported in dict.fromkeys(content for _, content in imports):
                make_avsc_object(load_json(imported), names)
            self._schema = make_avsc_object(document, names)
        except _ERRORS as error:
            raise ValueError(str(error)) from error
        self.text = self.serialized = compact_json(document)

    def normalized(self) -> str:
        return self.text  # `Schema.fingerprint` already ignores the spelling

    def compare(self, writer: Self) -> Iterator[str]:
        checker = _BoundedChecker()  # type: ignore[no-untyped-call]
        try:
            result = checker.get_compatibility(self._schema, writer._schema)
        except _ERRORS as error:
            yield f"compatibility cannot be decided: {error}"
            return
        if result.compatibility is not SchemaCompatibilityType.compatible:
            kinds = sorted({each.name.upper() for each in result.incompatibilities})
            yield f"{', '.join(kinds)}: {', '.join(sorted(result.messages))}"

    def decode(self, payload: bytes) -> object:
        if self._schema.type == "bytes":  # serializers write these without a length
            return _json_value(payload)
        stream = io.BytesIO(payload)
        try:
            value = _BoundedReader(self._schema).read(BinaryDecoder(stream))
        except (*_ERRORS, struct.error) as error:
            raise ValueError(str(error)) from error
        if stream.read(1):
            raise ValueError("there are bytes after the end of the value")
        return _json_value(value)


class _BoundedChecker(ReaderWriterCompatibilityChecker):
    """Raises RecursionError after STEPS_MAX: wide unions and records take quadratic time."""

    _steps = 0

    def calculate_compatibility(self, reader: Schema, writer: Schema, location: list[str]) -> Any:
        self._steps += 1
        if isinstance(reader, RecordSchema) and isinstance(writer, RecordSchema):
            self._steps += len(reader.fields) * len(writer.fields) // FIELD_PAIRS_PER_STEP
        if self._steps > STEPS_MAX:
            raise RecursionError
        return super().calculate_compatibility(reader, writer, location)


class _BoundedReader(DatumReader):
    _count = 0

    def read_data(
        self, writers_schema: Schema, readers_schema: Schema, decoder: BinaryDecoder
    ) -> object:
        self._count += 1
        if self._count > VALUES_MAX:
            raise ValueError(f"it has more than {VALUES_MAX} values")
        # Without schema resolution, which could pick another branch of a union.
        return super().read_data(writers_schema, writers_schema, decoder)


def _json_value(value: object) -> object:
    match value:
        case dict():
            return {key: _json_value(each) for key, each in value.items()}
        case list():
            return list(map(_json_value, value))
        case bytes():
            return value.decode("latin-1")  # as in Avro's JSON encoding
        case date() | time():
            return value.isoformat()
        case float():
            return value if math.isfinite(value) else compact_json(value)
        case None | int() | str():
            return value
    return str(value)  # a decimal or a UUID
