"""Shows a run's progress on standard error: a bar at a terminal, and plain lines elsewhere."""

import sys
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING

from kbroker.cli.shared.streams.terminal import can_redraw, console
from kbroker.compat.reports.results import Outcome

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator

    from kbroker.compat.reports.results import Check

LINE_EVERY_S = 10.0
NAMES_SHOWN = 2


class Progress:
    """The counts of a run. `draw` takes the checks that are done, all checks, and a text."""

    def __init__(self, draw: Callable[[int, int, str], None]) -> None:
        self._draw = draw
        self._done = self._total = self._different = 0

    def count(self, done: Collection[Check], total: int) -> None:
        self._done, self._total = len(done), total
        self._different = sum(check.outcome is Outcome.DIFFERENT for check in done)

    def show(self, awaited: str) -> None:
        """Show the counts, and what the run waits for. A list with commas is shortened."""
        names = awaited.split(", ")
        if len(names) > NAMES_SHOWN:
            awaited = f"{', '.join(names[:NAMES_SHOWN])} and {len(names) - NAMES_SHOWN} more"
        self._draw(self._done, self._total, f"{self._different} different; waiting for {awaited}")


@contextmanager
def progress() -> Iterator[Progress]:
    if not can_redraw(stderr=True):
        yield Progress(_Lines().draw)
        return
    from rich import progress as bars
    from rich.table import Column

    rest = Column(ratio=1, no_wrap=True)
    columns = (
        *(bars.BarColumn(10), bars.MofNCompleteColumn(), bars.TimeElapsedColumn()),
        bars.TextColumn("{task.description}", markup=False, table_column=rest),
    )
    with bars.Progress(*columns, console=console(stderr=True), transient=True, expand=True) as bar:
        task = bar.add_task("", total=None)

        def draw(done: int, total: int, text: str) -> None:
            bar.update(task, completed=done, total=total or None, description=text)

        yield Progress(draw)


class _Lines:
    """Prints a line when the first check is done, and at intervals."""

    def __init__(self) -> None:
        self._due_at = time.monotonic() + LINE_EVERY_S
        self._done = 0

    def draw(self, done: int, total: int, text: str) -> None:
        if time.monotonic() >= self._due_at or (done and not self._done):
            self._due_at, self._done = time.monotonic() + LINE_EVERY_S, done
            print(f"{done} of {total or '?'} checks done, {text}", file=sys.stderr)
