"""Converts between JSON values and what Avro stores for its logical types, without rounding."""

import math
import re
import struct
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import TYPE_CHECKING, Final

from kbroker.common.text import cut
from kbroker.services.registry.budget import spend
from kbroker.services.registry.formats.misfit import SHOWN_MAX, Misfit, must_be, shown
from kbroker.services.registry.formats.number_text import exact_number

if TYPE_CHECKING:
    from kbroker.services.registry.formats.misfit import Path

    from .model import Type

REALS: Final = {"float": struct.Struct("<f"), "double": struct.Struct("<d")}
# The underlying type of each, and its digits after the second.
TEMPORAL: Final = {
    "date": ("int", 0),
    "time-millis": ("int", 3),
    "time-micros": ("long", 6),
    **{
        f"{prefix}timestamp-{unit}": ("long", digits)
        for prefix in ("", "local-")
        for unit, digits in (("millis", 3), ("micros", 6), ("nanos", 9))
    },
}
_EXAMPLES: Final = {
    "date": 'a date such as "2024-05-31"',
    "time": 'a time without a zone, such as "13:45:00"',
    "timestamp": 'a time with a zone, such as "2024-05-31T13:45:00Z"',
    "local-timestamp": 'a time without a zone, such as "2024-05-31T13:45:00"',
}
_EPOCH: Final = datetime(1970, 1, 1)
_UTC_EPOCH: Final = _EPOCH.replace(tzinfo=UTC)
_SECOND: Final = timedelta(seconds=1)
_DATE: Final = "[0-9]{4}-[0-9]{2}-[0-9]{2}"
_TIME: Final = "[0-9]{2}:[0-9]{2}(:[0-9]{2}([.,][0-9]+)?)?(Z|[-+][0-9]{2}(:?[0-9]{2}){0,2})?"
# Python takes more. It reads "1000" as ten o'clock, and some milliseconds as a day in 1701.
_FORM: Final = re.compile(f"{_DATE}([Tt ]{_TIME})?|{_TIME}")
_FRACTION: Final = re.compile(r"(?<=:\d\d:\d\d)[.,]([0-9]+)")
_BYTES_HINT: Final = (
    ". If decimals are bytes, as Java writes them, "
    'give --decimals bytes, or "decimals": "bytes" in the record'
)
_FLOAT_DIGITS: Final = 15  # that survive the conversion of any decimal number to a float


def logical_type(node: Type) -> str | None:
    """Return a type's logical type, if it is valid and gives its values another form."""
    logical = node.properties.get("logicalType")
    if not isinstance(logical, str):
        return None
    if logical == "decimal" and node.kind in ("bytes", "fixed"):
        precision, scale = node.properties.get("precision"), node.properties.get("scale", 0)
        if not isinstance(precision, int) or not isinstance(scale, int):
            return None
        most = (
            2**31 - 1 if node.kind == "bytes" else math.log10(2) * (8 * min(node.size, 2**31) - 1)
        )
        return logical if 0 < precision <= most and 0 <= scale <= precision else None
    underlying = "string" if logical == "uuid" else TEMPORAL.get(logical, ("",))[0]
    return logical if node.kind == underlying else None


def temporal_number(logical: str, text: str, path: Path) -> int:
    """Convert ISO 8601 text to days, or to fractions of a second. Raises Misfit."""
    family, digits = logical.rpartition("-")[0] or logical, TEMPORAL[logical][1]
    if not _FORM.fullmatch(text):
        raise must_be(path, _EXAMPLES[family], text)
    # Python would drop the digits after the sixth.
    fraction = found[1].rstrip("0") if (found := _FRACTION.search(text)) else ""
    try:
        elapsed = _since_epoch(family, text.replace(found[0], "", 1) if found else text)
    except ValueError, TypeError:  # the latter if the zone is missing, or should be
        raise must_be(path, _EXAMPLES[family], text) from None
    if family == "date":
        return elapsed.days
    if len(fraction) > digits:
        raise Misfit(path, f"is more precise than {logical} can store")
    unit: int = 10**digits
    return elapsed // _SECOND * unit + int(fraction.ljust(digits, "0"))


