"""Adds unusual but valid records to the input, by changing a string in a sample record.

Each is made from a new copy of the sample input, so that its ids tell its results from all others.
A control record with a harmless change goes first. Only if that change reaches the results is the
string known to be free text, and not a code or the name of something that must exist.
"""

import random
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.profile import TIMER_S
from kbroker.drills.judge.compare.ledger import Page
from kbroker.drills.judge.compare.outputs import place_name
from kbroker.drills.judge.compare.renderings import renderings_on, text_of
from kbroker.drills.seed.inputs import NO_POSITION, Input, visible
from kbroker.drills.seed.texts import CONTROL, Insertion, texts_of, with_insertion
from kbroker.harness.control.batches import Batch, encode
from kbroker.harness.control.errors import InvalidArgument

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.client.record_json.forms import GivenRecord
    from kbroker.drills.events.observations import Observations
    from kbroker.drills.plan.waiting import State
    from kbroker.drills.run.system.live_system import LiveSystem
    from kbroker.drills.seed.inputs import Copy
    from kbroker.drills.seed.texts import Text

POSITIONS_MAX: Final = 50  # of the seed's first records, among which one is chosen
TEXTS_MAX: Final = 3  # of that record
FITTINGS: Final = 4  # corrections of a size, since the varints of lengths grow with it
FILLERS: Final = "abcdefghijklmnoprstuvwy"  # without the letters of the marks
_ADD_FREE_TEXT: Final = "add one that may have any content, and that reaches the results"
REFUSED_BY_SCHEMA: Final = f"the schema allows no such key or text: {_ADD_FREE_TEXT}"


