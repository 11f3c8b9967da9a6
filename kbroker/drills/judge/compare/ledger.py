"""Collects the results of a running service, grouped by the batch of input that they come from.

Each batch is a copy of the records in the --seed file, with fresh ids. A `Page` holds one batch.
"""

from collections import Counter
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.drills.seed.inputs import NO_POSITION

from .outputs import LINES, is_of_lines

if TYPE_CHECKING:
    from collections.abc import Hashable, Iterable, Iterator, Sequence

    from kbroker.drills.events.trace import Location
    from kbroker.drills.seed.ids import Ids
    from kbroker.drills.seed.inputs import Copy, Input
    from kbroker.drills.seed.texts import Insertion

    from .outputs import Output


@dataclass(slots=True, weakref_slot=True, eq=False)
class Page:
    """One batch of input (the --seed records with fresh ids), and the service's results for it."""

    copy: Copy
    is_judged: bool = True
    # The copy was written in aborted transactions, so it must have no results.
    is_aborted: bool = False
    is_extra: bool = False  # the copy is written in the middle of the round's main copy
    # Only one record of the copy matters, which has this change. Such a page is not judged.
    insertion: Insertion | None = None
    given_count: int = 0  # how many of its records have been given to the service
    # With --feed, the positions of the records whose command has never succeeded
    # (`unacknowledged`), and of those whose command has failed at least once (`doubtful`).
    unacknowledged: set[int] = field(default_factory=set)
    doubtful: set[int] = field(default_factory=set)
    # Where each input record lies, by position.
    locations: dict[int, Location] = field(default_factory=dict)
    records: list[Output] = field(default_factory=list)
    lines: list[Output] = field(default_factory=list)
    # The records that have headers, each with a hash of them. Rounds are compared without these.
    with_headers: list[tuple[Output, int]] = field(default_factory=list)
    version: int = 0  # rises whenever the page must be compared again
    # The results at the end of each round that has changed them.
    history: dict[int, list[Output]] = field(default_factory=dict)

    @property
    def outputs(self) -> list[Output]:
        return self.records + self.lines

    def take_in_order(self, inputs: Sequence[Input]) -> Iterator[Input]:
        """Yield the `inputs` not yet sent, preceded by any earlier records that were skipped.

        A fault may ask for its portion of the input while the previous portion is still being
        written. The order must hold all the same, since results such as running totals depend on
        it.
        """
        for each in inputs:
            if each.first != NO_POSITION and each.positions:
                if each.first < self.given_count:
                    continue
                if passed := range(self.given_count, each.first):
                    yield from (e for e in self.copy.inputs if e.positions and e.first in passed)
                self.given_count = each.positions.stop
            yield each

    def note_location(self, position: int, location: Location) -> None:
        self.locations[position] = location


class Ledger:
    """Assigns each result to the batch of input (`Page`) whose record ids the result contains."""

    def __init__(self, ids: Ids | None) -> None:
        """Create an empty ledger. Without `ids`, all results go to the first batch of input."""
        self.pages: dict[int, Page] = {}
        self.version = 0  # changes with the results
        self.stray: Output | None = None  # the first result that has no id
        self.is_closed = False  # if True, further results are ignored
        self.last_changed: list[Page] = []  # the pages that the last finished round changed
        self._ids = ids
        self._changed: dict[Page, None] = {}
        self._early: list[Output] = []  # results that came before the first page was opened
        self._line_copies: dict[Output, int | None] = {}

    @property
    def separates_copies(self) -> bool:
        return self._ids is not None

    def open_page(self, page: Page) -> Page:
        """Register a batch of input and return it. Without record ids, only the first is kept."""
        if self.separates_copies or not self.pages:
            self.pages[page.copy.number] = page
            self._changed[page] = None
        early, self._early = self._early, []
        for each in early:
            self.add(each)
        return page

    def add(self, output: Output, headers: Sequence[Hashable] = ()) -> None:
        if self.is_closed:
            return
        self.version += 1
        if not self.pages:
            self._early.append(output)
        elif (page := self.page_of(output)) is not None:
            (page.lines if is_of_lines(output.source) else page.records).append(output)
            if headers:
                page.with_headers.append((output._replace(partition=0), hash(tuple(headers))))
            self._note_change(page)

    def replace_lines(self, lines: Iterable[Output], source: str = LINES) -> None:
        if self.is_closed:
            return
        if not self.pages:
            self._early = [*(each for each in self._early if each.source != source), *lines]
            return
        by_page: dict[Page | None, list[Output]] = {each: [] for each in self.pages.values()}
        for each in lines:
            by_page.setdefault(self.page_of(each), []).append(each)
        for page, found in by_page.items():
            if page is not None and found != (old := [e for e in page.lines if e.source == source]):
                # A query without ORDER BY may return the same rows in another order.
                self.version += Counter(found) != Counter(old)
                page.lines = [*(each for each in page.lines if each.source != source), *found]
                self._note_change(page)

    def end_round(self, number: int) -> None:
        """Snapshot the results of each changed input batch at the end of test round `number`."""
        self.last_changed, self._changed = list(self._changed), {}
        for each in self.last_changed:
            each.history[number] = each.outputs

    def leave_round_unjudged(self) -> None:
        """Exclude the input batches added since the last `end_round()` from all comparisons."""
        for page in self.pages.values():
            page.is_judged &= bool(page.history)  # only the pages of earlier rounds have a history

    def _note_change(self, page: Page) -> None:
        page.version += 1
        self._changed[page] = None

    def page_of(self, output: Output) -> Page | None:
        if self._ids is None:
            return next(iter(self.pages.values()))
        if output in self._line_copies:  # each run of --results prints all lines again
            number = self._line_copies[output]
        else:
            number = self._copy_of(output, self._ids)
        if is_of_lines(output.source):
            self._line_copies[output] = number
        return None if number is None else self.pages.get(number)

    def _copy_of(self, output: Output, ids: Ids) -> int | None:
        # The digits of a time can look like an older id.
        number = max((n for each in output.contents for n in ids.copies_in(each)), default=None)
        if number is None and self.stray is None:
            self.stray = output
        return number
