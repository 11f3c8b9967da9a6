"""Parses a Protobuf record, after counting what the library would need to parse and print it.

Two bytes of a record make a message, which has memory for all of its fields, and is printed with
all of their names. The library cannot be stopped once it has begun.
"""

from typing import TYPE_CHECKING, Any, Final

from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass
from google.protobuf.wrappers_pb2 import BytesValue

from kbroker.services.registry.budget import spend

if TYPE_CHECKING:
    from collections.abc import Callable

# An Any whose type the schema lacks is printed as this one, with its bytes as "value".
UNKNOWN_TYPE: Final = BytesValue
_ANY: Final = "google.protobuf.Any"
_VARINT, _FIXED64, _DELIMITED, _GROUP_START, _GROUP_END, _FIXED32 = range(6)
_FIXED_BYTES: Final = {_FIXED32: 4, _FIXED64: 8}
_VARINT_BYTES_MAX: Final = 10
_FIELD_BYTES: Final = 16  # of a message in memory
# A field, its message type and its type, whether it may be packed, and the bytes that its name and
# each of its values add when they are printed.
type _Known = tuple[Any, Any, int, bool, int, int]


class MessageParser:
    """Parses the messages of a pool. `find_packed` returns the type of an Any, or None."""

    def __init__(self, pool: Any, find_packed: Callable[[str], Any]) -> None:
        self._find_packed = find_packed
        self._pool = pool
        self._known: dict[tuple[Any, int], _Known] = {}  # by descriptor and number
        self._printed_bytes: dict[Any, int] = {}  # by enum descriptor
        self._message_costs: dict[Any, tuple[int, int]] = {}  # steps and bytes, by descriptor

    def parse(self, descriptor: Any, content: bytes) -> Any:
        """Return the message, ready to be printed. Raises TooCostly, ValueError or DecodeError."""
        has_any, has_group_as_message = self._count(descriptor, content)
        if has_group_as_message:
            content, _ = self._ungrouped(descriptor, content, 0, len(content))
        message = GetMessageClass(descriptor).FromString(content)
        if has_any:
            self._parse_packed(message)
        return message

    def _parse_packed(self, root: Any) -> None:
        """Parse the content of each Any, as printing will."""
        values = [root]
        for value in values:
            if not isinstance(value, Message):
                if not isinstance(value, str | bytes | int | float):
                    values.extend(value.values() if hasattr(value, "values") else value)
            elif value.DESCRIPTOR.full_name != _ANY:
                values += [each for field, each in value.ListFields() if field.message_type]
            elif value.type_url or value.value:
                spend(10, len(value.value))
                if (inner := self._find_packed(value.type_url.rpartition("/")[2])) is None:
                    packed = UNKNOWN_TYPE(value=value.value)
                else:
                    packed = self.parse(inner, value.value)
                value.value = packed.SerializePartialToString()

    def _ungrouped(self, descriptor: Any, content: bytes, at: int, end: int) -> tuple[bytes, int]:
        """Rewrite the groups that a counted message has in place of messages. Return its end too.

        A group that is registered in a descriptor is stored as a message, as by Confluent.
        """
        pieces = []
        while at < end:
            start = at
            tag, at = _varint(content, at)
            field, kind = self._field(descriptor, tag >> 3), tag & 7
            inner = None if field is None else field.message_type
            is_message = field is not None and field.type == field.TYPE_MESSAGE
            if kind == _GROUP_END:
                break
            nested = None
            if kind == _GROUP_START:
                nested, at = self._ungrouped(inner, content, at, end)
            elif kind == _DELIMITED:
                size, at = _varint(content, at)
                if is_message:
                    nested, _ = self._ungrouped(inner, content, at, at + size)
                at += size
            else:
                at = _varint(content, at)[1] if kind == _VARINT else at + _FIXED_BYTES[kind]
            if nested is None:
                pieces.append(content[start:at])
            elif is_message:
                pieces += _varint_bytes(tag & ~7 | _DELIMITED), _varint_bytes(len(nested)), nested
            else:
                pieces += _varint_bytes(tag), nested, _varint_bytes(tag & ~7 | _GROUP_END)
            spend(2 + len(nested or b"") // 4096)
        return b"".join(pieces), at

    def _count(self, root: Any, content: bytes) -> tuple[bool, bool]:
        """Spend the cost of a message. Return whether it has an Any, and a group as a message."""
        has_any, has_group_as_message = self.count_message(root), False
        # The messages that have begun, and where each ends. An unknown group has no descriptor.
        opened: list[tuple[Any, int]] = [(root, len(content))]
        at = 0
        while at < len(content):
            while at >= opened[-1][1]:
                opened.pop()
            descriptor, end = opened[-1]
            tag, at = _varint(content, at)
            known = self._known.get((descriptor, tag >> 3)) or self._learn(descriptor, tag >> 3)
            field, inner, field_type, is_packed, name_bytes, value_bytes = known
            kind, size = tag & 7, 0
            if kind == _VARINT:
                at = _varint(content, at)[1]
            elif kind == _DELIMITED:
                size, at = _varint(content, at)
            elif kind in _FIXED_BYTES:
                at += _FIXED_BYTES[kind]
            elif kind == _GROUP_END and len(opened) > 1:
                opened.pop()
            elif kind != _GROUP_START:
                raise ValueError(f"a field has the wrong wire type {kind}")
            if at + size > end:
                raise ValueError("a field is longer than its message")
            count = size if is_packed and size else 1
            spend(1 + count, name_bytes + count * value_bytes)
            is_group = field_type == FieldDescriptor.TYPE_GROUP
            if kind == _GROUP_START:
                opened.append((inner, end))
                has_group_as_message |= inner is not None and not is_group
            elif kind == _DELIMITED and inner is not None and not is_group:
                opened.append((inner, at + size))
            else:
                if field_type == FieldDescriptor.TYPE_STRING:
                    _check_text(field, content[at : at + size])
                at += size
                continue
            has_any |= inner is not None and self.count_message(inner)
        return has_any, has_group_as_message

    def _field(self, descriptor: Any, number: int) -> Any:
        if descriptor is None or number >= 2**29:
            return None
        if (field := descriptor.fields_by_number.get(number)) is not None:
            return field
        try:
            return self._pool.FindExtensionByNumber(descriptor, number)
        except KeyError:
            return None

    def count_message(self, descriptor: Any) -> bool:
        """Spend the cost of an empty message, and return whether it is an Any."""
        if descriptor not in self._message_costs:
            fields = descriptor.fields
            printed = [each for each in fields if not each.has_presence]  # even if not set
            slots = len(descriptor.oneofs) + sum(not each.containing_oneof for each in fields)
            texts = sum(len(each.name) + self._value_bytes(each) for each in printed)
            self._message_costs[descriptor] = (
                2 + (3 * len(printed) + len(fields)) // 8,
                len(descriptor.full_name) + _FIELD_BYTES * slots + texts,
            )
        spend(*self._message_costs[descriptor])
        return bool(descriptor.full_name == _ANY)

    def _learn(self, descriptor: Any, number: int) -> _Known:
        if (field := self._field(descriptor, number)) is None:
            return None, None, 0, False, 0, 0
        is_packed = field.cpp_type not in (field.CPPTYPE_STRING, field.CPPTYPE_MESSAGE)
        name_bytes = len(field.full_name if field.is_extension else field.name)
        found = field, field.message_type, field.type, is_packed, name_bytes
        return self._known.setdefault((descriptor, number), (*found, self._value_bytes(field)))

    def _value_bytes(self, field: Any) -> int:
        """Return the length of the longest name in a field's enum, or 0 if it has none."""
        if (enum := field.enum_type) is None:
            return 0
        if enum not in self._printed_bytes:
            self._printed_bytes[enum] = max(len(each.name) for each in enum.values)
        return self._printed_bytes[enum]


def _check_text(field: Any, content: bytes) -> None:
    """Raise ValueError unless a string is UTF-8. The library checks that only for proto3."""
    try:
        content.decode()
    except UnicodeDecodeError:
        raise ValueError(f"the field {field.name} is not UTF-8") from None


def _varint_bytes(number: int) -> bytes:
    *first, last = (number >> shift & 0x7F for shift in range(0, number.bit_length() or 1, 7))
    return bytes([*(each | 0x80 for each in first), last])


def _varint(content: bytes, at: int) -> tuple[int, int]:
    """Return the number at a position, and the position after it."""
    if at < len(content) and content[at] < 0x80:
        return content[at], at + 1
    number = 0
    for index, byte in enumerate(content[at : at + _VARINT_BYTES_MAX]):
        number |= (byte & 0x7F) << 7 * index
        if byte < 0x80:
            return number, at + index + 1
    raise ValueError("a number is truncated or too long")
