from itertools import pairwise

import pytest

from kbroker.harness.control.seed import Gap
from kbroker.testing.drills.service.run import oddities
from kbroker.testing.drills.service.run.feeding import TopicFeeder
from kbroker.testing.drills.service.run.oddities import with_oddity, write_backlog
from kbroker.testing.drills.service.seed.ids import ID_MARK
from kbroker.testing.drills.service.seed.inputs import portions_of, visible
from kbroker.testing.drills.service.troubles.cells import Oddity
from tests.kbroker.testing.drills.service.samples import given
from tests.kbroker.testing.drills.service.sessions import session_of

SEED = {"in": [given(value=b"%d" % ID_MARK, partition=each) for each in range(5)]}


async def entries_with(oddity):
    session = session_of(SEED)
    page = session.open_page()
    portions = await with_oddity(session, oddity, page, portions_of(page.copy.inputs))
    return [each.entry for portion in portions for each in portion], page.copy.records


@pytest.mark.parametrize(
    ("oddity", "value"),
    [(Oddity.TOMBSTONE, None), (Oddity.EMPTY_VALUE, b""), (Oddity.EMPTY_OBJECT, b"{}")],
)
async def test_a_bad_record_has_its_own_key_and_records_behind_it_in_its_partition(oddity, value):
    entries, records = await entries_with(oddity)
    bad = entries.pop(1)
    assert (bad.key, bad.value, bad.partition) == (b"kbroker-drill", value, entries[1].partition)
    assert entries == records


async def test_aborted_transactions_have_other_ids_and_leave_the_visible_input_as_it_is():
    entries, records = await entries_with(Oddity.ABORTED)
    aborted = [r.value for each in entries if not visible([each]) for r in each.records]
    assert (visible(entries), len(aborted)) == (records, 5)
    assert {each.value for each in records}.isdisjoint(aborted)


async def test_each_gap_has_a_record_behind_it_in_its_partition():
    entries, records = await entries_with(Oddity.GAPS)
    gaps = [(a.partition, b.partition) for a, b in pairwise(entries) if isinstance(a, Gap)]
    assert (visible(entries), gaps) == (records, [(1, 1), (2, 2), (3, 3)])


async def test_transactional_input_ends_with_a_marker():
    entries, records = await entries_with(Oddity.TRANSACTIONS)
    assert (visible(entries), entries[-1].is_committed) == (records, True)


async def test_a_backlog_is_written_whole_in_several_parts(monkeypatch):
    async def write(self, topic, entries, on_spots):
        parts.append({each.value for each in entries})

    parts = []
    monkeypatch.setattr(TopicFeeder, "write", write)
    monkeypatch.setattr(oddities, "WRITE_MAX", 300)
    await write_backlog(session_of(SEED))
    assert (list(map(len, parts)), parts[0] & parts[1]) == ([300, 200], set())
