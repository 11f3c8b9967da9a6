"""The results of a scenario: a value for each of its rows, and series for the plots."""

from collections.abc import Iterator
from dataclasses import dataclass, field

Point = tuple[float, float]

PERCENTILES = (1, 5, 10, 25, 50, 75, 90, 95, 99, 99.5, 99.9, 99.99)


@dataclass(slots=True)
class Findings:
    """`values`: row name -> value. `series`: name -> points (x, y)."""

    values: dict[str, float] = field(default_factory=dict)
    series: dict[str, list[Point]] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)  # sentences for the text below the table

    def add(self, other: Findings) -> None:
        self.values |= other.values
        self.series |= other.series
        self.notes += other.notes


Results = Iterator[tuple[str, Findings]]  # each with the name of its column


def percentile(times: list[float], percent: float) -> float:
    """Return a percentile of unsorted times."""
    ordered = sorted(times)
    return ordered[min(int(len(ordered) * percent / 100), len(ordered) - 1)]


def distribution(times: list[float]) -> list[Point]:
    """Return (percentile, time) for each of PERCENTILES."""
    return [(percent, percentile(times, percent)) for percent in PERCENTILES]


def at(points: list[Point], x: float) -> float:
    """Return the y of the point at `x`, which must exist."""
    return dict(points)[x]
