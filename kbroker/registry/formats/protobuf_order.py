"""Sorts the declarations of a Protobuf file whose order has no meaning, for `normalize`."""

from __future__ import annotations

from copy import deepcopy
from operator import attrgetter
from typing import Any


def sorted_file(original: Any) -> Any:
    """Return a sorted copy. Messages keep their order, because records name them by position."""
    file = deepcopy(original)
    public = {file.dependency[index] for index in file.public_dependency}
    file.dependency.sort()
    file.public_dependency[:] = [i for i, name in enumerate(file.dependency) if name in public]
    _sort_definitions(file, file.message_type)
    return file


def _sort_definitions(parent: Any, messages: Any) -> None:
    parent.extension.sort(key=attrgetter("extendee", "number"))
    for enum in parent.enum_type:
        _sort_values(enum)
        _sort_reserved(enum)
    for message in messages:
        message.field.sort(key=attrgetter("number"))
        message.extension_range.sort(key=attrgetter("start"))
        _sort_reserved(message)
        _sort_definitions(message, message.nested_type)


def _sort_values(enum: Any) -> None:
    default = enum.value[0].number  # the first value is the default, so it stays first
    enum.value.sort(key=lambda value: (value.number != default, value.number))


def _sort_reserved(element: Any) -> None:
    element.reserved_range.sort(key=attrgetter("start"))
    element.reserved_name.sort()
