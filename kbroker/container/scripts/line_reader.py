"""Turns a line into a record, with the properties of Kafka's LineMessageReader."""

import re
from typing import TYPE_CHECKING, NamedTuple

from kbroker.common.inputs import UserError
from kbroker.common.patterns import PatternError
from kbroker.config.parsers.java_patterns import compile_trusted, split

from .session import is_true, tell_of_unused

if TYPE_CHECKING:
    from collections.abc import Mapping

SEPARATORS = {
    "key.separator": "\t",
    "headers.delimiter": "\t",
    "headers.separator": ",",
    "headers.key.separator": ":",
}


class Record(NamedTuple):
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]


class LineReader:
    """Reads `headers<delimiter>key<separator>value`, where the first two parts are optional."""

    def __init__(self, properties: Mapping[str, str]) -> None:
        """Raise UserError if the separators are ambiguous."""
        known = ("parse.key", "parse.headers", "ignore.error", "null.marker", *SEPARATORS)
        tell_of_unused(properties, known)
        self._parses_key = is_true(properties, "parse.key")
        self._parses_headers = is_true(properties, "parse.headers")
        self._ignores_errors = is_true(properties, "ignore.error")
        self._null = properties.get("null.marker")
        self._marks = {key: properties.get(key, default) for key, default in SEPARATORS.items()}
        of_headers = [key for key in SEPARATORS if key.startswith("headers.")]
        if len({self._marks[key] for key in of_headers}) < len(of_headers):
            raise UserError(f"{', '.join(of_headers)} may not be equal")
        if self._null in self._marks.values():
            raise UserError("null.marker may not be equal to a separator")
        try:
            self._between_headers = compile_trusted(self._marks["headers.separator"])
        except PatternError as error:
            raise UserError(f"headers.separator is no regular expression: {error}") from error
        self._number = 0

    def record(self, line: str) -> Record:
        """Parse the next line. Raises UserError if a separator is missing."""
        self._number += 1
        headers, line = (
            self._cut(line, "headers.delimiter") if self._parses_headers else (None, line)
        )
        key, line = self._cut(line, "key.separator") if self._parses_key else (None, line)
        pairs = (
            []
            if headers is None or headers == self._null
            else split(self._between_headers, headers)
        )
        return Record(self._bytes(key), self._bytes(line), [self._header(each) for each in pairs])

    def _header(self, pair: str) -> tuple[str, bytes | None]:
        key, value = self._cut(pair, "headers.key.separator")
        if re.search("[\udc80-\udcff]", pair if key is None else key):
            raise UserError(f"A header key on line number {self._number} is not UTF-8.")
        if key is None:
            return pair, None
        if key == self._null:
            raise UserError(f"Header keys should not be equal to the null marker '{self._null}'")
        return key, self._bytes(value)

    def _cut(self, text: str, name: str) -> tuple[str | None, str]:
        """Return the text before and after a separator, or None and all of it if there is none."""
        mark = self._marks[name]
        index = text.find(mark)
        if index >= 0:
            return text[:index], text[index + len(mark) :]
        if self._ignores_errors:
            return None, text
        raise UserError(
            f"No {name.replace('.', ' ')} found on line number {self._number}: '{text}'"
        )

    def _bytes(self, text: str | None) -> bytes | None:
        if text is None or text == self._null:
            return None
        return text.encode(errors="surrogateescape")
