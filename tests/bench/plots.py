"""Draws what a run has measured, for the docs: one SVG a subject.

On a transparent ground and in colours that can be read on white as on black. The same results give
the same bytes: no dates, no random ids, text as text.
"""

from statistics import median
from typing import TYPE_CHECKING, Any

import matplotlib as mpl
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter, NullFormatter

from tests.bench.rows import KFAKE, OURS, PEER

if TYPE_CHECKING:
    from pathlib import Path

    from matplotlib.axes import Axes

    from tests.bench.findings import Point
    from tests.bench.page import Measured

_INK = "#7d8590"
_COLOURS = {PEER: "#db6d28", OURS: "#2f81f7", KFAKE: "#3fb950"}
_BARS_HEIGHT = 0.8  # of one row's bars together
_STYLE: dict[Any, Any] = {
    "svg.hashsalt": "kbroker",
    "svg.fonttype": "none",
    "font.family": "sans-serif",
    "font.size": 10,
    "text.color": _INK,
    "axes.labelcolor": _INK,
    "axes.edgecolor": _INK,
    "axes.spines.top": False,
    "axes.spines.right": False,
    "axes.titlesize": 10,
    "xtick.color": _INK,
    "ytick.color": _INK,
    "grid.color": _INK,
    "grid.alpha": 0.25,
    "legend.frameon": False,
    "figure.facecolor": "none",
    "axes.facecolor": "none",
    "savefig.facecolor": "none",
}
_RATES = {
    "produce.fresh.rate": "produce 1 KB, first GB",
    "produce.warm.rate": "produce 1 KB, fourth GB",
    "small.rate": "produce 100 B",
    "consume.rate": "consume 1 KB",
}
_GROWTHS = {
    "growth-log": "GB in the log",
    "growth-partitions": "partitions",
    "growth-connections": "connections",
}


def draw(results: Measured, folder: Path) -> None:
    """Write the plots for which there are results; the others stay as they are."""
    folder.mkdir(parents=True, exist_ok=True)
    with mpl.rc_context(_STYLE):
        for name, figure in {
            "throughput": _bars(results, _RATES, "MB/s (more is better)"),
            "latency": _latency(results),
            "memory": _memory(results),
            "growth": _growth(results),
        }.items():
            if figure is not None:
                versions = ", ".join(results.measured_versions)
                figure.text(0.5, -0.1, versions, ha="center", va="top", size=7)
                figure.savefig(folder / f"{name}.svg", bbox_inches="tight", metadata={"Date": None})


def _bars(results: Measured, titles: dict[str, str], unit: str) -> Figure | None:
    """Plot the brokers' medians of each row side by side."""
    samples = results.samples
    rows = [row for row in titles if any(row in each for each in samples.values())]
    if not rows:
        return None
    brokers = [name for name in samples if samples[name].keys() & rows]
    height = _BARS_HEIGHT / len(brokers)
    figure = Figure(figsize=(7, 0.6 + 0.25 * len(brokers) * len(rows)))
    axes = figure.subplots()
    for slot, broker in enumerate(brokers):
        measured = [row for row in rows if row in samples[broker]]
        values = [median(samples[broker][row]) for row in measured]
        places = [rows.index(row) + (slot + 0.5) * height - _BARS_HEIGHT / 2 for row in measured]
        bars = axes.barh(places, values, height=height, color=_COLOURS[broker], label=broker)
        axes.bar_label(bars, [_short(value) for value in values], padding=3, color=_INK)
    axes.set_yticks(range(len(rows)), [titles[row] for row in rows])
    axes.invert_yaxis()
    axes.tick_params(axis="y", length=0)
    axes.set_xlabel(unit)
    axes.margins(x=0.12)
    axes.legend(loc="best")
    return figure


def _latency(results: Measured) -> Figure | None:
    """Plot latency by percentile, with the axis stretched toward the tail."""
    found = _series(results, "latency")
    if not found:
        return None
    figure = Figure(figsize=(7, 3))
    axes = figure.subplots()
    for broker, points in found.items():
        axes.plot(
            [1 / (1 - percent / 100) for percent, _ in points],
            [ms for _, ms in points],
            color=_COLOURS[broker],
            label=broker,
            marker=".",
        )
    axes.set_xscale("log")
    axes.set_yscale("log")
    shown = (50, 90, 99, 99.9, 99.99)
    axes.set_xticks([1 / (1 - percent / 100) for percent in shown], [f"{p}%" for p in shown])
    axes.xaxis.set_minor_formatter(NullFormatter())
    _plain(axes)
    axes.set_xlabel("of the requests took at most")
    axes.set_ylabel("ms, one record at a time, acks=1")
    axes.grid(axis="y")
    axes.legend(loc="best")
    return figure


def _memory(results: Measured) -> Figure | None:
    """Plot resident memory while several GB pass through the broker."""
    found = _series(results, "memory")
    if not found:
        return None
    figure = Figure(figsize=(7, 2.6))
    axes = figure.subplots()
    for broker, points in found.items():
        axes.plot(*zip(*points, strict=True), color=_COLOURS[broker], label=broker)
    axes.set_yscale("log")  # kfake holds all records in memory
    axes.set_ylim(bottom=10)
    _plain(axes)
    axes.set_xlim(left=0)
    axes.set_xlabel("seconds, while 4 GB are written and 1 GB is read")
    axes.set_ylabel("MB resident")
    axes.grid(axis="y")
    axes.legend(loc="best")
    return figure


def _growth(results: Measured) -> Figure | None:
    """Plot the batch latency of each growth, side by side on one scale."""
    groups = [group for group in _GROWTHS if _series(results, f"{group}.append")]
    if not groups:
        return None
    figure = Figure(figsize=(2.9 * len(groups) + 0.6, 3))
    all_axes = figure.subplots(1, len(groups), sharey=True, squeeze=False)[0]
    for axes, group in zip(all_axes, groups, strict=True):
        for what, line in (("append", "-"), ("fetch", ":")):
            for broker, points in _series(results, f"{group}.{what}").items():
                label = f"{broker}, {what}"
                x, y = zip(*points, strict=True)
                axes.plot(x, y, line, color=_COLOURS[broker], label=label, marker=".")
        if group != "growth-log":
            axes.set_xscale("log")
            axes.xaxis.set_major_formatter(FuncFormatter(lambda x, _: f"{x:,.0f}"))
        axes.set_xlabel(_GROWTHS[group])
        axes.grid(axis="y")
    all_axes[0].set_ylabel("ms a batch of 64 KB")
    all_axes[0].set_ylim(bottom=0)
    lines = {str(line.get_label()): line for axes in all_axes for line in axes.get_lines()}
    labels = sorted(lines)
    handles = [lines[label] for label in labels]
    figure.legend(
        handles, labels, loc="lower center", ncols=len(labels) // 2, bbox_to_anchor=(0.5, 0.9)
    )
    return figure


def _series(results: Measured, name: str) -> dict[str, list[Point]]:
    return {broker: found[name] for broker, found in results.series.items() if name in found}


def _plain(axes: Axes) -> None:
    """Label the y axis with plain numbers instead of powers of ten."""
    axes.yaxis.set_major_formatter(FuncFormatter(lambda y, _: f"{y:g}"))
    axes.yaxis.set_minor_formatter(NullFormatter())


def _short(value: float) -> str:
    return f"{value:,.0f}" if value >= 10 else f"{value:.2g}"
