"""Converts the values of configs in milliseconds and bytes to and from text such as "7 days"."""

import re
from fractions import Fraction
from typing import Final

from kbroker.common.durations import duration_ms
from kbroker.harness.control.errors import InvalidArgument

_UNITS: Final = {
    "ms": {"days": 86_400_000, "hours": 3_600_000, "minutes": 60_000, "seconds": 1000, "ms": 1},
    "bytes": {"TiB": 1 << 40, "GiB": 1 << 30, "MiB": 1 << 20, "KiB": 1 << 10, "bytes": 1},
}
_SHORT: Final = {"d": "day", "h": "hour", "min": "minute", "s": "second", "b": "byte"}
_LONG_MAX: Final = str(2**63 - 1)
# Kafka adds this one to the current time, so the largest value would overflow.
_ALWAYS_LIMITED: Final = "delete.retention.ms"


def units_of(name: str) -> dict[str, int]:
    """Return the units that a config can have, largest first."""
    return _UNITS.get(name.rpartition(".")[2], {})


def readable(name: str, value: str | None) -> str | None:
    """Return the value in the largest unit that suits it, or None if it has no unit."""
    if not (units := units_of(name)) or value is None:
        return None
    if value in (_LONG_MAX, _unlimited(name)) and name != _ALWAYS_LIMITED:
        return "unlimited"
    if not re.fullmatch(r"[1-9][0-9]{0,18}", value):
        return None
    unit, size = next(each for each in units.items() if int(value) >= each[1])
    amount = f"{int(value) / size:.1f}".removesuffix(".0")
    unit = unit.removesuffix("s") if amount == "1" and unit != "ms" else unit
    return f"{'' if Fraction(amount) * size == int(value) else 'about '}{amount} {unit}"


def plain(name: str, text: str) -> str:
    """Return the value for Kafka of a text that may have a unit. Raises InvalidArgument."""
    text, units = text.strip(), units_of(name)
    if units and text.lower() == "unlimited":
        if name == _ALWAYS_LIMITED:
            raise InvalidArgument(f"{name} cannot be unlimited. Enter a time, such as 36500 days.")
        return _unlimited(name)
    found = re.fullmatch(r"([0-9]{1,19}(?:\.[0-9]{1,19})?) *([A-Za-z]+)", text)
    if not units or found is None:
        time_ms = duration_ms(text) if "ms" in units else None
        return str(int(time_ms)) if time_ms is not None and time_ms.is_integer() else text
    given = _SHORT.get(found[2].lower(), found[2].lower())
    sizes = [size for unit, size in units.items() if unit.lower() in (given, f"{given}s")]
    if not sizes or given == "m":  # which could be minutes or months, but is not "ms"
        raise InvalidArgument(f"The unit of {name} must be one of {', '.join(units)}.")
    value = Fraction(found[1]) * sizes[0]
    if value.denominator != 1:
        raise InvalidArgument(f"{text} is not a whole number of {[*units][-1]}.")
    return str(value)


def _unlimited(name: str) -> str:
    return "-1" if "retention." in name else _LONG_MAX
