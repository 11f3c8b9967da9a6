"""Parses a Protobuf record, after counting what the library would need to parse and print it.

Two bytes of a record make a message, which has memory for all of its fields, and is printed with
all of their names. The library cannot be stopped once it has begun.
"""

from __future__ import annotations

from typing import Any, Final

from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from kbroker.services.registry.budget import spend

_ANY: Final = "google.protobuf.Any"
_VARINT, _FIXED64, _DELIMITED, _GROUP_START, _GROUP_END, _FIXED32 = range(6)
_VARINT_BYTES_MAX: Final = 10
_FIELD_BYTES: Final = 16  # of a message in memory


class MessageParser:
    """Parses the messages of a descriptor pool."""

    def __init__(self, pool: Any) -> None:
        self._pool = pool
        self._printed_bytes: dict[Any, int] = {}  # by enum descriptor
        self._message_costs: dict[Any, tuple[int, int]] = {}  # steps and bytes, by descriptor

    def parse(self, descriptor: Any, content: bytes) -> Any:
        """Return the message. Raises TooCostly, ValueError or DecodeError."""
        has_any = self._count(descriptor, content)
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
            elif value.type_url:
                spend(10, len(value.value))
                name = value.type_url.rpartition("/")[2]
                self.parse(self._pool.FindMessageTypeByName(name), value.value)

    def _count(self, root: Any, content: bytes) -> bool:
        """Spend the cost of a message, and return whether it contains an Any."""
        has_any = self.count_message(root)
        # The messages that have begun, and where each ends. An unknown group has no descriptor.
        opened: list[tuple[Any, int]] = [(root, len(content))]
        at = 0
        while at < len(content):
            while at >= opened[-1][1]:
                opened.pop()
            descriptor, end = opened[-1]
            tag, at = _varint(content, at)
            field, kind, size = self._field(descriptor, tag >> 3), tag & 7, 0
            if kind == _VARINT:
                at = _varint(content, at)[1]
            elif kind == _DELIMITED:
                size, at = _varint(content, at)
            elif kind in (_FIXED32, _FIXED64):
                at += 4 if kind == _FIXED32 else 8
            elif kind == _GROUP_END and len(opened) > 1:
                opened.pop()
            elif kind != _GROUP_START:
                raise ValueError(f"a field has the wrong wire type {kind}")
            if at + size > end:
                raise ValueError("a field is longer than its message")
            self._count_field(field, size)
            inner = None if field is None else field.message_type
            is_group = field is not None and field.type == field.TYPE_GROUP
            if kind == _GROUP_START:
                opened.append((inner if is_group else None, end))
            elif kind == _DELIMITED and inner is not None and not is_group:
                opened.append((inner, at + size))
            else:
                at += size
                continue
            has_any |= inner is not None and self.count_message(inner)
        return has_any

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

    def _count_field(self, field: Any, size: int) -> None:
        if field is None:
            spend(2)
            return
        is_packed = field.cpp_type not in (field.CPPTYPE_STRING, field.CPPTYPE_MESSAGE)
        count = max(size, 1) if is_packed else 1
        name_bytes = len(field.full_name if field.is_extension else field.name)
        spend(1 + count, name_bytes + count * self._value_bytes(field))

    def _value_bytes(self, field: Any) -> int:
        """Return the length of the longest name in a field's enum, or 0 if it has none."""
        if (enum := field.enum_type) is None:
            return 0
        if enum not in self._printed_bytes:
            self._printed_bytes[enum] = max(len(each.name) for each in enum.values)
        return self._printed_bytes[enum]


def _varint(content: bytes, at: int) -> tuple[int, int]:
    """Return the number at a position, and the position after it."""
    number = 0
    for index, byte in enumerate(content[at : at + _VARINT_BYTES_MAX]):
        number |= (byte & 0x7F) << 7 * index
        if byte < 0x80:
            return number, at + index + 1
    raise ValueError("a number is truncated or too long")
