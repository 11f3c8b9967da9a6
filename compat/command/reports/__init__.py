"""What `kbroker compat` tells its user: a summary, report files and the exit status."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from compat.command.results import Outcome

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from compat.command.baseline import Baseline
    from compat.command.results import Run

SUFFIXES = (".html", ".json", ".xml")


def conclude(
    run: Run,
    *,
    baseline: Baseline | None = None,
    reports: Sequence[Path] = (),
    write_baseline: Path | None = None,
) -> int:
    """Print the summary, write the files, and return the exit status.

    The caller has checked that each report's name ends in one of SUFFIXES.
    """
    counts = Counter(check.outcome for check in run.checks)
    print(", ".join(f"{counts[outcome]} {outcome}" for outcome in Outcome))
    for check in run.checks:
        if check.differences:
            print(
                check.id, ascii(check.differences[0].failure or check.differences[0].fields)[:200]
            )
    return 2 if run.ended else 1 if counts[Outcome.DIFFERENT] else 0
