"""Fills a Protobuf message from a JSON value, in Protobuf's JSON mapping.

The library converts the value. A walk before it counts the cost, which the library cannot be
stopped for, and refuses what the library would let through, such as a field that is given twice.
It also finds a required field that is missing: the library can crash the process when it names one.

Unlike in Java's JsonFormat, a string field refuses numbers and booleans, and a field that is not
repeated refuses lists. Whole numbers are never rounded, except in Struct and Value, which store
doubles. Two fields with the same camel-case name must be given by their declared names.
"""

import re
from typing import TYPE_CHECKING, Any, Final

from google.protobuf import json_format
from google.protobuf.message import EncodeError
from google.protobuf.message_factory import GetMessageClass

from kbroker.common.text import cut
from kbroker.services.registry.budget import TooCostly, spend
from kbroker.services.registry.formats.misfit import Misfit, UnknownField, must_be

from .scalars import map_key, scalar, special

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.services.registry.formats.misfit import Path

# The pool has each enum in a message of its own, and so under its name with this ending.
ENUM_SUFFIX: Final = "__scope.__enum"
_ANY: Final = "google.protobuf.Any"
# The well-known types whose JSON is not an object of their fields.
_SPECIAL: Final = re.compile(
    r"google\.protobuf\.(Duration|FieldMask|Struct|Timestamp|"
    r"(Bool|Bytes|Double|Float|U?Int32|U?Int64|List|String)?Value)"
)
_WRAPPER: Final = re.compile(
    r"google\.protobuf\.(Bool|Bytes|Double|Float|U?Int(32|64)|String)Value"
)
_ERRORS: Final = (
    *(json_format.Error, EncodeError),
    *(TypeError, ValueError, AttributeError, LookupError, ArithmeticError),
)


