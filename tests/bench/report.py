"""The results of one or more runs, and the JSON file that collects them."""

from __future__ import annotations

import json
import os
import platform
import re
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from tests.bench.rows import ROWS, medians

if TYPE_CHECKING:
    from tests.bench.findings import Findings, Point
    from tests.bench.rows import Samples


@dataclass(slots=True)
class Report:
    """For each broker, a value a round for each row and the last round's series."""

    samples: Samples = field(default_factory=dict)
    series: dict[str, dict[str, list[Point]]] = field(default_factory=dict)
    runs: list[dict[str, Any]] = field(default_factory=list)  # how each was measured

    @classmethod
    def load(cls, path: Path | None) -> Report:
        """Read earlier results, if any. Raises SystemExit if the file holds something else."""
        if path is None or not path.exists():
            return cls()
        try:
            stored = json.loads(path.read_text())
            return cls(stored["samples"], stored["series"], stored["runs"])
        except (ValueError, KeyError, TypeError) as error:
            raise SystemExit(f"{path} is not a file of results: {error!r}") from error

    def save(self, path: Path) -> None:
        derived = {"medians": medians(self.samples), "units": {row.name: row.unit for row in ROWS}}
        temporary = path.with_name(f"{path.name}.tmp")
        temporary.write_text(json.dumps(asdict(self) | derived, indent=1) + "\n")
        temporary.replace(path)

    def forget(self, broker: str, groups: frozenset[str]) -> None:
        """Drop an earlier run's values of rows that are measured again."""
        for row in ROWS:
            if row.group in groups:
                self.samples.get(broker, {}).pop(row.name, None)

    def add(self, broker: str, found: Findings) -> None:
        for row, value in found.values.items():
            self.samples.setdefault(broker, {}).setdefault(row, []).append(value)
        self.series.setdefault(broker, {}).update(found.series)


def machine() -> dict[str, object]:
    """Describe the hardware, the system and its current load."""
    model = re.search(r"^model name\s*: (.+)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    return {
        "cpu": model[1] if model else platform.machine(),
        "cores": os.cpu_count(),
        "memory_bytes": os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"),
        "system": platform.platform(),
        "load": os.getloadavg()[0],
    }
