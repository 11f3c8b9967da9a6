"""Finds the input behind a harmed result, and its fate. It does no I/O."""

from __future__ import annotations

import re
from functools import cached_property
from itertools import islice
from typing import TYPE_CHECKING, Final

from kbroker.common.text import cut
from kbroker.testing.drills.service.events.trace import Called, Fetched, mark_of
from kbroker.testing.drills.service.explain.fate import (
    EVER,
    Fate,
    Spot,
    Subject,
    is_shared,
    steps_of,
)
from kbroker.testing.drills.service.troubles.cells import Oddity

from .outputs import LINES, readable

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.client.cluster import TopicPartition
    from kbroker.testing.drills.service.events.played import Played
    from kbroker.testing.drills.service.events.trace import Step, Trace

    from .baseline import Baseline
    from .ledger import Ledger, Page
    from .outputs import Output

CANDIDATES_MAX: Final = 30  # inputs among which the one with the clearest story is chosen
NAME_MAX: Final = 60
_WORD: Final = re.compile(rb"[\w-]+")


class Fates:
    """Tells the fates of the inputs of one session, as of one time."""

    def __init__(
        self, trace: Trace, ledger: Ledger, baseline: Baseline, round_count: int, now_s: float
    ) -> None:
        self._trace, self._ledger, self._baseline = trace, ledger, baseline
        self._round_count, self._now_s = round_count, now_s

    def behind(self, played: Played, outputs: Sequence[Output], until_s: float = EVER) -> Fate:
        """Return the fate of an input behind these results, if possible one that met the trouble.

        A total belongs to all inputs with its key. Of those, one that came twice tells the most.
        Steps after `until_s` are left out.
        """
        found = (each for output in outputs[:CANDIDATES_MAX] for each in self._subjects(output))
        subjects = [*islice(found, CANDIDATES_MAX)] or [Subject()]
        if played.cell.oddity is Oddity.ABORTED and not self._ledger.separates_copies:
            subjects = [each._replace(has_aborted_twin=True) for each in subjects]
        fates = [self._fate(played, each, until_s) for each in subjects]
        return max(
            fates, key=lambda e: (e.is_beside_bad_record, e.has_met_trouble, len(e.deliveries) > 1)
        )

    def first_waiting(self, played: Played) -> Fate:
        """Return the fate of the first uncommitted record of a partition that is behind.

        The partition of a bad record is chosen before others, which may only wait for it.
        """
        fates = (self.at(played, *each[1:]) for each in played.behind[:CANDIDATES_MAX])
        return max(fates, key=lambda each: each.is_beside_bad_record, default=Fate())

    def last_step_s(self, played: Played) -> float:
        """Return the time after which no step can have made a result of a round."""
        return played.ended_s if played.number < self._round_count else EVER

    def at(self, played: Played, where: TopicPartition, offset: int) -> Fate:
        """Return the fate of the record at an offset."""
        spot = Spot(where, offset)
        for page in self._ledger.pages.values():
            for position in (at for at, each in page.spots.items() if each == spot):
                return self._fate(played, self._subject(page, position, None))
        return self._fate(played, Subject(f"Offset {offset} of {where[0]}-{where[1]}", spot))

    @cached_property
    def _steps(self) -> list[Step]:
        return self._trace.steps()

    @cached_property
    def _passed_over(self) -> set[TopicPartition]:
        """The partitions with input that was never fetched, although others were fetched since."""
        fetches = [each for each in self._steps if isinstance(each, Fetched)]
        last = {each.where: each for each in fetches}
        spots = (spot for page in self._ledger.pages.values() for spot in page.spots.values())
        return {
            where
            for where, offset in spots
            if where in last and last[where] is not fetches[-1]
            if offset >= last[where].offsets.stop
        }

    def _subjects(self, output: Output) -> Iterator[Subject]:
        if (page := self._ledger.page_of(output)) is None:
            return
        if page.is_aborted:  # it has no records that a consumer should see
            yield Subject(is_aborted=True)
            return
        if (position := self._baseline.owner_in(page, output)) is not None:
            yield self._subject(page, position, output)
            return
        words = {*_WORD.findall(b" ".join(output.contents)), output.key} - {None}
        for position, record in enumerate(page.copy.records):
            if record.key in words:
                yield self._subject(page, position, None)._replace(is_exact=False)

    def _subject(self, page: Page, position: int, output: Output | None) -> Subject:
        ids, words = self._baseline.marks_in(page, position)
        record = page.copy.records[position]
        content = b" ".join([record.value or b"", record.key or b""])
        texts = [b"%d" % each for each in ids]
        with_id = (word for word in _WORD.findall(content) if any(e in word for e in texts))
        shown = output and [e for e in words if any(e in part for part in output.contents)]
        name = next(iter([*with_id, *texts, *(shown or words)]), b"%d" % (position + 1))
        text = cut(readable(name), NAME_MAX)
        marks = {*ids}
        if output is not None and output.source != LINES:
            marks.add(mark_of(output.key, output.value))
        return Subject(
            f"Record {text}" if text.isdigit() else text,
            page.spots.get(position),
            (page.copy.number, position),
            frozenset(marks),
        )

    def _fate(self, played: Played, subject: Subject, until_s: float = EVER) -> Fate:
        if self._trace.forgotten_s >= played.began_s:  # a missing step would seem not to have been
            return Fate()
        known = [each for each in self._steps if each.time_s <= until_s]
        steps, spots = steps_of(subject, known, played.began_s, played.ended_s)
        calls = [each for each in self._steps if isinstance(each, Called)]
        return Fate(
            subject=subject,
            steps=steps,
            spots=spots,
            has_blind_calls=bool(calls) and not any(each.marks for each in calls),
            is_shared=is_shared(spots, self._steps),
            is_passed_over=bool(spots) and spots[-1].where in self._passed_over,
            waited_s=self._now_s - (steps[-1].time_s if steps else played.began_s),
            later_rounds=self._round_count - played.number,
        )
