from itertools import pairwise

import pytest

from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.scenarios import Scenario
from kbroker.drills.run.context.feed import RoundFeed
from kbroker.drills.run.context.round_context import RoundContext
from kbroker.drills.run.system import backlog
from kbroker.drills.run.system.backlog import write_backlog
from kbroker.drills.run.system.feeding import TopicFeeder
from kbroker.drills.seed.ids import ID_MARK
from kbroker.drills.seed.inputs import portions_of, visible
from kbroker.harness.control.entries import Gap
from tests.kbroker.drills.run.live_systems import live_system_of
from tests.kbroker.drills.samples import given, scenario

SEED = {"in": [given(value=b"%d" % ID_MARK, partition=each) for each in range(5)]}


async def entries_with(fault):
    live = live_system_of(SEED)
    page = live.open_page()
    portions = portions_of(page.copy.inputs)
    feed = RoundFeed(live, page, portions)
    await fault.prepare(RoundContext(live, Scenario(faults=(fault,)), feed))
    inputs = [*portions.before, *feed.during, *feed.meanwhile, *feed.after]
    return [each.entry for each in inputs], page.copy.records


@pytest.mark.parametrize(
    ("fault", "value"),
    [
        (FAULTS["tombstone"], None),
        (FAULTS["empty-value"], b""),
        (FAULTS["empty-object"], b"{}"),
    ],
)
async def test_a_bad_record_has_its_own_key_and_records_behind_it_in_its_partition(fault, value):
    entries, records = await entries_with(fault)
    bad = entries.pop(1)
    assert (bad.key, bad.value, bad.partition) == (b"kbroker-drill", value, entries[1].partition)
    assert entries == records


async def test_aborted_transactions_have_other_ids_and_leave_the_visible_input_as_it_is():
    entries, records = await entries_with(FAULTS["aborted-input"])
    aborted = [r.value for each in entries if not visible([each]) for r in each.records]
    assert (visible(entries), len(aborted)) == (records, 5)
    assert {each.value for each in records}.isdisjoint(aborted)


async def test_each_gap_has_a_record_behind_it_in_its_partition():
    entries, records = await entries_with(FAULTS["gaps"])
    gaps = [(a.partition, b.partition) for a, b in pairwise(entries) if isinstance(a, Gap)]
    assert (visible(entries), gaps) == (records, [(1, 1), (2, 2), (3, 3)])


async def test_transactional_input_ends_with_a_marker():
    entries, records = await entries_with(FAULTS["transactions"])
    assert (visible(entries), entries[-1].is_committed) == (records, True)


async def test_a_backlog_is_written_whole_in_several_parts(monkeypatch):
    async def write(self, topic, entries, on_locations):
        parts.append({each.value for each in entries})

    parts = []
    monkeypatch.setattr(TopicFeeder, "write", write)
    monkeypatch.setattr(backlog, "WRITE_MAX", 300)
    await write_backlog(live_system_of(SEED), scenario("idle+backlog"))
    assert (list(map(len, parts)), parts[0] & parts[1]) == ([300, 200], set())
