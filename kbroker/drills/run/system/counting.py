"""Counts how many of a round's expected results have arrived, so that waits can see progress."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kbroker.drills.plan.waiting import timeout_of

from .progress import ResultCount

if TYPE_CHECKING:
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.judge.compare.ledger import Page

    from .live_system import LiveSystem

POLL_INTERVAL_S: Final = 300.0  # the default of max.poll.interval.ms: no batch takes longer


def follow_results(
    live: LiveSystem, scenario: Scenario, pages: list[Page], copies: int = 1
) -> None:
    """Make the round's waits measure their progress by the results in `pages`.

    Pages that are appended to the list later are counted too.
    """
    # A service that commits each batch and skips known ids may show nothing for a whole batch.
    batch_s = min(2 * scenario.backlog_copies * live.pace.busy_s, POLL_INTERVAL_S)
    live.progress.begin(
        Counting(live, pages, copies),
        live.round.limits.stuck_s + batch_s,
        timeout_of(live.system.options.timeout_s, scenario),
        live.round.cut_s if scenario.backlog_copies else float("inf"),
    )


class Counting:
    """Counts the results in ledger pages when it is called. Unchanged pages are cached."""

    def __init__(self, live: LiveSystem, pages: list[Page], copies: int = 1) -> None:
        """Count the results in `pages`.

        If the seed has no ids, one page collects the results of all `copies` of the seed.
        """
        self._live, self._pages, self._copies = live, pages, copies
        self._counted: dict[Page, tuple[int, ResultCount]] = {}  # with the page's version

    def __call__(self) -> ResultCount:
        for page in self._pages:
            if page not in self._counted or self._counted[page][0] != page.version:
                self._counted[page] = (page.version, self._count(page))
        counts = [count for _, count in self._counted.values()]
        return ResultCount(sum(e.score for e in counts), all(e.is_complete for e in counts))

    def _count(self, page: Page) -> ResultCount:
        size = self._live.expected_results.size
        if not page.is_judged:
            return ResultCount(min(len(page.outputs), self._copies * size), is_complete=False)
        differences = self._live.differences_in(page)
        # Unexpected results count as progress only up to a limit. Otherwise a service that writes
        # in an endless loop would never be found stuck.
        others = min(len(differences.wrong) + len(differences.additional), size)
        return ResultCount(size - len(differences.missing) + others, not differences.missing)
