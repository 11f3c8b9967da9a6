"""Compares a field of a JSON key or value with what the user has entered."""

from __future__ import annotations

import json
import re
from decimal import Decimal
from typing import TYPE_CHECKING, Final, NoReturn

from kbroker.harness.control.errors import InvalidArgument, unknown

from .search import Search

if TYPE_CHECKING:
    from collections.abc import Iterator

OPERATORS: Final = ("equals", "does not equal", "contains", "is greater than", "is less than")
_NUMBER: Final = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][-+]?[0-9]{1,8})?")
_INDEX: Final = re.compile(r"\[([0-9]{1,9})\]")
_PART: Final = re.compile(r"(key|value)(?=$|[.\[])")


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not JSON")


# Numbers stay text, and so keep their digits. Decoded decimals and 64-bit numbers are text anyway.
_DECODER: Final = json.JSONDecoder(parse_int=str, parse_float=str, parse_constant=_refuse_constant)


def parse_json(text: str) -> object:
    """Parse JSON, also after the byte order mark that .NET writes and the page hides."""
    return _DECODER.decode(text.removeprefix("\ufeff"))


class Condition:
    """A condition on a field such as `items.name`, `items[0]`, `key.id` or the whole `value`."""

    def __init__(self, field: str, operator: str, operand: str) -> None:
        """Parse what the user has entered. Raises InvalidArgument."""
        if operator not in OPERATORS:
            raise unknown("operator", operator, OPERATORS)
        if not (field := field.strip()):
            raise InvalidArgument("Enter the field to compare, such as customer.id.")
        named = _PART.match(field)
        self.part = named[1] if named else "value"
        path = field.removeprefix(self.part if named else "")
        self._path = path if path[:1] in ("", ".", "[") else f".{path}"
        self._operator = operator
        self._operand = _unquoted(operand.strip())
        self._number = _number(operand.strip())
        self._search = Search(self._operand)
        # A number has other spellings, and a tombstone has no bytes.
        is_text = operator == "contains" or (operator == "equals" and self._number is None)
        self._needs_operand = is_text and not self._search.is_in("null")

    def may_hold_in(self, payload: bytes) -> bool:
        """Return False only if the condition holds for no part of these bytes."""
        return not self._needs_operand or self._search.may_be_in(payload)

    def holds(self, text: str | None) -> bool:
        """Check a key or value. One without the field fails every condition."""
        try:
            content = None if text is None else parse_json(text)
        except (ValueError, RecursionError):
            content = text
        found = list(_values_at(content, self._path))
        texts = [
            each if isinstance(each, str) else json.dumps(each)
            for each in found
            if not isinstance(each, dict | list)
        ]
        if self._operator == "contains":
            return any(self._operand.casefold() in each.casefold() for each in texts)
        if self._operator in ("equals", "does not equal"):
            is_equal = 0 in map(self._compare, texts)
            return is_equal if self._operator == "equals" else bool(found) and not is_equal
        signs = (self._compare(each) for each in found if isinstance(each, str))
        return (1 if self._operator == "is greater than" else -1) in signs

    def _compare(self, text: str) -> int | None:
        """Return -1, 0 or 1, or None if only the operand is a number."""
        if self._number is None:
            return (text > self._operand) - (text < self._operand)
        number = _number(text)
        return None if number is None else int(number.compare(self._number))


def _values_at(content: object, path: str) -> Iterator[object]:
    """Yield the values at a path. Without an index, an array also stands for all of its items."""
    waiting = [(content, path)]
    while waiting:
        content, path = waiting.pop()
        if not path:
            yield content
        if isinstance(content, dict):
            # The path is not split beforehand, because names may contain dots.
            names = (each for each in content if path.startswith(f".{each}"))
            waiting += ((content[each], path[1 + len(each) :]) for each in names)
        elif isinstance(content, list):
            if index := _INDEX.match(path):
                content, path = content[int(index[1]) :][:1], path[index.end() :]
            waiting += ((each, path) for each in content)


def _number(text: str) -> Decimal | None:
    return Decimal(text) if _NUMBER.fullmatch(text) else None


def _unquoted(operand: str) -> str:
    try:
        return json.loads(operand) if operand.startswith('"') else operand
    except ValueError as error:
        raise InvalidArgument(
            f"{operand:.100} begins with a quote, but is no JSON string."
        ) from error
