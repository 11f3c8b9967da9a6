"""Keeps the results of a running service by the copy of the seed that they belong to. No I/O."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.drills.seed.inputs import NO_POSITION

from .outputs import LINES, is_of_lines

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from kbroker.drills.events.trail import Location
    from kbroker.drills.seed.ids import Ids
    from kbroker.drills.seed.inputs import Copy, Input

    from .outputs import Output


@dataclass(slots=True, weakref_slot=True, eq=False)
class Page:
    """The results of one copy."""

    copy: Copy
    is_judged: bool = True
    is_aborted: bool = False  # it is in aborted transactions, so it must have no results
    is_extra: bool = False  # it comes amid another copy, whose records begin and end the round
    given_count: int = 0  # of its records, which a feeder passes on in their order
    # With --feed, by their positions: the records whose command has not succeeded, and those for
    # which it has failed at least once.
    unacknowledged: set[int] = field(default_factory=set)
    doubtful: set[int] = field(default_factory=set)
    locations: dict[int, Location] = field(default_factory=dict)  # of its input, by position
    records: list[Output] = field(default_factory=list)
    lines: list[Output] = field(default_factory=list)
    version: int = 0  # changes with anything that its judgement depends on
    # The results at the end of each round that has changed them.
    history: dict[int, list[Output]] = field(default_factory=dict)

    @property
    def outputs(self) -> list[Output]:
        return self.records + self.lines

    def take_in_order(self, inputs: Sequence[Input]) -> Iterator[Input]:
        """Yield inputs after the earlier records of their copy, and no record twice.

        A trouble may ask for its portion while the one before still trickles in. The right results,
        such as running totals, are those of the seed's order.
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

    def note_retry(self, position: int) -> None:
        self.doubtful.add(position)

    def note_fed(self, position: int, *, is_acknowledged: bool) -> None:
        """Note the last run of --feed for a record."""
        if not is_acknowledged:
            self.doubtful.add(position)
            self.unacknowledged.add(position)
        self.version += 1


class Ledger:
    def __init__(self, ids: Ids | None) -> None:
        """Create a ledger. Without `ids`, all results belong to its first page."""
        self.pages: dict[int, Page] = {}
        self.version = 0  # changes with the results
        self.stray: Output | None = None  # the first result that has no id
        self.is_closed = False  # later results are those of input that repeats the first page's
        self.last_changed: list[Page] = []  # by the round that has ended last
        self._ids = ids
        self._changed: dict[Page, None] = {}
        self._early: list[Output] = []  # from before the first page, as from the tables of a join
        self._line_copies: dict[Output, int | None] = {}

    @property
    def separates_copies(self) -> bool:
        return self._ids is not None

    def open_page(self, page: Page) -> Page:
        """Add a page, and return it. Only the first gets results if copies cannot be separated."""
        if self.separates_copies or not self.pages:
            self.pages[page.copy.number] = page
            self._changed[page] = None
        early, self._early = self._early, []
        for each in early:
            self.add(each)
        return page

    def add(self, output: Output) -> None:
        if self.is_closed:
            return
        self.version += 1
        if not self.pages:
            self._early.append(output)
        elif (page := self.page_of(output)) is not None:
            (page.lines if is_of_lines(output.source) else page.records).append(output)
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
        """Note that the changes since the last call are this round's."""
        self.last_changed, self._changed = list(self._changed), {}
        for each in self.last_changed:
            each.history[number] = each.outputs

    def close(self) -> None:
        self.is_closed = True

    def leave_round_unjudged(self) -> None:
        """Stop judging the copies of the present round."""
        for page in self.pages.values():
            page.is_judged &= bool(page.history)  # only the pages of earlier rounds have one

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
