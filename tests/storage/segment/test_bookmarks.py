"""A segment remembers where sequential readers resume, and finds the same batches as a scan."""

from dataclasses import replace
from itertools import product

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from kbroker.storage.segment.log_segment import BOOKMARKS_MAX
from kbroker.storage.segment.offset_index import OffsetIndex
from tests.storage.logs import NOW_MS, SMALL, append_batch, batch_of, new_disk, open_at


def new_log():
    return open_at(new_disk(), replace(SMALL, segment_bytes=1 << 24))


def append(log, count, size=10):
    for _ in range(count):
        append_batch(log, batch_of(2, value=bytes(size)), leader_epoch=0, now_ms=NOW_MS)


@settings(max_examples=25, deadline=None)
@given(st.lists(st.tuples(st.integers(0, 5), st.integers(0, 6000), st.integers(0, 20)), max_size=6))
@example([(5, 100, 2), (5, 10, 20)])
def test_offset_lookups_match_a_scan_after_appends_and_truncations(steps):
    log = new_log()
    segment = log.segments.active
    for count, size, keep in steps:
        append(log, count, size)
        batches = list(segment.headers())
        for position, header in batches[::-1] + batches:
            for offset in range(header.base_offset, header.next_offset):
                assert segment.locate(offset) == (position, header.size_bytes)
        assert segment.locate(log.log_end_offset) is None
        if keep < log.log_end_offset:
            log.reconcile(segment.truncate_to(keep, NOW_MS))


@pytest.mark.parametrize("starts", [[0], [0, 0], range(0, 100, 10)])
def test_sequential_readers_do_not_consult_the_offset_index(monkeypatch, starts):
    log = new_log()
    append(log, 100)
    segment = log.segments.active
    for start in starts:
        segment.locate(start)
    monkeypatch.delattr(OffsetIndex, "positions_around")
    for progress, start in product(range(2, 100, 2), starts):
        assert segment.locate(start + progress) is not None
        assert len(segment._bookmarks) <= BOOKMARKS_MAX + 1
    end = segment.size
    append(log, 3)
    assert segment.locate(200)[0] == end
