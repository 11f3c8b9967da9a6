"""Finds the input behind a harmed result, and its fate. It does no I/O."""

from __future__ import annotations

import re
from functools import cached_property
from typing import TYPE_CHECKING, Final

from kbroker.common.text import cut

from .fate import Fate, Spot, Subject, steps_of
from .outputs import LINES, readable
from .trace import Called, mark_of

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.client.cluster import TopicPartition

    from .baseline import Baseline
    from .ledger import Ledger, Page
    from .outputs import Output
    from .played import Played
    from .trace import Step, Trace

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

    def behind(self, played: Played, outputs: Sequence[Output]) -> Fate:
        """Return the fate of an input behind these results, if possible one that met the trouble.

        A total belongs to all inputs with its key. Of those, one that came twice tells the most.
        """
        subjects = [each for output in outputs[:CANDIDATES_MAX] for each in self._subjects(output)]
        fates = [self._fate(played, each) for each in subjects[:CANDIDATES_MAX] or [Subject()]]
        return max(fates, key=lambda each: (each.has_met_trouble, len(each.deliveries) > 1))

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

    def _subjects(self, output: Output) -> Iterator[Subject]:
        if (page := self._ledger.page_of(output)) is None:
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

    def _fate(self, played: Played, subject: Subject) -> Fate:
        steps, spots = steps_of(subject, self._steps, played.began_s, played.ended_s)
        calls = [each for each in self._steps if isinstance(each, Called)]
        return Fate(
            subject=subject,
            steps=steps,
            spots=spots,
            has_blind_calls=bool(calls) and not any(each.marks for each in calls),
            waited_s=self._now_s - (steps[-1].time_s if steps else played.began_s),
            later_rounds=self._round_count - played.number,
        )
