"""A share group reads a log in which compaction has left millions of offsets without records."""

from contextlib import asynccontextmanager

import pytest

from kbroker.broker.share_delivery.acquisition import EXCESS_MAX
from kbroker.storage.record.builder import append_record, encode_batch
from kbroker.storage.record.compression import Codec
from tests.kbroker.broker.context import NOW_MS
from tests.sim.clients.share_session import ACCEPT
from tests.sim.simulator.broker import DATA, Machine

from .share_group import running

GAP = 4_000_000


def compacted(*offsets):
    """Build a batch that has records at these offsets."""
    payload = bytearray()
    for offset in offsets:
        append_record(payload, offset - offsets[0], 0, b"k", b"v")
    return encode_batch(
        payload,
        base_offset=offsets[0],
        leader_epoch=0,
        attributes=0,
        codec=Codec.NONE,
        level=None,
        last_offset_delta=offsets[-1] - offsets[0],
        base_timestamp=NOW_MS,
        max_timestamp=NOW_MS,
        producer_id=-1,
        producer_epoch=-1,
        base_sequence=-1,
        record_count=len(offsets),
    )


@asynccontextmanager
async def reading(*batches):
    machine = Machine()
    async with running(machine=machine):
        pass
    machine.disk.write_file_atomic(f"{DATA}/t-0/{0:020}.log", b"".join(batches))
    async with running(machine=machine) as rig:
        yield rig


async def read_all(rig, **fields):
    """Accept everything, and return the first and last offset of each acquired range."""
    session, ranges = await rig.session(), []
    while acquired := await session.fetch(**fields):
        ranges += [(first, last) for first, last, _ in acquired]
        await session.acknowledge(*[(first, last, ACCEPT) for first, last, _ in acquired])
    assert await rig.lag() == 0
    return ranges


@pytest.mark.parametrize("mode", [0, 1], ids=["batch_optimized", "record_limit"])
async def test_a_fetch_does_not_lock_a_large_gap_between_batches(autojump_clock, mode):
    async with reading(compacted(0, 1), compacted(5), compacted(GAP, GAP + 1)) as rig:
        assert await read_all(rig, share_acquire_mode=mode) == [(0, 5), (GAP, GAP + 1)]


async def test_a_batch_with_a_large_gap_inside_is_locked_in_parts(autojump_clock):
    async with reading(compacted(0, GAP // 10)) as rig:
        ranges = await read_all(rig)
        assert max(last - first for first, last in ranges) < 500 + EXCESS_MAX
        assert sum(last + 1 - first for first, last in ranges) == GAP // 10 + 1
