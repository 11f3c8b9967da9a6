"""Parses schemas together with their references. A format's library is imported at first use."""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache, partial
from itertools import islice
from typing import TYPE_CHECKING, Final, TypeAlias

from kbroker.extras import needs_extra
from kbroker.registry.errors import Code, InvalidSchema, RegistryError
from kbroker.registry.schema import AVRO, JSON, SCHEMA_BYTES_MAX, Reference, Schema

from .parsed import Mode

if TYPE_CHECKING:
    from .parsed import Imports, Parsed

Resolve: TypeAlias = Callable[[Reference], Schema]

REFERENCES_MAX: Final = 200  # direct and indirect
REFERENCED_LENGTH_MAX: Final = 4 * SCHEMA_BYTES_MAX
REASONS_MAX: Final = 10
CACHED_MAX: Final = 128


def parse(schema: Schema, resolve: Resolve, mode: Mode = Mode.STORED) -> Parsed:
    """Parse a schema, whose references only `resolve` finds. Raises RegistryError."""
    try:
        return _parse(schema.type, schema.text, imports_of(schema, resolve), mode)
    except RecursionError:
        raise InvalidSchema("it is nested too deeply.") from None
    except ValueError as error:
        raise InvalidSchema(str(error)) from error
    except ImportError as error:
        raise RegistryError(Code.UNPROCESSABLE, needs_extra(schema.type, "registry")) from error


def incompatibilities(
    reader: Schema, writer: Schema, resolve: Resolve, *, is_lenient: bool = False
) -> list[str]:
    """List the reasons why `reader` may fail on data that was written with `writer`."""
    if reader.type != writer.type:
        return [f"the schema types {reader.type} and {writer.type} differ"]
    try:
        compare = parse(reader, resolve).compare
        if is_lenient and reader.type == JSON:  # the other formats have one policy
            compare = partial(compare, is_lenient=True)  # type: ignore[call-arg]
        reasons = compare(parse(writer, resolve))
        return [f"{each:.500}" for each in islice(reasons, REASONS_MAX)]
    except RecursionError:
        return ["compatibility cannot be decided, because the schemas are too complex"]


def imports_of(schema: Schema, resolve: Resolve) -> Imports:
    """Collect the direct and indirect references. Raises ValueError or RegistryError."""
    seen: set[Reference] = set()
    first: dict[str, Reference] = {}  # of those with one name, as in Confluent's registry
    texts: dict[str, str] = {}

    def visit(referrer: Schema) -> None:
        for reference in referrer.references:
            if reference in seen:
                continue
            seen.add(reference)
            if len(seen) > REFERENCES_MAX:
                raise ValueError(f"it has more than {REFERENCES_MAX} references.")
            target = resolve(reference)
            if target.type != schema.type:
                raise ValueError(f"reference '{reference.name}' has the type {target.type}.")
            if first.setdefault(reference.name, reference) == reference:
                visit(target)
                texts[reference.name] = target.text

    visit(schema)
    if sum(map(len, texts.values())) > REFERENCED_LENGTH_MAX:
        raise ValueError(f"its references exceed {REFERENCED_LENGTH_MAX} characters.")
    return tuple(texts.items())


@lru_cache(CACHED_MAX)
def _parse(kind: str, text: str, imports: Imports, mode: Mode) -> Parsed:
    if kind == AVRO:
        from .avro import AvroSchema

        return AvroSchema(text, imports, mode)
    if kind == JSON:
        from .json_schema import JsonSchema

        return JsonSchema(text, imports, mode)
    from .protobuf import ProtobufSchema

    return ProtobufSchema(text, imports, mode)
