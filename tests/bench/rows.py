"""A row of the benchmarks, and the table of what was measured for some rows."""

from dataclasses import dataclass
from statistics import median
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence

PEER = "Apache Kafka"
OURS = "kbroker"
OURS_WITH_JIT = "kbroker with JIT"
KFAKE = "kfake"
_RATIO_TITLES = {OURS: "ratio", OURS_WITH_JIT: "ratio with JIT"}

Samples = dict[str, dict[str, list[float]]]  # column -> row name -> one value for each run


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """One figure. Its targets: `limit` for kbroker's value, and `ratio` for that over Kafka's."""

    name: str
    group: str  # what --rows selects
    title: str
    unit: str
    digits: int = 2
    limit: float | None = None
    ratio: float | None = None
    is_on_page: bool = True  # else only the command prints it, since a plot shows the same


def table(samples: Samples, rows: Sequence[Row]) -> str:
    """Format the measured rows in Markdown, with each column's median and range."""
    names = {row.name for row in rows}
    columns = [column for column, values in samples.items() if names & values.keys()]
    compared = [each for each in _RATIO_TITLES if each in columns and PEER in columns]
    lines = [["measurement", "runs", *columns, *map(_RATIO_TITLES.get, compared)]]
    for row in rows:
        values = [samples[column].get(row.name, []) for column in columns]
        if any(values):
            cells = [row.title, str(max(map(len, values))), *(_cell(row, each) for each in values)]
            ratios = (_ratio(samples, row, each) for each in compared)
            lines.append(cells + ["" if each is None else f"{each:.2f}" for each in ratios])
    header, *body = ("| " + " | ".join(line) + " |" for line in lines)
    return "\n".join([header, "|" + "---|" * len(lines[0]), *body])


def missed_targets(samples: Samples, rows: Sequence[Row]) -> list[str]:
    """Describe each target that kbroker's median misses. For a rate, more is better."""
    missed = []
    for row in rows:
        values = samples.get(OURS, {}).get(row.name)
        is_rate = row.unit.endswith(("/s", "/CPU-s"))
        for value, target, unit in (
            (median(values) if values else None, row.limit, row.unit),
            (_ratio(samples, row), row.ratio, f"times {PEER}'s"),
        ):
            if value is not None and target and (value < target if is_rate else value > target):
                missed.append(f"{row.title}: {value:.3g} {unit}, and the target is {target:.3g}")
    return missed


def _ratio(samples: Samples, row: Row, column: str = OURS) -> float | None:
    ours, peer = (samples.get(each, {}).get(row.name) for each in (column, PEER))
    if not ours or not peer or median(peer) <= 0 or row.unit == "x":
        return None
    return median(ours) / median(peer)


def _cell(row: Row, values: Sequence[float]) -> str:
    if not values:
        return ""
    low, middle, high = (f"{pick(values):,.{row.digits}f}" for pick in (min, median, max))
    return f"{middle} {row.unit}" + (f" ({low} to {high})" if len(values) > 1 else "")
