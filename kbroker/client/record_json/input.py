"""Reads the JSON objects of a seed or of `produce --json`, as their lines arrive.

Objects may be one on each line, indented as `jq` prints them, or the items of arrays. Only the
current object is kept, so an array can be longer than memory, and can be a stream. They may also
be server-sent events, as from kafka-ui, whose reports of its progress are skipped.

In a long input, msgspec parses the lines that are one object each, at a fifth of the cost. It
accepts less than `json`, and does not say where a value ends, so `json` reads all other lines.

A line is bytes, or text with surrogate escapes. Only kcat's records may be other than UTF-8.
"""

import json
import re
from contextlib import suppress
from decimal import Decimal
from enum import Enum, auto
from functools import cached_property
from io import StringIO
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.common.inputs import UserError

from .exports.commands import is_from_kcat
from .exports.kafka_ui import is_progress
from .exports.source import NOT_UTF_8
from .forms import is_json

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

VALUE_CHARACTERS_MAX: Final = 64 * 1024 * 1024  # of a value on several lines
LONG_INPUT_LINES: Final = 1000  # which repay the import of msgspec
_NOT_SPACE: Final = re.compile(r"\S")
_STRING_OR_BRACKET: Final = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"?|[][{}]')
_CONTENT_FIELDS: Final = ("value", "key", "payload", "Value", "Key", "content", "message")
_DEPTH_CHANGES: Final = {"{": 1, "[": 1, "}": -1, "]": -1}
_EVENT_PREFIX: Final = "data:"
_DECODER: Final = json.JSONDecoder()


class _Place(Enum):
    OUTSIDE_ARRAY = auto()
    BEFORE_FIRST_ITEM = auto()
    AFTER_ITEM = auto()
    AFTER_COMMA = auto()


_PUNCTUATION: Final = {
    (_Place.OUTSIDE_ARRAY, "["): _Place.BEFORE_FIRST_ITEM,
    (_Place.BEFORE_FIRST_ITEM, "]"): _Place.OUTSIDE_ARRAY,
    (_Place.AFTER_ITEM, ","): _Place.AFTER_COMMA,
    (_Place.AFTER_ITEM, "]"): _Place.OUTSIDE_ARRAY,
}


class Chunk(NamedTuple):
    """A value, or several that each fill one of consecutive lines."""

    values: list[object]
    line_name: str
    first_number: int
    column: int = 0  # of a value that follows another on its line

    def where(self, index: int = 0) -> str:
        """Say where a value begins, such as "Line 3"."""
        line = f"{self.line_name} {self.first_number + index}"
        return f"{line}, column {self.column}" if self.column else line


class JsonInput:
    """Converts lines to values. Its methods raise UserError, which names the line."""

    def __init__(self, line_name: str, encoding_fix: str = "Save the file as UTF-8.") -> None:
        """`line_name` stands before a line's number, as in "The seed a.json, line"."""
        self._encoding_fix = encoding_fix
        self._not_utf_8 = 0  # the number of the first such line of the current value
        self._line_name = line_name
        self._number = 0
        self._place = _Place.OUTSIDE_ARRAY
        self._array_where = ""
        self._unfinished: _Unfinished | None = None
        self._decoder = _Decoder()
        self.is_one_value_a_line = True  # so far

    def read_all(self, lines: Sequence[str]) -> Iterator[tuple[str, object]]:
        """Yield each value of a whole input, after the words that say where it begins."""
        for chunk in self.read(lines):
            yield from zip(map(chunk.where, range(len(chunk.values))), chunk.values, strict=True)
        self.finish()

    def read(self, lines: Sequence[str | bytes]) -> Iterator[Chunk]:
        """Yield the values that end on the next lines."""
        index, is_long = 0, self._number + len(lines) >= LONG_INPUT_LINES
        while index < len(lines):
            is_outside = self._unfinished is None and self._place is _Place.OUTSIDE_ARRAY
            if is_long and is_outside and (objects := self._decoder.whole_lines(lines, index)):
                yield Chunk(objects, self._line_name, self._number + 1)
                self._number += len(objects)
                index += len(objects)
            else:
                yield from self._read_line(lines[index])
                index += 1

    def _read_line(self, line: str | bytes) -> Iterator[Chunk]:
        self._number += 1
        if isinstance(line, bytes):
            # Files that were joined with cat have a byte order mark at the start of each.
            line = line.decode(errors="surrogateescape").removeprefix("\ufeff")
        if self._unfinished is None or not self._not_utf_8:
            self._not_utf_8 = 0 if line.isascii() or not NOT_UTF_8.search(line) else self._number
        has_value = False
        for chunk in self._values(line):
            if self._not_utf_8 and not is_from_kcat(chunk.values[0]):
                where = f"{self._line_name} {self._not_utf_8}"
                raise UserError(f"{where} is not UTF-8. {self._encoding_fix}")
            if not is_progress(chunk.values[0]):
                self.is_one_value_a_line &= not has_value and self._place is _Place.OUTSIDE_ARRAY
                has_value = True
                yield chunk
        self.is_one_value_a_line &= has_value

    def _values(self, line: str) -> Iterator[Chunk]:
        line_where, position, is_first = f"{self._line_name} {self._number}", 0, True
        if (unfinished := self._unfinished) is not None:
            if (end := unfinished.add(line)) is None:
                return
            self._unfinished, position, is_first = None, end, False
            yield unfinished.chunk
        elif self._place is _Place.OUTSIDE_ARRAY and line.startswith(_EVENT_PREFIX):
            position = len(_EVENT_PREFIX)
        while found := _NOT_SPACE.search(line, position):
            start = found.start()
            if (place := _PUNCTUATION.get((self._place, line[start]))) is not None:
                if place is _Place.BEFORE_FIRST_ITEM:
                    self._array_where = line_where
                self._place, position = place, start + 1
                continue
            if self._place is _Place.AFTER_ITEM:
                raise _not_json(line_where, "Expecting ',' or ']'", f"column {start + 1}")
            if self._place is not _Place.OUTSIDE_ARRAY:
                self._place = _Place.AFTER_ITEM
            chunk = Chunk([], self._line_name, self._number, 0 if is_first else start + 1)
            try:
                position = self._decoder.add(line, start, chunk)
            except json.JSONDecodeError as error:
                if error.pos < len(line):
                    raise _not_json(line_where, error.msg, f"column {error.pos + 1}") from error
                self._unfinished = _Unfinished(chunk, self._decoder, line[start:])
                return
            is_first = False
            yield chunk

    def finish(self) -> None:
        """Check that the input may end here."""
        if self._unfinished is not None:
            self._unfinished.parse()
            raise UserError(f"{self._unfinished.where} begins a value that does not end.")
        if self._place is not _Place.OUTSIDE_ARRAY:
            raise UserError(f"{self._array_where} begins an array that does not end.")


