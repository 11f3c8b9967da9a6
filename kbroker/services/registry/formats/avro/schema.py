"""Avro. Schemas follow the rules of Apache Avro for Java; its Python library handles the data."""

from __future__ import annotations

import io
import math
import struct
import warnings
from decimal import Decimal
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Self

from avro.errors import AvroException, IgnoredLogicalType
from avro.io import BinaryDecoder, BinaryEncoder, DatumReader
from avro.schema import EnumSchema, RecordSchema, Schema, UnionSchema, make_avsc_object

from kbroker.services.registry.budget import Budget, spend, within
from kbroker.services.registry.formats.misfit import pointer
from kbroker.services.registry.formats.parsed import Mode, Payload, Variant
from kbroker.services.registry.schema import compact_json, load_json

from .compatibility import Comparison
from .encoding import Writer
from .logical import TEMPORAL, temporal_json
from .model import ELEMENT_KEYS, Parser, Type
from .text import Printer
from .unions import Unions, branch_name

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.services.registry.formats.misfit import Path
    from kbroker.services.registry.formats.parsed import Imports

# The library lets Python's own errors through when its input has an unexpected shape.
_ERRORS: Final = (AvroException, TypeError, AttributeError, LookupError, ArithmeticError)


class AvroSchema:
    """See `Parsed`."""

    tolerated = ""

    def __init__(self, text: str, imports: Imports, mode: Mode) -> None:
        self._input_bytes = len(text) + sum(len(each) for _, each in imports)
        self._decimals: dict[Type, bool] = {}
        self._unions = Unions(self._logical_type)
        try:
            self._parse(Parser(), text, imports, mode)
        except ValueError:
            if mode is not Mode.STORED:
                raise
            # Up to 0.4.0, the fields of an `error` were in the namespace around it.
            self._parse(Parser(errors_have_namespaces=False), text, imports, mode)

    def _parse(self, parser: Parser, text: str, imports: Imports, mode: Mode) -> None:
        for imported in dict.fromkeys(content for _, content in imports):
            parser.parse(imported, Mode.STORED)
        self._imported = list(parser.named)
        self._root = parser.parse(text, mode)
        self.text = self.serialized = self._print(normalize=False)
        if mode is not Mode.STORED:
            load_json(self.text)  # a definition moves to its first use, which can be too deep

    def _print(self, *, normalize: bool) -> str:
        return Printer(self._imported, normalize=normalize).text(self._root)

    def normalized(self) -> str:
        return self._print(normalize=True)

    def compare(self, writer: Self, *, is_lenient: bool = False) -> Iterator[str]:
        yield from Comparison().check(self._root, writer._root)

    @cached_property
    def _schema(self) -> Schema:
        with within(Budget(self._input_bytes)):  # the first record costs no more than the others
            return _library_schema(self._root)

    def decode(self, payload: bytes, variant: Variant | None = None) -> object:
        stream = io.BytesIO()
        if self._root.kind == "bytes":  # serializers write these without a length
            BinaryEncoder(stream).write_long(len(payload))
        stream.write(payload)
        stream.seek(0)
        try:
            value = _BoundedReader(self._schema).read(_BoundedDecoder(stream))
        except (*_ERRORS, struct.error) as error:
            raise ValueError(str(error)) from error
        if stream.read(1):
            raise ValueError("there are bytes after the end of the value")
        return self._json_value(self._root, value, None, variant)

    def encode(self, value: object, variant: Variant) -> Payload:
        writer = Writer(self._logical_type, self._unions, variant)
        return Payload(writer.encode(self._root, value))

    def canonical(self, payload: bytes) -> Payload:
        return Payload(payload)

    def _json_value(self, node: Type, value: Any, path: Path, variant: Variant | None) -> object:
        """Convert what the library has read, and note the branches that JSON does not tell."""
        match node.kind:
            case "union":
                branch = node.members[value.position]
                converted = self._json_value(branch, value.content, path, variant)
                is_obvious = self._unions.is_obvious(node, converted, value.position)
                if variant is not None and not is_obvious:
                    place, name = pointer(path), branch_name(branch)
                    spend(0, len(place) + len(name))
                    variant.branches[place] = name
                return converted
            case "record":
                return {
                    each.name: self._json_value(
                        each.type, value[each.name], (path, each.name), variant
                    )
                    for each in node.fields
                }
            case "map":
                item = node.members[0]
                return {k: self._json_value(item, v, (path, k), variant) for k, v in value.items()}
            case "array":
                item = node.members[0]
                return [self._json_value(item, v, (path, n), variant) for n, v in enumerate(value)]
            case "int" | "long" if logical := self._logical_type(node):
                return temporal_json(logical, value)
        return _json_scalar(value)

    def _logical_type(self, node: Type) -> str | None:
        """Return a type's logical type, if it is valid and gives its values another form."""
        logical = node.properties.get("logicalType")
        if not isinstance(logical, str):
            return None
        if logical == "decimal" and node.kind in ("bytes", "fixed"):
            if node not in self._decimals:  # the library decides, since it does so when decoding
                with within(None):
                    self._decimals[node] = _is_decimal(node)
            return logical if self._decimals[node] else None
        underlying = "string" if logical == "uuid" else TEMPORAL.get(logical, ("",))[0]
        return logical if node.kind == underlying else None


