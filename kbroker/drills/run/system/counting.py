"""Counts how many of a round's expected results have arrived, so that waits can see progress."""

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
    """Make the round's waits measure progress by the results that arrive for `pages`.

    A `Page` is one copy of the sample input with its results. Any that are appended to the list
    later count too.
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
    """A callable that counts how many of the expected results have arrived.

    The count for a `Page` (one copy of the sample input) is cached until its results change.
    """

    def __init__(self, live: LiveSystem, pages: list[Page], copies: int = 1) -> None:
        """Prepare to count the results in `pages`, each of which has one copy of the input.

        If the input has no ids to tell copies apart, one `Page` has the results of all `copies`.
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
