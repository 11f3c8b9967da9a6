"""Compares a JSON value with what the user has entered: text, a number, a time or other JSON."""

import json
import re
import struct
from datetime import UTC, datetime, timedelta, tzinfo
from decimal import Decimal
from typing import Final, NoReturn

_NUMBER: Final = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][-+]?[0-9]{1,8})?")
_TIME: Final = re.compile(
    r"(\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d)?)(\.\d{1,9})?(Z|[-+]\d\d(?::?\d\d)?)?", re.ASCII
)
_TIME_OR_FRACTION: Final = re.compile(rf"{_TIME.pattern}|(?<!\d)-?\d+\.\d+(?:e[-+]\d+)?", re.ASCII)
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECONDS_MIN: Final = 10**11  # a smaller number may as well be seconds, or a year
_MICROSECONDS_MIN: Final = 10**15  # as milliseconds, this would be after the year 9999
_NANOSECONDS_MIN: Final = 3 * 10**17  # and so would this, as microseconds
_FLOAT: Final = struct.Struct(">f")
_FLOAT_MAX: Final = 3.4e38


class Number(str):
    """A JSON number, which stays text to keep its digits."""

    __slots__ = ()


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not JSON")


_DECODER: Final = json.JSONDecoder(
    parse_int=Number, parse_float=Number, parse_constant=_refuse_constant
)


def parse_json(text: str) -> object:
    """Parse JSON, also after the byte order mark that .NET writes and the page hides.

    Returns the text itself if it is not JSON.
    """
    try:
        return _DECODER.decode(text.removeprefix("\ufeff"))
    except ValueError, RecursionError:
        return text


def json_text(value: object) -> str:
    """Undo `parse_json`. Raises RecursionError."""
    if isinstance(value, dict):
        return "{" + ",".join([f"{json_text(k)}:{json_text(v)}" for k, v in value.items()]) + "}"
    if isinstance(value, list):
        return "[" + ",".join([json_text(each) for each in value]) + "]"
    return value if isinstance(value, Number) else json.dumps(value, ensure_ascii=False)


class Operand:
    """The right side of a condition. A comparison that cannot be made returns None."""

    def __init__(self, entered: str) -> None:
        self.entered = entered.strip(" \t\n\r\f")
        self._json = parse_json(self.entered)
        self.is_quoted = self.entered.startswith('"') and self._json != self.entered
        self.text = str(self._json) if self.is_quoted else self.entered
        # A string that is copied from the table without its quotes still has JSON's escapes.
        quoted = f'"{self.entered}"'
        unescaped = str(parse_json(quoted))
        self.spellings = (
            (self.text,) if unescaped in (quoted, self.text) else (self.text, unescaped)
        )
        self.number = _number(self.entered)
        self._is_time = _milliseconds(self.text, UTC) is not None
        self._has_brackets = self.entered.startswith(("{", "["))
        self.is_text = self.number is None and not (self._is_time or self._has_brackets)

    def equals(self, value: object, *, is_avro: bool) -> bool | None:
        """Check for the same value in any spelling, or if quoted, for exactly this string.

        Raises RecursionError.
        """
        if self.is_quoted:
            return _is_same(value, self.text, is_avro)
        if isinstance(value, dict | list):
            is_malformed = self._has_brackets and isinstance(self._json, str)
            return None if is_malformed else _is_same(value, self._json, is_avro)
        if not isinstance(value, str):
            return json.dumps(value) == self.text
        sign = self.compare(value, is_avro=is_avro)
        if sign is None and not self.is_text and (self._is_time or _TIME.fullmatch(value)):
            return None
        return sign == 0

    def compare(self, value: object, *, is_avro: bool) -> int | None:
        """Return -1, 0 or 1 if the value is less than, equal to or greater than the operand."""
        if not isinstance(value, str) or (self.is_quoted and isinstance(value, Number)):
            return None
        if value in self.spellings:
            return 0
        if not self.is_text and (time := _milliseconds(value, UTC)):
            return self._compare_time(*time)
        if self.number is not None:
            if (number := _number(value)) is None:
                return None
            if is_avro and _short_float(value) == self.number:
                return 0
            return int(number.compare(self.number))
        if isinstance(value, Number) and _number(self.text) is None:
            return None
        return 1 if value > self.text else -1

    def integer_spellings(self) -> str:
        """Build a regular expression that finds all JSON which equals this whole number."""
        assert self.number is not None
        digits = r"\.?".join(self.entered.strip("-0"))  # an exponent moves the point
        year = "19[67][0-9]" if abs(self.number) < _MILLISECONDS_MIN else "[0-9]{4}"
        return rf"{digits}|{year}-[0-9][0-9]-[0-9][0-9]|\\u00(?i:2[de]|3[0-9])"

    def is_number_in_avro(self, text: str) -> bool:
        """Return True if decoded Avro shows this number as a time, or with a float's error."""
        return self.number is not None and any(
            self.equals(Number(each[0]), is_avro=True) for each in _TIME_OR_FRACTION.finditer(text)
        )

    def _compare_time(self, time_ms: Decimal, zone: tzinfo) -> int | None:
        if self.number is None:
            own = _milliseconds(self.text, zone)
            return None if own is None else int(time_ms.compare(own[0]))
        size = self.number.copy_abs()
        if size >= _MICROSECONDS_MIN:
            per_ms = 10**6 if size >= _NANOSECONDS_MIN else 1000
            return int((time_ms * per_ms).compare(self.number))
        sign = int((time_ms // 1).compare(self.number))
        return None if sign and 0 < size < _MILLISECONDS_MIN else sign


def _is_same(value: object, wanted: object, is_avro: bool) -> bool:
    if isinstance(value, dict) and isinstance(wanted, dict):
        if value.keys() != wanted.keys():
            return False
        value, wanted = list(value.values()), [wanted[name] for name in value]
    if isinstance(value, list) and isinstance(wanted, list):
        pairs = zip(value, wanted, strict=True)
        return len(value) == len(wanted) and all(_is_same(*each, is_avro) for each in pairs)
    if isinstance(wanted, Number):
        return Operand(wanted).compare(value, is_avro=is_avro) == 0
    if isinstance(wanted, str):
        return value == wanted and not isinstance(value, Number)
    return value is wanted


def _number(text: str) -> Decimal | None:
    return Decimal(text) if _NUMBER.fullmatch(text) else None


def _milliseconds(text: str, default_zone: tzinfo) -> tuple[Decimal, tzinfo] | None:
    """Convert an ISO 8601 time to the milliseconds since 1970, and return its zone too."""
    if not (found := _TIME.fullmatch(text)):
        return None
    try:
        moment = datetime.fromisoformat(found[1] + (found[3] or ""))
    except ValueError:
        return None
    zone = moment.tzinfo or default_zone
    seconds = (moment.replace(tzinfo=zone) - _EPOCH) // timedelta(seconds=1)
    return (seconds + Decimal(found[2] or 0)) * 1000, zone


def _short_float(text: str) -> Decimal | None:
    """Return the shortest spelling of a 32-bit float, such as 19.99 for 19.989999771118164."""
    number = float(text)
    is_whole = "." not in text or text.endswith(".0")
    if not isinstance(text, Number) or is_whole or abs(number) > _FLOAT_MAX:
        return None
    if _FLOAT.unpack(packed := _FLOAT.pack(number)) != (number,):
        return None
    spellings = (f"{number:.{digits}e}" for digits in range(9))
    return next(Decimal(each) for each in spellings if _FLOAT.pack(float(each)) == packed)
