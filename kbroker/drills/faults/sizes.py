"""Defines sizes: the numeric parameters of faults, such as how long an outage lasts.

A scenario's name lists only non-default sizes, as in `write+down:lasts=48s`. This syntax needs no
quotes in a shell or escapes in TOML, and avoids the comma, which `--only` splits at. A user may
write a duration in any unit; a printed name has seconds.
"""

import math
import re
from dataclasses import dataclass
from enum import Enum
from typing import TYPE_CHECKING, Final

from kbroker.common.durations import duration_s

if TYPE_CHECKING:
    from collections.abc import Sequence

LASTS: Final = "lasts"  # the size with this name is also the `lasts_s` of its fault
# The defaults of stock clients, in seconds: auto.commit.interval.ms; session.timeout.ms before
# KIP-735, as sarama still has it; request.timeout.ms; session.timeout.ms; transaction.timeout.ms,
# max.block.ms and librdkafka's socket.timeout.ms; delivery.timeout.ms; max.poll.interval.ms and
# librdkafka's message.timeout.ms.
CLIENT_TIMEOUTS_S: Final = (5, 10, 30, 45, 60, 120, 300)
_COUNT: Final = re.compile(r"[0-9]{1,12}")


class Unit(Enum):
    """The unit of a fault's numeric parameter. Each value is the noun used in messages."""

    SECONDS = "second"
    BYTES = "byte"
    RECORDS = "record"
    COPIES = "copy"
    OFFSETS = "offset"
    TOPICS = "topic"
    TIMES = "time"


@dataclass(frozen=True, slots=True, eq=False)
class Size:
    name: str
    unit: Unit
    default: float
    # The search draws from these, and reduces a failure to the smallest that shows it. A user may
    # name any value between the extremes. Only seconds can have a fraction.
    values: Sequence[float]
    # The words for the default in a fault's clauses, which another value replaces.
    words: str = ""

    @property
    def steps(self) -> list[float]:
        """The values to try for this parameter, including the default, in ascending order."""
        return sorted({*self.values, self.default})

    def spelled(self, value: float) -> str:
        """Format a value for a scenario's name, such as "48s"."""
        return _digits(value) + "s" * (self.unit is Unit.SECONDS)

    def parse(self, text: str) -> float | None:
        """Parse a value from a scenario's name, or return None if it is not valid for this unit.

        A duration must be whole milliseconds, since `spelled` would otherwise print another value.
        """
        if self.unit is not Unit.SECONDS:
            return float(text) if _COUNT.fullmatch(text) else None
        value = duration_s(text)
        is_valid = value is not None and 0 <= value < math.inf and value == round(value, 3)
        return value if is_valid else None

    def text(self, value: float) -> str:
        """Format a value for a sentence, such as "48 seconds"."""
        noun = self.unit.value
        plural = "copies" if self.unit is Unit.COPIES else f"{noun}s"
        return f"{_digits(value)} {noun if value == 1 else plural}"

    def reworded(self, clause: str, value: float) -> str:
        """Return a fault's description with `value` in place of this parameter's default."""
        for words in filter(None, (self.words, self.text(self.default))):
            if words in clause:
                return clause.replace(words, self.text(value), 1)
        return clause and f"{clause} ({self.name}: {self.text(value)})"


def around(*timeouts_s: float) -> list[float]:
    """Return durations just below and just above each timeout, by more than a poll's jitter."""
    margins = ((each, max(2, round(each / 25))) for each in timeouts_s)
    return [each + sign * margin for each, margin in margins for sign in (-1, 1)]


DURATIONS_S: Final = (0.3, 1, *around(*CLIENT_TIMEOUTS_S))


def lasting(
    default_s: float, values: Sequence[float] = DURATIONS_S, words: str = "a while"
) -> Size:
    """Return the `lasts` parameter of a fault: its duration in seconds."""
    return Size(LASTS, Unit.SECONDS, default_s, values, words)


def _digits(value: float) -> str:
    return f"{value:.3f}".rstrip("0").removesuffix(".")