class AwkwardInput:
    """Makes a round's valid input records with unusual characters or very long strings.

    Its methods raise Unreached if no such record can be made.
    """

    def __init__(self, live: LiveSystem, page: Page) -> None:
        self._pages: list[Page] = []  # of the controls and the awkward records
        self._has_failed_control = False
        self._is_unanswered = False  # no control has reached the results
        self._live, self._page = live, page
        self._position = self._partition = 0
        self.topic = ""  # of the chosen record

    async def find_free_texts(
        self, is_wanted: Callable[[Text], object], following: Sequence[Input]
    ) -> list[Text]:
        """Return the strings of a sample record whose changes the service copies to its results.

        To find them, records with a harmless change are written. They go to the partition of the
        first record in `following` that has the same topic, so that it comes after them.
        """
        texts = self._choose(is_wanted)
        later = visible(each.entry for each in following if each.topic == self.topic)
        self._partition = next((each.partition or 0 for each in later), 0)
        inputs = [e for text in texts for e in self.inputs_with(Insertion(text, CONTROL))]
        if not inputs:
            raise Unreached(REFUSED_BY_SCHEMA)
        live, controls = self._live, list(self._pages)

        def has_taken_all(state: State) -> bool:
            is_through = state.is_committed or not live.pace.commits_promptly
            return is_through and all(map(self._has_passed, controls))

        def is_over(state: State) -> bool:
            is_silent = state.quiet_s >= TIMER_S + 2 * live.pace.work_s
            return has_taken_all(state) or (state.is_committed and is_silent)

        await live.feed(self._page, inputs)
        limit_s = live.round.limits.lost_s + live.pace.commit_lag_s
        self._has_failed_control = not await live.progress.allow(is_over, limit_s, lines=True)
        free = [e.insertion.place for e in controls if e.insertion and self._has_passed(e)]
        if not free:
            self._is_unanswered = True
            raise Unreached(f"a change of {texts[0]} reached no result: {_ADD_FREE_TEXT}")
        return free

    def inputs_with(self, insertion: Insertion) -> list[Input]:
        """Return fresh sample input, up to and including the record that `insertion` changes.

        The earlier records come too, since that record may be joined with them. Returns an empty
        list if the schema refuses the change.
        """
        live = self._live
        copy = live.system.template.copy(live.partition_counts)
        if (changed := self._changed(copy, insertion)) is None:
            return []
        self._pages.append(live.ledger.open_page(Page(copy, is_judged=False, insertion=insertion)))
        records, counts = [*copy.records[: self._position], changed], live.partition_counts
        return [
            Input(topic, each._replace(partition=self._partition % counts[topic]), NO_POSITION)
            for topic, each in zip(copy.topics, records, strict=False)
        ]

    def inputs_of_size(self, text: Text, limit: int) -> list[Input]:
        """Return input records in which the string `text` is padded to fill `limit` batch bytes."""
        length, fitting = 0, None
        # Random letters, since compression would shrink anything else to nothing.
        letters = "".join(random.Random(0).choices(FILLERS, k=limit))
        for _ in range(FITTINGS):
            tried = Insertion(text, letters[:length])
            if (record := self._changed(self._page.copy, tried)) is None:
                return []
            spare = limit - len(encode(Batch([record]), 0))
            fitting, length = tried if spare >= 0 else fitting, max(length + spare, 0)
        return self.inputs_with(fitting) if fitting else []

    def has_shifted_batches(self) -> bool:
        """Return True if the service has merged the added test records and others into one result.

        A merged result need not name all its records. So any wrong result counts as merged if a
        harmless change to an input string has shown up in no result.
        """
        live, ids = self._live, self._live.system.template.ids
        outputs = (output for each in self._pages for output in each.outputs)
        if any(len({n for e in each.contents for n in ids.copies_in(e)}) > 1 for each in outputs):
            return True
        return self._is_unanswered and bool(live.differences_in(self._page).wrong)

    def added_to(self, observed: Observations) -> Observations:
        copies = [each.copy.number for each in self._pages]
        return replace(observed, awkward=copies, has_failed_control=self._has_failed_control)

    def _choose(self, is_wanted: Callable[[Text], object]) -> list[Text]:
        """Choose the sample record to make unusual, and return its strings that can be changed.

        The first record wins that has a string that `is_wanted` accepts and that appears in the
        results of the run without faults.
        """
        expected_results, template = self._live.expected_results, self._live.system.template
        positions = range(min(len(expected_results.copy.records), POSITIONS_MAX))
        wanted: list[Text] = []
        # A record with results of its own comes before one that is only a part of other results.
        for position in sorted(positions, key=lambda each: not expected_results.results_of(each)):
            results = [
                *map(
                    text_of,
                    expected_results.results_of(position) or expected_results.expected.outputs,
                )
            ]
            texts = [
                *filter(is_wanted, texts_of(template.unencoded(expected_results.copy, position)))
            ]
            wanted += texts
            if passed := [e for e in texts if any(e.text in each for each in results)]:
                self._position, self.topic = position, expected_results.copy.topics[position]
                return sorted(passed, key=lambda each: each.has_id)[:TEXTS_MAX]
        if wanted:
            places = " or ".join(sorted(map(place_name, expected_results.sources)))
            raise Unreached(f"no result shows {wanted[0]} of its record: add that to {places}")
        keys = "" if any(each.key for each in expected_results.copy.records) else "keys and "
        raise Unreached(f"the seed has no such text: add {keys}a field of words to its records")

    def _changed(self, copy: Copy, insertion: Insertion) -> GivenRecord | None:
        """Apply `insertion` to the record under test in `copy`, a copy of the sample input.

        Returns the changed record, or None if its schema refuses it.
        """
        template = self._live.system.template
        try:
            given = with_insertion(template.unencoded(copy, self._position), insertion)
            changed = template.encoded(self.topic, given)
        except InvalidArgument, UnicodeDecodeError:  # as for an enum, a pattern or a length
            return None
        return copy.records[self._position]._replace(key=changed.key, value=changed.value)

    def _has_passed(self, control: Page) -> bool:
        """Return True if a harmless test change to a record shows in the service's results.

        The record must also have results in each topic or --results output where it had them in the
        baseline run.
        """
        usual = {each.source for each in self._live.expected_results.results_of(self._position)}
        found = renderings_on(control, self._live.expected_results.sources)
        is_complete = usual <= {each.source for each in control.outputs}
        return is_complete and any(each.characters.lower() == CONTROL for each in found)
