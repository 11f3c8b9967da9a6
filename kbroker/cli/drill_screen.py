"""Shows the progress of `kbroker drill`: a progress bar, and optionally a line for each drill."""

import shutil
import sys
from typing import TYPE_CHECKING, TextIO

from kbroker.drills.reports.coverage import is_unplanned
from kbroker.drills.reports.text import NAME_WIDTH, SCENARIO_WIDTH, line, wrapped

if TYPE_CHECKING:
    from kbroker.drills.options import Options
    from kbroker.drills.report_types import DrillResult

    from .shared.streams.progress import Steps


def columns_of(stream: TextIO) -> int | None:
    """Return the terminal's width, or None for a file or a pipe, whose lines stay whole."""
    return shutil.get_terminal_size().columns if stream.isatty() else None


class Screen:
    def __init__(self, bar: Steps, options: Options, *, is_brief: bool) -> None:
        self._bar, self._options, self._is_brief = bar, options, is_brief
        self._baseline: DrillResult | None = None
        self._failed: set[str] = set()
        self._sentence = ""

    def show(self, result: DrillResult) -> None:
        is_service = self._options.is_service
        # The summary sums up such drills, of which a simple service has many.
        is_summed_up = is_service and is_unplanned(result) and not self._options.only
        if not self._is_brief and not is_summed_up:
            with self._bar.hidden():
                width = SCENARIO_WIDTH if is_service else NAME_WIDTH
                _print(line(result, self._baseline, width), sys.stdout)
        self._baseline = self._baseline or result
        if result.result == "failed":
            self._failed.add(result.name)
        self._remark()

    def tell(self, sentence: str) -> None:
        """Print a progress message or, in brief mode, show it below the progress bar.

        Messages about the baseline run are always printed, so that they stay.
        """
        if self._is_brief and self._bar.is_shown and self._baseline is not None:
            self._sentence = sentence
            self._remark()
        else:
            self.tell_lastingly(sentence)

    def tell_lastingly(self, sentence: str) -> None:
        with self._bar.hidden():
            _print(sentence, sys.stderr)

    def _remark(self) -> None:
        failed = f"{len(self._failed)} failed. " if self._failed else ""
        self._bar.remark(failed + self._sentence)


def _print(text: str, stream: TextIO) -> None:
    columns = columns_of(stream)
    print("\n".join(wrapped(each, columns) for each in text.split("\n")), file=stream, flush=True)
