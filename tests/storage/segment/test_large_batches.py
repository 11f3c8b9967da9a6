"""Searches in segments with large batches, which try the next index entry first."""

from dataclasses import replace
from random import Random

import pytest

from tests.sim.simulator.disk import SimFile
from tests.storage.logs import NOW_MS, SMALL, append_batch, batch_of, new_disk, open_at


def segment_of(value_sizes, interval_bytes):
    config = replace(SMALL, segment_bytes=1 << 24, index_interval_bytes=interval_bytes)
    log = open_at(new_disk(), config)
    for size in value_sizes:
        append_batch(log, batch_of(3, value=bytes(size)), leader_epoch=0, now_ms=NOW_MS)
    return log.segments.active


@pytest.mark.parametrize("interval_bytes", [0, 4096, 40_000])
def test_an_offset_lookup_in_large_batches_matches_a_scan(interval_bytes):
    segment = segment_of(Random(1).choices([10, 500, 4000], k=80), interval_bytes)
    for position, header in segment.headers():
        for offset in range(header.base_offset, header.next_offset):
            found, size, read = segment.find(offset)
            assert (found, size) == (position, header.size_bytes)
            assert read == segment.file.read_at(position, len(read))


def test_only_the_wanted_batch_is_read_from_the_disk(monkeypatch):
    segment = segment_of([4000] * 6, 4096)
    batches = list(segment.headers())
    calls = []
    read_at = SimFile.read_at
    monkeypatch.setattr(SimFile, "prefetch", lambda _, *span: calls.append(span))
    monkeypatch.setattr(
        SimFile, "read_at", lambda file, at, size: calls.append(at) or read_at(file, at, size)
    )
    for position, header in batches[1:-1]:
        calls.clear()
        segment.find(header.base_offset)
        assert calls == [(position, header.size_bytes), position]
