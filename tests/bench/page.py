"""Writes a measured part into its page, between `<!-- NAME -->` and `<!-- /NAME -->`."""

import os
import platform
import re
import textwrap
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

from tests.bench.parts import PARTS
from tests.bench.rows import table

if TYPE_CHECKING:
    from tests.bench.findings import Findings, Point
    from tests.bench.rows import Samples

LINE_WIDTH = 120


@dataclass(slots=True)
class Measured:
    """The results of one part, by column. A series is that of the last run."""

    versions: dict[str, str]
    samples: Samples = field(default_factory=dict)
    series: dict[str, dict[str, list[Point]]] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)

    def add(self, column: str, found: Findings) -> None:
        for row, value in found.values.items():
            self.samples.setdefault(column, {}).setdefault(row, []).append(value)
        self.series.setdefault(column, {}).update(found.series)
        self.notes += found.notes

    @property
    def measured_versions(self) -> list[str]:
        """Name the brokers that have results. Other columns are clients of kbroker."""
        named = [text for column, text in self.versions.items() if column in self.samples]
        return named or list(self.versions.values())[:1]


def write(repository: Path, name: str, measured: Measured) -> None:
    """Replace a part's table and plots. Raises ValueError if its page lacks its markers."""
    from tests.bench.plots import draw  # only this needs matplotlib

    part = PARTS[name]
    page = repository / part.page
    begin, end = f"<!-- {name} -->", f"<!-- /{name} -->"
    text = page.read_text("utf-8")
    head, _, rest = text.partition(begin)
    _, found, tail = rest.partition(end)
    if not found:
        raise ValueError(f"{page} has no markers {begin} ... {end}")
    exceptions = _exceptions(text, measured)
    origin = f"Part `{name}`, measured{exceptions}." if exceptions else f"Part `{name}`."
    caption = textwrap.fill(
        " ".join([part.method, *measured.notes, origin]),
        LINE_WIDTH,
        break_long_words=False,
        break_on_hyphens=False,
    )
    rows = [each for each in part.rows if each.is_on_page]
    content = f"{table(measured.samples, rows)}\n\n{caption}"
    draw(measured, repository / "docs/plots")  # first, so that a failed part keeps its table
    page.write_text(f"{head}{begin}\n{content}\n{end}{tail}", "utf-8")


def _exceptions(text: str, measured: Measured) -> str:
    """Name the date, versions and machine of a part, unless the page's `setup` has them."""
    setup = text.partition("<!-- setup -->")[2].partition("<!-- /setup -->")[0]
    listed = {line.removeprefix("- ") for line in setup.splitlines()}
    versions = ", ".join(each for each in measured.measured_versions if each not in listed)
    date, machine = _today(), _machine()
    return (
        f" on {date}" * (date not in setup)
        + f" with {versions}" * bool(versions)
        + f" on {machine}" * (machine not in listed)
    )


def _today() -> str:
    return f"{datetime.now(UTC):%Y-%m-%d}"


def _machine() -> str:
    model = re.search(r"^model name\s*: (.+)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / (1 << 30)
    cpu = model[1] if model else platform.machine()
    return f"Linux with {len(os.sched_getaffinity(0))} cores ({cpu}) and {memory_gib:.0f} GiB"
