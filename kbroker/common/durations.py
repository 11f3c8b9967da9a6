"""The one parser of the durations that users write: 500ms, 1.5h, 1h30m, or ISO 8601's PT10M."""

import re
from typing import Final

_UNITS_MS: Final = {
    "w": 604_800_000,
    "d": 86_400_000,
    "h": 3_600_000,
    "m": 60_000,
    "s": 1000,
    "ms": 1,
}
_WITH_UNITS: Final = "".join(rf"(?:(\d+(?:\.\d*)?|\.\d+){unit})?" for unit in _UNITS_MS)
# The format of Java's Duration.parse, which Kafka's --by-duration takes, plus weeks.
_ISO: Final = r"(-)?P(?:(\d+)W)?(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)S)?)?"


def duration_ms(text: str) -> float | None:
    """Parse a duration that has units, largest first, or return None.

    It may be negative or infinite.
    """
    if found := re.fullmatch(_WITH_UNITS, text):
        sign, counts = 1, found.groups()
    elif found := re.fullmatch(_ISO, text):
        sign, counts = -1 if found[1] else 1, (*found.groups()[1:], None)
    else:
        return None
    parts = [float(n) * unit for n, unit in zip(counts, _UNITS_MS.values(), strict=True) if n]
    # Rounded, so that 1.1m is the same number as 66s.
    return sign * round(sum(parts), 6) if parts else None


def duration_s(text: str) -> float | None:
    """Parse a duration or a bare number of seconds, or return None. The caller checks its range."""
    if (milliseconds := duration_ms(text)) is not None:
        return milliseconds / 1000
    try:
        return float(text)
    except ValueError:
        return None
