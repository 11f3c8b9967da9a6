"""Parses schemas together with their references. A format's library is imported at first use."""

from collections.abc import Callable
from itertools import islice
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.extras import needs_extra
from kbroker.services.registry.budget import Budget, TooCostly, pay, within
from kbroker.services.registry.cache import SizedCache
from kbroker.services.registry.contracts import write_transforms
from kbroker.services.registry.errors import Code, InvalidSchema, RegistryError
from kbroker.services.registry.schema import AVRO, JSON, SCHEMA_BYTES_MAX, Reference, Schema

from .parsed import Mode

if TYPE_CHECKING:
    from .parsed import Imports, Parsed

type Resolve = Callable[[Reference], Schema]

REFERENCES_MAX: Final = 200  # direct and indirect
REFERENCED_LENGTH_MAX: Final = 4 * SCHEMA_BYTES_MAX
REASONS_MAX: Final = 10
CACHED_BYTES_MAX: Final = 128 << 20
# Estimates of a parsed schema's size, beside the bytes that its budget has counted.
_PARSED_BYTES: Final = 64 << 10
_PARSED_BYTES_PER_BYTE: Final = 64


class Source(NamedTuple):
    """Everything that the results of parsing and encoding depend on."""

    type: str
    text: str
    imports: Imports
    mode: Mode
    transforms: tuple[str, ...] = ()  # the names of the rules that change a value that is written

    @property
    def size(self) -> int:
        return len(self.text) + sum(len(name) + len(text) for name, text in self.imports)


def parse(schema: Schema, resolve: Resolve, mode: Mode = Mode.STORED) -> Parsed:
    """Parse a schema, whose references only `resolve` finds. Raises RegistryError."""
    return parse_source(source_of(schema, resolve, mode))


def source_of(schema: Schema, resolve: Resolve, mode: Mode = Mode.STORED) -> Source:
    """Resolve the references of a schema. Raises RegistryError."""
    try:
        imports = imports_of(schema, resolve)
    except ValueError as error:
        raise InvalidSchema(str(error)) from error
    texts = [schema.text, *(text for _, text in imports)]
    transforms = write_transforms(schema.rule_set, schema.metadata, texts)
    return Source(schema.type, schema.text, imports, mode, transforms)


def parse_source(source: Source) -> Parsed:
    """Parse a schema, or take it from the cache at the same cost. Raises RegistryError."""
    try:
        parsed, cost = _cache.get(source)
    except ImportError as error:
        raise RegistryError(Code.UNPROCESSABLE, needs_extra(source.type, "registry")) from error
    pay(cost, source)
    if isinstance(parsed, _Refusal):
        raise parsed.kind(parsed.reason)
    return parsed


def incompatibilities(
    reader: Schema, writer: Schema, resolve: Resolve, *, is_lenient: bool = False
) -> list[str]:
    """List the reasons why `reader` may fail on data that was written with `writer`."""
    if reader.type != writer.type:
        return [f"the schema types {reader.type} and {writer.type} differ"]
    try:
        sources = source_of(reader, resolve), source_of(writer, resolve)
        reading, written = map(parse_source, sources)
        with within(cost := Budget(sum(each.size for each in sources))):
            found = reading.compare(written, is_lenient=is_lenient)
            reasons = [f"{each:.500}" for each in islice(found, REASONS_MAX)]
        pay(cost, sources)
    except TooCostly as error:
        return [f"compatibility cannot be decided, because {error.reason.rstrip('.')}"]
    except RecursionError:
        return ["compatibility cannot be decided, because the schemas are nested too deeply"]
    return reasons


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


class _Refusal(NamedTuple):
    """Stands for an exception in the cache, whose traceback would keep the parser's memory."""

    kind: type[InvalidSchema]
    reason: str


def _outcome(source: Source) -> tuple[tuple[Parsed | _Refusal, Budget], int]:
    """Return the schema or its refusal with the cost, and their size in the cache."""
    # A budget of its own: a schema that fits in one request then fits when it is read alone.
    cost = Budget(source.size)
    try:
        with within(cost):
            parsed = _parse(source.type, source.text, source.imports, source.mode)
    except TooCostly as error:
        refusal = _Refusal(TooCostly, error.reason)
    except RecursionError:
        refusal = _Refusal(InvalidSchema, "it is nested too deeply.")
    except ValueError as error:
        refusal = _Refusal(InvalidSchema, f"{error!s:.1000}")
    else:
        size = _PARSED_BYTES + _PARSED_BYTES_PER_BYTE * source.size + 4 * cost.kept_bytes
        return (parsed, cost), size
    return (refusal, cost), _PARSED_BYTES + 4 * source.size


_cache: Final = SizedCache(_outcome, CACHED_BYTES_MAX)


def _parse(kind: str, text: str, imports: Imports, mode: Mode) -> Parsed:
    if kind == AVRO:
        from .avro.schema import AvroSchema

        return AvroSchema(text, imports, mode)
    if kind == JSON:
        from .json.schema import JsonSchema

        return JsonSchema(text, imports, mode)
    from .protobuf.schema import ProtobufSchema

    return ProtobufSchema(text, imports, mode)