class _Unfinished:
    """A value that goes on after its first line. Counting brackets finds its end."""

    def __init__(self, chunk: Chunk, decoder: _Decoder, beginning: str) -> None:
        self.chunk = chunk
        self.where = chunk.where()
        self._decoder = decoder
        self._text = StringIO()
        self._text.write(beginning)
        self._line_count = 1
        self._depth = 0
        self._find_end(beginning)

    def add(self, line: str) -> int | None:
        """Add a line. If the value ends on it, put it in `chunk` and return the next position."""
        end = self._find_end(line)
        self._text.write(f"\n{line[:end]}")
        self._line_count += 1
        is_too_long = self._text.tell() > VALUE_CHARACTERS_MAX
        # After a truncated line the brackets never match, and a stream may never end. Parsing
        # whenever the lines have doubled reports that early, and takes linear time.
        if end is not None or is_too_long or self._line_count.bit_count() == 1:
            self.parse()
        if is_too_long:
            raise UserError(
                f"{self.where} begins a value of more than {VALUE_CHARACTERS_MAX} characters."
            )
        return end

    def parse(self) -> None:
        """Put a complete value in `chunk`. Raises UserError if more lines cannot complete it."""
        text = self._text.getvalue()
        try:
            self._decoder.add(text, 0, self.chunk)
        except json.JSONDecodeError as error:
            if error.pos < len(text):
                place = f"line {self.chunk.first_number + error.lineno - 1}, column {error.colno}"
                raise _not_json(f"{self.where} begins a value that", error.msg, place) from error

    def _find_end(self, line: str) -> int | None:
        for token in _STRING_OR_BRACKET.finditer(line):
            self._depth += _DEPTH_CHANGES.get(line[token.start()], 0)
            if not self._depth:
                return token.end()
        return None


class _Decoder:
    """Parses values. Numbers in a key or value keep all their digits, and others are floats."""

    def __init__(self) -> None:
        self._exact = json.JSONDecoder(parse_float=self._decimal)
        self._has_decimals = False

    @cached_property
    def _decode_line(self) -> Callable[[str | bytes], dict[str, Any]]:
        from msgspec.json import Decoder

        return Decoder(dict[str, Any], float_hook=self._decimal).decode

    def whole_lines(self, lines: Sequence[str | bytes], start: int) -> list[object]:
        """Return the objects of the lines from `start` on, while each line is exactly one."""
        found: list[object] = []
        decode = self._decode_line
        with suppress(ValueError, ArithmeticError, RecursionError):  # `add` reads it, or says why
            for index in range(start, len(lines)):
                self._has_decimals = False
                fields = decode(lines[index])
                needs_floats = self._has_decimals and not _has_json_content(fields)
                if needs_floats or ("type" in fields and is_progress(fields)):
                    break
                found.append(fields)
        return found

    def add(self, text: str, start: int, chunk: Chunk) -> int:
        """Make the value at `start` that of `chunk`, and return its end.

        Raises JSONDecodeError, or UserError if the JSON is valid but beyond Python's limits.
        """
        try:
            value, end = self._decode(text, start)
        except json.JSONDecodeError:
            raise
        except ValueError as error:
            raise UserError(f"{chunk.where()} has a number with too many digits.") from error
        except ArithmeticError as error:
            raise UserError(f"{chunk.where()} has a number with too large an exponent.") from error
        except RecursionError as error:
            raise UserError(f"{chunk.where()} is nested too deeply.") from error
        chunk.values[:] = [value]
        return end

    def _decode(self, text: str, start: int) -> tuple[Any, int]:
        self._has_decimals = False
        try:
            found = self._exact.raw_decode(text, start)
            if not self._has_decimals or _has_json_content(found[0]):
                return found
        except ArithmeticError:
            if _has_json_content(_DECODER.raw_decode(text, start)[0]):
                raise
        return _DECODER.raw_decode(text, start)

    def _decimal(self, text: str) -> Decimal:
        self._has_decimals = True
        return Decimal(text)


def _has_json_content(value: object) -> bool:
    return isinstance(value, dict) and (
        "records" in value or "batch" in value or any(map(is_json, map(value.get, _CONTENT_FIELDS)))
    )


def _not_json(subject: str, problem: str, place: str) -> UserError:
    return UserError(f"{subject} is not JSON: {problem.removesuffix(' at')} at {place}.")
