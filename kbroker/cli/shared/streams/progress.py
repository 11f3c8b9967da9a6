"""Shows the progress of long work on standard error, if nothing else writes to that terminal."""

import sys
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING

from .output import escape_controls
from .terminal import can_redraw, console

if TYPE_CHECKING:
    from collections.abc import Iterator

    from rich.live import Live
    from rich.progress import Progress, TaskID

DELAY_S = 0.5  # shorter work shows no progress bar
EVERY_S = 0.1


class Meter:
    """A progress display for records and bytes, which appears only after DELAY_S."""

    def __init__(self, what: str, total: int | None, is_shown: bool) -> None:
        """Create a meter. `total` is the final value of `done`, or None if it is unknown."""
        self._what = escape_controls(what)
        self.total = total
        self._began_at = time.monotonic()
        self._due_at = time.monotonic() + DELAY_S if is_shown else None
        self._drawn: tuple[Progress, TaskID] | None = None

    def update(self, done: int, records: int, size_bytes: int) -> None:
        if self._due_at is None or time.monotonic() < self._due_at:
            return
        self._due_at = time.monotonic() + EVERY_S
        if self._drawn is None:
            self._drawn = self._draw()
        progress, task = self._drawn
        per_second = records / (time.monotonic() - self._began_at)
        progress.update(
            task,
            completed=done,
            records="1 record" if records == 1 else f"{records:,} records",
            size=_megabytes(size_bytes),
            rate=f"{per_second:,.0f}/s",
        )
        progress.refresh()

    def _draw(self) -> tuple[Progress, TaskID]:
        from rich.progress import BarColumn, Progress, TimeElapsedColumn, TimeRemainingColumn

        progress = Progress(
            "{task.description}",
            *((BarColumn(), "{task.percentage:>3.0f} %") if self.total is not None else ()),
            *("{task.fields[records]}", "{task.fields[size]}", "{task.fields[rate]}"),
            TimeElapsedColumn(),
            *((TimeRemainingColumn(), "left") if self.total is not None else ()),
            console=console(stderr=True),
            auto_refresh=False,
        )
        task = progress.add_task(self._what, total=self.total, records="", size="", rate="")
        progress.start()
        return progress, task

    def stop(self) -> None:
        if self._drawn is not None:
            self._drawn[0].stop()


@contextmanager
def meter(what: str, total: int | None, *, other_is_terminal: bool) -> Iterator[Meter]:
    """Yield a Meter, hidden if `other_is_terminal`: the user types or reads output there."""
    shown = Meter(what, total, sys.stderr.isatty() and not other_is_terminal)
    try:
        yield shown
    finally:
        shown.stop()


class Steps:
    """A bar for the stages of long work, with a remark below it. It makes way for printed lines."""

    def __init__(self, what: str) -> None:
        self._progress: Progress | None = None
        self._live: Live | None = None
        self._remark = ""
        if can_redraw(stderr=True):
            from rich.progress import BarColumn, Progress, TimeElapsedColumn

            columns = BarColumn(20), "{task.description}", TimeElapsedColumn()
            self._progress = Progress(*columns, console=console(stderr=True))
            self._task = self._progress.add_task(what, total=None)
            self._draw(self._progress)

    def _draw(self, bar: Progress) -> None:
        from rich.console import Group
        from rich.live import Live
        from rich.text import Text

        # A restarted Live would remember its height, and erase lines that were printed meanwhile.
        self._live = Live(
            get_renderable=lambda: Group(bar, Text(self._remark)) if self._remark else bar,
            console=bar.console,
            transient=True,
            redirect_stdout=False,
            refresh_per_second=2,
        )
        self._live.start(refresh=True)

    @property
    def is_shown(self) -> bool:
        return self._progress is not None

    @contextmanager
    def hidden(self) -> Iterator[None]:
        self.stop()
        yield
        if self._progress is not None:
            self._draw(self._progress)

    def count(self, what: str, done: int, total: int) -> None:
        if self._progress is not None:
            text = f"{done}/{total} {what}"
            # Rich stops the clock of a task that is complete, but another stage may follow.
            self._progress.update(self._task, description=text, completed=done, total=total + 0.01)

    def remark(self, text: str) -> None:
        self._remark = text

    def stop(self) -> None:
        if self._live is not None:
            self._live.stop()


@contextmanager
def steps(what: str) -> Iterator[Steps]:
    shown = Steps(what)
    try:
        yield shown
    finally:
        shown.stop()


def _megabytes(size_bytes: int) -> str:
    return f"{size_bytes / 1e6:,.1f} MB"
