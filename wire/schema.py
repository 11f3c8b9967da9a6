"""Turns FIELDS, the compact data of a generated class, into typed values for the codecs."""

from functools import cache
from typing import TYPE_CHECKING, Final, cast

from .message import ZERO_UUID, Message, Struct

if TYPE_CHECKING:
    from collections.abc import Hashable, Mapping

# struct format, size in bytes
FIXED: Final[Mapping[str, tuple[str, int]]] = {
    "bool": ("?", 1),
    "int8": ("b", 1),
    "int16": ("h", 2),
    "uint16": ("H", 2),
    "int32": ("i", 4),
    "uint32": ("I", 4),
    "int64": ("q", 8),
    "float64": ("d", 8),
    "uuid": ("16s", 16),
}

STRING_BYTES_MAX: Final = 32767  # Kafka's limit, at flexible versions too

_ZEROES: Final[Mapping[str, object]] = {
    "bool": False,
    "float64": 0.0,
    "string": "",
    "bytes": b"",
    "uuid": ZERO_UUID,
}


class Versions:
    """A range of versions, from Kafka's notation: "3+", "0-4", "2" or "none"."""

    __slots__ = ("first", "last")

    def __init__(self, text: str) -> None:
        if text == "none":
            self.first, self.last = 1, 0
            return
        first, dash, last = text.partition("-")
        self.first = int(first.removesuffix("+"))
        self.last = int(last) if dash else 32767 if text.endswith("+") else self.first

    def __contains__(self, version: int) -> bool:
        return self.first <= version <= self.last


class Field:
    """One field. `element` is its type, or its items': a primitive's name or a struct."""

    __slots__ = (
        "default",
        "element",
        "flexible",
        "ignorable",
        "is_array",
        "name",
        "nullable",
        "tag",
        "tagged",
        "versions",
    )

    def __init__(self, raw: tuple[object, ...]) -> None:
        name, kind, versions = raw[:3]
        options = cast("dict[str, object]", raw[3] if len(raw) > 3 else {})
        self.name = cast("str", name)
        self.is_array = isinstance(kind, tuple)
        self.element = cast("str | type[Struct]", kind[0] if isinstance(kind, tuple) else kind)
        self.versions = Versions(cast("str", versions))
        self.nullable = Versions(cast("str", options.get("nullable", "none")))
        self.tagged = Versions(cast("str", options.get("tagged", "none")))
        self.tag = cast("int", options.get("tag", -1))
        self.ignorable = "ignorable" in options
        self.flexible = Versions(cast("str", options.get("flexible", "0+")))
        # For arrays and structs, None means null and anything else means empty.
        self.default = options.get("default", _ZEROES.get(str(self.element), 0))

    def null_struct(self, version: int) -> int:
        """Return the byte that encodes a null struct. A present struct is preceded by 1.

        Kafka writes a signed byte in place, but a varint in the tagged section.
        """
        return 0 if version in self.tagged else -1

    def default_value(self) -> object:
        """Return the default, as a new object if it is mutable."""
        if self.default is None:
            return None
        if self.is_array:
            return []
        return self.default if isinstance(self.element, str) else self.element()

    def is_default(self, value: object) -> bool:
        """Return True for the default. As in Kafka, structs compare all versions' fields."""
        return value == self.default_value() and (value is None) == (self.default is None)


def fields_of(cls: type[Struct]) -> tuple[Field, ...]:
    return _fields_of(cast("Hashable", cls))


@cache
def _fields_of(cls: type[Struct]) -> tuple[Field, ...]:
    return tuple(Field(raw) for raw in cls.FIELDS)


def untagged(cls: type[Struct], version: int) -> list[Field]:
    """Return the version's untagged fields in order."""
    return [f for f in fields_of(cls) if version in f.versions and version not in f.tagged]


def tagged(cls: type[Struct], version: int) -> list[Field]:
    """Return the version's tagged fields, sorted by tag."""
    found = [f for f in fields_of(cls) if version in f.versions and version in f.tagged]
    return sorted(found, key=lambda f: f.tag)


def tags_of_other_versions(cls: type[Struct], version: int) -> list[int]:
    """Return the tags used only by other versions. Kafka rejects them but skips unknown ones."""
    found = {f.tag for f in fields_of(cls) if f.tag >= 0}
    return sorted(found - {f.tag for f in tagged(cls, version)})


def is_flexible(cls: type[Message], version: int) -> bool:
    return cls.FLEXIBLE is not None and version >= cls.FLEXIBLE


def versions_of(cls: type[Message]) -> range:
    """Return the versions that the codecs know, including those that only older releases have."""
    return range(cls.MIN_VERSION - len(cls.REMOVED_VERSIONS), cls.MAX_VERSION + 1)


def check_version(cls: type[Message], version: int) -> None:
    """Raise ValueError if the message lacks this version, which is the caller's mistake."""
    if version not in versions_of(cls):
        known = f"{versions_of(cls).start} to {cls.MAX_VERSION}"
        raise ValueError(f"{cls.__name__} has versions {known}, not {version}")


def size_min(cls: type[Struct], version: int, flexible: bool) -> int:
    """Return a struct's minimum encoded size, which bounds array counts by the bytes left."""
    return sum(field_size_min(f, version, flexible) for f in untagged(cls, version)) + flexible


def field_size_min(field: Field, version: int, flexible: bool) -> int:
    flexible = flexible and version in field.flexible
    if field.is_array:
        return 1 if flexible else 4
    if not isinstance(field.element, str):
        if version in field.nullable:
            return 1
        return size_min(field.element, version, flexible)
    if field.element in FIXED:
        return FIXED[field.element][1]
    if flexible:
        return 1
    return 2 if field.element == "string" else 4


def element_size_min(field: Field, version: int, flexible: bool) -> int:
    """Return the minimum encoded size of an array element, at least 1."""
    if not isinstance(field.element, str):
        return max(1, size_min(field.element, version, flexible))
    if field.element in FIXED:
        return FIXED[field.element][1]
    return 1 if flexible else 2 if field.element == "string" else 4
