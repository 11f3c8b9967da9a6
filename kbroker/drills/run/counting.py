"""Counts how far the results of a round have got."""

from __future__ import annotations

from typing import TYPE_CHECKING

from .progress import Tally

if TYPE_CHECKING:
    from kbroker.drills.judge.ledger import Page

    from .live_service import LiveService


class Counting:
    """Counts the results of pages. It compares only those that have changed."""

    def __init__(self, live: LiveService, pages: list[Page], copies: int = 1) -> None:
        """Count for `pages`. One that is not judged has the results of so many `copies`."""
        self._copies = copies
        self.pages = pages
        self._live = live
        self._counted: dict[Page, tuple[int, Tally]] = {}

    def __call__(self) -> Tally:
        for page in self.pages:
            if page not in self._counted or self._counted[page][0] != page.version:
                self._counted[page] = (page.version, self._tally(page))
        tallies = [tally for _, tally in self._counted.values()]
        return Tally(sum(each.score for each in tallies), all(each.is_complete for each in tallies))

    def _tally(self, page: Page) -> Tally:
        baseline = self._live.service.baseline
        assert baseline is not None, "the calm run has succeeded"
        if not page.is_judged:
            wanted = self._copies * baseline.size
            return Tally(min(len(page.outputs), wanted), is_complete=False)
        harm = baseline.harm_in(page, page.outputs, self._live.reading.read_topics)
        # Other results are progress too, but an endless writer must be stuck in the end.
        others = min(len(harm.wrong) + len(harm.additional), baseline.size)
        return Tally(baseline.size - len(harm.missing) + others, not harm.missing)
