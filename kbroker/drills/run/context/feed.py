"""Writes a round's input records around the fault, and lets faults change those records."""

from contextlib import asynccontextmanager, contextmanager
from itertools import groupby
from math import ceil
from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.events import UnusualInputWritten
from kbroker.drills.faults.scenarios import Scenario
from kbroker.drills.seed.inputs import NO_POSITION, Input, in_batches, visible
from kbroker.drills.seed.texts import Insertion
from kbroker.harness.control.entries import Gap, Transaction
from kbroker.harness.control.link import plain_nursery
from kbroker.harness.control.seed import records_of, with_records

from .awkward import REFUSED_BY_SCHEMA, AwkwardInput
from .load import RoundLoad
from .shaping import reshaped

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence

    from kbroker.client.cluster import TopicPartition
    from kbroker.client.record_json.forms import GivenRecord
    from kbroker.drills.faults.context import Extra, Run
    from kbroker.drills.faults.fault import Fault
    from kbroker.drills.judge.compare.ledger import Page
    from kbroker.drills.run.system.live_system import LiveSystem
    from kbroker.drills.seed.inputs import Portions
    from kbroker.drills.seed.texts import Text
    from kbroker.harness.control.entries import Entry

BAD_KEY: Final = b"kbroker-drill"  # no key of the seed, whose state a tombstone would delete
TRICKLE_S: Final = 0.04  # between two records while a moment is awaited