def temporal_json(logical: str, number: int) -> str | int:
    """Undo `temporal_number`. A number stays one if Python's calendar lacks that time."""
    family, digits = logical.rpartition("-")[0] or logical, TEMPORAL[logical][1]
    seconds, fraction = divmod(number, 10**digits)
    try:
        if family == "date":
            return (_EPOCH.date() + timedelta(days=number)).isoformat()
        moment = _EPOCH + timedelta(0, seconds)
    except OverflowError:  # such as the largest long, which often stands for "never"
        return number
    # Python prints six digits or none, and has no nanoseconds.
    decimals = f".{fraction:0{digits}}".ljust(7, "0") if fraction else ""
    if family == "time":
        return f"{moment.time()}{decimals}" if moment.date() == _EPOCH.date() else number
    return f"{moment.isoformat()}{decimals}{'+00:00' if family == 'timestamp' else ''}"


def _since_epoch(family: str, text: str) -> timedelta:
    if family == "date":
        return date.fromisoformat(text) - _EPOCH.date()
    if family == "time":
        return datetime.combine(_EPOCH, time.fromisoformat(text)) - _EPOCH
    return datetime.fromisoformat(text) - (_UTC_EPOCH if family == "timestamp" else _EPOCH)


def decimal_bytes(node: Type, value: object, path: Path) -> bytes:
    """Return the unscaled number in two's complement, as Java writes it. Raises Misfit."""
    precision, scale = node.properties["precision"], node.properties.get("scale") or 0
    if (number := exact_number(value)) is None:
        hint = _BYTES_HINT if isinstance(value, str) else ""
        raise Misfit(path, f'must be a decimal number such as "12.50", not {shown(value)}{hint}')
    sign, digits, exponent = number.as_tuple()
    significant = "".join(map(str, digits)).rstrip("0")
    zeros = int(exponent) + scale + len(digits) - len(significant) if significant else 0
    length = len(significant) + zeros
    if isinstance(value, float) and max(length, len(significant)) > _FLOAT_DIGITS:
        raise Misfit(path, f"has more than {_FLOAT_DIGITS} digits, so give it as a string")
    if zeros < 0:
        raise must_be(path, f"a decimal with at most {scale} digits after the point", value)
    if length > precision:
        expected = f"a decimal with at most {precision - scale} digits before the point"
        raise must_be(path, expected, value)
    spend(length * length // 6000, node.size)  # converting it takes quadratic time
    unscaled = int(Decimal((sign, digits[: len(significant)], zeros)))
    shortest = (~unscaled if unscaled < 0 else unscaled).bit_length() // 8 + 1
    return unscaled.to_bytes(node.size or shortest, signed=True)


def raw_decimal_problem(node: Type, content: bytes) -> str | None:
    """Say why bytes are not the unscaled number of a decimal, or return None if they are."""
    precision = node.properties["precision"]
    if node.kind == "fixed" and len(content) != node.size:
        return f"must have {node.size} bytes, not {len(content)}"
    if not content:
        return "must have at least one byte"
    spend(len(content) ** 2 // 1024)  # converting it takes quadratic time
    if Decimal(int.from_bytes(content, signed=True)).adjusted() >= precision:
        return f"has the bytes of a decimal with more than {precision} digits"
    return None


def named_decimal_form(node: Type, text: str, path: Path) -> str:
    """Tell whether the text in a named branch, as in {"bytes": "2"}, is "text" or "bytes".

    That is Avro's JSON encoding, in which it is bytes. But people also write {"bytes": "12.50"}.
    Raises ValueError if that fits both ways. It is no Misfit, which would try another branch.
    """
    if "." not in text or exact_number(text) is None:
        return "bytes"
    if raw_decimal_problem(node, text.encode()) is not None:
        return "text"
    try:
        decimal_bytes(node, text, path)
    except Misfit:
        return "bytes"
    digits = Decimal(int.from_bytes(text.encode())).as_tuple().digits
    other = Decimal((0, digits, -(node.properties.get("scale") or 0)))
    problem = (
        f"is {cut(text, SHOWN_MAX)} as text, but {shown(other)} as bytes in Avro's JSON encoding. "
        'Choose with --decimals text or bytes, or with "decimals" in the record'
    )
    raise ValueError(str(Misfit(path, problem)))