class MessageWriter:
    """Writes the messages of a descriptor pool. `count` spends the cost of an empty message."""

    def __init__(
        self, pool: Any, find_packed: Callable[[str], Any], count: Callable[[Any], object]
    ) -> None:
        self._find_packed = find_packed
        self._pool = pool
        self._count = count
        # By descriptor and name: each field, with the method that checks its value.
        self._fields: dict[Any, dict[str, tuple[Any, Callable[[Any, object, Path], object]]]] = {}
        self._required: dict[Any, list[Any]] = {}  # by descriptor

    def encode(self, descriptor: Any, value: object) -> bytes:
        """Return the serialized message. Raises Misfit or TooCostly."""
        prepared = self._message(descriptor, value, None)
        try:
            message = self._parse(descriptor, prepared)
        except _ERRORS as error:
            raise self._located(descriptor, prepared, None, error) from error
        if not message.IsInitialized():  # a schema can declare a well-known type anew
            raise Misfit(None, "lacks a required field")
        return bytes(message.SerializeToString(deterministic=True))

    def _parse(self, descriptor: Any, value: object) -> Any:
        message = GetMessageClass(descriptor)()
        return json_format.ParseDict(value, message, descriptor_pool=self._pool)

    def _message(self, descriptor: Any, value: object, path: Path, is_part: bool = False) -> object:
        """Check the structure of a message, and return it with the types that the library takes."""
        self._count(descriptor)
        spend(len(descriptor.fields) // 4)  # the library indexes the fields for each message
        if (fields := self._fields.get(descriptor)) is None:
            if _WRAPPER.fullmatch(descriptor.full_name):
                return scalar(descriptor.fields_by_name["value"], value, path)
            if _SPECIAL.fullmatch(descriptor.full_name):
                return special(descriptor.name, value, path)
            self._required[descriptor] = [f for f in descriptor.fields if _has_label(f, "required")]
            named = _fields_by_name(descriptor).items()
            fields = self._fields[descriptor] = {n: (f, self._checker(f)) for n, f in named}
        if not isinstance(value, dict):
            raise must_be(path, "an object", value)
        if descriptor.full_name == _ANY and value:
            return self._packed(value, path)
        prepared, given = {}, {}
        for name, member in value.items():
            if name in fields:
                field, check = fields[name]
                if field.number in given:  # by its name and in camel case
                    raise Misfit((path, name), "is given twice")
                given[field.number] = member is not None or _stores_null(field)
            elif (field := self._extension(name)) is not None:
                check = self._checker(field)
            else:
                raise UnknownField(path, name, [each.name for each in descriptor.fields])
            prepared[name] = None if member is None else check(field, member, (path, name))
        for field in () if is_part else self._required[descriptor]:
            if not given.get(field.number):
                raise Misfit((path, field.name), "is required")
        return prepared

    def _extension(self, name: str) -> Any:
        try:
            return self._pool.FindExtensionByName(name[1:-1]) if name.startswith("[") else None
        except KeyError, TypeError:  # the latter for half of a surrogate pair
            return None

    def _packed(self, value: dict[str, object], path: Path) -> object:
        members = dict(value)
        url = members.pop("@type", None)
        if (descriptor := self._find_packed(str(url).rpartition("/")[2])) is None:
            raise must_be((path, "@type"), "the URL of a message in the schema", url)
        if descriptor.full_name == _ANY or _SPECIAL.fullmatch(descriptor.full_name):
            for name in members:
                if name != "value":
                    raise UnknownField(path, name, ["value"])
            inner = self._message(descriptor, members.get("value"), (path, "value"))
            return {"@type": url, "value": inner}
        prepared = self._message(descriptor, members, path)
        assert isinstance(prepared, dict)
        return {"@type": url, **prepared}

    def _checker(self, field: Any) -> Callable[[Any, object, Path], object]:
        if _map_value(field) is not None:
            return self._map
        return self._list if _has_label(field, "repeated") else self._item

    def _list(self, field: Any, value: object, path: Path) -> object:
        if not isinstance(value, list):
            raise must_be(path, "a list", value)
        return [self._item(field, each, (path, index)) for index, each in enumerate(value)]

    def _map(self, field: Any, value: object, path: Path) -> object:
        if not isinstance(value, dict):
            raise must_be(path, "an object", value)
        entry, prepared = field.message_type.fields_by_name, {}
        for name, member in value.items():
            if (key := map_key(entry["key"], name, (path, name))) in prepared:
                raise Misfit((path, name), "is given twice")
            prepared[key] = self._item(entry["value"], member, (path, name))
        return prepared

    def _item(self, field: Any, value: object, path: Path) -> object:
        spend(3)
        if field.message_type is not None:
            return self._message(field.message_type, value, path)
        return scalar(field, value, path)

    def _located(self, descriptor: Any, value: Any, path: Path, error: Exception) -> Misfit:
        """Find the field that the library has refused. Its messages differ between releases."""
        is_ordinary = descriptor.full_name != _ANY and not _SPECIAL.fullmatch(descriptor.full_name)
        fields = _fields_by_name(descriptor)
        for name in [each for each in value if each in fields] if is_ordinary and value else ():
            field, member = fields[name], value[name]
            inner = (_map_value(field) or field).message_type
            parts: list[tuple[Path, Any, Any]] = [((path, name), member, member)]
            if member and _map_value(field) is not None:
                parts = [(((path, name), key), {key: v}, v) for key, v in member.items()]
            elif member and _has_label(field, "repeated"):
                parts = [(((path, name), index), [v], v) for index, v in enumerate(member)]
            for place, alone, item in parts:
                try:
                    self._message(descriptor, {name: alone}, path, is_part=True)  # for its cost
                    self._parse(descriptor, {name: alone})
                except TooCostly:
                    return _refusal(path, error)
                except _ERRORS as own:
                    if inner is None:
                        return _refusal(place, own)
                    return self._located(inner, item, place, own)
        return _refusal(path, error)


def _refusal(path: Path, error: Exception) -> Misfit:
    reason = re.sub(r"Failed to parse \S+ field: | at [\w.\[\]]+", "", str(error))
    reason = reason.replace(ENUM_SUFFIX, "")
    return Misfit(path, f"is not valid: {cut(reason.partition(chr(10))[0].rstrip('. '), 200)}")


def _fields_by_name(descriptor: Any) -> dict[str, Any]:
    fields = descriptor.fields
    return {each.name: each for each in fields} | {each.json_name: each for each in fields}


def _has_label(field: Any, label: str) -> bool:
    if hasattr(field, f"is_{label}"):  # in place of `label` since Protobuf 6
        return bool(getattr(field, f"is_{label}"))
    return bool(field.label == getattr(field, f"LABEL_{label.upper()}"))


def _stores_null(field: Any) -> bool:
    kind = field.message_type or field.enum_type
    return bool(kind) and kind.full_name in ("google.protobuf.Value", "google.protobuf.NullValue")


def _map_value(field: Any) -> Any:
    """Return the field of a map's values, or None if this is no map."""
    entry = field.message_type
    is_map = entry is not None and entry.GetOptions().map_entry
    return entry.fields_by_name["value"] if is_map else None
