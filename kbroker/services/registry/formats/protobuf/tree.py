"""The syntax tree of a .proto file, and the lookup of names in a file and its references."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.services.registry.budget import spend

if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Iterator

NUMBER_MAX: Final = 2**29 - 1
# The types of one kind are compatible with each other.
SCALAR_KINDS: Final = {
    **dict.fromkeys(("int32", "int64", "uint32", "uint64", "bool"), "varint"),
    **dict.fromkeys(("sint32", "sint64"), "zigzag"),
    **dict.fromkeys(("string", "bytes"), "bytes"),
    **dict.fromkeys(("fixed32", "sfixed32"), "fixed32"),
    **dict.fromkeys(("fixed64", "sfixed64"), "fixed64"),
    "float": "float",
    "double": "double",
}


class Word(str):
    """An option value without quotes: a number, a boolean or an enum value."""

    __slots__ = ()


type Value = str | list[Value] | dict[str, Value]
type Span = int | tuple[int, int] | str  # a number, an inclusive range, or a reserved name


class Option(NamedTuple):
    name: str
    value: Value
    is_custom: bool = False  # its name is in parentheses
    path: tuple[str, ...] = ()  # b and c in `(a).b.c = 1`


@dataclass(slots=True)
class Field:
    """A field, or an enum value, which has no type."""

    name: str
    number: int
    type: str = ""  # for a map, the type of its values
    label: str = ""
    options: list[Option] = field(default_factory=list)
    key_type: str = ""  # only for a map
    messages_before: int = 0  # how many nested messages are declared before it


@dataclass(slots=True)
class Method:
    name: str
    types: list[str]  # of the request and the response
    streams: list[bool]
    options: list[Option]


@dataclass(slots=True)
class Block:
    """A file, message, enum, oneof, group, extend or service. Each kind uses some of the lists."""

    kind: str
    name: str = ""  # for a file, its package
    syntax: str = ""
    imports: list[tuple[str, str]] = field(default_factory=list)  # "", "public" or "weak"; a path
    options: list[Option] = field(default_factory=list)
    fields: list[Field] = field(default_factory=list)
    blocks: list[Block] = field(default_factory=list)
    reserved: list[list[Span]] = field(default_factory=list)
    extensions: list[tuple[list[Span], list[Option]]] = field(default_factory=list)
    methods: list[Method] = field(default_factory=list)
    label: str = ""  # of a group
    number: int = 0  # of a group
    tolerated: str = ""  # of a file: see `Parsed`

    def children(self, kind: str) -> list[Block]:
        return [each for each in self.blocks if each.kind == kind]

    def members(self) -> Iterator[tuple[str, Field]]:
        """Yield each field of a message with the name of its oneof, or with an empty name."""
        for block in (self, *self.children("oneof")):
            for each in block.fields:
                yield "" if block is self else block.name, each

    def is_map_entry(self) -> bool:
        return any(each.name == "map_entry" and each.value == "true" for each in self.options)


class Definition(NamedTuple):
    """A message or an enum."""

    name: str  # in full, without a leading dot
    block: Block
    package: str
    path: str  # of its file
    members: dict[str, Field]  # by name
    is_map_entry: bool


class Names:
    """Finds types and extensions. As in Confluent's registry, their files need not be imported."""

    def __init__(self, files: Iterable[tuple[str, Block]]) -> None:
        self.types: dict[str, Definition] = {}
        self.extensions: dict[str, Field] = {}
        for path, file in files:
            scopes = [(file.name, file)]
            for scope, parent in scopes:
                for block in parent.blocks:
                    if block.kind == "extend":
                        spend(0, len(scope) * len(block.fields))
                        self.extensions |= {qualified(scope, f.name): f for f in block.fields}
                    elif block.kind in ("message", "enum"):
                        name = qualified(scope, block.name)
                        spend(0, len(name))
                        members = {each.name: each for _, each in block.members()}
                        self.types[name] = Definition(
                            name, block, file.name, path, members, block.is_map_entry()
                        )
                        scopes.append((name, block))

    def find_type(self, name: str, scope: str) -> Definition | None:
        full_name = None if name in SCALAR_KINDS else _resolve(name, scope, self.types)
        return None if full_name is None else self.types[full_name]

    def find_extension(self, name: str, scope: str) -> str | None:
        return _resolve(name, scope, self.extensions)

    def map_types(self, member: Field, scope: str) -> tuple[str, str] | None:
        """Return the key and value types of a map, also if it is written as a list of entries."""
        if member.key_type:
            return member.key_type, member.type
        found = self.find_type(member.type, scope)
        if found is None or not found.is_map_entry:
            return None
        if not found.members.keys() >= {"key", "value"}:
            raise ValueError(f"the map entry '{found.name}' needs the fields key and value.")
        types = found.members["key"].type, found.members["value"].type
        spend(0, sum(map(len, types)))
        return types


def qualified(scope: str, name: str) -> str:
    return f"{scope}.{name}" if scope else name


def check_map_key(key_type: str) -> None:
    if key_type not in SCALAR_KINDS or key_type in ("bytes", "float", "double"):
        raise ValueError(f"'{key_type}' cannot be the key of a map.")


def _resolve(name: str, scope: str, known: Container[str]) -> str | None:
    if name.startswith("."):
        name, scope = name[1:], ""
    spend((scope.count(".") + 2) * (64 + len(scope) + len(name)) // 256)
    while (candidate := qualified(scope, name)) not in known:
        if not scope:
            return None
        scope = scope.rpartition(".")[0]
    return candidate