def _library_schema(node: Type) -> Schema:
    # Unknown logical types are valid, but a test's filters can turn the warning into an error.
    warnings.simplefilter("ignore", IgnoredLogicalType)
    return make_avsc_object(_for_decoding(node, {}), validate_enum_symbols=False)


def _is_decimal(node: Type) -> bool:
    try:
        return getattr(_library_schema(node), "logical_type", None) == "decimal"
    except _ERRORS:
        return False


def _for_decoding(node: Type, names: dict[Type, str]) -> Any:
    """Describe a type without the names and properties that the Python library might refuse."""
    if node in names:
        return names[node]
    if node.kind == "union":
        return [_for_decoding(each, names) for each in node.members]
    found: dict[str, Any] = {"type": node.kind}
    # The library fails at times beyond Python's calendar, so `temporal_json` converts all times.
    if node.kind not in ("int", "long") and isinstance(node.properties.get("logicalType"), str):
        keys = ("logicalType", "precision", "scale")
        found |= {key: node.properties[key] for key in keys if key in node.properties}
    if node.name:
        found["name"] = names[node] = f"T{len(names)}"
    if node.kind == "record":
        spend(len(node.fields) ** 2 // 256)  # the library compares each name with the others
        found["fields"] = [
            {"name": each.name, "type": _for_decoding(each.type, names)} for each in node.fields
        ]
    elif node.kind == "enum":
        found["symbols"] = node.symbols
    elif node.kind == "fixed":
        found["size"] = node.size
    elif node.members:
        found[ELEMENT_KEYS[node.kind]] = _for_decoding(node.members[0], names)
    return found


class _Branch(NamedTuple):
    """The value of a union."""

    position: int
    content: object


class _BoundedDecoder(BinaryDecoder):
    def read_decimal_from_fixed(self, precision: int, scale: int, size: int) -> Decimal:
        spend(size * size // 1024)  # converting it takes quadratic time
        if not size:
            raise ValueError("a decimal has no bytes")
        # The library would round it to the precision, which not every writer keeps to.
        sign, digits, _ = Decimal(int.from_bytes(self.read(size), signed=True)).as_tuple()
        return Decimal((sign, digits, -scale))


class _BoundedReader(DatumReader):
    """Counts values, since four bytes announce a million nulls, and names, which are printed."""

    def read_enum(
        self, writers_schema: EnumSchema, readers_schema: EnumSchema, decoder: BinaryDecoder
    ) -> str:
        # The library would also search the reader's symbols, which are the same.
        symbol = writers_schema.symbols[_read_index(writers_schema.symbols, decoder)]
        spend(0, len(symbol))
        return symbol

    def read_union(
        self, writers_schema: UnionSchema, readers_schema: UnionSchema, decoder: BinaryDecoder
    ) -> object:
        # The library's error for a wrong index would print the schemas.
        index = _read_index(writers_schema.schemas, decoder)
        branch = writers_schema.schemas[index]
        return _Branch(index, self.read_data(branch, branch, decoder))

    def read_data(
        self, writers_schema: Schema, readers_schema: Schema, decoder: BinaryDecoder
    ) -> object:
        if isinstance(writers_schema, RecordSchema):
            spend(0, sum(len(each.name) for each in writers_schema.fields))
        spend(3)
        # Without schema resolution, which could pick another branch of a union.
        return super().read_data(writers_schema, writers_schema, decoder)


def _read_index(choices: Sequence[object], decoder: BinaryDecoder) -> int:
    if not 0 <= (index := decoder.read_long()) < len(choices):
        raise ValueError(f"an enum or a union has no index {index}")
    return index


def _json_scalar(value: object) -> object:
    match value:
        case bytes():
            return value.decode("latin-1")  # as in Avro's JSON encoding
        case float():
            return value if math.isfinite(value) else compact_json(value)
        case None | int() | str():
            return value
    return str(value)  # a decimal or a UUID
