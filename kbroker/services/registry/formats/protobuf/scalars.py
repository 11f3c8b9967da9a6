"""Checks the single values in Protobuf's JSON mapping, and gives them the library's types.

The library would change some silently. It reads whole numbers through a float, cuts an enum's
number to 32 bits, misreads a duration with an exponent, and skips what is not base64.
"""

import math
import re
import struct
from base64 import b64encode
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Final

from google.protobuf.descriptor import FieldDescriptor

from kbroker.services.registry.budget import spend
from kbroker.services.registry.formats.misfit import Misfit, must_be
from kbroker.services.registry.formats.number_text import NOT_FINITE, exact_number

if TYPE_CHECKING:
    from kbroker.services.registry.formats.misfit import Path

_BASE64: Final = re.compile(r"[-_+/A-Za-z0-9]*+={0,2}")
_SURROGATE: Final = re.compile("[\ud800-\udfff]")
_NAME_START: Final = re.compile(r"[^-+\d\s]")
_REALS: Final = {FieldDescriptor.TYPE_FLOAT: "float", FieldDescriptor.TYPE_DOUBLE: "double"}
_WHOLE_DIGITS_MAX: Final = 20  # of 2**64
# The form of each well-known type that is text, and its description.
_FORMS: Final = {
    "Duration": (
        re.compile(r"-?[0-9]+(\.[0-9]{1,9})?s"),
        'a duration such as "1.5s", with at most 9 digits after the point',
    ),
    "Timestamp": (
        re.compile(r"[-0-9]{10}T[:0-9]{8}(\.[0-9]+)?(Z|[-+]([01][0-9]|2[0-3]):[0-5][0-9])"),
        'a time with a zone, such as "2024-05-31T13:45:00Z"',
    ),
}


def scalar(field: Any, value: object, path: Path) -> object:
    """Convert the value of a field that is no message. Raises Misfit."""
    if (kind := field.type) == FieldDescriptor.TYPE_BYTES:
        return _base64(value, path)
    if isinstance(value, (dict, list, bytes)):
        raise must_be(path, "a single value", value)
    if kind == FieldDescriptor.TYPE_BOOL:
        if value in ("true", "false"):  # as Java's JsonFormat allows
            return value == "true"
        if not isinstance(value, bool):
            raise must_be(path, "true or false", value)
        return _plain(value, path)
    if isinstance(value, bool):
        raise must_be(path, "a number or a string", value)
    if kind == FieldDescriptor.TYPE_STRING:
        if not isinstance(value, str):
            raise must_be(path, "a string", value)
        return _plain(value, path)
    if kind == FieldDescriptor.TYPE_ENUM:
        return _enum_value(value, path)
    return _real(_REALS[kind], value, path) if kind in _REALS else _whole(value, path)


def map_key(field: Any, name: str, path: Path) -> str:
    """Return a map's key in its one spelling. Raises Misfit."""
    is_number = field.type not in (field.TYPE_STRING, field.TYPE_BOOL)
    return str(_whole(name, path)) if is_number else name


def special(name: str, value: object, path: Path) -> object:
    """Convert the value of a well-known type that is neither a wrapper nor Any. Raises Misfit."""
    if name in _FORMS:
        form, expected = _FORMS[name]
        if not isinstance(value, str) or not form.fullmatch(value):
            raise must_be(path, expected, value)
    return _plain(value, path)


def _whole(value: object, path: Path) -> int:
    if type(value) is int:
        return value
    if (number := exact_number(value)) is None or number != number.to_integral_value():
        raise must_be(path, "a whole number", value)
    if number and number.adjusted() >= _WHOLE_DIGITS_MAX:
        raise must_be(path, "a whole number of at most 64 bits", value)
    return int(number)


def _real(kind: str, value: object, path: Path) -> object:
    if isinstance(value, str) and value in NOT_FINITE:
        return value
    if (exact := exact_number(value)) is None:
        raise must_be(
            path, "a finite number, or one of " + ", ".join(NOT_FINITE) + " as text", value
        )
    try:
        if math.isinf(number := float(exact)):
            raise OverflowError
        # The largest float is printed as 3.4028235e38, which the library refuses before rounding.
        return struct.unpack("<f", struct.pack("<f", number))[0] if kind == "float" else number
    except OverflowError:
        raise Misfit(path, f"is too large for a {kind}") from None


def _enum_value(value: object, path: Path) -> object:
    if value is None:  # for NullValue; the library refuses it elsewhere
        return None
    if isinstance(value, str) and _NAME_START.match(value):
        return _plain(value, path)
    number = exact_number(value)
    if number is None or not -(2**31) <= number < 2**31 or number != number.to_integral_value():
        raise must_be(path, "the name or the number of an enum value", value)
    return int(number)


def _base64(value: object, path: Path) -> str:
    if isinstance(value, bytes):
        return b64encode(value).decode()
    if not isinstance(value, str) or not _BASE64.fullmatch(value):
        raise must_be(path, "bytes in base64", value)
    return value


def _plain(value: object, path: Path) -> object:
    spend(3)
    match value:
        case str():
            if _SURROGATE.search(value):  # the library can fail with a SystemError
                raise Misfit(path, "contains half of a surrogate pair")
        case dict():
            return {key: _plain(each, (path, key)) for key, each in value.items()}
        case list():
            return [_plain(each, (path, index)) for index, each in enumerate(value)]
        case Decimal() | float():
            if not math.isfinite(value):  # a Struct would take it, but could not be printed
                raise must_be(path, "a finite number", value)
            return float(value)
    return value
