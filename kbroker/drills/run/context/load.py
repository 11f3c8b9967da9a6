"""Writes a round's input with the scenario's load: padded, one by one, or with a backlog."""

import random
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.faults.events import UnusualInputWritten
from kbroker.drills.faults.fault import Target
from kbroker.drills.run.system.backlog import add_backlog
from kbroker.harness.control.batches import Batch
from kbroker.harness.control.seed import records_of, with_records

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.client.record_json.forms import GivenRecord
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.run.system.backlog import Change
    from kbroker.drills.run.system.live_system import LiveSystem
    from kbroker.drills.seed.inputs import Input

PADDING_HEADER: Final = "kbroker-drill-padding"
PADDING_BYTES_MAX: Final = 32 << 20  # in one round; further records stay as they are
BATCH_PADDING_BYTES_MAX: Final = 900_000  # in a batch that cannot be split, within 1 MiB


class RoundLoad:
    def __init__(self, live: LiveSystem, scenario: Scenario, pages: list[Page]) -> None:
        """Prepare to write input records with the padding, pauses and backlog of `scenario`.

        `pages` has one entry for each copy of the sample input whose results are awaited. A backlog
        appends its copies to that list.
        """
        self.gap_s, self.paced_records = scenario.load.gap_s, scenario.load.paced_records
        self._live, self._scenario, self._pages = live, scenario, pages
        # Random text, since compression would shrink anything else to nothing.
        size = scenario.load.padding_bytes
        self._padding = random.Random(0).randbytes((size + 1) // 2).hex().encode()[:size]
        self._padded_bytes = 0
        self._lacks_backlog = bool(scenario.backlog_copies) and not scenario.begins_with_backlog
        self._is_kept_back = self._is_noted = False
        self._change: Change | None = None

    async def send(self, page: Page, inputs: Sequence[Input]) -> bool:
        """Write inputs at once, with any padding. Return False if nothing was written."""
        began_s, padded_bytes = trio.current_time(), self._padded_bytes
        is_sent = await self._live.feed(page, [self._padded(each) for each in inputs])
        if is_sent and (self.gap_s or self._padded_bytes > padded_bytes):
            self._note(began_s)
        return is_sent

    async def trickle(self, page: Page, inputs: Sequence[Input]) -> Sequence[Input]:
        """Write as many `inputs` as the scenario wants one by one with pauses. Return the rest."""
        count = self.paced_records
        for each in inputs[:count]:
            if await self._live.feed(page, [each], insists=True):
                await self.wait_gap()
        return inputs[count:]

    async def write_last(self, page: Page, inputs: Sequence[Input]) -> None:
        """Write the input records that come after the injected fault.

        If the fault has postponed all input, the scenario's padding and backlog are applied now.
        """
        if self._is_kept_back:
            self._is_kept_back = False
            await self.flood()
        began_s, rest = trio.current_time(), await self.trickle(page, inputs)
        rest = rest if self._is_noted else [self._padded(each) for each in rest]
        is_sent = await self._live.feed(page, rest, insists=True)
        if is_sent and (self.gap_s or self._padded_bytes):
            self._note(began_s)

    async def wait_gap(self) -> None:
        await trio.sleep(self.gap_s)
        self._live.progress.renew()

    def change_copies(self, change: Change) -> None:
        """Set the function that puts unusual records into parts of a later backlog."""
        self._change = change

    def keep_back(self) -> None:
        """Postpone the input backlog, if it is not yet written, until the fault is over."""
        self._is_kept_back = True

    async def flood(self) -> None:
        """Write the scenario's backlog, unless it is already written or has been postponed."""
        if self._lacks_backlog and not self._is_kept_back:
            self._lacks_backlog = False
            await add_backlog(self._live, self._scenario, self._pages, self._change)

    async def add_copy(self) -> bool:
        """Write an extra copy of the sample input in the middle of the round.

        Returns False if nothing was written, as when no ids could tell its results apart.
        """
        if not self._live.ledger.separates_copies:
            return False
        self._pages.append(page := self._live.open_page(is_extra=True))
        return await self.send(page, page.copy.inputs)

    def _padded(self, given: Input) -> Input:
        limit = PADDING_BYTES_MAX
        if isinstance(given.entry, Batch):
            limit = min(limit, self._padded_bytes + BATCH_PADDING_BYTES_MAX)

        def pad(record: GivenRecord) -> GivenRecord:
            if self._padded_bytes + len(self._padding) > limit:
                return record
            self._padded_bytes += len(self._padding)
            return record._replace(headers=[*record.headers, (PADDING_HEADER, self._padding)])

        if not self._padding:
            return given
        (entry,) = with_records([given.entry], map(pad, records_of([given.entry])))
        return given._replace(entry=entry)

    def _note(self, began_s: float) -> None:
        if not self._is_noted and (fault := self._scenario.of(Target.LOAD)):
            self._is_noted = True
            self._live.log.add(UnusualInputWritten(began_s, fault))
