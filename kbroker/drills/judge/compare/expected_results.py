"""Keeps the results of the run without faults, and compares results under faults with them.

Each test replays the input records of the --seed file with fresh ids. A `Page` holds one such batch
of input and its results.
"""

import re
from collections import Counter, defaultdict
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final
from weakref import WeakKeyDictionary

from kbroker.drills.seed.inputs import ordered_keys

from .counting import ExpectedCounts, without
from .differences import Differences, Exempt, Exemption
from .last_values import LastValues
from .ordering import Ordering, Origin, Overtaking
from .outputs import Identifier, is_of_lines
from .varying import find_varying

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Sequence

    from kbroker.drills.seed.ids import Ids

    from .counting import Comparison
    from .last_values import Marks
    from .ledger import Page
    from .outputs import Output

_WORD: Final = re.compile(rb"[A-Za-z0-9]+")
# A service may read its own dead letters, as Spring Kafka does to log them.
_DEAD_LETTERS: Final = re.compile(r"dead|(?<![a-z])dl[qt](?![a-z])", re.IGNORECASE)


class ExpectedResults:
    """The results that each replay of the input records should have, from the baseline run."""

    def __init__(
        self,
        page: Page,
        ids: Ids,
        names: Sequence[str],
        tables: Collection[str],
        *,
        may_differ: bool = False,
    ) -> None:
        """Take the expected results from `page`, the input and results of a run without faults.

        `names` are the fields given with --identify, and `tables` the topics in which only the last
        record of each key counts. With `may_differ`, an input record that has a result unknown to
        the baseline run is checked only for duplicates, because the user's --invariant command
        judges the rest.
        """
        self.may_differ = may_differ
        self._ids = ids
        self.copy = page.copy
        self._keys = ordered_keys(page.copy.inputs)
        records = page.copy.records
        self._record_keys = [each.key for each in records]
        marks = [self._marks([each.key or b"", each.value or b""]) for each in records]
        self._marks_by_key: dict[bytes | None, list[Marks]] = {}
        for record, own in zip(records, marks, strict=True):
            self._marks_by_key.setdefault(record.key, []).append(own)
        counts = Counter(mark for each in marks for mark in each)
        # Maps each id or word that occurs in only one input record to that record's position.
        self._owners = {m: at for at, each in enumerate(marks) for m in each if counts[m] == 1}
        self._use(ExpectedCounts(page.outputs, Identifier(names, ids_in=self._ids_in), tables))

    def _use(self, expected: ExpectedCounts) -> None:
        self.expected = expected
        # Caches the results of each page without differences. The keys are weak, since this object
        # outlives the pages.
        self._harmless: WeakKeyDictionary[Page, list[Output]] = WeakKeyDictionary()
        self.ordering = Ordering(expected, self._keys, self._origin)
        self.sources = {each.source for each in expected.outputs}
        self._results: dict[int | None, list[Output]] = {}
        for each in expected.outputs:
            self._results.setdefault(self.owner(each), []).append(each)
        owners = [each for each in self._results if each is not None]
        self._first_owner, self._last_owner = min(owners, default=None), max(owners, default=None)
        # Counts that add up to the input are too few to match the numbers of most records.
        numbered = sum(any(map(self._has_only_numbers, self._results[each])) for each in owners)
        has_ids = any(isinstance(each, int) for each in self._owners)
        self._are_numbers_names = not has_ids or numbered > len(self._record_keys) / 2
        judged = expected.judged(expected.outputs)
        self.size = len(judged)
        self.last_values = LastValues(
            judged, self._marks_by_key, self.ordering.key_of, self._compared_marks
        )
        # Each input record's position with each place in which it has a result.
        self.expected_places = [*dict.fromkeys((self.owner(e), e.source) for e in judged)]

    @property
    def has_order(self) -> bool:
        """True if any result would show that the records of a key were handled out of order."""
        return self.ordering.has_order or bool(self.last_values.results)

    def add_tables(self, sources: Collection[str]) -> None:
        topics = (each for each in sources if not is_of_lines(each))
        self._use(replace(self.expected, tables={*self.expected.tables, *topics}))

    def learn(self, page: Page) -> None:
        """Stop comparing the fields, such as times, that vary in a second run without faults."""
        expected, identify = self.expected, self.expected.identify
        runs = map(expected.judged, (expected.outputs, self.translated(page, page.outputs)))
        masks = {source: set(fields) for source, fields in identify.masks.items()}
        for each in find_varying(next(runs), next(runs), identify):
            is_identified = any(
                self._ids_in(e) for e in expected.outputs if e.source == each.source
            )
            if each.stable or is_identified:  # otherwise no field would be left to compare
                masks.setdefault(each.source, set()).update([each.field, *each.others])
        self._use(replace(expected, identify=Identifier(identify.names, masks, self._ids_in)))

    def translated(self, page: Page, outputs: Iterable[Output]) -> list[Output]:
        """Return `outputs` with their record ids changed to those of the baseline run."""
        return self._translate(outputs, page.copy.number, self.copy.number)

    def as_in(self, page: Page, outputs: Iterable[Output]) -> list[Output]:
        """Return the baseline run's `outputs` with the record ids of the input batch `page`."""
        return self._translate(outputs, self.copy.number, page.copy.number)

    def owner_in(self, page: Page, output: Output) -> int | None:
        """Return the position, in its batch, of the input record that a result was made from.

        Returns None if the result has the ids or words of no input record, or of several.
        """
        return self.owner(self.translated(page, [output])[0])

    def results_of(self, position: int) -> Sequence[Output]:
        """Return the expected results of the input record at `position` in the --seed file."""
        return self._results.get(position, ())

    def without_results(self, sources: set[str]) -> list[int]:
        """Return the positions of the input records that no expected result in `sources` names.

        Totals and last values need not name each record. With only those, the list is empty.
        """
        outputs = [each for each in self.expected.outputs if each.source in sources]
        totals = (each for each in outputs if not self._named_in(each) or self.may_be_total(each))
        merging = {each.source for each in (*totals, *self.last_values.results)}
        named = {at for e in outputs if not self.may_be_total(e) for at in self._named_in(e)}
        return sorted({*self._owners.values()} - named) if sources - merging else []

    def marks_in(self, page: Page, position: int) -> tuple[list[int], list[bytes]]:
        """Return the ids and the words that occur only in the input record at `position`."""
        shift = self._ids.round_of(page.copy.number) - self._ids.round_of(self.copy.number)
        record = self.copy.records[position]
        words = _WORD.findall(b" ".join([record.value or b"", record.key or b""]))
        ids = (m for m, at in self._owners.items() if at == position and isinstance(m, int))
        return [each + shift for each in ids], [each for each in words if each in self._owners]

    def neighbours_in(self, page: Page) -> list[tuple[Output, Output]]:
        """Return the pairs of successive results of one key whose order can be checked."""
        pairs = self.ordering.neighbours(self.translated(page, page.outputs))
        own = (self.as_in(page, each) for each in pairs)
        return [(first, second) for first, second in own]

    def last_values_in(self, page: Page, outputs: Iterable[Output]) -> list[Output]:
        """Return the `outputs` that hold a key's correct final value, as in a table of upserts."""
        identify = self.expected.identify
        if not (right := {*map(identify, self.last_values.results)}):
            return []
        return [e for e in outputs if identify(self.translated(page, [e])[0]) in right]

    def is_outdated(self, page: Page, output: Output) -> bool:
        """Return True if a result that should hold a key's final value holds an earlier one."""
        return self.last_values.is_outdated(self.translated(page, [output])[0])

    def compare(self, page: Page) -> Comparison:
        return self.expected.compare(self.translated(page, page.outputs))

    def differences_in(
        self, page: Page, outputs: Sequence[Output], read: Collection[str] = ()
    ) -> Differences:
        """Return how `outputs`, the results of one batch of input, differ from the expected ones.

        `read` are the topics that the service reads. An unexpected record in such a topic is taken
        for a retry and not for a dead letter, unless the topic's name says otherwise.
        """
        # The thousands of pages of a backlog are judged again and again, while all brokers wait.
        if self._harmless.get(page) == outputs:
            return Differences()
        if (differences := self._compared(page, outputs, read)) == Differences():
            self._harmless[page] = list(outputs)
        return differences

    def _compared(
        self, page: Page, outputs: Sequence[Output], read: Collection[str]
    ) -> Differences:
        if page.is_aborted:
            return Differences(additional=[each for each in outputs if each.source in self.sources])
        translated = self.translated(page, outputs)
        found = self.expected.compare(translated)
        # Records in a topic that the baseline run left empty are dead letters or retries.
        others = (each for each in found.unexpected if each.source not in self.sources)
        dead = [e for e in others if e.source not in read or _DEAD_LETTERS.search(e.source)]
        unusual = without(found.unexpected, dead) if self.may_differ else []
        # A result that names no single record, such as a total, may depend on any of them.
        free = {*map(self.owner, unusual), None} if unusual else set()
        changed = {e for e in (*found.missing, *translated) if free and self.owner(e) in free}
        changed.update(self._merged_into(unusual, found.missing))
        given_up = {*map(self.owner, dead)} - {None, *page.unacknowledged, *free}
        optional = {*self._refused(page, translated, found), *map(self.owner, dead), *free}
        optional |= {None} if dead or page.unacknowledged else set()
        doubtful = {*page.doubtful, None} if page.doubtful else set()
        missing = [e for e in found.missing if self.owner(e) not in optional and e not in changed]
        new = [each for each in found.unexpected if each.source in self.sources]
        new = [each for each in new if self.owner(each) not in optional | doubtful]
        replaced = {each.source for each in missing}
        # Another outcome is allowed, but the very same result twice is still a duplicate.
        own_places = (e for e in unusual if e.source in self.sources and not self.may_be_total(e))
        again = self.expected.duplicates_among(own_places, self._usual_copies)
        uncounted = doubtful | (free & {None})
        duplicated = [
            each for each in (*found.duplicated, *again) if self.owner(each) not in uncounted
        ]
        surplus = [*found.duplicated, *(e for e in found.unexpected if e.source in self.sources)]
        # A request that was never acknowledged can take effect at any later time.
        unplaced = {*page.unacknowledged, None} if page.unacknowledged else set()
        placed = [e for e in translated if not unplaced or self.owner(e) not in unplaced]
        own = partial(self.as_in, page)

        def exempt(results: Sequence[Output], *, is_missing: bool) -> Iterator[Exempt]:
            for output, each in zip(own(results), results, strict=True):
                reason = Exemption.FEED if self.owner(each) in doubtful else Exemption.SET_ASIDE
                yield Exempt(output, is_missing, Exemption.INVARIANT if each in changed else reason)

        return Differences(
            exempt=[
                *exempt(without(found.missing, missing), is_missing=True),
                *exempt(without(surplus, [*new, *duplicated]), is_missing=False),
            ],
            missing=own(missing),
            wrong=own(each for each in new if each.source in replaced),
            duplicated=own(duplicated),
            additional=own(each for each in new if each.source not in replaced),
            set_aside=own(dead),
            given_up=own(each for each in found.missing if self.owner(each) in given_up),
            other_missing=own(each for each in found.missing if each in changed),
            other_extra=own(without(unusual, duplicated)),
            overtakings=[Overtaking(*own(e)) for e in self.ordering.overtakings(placed)],
            scattered=own(self.ordering.scattered(translated)),
            lacks_end=not page.is_extra
            and any(self.owner(each) in (self._last_owner, None) for each in missing),
            sets_end_aside=bool(dead)
            and all(self._last_owner in map(self.owner, each) for each in (dead, found.missing)),
            duplicates_start=any(
                self.owner(each) == self._first_owner for each in found.duplicated
            ),
        )

    def _refused(self, page: Page, outputs: Sequence[Output], found: Comparison) -> Iterator[int]:
        """Yield each unacknowledged record with no result, or with a new one such as a refund."""
        if page.unacknowledged:
            begun = {self.owner(each) for each in outputs if not self.may_be_total(each)}
            yield from page.unacknowledged - (begun - {*map(self.owner, found.unexpected)})

    def _merged_into(self, new: Sequence[Output], missing: Sequence[Output]) -> Iterator[Output]:
        """Yield the missing results that a new batch or total in the same output may replace."""
        batched = {(each.source, at) for each in new for at in self._named_in(each)}
        recounted = {(each.source, each.key) for each in new if self.may_be_total(each)}
        for each in missing:
            is_recounted = (each.source, each.key) in recounted and self.may_be_total(each)
            if is_recounted or (each.source, self.owner(each)) in batched:
                yield each

    def _usual_copies(self, output: Output) -> int:
        """Return how many equal results the baseline run allows for a result's input record.

        That is the largest number of equal results that the record had in the same output, or 1.
        """
        usual = (e for e in self._results.get(self.owner(output), ()) if e.source == output.source)
        return max(Counter(map(self.expected.identify, usual)).values(), default=1)

    def differences_by_round(
        self, pages: Iterable[Page], read: Collection[str]
    ) -> dict[int, Differences]:
        """Return all differences from the expected results, by the number of their test round.

        A result that was missing at first, but arrived during a later test round, is not counted.
        """
        found: dict[int, Differences] = defaultdict(Differences)
        for page in pages:
            if not page.is_judged or not page.history:
                continue
            by_round = {
                n: self.differences_in(page, outputs, read) for n, outputs in page.history.items()
            }
            before, final = Differences(), by_round[max(by_round)]
            for number, now in by_round.items():
                found[number].add_new(now, before, final)
                before = now
        return found

    def _translate(self, outputs: Iterable[Output], source: int, target: int) -> list[Output]:
        if source == target:
            return list(outputs)
        return [each.changed(lambda c: self._ids.translate(c, source, target)) for each in outputs]

    def owner(self, output: Output) -> int | None:
        """Return the position of the input record that a result was made from, or None if unclear.

        The record is recognized by its id in the result, or else by a word that only it contains.
        """
        owners = self._named_in(output)
        return owners.pop() if len(owners) == 1 else None

    def may_be_total(self, output: Output) -> bool:
        """Return True if a result names at most a plain number of a record, perhaps by chance."""
        return not self._are_numbers_names and self._has_only_numbers(output)

    def _has_only_numbers(self, output: Output) -> bool:
        marks = self._marks(output.contents) & self._owners.keys()
        return all(isinstance(each, bytes) and each.isdigit() for each in marks)

    def _named_in(self, output: Output) -> set[int]:
        marks = self._marks(output.contents) & self._owners.keys()
        marks = {each for each in marks if isinstance(each, int)} or marks
        return {self._owners[each] for each in marks}

    def _origin(self, output: Output) -> Origin | None:
        at = self.owner(output)
        return None if at is None else Origin(at, self._record_keys[at])

    def _compared_marks(self, output: Output) -> Marks:
        """Return the ids and words in a result, skipping the fields that --identify leaves out."""
        identify = self.expected.identify
        named = [text.encode(errors="replace") for _, text in identify(output)[1]]
        return self._marks(named if identify.names else output.contents)

    def _marks(self, contents: Sequence[bytes]) -> Marks:
        ids = (self._ids.numbers_in(each, self.copy.number) for each in contents)
        return {mark for each in (*ids, *map(_WORD.findall, contents)) for mark in each}

    def _ids_in(self, output: Output) -> set[int]:
        number = self.copy.number
        return {found for each in output.contents for found in self._ids.numbers_in(each, number)}
