"""Checks a condition on a record's key, its value, a field of either, or a header."""

import re
from typing import TYPE_CHECKING, Final

from kbroker.harness.control.errors import InvalidArgument, unknown

from .operand import Number, Operand, json_text, parse_json
from .parts import Part, Uncompared
from .rows import PREVIEW
from .search import Search, bytes_pattern

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from .parts import Selected

OPERATORS: Final = ("equals", "does not equal", "contains", "is greater than", "is less than")
_SIGNS: Final = {"is greater than": 1, "is less than": -1}
_HEADER: Final = "header:"  # with a dot, it would hide the value's field named header
_INDEX: Final = re.compile(r"\[([0-9]{1,9})\]")
_PART: Final = re.compile(rf"(key|value)(?=$|[.\[])|{_HEADER}")
_SPACES: Final = re.compile(r"[ \t\n\r\f]+")
# It may be a part of "1234 (00 00 04 d2)", as which a binary number is shown.
_IN_BINARY_NUMBER: Final = re.compile(r"(?!.*[0-9a-f]{20})-?[0-9a-f\s()…]*", re.IGNORECASE)
_INTEGER: Final = re.compile(r"-?[0-9]{1,19}")


class Condition:
    """A condition on a field such as `items.name`, `key.id`, `header:trace` or all `value`."""

    def __init__(self, field: str, operator: str, operand: str) -> None:
        """Parse what the user has entered. Raises InvalidArgument."""
        if operator not in OPERATORS:
            raise unknown("operator", operator, OPERATORS)
        if not (field := field.strip()):
            raise InvalidArgument("Enter the field to compare, such as customer.id.")
        named = _PART.match(field)
        self._field = field
        self._part = named[0] if named else "value"
        path = field.removeprefix(self._part if named else "")
        self._header = path.strip() if self._part == _HEADER else None
        if self._header is not None:
            path = ""
        self._path = path if path[:1] in ("", ".", "[") else f".{path}"
        self._operator = operator
        self._operand = Operand(operand)
        self._search = Search(self._operand.text)
        self._wants_text = operator == "contains" or (
            operator not in _SIGNS and self._operand.is_text
        )
        self._shortcuts = self._choose_shortcuts()

    def may_hold_in(self, payload: bytes) -> bool:
        """Return False only if `check` is True for no record without a schema in these bytes."""
        return not self._shortcuts or any(each(payload) for each in self._shortcuts)

    def _choose_shortcuts(self) -> list[Callable[[bytes], object]]:
        """Return the searches of which one finds each match, or [] if there are no such."""
        operand, may_be_in = self._operand, self._search.may_be_in
        # A tombstone has no bytes, and an escape may stand for any of several.
        if self._search.is_in("null") or "\\" in operand.text:
            return []
        if self._operator == "contains":
            is_shown_only = not self._path and _IN_BINARY_NUMBER.fullmatch(operand.text)
            return [] if is_shown_only else [may_be_in]
        if self._operator == "equals" and operand.is_text:
            return [may_be_in]
        if self._operator == "equals" and _INTEGER.fullmatch(operand.entered):
            return [may_be_in, bytes_pattern(operand.integer_spellings()).search]
        return []

    def check(self, found: Selected, *, shows_hex: bool) -> bool | Uncompared:
        """Return whether the condition holds, or why that cannot be told."""
        if self._header is None:
            parts = [getattr(found, self._part)]
        else:
            parts = [Part(each) for name, each in found.record.headers if name == self._header]
        if not parts:
            return Uncompared(f"there is no header named '{self._header:.100}'")
        try:
            result = _any(self._check_part(each, shows_hex) for each in parts)
        except RecursionError:
            return Uncompared("the JSON is nested too deeply")
        is_negated = self._operator == "does not equal" and isinstance(result, bool)
        return not result if is_negated else result

    def _check_part(self, part: Part, shows_hex: bool) -> bool | Uncompared:
        """Check a key, value or header, with "equals" in the place of "does not equal"."""
        if not self._path:
            if any(self._matches_shown(each, part) for each in part.spellings(shows_hex)):
                return True
            if part.number is not None and self._operand.number is not None:
                return self._check_value(Number(part.number), part)
        is_null_check = not self._path and self._operand.entered == "null"
        if part.error is not None and not is_null_check:
            return Uncompared(f"the {self._part} cannot be decoded")
        text = part.text
        content = None if text is None else parse_json(text)
        if content is text and part.is_binary and (self._path or not self._wants_text):
            return Uncompared(f"the {self._part.rstrip(':')} is binary")
        if values := list(_values_at(content, self._path)):
            if self._operator in _SIGNS:  # an array's items are among the values
                values = [each for each in values if not isinstance(each, list)]
            return _any(self._check_value(each, part) for each in values)
        if isinstance(content, dict | list):
            return Uncompared(f"there is no field {self._field:.100}")
        return Uncompared(f"the {self._part} is not a JSON object or array")

    def _matches_shown(self, text: str, part: Part) -> bool:
        operand = self._operand
        if self._operator in _SIGNS:
            return False
        if self._operator == "contains":
            return not operand.is_quoted and self._search.is_in(text)
        if operand.is_quoted:
            # With a schema, the content has a type, which `_check_value` respects.
            return part.decoded is None and text == operand.text
        shown = _SPACES.sub(" ", text.removeprefix("\ufeff")).strip(" ")
        is_long = part.size > (PREVIEW.header_bytes if self._header else PREVIEW.field_bytes)
        return operand.text in (text, shown) or (is_long and self._search.is_shortened_from(text))

    def _check_value(self, value: object, part: Part) -> bool | Uncompared:
        operand = self._operand
        if self._operator == "contains":
            if isinstance(value, str):
                return any(each.casefold() in value.casefold() for each in operand.spellings)
            return self._search.is_in(json_text(value))
        if self._operator in _SIGNS:
            sign = operand.compare(value, is_avro=part.is_avro)
            result = None if sign is None else sign == _SIGNS[self._operator]
        else:
            result = operand.equals(value, is_avro=part.is_avro)
        if result is None:
            return Uncompared(
                f"{self._field:.100} and {operand.entered:.100} differ in type or unit"
            )
        return result


def _any(results: Iterable[bool | Uncompared]) -> bool | Uncompared:
    """Return True if any comparison holds, and False only if all of them could be made."""
    outcome: bool | Uncompared = False
    for each in results:
        if each is True:
            return True
        outcome = outcome or each
    return outcome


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
