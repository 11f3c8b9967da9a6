"""The one parser of the durations that users write: 500ms, 1.5h, or ISO 8601's PT10M."""

from __future__ import annotations

import re
from typing import Final

_UNITS_MS: Final = {
    "ms": 1,
    "s": 1000,
    "m": 60_000,
    "h": 3_600_000,
    "d": 86_400_000,
    "w": 604_800_000,
}
_WITH_UNIT: Final = r"(\d+(?:\.\d*)?|\.\d+)(ms|[smhdw])"
# The format of Java's Duration.parse, which Kafka's --by-duration takes, plus weeks.
_ISO: Final = r"(-)?P(?:(\d+)W)?(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)S)?)?"
_ISO_UNITS: Final = "wdhms"


def duration_ms(text: str) -> float | None:
    """Parse a duration that has a unit, or return None. It may be negative or infinite."""
    if found := re.fullmatch(_WITH_UNIT, text):
        sign, parts = 1, [(found[1], found[2])]
    elif (found := re.fullmatch(_ISO, text)) and any(found.groups()[1:]):
        sign, parts = -1 if found[1] else 1, list(zip(found.groups()[1:], _ISO_UNITS, strict=True))
    else:
        return None
    # Rounded, so that 1.1m is the same number as 66s.
    return sign * round(sum(float(count) * _UNITS_MS[unit] for count, unit in parts if count), 6)


def duration_s(text: str) -> float | None:
    """Parse a duration or a bare number of seconds, or return None. The caller checks its range."""
    if (milliseconds := duration_ms(text)) is not None:
        return milliseconds / 1000
    try:
        return float(text)
    except ValueError:
        return None
