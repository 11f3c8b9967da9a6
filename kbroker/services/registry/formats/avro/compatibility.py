"""Decides whether an Avro reader can read a writer's data, as Java's `SchemaCompatibility` does."""

from itertools import islice
from typing import TYPE_CHECKING, Final

from kbroker.services.registry.budget import spend

from .model import ELEMENT_KEYS, NO_DEFAULT, Type

if TYPE_CHECKING:
    from collections.abc import Iterator

CONFLICTS_MAX: Final = 10
_ALSO_READS: Final = {
    "long": ("int",),
    "float": ("int", "long"),
    "double": ("int", "long", "float"),
    "bytes": ("string",),
    "string": ("bytes",),
}


class Comparison:
    """One comparison. Raises TooCostly, or RecursionError if it is too deep."""

    def __init__(self) -> None:
        self._known: dict[tuple[Type, Type], list[str]] = {}
        self._branches: dict[Type, dict[str, list[Type]]] = {}  # by union and name

    def check(self, reader: Type, writer: Type, path: str = "") -> list[str]:
        """List the first conflicts, each with Avro's name for its kind."""
        spend(3)
        if (pair := (reader, writer)) not in self._known:
            self._known[pair] = []  # a recursive type is compatible where it meets itself
            names = len(reader.aliases) + len(reader.symbols) + len(writer.symbols)
            spend(names // 8 + (len(reader.name) + len(writer.name) + len(path)) // 512)
            self._known[pair] = list(islice(self._conflicts(reader, writer, path), CONFLICTS_MAX))
            spend(9 * bool(self._known[pair]), sum(map(len, self._known[pair])))
        return self._known[pair]

    def _conflicts(self, reader: Type, writer: Type, path: str) -> Iterator[str]:
        at, written = f"at {path or '/'}", writer.name or writer.kind
        if writer.kind == "union":
            for each in writer.members:
                yield from self.check(reader, each, path)
        elif reader.kind == "union":
            if all(self.check(each, writer, path) for each in self._candidates(reader, writer)):
                yield f"MISSING_UNION_BRANCH {at}: no branch of the reader can read {written}"
        elif reader.kind != writer.kind:
            if writer.kind not in _ALSO_READS.get(reader.kind, ()):
                yield f"TYPE_MISMATCH {at}: {reader.name or reader.kind} cannot read {written}"
        elif reader.members:
            where = f"{path}/{ELEMENT_KEYS[reader.kind]}"
            yield from self.check(reader.members[0], writer.members[0], where)
        elif _simple(reader) != _simple(writer) and writer.name not in reader.aliases:
            yield f"NAME_MISMATCH {at}: {reader.name} has no alias {written}"
        elif reader.size != writer.size:
            yield f"FIXED_SIZE_MISMATCH {at}: {reader.size} bytes instead of {writer.size}"
        elif reader.kind == "record":
            yield from self._fields(reader, writer, path)
        elif reader.default is None and (lost := set(writer.symbols) - set(reader.symbols)):
            yield f"MISSING_ENUM_SYMBOLS {at}: the reader lacks {', '.join(sorted(lost))}"

    def _candidates(self, union: Type, writer: Type) -> Iterator[Type]:
        """Yield the branches of a reader's union whose names allow them to read a type."""
        if (branches := self._branches.get(union)) is None:
            branches = self._branches[union] = {}
            for each in union.members:
                spend(1 + len(each.aliases) + len(each.name) // 512)
                for name in dict.fromkeys((each.name, _simple(each), *each.aliases)):
                    branches.setdefault(name, []).append(each)
        for name in (writer.name, _simple(writer)):  # the likely ones first
            yield from branches.get(name, ())

    def _fields(self, reader: Type, writer: Type, path: str) -> Iterator[str]:
        spend(len(writer.fields) // 8)
        written = {each.name: each for each in writer.fields}
        for index, field in enumerate(reader.fields):
            spend(1 + len(field.aliases) // 8)
            where = f"{path}/fields/{index}"
            sources = [written[name] for name in (field.name, *field.aliases) if name in written]
            if len(sources) > 1:
                yield f"at {where}: '{field.name}' matches several fields of the writer"
            elif sources:
                yield from self.check(field.type, sources[0].type, f"{where}/type")
            elif field.default is NO_DEFAULT:
                yield f"READER_FIELD_MISSING_DEFAULT_VALUE at {where}: {field.name}"


def _simple(named: Type) -> str:
    return named.name.rpartition(".")[2]
