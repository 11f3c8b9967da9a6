"""Shows a run's progress on standard error: a bar at a terminal, and plain lines elsewhere."""

from __future__ import annotations

import sys
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    Show = Callable[[int, int, int], None]  # takes the checks that are done, all, and differing

LINE_EVERY_S = 10.0


@contextmanager
def progress() -> Iterator[Show]:
    if not sys.stderr.isatty():
        yield _Lines().show
        return
    from rich.console import Console
    from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

    columns = (
        *(TextColumn("checking"), BarColumn(), MofNCompleteColumn()),
        *(TextColumn("{task.description}"), TimeElapsedColumn()),
    )
    with Progress(*columns, console=Console(stderr=True), transient=True) as bar:
        task = bar.add_task("", total=None)

        def show(done: int, total: int, different: int) -> None:
            bar.update(task, completed=done, total=total, description=f"{different} different")

        yield show


class _Lines:
    def __init__(self) -> None:
        self._due_at = 0.0

    def show(self, done: int, total: int, different: int) -> None:
        if time.monotonic() >= self._due_at:
            self._due_at = time.monotonic() + LINE_EVERY_S
            print(f"{done} of {total} checks done, {different} different", file=sys.stderr)