class RoundFeed:
    """Holds the input records that a round has yet to write, in three portions.

    `during` starts the work that the fault interrupts, `meanwhile` is written while the fault
    lasts, and `after` when it is over. A fault may move inputs between them.
    """

    def __init__(
        self, live: LiveSystem, page: Page, portions: Portions, load: RoundLoad | None = None
    ) -> None:
        self.load = load or RoundLoad(live, Scenario(), [page])
        _, self.during, self.meanwhile, self.after = portions
        self.work_share = 0.0  # how much of the copy `begin_work` has written
        self.ends: dict[TopicPartition, int] = {}  # as of `note_ends`
        self.doubled: dict[int, set[int]] = {}  # by copy, the positions that a shape has twice
        self.awkward = AwkwardInput(live, page)
        self._live, self._page = live, page
        self._unwritten: list[tuple[Fault, Input]] = []  # the first input that each has made

    @property
    def partitions(self) -> Sequence[TopicPartition]:
        live = self._live
        if live.profile.is_downstream or not live.target.is_in_system:
            return live.reading.inputs
        return [each for each in live.readings.inputs if each[0] in live.system.template.topics]

    def keep_back(self, count: int) -> None:
        """Postpone all but `count` of the inputs due before the fault, to be written during it."""
        self.during, self.meanwhile = self.during[:count], self.during[count:] + self.meanwhile

    def keep_back_half(self) -> None:
        self.keep_back(len(self.during) // 2 or 1)

    def take_during(self) -> list[Input]:
        inputs, self.during = self.during, []
        return inputs

    async def begin_work(self) -> None:
        inputs = self.take_during()
        self.work_share = len(inputs) / len(self._page.copy.inputs)
        await self._send(inputs)
        await self.load.flood()

    async def write(self, share: float = 1.0) -> None:
        """Write the fraction `share` of the input records that are due while the fault lasts.

        If the scenario writes its records one by one, only one is written.
        """
        await self._write_next(1 if self.load.gap_s else ceil(share * len(self.meanwhile)))

    async def write_rest(self) -> None:
        for _ in range(min(self.load.paced_records, len(self.meanwhile))):
            await self._write_next(1)
            await self.load.wait_gap()
        await self._write_next(len(self.meanwhile))

    @asynccontextmanager
    async def trickling(self) -> AsyncIterator[None]:
        """Keep writing input during the block, if the scenario writes its records one by one.

        At most half of the records that are due while the fault lasts are used.
        """

        async def go_on() -> None:
            for _ in range(len(self.meanwhile) // 2 if self.load.gap_s else 0):
                await self.load.wait_gap()
                with trio.CancelScope(shield=True):
                    await self._write_next(1)

        async with plain_nursery() as nursery:
            nursery.start_soon(go_on)
            yield
            nursery.cancel_scope.cancel()

    async def _write_next(self, count: int) -> None:
        inputs, self.meanwhile = self.meanwhile[:count], self.meanwhile[count:]
        for each in in_batches(inputs):
            await self._send(each)

    async def write_one(self) -> None:
        await self._write_next(1)

    def next_key(self) -> tuple[TopicPartition, bytes] | None:
        for each in self.meanwhile[:1]:
            for record in visible([each.entry])[:1]:
                if record.key is not None:
                    return (each.topic, record.partition or 0), record.key
        return None

    def use_new_partition(self, topic: str, *, of_topic: str | None = None) -> TopicPartition:
        inputs, target = self._live.readings.inputs, of_topic or topic
        new = sum(name == target for name, _ in inputs)
        if not (left := visible(each.entry for each in self.meanwhile if each.topic == topic)):
            raise Unreached("the seed has too few records")

        def is_moved(record: GivenRecord) -> bool:
            return target != topic or record.partition == left[0].partition

        def moved(each: Input) -> Input:
            records = (
                record._replace(partition=new) if is_moved(record) else record
                for record in records_of([each.entry])
            )
            entry = with_records([each.entry], records)[0]
            return each._replace(topic=target, entry=entry) if each.topic == topic else each

        self.meanwhile, self.after = [*map(moved, self.meanwhile)], [*map(moved, self.after)]
        self._live.readings.add_input((target, new))
        return target, new

    async def write_at_once(self) -> None:
        inputs, self.meanwhile = self.meanwhile, []
        await self._send(inputs)

    async def note_ends(self) -> None:
        await self._live.watch.look_at_brokers()
        self.ends = dict(self._live.reading.offsets.ends)

    async def wait_served(self, limit_s: float) -> bool:
        """Wait until the service has fetched past the last saved end offset of an input partition.

        Returns False after `limit_s`.
        """
        served, inputs = self._live.reading.offsets.served, self._live.reading.inputs
        return not inputs or await self._live.progress.expect(
            lambda: any(served.get(at, 0) > self.ends.get(at, 0) for at in inputs), limit_s
        )

    @contextmanager
    def changed_by(self, fault: Fault) -> Iterator[None]:
        """Attribute the inputs that the block adds to `fault`.

        The fault counts as injected once the first of them is written.
        """
        usual = [*self.during, *self.meanwhile]
        yield
        known = set(map(id, usual))
        new = [each for each in (*self.during, *self.meanwhile) if id(each) not in known]
        self._unwritten += [(fault, each) for each in new[:1]]

    def keep_back_all(self) -> None:
        self.during, self.meanwhile, self.after = [], [], self.during + self.meanwhile + self.after
        self.load.keep_back()

    def reshape(self, shape: Callable[[Run], Iterable[Entry | Extra]]) -> Run:
        run, inputs, late = reshaped(self._live, [*self.during, *self.meanwhile], shape)
        # After the moment, no work begins any more, and the action must be able to write them.
        self.during, self.meanwhile = (inputs, []) if self.during else ([], inputs)
        self.after = late + self.after
        added = visible(each.entry for each in inputs if each.first == NO_POSITION)
        extra = {(each.key, each.value) for each in added}
        records = enumerate(self._page.copy.records)
        doubled = self.doubled.setdefault(self._page.copy.number, set())
        doubled.update(at for at, each in records if (each.key, each.value) in extra)
        return run

    async def insert_record(self, value: bytes | None) -> None:
        rest = [*self.during, *self.meanwhile]
        if (following := next((each for each in rest if each.positions), None)) is None:
            raise Unreached("the seed has too few records")
        record, key = visible([following.entry])[0], None
        if (registry := self._live.sandbox.hub.registry) is not None:
            # Only the value should be bad, so the key gets a schema.
            key = await registry.other_key(record.key, {e.key for e in self._page.copy.records})
        bad = Input(following.topic, record._replace(key=key or BAD_KEY, value=value), NO_POSITION)
        self.during, self.meanwhile = [bad, *rest], []

    async def insert_characters(
        self, is_wanted: Callable[[Text], object], characters: Sequence[str]
    ) -> None:
        texts = await self.awkward.find_free_texts(is_wanted, self.during + self.meanwhile)
        insertions = (Insertion(text, each) for text in texts for each in characters)
        self._begin_with([e for each in insertions for e in self.awkward.inputs_with(each)])

    async def insert_longest_text(
        self, is_wanted: Callable[[Text], object], limit_of: Callable[[str], Awaitable[int]]
    ) -> None:
        texts = await self.awkward.find_free_texts(is_wanted, self.during + self.meanwhile)
        limit = await limit_of(self.awkward.topic)
        made = (self.awkward.inputs_of_size(each, limit) for each in texts)
        self._begin_with(next(filter(None, made), []))

    def _begin_with(self, awkward: Sequence[Input]) -> None:
        if not awkward:
            raise Unreached(REFUSED_BY_SCHEMA)
        self.during, self.meanwhile = [*awkward, *self.during, *self.meanwhile], []

    def insert_gaps(self, offsets: int) -> None:
        batches, self.during, self.meanwhile = in_batches([*self.during, *self.meanwhile]), [], []
        for batch in batches:
            for record in visible([batch[0].entry])[:1]:
                gap = Gap(offsets, record.partition or 0)
                self.during.append(Input(batch[0].topic, gap, NO_POSITION))
            self.during += batch

    def end_with_transaction(self) -> None:
        rest = [*self.during, *self.meanwhile, *self.after]
        self.during, self.meanwhile, self.after = _in_transactions(rest, is_committed=True), [], []

    def insert_aborted_copy(self) -> None:
        aborted = self._live.open_page(is_aborted=True).copy.inputs
        half = len(aborted) // 2
        self.during = [
            *_in_transactions(aborted[:half], is_committed=False),
            *_in_transactions(self.during, is_committed=True),
            *_in_transactions(aborted[half:], is_committed=False),
            *_in_transactions(self.meanwhile, is_committed=True),
        ]
        self.meanwhile = []

    async def _send(self, inputs: Sequence[Input]) -> None:
        began_s = trio.current_time()
        if not await self.load.send(self._page, inputs):
            return
        for fault, first in self._unwritten:
            if any(each is first for each in inputs):
                records = visible([first.entry]) if fault.bad_record else []
                where = (first.topic, records[0].partition or 0) if records else None
                self._live.log.add(UnusualInputWritten(began_s, fault, where))


def _in_transactions(inputs: Sequence[Input], *, is_committed: bool) -> list[Input]:
    runs = (list(of_topic) for _, of_topic in groupby(inputs, lambda each: each.topic))
    return [
        run[0]._replace(entry=Transaction(is_committed, visible(each.entry for each in run), 0))
        for run in runs
    ]
