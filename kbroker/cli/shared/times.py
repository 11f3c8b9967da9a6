"""Parses and prints times and durations."""

import math
import time
from datetime import UTC, datetime

from kbroker.common.durations import duration_ms
from kbroker.common.inputs import UserError

TIME_FORMS = (
    "an ISO 8601 time (local if it has no zone), milliseconds since 1970, 10m for ten "
    "minutes ago, or now"
)
DURATION_UNITS = "also with a unit, as in 500ms, 10m, 12h or 2d"
TIME_MS_MAX = (1 << 63) - 1


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def parse_time_ms(text: str, option: str, now: int | None = None) -> int:
    """Parse a time as milliseconds since 1970.

    Raises UserError if it is malformed, negative or above TIME_MS_MAX.
    """
    current = now_ms() if now is None else now
    try:
        time_ms = _time_ms(text, current)
    except ValueError, OverflowError:
        raise UserError(
            f"{option} {text}: expected a time such as 2026-01-31T12:00:00, milliseconds since "
            "1970, or a duration such as 10m for ten minutes ago."
        ) from None
    if time_ms < 0:
        raise UserError(f"{option} {text}: the time must not be before 1970.")
    if time_ms > TIME_MS_MAX:
        raise UserError(f"{option} {text}: the time must be at most {TIME_MS_MAX} ms after 1970.")
    return time_ms


def _time_ms(text: str, now: int) -> int:
    """Parse any of TIME_FORMS. Raises ValueError or OverflowError if the text is invalid."""
    if text == "now":
        return now
    if text.isascii() and text.isdigit():
        return int(text)
    ago = duration_ms(text)
    if ago is not None:
        return now - int(ago)
    return int(datetime.fromisoformat(text).timestamp() * 1000)


def parse_duration_ms(text: str, option: str) -> int:
    """Parse a duration such as 10m, 1.5h or ISO 8601's PT10M. Raises UserError if invalid."""
    found = duration_ms(text)
    if found is None or math.isinf(found):
        raise UserError(f"{option} {text}: expected a duration such as 10m or P1DT2H.")
    return int(found)


def time_text(timestamp_ms: int) -> str:
    """Format a timestamp as ISO 8601 in UTC, or as a number if the year is out of range."""
    try:
        moment = datetime.fromtimestamp(timestamp_ms / 1000, UTC)
    except ValueError, OverflowError, OSError:
        return str(timestamp_ms)
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")
